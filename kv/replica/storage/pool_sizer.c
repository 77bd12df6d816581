/* pool_sizer.c - see pool_sizer.h. */
#include "kv/replica/storage/pool_sizer.h"

#include "base/mem.h"
#include "kv/state/footprint.h"
#include "kv/watch/watch_feed.h"

enum {
    STEPS = 128,         /* the plan is ahead of the state by up to two such parts of the limit */
    SNAPSHOT_FACTOR = 2, /* the index of small rows is up to this many times their size */
    ENTRIES_AHEAD = 8,   /* the plan is ahead of a voter's lag by one part in this many */
};

void pool_sizer_reload(struct pool_sizer *s)
{
    s->given = s->ctx->options;
    s->state_bytes = 0;
    s->ctx->pools = (struct memory_plan) {.sizes[MEMORY_CLIENTS] = UINT64_MAX,
                                          .sizes[MEMORY_WINDOW] = FLOW_WINDOW_MAX,
                                          .results = UINT64_MAX,
                                          .unstored = INT64_MAX,
                                          .backlog = UINT64_MAX};
    pool_sizer_run(s);
}

static void resize(struct pool_sizer *s)
{
    struct context *ctx = s->ctx;
    struct replica_options *o = &ctx->options;
    const struct replica_options *given = &s->given;
    const uint64_t *sizes = ctx->pools.sizes;
    o->call_bytes_max = u64_min(given->call_bytes_max, sizes[MEMORY_CALLS]);
    o->unwritten_max = u64_min(given->unwritten_max, sizes[MEMORY_UNWRITTEN]);
    o->trim_keep = u64_min(given->trim_keep, sizes[MEMORY_LOG_ENTRIES]);
    o->trim_keep_bytes = u64_min(given->trim_keep_bytes, sizes[MEMORY_LOG_BYTES]);
    o->results_bytes_max = u64_min(given->results_bytes_max, ctx->pools.results);
    watch_hub_set_bytes_max(s->watches->hub, u64_min(given->watch.bytes_max, ctx->pools.events));
    footprint_limit_cache(ctx->state, sizes[MEMORY_VALUES]);
    if (footprint_cache_overflows(ctx->state)) {
        context_mark(ctx, MARK_MEMORY_VALUES_EVICTED);
    }
    consensus_limit_window(ctx->consensus, sizes[MEMORY_WINDOW]);
}

/* Returns how many applied entries the last voter may lack that this log can still help. A voter
 * that crashes goes back to its durable state. One that was not heard yet may lack all entries. */
static uint64_t voters_lag(const struct pool_sizer *s)
{
    const uint64_t applied = state_applied(s->ctx->state);
    const uint64_t trimmed = log_trimmed(s->ctx->log).index;
    uint64_t lowest = applied;
    for (uint32_t i = 0; i < s->members->count; i++) {
        const struct peer *peer = &s->members->peers[i];
        const uint64_t index = peer->gossip_incarnation != 0 ? peer->durable : trimmed;
        if (peer->vote != 0 && peer->id != s->ctx->self && index >= trimmed) {
            lowest = u64_min(lowest, index);
        }
    }
    return u64_min(applied - lowest, s->given.trim_keep);
}

/* Returns the memory that the state takes or is about to take, including a snapshot. */
static uint64_t state_bytes(const struct pool_sizer *s)
{
    if (snapshot_receiver_unloaded(s->receiver)) {
        return memory_plan_state_max(s->given.memory.limit); /* the old state may come back */
    }
    const uint64_t incoming = s->ctx->transfer != TRANSFER_NONE ? s->receiver->bytes : 0;
    return s->memory->state_bytes + SNAPSHOT_FACTOR * incoming;
}

void pool_sizer_run(struct pool_sizer *s)
{
    struct memory_request *request = &s->given.memory;
    if (request->limit == 0) {
        return;
    }
    const uint64_t step = request->limit / STEPS + 1;
    const uint64_t members = u64_max(s->members->count, 1);
    const uint64_t bytes = state_bytes(s);
    const uint64_t lag = voters_lag(s);
    const bool covered = bytes < s->state_bytes && bytes + 2 * step >= s->state_bytes;
    const bool log_grows =
        lag > u64_max(s->ctx->pools.sizes[MEMORY_LOG_ENTRIES], request->entries_needed);
    const bool log_shrinks = lag < request->entries_needed / 2;
    if (covered && members == request->members && !log_grows && !log_shrinks) {
        return;
    }
    if (covered && log_grows) {
        context_mark(s->ctx, MARK_MEMORY_LOG_WAITS_FOR_VOTER);
    }
    request->members = members;
    request->entries_needed = u64_min(lag + lag / ENTRIES_AHEAD, s->given.trim_keep);
    s->state_bytes = bytes + step;
    /* Rows with large values need far less than the estimate, and no state passes the mark much. */
    const uint64_t max = u64_max(memory_plan_state_max(request->limit), s->memory->state_bytes);
    s->ctx->pools = memory_plan_make(request, u64_min(s->state_bytes, max));
    resize(s);
}
