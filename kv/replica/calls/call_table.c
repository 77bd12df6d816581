/* call_table.c - a pool of calls, and a map that finds them by the driver's ids. */
#include "kv/replica/calls/call_table.h"

#include <stdlib.h>

#include "base/mem.h"

enum { CALL_CHUNK = 64, OPERATOR_CALLS = 256 };

static uint32_t calls_max(const struct call_table *t, enum call_room room)
{
    const uint32_t max = t->ctx->options.calls_max;
    return max + (room >= ROOM_KEEP_ALIVE ? max / 4 : 0) +
           (room == ROOM_OPERATOR ? OPERATOR_CALLS : 0);
}

static struct call *call_alloc(struct call_table *t, enum call_kind kind, uint64_t deadline_us)
{
    if (list_empty(&t->free)) {
        struct call *chunk = xcalloc(CALL_CHUNK, sizeof *chunk);
        t->chunks = xrealloc(t->chunks, ((size_t) t->chunks_count + 1) * sizeof *t->chunks);
        t->chunks[t->chunks_count++] = chunk;
        for (uint32_t i = 0; i < CALL_CHUNK; i++) {
            list_push_back(&t->free, &chunk[i].node);
        }
    }
    struct call *call = list_entry(list_pop_front(&t->free), struct call, node);
    ASSERT(call->kind == CALL_FREE); /* and all zero but for its node */
    call->kind = (uint8_t) kind;
    call->timer.kind = TIMER_CALL;
    list_init(&call->riders);
    stage_clock_start(t->clock, &call->stages, STAGE_QUEUE);
    timer_set(&t->ctx->wheel, &call->timer, deadline_us);
    return call;
}

static void call_free(struct call_table *t, struct call *call)
{
    ASSERT(call->kind != CALL_FREE);
    timer_clear(&t->ctx->wheel, &call->timer);
    if (list_node_linked(&call->node)) {
        list_remove(&call->node);
    }
    if (call->on_end != NULL) {
        call->on_end(call->holder, call);
    }
    if (call->request != NULL) {
        ASSERT(t->bytes >= call->request->size);
        t->bytes -= call->request->size;
        blob_unref(call->request);
    }
    while (list_pop_front(&call->riders) != NULL) { /* it has any only if the table is released */
    }
    if (!call_is_internal(call)) {
        void *removed = map_remove(&t->open, call->id);
        ASSERT(removed == call);
    }
    *call = (struct call) {0};
    list_push_front(&t->free, &call->node);
}

void call_table_init(struct call_table *t)
{
    list_init(&t->free);
    map_init(&t->open, calls_max(t, ROOM_OPERATOR));
}

void call_table_release(struct call_table *t)
{
    for (uint32_t i = 0; i < t->chunks_count * CALL_CHUNK; i++) {
        struct call *call = &t->chunks[i / CALL_CHUNK][i % CALL_CHUNK];
        if (call->kind != CALL_FREE) {
            call_free(t, call);
        }
    }
    for (uint32_t i = 0; i < t->chunks_count; i++) {
        free(t->chunks[i]);
    }
    free(t->chunks);
    map_release(&t->open);
}

int call_table_admit(struct call_table *t, const struct call_admission *a)
{
    const struct context *ctx = t->ctx;
    const struct replica_options *o = &ctx->options;
    const bool ordinary = a->room == ROOM_ORDINARY;
    const int full = a->may_wait ? ERR_AGAIN : ERR_TOO_MANY_REQUESTS;
    int err = OK;
    if (ctx->fatal != OK) {
        err = ERR_STOPPED; /* The cause is for the operator. A client should try another node. */
    } else if (!ctx->started) {
        err = a->may_wait && o->awaits_bootstrap ? ERR_AGAIN : ERR_NOT_BEGUN;
    } else if (a->obstacle != OK) {
        err = a->obstacle;
    } else if (map_get(&t->open, a->id) != NULL) {
        err = ERR_EXISTS;
    } else if (map_size(&t->open) >= calls_max(t, a->room) ||
               (ordinary && a->fetches >= 2 * (size_t) o->calls_max)) {
        context_mark(ctx, MARK_REPLICA_REFUSED_CALLS);
        t->refused_calls += !a->may_wait;
        err = full;
    } else if (ordinary && t->bytes > 0 && t->bytes + a->bytes > o->call_bytes_max) {
        context_mark(ctx, MARK_REPLICA_REFUSED_BYTES);
        t->refused_bytes += !a->may_wait;
        err = full;
    } else if (ordinary && ctx->caught_up &&
               log_commit(ctx->log) - log_applied(ctx->log) > o->apply_lag_max) {
        /* Until a node has caught up, its lag comes from its absence, not from its load. */
        context_mark(ctx, MARK_REPLICA_REFUSED_LAG);
        err = full;
    }
    if (err != OK && err != ERR_AGAIN) {
        t->refused++;
    }
    return err;
}

struct call *call_table_open(struct call_table *t, uint64_t id, enum call_kind kind,
                             uint64_t deadline_us)
{
    struct call *call = call_alloc(t, kind, deadline_us);
    call->id = id;
    int err = map_put(&t->open, id, call);
    ASSERT(err == OK); /* the call was admitted */
    t->ctx->dirty = true;
    context_trace(t->ctx, (struct trace_event) {.kind = TRACE_REQUEST, .ctx = id});
    return call;
}

struct call *call_table_open_internal(struct call_table *t, uint64_t deadline_us, void *owner,
                                      void (*on_done)(void *owner, struct call *call, int err))
{
    struct call *call = call_alloc(t, CALL_WRITE, deadline_us);
    call->owner = owner;
    call->on_done = on_done;
    return call;
}

struct call *call_table_find(const struct call_table *t, uint64_t id)
{
    return map_get(&t->open, id);
}

static struct stages stages_of(const struct call_table *t, const struct call *call)
{
    return stage_clock_read(t->clock, call->group != NULL ? call->group->stages : call->stages);
}

struct replica_reply *call_table_reply(struct call_table *t, struct call *call, int err,
                                       struct state_result *result)
{
    struct replica_reply *reply = NULL;
    if (call_is_internal(call)) {
        state_result_free(result);
        call->on_done(call->owner, call, err);
    } else {
        reply = output_add_reply(t->output);
        *reply = (struct replica_reply) {.call = call->id,
                                         .err = err,
                                         .result = result,
                                         .stages = stages_of(t, call)};
        context_trace(t->ctx, (struct trace_event) {.kind = TRACE_REPLY,
                                                    .ctx = call->id,
                                                    .note = err_name(err)});
    }
    call_free(t, call);
    return reply;
}

void call_table_expire(struct call_table *t, struct call *call)
{
    const struct context *ctx = t->ctx;
    /* To a client, Basic Paxos without a quorum is a cluster without a leader. */
    bool leaderless =
        engine_has_leader(ctx->engine) ? ctx->leader == 0 : !members_connected(t->members);
    int err = ERR_TIMEOUT;
    if (call->group != NULL && !call->group->sent) {
        /* The command has never left this node, and now it never will (K3). */
        context_mark(ctx, MARK_REPLICA_TIMEOUT_NOT_SENT);
        err = leaderless ? ERR_NO_LEADER : ERR_TOO_MANY_REQUESTS;
    } else if ((call->kind == CALL_READ || call->kind == CALL_SNAPSHOT) && leaderless) {
        err = ERR_NO_LEADER;
    } else if (call->group != NULL) {
        context_mark(ctx, MARK_REPLICA_TIMEOUT_UNKNOWN);
    }
    call_table_reply(t, call, err, NULL);
}

void call_table_refuse_all(struct call_table *t, int err)
{
    for (uint32_t i = 0; i < t->chunks_count * CALL_CHUNK; i++) {
        struct call *call = &t->chunks[i / CALL_CHUNK][i % CALL_CHUNK];
        bool sent = call->kind != CALL_READ && (call->group == NULL || call->group->sent);
        if (call->kind != CALL_FREE) {
            call_table_reply(t, call, sent ? ERR_TIMEOUT : err, NULL);
        }
    }
}

struct stages call_table_cancel(struct call_table *t, uint64_t id)
{
    struct call *call = call_table_find(t, id);
    struct stages stages = {0};
    if (call != NULL) {
        stages = stages_of(t, call);
        call_free(t, call);
        t->ctx->dirty = true;
    }
    return stages;
}
