/*
 * api.c - the top of the API, which knows all services and runs each turn: see api.h.
 */
#include "kv/api/api.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/api/api_defaults.h"
#include "kv/api/api_internal.h"
#include "kv/replica/replica_backlog.h"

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
    api_live_methods,   api_archive_methods,       api_trace_methods,
};

static void tallies_new(struct api *a)
{
    uint32_t capacity = 0;
    for (size_t i = 0; i < ARRAY_SIZE(services); i++) {
        for (const struct api_method *m = services[i]; m->path != NULL; m++) {
            ARRAY_GROW(a->tallies, a->tallies_count, capacity);
            a->tallies[a->tallies_count++] = (struct api_tally){
                .method = m, .path = bytes_str(m->path), .call_class = call_class_of(m->path)};
        }
    }
}

static void options_set(struct api *a, const struct api_options *options)
{
    a->options = *options;
    a->options.grpc.refusals = &a->refused.wire;
    if (options->token_ttl_us == 0) {
        a->options.token_ttl_us = DEFAULT_TOKEN_TTL_MS * UINT64_C(1000);
    }
    a->options.bcrypt_cost = options->bcrypt_cost == 0 ? DEFAULT_BCRYPT_COST : options->bcrypt_cost;
}

struct api *api_new(const struct api_options *options, struct replica *replica)
{
    struct api *a = xcalloc(1, sizeof *a);
    options_set(a, options);
    a->replica = replica;
    a->next_id = 1;
    a->lost_us = UINT64_MAX;
    tallies_new(a);
    map_init(&a->calls, API_CALLS_MAX);
    list_init(&a->connections);
    list_init(&a->dirty);
    stream_set_init(&a->streams);
    api_share_init(a);
    api_results_init(a);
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
    options_set(a, options);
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

void api_tick(struct api *a, uint64_t now_us)
{
    struct replica_status status;
    api_status(a, &status);
    a->node.started_us = a->node.started_us == 0 ? now_us : a->node.started_us;
    a->node.now_us = now_us;
    a->node.clock_us = now_us;
    api_slow_work(a);
    fair_share_tick(&a->share.accounts, now_us);
    a->share.gate.inflate_budget = GATE_INFLATE_BYTES;
}

void api_clock(struct api *a, uint64_t now_us)
{
    a->node.clock_us = now_us;
}

void api_reply(struct api *a, const struct replica_reply *reply)
{
    struct api_call *call = api_find_call(a, reply->call);
    if (call != NULL) {
        if (call->submitted) { /* else it has many calls of the replica, and counts them itself */
            call->wrote = reply->wrote;
            api_slow_end(call, &reply->stages, reply->err);
            api_share_count_result(call, reply->result);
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

void api_work(struct api *a)
{
    stream_set_tick(&a->streams, a->node.now_us);
    a->lost_us = api_serving(a) ? UINT64_MAX : u64_min(a->lost_us, a->node.now_us);
    if (a->options.awaits_bootstrap && replica_phase(a->replica) != FORMATION_BEGUN) {
        a->lost_us = a->node.now_us; /* calls that require a leader wait, too */
    }
    int err = OK;
    for (struct gate_entry *e; (e = read_gate_inflate(&a->share.gate, &err)) != NULL;) {
        api_connection_took(container_of(e, struct api_connection, gate), err);
    }
    api_results_work(a);
    api_share_work(a, api_reply);
    read_gate_work(&a->share.gate, a->node.clock_us);
    if (read_gate_overdrawn(&a->share.gate)) {
        replica_mark_planned(a->replica, MARK_MEMORY_UPLOAD_WAITS);
    }
    api_large_wake(a);
    api_hash_next(a);
    if (a->streams.count > 0) {
        api_streams_tick(a, api_unhealthy(a) == NULL);
        api_renew(a);
        api_streams_work(a);
    }
}

uint64_t api_deadline(const struct api *a)
{
    const uint64_t calls_us = u64_min(api_share_deadline(a), api_results_deadline(a));
    return u64_min(calls_us, api_streams_deadline(a));
}
