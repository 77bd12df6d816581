/* watch_feeder.c - connects the watch hub to the state and its rows. */
#include "kv/replica/calls/watch_feeder.h"

#include "kv/watch/watch_feed.h"

/* No event can be taken back, so watchers see only a state that a majority has confirmed. */
static bool watchable(const struct watch_feeder *w)
{
    return w->ctx->started && !state_check_too_old(w->check) && !context_switching(w->ctx) &&
           w->check->contested == 0 && state_check_confirmed(w->check);
}

void watch_feeder_run(struct watch_feeder *w)
{
    struct watch_fetch wanted;
    const uint64_t leaps = watch_hub_leaps(w->hub);
    if (watchable(w)) {
        watch_hub_run(w->hub, w->ctx->state, w->ctx->now_us);
    }
    if (watch_hub_leaps(w->hub) != leaps) {
        context_mark(w->ctx, MARK_WATCH_LEAPS);
    }
    if (watch_hub_borrows_memory(w->hub)) {
        context_mark_planned(w->ctx, MARK_MEMORY_EVENTS_EXCEED_POOL);
    }
    if (watch_hub_awaits_stream_end(w->hub)) {
        context_mark_planned(w->ctx, MARK_MEMORY_EVENTS_WAIT);
    }
    while (watch_hub_next_fetch(w->hub, &wanted)) {
        struct fetch *f = row_fetcher_new(w->fetcher);
        f->revisions = wanted.revisions;
        f->count = wanted.count;
        f->optional = wanted.optional;
        f->reader = wanted.reader;
        row_fetcher_start(w->fetcher, f);
    }
}

uint64_t watch_feeder_deadline(const struct watch_feeder *w)
{
    uint64_t at = watch_hub_deadline(w->hub);
    return at != UINT64_MAX && watchable(w) ? at : UINT64_MAX;
}

int watch_feeder_fetched(struct watch_feeder *w, struct fetch *f, struct blob *const *rows,
                         uint32_t count)
{
    ASSERT(f->result == NULL);
    int err = watch_fetched(f->reader, w->ctx->state, rows, count);
    row_fetcher_free(w->fetcher, f);
    return err;
}
