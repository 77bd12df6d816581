/*
 * replica_gossip.c - what nodes tell each other about their state machines, and what follows:
 * whether two states differ.
 *
 * Gossip carries the sender's applied index, a hash of its state, where its log begins, and in
 * `reject` whether it is stopping. It is not part of any protocol: losing it costs time only.
 *
 * Whose state is right (R5, P9)? The hash is over all changes since the beginning: two nodes that
 * differ at an index differ from there on, two that agree agreed before. So comparisons of several
 * pairs at several indexes can be put together:
 *
 *  - A node that a majority of the members contradicts stops. None that agrees with a majority can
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

enum { HASH_MASK = HASH_RING_SIZE - 1 };

void replica_gossip_init(struct replica *r)
{
    const struct membership *members = &r->options.consensus.members;
    uint64_t applied = state_applied(r->state);
    for (uint32_t i = 0; i < members->count; i++) {
        r->peers[i].id = members->ids[i];
        r->peers[i].agreed = members->ids[i] == r->self ? UINT64_MAX : 0;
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

/* Did a majority, this node in it, have the same state at this index? */
static bool confirmed(const struct replica *r, uint64_t index)
{
    const struct membership *members = &r->options.consensus.members;
    uint64_t set = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        set |= (uint64_t) (r->peers[i].agreed >= index) << i;
    }
    return r->vouched >= index || quorum_reached(members, set);
}

/* The highest index of which that is known. */
static uint64_t confirmed_to(const struct replica *r)
{
    uint64_t to = r->vouched;
    for (uint32_t i = 0; i < r->options.consensus.members.count; i++) {
        uint64_t agreed = u64_min(r->peers[i].agreed, state_applied(r->state));
        to = agreed > to && confirmed(r, agreed) ? agreed : to;
    }
    return to;
}

void replica_gossip_send(struct replica *r)
{
    const struct membership *members = &r->options.consensus.members;
    if (r->contested != 0 && ++r->contested == CONTEST_PATIENCE) {
        replica_calls_refuse(r);
    }
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->ids[i] == r->self) {
            continue;
        }
        struct message *m = replica_message(r, MSG_REPLICA_GOSSIP, members->ids[i]);
        m->applied = state_applied(r->state);
        m->revision = (uint64_t) state_revision(r->state);
        m->hash_index = hash_index(r, &r->peers[i]);
        m->hash = r->hashes[m->hash_index & HASH_MASK];
        m->last = confirmed_to(r);
        m->reject = r->stopping;
        m->pos.index = log_trimmed(r->log).index;
        replica_send(r, m);
    }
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
    const struct membership *members = &r->options.consensus.members;
    uint64_t others = 0;
    bool contested = false;
    for (uint32_t i = 0; i < members->count; i++) {
        const struct peer *peer = &r->peers[i];
        if (peer->differs != 0) {
            /* One that started again since may have been mended. */
            others |= (uint64_t) (peer->differs_life == peer->incarnation) << i;
            contested = contested || !confirmed(r, peer->differs);
        }
    }
    if (quorum_reached(members, others)) {
        for (uint32_t i = 0; i < members->count; i++) {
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
    return confirmed(r, r->found);
}

bool replica_level_with_peers(const struct replica *r)
{
    uint32_t count = r->options.consensus.members.count;
    bool told = count == 1;
    for (uint32_t i = 0; i < count; i++) {
        if (r->peers[i].applied > state_applied(r->state)) {
            return false;
        }
        told = told || r->peers[i].gossip_life != 0;
    }
    return told && replica_state_confirmed(r);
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
    peer->gossip_life = peer->incarnation;
    peer->applied = m->applied;
    peer->confirmed = m->last;
    peer->trimmed = m->pos.index;
    peer->stopping = m->reject;
    replica_state_compare(r, peer, m->hash_index, m->hash);
    return judge(r);
}

int replica_gossip_applied(struct replica *r, struct log_pos pos)
{
    r->hashes[pos.index & HASH_MASK] = state_hash(r->state);
    r->hash_first = u64_max(r->hash_first, pos.index < HASH_MASK ? 0 : pos.index - HASH_MASK);
    bool late = false;
    for (uint32_t i = 0; i < r->options.consensus.members.count; i++) {
        struct peer *peer = &r->peers[i];
        if (peer->pending_index == pos.index) {
            compare(r, peer, pos.index, peer->pending_hash);
            late = true;
        }
    }
    return late ? judge(r) : OK;
}
