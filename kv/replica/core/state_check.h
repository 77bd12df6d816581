/*
 * state_check.h - decides whether this node may answer from its state: whether the state equals
 * that of the majority (R5, P9), and whether it is new enough (K7, K10).
 *
 * The state hash covers all changes since the beginning. Two nodes that differ at an index differ
 * from there on, and two that agree have agreed before. So comparisons with several peers at
 * several indexes can be combined:
 *
 *  - A node stops if a majority of the voters contradicts it. That cannot happen to a node that
 *    agrees with a majority. If those who contradict it differ among themselves, no majority holds
 *    any state, and all stop.
 *  - If a peer differs from index i on, a node goes on if it belongs to a majority that agreed at i
 *    or later. The peer will stop.
 *  - Otherwise the node cannot know who is right, and its state is contested: one against one while
 *    the third is away, or two against two. It answers no client until a majority has decided. The
 *    next gossip usually does, so calls wait a moment before they are refused.
 *  - A node that has just started cannot know whether the state on its disk is right. Until a
 *    majority has shown that it had this state, the node sends no client's write and asks for no
 * read index. One peer is enough if it knows of such a majority, because it may be the only one
 * heard.
 *
 * The log has checksums of its own. So a node with a wrong state votes, accepts and forwards like
 * any other until it stops.
 */
#ifndef SYNOD_KV_REPLICA_CORE_STATE_CHECK_H
#define SYNOD_KV_REPLICA_CORE_STATE_CHECK_H

#include "base/assert.h"
#include "kv/replica/core/members.h"

enum {
    HASH_RING_SIZE = 4096,  /* the hashes after this many of the last entries are kept */
    CONTEST_ROUNDS_MAX = 4, /* rounds of gossip until calls are refused */
};

STATIC_ASSERT((HASH_RING_SIZE & (HASH_RING_SIZE - 1)) == 0, "the ring is indexed by a mask");

/* What a node tells a peer about its state. */
struct state_report {
    uint64_t index; /* the sender's state had `hash` at this index */
    uint64_t hash;
    uint64_t confirmed;  /* a majority had the sender's state up to this index */
    uint64_t auth_index; /* the sender's applied index if auth is on, or else 0 */
};

/* The comparisons with one peer. The lowest index of a mismatch is in peer.differs. */
struct comparison {
    uint64_t pending_index; /* where to compare pending_hash once this node gets there, or 0 */
    uint64_t pending_hash;
    uint64_t agreed;              /* the highest index at which the peer had this node's state */
    uint64_t confirmed;           /* as in the peer's last report */
    uint64_t differs_incarnation; /* the peer's incarnation at the last mismatch */
};

struct state_check {
    struct context *ctx;
    struct members *members;

    uint32_t contested;  /* for how many rounds of gossip the state has been contested, or 0 */
    uint64_t found;      /* the index of the state at the start, or of the last snapshot */
    uint64_t vouched;    /* a majority is known to have had this node's state up to this index */
    uint64_t replay_to;  /* the highest index that state_check_require has got */
    uint64_t auth_index; /* the highest one that a peer has reported */
    struct comparison comparisons[NODES_MAX]; /* by peer.slot */
    uint64_t hash_first;                      /* the lowest index in `hashes` */
    uint64_t hashes[HASH_RING_SIZE];
};

/* Begins with a new state, at the start or after a snapshot. */
void state_check_reset(struct state_check *sc);
/* Clients may have seen this index at this node, so nothing is read from an older state. */
void state_check_require(struct state_check *sc, uint64_t index);
void state_check_forget(struct state_check *sc, const struct peer *peer);
/* Call it before the voters change: what the old ones have confirmed stays confirmed. */
void state_check_vouch(struct state_check *sc);
/* Call it once in each round of gossip. Returns true when the open calls must be refused. */
bool state_check_tick(struct state_check *sc);

/* Returns the hash as of state_applied. While an entry is partly applied, state_hash is ahead. */
uint64_t state_check_hash(const struct state_check *sc);
struct state_report state_check_report(const struct state_check *sc, const struct peer *peer);

/* The peer's state had this hash at this index. The verdict follows with its next report. */
void state_check_compare(struct state_check *sc, struct peer *peer, uint64_t index, uint64_t hash);
/* Errors: ERR_DIVERGED (fatal: a majority has another state). */
MUST_USE int state_check_hear(struct state_check *sc, struct peer *peer,
                              struct state_report report);
/* Records the hash after the entry at this index. Errors: ERR_DIVERGED. */
MUST_USE int state_check_applied(struct state_check *sc, uint64_t index);

/* Whether a majority had the state that this node began with. */
bool state_check_confirmed(const struct state_check *sc);
/* Whether the state is confirmed, and no peer has reported a later one. */
bool state_check_level_with_peers(const struct state_check *sc);
/* These implement replica_lacks_auth and replica_may_lack_auth. */
bool state_check_lacks_auth(const struct state_check *sc);
bool state_check_may_lack_auth(const struct state_check *sc);
/* Whether reads and watchers must wait, because this node has had a newer state or lacks auth. */
bool state_check_too_old(const struct state_check *sc);

/* Whether the state has been contested only briefly. Nothing is applied or read meanwhile. */
static inline bool state_check_waits(const struct state_check *sc)
{
    return sc->contested != 0 && sc->contested < CONTEST_ROUNDS_MAX;
}

/* Whether the state has been contested for so long that calls fail with ERR_CONTESTED. */
static inline bool state_check_refuses(const struct state_check *sc)
{
    return sc->contested >= CONTEST_ROUNDS_MAX;
}

#endif
