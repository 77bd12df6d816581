/*
 * real_watch.c - Watch streams to real nodes, by the client library.
 *
 * Each stream has a loop of its own. A client stalls by not running it, so its socket really stays
 * unread.
 */
#include <stdlib.h>
#include <uv.h>

#include "base/assert.h"
#include "base/mem.h"
#include "lab/real/real_internal.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { WAITING_MAX = 16 }; /* a create and a cancel for each watcher, at least */

struct real_stream {
    struct real *real;
    uint32_t number;
    uint32_t node;
    uv_loop_t loop;
    struct client *client;
    uint64_t call; /* 0: the first request will begin it */
    uint64_t credit;
    struct blob *waiting[WAITING_MAX]; /* requests; the library takes them after the first answer */
    uint32_t waiting_count;
};

static void note(const struct real_stream *s, const ProtobufCMessageDescriptor *type,
                 struct bytes content)
{
    real_note(s->real, (struct timeline_entry){0, s->node, "stream", s->number, type, content});
}

static void on_message(void *ctx, const struct client_result *result)
{
    struct real_stream *s = ctx;
    for (uint32_t i = 0; i < s->waiting_count; i++) {
        ERR_IGNORE(client_send(s->client, s->call, s->waiting[i])); /* then on_done comes */
        blob_unref(s->waiting[i]);
    }
    s->waiting_count = 0;
    s->credit -= s->credit > 0 ? 1 : 0;
    note(s, &api__watch_response__descriptor, blob_bytes(result->message));
    real_calls_watched(s->real->run, s->number, result);
}

static void on_done(void *ctx, const struct client_result *result)
{
    const struct real_stream *s = ctx;
    note(s, NULL, bytes_str(result->text[0] != '\0' ? result->text : "ends"));
    run_stream_ended(s->real->run, s->number);
}

void real_stream_free(struct real_stream *s)
{
    if (s == NULL) {
        return;
    }
    client_close(s->client);
    ERR_IGNORE(uv_run(&s->loop, UV_RUN_DEFAULT)); /* until all is closed */
    int err = uv_loop_close(&s->loop);
    ASSERT(err == 0);
    for (uint32_t i = 0; i < s->waiting_count; i++) {
        blob_unref(s->waiting[i]);
    }
    free(s);
}

void real_watch(struct world *w, uint32_t stream, uint32_t node, struct caller caller)
{
    (void) caller; /* real_supports refuses users */
    struct real *r = (struct real *) w;
    struct real_stream *s = xmalloc(sizeof *s);
    struct client_options o;
    *s = (struct real_stream){.real = r, .number = stream, .node = node, .credit = UINT64_MAX};
    client_options_init(&o);
    o.endpoints = &r->endpoints[node - 1];
    o.endpoints_count = 1;
    o.tls = r->tls;
    o.twin = r->asker;
    o.retry = false;
    int err = uv_loop_init(&s->loop);
    ASSERT(err == 0);
    err = client_new(&s->loop, &o, &s->client, NULL);
    ASSERT(err == OK);
    real_stream_free(r->streams[stream]);
    r->streams[stream] = s;
    note(s, NULL, bytes_str("opens"));
}

void real_send(struct world *w, uint32_t stream, const Api__WatchRequest *request)
{
    struct real_stream *s = ((struct real *) w)->streams[stream];
    struct blob *message = pb_blob(&request->base);
    note(s, &api__watch_request__descriptor, blob_bytes(message));
    if (request->request_union_case == API__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST) {
        ERR_IGNORE(client_send(s->client, s->call, message)); /* it need not be answered */
    } else if (s->call == 0) {
        s->call = client_call(s->client,
                              &(struct client_request){
                                  .path = CLIENT_WATCH,
                                  .message = message,
                                  .timeout_ms = u64_max(s->real->scenario->timeout_us / 1000, 1),
                                  .on_message = on_message,
                                  .on_done = on_done,
                                  .ctx = s,
                              });
    } else if (s->waiting_count > 0 || client_send(s->client, s->call, message) == ERR_AGAIN) {
        /* The library takes requests a turn before on_message. No cancel may pass its create. */
        ASSERT(s->waiting_count < WAITING_MAX);
        s->waiting[s->waiting_count++] = blob_ref(message);
    }
    blob_unref(message);
}

void real_read(struct world *w, uint32_t stream, uint64_t responses)
{
    ((struct real *) w)->streams[stream]->credit = responses;
}

void real_streams_turn(struct real *r)
{
    for (uint32_t i = 0; i < r->scenario->streams; i++) {
        if (r->streams[i] != NULL && r->streams[i]->credit > 0) {
            ERR_IGNORE(uv_run(&r->streams[i]->loop, UV_RUN_NOWAIT)); /* whether it has handles */
        }
    }
}
