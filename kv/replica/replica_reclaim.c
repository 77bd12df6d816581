/*
 * replica_reclaim.c - makes space for a new state on a disk that cannot hold two of them
 * (docs/state-transfer.md).
 *
 * A node has two kinds of old state: the one that a snapshot is about to replace, and the evidence,
 * which it has set aside when it healed. D11: it deletes either one only while a quorum of other
 * voters holds a durable state that is at least as new. Otherwise it waits.
 *
 * Two nodes may decide at the same moment, each by gossip that the other is about to make untrue.
 * So a node that drops its own state counts only peers whose state is newer than its commit index.
 * Then no two nodes count each other. If a peer that was counted drops its state too, it has
 * counted a quorum with even newer states, and the node with the newest state counts nobody who
 * drops. Evidence needs no such care, because nobody counts it.
 */
#include "base/mem.h"
#include "kv/replica/replica_internal.h"

enum {
    HEADROOM_BUFFERS = 4,   /* times the write buffers of the state, which a transfer leaves free */
    OVERFLOW_PATIENCE = 20, /* times replica_patience_us, until a failed attempt is forgotten */
    /* A chunk is written whole, so even a tiny disk keeps space for two of the largest. */
    HEADROOM_MIN = 512 * 1024,
};

/* A node trims its log only up to its durable state (R10). That gives a lower bound for a peer of
 * version 1.0.0, which does not report the index itself. */
static uint64_t durable_index(const struct peer *peer)
{
    return u64_max(peer->durable, peer->applied >= peer->trimmed ? peer->trimmed : 0);
}

/* Whether a quorum of the voters, this node not included, has a sound state up to this index. */
static bool others_hold(const struct replica *r, uint64_t index)
{
    uint64_t holders = 0;
    for (uint32_t i = 0; i < r->peers_count; i++) {
        const struct peer *peer = &r->peers[i];
        if (peer->configuration > r->roster.newest.number) {
            return false; /* this node does not know yet who the voters are */
        }
        if (replica_present(r, peer) && peer->gossip_life == peer->incarnation &&
            (peer->disk_flaws & (DAMAGE_LOG | DAMAGE_STATE)) == 0 && durable_index(peer) >= index) {
            holders |= peer->vote;
        }
    }
    return quorum_reached(&r->roster.voters, holders);
}

bool replica_may_drop_state(const struct replica *r)
{
    return others_hold(r, log_commit(r->log) + 1);
}

static bool may_drop_evidence(const struct replica *r)
{
    return r->space.disk.evidence > 0 && others_hold(r, r->reclaim.evidence_index);
}

/* With storage.reserve off, nothing has scaled the write buffers to a tiny disk. */
static uint64_t headroom_wanted(const struct replica *r)
{
    const struct disk_measure *disk = &r->space.disk;
    uint64_t bytes = HEADROOM_BUFFERS * r->options.space.buffer_bytes;
    uint64_t share = u64_max((disk->free + disk->state) / 8, HEADROOM_MIN);
    return r->space.measured ? u64_min(bytes, share) : bytes;
}

uint64_t replica_snapshot_size(const struct replica *r)
{
    uint64_t in_use = state_size_in_use(r->state);
    uint64_t on_disk = r->space.disk.state + replica_space_unmeasured(r);
    return r->space.measured ? u64_min(in_use, on_disk) : in_use;
}

enum snapshot_plan replica_snapshot_plan(struct replica *r, const struct peer *sender)
{
    struct reclaim *c = &r->reclaim;
    const struct disk_measure *disk = &r->space.disk;
    if (r->space.outdated || r->space.discarding || c->deleting) {
        return PLAN_WAIT;
    }
    uint64_t learned = r->now_us < c->overflow_until_us ? c->free_before : 0;
    uint64_t old_state = state_applied(r->state) > 0 ? disk->state : 0;
    c->headroom = headroom_wanted(r);
    c->needed = u64_max(sender->state_bytes, learned) + c->headroom;
    c->wait = SNAPSHOT_WAIT_NONE;
    if (!r->space.measured || c->needed <= disk->free) {
        c->free_before = disk->free;
        c->overflow_until_us = 0;
        return PLAN_RECEIVE;
    }
    if (may_drop_evidence(r)) {
        return PLAN_WAIT; /* replica_reclaim_run deletes it first */
    }
    if (c->needed <= disk->free + old_state && replica_may_drop_state(r)) {
        return PLAN_DROP_STATE;
    }
    bool fits = c->needed <= disk->free + old_state + disk->evidence;
    c->wait = fits ? SNAPSHOT_WAIT_QUORUM : SNAPSHOT_WAIT_SPACE;
    return PLAN_WAIT;
}

void replica_snapshot_unneeded(struct replica *r)
{
    r->reclaim.wait = SNAPSHOT_WAIT_NONE;
    r->reclaim.needed = 0;
}

bool replica_snapshot_paused(const struct replica *r)
{
    return r->space.measured && r->space.disk.free < r->reclaim.headroom + r->space.received_bytes;
}

bool replica_snapshot_overflows(struct replica *r)
{
    const struct space *s = &r->space;
    if (!s->measured || s->disk.free >= r->reclaim.headroom || r->reclaim.deleting || s->outdated) {
        return false;
    }
    r->reclaim.overflow_until_us = r->now_us + (OVERFLOW_PATIENCE * replica_patience_us(r));
    return true;
}

void replica_reclaim_run(struct replica *r)
{
    struct reclaim *c = &r->reclaim;
    uint64_t received = r->install.stage == INSTALL_IDLE ? 0 : r->install.bytes;
    uint64_t coming = c->needed - u64_min(c->needed, received);
    if (!c->deleting && !r->space.outdated && may_drop_evidence(r) &&
        replica_space_tight(r, coming)) {
        (void) replica_push_job(r, SNAPSHOT_DROP_EVIDENCE, 0);
        c->deleting = true;
    }
}

void replica_reclaim_done(struct replica *r, const struct snapshot_job *job)
{
    if (job->kind == SNAPSHOT_WRITE) {
        r->space.received_bytes += job->chunk->bytes.size;
    } else if (job->kind == SNAPSHOT_DROP_EVIDENCE) {
        r->reclaim.deleting = false;
        r->space.outdated = true;
    } else if (job->kind == SNAPSHOT_DISCARD || job->kind == SNAPSHOT_SWITCH) {
        r->space.discarding = false;
        r->space.outdated = r->space.measured;
    }
}
