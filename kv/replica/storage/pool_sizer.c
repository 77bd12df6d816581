/* pool_sizer.c - see pool_sizer.h. */
#include "kv/replica/storage/pool_sizer.h"

#include "base/mem.h"
#include "kv/state/footprint.h"
#include "kv/watch/watch_feed.h"

enum {
    STEPS = 128,         /* the plan is ahead of the state by up to two such parts of the limit */
    SNAPSHOT_FACTOR = 2, /* the index of small rows is up to this many times their size */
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
    consensus_limit_window(ctx->consensus, sizes[MEMORY_WINDOW]);
}

void pool_sizer_run(struct pool_sizer *s)
{
    struct memory_request *request = &s->given.memory;
    const uint64_t step = request->limit / STEPS + 1;
    const uint64_t members = u64_max(s->members->count, 1);
    const uint64_t incoming = s->ctx->transfer != TRANSFER_NONE ? s->receiver->bytes : 0;
    const uint64_t bytes = s->memory->state_bytes + SNAPSHOT_FACTOR * incoming;
    const bool covered = bytes < s->state_bytes && bytes + 2 * step >= s->state_bytes;
    if (request->limit == 0 || (covered && members == request->members)) {
        return;
    }
    request->members = members;
    s->state_bytes = bytes + step;
    /* Rows with large values need far less than the estimate, and no state passes the mark much. */
    const uint64_t max = u64_max(memory_plan_state_max(request->limit), s->memory->state_bytes);
    s->ctx->pools = memory_plan_make(request, u64_min(s->state_bytes, max));
    resize(s);
}
