/* write_monitor.c - see write_monitor.h. */
#include "kv/replica/cluster/write_monitor.h"

#include "base/mem.h"

enum {
    STUCK_TIMEOUTS = 6,
    BLOCKED_TIMEOUTS = 2,
    SYNCS_PER_WRITE = 4, /* each of two phases may wait for the running sync, and then its own */
};

/* Writes that never leave this node end with their calls, so a recent failure counts too. */
static bool own_waiting(const struct write_monitor *w, struct write_backlog backlog)
{
    return backlog.any || w->writes->writes_failed != w->failed;
}

static bool waiting(const struct write_monitor *w, struct write_backlog backlog)
{
    const struct context *ctx = w->ctx;
    return own_waiting(w, backlog) ||
           (ctx->role == ROLE_LEADER && log_last(ctx->log) > log_commit(ctx->log));
}

void write_monitor_tick(struct write_monitor *w)
{
    const struct context *ctx = w->ctx;
    const struct consensus_options *o = &ctx->options.consensus;
    const struct write_backlog backlog = write_queue_backlog(w->writes);
    const struct peer *leader = members_peer(w->members, ctx->leader);
    bool carrying = w->meter->carrying;
    bool blocked = link_meter_quorum_blocked(w->meter);
    if (leader != NULL && leader->id != ctx->self) {
        carrying = carrying || w->meter->links[leader->slot].report.carrying != 0;
        blocked = w->meter->links[leader->slot].blocked;
    }
    bool same_batch = backlog.oldest != 0 && backlog.oldest == w->batch;
    w->blocked_us = same_batch && blocked ? w->blocked_us + ctx->round_us : 0;
    w->obstructed = same_batch && (w->obstructed || backlog.lost ||
                                   w->blocked_us > BLOCKED_TIMEOUTS * o->election_us);
    bool advancing = applier_entry_open(w->applier) && state_work_done(ctx->state) != w->work;
    bool held_up = w->obstructed && own_waiting(w, backlog);
    bool moving = carrying || advancing || (state_applied(ctx->state) != w->applied && !held_up);
    w->waited_us = waiting(w, backlog) && !moving ? w->waited_us + ctx->round_us : 0;
    if (applier_read_wait_us(w->applier) > 0) {
        /* The writes wait for rows, so a slow read that advances is progress too. */
        const uint64_t moved_us = u64_min(ctx->now_us, w->disk->reads.moved_us);
        w->waited_us = u64_min(w->waited_us, ctx->now_us - moved_us);
    }

    uint64_t limit_us = STUCK_TIMEOUTS * o->election_us +
                        SYNCS_PER_WRITE * u64_min(w->disk->lag_us, o->disk_stuck_us);
    w->stuck_us = w->waited_us > limit_us ? w->waited_us : 0;
    w->batch = backlog.oldest;
    w->applied = state_applied(ctx->state);
    w->work = state_work_done(ctx->state);
    w->failed = w->writes->writes_failed;
    if (w->waited_us != 0 && !members_quorum_heard(w->members)) {
        w->recover_us = ctx->now_us + limit_us;
    }
}

bool write_monitor_reconnected(const struct write_monitor *w)
{
    return w->stuck_us != 0 && w->ctx->now_us < w->recover_us && members_quorum_heard(w->members);
}
