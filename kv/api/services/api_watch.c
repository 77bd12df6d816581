/*
 * api_watch.c - etcdserverpb.Watch: requests into the hub (kv/watch/watch.h), responses out of it.
 *
 * A client that has sent its last request keeps getting events, as in etcd.
 *
 * Clients give up a canceled watcher, but resume a stream that ends with Unavailable. So a node
 * that cannot read an event ends the stream, provided that a peer could serve it.
 */
#include <inttypes.h>

#include "base/diag.h"
#include "base/enc.h"
#include "kv/api/api_error.h"
#include "kv/api/api_call.h"
#include "kv/state/auth/auth.h"
#include "kv/watch/watch.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

/* These limit how often and how long a client that knows no other node comes back. */
enum {
    STREAM_AGE_MIN_US = 500 * 1000,
    HEAL_TIMEOUT_US = 30 * 1000 * 1000,
    UNREADABLE_FORGET_US = 60 * 1000 * 1000,
};

struct watch_call {
    bool sent_away;   /* The stream is about to end, so that its client tries another node. */
    bool login_ended; /* a watcher was canceled, which a new login might allow to go on */
    int64_t logged;   /* the compact_revision of the last cancellation that was logged */
};

static int watch_request(struct api_call *call, const struct ProtobufCMessage *message)
{
    const Api__WatchRequest *request = (const Api__WatchRequest *) message;
    struct watch_stream *watchers = api_watchers(call);
    switch (request->request_union_case) {
    case API__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST:
        watch_stream_deny(watchers,
                          auth_check_user(replica_state(api_replica(call->api)), call->caller));
        return watch_create(watchers, request->create_request);
    case API__WATCH_REQUEST__REQUEST_UNION_CANCEL_REQUEST:
        watch_cancel(watchers, request->cancel_request->watch_id);
        return OK;
    case API__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST:
        watch_request_progress(watchers);
        return OK;
    default:
        return OK; /* of a newer client, perhaps: its watchers go on */
    }
}

static const char *cancel_reason(const struct api *a, int refusal)
{
    switch (refusal) {
    case ERR_PERMISSION:
        return "rpc error: code = PermissionDenied desc = etcdserver: permission denied";
    case ERR_AUTH_TOKEN:
        return "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token";
    case ERR_USER_EMPTY:
        return "rpc error: code = InvalidArgument desc = etcdserver: user name is empty";
    case OK:
        return "";
    case ERR_LIMIT:
        return "synod: the node has too little memory for the events of one revision";
    case ERR_UNREADABLE:
        return api_unreadable_text(a);
    case ERR_EXISTS:
        return "mvcc: duplicate watch ID provided on the WatchStream";
    case ERR_INVALID:
        return "mvcc: watcher range is empty";
    default:
        return api_error_of(refusal).text;
    }
}

/* Writes a varint field, unless it is zero; returns its end. */
static uint8_t *put_field(uint8_t *at, uint8_t number, uint64_t value)
{
    if (value == 0) {
        return at;
    }
    *at++ = (uint8_t) (number << 3);
    return at + enc_put_varint(at, value);
}

/* Encoded by hand, with the numbers of rpc.proto: protobuf-c took an eighth of an event's cost. */
static int send_events(struct api_call *call, const struct watch_response *r)
{
    enum { HEADER_TAG = 1 << 3 | 2, WATCH_ID = 2, FRAGMENT = 7 };
    enum { CLUSTER_ID = 1, MEMBER_ID, REVISION, RAFT_TERM };
    uint8_t own[2 + 6 * (1 + ENC_VARINT_MAX)] = {HEADER_TAG};
    uint8_t *at = put_field(own + 2, CLUSTER_ID, api_node(call->api)->cluster_id);
    at = put_field(at, MEMBER_ID, api_node(call->api)->self);
    at = put_field(at, REVISION, (uint64_t) r->revision);
    at = put_field(at, RAFT_TERM, api_node(call->api)->epoch);
    own[1] = (uint8_t) (at - own - 2);
    at = put_field(at, WATCH_ID, (uint64_t) r->id);
    at = put_field(at, FRAGMENT, r->fragment);
    return api_send_encoded(call, bytes_of(own, (size_t) (at - own)), r->pieces, r->pieces_count);
}

/* The stream sends nothing more, because a progress report would let a watcher skip its event. */
static void send_away(struct api_call *call, int err)
{
    struct watch_call *w = call->state;
    if (!w->sent_away) {
        w->sent_away = true;
        api_fail_at(call, err, call->began_us + STREAM_AGE_MIN_US);
    }
}

/* Notes that a watcher has met an unreadable row, and returns whether its client should resume.
 * A stream that begins long after the first such failure may have nowhere else to go. */
static bool note_unreadable(const struct api_call *call)
{
    struct api_services *s = api_services(call->api);
    const uint64_t now_us = api_node(call->api)->now_us;
    if (now_us >= s->unreadable_until_us) {
        s->unreadable_since_us = now_us;
    }
    s->unreadable_until_us = now_us + UNREADABLE_FORGET_US;
    return replica_disk_status(api_replica(call->api))->sound_peer &&
           call->began_us < s->unreadable_since_us + HEAL_TIMEOUT_US;
}

static int watch_pull(struct api_call *call)
{
    struct watch_call *w = call->state;
    struct watch_response next;
    if (w->login_ended || w->sent_away || !watch_stream_next(api_watchers(call), &next)) {
        return ERR_AGAIN;
    }
    if (next.pieces_count > 0) {
        return send_events(call, &next);
    }
    if (next.refusal == ERR_UNREADABLE && note_unreadable(call)) {
        send_away(call, ERR_UNREADABLE);
        return ERR_AGAIN;
    }
    if (!next.created && (next.refusal == ERR_AUTH_TOKEN || next.refusal == ERR_USER_EMPTY)) {
        w->login_ended = true;
        api_wake(call);
        return ERR_AGAIN;
    }
    if (next.refusal == ERR_LIMIT && next.compact_revision != w->logged) {
        w->logged = next.compact_revision;
        DIAG_WARN("canceled a watch, because this node has too little memory for its events of "
                  "revision %" PRId64 "; the client is told that the revision is compacted, so "
                  "that it lists the keys again; delete fewer keys at a time, or add memory",
                  next.compact_revision - 1);
    }
    Api__ResponseHeader header = API__RESPONSE_HEADER__INIT;
    Api__WatchResponse response = API__WATCH_RESPONSE__INIT;
    header.revision = next.revision;
    response.header = &header;
    response.watch_id = next.id;
    response.created = next.created;
    response.canceled = next.canceled;
    response.compact_revision = next.compact_revision;
    response.cancel_reason = PB_TEXT(cancel_reason(call->api, next.refusal));
    return api_send(call, &header, &response.base);
}

/* Clients give up a canceled watcher, Go's without any error. After Unavailable they log in and
 * resume, so a watcher survives when a tool sets the same password again. */
static int watch_work(struct api_call *call)
{
    const struct watch_call *w = call->state;
    const struct disk_status *disk = replica_disk_status(api_replica(call->api));
    if (disk->refusing && disk->sound_peer) {
        const bool unreadable = damage_stops_writes(replica_damage(api_replica(call->api)));
        send_away(call, unreadable ? ERR_UNREADABLE : ERR_DISK_HANGS);
    }
    return w->login_ended ? api_refuse(call, GRPC_UNAVAILABLE,
                                       "this watch needs a new login, because a password or "
                                       "the users have changed: log in and watch again")
                          : OK;
}

static const struct api_stream_ops watch_ops = {
    .state_size = sizeof(struct watch_call),
    .requests = true,
    .work = watch_work,
    .pull = watch_pull,
};

const struct api_method api_watch_methods[] = {
    {"/etcdserverpb.Watch/Watch", watch_request, &api__watch_request__descriptor, 0, &watch_ops,
     API_WATCHER},
    {0},
};
