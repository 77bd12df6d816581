/*
 * bench_watch.c - see bench_watch.h.
 */
#include "tools/bench/bench_watch.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "tools/client/client.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { ARENA_CHUNK = 64 * 1024, ARENA_MAX = 1 << 30 };

struct bench_stream {
    struct bench_watch *watch;
    struct client *connection;
    uint64_t call;
    uint64_t next; /* number of the watcher that it creates next */
};

static void fail(struct bench_watch *w, const char *text)
{
    (void) snprintf(w->failure, sizeof w->failure, "a watch has ended: %s", text); /* cut */
}

static struct blob *next_create(struct bench_stream *s)
{
    const struct bench_options *o = s->watch->options;
    Api__WatchCreateRequest create = API__WATCH_CREATE_REQUEST__INIT;
    Api__WatchRequest request = API__WATCH_REQUEST__INIT;
    uint8_t key[BENCH_KEY_SIZE_MAX];
    bench_key(o, s->next / o->watchers, key);
    s->next += o->streams;
    create.key = PB_DATA(bytes_of(key, o->key_size));
    request.request_union_case = API__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    request.create_request = &create;
    return pb_blob(&request.base);
}

/* Each watcher is created when the one before it is, as etcd's client does it. */
static void on_message(void *ctx, const struct client_result *result)
{
    struct bench_stream *s = ctx;
    struct bench_watch *w = s->watch;
    ProtobufCMessage *message = NULL;
    arena_reset(&w->arena);
    int err = pb_unpack(&api__watch_response__descriptor, blob_bytes(result->message), &w->arena,
                        &message);
    const Api__WatchResponse *r = (const Api__WatchResponse *) message;
    if (err != OK || r->canceled) {
        fail(w, err != OK ? err_text(err) : r->cancel_reason);
        return;
    }
    w->events += r->n_events;
    w->created += r->created ? 1 : 0;
    if (r->created && s->next < w->options->key_space * w->options->watchers) {
        struct blob *create = next_create(s);
        ERR_IGNORE(client_send(s->connection, s->call, create)); /* on_done tells of an end */
        blob_unref(create);
    }
}

static void on_done(void *ctx, const struct client_result *result)
{
    const struct bench_stream *s = ctx;
    struct bench_watch *w = s->watch;
    if (result->outcome == CLIENT_UNREACHABLE) {
        w->unreachable = client_endpoint(s->connection, (uint32_t) result->endpoint);
        (void) snprintf(w->failure, sizeof w->failure, "%s", result->text); /* cut */
    } else if (w->unreachable == NULL) {
        fail(w, result->text);
    }
}

void bench_watch_init(struct bench_watch *w, const struct bench_options *options,
                      struct client *const *connections)
{
    *w = (struct bench_watch){.options = options};
    w->streams = xcalloc(options->streams, sizeof *w->streams);
    arena_init(&w->arena, ARENA_CHUNK, ARENA_MAX);
    for (uint32_t i = 0; i < options->streams; i++) {
        struct bench_stream *s = &w->streams[i];
        *s = (struct bench_stream){w, connections[i % options->connections], .next = i};
        const struct client_request request = {
            .path = CLIENT_WATCH,
            .message = next_create(s),
            .timeout_ms = options->timeout_ms,
            .endpoint = CLIENT_ANY,
            .on_message = on_message,
            .on_done = on_done,
            .ctx = s,
        };
        s->call = client_call(s->connection, &request);
        blob_unref(request.message);
    }
}

void bench_watch_release(struct bench_watch *w)
{
    for (uint32_t i = 0; i < w->options->streams; i++) {
        client_cancel(w->streams[i].connection, w->streams[i].call);
    }
    arena_release(&w->arena);
    free(w->streams);
}
