/* link_monitor.c - see link_monitor.h. */
#include "kv/replica/cluster/link_monitor.h"

#include "base/mem.h"

enum {
    PROBE_TIMEOUTS = 3, /* TCP's own timeout and an election both come well before a probe. */
    BACKOFF_MAX = 31,   /* in multiples of the first wait for a probe */
};

void link_monitor_forget(struct link_monitor *m, const struct peer *peer)
{
    m->stalls[peer->slot] = (struct link_stall) {0};
}

static void stall_end(struct link_stall *stall)
{
    *stall = (struct link_stall) {.backoff_us = stall->backoff_us};
}

void link_monitor_connected(struct link_monitor *m, const struct peer *peer)
{
    stall_end(&m->stalls[peer->slot]);
}

void link_monitor_probe_answered(struct link_monitor *m, const struct peer *peer)
{
    struct link_stall *stall = &m->stalls[peer->slot];
    if (stall->overdue) {
        stall->answered = true;
        stall->waited_us = 0;
    }
}

static bool is_stalled(const struct link_monitor *m, const struct peer *peer)
{
    const struct link_record *link = &m->meter->links[peer->slot];
    if (peer->id == m->ctx->self) {
        return false;
    }
    if (peer->differs != 0) {
        return false; /* Nodes whose states differ send each other no reports. */
    }
    return link->report_us == 0 || link->blocked ||
           m->ctx->now_us > link->report_us + context_peer_timeout_us(m->ctx);
}

/* Stalls are measured in rounds of gossip, so a pause of this node does not count as one. */
void link_monitor_tick(struct link_monitor *m)
{
    const struct context *ctx = m->ctx;
    const uint64_t timeout_us =
        u64_max(ctx->options.connect_timeout_us, context_peer_timeout_us(ctx));
    const uint64_t wait_us = PROBE_TIMEOUTS * timeout_us;
    for (uint32_t i = 0; i < m->members->count; i++) {
        const struct peer *peer = &m->members->peers[i];
        struct link_stall *stall = &m->stalls[peer->slot];
        stall->waited_us += ctx->round_us;
        if (!is_stalled(m, peer)) {
            if (m->meter->links[peer->slot].report.carrying == 0) {
                stall->backoff_us -= u64_min(stall->backoff_us, ctx->round_us);
            } else if (stall->backoff_us > 0) {
                context_mark(ctx, MARK_MEMBER_BACKOFF_HELD);
            }
            stall_end(stall);
        } else if (stall->answered && stall->waited_us > timeout_us && m->redial == 0) {
            context_mark(ctx, MARK_MEMBER_REDIAL);
            m->redial = peer->id;
            stall->backoff_us = u64_min(2 * stall->backoff_us + wait_us, BACKOFF_MAX * wait_us);
            stall_end(stall);
        } else if (stall->waited_us > wait_us + stall->backoff_us && m->probe == 0) {
            context_mark(ctx, MARK_MEMBER_PROBE);
            m->probe = peer->id;
            stall->overdue = true;
            stall->waited_us = 0;
        }
    }
}

void link_monitor_take(struct link_monitor *m, struct replica_output *ret_output)
{
    ret_output->probe = m->probe;
    ret_output->redial = m->redial;
    m->probe = 0;
    m->redial = 0;
}
