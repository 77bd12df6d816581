/*
 * replica_call.c - client calls under way: let in, named, timed, answered, forgotten.
 *
 * Records come from a pool and are found by the name the pump gave them; nothing outside keeps a
 * pointer to one. What a call waits for is in the other files.
 */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/replica/replica_internal.h"

enum { CALL_CHUNK = 64 };

static struct call *call_alloc(struct replica *r, uint64_t deadline_us)
{
    struct list_node *node = list_pop_front(&r->calls_free);
    if (node == NULL) {
        struct call *chunk = xcalloc(CALL_CHUNK, sizeof *chunk);
        size_t count = (size_t) r->call_chunks_count + 1;
        r->call_chunks = xrealloc(r->call_chunks, count * sizeof *r->call_chunks);
        r->call_chunks[r->call_chunks_count++] = chunk;
        for (uint32_t i = 0; i < CALL_CHUNK; i++) {
            list_push_back(&r->calls_free, &chunk[i].node);
        }
        node = list_pop_front(&r->calls_free);
    }
    struct call *call = list_entry(node, struct call, node);
    *call = (struct call){.timer.kind = TIMER_CALL};
    list_init(&call->riders);
    replica_stages_start(r, &call->stages, STAGE_QUEUE);
    timer_set(&r->wheel, &call->timer, deadline_us);
    return call;
}

uint32_t replica_calls_max(const struct replica *r, bool keep_alive)
{
    return r->options.calls_max + (keep_alive ? r->options.calls_max / 4 : 0);
}

static int admit(struct replica *r, uint64_t id, size_t bytes, bool keep_alive)
{
    int err = OK;
    if (r->fatal != OK) {
        err = r->fatal;
    } else if (!r->started) {
        err = ERR_NOT_BEGUN;
    } else if (r->contested >= CONTEST_PATIENCE) {
        err = ERR_CONTESTED;
    } else if (r->disk.status.refusing) {
        err = ERR_DISK_HANGS;
    } else if (map_get(&r->calls, id) != NULL) {
        err = ERR_EXISTS;
    } else if (map_size(&r->calls) >= replica_calls_max(r, keep_alive) ||
               map_size(&r->fetches) >= 2 * (size_t) r->options.calls_max) {
        replica_mark(r, MARK_REPLICA_REFUSED_CALLS);
        r->refused_calls++;
        err = ERR_TOO_MANY_REQUESTS;
    } else if (!keep_alive && r->call_bytes > 0 &&
               r->call_bytes + bytes > r->options.call_bytes_max) {
        replica_mark(r, MARK_REPLICA_REFUSED_BYTES);
        r->refused_bytes++;
        err = ERR_TOO_MANY_REQUESTS;
    } else if (r->caught_up &&
               log_commit(r->log) - log_applied(r->log) > r->options.apply_lag_max) {
        /* Before that, the lag comes from the time that the node was away, not from its load. */
        replica_mark(r, MARK_REPLICA_REFUSED_LAG);
        err = ERR_TOO_MANY_REQUESTS;
    }
    if (err != OK) {
        r->refused++;
    }
    return err;
}

int replica_call_admit(struct replica *r, uint64_t id, size_t bytes)
{
    return admit(r, id, bytes, false);
}

int replica_keep_alive_admit(struct replica *r, uint64_t id)
{
    return admit(r, id, 0, true);
}

struct call *replica_call_open(struct replica *r, uint64_t id, uint64_t deadline_us)
{
    struct call *call = call_alloc(r, deadline_us);
    call->id = id;
    int err = map_put(&r->calls, id, call);
    ASSERT(err == OK); /* replica_call_admit looked */
    r->dirty = true;
    replica_trace(r, (struct trace_event){.kind = TRACE_REQUEST, .ctx = id});
    return call;
}

struct call *replica_call_own(struct replica *r, uint64_t deadline_us)
{
    struct call *call = call_alloc(r, deadline_us);
    call->own = true;
    return call;
}

/* Forgets the call, and frees what it owns. */
static void call_close(struct replica *r, struct call *call)
{
    timer_clear(&r->wheel, &call->timer);
    if (list_node_linked(&call->node)) {
        list_remove(&call->node);
    }
    if (call->batch != NULL) {
        replica_batch_forget(call->batch, call->position);
        r->writes_failed += !call->own;
    }
    if (call->fetch != NULL) {
        replica_result_forget(r, call->fetch);
    }
    if (call->request != NULL) {
        r->call_bytes -= call->request->size;
        blob_unref(call->request);
    }
    state_result_free(call->result);
    replica_change_free(call->change);
    while (list_pop_front(&call->riders) != NULL) { /* only when the replica is freed */
    }
    if (!call->own) {
        void *removed = map_remove(&r->calls, call->id);
        ASSERT(removed == call);
    }
    *call = (struct call){0};
    list_push_front(&r->calls_free, &call->node);
}

struct replica_reply *replica_reply(struct replica *r, struct call *call, int err,
                                    struct state_result *result)
{
    if (call->own) {
        state_result_free(result);
        replica_lease_done(r, call, err);
        r->space.call = r->space.call == call ? NULL : r->space.call;
        r->compactor.call = r->compactor.call == call ? NULL : r->compactor.call;
        call_close(r, call);
        return NULL;
    }
    struct out_arrays *out = &r->out[r->out_now];
    ARRAY_GROW(out->replies, out->replies_count, out->replies_capacity);
    out->replies[out->replies_count++] = (struct replica_reply){
        .call = call->id,
        .err = err,
        .result = result,
        .stages = replica_call_stages(r, call),
    };
    replica_trace(r, (struct trace_event){.kind = TRACE_REPLY,
                                          .ctx = call->id,
                                          .note = err_name(err)});
    call_close(r, call);
    return &out->replies[out->replies_count - 1];
}

struct stages replica_cancel(struct replica *r, uint64_t id)
{
    struct call *call = map_get(&r->calls, id);
    struct stages stages = {0};
    if (call != NULL) {
        stages = replica_call_stages(r, call);
        call_close(r, call);
        r->dirty = true;
    }
    return stages;
}

void replica_call_expire(struct replica *r, struct call *call)
{
    /* To a client, Basic Paxos without a quorum is a cluster without a leader. */
    bool leaderless = engine_has_leader(r->engine) ? r->leader == 0 : !replica_connected(r);
    int err = ERR_TIMEOUT;
    if (call->batch != NULL && call->batch->state != BATCH_SENT) {
        /* It never left this node and now never will (K3). */
        replica_mark(r, MARK_REPLICA_TIMEOUT_NOT_SENT);
        err = leaderless ? ERR_NO_LEADER : ERR_TOO_MANY_REQUESTS;
    } else if ((call->kind == CALL_READ || call->kind == CALL_SNAPSHOT) && leaderless) {
        err = ERR_NO_LEADER;
    } else if (call->batch != NULL) {
        replica_mark(r, MARK_REPLICA_TIMEOUT_UNKNOWN);
    }
    replica_reply(r, call, err, NULL);
}

void replica_calls_refuse(struct replica *r, int err)
{
    for (uint32_t i = 0; i < r->call_chunks_count * CALL_CHUNK; i++) {
        struct call *call = &r->call_chunks[i / CALL_CHUNK][i % CALL_CHUNK];
        bool sent =
            call->kind != CALL_READ && (call->batch == NULL || call->batch->state == BATCH_SENT);
        if (call->kind != 0) {
            replica_reply(r, call, sent ? ERR_TIMEOUT : err, NULL);
        }
    }
}

void replica_calls_close(struct replica *r)
{
    for (uint32_t i = 0; i < r->call_chunks_count * CALL_CHUNK; i++) {
        struct call *call = &r->call_chunks[i / CALL_CHUNK][i % CALL_CHUNK];
        if (call->kind != 0) {
            call_close(r, call);
        }
    }
}

void replica_calls_release(struct replica *r)
{
    for (uint32_t i = 0; i < r->call_chunks_count; i++) {
        free(r->call_chunks[i]);
    }
    free(r->call_chunks);
    map_release(&r->calls);
}
