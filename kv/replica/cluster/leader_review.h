/*
 * leader_review.h - decides whether a leader should give way because of its links, in any engine.
 *
 * stalled  Nothing commits, and for two election timeouts no bytes have reached a quorum. Or
 *          the writes that a majority forwards have not reached the leader for that long.
 * cut off  A neighbor reaches more members of connected majorities than the leader does.
 * slow     For ten election timeouts, a peer would have served the leader's load four times as
 *          fast. Its links are idle, so the leader first has them tested with padded pings.
 *
 * Load follows the leader. So a leader whose event loop is busy does not count as slow, and each
 * slow leader in a row gets four times as long as the last. A preferred leader may be far away on
 * purpose, so it must also be four times as slow as its peers have known it.
 *
 * A large value may delay the heartbeats to a member, which then looks cut off from whoever leads.
 * So a leader is patient with a member that its predecessor missed, if it still hears that member:
 * for sixteen election timeouts, which begin again whenever the member hears it despite a backlog.
 * The patience ends when the member has caught up, because no value is on its way then.
 *
 * The module only judges. leadership.c says who could take over, and carries out the verdict.
 */
#ifndef SYNOD_KV_REPLICA_CLUSTER_LEADER_REVIEW_H
#define SYNOD_KV_REPLICA_CLUSTER_LEADER_REVIEW_H

#include "kv/replica/core/link_meter.h"

struct leader_review {
    const struct context *ctx;
    const struct members *members;
    struct link_meter *meter;

    struct link_report own;      /* what this node reports about itself */
    uint64_t busy_us;            /* how long the event loop has worked in this round of gossip */
    uint64_t commit;             /* the commit index in the previous round */
    uint64_t awaited[NODES_MAX]; /* by peer.slot: patience ends once it has applied this index */

    /* The evidence against this leader. Each time grows in a round in which its condition holds,
     * and shrinks in any other. */
    struct leader_evidence {
        uint64_t stalled_us;
        uint64_t unreached_us;
        uint64_t cut_off_us;
        uint64_t slower_us[NODES_MAX]; /* by the peer.slot of the faster peer */
        uint64_t fast_us;              /* there was no reason to think it slow */
    } evidence;
};

/* Sets of voters, by rank. */
struct review_peers {
    uint64_t neighbors; /* this node, and those that it hears and that hear it */
    uint64_t able;      /* their disks work, and they are not stopping */
    uint64_t lesser;    /* priorities or an operator prefer this node to them */
    uint64_t on_trial;  /* they are preferred to this node, but have failed as the leader */
};

struct review_verdict {
    enum { LEADER_STAYS, LEADER_STALLED, LEADER_CUT_OFF, LEADER_SLOW } kind;
    uint32_t successor; /* 0: no particular one */
};

/* Call it once in each round of gossip, on every node. */
struct review_verdict leader_review_tick(struct leader_review *r, struct review_peers peers);

/* Gossip has come from this peer. */
void leader_review_hear(struct leader_review *r, const struct peer *peer);

/* Whether this preferred peer may get the lead, because it would not have to give way again. */
bool leader_review_approves(const struct leader_review *r, const struct peer *peer);

/* This leader has begun to hand over to a voter of higher priority. If it has been fast for a
 * while, that ends the row of slow leaders. The successor learns of it from this round's gossip,
 * and keeps the longer limit if that comes late. */
void leader_review_hand_over(struct leader_review *r);

/* Makes the present speed of the link to this peer its usual one. */
void leader_review_reset(struct leader_review *r, const struct peer *peer);

#endif
