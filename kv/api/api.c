/*
 * api.c - calls of all services: see api.h.
 */
#include "kv/api/api.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/diag.h"
#include "base/enc.h"
#include "base/mem.h"
#include "base/spare.h"
#include "base/text/json.h"
#include "kv/api/api_error.h"
#include "kv/api/api_internal.h"
#include "kv/state/auth/auth.h"
#include "proto/pb.h"
#include "proto/refusal.h"
#include "proto/rpc.pb-c.h"

enum {
    API_CALLS_MAX = 1 << 20, /* the replica's calls_max is the real limit */
    API_ARENA_CHUNK = 64 * 1024,
    /* What a request may gain by decoding, and more for each operation that the limits allow. The
     * time to decode follows it. */
    API_DECODED_BYTES = 8 * 1024 * 1024,
    API_OPERATION_BYTES = 1024,
};

static const struct api_method *const services[] = {
    api_kv_methods,     api_maintenance_methods,   api_cluster_methods,
    api_health_methods, api_configuration_methods, api_watch_methods,
    api_lease_methods,  api_lock_methods,          api_auth_methods,
    api_live_methods,   api_archive_methods,
};

/* Whether applications make such calls in bulk. All others are probes, logins and commands. */
static bool is_bulk(const struct api_method *service, const struct api_method *m)
{
    return m->tag != TAG_COMPACT && (service == api_kv_methods || service == api_watch_methods ||
                                     service == api_lease_methods || service == api_lock_methods);
}

static void tallies_new(struct api *a)
{
    uint32_t capacity = 0;
    for (size_t i = 0; i < ARRAY_SIZE(services); i++) {
        for (const struct api_method *m = services[i]; m->path != NULL; m++) {
            ARRAY_GROW(a->tallies, a->tallies_count, capacity);
            a->tallies[a->tallies_count++] = (struct api_tally){
                .method = m, .path = bytes_str(m->path), .control = !is_bulk(services[i], m)};
        }
    }
}

struct api *api_new(const struct api_options *options, struct replica *replica)
{
    struct api *a = xcalloc(1, sizeof *a);
    a->options = *options;
    a->options.grpc.refusals = &a->refused.wire;
    a->replica = replica;
    a->next_id = 1;
    a->lost_us = UINT64_MAX;
    tallies_new(a);
    map_init(&a->calls, API_CALLS_MAX);
    list_init(&a->connections);
    list_init(&a->dirty);
    stream_set_init(&a->streams);
    api_share_init(a);
    api_intake_init(a);
    token_cache_init(&a->tokens, options->seed);
    password_queue_init(&a->services.passwords);
    list_init(&a->services.renewing);
    map_init(&a->services.abandoned, API_CALLS_MAX);
    rng_init(&a->services.rng, options->seed);
    arena_init(&a->arena, API_ARENA_CHUNK,
               (size_t) options->grpc.message_max + API_DECODED_BYTES +
                   (size_t) options->txn_ops_max * API_OPERATION_BYTES);
    buf_init(&a->out, SIZE_MAX / 2);
    return a;
}

void api_reload(struct api *a, const struct api_options *options)
{
    a->options.request_timeout_us = options->request_timeout_us;
    a->options.slow_us = options->slow_us;
    a->options.streams_max = options->streams_max;
    a->options.waiting_bytes_max = options->waiting_bytes_max;
    api_share_reload(a);
}

void api_free(struct api *a)
{
    if (a == NULL) {
        return;
    }
    ASSERT(map_size(&a->calls) == 0);
    map_release(&a->calls);
    void *key;
    for (size_t cursor = 0; map_next(&a->services.abandoned, &cursor, NULL, &key);) {
        blob_unref(key);
    }
    map_release(&a->services.abandoned);
    fair_share_release(&a->share.accounts);
    token_cache_release(&a->tokens);
    password_queue_release(&a->services.passwords);
    arena_release(&a->arena);
    buf_release(&a->out);
    free(a->tallies);
    free(a);
}

struct replica *api_replica(const struct api *a)
{
    return a->replica;
}

const struct api_options *api_options(const struct api *a)
{
    return &a->options;
}

const struct api_node *api_node(const struct api *a)
{
    return &a->node;
}

struct api_services *api_services(struct api *a)
{
    return &a->services;
}

const struct api_tally *api_tallies(const struct api *a, uint32_t *ret_count)
{
    *ret_count = a->tallies_count;
    return a->tallies;
}

struct arena *api_arena(struct api *a)
{
    return &a->arena;
}

uint64_t api_new_id(struct api *a)
{
    return a->next_id++;
}

int api_route_add(struct api_call *call, uint64_t id)
{
    return map_put(&call->api->calls, id, call);
}

void api_route_remove(struct api *a, uint64_t id)
{
    void *removed = map_remove(&a->calls, id);
    ASSERT(removed != NULL);
}

struct api_call *api_find_call(const struct api *a, uint64_t id)
{
    return map_get(&a->calls, id);
}

void api_status(struct api *a, struct replica_status *ret_status)
{
    replica_status(a->replica, ret_status);
    a->node.epoch =
        u64_max(ret_status->consensus.epoch, 1); /* Basic Paxos may have no ballot yet */
    a->node.cluster_id = ret_status->cluster_id;
    a->node.self = ret_status->consensus.self;
    const struct member_attributes *own =
        configuration_member(replica_members(a->replica), a->node.self);
    a->node.learner = own != NULL && own->suffrage == SUFFRAGE_LEARNER;
}

void api_tick(struct api *a, uint64_t now_us)
{
    struct replica_status status;
    api_status(a, &status);
    a->node.started_us = a->node.started_us == 0 ? now_us : a->node.started_us;
    a->node.now_us = now_us;
    a->node.clock_us = now_us;
    api_slow_work(a);
    api_share_tick(a);
    api_intake_tick(a);
}

void api_clock(struct api *a, uint64_t now_us)
{
    a->node.clock_us = now_us;
}

void api_mark_dirty(struct api_connection *c)
{
    if (!list_node_linked(&c->dirty)) {
        list_push_back(&c->api->dirty, &c->dirty);
    }
}

struct api_connection *api_next_dirty(struct api *a)
{
    struct list_node *node = list_pop_front(&a->dirty);
    return node == NULL ? NULL : container_of(node, struct api_connection, dirty);
}

void api_retain(struct api_call *call, struct blob **slot, struct blob *take)
{
    call->connection->requests += blob_bytes(take).size - blob_bytes(*slot).size;
    blob_unref(*slot);
    *slot = take;
}

static void call_free(struct api_call *call, int status)
{
    struct api *a = call->api;
    void *removed = map_remove(&a->calls, call->id);
    ASSERT(removed == call);
    api_count_end(call, status);
    if (call->stream != NULL) {
        api_stream_free(call);
    }
    if (call->submitted) {
        const struct stages stages = replica_cancel(a->replica, call->id);
        api_slow_end(call, &stages, ERR_CLOSED);
        api_returned(call);
    } else if (call->read && list_node_linked(&call->node)) { /* it waits for its turn */
        api_slow_end(call, &(struct stages){.stage = STAGE_QUEUE}, ERR_CLOSED);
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

void api_header(const struct api *a, struct Api__ResponseHeader *header)
{
    if (header != NULL) {
        header->cluster_id = a->node.cluster_id;
        header->member_id = a->node.self;
        header->raft_term = a->node.epoch;
    }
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
    call_free(call, GRPC_OK);
    api_answered(c);
}

void api_finish(struct api_call *call, int status, const char *text)
{
    struct api_connection *c = call->connection;
    if (status != GRPC_OK) {
        DIAG_AT(DIAG_LEVEL_DEBUG, "%s failed with %s: %s", call->method->path,
                grpc_status_name(status), text);
    }
    api_wire_finish(c, call->grpc_call, status, text);
    call_free(call, status);
    api_answered(c);
}

void api_fail(struct api_call *call, int err)
{
    struct api_error error = api_error_of(err);
    if (err == ERR_FORMAT_OLD && call->stream == NULL) {
        (void) api_refuse_format(call, request_format(call->tag), 0); /* always OK */
    } else if (call->stream == NULL || !api_stream_fail_later(call, err)) {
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

void api_reply(struct api *a, const struct replica_reply *reply)
{
    struct api_call *call = api_find_call(a, reply->call);
    if (call != NULL) {
        if (call->submitted) { /* else it has many calls of the replica, and counts them itself */
            api_slow_end(call, &reply->stages, reply->err);
            api_share_learn(call, reply->result);
            api_returned(call);
        }
        if (call->answer != NULL) {
            const bool taken = call->takes_results;
            arena_reset(&a->arena);
            call->answer(call, reply);
            if (taken) {
                return;
            }
        } else if (reply->err == ERR_ANSWER_TOO_LARGE) {
            api_refuse_size(call, reply->size);
        } else if (reply->err != OK) {
            api_fail(call, reply->err);
        } else if (call->stream == NULL && api_is_large(a, reply->result)) {
            api_answer_large_take(call, reply->result);
            return;
        } else {
            api_answer(call, reply->result->header, reply->result->response);
        }
    } else {
        api_lock_abandoned(a, reply);
    }
    replica_discard(a->replica, reply->result);
}

static struct api_tally *find_method(const struct api *a, struct bytes path)
{
    for (uint32_t i = 0; i < a->tallies_count; i++) {
        if (bytes_equal(path, a->tallies[i].path)) {
            return &a->tallies[i];
        }
    }
    return NULL;
}

static void refuse_path(struct api_connection *c, const struct grpc_begin *begin)
{
    const struct bytes path = begin->path;
    char unknown[256];
    const char *text = unknown;
    if (bytes_equal(path, bytes_str("/etcdserverpb.Maintenance/Downgrade"))) {
        text =
            "synod: downgrades are not implemented: a cluster's format cannot be lowered, and an "
            "older synod that supports it simply starts; see 'synod cluster format'";
    } else {
        (void) snprintf(unknown, sizeof unknown, "unknown service or method %.*s", (int) path.size,
                        (const char *) path.data); /* a longer one is cut */
    }
    api_wire_finish(c, begin->call, GRPC_UNIMPLEMENTED, text);
}

/* The first value of that name, or else `absent`. */
static inline struct bytes metadata(const struct grpc_begin *begin, const char *name,
                                    const char *absent)
{
    for (uint32_t i = 0; i < begin->metadata_count; i++) {
        if (bytes_equal(begin->metadata[i].name, bytes_str(name))) {
            return begin->metadata[i].value;
        }
    }
    return bytes_str(absent);
}

/* Decimal number of a metadata value; false when it is none. */
static bool parse_number(struct bytes value, uint64_t *ret_number)
{
    uint64_t number = 0;
    if (value.size == 0 || value.size > 20) {
        return false;
    }
    for (size_t i = 0; i < value.size; i++) {
        uint8_t digit = (uint8_t) (value.data[i] - '0');
        if (digit > 9 || number > (UINT64_MAX - digit) / 10) {
            return false;
        }
        number = number * 10 + digit;
    }
    *ret_number = number;
    return true;
}

/* Client sessions: "synod-session" and "synod-sequence" make a write exactly-once over retries
 * through other nodes (docs/learn/engines.md). */
static bool read_session(struct api_call *call, const struct grpc_begin *begin)
{
    return parse_number(metadata(begin, "synod-session", "0"), &call->session) &&
           parse_number(metadata(begin, "synod-sequence", "0"), &call->sequence) &&
           (call->session == 0) == (call->sequence == 0) &&
           (call->session == 0 || call->session >> 63 == 1);
}

static void read_token(struct api_call *call, const struct grpc_begin *begin)
{
    for (uint32_t i = 0; i < begin->metadata_count; i++) {
        const struct grpc_metadata *m = &begin->metadata[i];
        if (m->value.size > 0 && (bytes_equal(m->name, bytes_str("token")) ||
                                  bytes_equal(m->name, bytes_str("authorization")))) {
            api_token_keep(call, m->value);
            return;
        }
    }
}

void api_set_deadline(struct api_call *call, uint64_t timeout_us)
{
    call->deadline_us =
        call->api->node.clock_us + u64_min(timeout_us, call->api->options.request_timeout_us);
}

bool api_keep_deadline(struct api_call *call)
{
    const uint64_t used_us = call->api->node.clock_us - call->began_us;
    api_set_deadline(call, call->timeout_us - u64_min(used_us, call->timeout_us));
    return used_us < call->timeout_us;
}

/* Of etcd's calls (its packages end in "pb") a learner takes only Status, Snapshot and
 * serializable reads, as in etcd. api_execute decides about reads. */
static bool learner_takes(const struct api_method *m)
{
    return m->tag == TAG_RANGE || m->execute == api_snapshot || strstr(m->path, "pb.") == NULL ||
           strcmp(m->path, "/etcdserverpb.Maintenance/Status") == 0;
}

/* What etcd checks before any method, in its order. */
static int admit(struct api_call *call, const struct grpc_begin *begin)
{
    const struct api *a = call->api;
    if (a->node.learner && !learner_takes(call->method)) {
        return ERR_LEARNER;
    }
    if (begin->metadata_count == 0) {
        return OK;
    }
    if (!json_is_utf8(metadata(begin, "client-api-version", ""))) {
        return ERR_CLIENT_VERSION;
    }
    call->needs_leader = bytes_equal(metadata(begin, "hasleader", ""), bytes_str("true"));
    /* Not at once, as etcd does: a hand-over or a restart must fail no call
     * (docs/guide/upgrades.md). */
    bool lost =
        a->lost_us <= a->node.now_us && a->node.now_us - a->lost_us >= a->options.election_us;
    return call->needs_leader && lost ? ERR_NO_LEADER : OK;
}

static void on_begin(void *ctx, struct grpc *g, const struct grpc_begin *begin)
{
    struct api_connection *c = ctx;
    struct api *a = c->api;
    struct api_tally *tally = find_method(a, begin->path);
    (void) g;
    if (tally == NULL) {
        refuse_path(c, begin);
        return;
    }
    struct api_call *call = spare_zalloc(sizeof *call);
    call->api = a;
    call->id = api_new_id(a);
    if (api_route_add(call, call->id) != OK) {
        spare_free(call);
        api_wire_finish(c, begin->call, GRPC_RESOURCE_EXHAUSTED, "etcdserver: too many requests");
        return;
    }
    call->connection = c;
    call->share.flow = c->flow;
    tally->started++;
    call->tally = tally;
    call->began_us = a->node.clock_us;
    call->method = tally->method;
    call->tag = call->method->tag;
    call->timeout_us = begin->timeout_us;
    call->grpc_call = begin->call;
    if (begin->metadata_count > 0 && !read_session(call, begin)) {
        api_finish(
            call, GRPC_INVALID_ARGUMENT,
            "synod: synod-session (with bit 63 set) and synod-sequence (from 1) must be given "
            "together, as decimal numbers");
        return;
    }
    api_wire_set_user(c, begin->call, call);
    int err = admit(call, begin);
    read_token(call, begin);
    if (err != OK) {
        api_fail(call, err);
    } else if (api_takes_many(call)) {
        api_set_deadline(call, call->timeout_us);
        api_start(call);
    }
}

static int execute(struct api_call *call, struct bytes message)
{
    struct api *a = call->api;
    const struct api_method *m = call->method;
    struct ProtobufCMessage *request = NULL;
    int err = OK;
    arena_reset(&a->arena);
    if (m->request != NULL) {
        err = pb_unpack(m->request, message, &a->arena, &request);
    }
    if (err == OK && m->stream != NULL && call->stream == NULL) {
        err = api_stream_begin(call);
    }
    return err != OK ? err : m->execute(call, request);
}

/* Keeps a request of a stream that is not admitted yet, behind its size. Flow control bounds only
 * their compressed size, so they count toward bytes_max. */
static void early_keep(struct api_call *call, struct bytes message)
{
    struct blob *early = blob_ref(call->message);
    size_t at = blob_bytes(early).size;
    api_retain(call, &call->message, NULL);
    early = blob_resize(early, at + 4 + message.size);
    enc_put_u32(early->data + at, (uint32_t) message.size);
    memcpy(early->data + at + 4, message.data, message.size);
    api_retain(call, &call->message, early);
}

static int stream_start(struct api_call *call)
{
    struct reader early;
    int err = api_stream_begin(call);
    reader_init(&early, blob_bytes(call->message));
    if (call->caught_up) {
        api_wire_hold(call->connection, call->grpc_call, false);
    }
    while (err == OK && reader_left(&early) > 0) {
        err = execute(call, reader_bytes(&early, reader_u32(&early)));
    }
    api_retain(call, &call->message, NULL);
    return err;
}

void api_start(struct api_call *call)
{
    bool plain = call->method->access == API_USER && call->token == NULL &&
                 call->connection->common_name == NULL &&
                 !auth_enabled(replica_state(call->api->replica));
    int err = plain ? OK : api_admit(call);
    if (err == ERR_AGAIN) {
        api_wire_hold(call->connection, call->grpc_call, api_takes_many(call));
        return;
    }
    if (err == OK) {
        if (call->caller.user != call->share.flow->user) {
            api_share_identify(call);
        }
        err = api_takes_many(call) ? stream_start(call) : execute(call, blob_bytes(call->message));
    }
    if (err != OK) {
        api_fail(call, err);
    }
}

static void on_message(void *ctx, struct grpc *g, uint32_t id, struct blob *message)
{
    struct api_call *call = api_wire_user(ctx, id);
    (void) g;
    if (call == NULL) {
        return;
    }
    call->api->received_bytes += message->size;
    if (api_takes_many(call) && call->stream == NULL) {
        early_keep(call, blob_bytes(message));
    } else if (api_takes_many(call)) {
        int err = execute(call, blob_bytes(message));
        if (err != OK) {
            api_fail(call, err);
        }
    } else if (call->message != NULL) {
        api_finish(call, GRPC_INTERNAL, "a unary call carries one request message");
    } else {
        api_retain(call, &call->message, blob_ref(message));
    }
}

static void on_half_close(void *ctx, struct grpc *g, uint32_t id)
{
    struct api_call *call = api_wire_user(ctx, id);
    (void) g;
    if (call == NULL) {
        return;
    }
    call->half_closed = true;
    if (api_takes_many(call)) {
        if (call->stream != NULL) { /* else its start wakes it */
            api_wake(call);
        }
        return;
    }
    if (call->message == NULL) {
        api_finish(call, GRPC_INTERNAL, "a unary call carries one request message");
        return;
    }
    if (api_keep_deadline(call)) {
        api_start(call);
    } else {
        api_finish(call, GRPC_DEADLINE_EXCEEDED, "context deadline exceeded");
    }
}

static void on_end(void *ctx, struct grpc *g, uint32_t id, int status, struct bytes text,
                   bool refused)
{
    struct api_call *call = api_wire_user(ctx, id);
    (void) g;
    (void) text;
    (void) refused;
    if (call != NULL) {
        call_free(call, status);
    }
}

static size_t on_pull(void *ctx, struct grpc *g, uint32_t id, uint8_t *to, size_t max)
{
    struct api_call *call = api_wire_user(ctx, id);
    (void) g;
    return call == NULL ? 0 : api_stream_pull(call, to, max);
}

struct grpc_callbacks api_callbacks(struct api_connection *c)
{
    return (struct grpc_callbacks){
        .on_begin = on_begin,
        .on_message = on_message,
        .on_half_close = on_half_close,
        .on_end = on_end,
        .on_pull = on_pull,
        .ctx = c,
    };
}
