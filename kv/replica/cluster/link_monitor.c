/* link_monitor.c - see link_monitor.h. */
#include "kv/replica/cluster/link_monitor.h"

#include "base/mem.h"

enum {
    STALL_TIMEOUTS = 4, /* TCP's own timeout and an election both come well before a redial */
    BACKOFF_MAX = 31,   /* in multiples of the first wait */
};

void link_monitor_forget(struct link_monitor *m, const struct peer *peer)
{
    m->stalls[peer->slot] = (struct link_stall) {0};
}

static uint64_t first_wait_us(const struct context *ctx)
{
    return STALL_TIMEOUTS * u64_max(ctx->options.connect_timeout_us, context_peer_timeout_us(ctx));
}

void link_monitor_connected(struct link_monitor *m, const struct peer *peer)
{
    const uint64_t wait_us = first_wait_us(m->ctx);
    struct link_stall *stall = &m->stalls[peer->slot];
    if (stall->overdue) {
        stall->backoff_us = u64_min(2 * stall->backoff_us + wait_us, BACKOFF_MAX * wait_us);
    }
    stall->overdue = false;
    stall->stalled_us = 0;
}

static bool is_stalled(const struct link_monitor *m, const struct peer *peer)
{
    const struct link_record *link = &m->meter->links[peer->slot];
    if (peer->id == m->ctx->self || peer->differs != 0) {
        return false; /* Nodes whose states differ send each other no reports. */
    }
    return link->report_us == 0 || link->blocked ||
           m->ctx->now_us > link->report_us + context_peer_timeout_us(m->ctx);
}

/* Stalls are measured in rounds of gossip, so a pause of this node does not count as one. */
void link_monitor_tick(struct link_monitor *m)
{
    const struct context *ctx = m->ctx;
    for (uint32_t i = 0; i < m->members->count; i++) {
        const struct peer *peer = &m->members->peers[i];
        struct link_stall *stall = &m->stalls[peer->slot];
        if (!is_stalled(m, peer)) {
            const uint64_t backoff_us =
                stall->backoff_us - u64_min(stall->backoff_us, ctx->round_us);
            *stall = (struct link_stall) {.backoff_us = backoff_us};
            continue;
        }
        stall->stalled_us += ctx->round_us;
        if (stall->stalled_us > first_wait_us(ctx) + stall->backoff_us && m->redial == 0) {
            context_mark(ctx, MARK_MEMBER_REDIAL);
            m->redial = peer->id;
            stall->overdue = true;
            stall->stalled_us = 0;
        }
    }
}

uint32_t link_monitor_take_redial(struct link_monitor *m)
{
    const uint32_t peer = m->redial;
    m->redial = 0;
    return peer;
}
