/* gossip.c - writes and reads the fields of MSG_REPLICA_GOSSIP. */
#include "kv/replica/cluster/gossip.h"

#include "base/mem.h"
#include "kv/state/lease/lease.h"

enum { FLAW_BITS = 8, REPORT_SHIFT = 32, RETIRED_SHIFT = 56 };

/* The window towards a peer that is gone fills up, too, and that of a former leader may stay full.
 * Neither says anything about the link. */
static void sample_window(const struct gossip *g, struct peer *peer)
{
    bool sends = g->ctx->role == ROLE_LEADER || g->ctx->role == ROLE_PROPOSER;
    bool full = sends && members_present(g->members, peer) &&
                consensus_window_full(g->ctx->consensus, peer->id);
    if (full) {
        context_mark_planned(g->ctx, MARK_MEMORY_WINDOW_FULL);
    }
    peer->full_rounds = (uint16_t) (peer->full_rounds << 1 | full);
}

void gossip_send(struct gossip *g)
{
    const struct context *ctx = g->ctx;
    struct value *ages = leases_ages_new(ctx->state);
    /* Nodes of every version take a degraded peer for not ready, and do not promote it. */
    bool degraded = ctx->degraded || space_monitor_declines_vote(g->space);
    for (uint32_t i = 0; i < g->members->count; i++) {
        struct peer *peer = &g->members->peers[i];
        if (peer->id == ctx->self) {
            continue;
        }
        sample_window(g, peer);
        const struct state_report report = state_check_report(g->check, peer);
        struct message *m = mailbox_message(g->mailbox, MSG_REPLICA_GOSSIP, peer->id);
        m->applied = state_applied(ctx->state);
        m->revision = (uint64_t) state_revision(ctx->state);
        m->hash_index = report.index;
        m->hash = report.hash;
        m->last = report.confirmed;
        m->commit = report.auth_index;
        m->reject = ctx->stopping;
        m->write_age_us = g->disk->lag_us;
        m->seen = g->disk->damage | (degraded ? DISK_DEGRADED : 0U);
        m->seen |= space_monitor_snapshot_size(g->space) << FLAW_BITS;
        m->pos.index = log_trimmed(ctx->log).index;
        m->pos.epoch = g->flusher->durable;
        m->ctx = g->members->settled;
        m->ctx |= (uint64_t) leadership_report(g->leadership, peer) << REPORT_SHIFT;
        /* An observer that is not heard here must take its calls elsewhere. */
        m->hint.index = members_silent(g->members, peer) ? 0 : ctx->leader;
        m->hint.epoch = ctx->epoch;
        const struct verify_report verify = verifier_report(g->verifier, peer);
        m->epoch = (uint64_t) verify.answer << REPORT_SHIFT | verify.request << 1 | verify.capable;
        if (ages != NULL) {
            message_add_entry(m, &(struct entry) {.index = 1, .epoch = 1, .value = ages});
        }
        link_meter_report(g->meter, peer, g->review->own, m);
        mailbox_send(g->mailbox, m);
    }
    value_unref(ages);
}

int gossip_receive(struct gossip *g, struct peer *peer, const struct message *m)
{
    struct context *ctx = g->ctx;
    ASSERT(peer->id != ctx->self);
    if (peer->gossip_incarnation != peer->incarnation) {
        context_gossip_now(ctx); /* one of the two has just started, and waits for an answer */
    }
    if (m->entries_count > 0 && m->entries[0].index == 1) {
        leases_ages_hear(ctx->state, m->entries[0].value->bytes);
    }
    peer->gossip_incarnation = peer->incarnation;
    peer->applied = m->applied;
    peer->trimmed = m->pos.index;
    peer->durable = u64_min(m->pos.epoch, m->applied);
    peer->state_bytes = (m->seen & ((UINT64_C(1) << RETIRED_SHIFT) - 1)) >> FLAW_BITS;
    peer->stopping = m->reject;
    peer->disk_lag_us = m->write_age_us;
    peer->disk_flaws = (uint8_t) m->seen;
    peer->proposes = m->hint.index == peer->id;
    peer->epoch = m->hint.epoch;
    verifier_hear(g->verifier, peer,
                  (struct verify_report) {.capable = (m->epoch & 1) != 0,
                                          .request = (uint32_t) m->epoch >> 1,
                                          .answer = (uint32_t) (m->epoch >> REPORT_SHIFT)});
    members_hear_settled(g->members, (uint32_t) m->ctx);
    leader_review_hear(g->review, peer);
    leadership_hear(g->leadership, peer, (uint32_t) (m->ctx >> REPORT_SHIFT));
    uint64_t commit = log_commit(ctx->log);
    if (ctx->role == ROLE_OBSERVER && peer->trimmed <= commit && commit <= peer->applied) {
        consensus_pull(ctx->consensus, peer->id); /* in case the last pull was lost */
    }
    const struct state_report report = {.index = m->hash_index,
                                        .hash = m->hash,
                                        .confirmed = m->last,
                                        .auth_index = m->commit};
    return state_check_hear(g->check, peer, report);
}
