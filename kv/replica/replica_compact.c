/*
 * replica_compact.c - compacts the history by itself, by time or by revisions (docs/space.md).
 *
 * What is due follows from the state, so any voter may propose it, and a second proposal does no
 * harm. Voters take turns as they do for the expiry of a lease.
 */
#include "base/mem.h"
#include "kv/replica/replica_internal.h"
#include "kv/state/auth/auth.h"
#include "kv/state/timeline.h"

enum {
    TICKS_PER_SPACING = 10, /* if all nodes restart, the time since the last tick is lost */
};

/* Between two revisions on the timeline, and so between two compactions by time. */
static uint64_t spacing_us(const struct compaction_options *o)
{
    return u64_max(u64_min(o->keep_us, o->interval_us), o->keep_us / (TIMELINE_POINTS_MAX - 2));
}

void replica_compact_note(struct replica *r)
{
    struct compactor *c = &r->compactor;
    if (c->ticks != timeline_ticks(r->state)) {
        c->ticks = timeline_ticks(r->state);
        c->tick_us = r->now_us;
        c->idle_us = r->now_us;
    }
    if (c->compact != state_compact_revision(r->state)) {
        c->compact = state_compact_revision(r->state);
        c->idle_us = r->now_us;
        /* A start must not begin the pause anew. */
        c->pause_end_us = r->caught_up ? r->now_us + r->options.compaction.interval_us : 0;
    }
}

/* The revision to compact now; 0: none. */
static int64_t revision_due(const struct replica *r)
{
    const struct compaction_options *o = &r->options.compaction;
    int64_t revision = o->keep_us == 0 ? 0 : timeline_revision(r->state, o->keep_us / 1000);
    int64_t by_count = state_revision(r->state) - (int64_t) o->keep_revisions;
    if (o->keep_revisions != 0 && r->now_us >= r->compactor.pause_end_us && by_count > revision) {
        revision = by_count;
    }
    bool drops = revision > 1 && revision > state_compact_revision(r->state);
    return drops && r->now_us >= r->compactor.again_us ? revision : 0;
}

/* An idle cluster stops ticking when it has compacted everything. */
static bool tick_due(const struct replica *r, uint64_t passed_us)
{
    const struct compaction_options *o = &r->options.compaction;
    int64_t revision = state_revision(r->state);
    return o->keep_us != 0 && revision > 1 && revision > state_compact_revision(r->state) &&
           passed_us >= u64_min(o->keep_us, o->interval_us) / TICKS_PER_SPACING;
}

void replica_compact_tick(struct replica *r)
{
    struct compactor *c = &r->compactor;
    replica_compact_note(r);
    uint64_t passed_us = r->now_us - u64_max(c->tick_us, r->started_us);
    int64_t revision = revision_due(r);
    if (c->call != NULL || !r->caught_up || (revision == 0 && !tick_due(r, passed_us))) {
        c->idle_us = r->now_us;
        return;
    }
    if (!replica_may_propose(r) || r->now_us < c->idle_us + replica_deference_us(r)) {
        return;
    }
    c->call = replica_call_own(r, UINT64_MAX);
    r->dirty = true;
    if (revision != 0) {
        c->again_us = r->now_us + r->options.retry_us; /* CORRUPT refuses it */
        c->call->caller.user = auth_enabled(r->state) ? CALLER_NODE : 0;
        replica_propose_take(r, c->call, TAG_COMPACT, state_compaction_new(revision));
    } else {
        const struct timeline_tick tick = {.passed_ms = passed_us / 1000,
                                           .spacing_ms = spacing_us(&r->options.compaction) / 1000};
        replica_propose_take(r, c->call, TAG_TICK, timeline_tick_new(r->state, tick));
    }
}
