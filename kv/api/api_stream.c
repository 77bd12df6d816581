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
#include "kv/replica/replica_backlog.h"
#include "kv/state/auth/auth.h"
#include "kv/watch/watch.h"
#include "proto/pb.h"

enum { OWN_KEEP = 1024 }; /* a stream without output gives back a larger buffer */

void api_wake(struct api_call *call)
{
    stream_set_wake(&call->api->streams, &call->stream->entry);
}

void api_fail_at(struct api_call *call, int err, uint64_t at_us)
{
    struct api_stream *s = call->stream;
    s->timeout_err = err;
    timer_clear(&call->api->streams.timeouts, &s->entry.timeout);
    stream_set_time_out_at(&call->api->streams, &s->entry, at_us);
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
    call->connection->gate.renewals += call->tally->call_class == CLASS_RENEWAL;
    if (!s->ops->finite) {
        api_wire_lasting(call->connection, call->grpc_call);
    }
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
        s->call->answering = true;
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
        api_stream_release_own(s);
    }
    return size;
}

/* ---- Turns */

static void time_out(struct api_stream *s)
{
    struct api_call *call = s->call;
    if (s->timeout_err != OK) {
        api_fail(call, s->timeout_err);
        return;
    }
    if (s->ops->pull == NULL) {
        api_fail(call, ERR_TIMEOUT); /* it may have written: see api_error.h */
        return;
    }
    if (api_stream_half_sent(s)) {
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
static void follow_health(struct api *a, bool healthy)
{
    bool leaderless = a->node.now_us >= leaderless_at_us(a);
    const struct disk_status *disk = replica_disk_status(a->replica);
    const bool disk_failed = disk->refusing && disk->sound_peer;
    const bool users = auth_enabled(replica_state(a->replica));
    const bool health_differs =
        healthy != a->node.healthy || leaderless != a->leaderless || disk_failed != a->disk_failed;
    if (health_differs || users != a->users) {
        stream_set_wake_all(&a->streams);
    }
    a->node.healthy = healthy;
    a->leaderless = leaderless;
    a->disk_failed = disk_failed;
    a->users = users;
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

void api_streams_tick(struct api *a, bool healthy)
{
    follow_health(a, healthy);
    for (struct stream_entry *e; (e = stream_set_pop_timed_out(&a->streams)) != NULL;) {
        time_out(container_of(e, struct api_stream, entry));
    }
}

void api_streams_work(struct api *a)
{
    for (void *call; (call = watch_hub_next_ready(replica_watch_hub(a->replica))) != NULL;) {
        api_wake(call);
    }
    for (struct stream_entry *e; (e = stream_set_pop_woken(&a->streams)) != NULL;) {
        struct api_stream *s = container_of(e, struct api_stream, entry);
        int err = api_shut_out(s->call) ? OK : work(s);
        if (err != OK) {
            api_fail(s->call, err);
        }
    }
    /* Even inside a message, whose rest would keep the memory. */
    for (void *call; (call = watch_hub_overdrawn(replica_watch_hub(a->replica))) != NULL;) {
        replica_mark_planned(a->replica, MARK_MEMORY_STREAM_ENDED);
        api_refuse(call, GRPC_UNAVAILABLE,
                   "unread events exceed limits.clients_bytes_max, and this stream has the oldest: "
                   "watch again, and read faster");
    }
}

uint64_t api_streams_deadline(const struct api *a)
{
    return u64_min(stream_set_deadline(&a->streams),
                   a->leaderless || a->streams.count == 0 ? UINT64_MAX : leaderless_at_us(a));
}
