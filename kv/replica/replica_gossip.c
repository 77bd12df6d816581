/*
 * replica_gossip.c - what nodes tell each other about their state machines, and what follows:
 * whether two states differ.
 *
 * Gossip carries the sender's applied index, a hash of its state, where its log begins, in `reject`
 * whether it is stopping, in `hint` its proposer and epoch, and in `ctx` the settled configuration.
 * `write_age_us` and `seen` tell of its disks (replica_disk.c). The bits of `seen` above its lowest
 * byte hold the size of its snapshot, and `pos.epoch` the index of its durable state; version 1.0.0
 * leaves both at 0, and ignores them. While auth is on in its state, `commit` repeats the applied
 * index. The upper half of `ctx` is a struct priority_report, which version 1.0.0 ignores, too.
 * Its one entry, if there are leases, holds the ages of some of them (kv/state/lease/lease.h).
 * It is not part of any protocol: losing it costs time only.
 *
 * Whose state is right (R5, P9)? The hash is over all changes since the beginning: two nodes that
 * differ at an index differ from there on, two that agree agreed before. So comparisons of several
 * pairs at several indexes can be put together:
 *
 *  - A node that a majority of the voters contradicts stops. None that agrees with a majority can
 *    be in this place. (Those who contradict it may differ among themselves; then no majority holds
 *    any state, nobody could answer, and all stop.)
 *  - Against a node that differs from index i on, a node is confirmed when it is one of a majority
 *    that agreed at i or later. It goes on; the other one will stop.
 *  - A node that is neither cannot know whether it is right: one against one while the third is
 *    away, two against two. It answers no client until a majority has decided. As a rule the next
 *    word of the others does, so calls wait a moment before they are refused.
 *
 *  - A node that has just started does not know it either, whatever it found on its disk. Until a
 *    majority has shown that it had this state, no write of a client leaves this node, and no read
 *    point is asked for. The others tell at once. One of them is enough if it knows of a majority
 *    that had its state, which is ours too: maybe it is the only one that this node hears.
 *
 * The log is another thing than the state that is made of it, and has checksums of its own. So a
 * node with a wrong state votes, accepts and forwards like any other until it stops.
 */
#include <inttypes.h>

#include "base/diag.h"
#include "base/mem.h"
#include "kv/replica/replica_internal.h"
#include "kv/state/auth/auth.h"
#include "kv/state/lease/lease.h"

enum { HASH_MASK = HASH_RING_SIZE - 1, FLAW_BITS = 8, REPORT_SHIFT = 32 };

void replica_gossip_init(struct replica *r)
{
    uint64_t applied = state_applied(r->state);
    for (uint32_t i = 0; i < r->peers_count; i++) {
        r->peers[i].agreed = 0;
    }
    r->durable = state_durable(r->state);
    r->hash_first = applied;
    r->found = applied;
    r->hashes[applied & HASH_MASK] = state_hash(r->state);
}

uint64_t replica_state_hash(const struct replica *r)
{
    return r->hashes[state_applied(r->state) & HASH_MASK];
}

/* Of the newest of our states that the peer can compare at once, as far as it was heard. */
static uint64_t hash_index(const struct replica *r, const struct peer *peer)
{
    uint64_t applied = state_applied(r->state);
    bool known = peer->gossip_life != 0 && peer->applied >= r->hash_first;
    return known ? u64_min(peer->applied, applied) : applied;
}

static uint64_t agreed_to(const struct replica *r, const struct peer *peer)
{
    return peer->id == r->self ? UINT64_MAX : peer->agreed;
}

/* Did a majority of the voters have this node's state at this index? */
static bool confirmed(const struct replica *r, uint64_t index)
{
    uint64_t set = 0;
    for (uint32_t i = 0; i < r->peers_count; i++) {
        set |= agreed_to(r, &r->peers[i]) >= index ? r->peers[i].vote : 0;
    }
    return r->vouched >= index || quorum_reached(&r->roster.voters, set);
}

/* The highest index of which that is known. */
static uint64_t confirmed_to(const struct replica *r)
{
    uint64_t to = r->vouched;
    for (uint32_t i = 0; i < r->peers_count; i++) {
        uint64_t agreed = u64_min(agreed_to(r, &r->peers[i]), state_applied(r->state));
        to = agreed > to && confirmed(r, agreed) ? agreed : to;
    }
    return to;
}

void replica_gossip_vouch(struct replica *r)
{
    r->vouched = r->started ? confirmed_to(r) : 0;
}

/* The window towards a peer that is gone fills up, too, and that of a former leader may stay full.
 * Neither says anything about the link. */
static void sample_window(const struct replica *r, struct peer *peer)
{
    bool sends = r->role == ROLE_LEADER || r->role == ROLE_PROPOSER;
    bool full = sends && replica_present(r, peer) && consensus_window_full(r->consensus, peer->id);
    peer->full_rounds = (uint16_t) (peer->full_rounds << 1 | full);
}

void replica_gossip_send(struct replica *r)
{
    if (r->contested != 0 && ++r->contested == CONTEST_PATIENCE) {
        replica_calls_refuse(r, ERR_CONTESTED);
    }
    struct value *ages = leases_ages_new(r->state);
    /* Nodes of every version take a peer that stands aside for not ready, and do not promote it. */
    bool aside = r->disk.aside || replica_space_declines_vote(r);
    for (uint32_t i = 0; i < r->peers_count; i++) {
        if (r->peers[i].id == r->self) {
            continue;
        }
        sample_window(r, &r->peers[i]);
        struct message *m = replica_message(r, MSG_REPLICA_GOSSIP, r->peers[i].id);
        m->applied = state_applied(r->state);
        m->commit = auth_enabled(r->state) ? m->applied : 0;
        m->revision = (uint64_t) state_revision(r->state);
        m->hash_index = hash_index(r, &r->peers[i]);
        m->hash = r->hashes[m->hash_index & HASH_MASK];
        m->last = confirmed_to(r);
        m->reject = r->stopping;
        m->write_age_us = r->disk.lag_us;
        m->seen = r->disk.damage | (aside ? DISK_ASIDE : 0U);
        m->seen |= replica_snapshot_size(r) << FLAW_BITS;
        m->pos.index = log_trimmed(r->log).index;
        m->pos.epoch = r->durable;
        m->ctx = r->roster.settled;
        m->ctx |= (uint64_t) replica_priority_report(r, &r->peers[i]) << REPORT_SHIFT;
        /* An observer that is not heard here must take its calls elsewhere. */
        m->hint.index = replica_silent(r, &r->peers[i]) ? 0 : r->leader;
        m->hint.epoch = r->epoch;
        if (ages != NULL) {
            message_add_entry(m, &(struct entry){.index = 1, .epoch = 1, .value = ages});
        }
        replica_send(r, m);
    }
    value_unref(ages);
}

/* Compares a peer's hash with ours at the same index. */
static void compare(struct replica *r, struct peer *peer, uint64_t index, uint64_t hash)
{
    if (r->hashes[index & HASH_MASK] == hash) {
        replica_mark(r, MARK_REPLICA_HASH_COMPARED);
        peer->agreed = u64_max(peer->agreed, index);
        if (peer->gossip_life == peer->incarnation) {
            r->vouched = u64_max(r->vouched, u64_min(index, peer->confirmed));
        }
        peer->differs = 0;
    } else {
        peer->differs = peer->differs == 0 ? index : u64_min(peer->differs, index);
        peer->differs_life = peer->incarnation;
    }
}

/* What all comparisons so far mean for this node: see the top. */
static int judge(struct replica *r)
{
    uint64_t others = 0;
    bool contested = false;
    for (uint32_t i = 0; i < r->peers_count; i++) {
        const struct peer *peer = &r->peers[i];
        if (peer->differs != 0) {
            /* One that started again since may have been mended. */
            others |= peer->differs_life == peer->incarnation ? peer->vote : 0;
            contested = contested || !confirmed(r, peer->differs);
        }
    }
    if (quorum_reached(&r->roster.voters, others)) {
        for (uint32_t i = 0; i < r->peers_count; i++) {
            if (r->peers[i].differs != 0) {
                DIAG_ERROR("node %u: node %u has another state at index %" PRIu64,
                           (unsigned) r->self, (unsigned) r->peers[i].id, r->peers[i].differs);
            }
        }
        r->fatal = ERR_DIVERGED;
        return ERR_DIVERGED;
    }
    if (contested != (r->contested != 0)) {
        r->contested = contested ? 1 : 0;
        r->gossip_at_us = r->now_us; /* others may wait for our word */
        r->dirty = true;
    }
    return OK;
}

bool replica_state_confirmed(const struct replica *r)
{
    return !r->stateless && confirmed(r, r->found);
}

bool replica_lacks_auth(const struct replica *r)
{
    return state_applied(r->state) < r->guarded_at && !auth_enabled(r->state);
}

bool replica_may_lack_auth(const struct replica *r)
{
    uint64_t had = u64_max(r->replay_to, r->roster.newest.number > 0 ? 1 : 0);
    return state_applied(r->state) < had && !auth_enabled(r->state);
}

bool replica_state_too_old(const struct replica *r)
{
    return state_applied(r->state) < r->replay_to || replica_lacks_auth(r);
}

bool replica_level_with_peers(const struct replica *r)
{
    bool told = r->roster.voters.count == 1 && r->roster.voters.ids[0] == r->self;
    for (uint32_t i = 0; i < r->peers_count; i++) {
        if (r->peers[i].applied > state_applied(r->state)) {
            return false;
        }
        told = told || r->peers[i].gossip_life != 0;
    }
    return told && state_applied(r->state) >= r->replay_to && replica_state_confirmed(r);
}

bool replica_contest_waits(const struct replica *r)
{
    return r->contested != 0 && r->contested < CONTEST_PATIENCE;
}

void replica_state_compare(struct replica *r, struct peer *peer, uint64_t index, uint64_t hash)
{
    uint64_t applied = state_applied(r->state);
    if (index > applied) {
        if (peer->pending_index <= applied) { /* keep an older one until we get there */
            peer->pending_index = index;
            peer->pending_hash = hash;
        }
    } else if (index >= r->hash_first && index + HASH_RING_SIZE > applied) {
        compare(r, peer, index, hash);
    } /* else it is too long ago to know */
}

int replica_gossip_receive(struct replica *r, struct peer *peer, const struct message *m)
{
    if (peer->gossip_life != peer->incarnation) {
        r->gossip_at_us = r->now_us; /* one of the two has just started, and waits for our word */
    }
    if (m->entries_count == 1) {
        leases_ages_hear(r->state, m->entries[0].value->bytes);
    }
    peer->gossip_life = peer->incarnation;
    peer->applied = m->applied;
    r->guarded_at = u64_max(r->guarded_at, m->commit);
    peer->confirmed = m->last;
    peer->trimmed = m->pos.index;
    peer->durable = u64_min(m->pos.epoch, m->applied);
    peer->state_bytes = m->seen >> FLAW_BITS;
    peer->stopping = m->reject;
    peer->disk_lag_us = m->write_age_us;
    peer->disk_flaws = (uint8_t) m->seen;
    peer->proposes = m->hint.index == peer->id;
    peer->epoch = m->hint.epoch;
    replica_settled_hear(r, (uint32_t) m->ctx);
    replica_priority_hear(r, peer, (uint32_t) (m->ctx >> REPORT_SHIFT));
    uint64_t commit = log_commit(r->log);
    if (r->role == ROLE_OBSERVER && peer->trimmed <= commit && commit <= peer->applied) {
        consensus_pull(r->consensus, peer->id); /* in case the last pull is lost */
    }
    replica_state_compare(r, peer, m->hash_index, m->hash);
    return judge(r);
}

int replica_gossip_applied(struct replica *r, struct log_pos pos)
{
    r->hashes[pos.index & HASH_MASK] = state_hash(r->state);
    r->hash_first = u64_max(r->hash_first, pos.index < HASH_MASK ? 0 : pos.index - HASH_MASK);
    bool late = false;
    for (uint32_t i = 0; i < r->peers_count; i++) {
        struct peer *peer = &r->peers[i];
        if (peer->pending_index == pos.index) {
            compare(r, peer, pos.index, peer->pending_hash);
            late = true;
        }
    }
    return late ? judge(r) : OK;
}
