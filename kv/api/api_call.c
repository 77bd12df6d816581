/*
 * api_call.c - how a call ends: its answer or refusal, and all that it gives back.
 */
#include "kv/api/api_call.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/diag.h"
#include "base/spare.h"
#include "base/version.h"
#include "kv/api/api_error.h"
#include "kv/api/api_internal.h"
#include "kv/replica/replica_backlog.h"
#include "kv/watch/watch.h"
#include "proto/refusal.h"
#include "proto/rpc.pb-c.h"

/* From 5 ms on they are etcd's. Most calls are faster than that. */
const struct metric_bounds api_call_bounds = {
    16,
    {100, 250, 500, 1000, 2500, 5000, 10000, 25000, 50000, 100000, 250000, 500000, 1000000, 2500000,
     5000000, 10000000},
};

void api_count_submitted(struct api_call *call)
{
    call->submitted = true;
    call->connection->submitted++;
    call->connection->reads += call->read ? 1 : 0;
}

int api_await(struct api_call *call, int err,
              void (*answer)(struct api_call *, const struct replica_reply *))
{
    if (err == OK) {
        call->answer = answer;
        call->note.submitted_us = call->api->node.clock_us;
        api_retain(call, &call->message, NULL);
        api_count_submitted(call);
    }
    return err;
}

void api_returned(struct api_call *call)
{
    struct api_share *share = &call->api->share;
    if (fair_ticket_waits(&call->share.ticket)) {
        fair_queue_remove(&share->queue, &call->share.ticket, false);
        api_mark_dirty(call->connection); /* see read_gate_closed */
    }
    share->reserved -= call->share.reserved;
    call->share.reserved = false;
    call->submitted = false;
    call->connection->submitted--;
    call->connection->reads -= call->read ? 1 : 0;
    if (!list_empty(&call->connection->reads_waiting)) {
        api_mark_dirty(call->connection); /* for api_reads_resume, even if there is no output */
    }
}

static void count_end(const struct api_call *call, int status)
{
    struct api_tally *t = call->tally;
    t->handled[(size_t) status < ARRAY_SIZE(t->handled) ? status : GRPC_UNKNOWN]++;
    metric_observe(&t->durations, &api_call_bounds, call->api->node.clock_us - call->began_us);
}

static void stream_leave_flow(struct api_call *call)
{
    struct api_flow *flow = call->share.flow;
    ASSERT(call->share.watchers == 0);
    if (call->share.exempt) {
        flow->has_exempt = false;
    } else if (list_node_linked(&call->share.stream)) {
        list_remove(&call->share.stream);
        fair_hold(&flow->account, FAIR_STREAMS, -1);
        fair_hold(&flow->account, FAIR_STREAMING, list_empty(&flow->streams) ? -1 : 0);
    }
}

static void stream_free(struct api_call *call)
{
    struct api *a = call->api;
    struct api_stream *s = call->stream;
    if (s->ops->release != NULL) {
        s->ops->release(call);
    }
    watch_stream_free(s->watchers);
    stream_leave_flow(call);
    call->connection->gate.renewals -= call->tally->call_class == CLASS_RENEWAL;
    stream_set_remove(&a->streams, &s->entry);
    api_stream_release_own(s);
    free(s);
}

void api_call_free(struct api_call *call, int status)
{
    struct api *a = call->api;
    void *removed = map_remove(&a->calls, call->id);
    ASSERT(removed == call);
    count_end(call, status);
    if (call->stream != NULL) {
        stream_free(call);
    }
    if (call->submitted) {
        const struct stages stages = replica_cancel(a->replica, call->id);
        api_slow_end(call, &stages, ERR_CLOSED);
        api_returned(call);
    } else if (call->read && list_node_linked(&call->node)) { /* it waits for its turn */
        api_slow_end(call, &(struct stages) {.stage = STAGE_QUEUE}, ERR_CLOSED);
    }
    if (call->share.result.account != NULL) {
        result_gate_leave(&a->share.results, &call->share.result);
    }
    /* The stream may live on until the client has read our status; it must not find us then. */
    api_wire_set_user(call->connection, call->grpc_call, NULL);
    if (list_node_linked(&call->node)) {
        list_remove(&call->node);
    }
    api_retain(call, &call->message, NULL);
    if (call->token != NULL) {
        api_retain(call, &call->token, NULL);
    }
    spare_free(call);
}

void api_answer(struct api_call *call, struct Api__ResponseHeader *header,
                const struct ProtobufCMessage *response)
{
    struct api_connection *c = call->connection;
    struct api *a = call->api;
    api_header(a, header);
    size_t size = protobuf_c_message_get_packed_size(response);
    if (size > a->options.response_bytes_max) {
        api_refuse_size(call, size);
        return;
    }
    struct blob *message = blob_new(size);
    (void) protobuf_c_message_pack(response, message->data);
    api_wire_reply(c, call->grpc_call, message);
    blob_unref(message);
    a->sent_bytes += size;
    api_call_free(call, GRPC_OK);
    api_answered(c);
}

void api_finish(struct api_call *call, int status, const char *text)
{
    struct api_connection *c = call->connection;
    const struct api_stream_ops *ops = call->method->stream;
    char advice[512];
    if (status == GRPC_UNAVAILABLE && ops != NULL && ops->fallback != NULL && !call->answering) {
        (void) snprintf(advice, sizeof advice,
                        REFUSAL_OWN "this node cannot stream now; retry with %s: %s", ops->fallback,
                        text); /* a longer text is cut */
        replica_mark(call->api->replica, MARK_STREAM_FALLS_BACK);
        status = GRPC_UNIMPLEMENTED;
        text = advice;
    }
    if (status != GRPC_OK) {
        DIAG_AT(DIAG_LEVEL_DEBUG, "%s failed with %s: %s", call->method->path,
                grpc_status_name(status), text);
    }
    api_wire_finish(c, call->grpc_call, status, text);
    api_call_free(call, status);
    api_answered(c);
}

/* Returns whether a message is half sent, in which case the stream ends with `err` after it.
 * Go's client would report a status that cuts a message as Internal. */
static bool stream_fails_later(struct api_call *call, int err)
{
    if (call->stream->err == OK) {
        call->stream->err = err;
    }
    return api_stream_half_sent(call->stream);
}

const char *api_unreadable_text(const struct api *a)
{
    return damage_bits(replica_damage(a->replica)) != 0 ? REFUSAL_OWN
               "this node's copy of the data is damaged; try another node"
                                                        : api_error_of(ERR_UNREADABLE).text;
}

void api_fail(struct api_call *call, int err)
{
    struct api_error error = api_error_of(err);
    if (err == ERR_UNREADABLE) {
        error.text = api_unreadable_text(call->api);
    } else if (err == ERR_TOO_LARGE && call->tag == TAG_PUT) {
        error.text = REFUSAL_OWN "the lease would have too many keys to expire within a node's "
                                 "memory, or ignore_value would copy too large a value; nothing "
                                 "was changed; use another lease, or send the value";
    }
    if (err == ERR_FORMAT_OLD && call->stream == NULL) {
        (void) api_refuse_format(call, request_format(call->tag), 0); /* always OK */
    } else if (call->stream == NULL || !stream_fails_later(call, err)) {
        api_finish(call, error.status, error.text);
    }
}

int api_refuse(struct api_call *call, int status, const char *format, ...)
{
    char text[1024] = REFUSAL_OWN;
    size_t used = strlen(text);
    va_list args;

    va_start(args, format);
    (void) vsnprintf(text + used, sizeof text - used, format, args); /* a longer one is cut */
    va_end(args);
    api_finish(call, status, text);
    return OK;
}

void api_drop_response(struct api_call *call, int status, const char *text)
{
    char whole[512];
    (void) snprintf(whole, sizeof whole, "%s%s", text, call->wrote ? REFUSAL_APPLIED : "");
    api_finish(call, call->wrote && call->session == 0 ? GRPC_FAILED_PRECONDITION : status, whole);
}

void api_refuse_size(struct api_call *call, uint64_t size)
{
    char text[320];
    const size_t max = call->api->options.response_bytes_max;
    if (size == 0) {
        api_drop_response(call, GRPC_RESOURCE_EXHAUSTED,
                          "grpc: trying to send message larger than max: the node has too little "
                          "memory for this response; set a limit, or read the keys in ascending "
                          "order without filters");
        return;
    }
    call->api->refused.answers++;
    (void) snprintf(text, sizeof text,
                    "grpc: trying to send message larger than max (%" PRIu64 " vs. %zu): the "
                    "response would be about this large; read it in pages or by RangeStream%s",
                    size, max, max < INT32_MAX ? ", or raise limits.response_bytes_max" : "");
    api_drop_response(call, GRPC_RESOURCE_EXHAUSTED, text);
}

uint16_t api_format_of(const struct replica_status *status, uint32_t member)
{
    for (uint32_t i = 0; i < status->peers_count; i++) {
        if (status->peers[i].id == member) {
            return status->peers[i].format_max;
        }
    }
    return member == status->consensus.self ? FORMAT_NEWEST : 0;
}

int api_refuse_format(struct api_call *call, uint16_t format, uint32_t member)
{
    const struct replica *r = api_replica(call->api);
    struct replica_status status;
    char first[2 * MEMBER_TEXT_SIZE] = "run";
    api_status(call->api, &status);
    member = member != 0 ? member : replica_format_lacking(r, format);
    const struct member_attributes *m = configuration_member(replica_members(r), member);
    uint16_t known = api_format_of(&status, member);
    if (m != NULL && known != 0 && known < format) { /* both fit */
        (void) snprintf(first, sizeof first,
                        "member %u (%s) supports formats up to %u: upgrade it, then run", member,
                        m->name, known);
    } else if (m != NULL) {
        (void) snprintf(first, sizeof first,
                        "member %u (%s) does not respond: start it with a synod that supports "
                        "format %u, or remove it, then run",
                        member, m->name, format);
    }
    return api_refuse(call, GRPC_FAILED_PRECONDITION,
                      "the request needs format %u, and the cluster runs format %u; %s 'synod "
                      "cluster format %u'; after that, no node can go back to an older format",
                      format, status.format, first, format);
}
