/*
 * api_lock.c - v3lockpb.Lock and v3electionpb.Election, as clients of the replica.
 *
 * Both are a queue of keys NAME/LEASE in the order of their create revisions, and the first key
 * holds the lock or leads. etcd's client libraries build the same queue, so all can share one.
 *
 *     [grant] -> put -> look -> answer
 *                        ^  \
 *                        |   watch the key just ahead
 *                        +-- it is deleted, or its history is compacted
 *
 * Only a look decides, and it reads the caller's key and those ahead at one revision (K6).
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "kv/api/api_error.h"
#include "kv/api/api_call.h"
#include "kv/watch/watch.h"
#include "proto/election.pb-c.h"
#include "proto/lock.pb-c.h"
#include "proto/pb.h"

enum { DEFAULT_TTL_SECONDS = 60 };

/* The state of a Lock or Campaign. */
struct waiter {
    struct blob *key;   /* NAME/LEASE; NAME/0 until the lease is granted */
    struct blob *value; /* NULL: it is a Lock */
    int64_t lease;
    int64_t created; /* revision: its place in the queue */
    int64_t put;     /* revision of this call's put; 0: it has nothing to take back */
    bool putting;
};

/* The state of an Observe. */
struct observer {
    struct blob *key; /* NAME/0 */
    int64_t at;       /* the revision that is being read; 0: the newest */
};

/* ---- Keys and requests. What they point to lies in the arena. */

static struct bytes key_of(struct api *a, struct bytes name, int64_t lease)
{
    const size_t room = sizeof "/-8000000000000000";
    char *key = arena_alloc(api_arena(a), name.size + room);
    if (name.size > 0) {
        memcpy(key, name.data, name.size);
    }
    int size = snprintf(key + name.size, room, "/%s%" PRIx64, lease < 0 ? "-" : "",
                        lease < 0 ? -(uint64_t) lease : (uint64_t) lease);
    return bytes_of(key, name.size + (size_t) size);
}

static struct bytes name_of(struct bytes key)
{
    const uint8_t *slash = memrchr(key.data, '/', key.size);
    return bytes_of(key.data, (size_t) (slash - key.data));
}

/* Asks for the first key in the queue of `key`, which it borrows. */
static Api__RangeRequest first_in_queue(struct api *a, struct bytes key)
{
    const struct bytes prefix = bytes_of(key.data, name_of(key).size + 1);
    const struct bytes end = arena_copy(api_arena(a), prefix);
    Api__RangeRequest range = API__RANGE_REQUEST__INIT;
    range.key = PB_DATA(prefix);
    range.range_end = PB_DATA(end);
    range.range_end.data[end.size - 1]++;
    range.sort_target = API__RANGE_REQUEST__SORT_TARGET__CREATE;
    range.sort_order = API__RANGE_REQUEST__SORT_ORDER__ASCEND;
    range.limit = 1;
    return range;
}

/* A transaction of one compare and one operation. */
struct guarded {
    Api__TxnRequest txn;
    Api__Compare compare, *compares;
    Api__RequestOp op, *ops;
    Api__DeleteRangeRequest delete;
};

/* "If `key` has this create revision, delete it", for the caller to vary. */
static void guarded_init(struct guarded *g, struct bytes key, int64_t created)
{
    *g = (struct guarded){.compares = &g->compare, .ops = &g->op};
    api__compare__init(&g->compare);
    g->compare.key = PB_DATA(key);
    g->compare.target = API__COMPARE__COMPARE_TARGET__CREATE;
    g->compare.target_union_case = API__COMPARE__TARGET_UNION_CREATE_REVISION;
    g->compare.create_revision = created;
    api__delete_range_request__init(&g->delete);
    g->delete.key = PB_DATA(key);
    api__request_op__init(&g->op);
    g->op.request_case = API__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
    g->op.request_delete_range = &g->delete;
    api__txn_request__init(&g->txn);
    g->txn.n_compare = g->txn.n_success = 1;
    g->txn.compare = &g->compares;
    g->txn.success = &g->ops;
}

/* ---- Steps of a call. Each may end it. */

/* Ends the call unless err is OK. In these services, etcd calls a client's mistakes Unknown. */
static bool failed(struct api_call *call, int err)
{
    if (err == ERR_KEY_EMPTY || err == ERR_LEASE_NOT_FOUND || err == ERR_REQUEST_TOO_LARGE) {
        api_finish(call, GRPC_UNKNOWN, api_error_of(err).text);
    } else if (err != OK) {
        api_fail(call, err);
    }
    return err != OK;
}

/* Whether a read has waited in vain for a quorum. A call that lasts then reads again. */
static bool timed_out(const struct replica_reply *reply)
{
    return reply->err == ERR_TIMEOUT || reply->err == ERR_NO_LEADER;
}

/* Ends the call's watcher at its first event, which lies in the arena; NULL: it is compacted.
 * Errors: ERR_AGAIN (none yet), and the watcher's refusal. */
static int next_event(struct api_call *call, Api__Event **ret_event)
{
    struct watch_response next;
    do {
        if (!watch_stream_next(api_watchers(call), &next)) {
            return ERR_AGAIN;
        }
    } while (next.pieces_count == 0 && !next.canceled);

    struct ProtobufCMessage *message = NULL;
    int err = next.refusal;
    arena_reset(api_arena(call->api));
    if (next.pieces_count > 0) {
        err = pb_unpack(&api__watch_response__descriptor, next.pieces[0], api_arena(call->api),
                        &message);
    }
    api_watchers_end(call);
    if (err == OK) {
        *ret_event = message == NULL ? NULL : ((Api__WatchResponse *) message)->events[0];
    }
    return err;
}

/* ---- Lock and Campaign */

static void waiter_win(struct api_call *call, Api__ResponseHeader *header)
{
    struct waiter *w = call->state;
    const struct bytes key = blob_bytes(w->key);
    w->put = 0; /* the key is the client's now */
    if (w->value == NULL) {
        Api__LockResponse response = API__LOCK_RESPONSE__INIT;
        response.header = header;
        response.key = PB_DATA(key);
        api_answer(call, header, &response.base);
        return;
    }
    Api__LeaderKey leader = API__LEADER_KEY__INIT;
    Api__CampaignResponse response = API__CAMPAIGN_RESPONSE__INIT;
    leader.name = PB_DATA(name_of(key));
    leader.key = PB_DATA(key);
    leader.rev = w->created;
    leader.lease = w->lease;
    response.header = header;
    response.leader = &leader;
    api_answer(call, header, &response.base);
}

static void waiter_looked(struct api_call *call, const struct replica_reply *reply);

/* Reads the caller's key and the one just ahead of it. */
static int waiter_look(struct api_call *call)
{
    const struct waiter *w = call->state;
    Api__RangeRequest range = first_in_queue(call->api, blob_bytes(w->key));
    range.sort_order = API__RANGE_REQUEST__SORT_ORDER__DESCEND;
    range.max_create_revision = w->created;
    range.limit = 2;
    range.keys_only = true;
    return api_request(call, TAG_RANGE_PAGE, &range.base, waiter_looked);
}

static void waiter_looked(struct api_call *call, const struct replica_reply *reply)
{
    const struct waiter *w = call->state;
    if (reply->err != OK) {
        failed(call, timed_out(reply) ? waiter_look(call) : reply->err);
        return;
    }
    const Api__RangeResponse *found = (const Api__RangeResponse *) reply->result->response;
    if (found->n_kvs == 0 || !bytes_equal(PB_BYTES(found->kvs[0]->key), blob_bytes(w->key))) {
        api_finish(call, GRPC_UNKNOWN, "mutex: session is expired");
    } else if (found->n_kvs == 1) {
        waiter_win(call, found->header);
    } else {
        Api__WatchCreateRequest__FilterType no_put = API__WATCH_CREATE_REQUEST__FILTER_TYPE__NOPUT;
        Api__WatchCreateRequest watch = API__WATCH_CREATE_REQUEST__INIT;
        watch.key = found->kvs[1]->key;
        watch.start_revision = found->header->revision + 1;
        watch.n_filters = 1;
        watch.filters = &no_put;
        failed(call, watch_create(api_watchers(call), &watch));
    }
}

static int waiter_work(struct api_call *call)
{
    Api__Event *event;
    int err = next_event(call, &event);
    return err == OK ? waiter_look(call) : err == ERR_AGAIN ? OK : err;
}

static void waiter_place(struct waiter *w, const struct state_result *result)
{
    const Api__PutResponse *put = (const Api__PutResponse *) result->response;
    w->put = put->header->revision;
    w->created = put->prev_kv != NULL ? put->prev_kv->create_revision : w->put;
}

static void waiter_queued(struct api_call *call, const struct replica_reply *reply)
{
    struct waiter *w = call->state;
    w->putting = false;
    if (!failed(call, reply->err)) {
        waiter_place(w, reply->result);
        failed(call, waiter_look(call));
    }
}

/* Also if the key exists: waiter_leave relies on that. */
static int waiter_put(struct api_call *call)
{
    struct waiter *w = call->state;
    Api__PutRequest put = API__PUT_REQUEST__INIT;
    put.key = PB_DATA(blob_bytes(w->key));
    if (w->value != NULL) {
        put.value = PB_DATA(blob_bytes(w->value));
    }
    put.lease = w->lease;
    put.prev_kv = true;
    int err = api_request(call, TAG_PUT, &put.base, waiter_queued);
    w->putting = err == OK;
    return err;
}

static void waiter_granted(struct api_call *call, const struct replica_reply *reply)
{
    struct waiter *w = call->state;
    if (!failed(call, reply->err)) {
        w->lease = ((const Api__LeaseGrantResponse *) reply->result->response)->id;
        const struct bytes key = key_of(call->api, name_of(blob_bytes(w->key)), w->lease);
        api_retain(call, &w->key, blob_copy(key));
        failed(call, waiter_put(call));
    }
}

static int waiter_begin(struct api_call *call, struct bytes name, int64_t lease)
{
    struct waiter *w = call->state;
    if (name.size > api_options(call->api)->request_bytes_max / 4) {
        failed(call, ERR_REQUEST_TOO_LARGE); /* the request of waiter_leave has it four times */
        return OK;
    }
    api_retain(call, &w->key, blob_copy(key_of(call->api, name, lease)));
    w->lease = lease;
    if (lease != 0) {
        failed(call, waiter_put(call));
        return OK;
    }
    Api__LeaseGrantRequest grant = API__LEASE_GRANT_REQUEST__INIT;
    grant.ttl = DEFAULT_TTL_SECONDS;
    return api_request(call, TAG_LEASE_GRANT, &grant.base, waiter_granted);
}

/*
 * Deletes the key of a call that has not won. This may be applied much later, and the client may
 * have won with the same key in another call, whose put came
 * - after ours: so the key must still have the mod revision of our put;
 * - before ours: so a key that we did not create must still have another one ahead of it.
 */
static void waiter_leave(struct api *a, const struct waiter *w, struct bytes key,
                         struct caller caller)
{
    struct guarded untouched;
    struct guarded behind;
    guarded_init(&untouched, key, 0);
    untouched.compare.target = API__COMPARE__COMPARE_TARGET__MOD;
    untouched.compare.target_union_case = API__COMPARE__TARGET_UNION_MOD_REVISION;
    untouched.compare.mod_revision = w->put;
    if (w->created != w->put) {
        /* Deletes unless all keys of the queue are as young as ours. */
        const Api__RangeRequest queue = first_in_queue(a, key);
        guarded_init(&behind, key, w->created - 1);
        behind.compare.result = API__COMPARE__COMPARE_RESULT__GREATER;
        behind.compare.key = queue.key;
        behind.compare.range_end = queue.range_end;
        behind.txn.n_success = 0;
        behind.txn.n_failure = 1;
        behind.txn.failure = &behind.ops;
        untouched.op.request_case = API__REQUEST_OP__REQUEST_REQUEST_TXN;
        untouched.op.request_txn = &behind.txn;
    }
    struct blob *request = pb_blob(&untouched.txn.base);
    const struct replica_write_args args = {
        .call = api_new_id(a),
        .deadline_us = UINT64_MAX,
        .tag = TAG_TXN,
        .request = blob_bytes(request),
        .caller = caller,
        .admission.reserve = true, /* nobody would try again */
        .persistent = true,
    };
    ERR_IGNORE(replica_write(api_replica(a), &args)); /* then the key ends with its lease */
    blob_unref(request);
}

static void waiter_release(struct api_call *call)
{
    struct waiter *w = call->state;
    const bool putting = w->putting && !fair_ticket_waits(&call->share.ticket);
    struct blob *left = putting ? command_payload_new(blob_bytes(w->key), call->caller) : NULL;
    if (left != NULL && map_put(&api_services(call->api)->abandoned, call->id, left) == OK) {
        blob_ref(left);
        api_returned(call); /* so the put goes on, and api_lock_abandoned learns its fate */
    } else if (w->put != 0) {
        waiter_leave(call->api, w, blob_bytes(w->key), call->caller);
    }
    blob_unref(left);
    api_retain(call, &w->key, NULL);
    api_retain(call, &w->value, NULL);
}

void api_lock_abandoned(struct api *a, const struct replica_reply *reply)
{
    struct blob *left = map_remove(&api_services(a)->abandoned, reply->call);
    if (left != NULL && reply->err == OK) {
        struct waiter w = {0};
        struct command key = {.tag = TAG_WITH_CALLER, .payload = blob_bytes(left)};
        const struct caller caller = command_open(&key);
        waiter_place(&w, reply->result);
        waiter_leave(a, &w, key.payload, caller);
    }
    blob_unref(left);
}

static int lock(struct api_call *call, const struct ProtobufCMessage *message)
{
    const Api__LockRequest *request = (const Api__LockRequest *) message;
    return waiter_begin(call, PB_BYTES(request->name), request->lease);
}

static int campaign(struct api_call *call, const struct ProtobufCMessage *message)
{
    const Api__CampaignRequest *request = (const Api__CampaignRequest *) message;
    struct waiter *w = call->state;
    api_retain(call, &w->value, blob_copy(PB_BYTES(request->value)));
    return waiter_begin(call, PB_BYTES(request->name), request->lease);
}

/* ---- Unlock, Proclaim, Resign, Leader */

/* The responses of the first three are the same on the wire. */
static void answer_header(struct api_call *call, const struct replica_reply *reply)
{
    if (!failed(call, reply->err)) {
        Api__UnlockResponse response = API__UNLOCK_RESPONSE__INIT;
        response.header = reply->result->header;
        api_answer(call, response.header, &response.base);
    }
}

static int unlock(struct api_call *call, const struct ProtobufCMessage *message)
{
    Api__DeleteRangeRequest delete = API__DELETE_RANGE_REQUEST__INIT;
    delete.key = ((const Api__UnlockRequest *) message)->key;
    failed(call, api_request(call, TAG_DELETE, &delete.base, answer_header));
    return OK;
}

static void proclaimed(struct api_call *call, const struct replica_reply *reply)
{
    if (reply->err == OK && !((const Api__TxnResponse *) reply->result->response)->succeeded) {
        api_finish(call, GRPC_UNKNOWN, "election: not leader");
    } else {
        answer_header(call, reply);
    }
}

/* Gives the leader's key this value, or (NULL) deletes it. */
static int leader_change(struct api_call *call, const Api__LeaderKey *leader,
                         const ProtobufCBinaryData *value)
{
    if (leader == NULL) {
        api_finish(call, GRPC_UNKNOWN, "\"leader\" field must be provided");
        return OK;
    }
    Api__PutRequest put = API__PUT_REQUEST__INIT;
    struct guarded g;
    guarded_init(&g, PB_BYTES(leader->key), leader->rev);
    if (value != NULL) {
        put.key = leader->key;
        put.value = *value;
        put.lease = leader->lease;
        put.ignore_lease = leader->lease == 0; /* without a lease it would lead for ever */
        g.op.request_case = API__REQUEST_OP__REQUEST_REQUEST_PUT;
        g.op.request_put = &put;
    }
    failed(call,
           api_request(call, TAG_TXN, &g.txn.base, value != NULL ? proclaimed : answer_header));
    return OK;
}

static int proclaim(struct api_call *call, const struct ProtobufCMessage *message)
{
    const Api__ProclaimRequest *request = (const Api__ProclaimRequest *) message;
    return leader_change(call, request->leader, &request->value);
}

static int resign(struct api_call *call, const struct ProtobufCMessage *message)
{
    return leader_change(call, ((const Api__ResignRequest *) message)->leader, NULL);
}

static void leader_found(struct api_call *call, const struct replica_reply *reply)
{
    if (failed(call, reply->err)) {
        return;
    }
    const Api__RangeResponse *found = (const Api__RangeResponse *) reply->result->response;
    if (found->n_kvs == 0) {
        api_finish(call, GRPC_UNKNOWN, "election: no leader");
        return;
    }
    Api__LeaderResponse response = API__LEADER_RESPONSE__INIT;
    response.header = found->header;
    response.kv = found->kvs[0];
    api_answer(call, response.header, &response.base);
}

static int leader_get(struct api_call *call, const struct ProtobufCMessage *message)
{
    const struct bytes name = PB_BYTES(((const Api__LeaderRequest *) message)->name);
    const Api__RangeRequest range = first_in_queue(call->api, key_of(call->api, name, 0));
    return api_request(call, TAG_RANGE_PAGE, &range.base, leader_found);
}

/* ---- Observe: goes through the history from one change to the next, as fast as the client reads
 */

/* Tells who leads at this revision (NULL: nobody), and watches for the next change. */
static int observer_tell(struct api_call *call, Api__KeyValue *leader, int64_t revision)
{
    struct observer *o = call->state;
    Api__WatchCreateRequest watch = API__WATCH_CREATE_REQUEST__INIT;
    watch.start_revision = revision + 1;
    if (leader == NULL) {
        const Api__RangeRequest queue = first_in_queue(call->api, blob_bytes(o->key));
        watch.key = queue.key;
        watch.range_end = queue.range_end;
    } else {
        watch.key = leader->key;
    }
    int err = watch_create(api_watchers(call), &watch);
    if (err != OK || leader == NULL) {
        return err;
    }
    Api__ResponseHeader header = API__RESPONSE_HEADER__INIT;
    Api__LeaderResponse response = API__LEADER_RESPONSE__INIT;
    header.revision = revision;
    response.header = &header;
    response.kv = leader;
    return api_send(call, &header, &response.base);
}

static void observer_looked(struct api_call *call, const struct replica_reply *reply);

static int observer_look(struct api_call *call, int64_t at)
{
    struct observer *o = call->state;
    Api__RangeRequest range = first_in_queue(call->api, blob_bytes(o->key));
    range.revision = o->at = at;
    range.serializable = at != 0;
    return api_request(call, TAG_RANGE_PAGE, &range.base, observer_looked);
}

static void observer_looked(struct api_call *call, const struct replica_reply *reply)
{
    const struct observer *o = call->state;
    int err = reply->err;
    if (err == OK) {
        const Api__RangeResponse *found = (const Api__RangeResponse *) reply->result->response;
        err = observer_tell(call, found->n_kvs > 0 ? found->kvs[0] : NULL,
                            o->at != 0 ? o->at : found->header->revision);
        api_wake(call);
    } else if (err == ERR_COMPACTED || timed_out(reply)) {
        err = observer_look(call, err == ERR_COMPACTED ? 0 : o->at);
    }
    failed(call, err);
}

static int observer_pull(struct api_call *call)
{
    Api__Event *event;
    int err = next_event(call, &event);
    if (err != OK) {
        return err;
    }
    if (event != NULL && event->type == API__EVENT__EVENT_TYPE__PUT) {
        return observer_tell(call, event->kv, event->kv->mod_revision);
    }
    return observer_look(call, event != NULL ? event->kv->mod_revision : 0);
}

static void observer_release(struct api_call *call)
{
    api_retain(call, &((struct observer *) call->state)->key, NULL);
}

static int observe(struct api_call *call, const struct ProtobufCMessage *message)
{
    const struct bytes name = PB_BYTES(((const Api__LeaderRequest *) message)->name);
    struct observer *o = call->state;
    api_retain(call, &o->key, blob_copy(key_of(call->api, name, 0)));
    return observer_look(call, 0);
}

static const struct api_stream_ops waiter_ops = {
    .state_size = sizeof(struct waiter),
    .work = waiter_work,
    .release = waiter_release,
};

static const struct api_stream_ops observer_ops = {
    .state_size = sizeof(struct observer),
    .pull = observer_pull,
    .release = observer_release,
};

const struct api_method api_lock_methods[] = {
    {"/v3lockpb.Lock/Lock", lock, &api__lock_request__descriptor, 0, &waiter_ops, API_USER},
    {"/v3lockpb.Lock/Unlock", unlock, &api__unlock_request__descriptor, 0, NULL, API_USER},
    {"/v3electionpb.Election/Campaign", campaign, &api__campaign_request__descriptor, 0,
     &waiter_ops, API_USER},
    {"/v3electionpb.Election/Proclaim", proclaim, &api__proclaim_request__descriptor, 0, NULL,
     API_USER},
    {"/v3electionpb.Election/Resign", resign, &api__resign_request__descriptor, 0, NULL, API_USER},
    {"/v3electionpb.Election/Leader", leader_get, &api__leader_request__descriptor, 0, NULL,
     API_USER},
    {"/v3electionpb.Election/Observe", observe, &api__leader_request__descriptor, 0, &observer_ops,
     API_USER},
    {0},
};
