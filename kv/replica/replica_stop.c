/*
 * replica_stop.c - a node that is about to stop leaves nothing for the others to wait for.
 *
 * It serves as before: a client that does not repeat writes would see a refusal as a failure. Its
 * gossip says that it stops, so that no other stopping leader picks it. Whenever it leads, by
 * whatever way, it hands over. It stays until a node that stays leads, because that one may need
 * its vote. Nothing safe depends on any of this: a node may crash at any moment.
 */
#include "kv/replica/replica_internal.h"

void replica_stop(struct replica *r)
{
    r->stopping = true;
    r->gossip_at_us = r->now_us;
    r->dirty = true;
}

/* Whether this is a peer that is there, does not stop, and may lead. */
static bool stays(const struct replica *r, uint32_t id)
{
    const struct peer *peer = replica_peer(r, id);
    return peer != NULL && !peer->stopping && (peer->disk_flaws & DISK_ASIDE) == 0 &&
           peer->heard_us != 0 && r->now_us <= peer->heard_us + r->options.consensus.election_us;
}

/* Of the peers that stay, the one with the most complete log. 0: they are no quorum. */
static uint32_t best_successor(const struct replica *r)
{
    const struct membership *members = &r->roster.voters;
    struct consensus_status status;
    uint64_t staying = 0;
    uint32_t best = 0;
    consensus_status(r->consensus, &status);
    for (uint32_t i = 0; i < members->count; i++) {
        if (stays(r, members->ids[i])) {
            best = staying == 0 || status.match[i] > status.match[best] ? i : best;
            staying |= UINT64_C(1) << i;
        }
    }
    return quorum_reached(members, staying) ? members->ids[best] : 0;
}

bool replica_hand_over(struct replica *r, uint32_t to)
{
    if (consensus_transfer(r->consensus, to) != OK) {
        return false;
    }
    r->successor = to;
    r->successor_epoch = r->epoch;
    r->successor_until_us = r->now_us + r->options.consensus.election_us;
    struct peer *peer = replica_peer(r, to);
    if (peer != NULL) {
        peer->priority.led_us = r->now_us; /* it counts against the peer if it does not take over */
    }
    return true;
}

/* An engine gives up a transfer after an election timeout (Raft thesis 3.10). */
bool replica_handing_over(const struct replica *r)
{
    return r->successor_epoch == r->epoch && r->now_us < r->successor_until_us;
}

void replica_resign(struct replica *r)
{
    if (!r->stopping || r->role != ROLE_LEADER) {
        return;
    }
    if (replica_handing_over(r) && stays(r, r->successor)) {
        return;
    }
    uint32_t to = replica_priority_prefer(r, best_successor(r));
    (void) replica_hand_over(r, to); /* else the next turn tries again */
}

bool replica_idle(const struct replica *r)
{
    return map_size(&r->calls) == 0;
}

bool replica_needed(const struct replica *r)
{
    if (r->role == ROLE_OBSERVER || replica_removed(r)) {
        return false;
    }
    if (best_successor(r) == 0) {
        return false; /* the cluster stops with this node, however long it waits */
    }
    if (r->role == ROLE_PROPOSER) {
        /* Also batches whose clients have left: an unfinished slot holds up all behind it. */
        return !list_empty(&r->sent);
    }
    return !stays(r, r->leader);
}
