/*
 * api_stream.c - calls that last (struct api_stream_ops): their output, and what ends them.
 *
 * Output is pulled. When flow control and the socket allow a DATA frame for a stream, its method is
 * asked for messages until the frame is full. Only the rest of the last message waits here, and its
 * shared fields by reference. So a client that does not read costs one message, and holds up
 * neither other streams nor the node.
 */
#include <stdlib.h>
#include <string.h>

#include "base/enc.h"
#include "kv/api/api_internal.h"
#include "kv/watch/watch.h"
#include "proto/pb.h"

enum { OWN_KEEP = 1024 }; /* a stream without output gives back a larger buffer */

struct api_stream {
    struct api_call *call;
    const struct api_stream_ops *ops;
    struct stream_entry entry;
    struct watch_stream *watchers;
    int err; /* ends the stream behind the current message */

    /* The current message. */
    struct buf own;             /* its prefix, and the fields that are not shared */
    struct bytes piece;         /* what goes next: the rest of `own`, or of a shared field */
    const struct bytes *shared; /* the fields behind that */
    uint32_t shared_count;
    uint64_t owed; /* bytes of it that api_send_part has yet to give */
};

void api_wake(struct api_call *call)
{
    stream_set_wake(&call->api->streams, &call->stream->entry);
}

int api_stream_begin(struct api_call *call)
{
    struct api *a = call->api;
    if (a->stopping && !call->method->stream->finite) {
        return ERR_STOPPED;
    }
    int err = api_share_stream_begin(call);
    if (err == OK) {
        api_stream_open(call, call->method->stream);
    }
    return err;
}

void api_stream_open(struct api_call *call, const struct api_stream_ops *ops)
{
    struct api *a = call->api;
    struct api_stream *s = xcalloc(1, sizeof *s + ops->state_size);
    s->call = call;
    s->ops = ops;
    buf_init(&s->own, GRPC_PREFIX_SIZE + a->options.response_bytes_max);
    call->stream = s;
    call->state = s + 1;
    s->entry.finite = ops->finite;
    s->entry.connection_count = &call->connection->streams;
    stream_set_add(&a->streams, &s->entry);
    if (!s->ops->finite) {
        api_wire_lasting(call->connection, call->grpc_call);
    }
}

static void own_release(struct api_stream *s)
{
    s->call->connection->requests -= s->own.cap;
    buf_release(&s->own);
}

void api_stream_free(struct api_call *call)
{
    struct api *a = call->api;
    struct api_stream *s = call->stream;
    if (s->ops->release != NULL) {
        s->ops->release(call);
    }
    watch_stream_free(s->watchers);
    api_share_stream_end(call);
    stream_set_remove(&a->streams, &s->entry);
    own_release(s);
    free(s);
}

struct watch_stream *api_watchers(struct api_call *call)
{
    if (call->stream->watchers == NULL) {
        call->stream->watchers = watch_stream_new(replica_watch_hub(call->api->replica), call);
        watch_stream_set_caller(call->stream->watchers, call->caller);
        api_share_watchers(call, call->stream->watchers);
    }
    return call->stream->watchers;
}

void api_watchers_end(struct api_call *call)
{
    watch_stream_free(call->stream->watchers);
    call->stream->watchers = NULL;
}

/* ---- Output */

int api_send(struct api_call *call, struct Api__ResponseHeader *header,
             const struct ProtobufCMessage *response)
{
    struct api *a = call->api;
    api_header(a, header);
    buf_clear(&a->out);
    int err = pb_pack(response, &a->out);
    return err != OK ? err : api_send_encoded(call, buf_bytes(&a->out), NULL, 0);
}

/* The bytes that go next; behind the prefix of a message of this size, unless one is under way. */
static int own_set(struct api_stream *s, struct bytes own, uint64_t size)
{
    uint8_t prefix[GRPC_PREFIX_SIZE] = {0};
    enc_put_be32(prefix + 1, (uint32_t) size);
    size_t cap = s->own.cap;
    buf_clear(&s->own);
    int err =
        size > INT32_MAX ? ERR_LIMIT : buf_append(&s->own, prefix, s->owed > 0 ? 0 : sizeof prefix);
    if (err == OK) {
        err = buf_append_bytes(&s->own, own);
    }
    s->call->connection->requests += s->own.cap - cap;
    if (err == OK) {
        s->piece = buf_bytes(&s->own);
    }
    return err;
}

int api_send_encoded(struct api_call *call, struct bytes own, const struct bytes *shared,
                     uint32_t shared_count)
{
    struct api_stream *s = call->stream;
    uint64_t size = own.size;
    for (uint32_t i = 0; i < shared_count; i++) {
        size += shared[i].size;
    }
    int err = own_set(s, own, size);
    if (err == OK) {
        s->shared = shared;
        s->shared_count = shared_count;
        call->api->sent_bytes += size;
        fair_count(&call->share.flow->account, FAIR_BYTES, call->read ? 0 : size);
    }
    return err;
}

int api_send_part(struct api_call *call, struct bytes part, uint64_t size)
{
    struct api_stream *s = call->stream;
    int err = own_set(s, part, size);
    s->owed = (s->owed > 0 ? s->owed : size) - part.size;
    call->api->sent_bytes += part.size;
    return err;
}

struct api_message_rest api_stream_rest(const struct api_call *call)
{
    const struct api_stream *s = call->stream;
    return (struct api_message_rest){s->piece, s->shared, s->shared_count};
}

static bool half_sent(const struct api_stream *s)
{
    return s->piece.size > 0 || s->shared_count > 0 || s->owed > 0;
}

size_t api_stream_pull(struct api_call *call, uint8_t *to, size_t max)
{
    struct api_stream *s = call->stream;
    size_t size = 0;
    int err = OK;
    while (size < max && err == OK) {
        if (s->piece.size > 0) {
            size_t n = u64_min(s->piece.size, max - size);
            memcpy(to + size, s->piece.data, n);
            s->piece = bytes_of(s->piece.data + n, s->piece.size - n);
            size += n;
        } else if (s->shared_count > 0) {
            s->piece = *s->shared++;
            s->shared_count--;
        } else {
            err = s->err != OK ? s->err : s->ops->pull(call);
        }
    }
    if (err == ERR_CLOSED) {
        api_finish(call, GRPC_OK, NULL);
    } else if (err != OK && err != ERR_AGAIN) {
        api_fail(call, err);
    } else if (err == ERR_AGAIN && s->own.cap > OWN_KEEP) {
        own_release(s);
    }
    return size;
}

/* Go's client would report a status that cuts a message as Internal. */
bool api_stream_fail_later(struct api_call *call, int err)
{
    if (call->stream->err == OK) {
        call->stream->err = err;
    }
    return half_sent(call->stream);
}

/* ---- Turns */

static void time_out(struct api_stream *s)
{
    struct api_call *call = s->call;
    if (s->ops->pull == NULL) {
        api_fail(call, ERR_TIMEOUT); /* it may have written: see api_error.h */
        return;
    }
    if (half_sent(s)) {
        api_wire_cancel(call->connection, call->grpc_call);
    }
    api_finish(call, GRPC_DEADLINE_EXCEEDED, "context deadline exceeded");
}

/* Streams that require a leader wait for three election time-outs, as in etcd. */
static uint64_t leaderless_at_us(const struct api *a)
{
    return a->lost_us == UINT64_MAX ? UINT64_MAX : a->lost_us + 3 * a->options.election_us;
}

/* Wakes all streams when the node has news for them. */
static void follow_health(struct api *a)
{
    bool healthy = api_unhealthy(a) == NULL;
    bool leaderless = a->node.now_us >= leaderless_at_us(a);
    if (healthy != a->node.healthy || leaderless != a->leaderless) {
        stream_set_wake_all(&a->streams);
    }
    a->node.healthy = healthy;
    a->leaderless = leaderless;
}

static int work(struct api_stream *s)
{
    struct api_call *call = s->call;
    struct api *a = call->api;
    const struct api_stream_ops *ops = s->ops;
    /* Not when the call came: now_us was that of the turn before, and it would end too early. */
    if (call->timeout_us != UINT64_MAX) {
        stream_set_time_out_at(&a->streams, &s->entry, a->node.now_us + call->timeout_us);
    }
    if (a->stopping && !ops->finite) {
        return ERR_STOPPED;
    }
    if (ops->pull != NULL) {
        if (a->leaderless && call->needs_leader) {
            return ERR_NO_LEADER;
        }
        api_wire_pull(call->connection, call->grpc_call);
        api_mark_dirty(call->connection);
    }
    return ops->work == NULL || s->err != OK ? OK : ops->work(call);
}

void api_work(struct api *a)
{
    stream_set_tick(&a->streams, a->node.now_us);
    a->lost_us = api_serving(a) ? UINT64_MAX : u64_min(a->lost_us, a->node.now_us);
    if (a->options.awaits_bootstrap && replica_phase(a->replica) != FORMATION_BEGUN) {
        a->lost_us = a->node.now_us; /* calls that require a leader wait, too */
    }
    api_intake_work(a);
    api_share_work(a);
    api_large_wake(a);
    if (a->streams.count == 0) {
        return;
    }
    follow_health(a);
    for (struct stream_entry *e; (e = stream_set_pop_timed_out(&a->streams)) != NULL;) {
        time_out(container_of(e, struct api_stream, entry));
    }
    api_renew(a);
    for (void *call; (call = watch_hub_next_ready(replica_watch_hub(a->replica))) != NULL;) {
        api_wake(call);
    }
    for (struct stream_entry *e; (e = stream_set_pop_woken(&a->streams)) != NULL;) {
        struct api_stream *s = container_of(e, struct api_stream, entry);
        int err = work(s);
        if (err != OK) {
            api_fail(s->call, err);
        }
    }
    /* Even inside a message, whose rest would keep the memory. */
    for (void *call; (call = watch_hub_overdrawn(replica_watch_hub(a->replica))) != NULL;) {
        api_refuse(call, GRPC_UNAVAILABLE,
                   "unread events exceed limits.clients_bytes_max, and this stream has the oldest: "
                   "watch again, and read faster");
    }
}

uint64_t api_deadline(const struct api *a)
{
    const uint64_t share_us = u64_min(api_share_deadline(a), api_intake_deadline(a));
    return u64_min(u64_min(share_us, stream_set_deadline(&a->streams)),
                   a->leaderless || a->streams.count == 0 ? UINT64_MAX : leaderless_at_us(a));
}
