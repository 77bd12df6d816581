/*
 * members.h - the nodes that this node talks to, what it knows about each, and the format that they
 * run (docs/internals/membership.md: C6, C7, U1, U2).
 *
 * The membership is the newest configuration that the node knows of: from its log, from its join
 * response, or from a chain of stop-signs in a hello. It may be ahead of the engine's. The peers
 * are its members and, for a while, those that it has removed. Nobody needs older ones, because a
 * quorum must have begun the previous configuration to end it.
 *
 * The configuration also names the format, so all nodes change their format at the same index. A
 * member's program may be exchanged at any restart, so the count before a raise can be out of date.
 * Safety does not rest on that count: a node learns of a configuration before it applies anything
 * under it, and stops if it lacks the format.
 */
#ifndef SYNOD_KV_REPLICA_CORE_MEMBERS_H
#define SYNOD_KV_REPLICA_CORE_MEMBERS_H

#include "kv/replica/core/context.h"

enum { DISK_DEGRADED = 4 }; /* a bit of peer.disk_flaws, beside those of enum disk_damage */

struct peer {
    /* What the membership says. The pointers point into its configurations. */
    uint32_t id;
    uint32_t slot; /* below NODES_MAX, unique and fixed: other modules index their arrays with it */
    const struct node_key *key;
    const struct member_attributes *attributes;
    uint64_t vote;     /* its bit among the voters, or 0 if it is not a voter */
    bool leaving;      /* the last change has removed it */
    uint64_t since_us; /* when it became a peer */

    /* What the process at its address said in the last handshake. */
    uint32_t known;      /* the number of its membership */
    uint64_t start;      /* identifies the process; 0 if none has answered */
    uint64_t resident;   /* the incarnation of the process */
    uint16_t format_max; /* the newest format that it knows */

    /* What the mailbox has learned from its messages. */
    uint64_t incarnation;
    uint64_t heard_us;      /* when the last message came; 0 if none has */
    uint64_t seen;          /* how many writes of its log it has ever reported as durable */
    uint32_t configuration; /* the newest one that it has sent a message under */

    /* What its last gossip said. */
    uint64_t gossip_incarnation; /* 0 if no gossip has come */
    uint64_t applied;
    uint64_t trimmed;     /* its log begins after this index */
    uint64_t durable;     /* the index of its durable state; 0 if it does not say */
    uint64_t state_bytes; /* the size of its snapshot; 0 if it does not say */
    uint64_t disk_lag_us;
    uint8_t disk_flaws;
    bool disk_short; /* Its disk has less than its reserve left. */
    bool stopping;
    uint64_t proposer; /* the node that gets its commands, which may be itself, or 0 */
    uint64_t epoch;

    /* What the link meter has found in the last round of gossip. */
    uint64_t bulk_us; /* when its bulk lane last delivered bytes, which an answer may wait behind */
    bool receiving;   /* one message of this node has been arriving there for a whole round */

    uint64_t differs;     /* the lowest index at which the state check found a mismatch, or 0 */
    uint16_t full_rounds; /* a bit for each recent round of gossip in which its window was full */
};

/* Anyone may read the fields. A pointer to a peer is valid until the membership changes. */
struct members {
    struct context *ctx;
    const struct formation *formation;
    void *owner;                        /* the first argument of both callbacks */
    void (*before_change)(void *owner); /* the old voters still count during this call */
    void (*on_peer_removed)(void *owner, const struct peer *peer); /* its slot becomes free */

    struct peer peers[NODES_MAX]; /* this node is among them */
    uint32_t count;
    bool changed; /* the peers or their addresses have changed, and the driver does not know yet */

    struct configuration newest;
    struct membership voters;    /* those of `newest` */
    struct stop_sign sign;       /* began `newest` and holds its texts; empty for the first one */
    struct configuration former; /* the one before `newest`; has no members if it is unknown */
    struct value *former_value;  /* holds the texts of `former` */
    uint32_t settled;            /* a quorum has applied the configuration with this number */
    uint64_t farewell_us;        /* removed members remain peers until then */
    uint16_t format_refused;     /* the cluster's format if this program lacks it, or else 0 */

    uint64_t level;      /* a peer that has applied this index has caught up */
    uint64_t level_next; /* replaces `level` at level_us */
    uint64_t level_us;
};

/* Starts from the initial members, and then from the join response if `welcome` holds one. */
void members_reset(struct members *ms, const struct welcome *welcome);
void members_release(struct members *ms);

/* Makes the configuration in this stop-sign the newest, unless this program lacks its format. */
void members_advance(struct members *ms, const struct stop_sign *sign);
/* Advances to the engine's configuration. */
void members_follow_engine(struct members *ms);
/* A peer says that a quorum has applied this configuration. */
void members_hear_settled(struct members *ms, uint32_t number);
/* Call it once in each round of gossip. It may remove peers. */
void members_tick(struct members *ms);
/* Returns `changed`, and clears it. */
bool members_take_changed(struct members *ms);

/* Returns NULL if this node has no such peer. */
static inline struct peer *members_peer(const struct members *ms, uint32_t id)
{
    for (uint32_t i = 0; i < ms->count; i++) {
        if (ms->peers[i].id == id) {
            return (struct peer *) &ms->peers[i];
        }
    }
    return NULL;
}

/* Whether the peer has had time to speak, and has not. */
bool members_silent(const struct members *ms, const struct peer *peer);
/* Whether the peer's gossip counts: it is recent, and the peer has the same state. */
bool members_present(const struct members *ms, const struct peer *peer);
/* Whether the peer, which may be this node, works and has caught up (C6). */
bool members_ready(const struct members *ms, const struct peer *peer);
/* Whether the peer has a state that this node cannot get from logs. */
bool members_may_send_snapshot(const struct members *ms, const struct peer *peer);

/* Whether this node was removed, and is no longer needed (C7). */
bool members_removed(const struct members *ms);
/* The next change dismisses the members that the last one has removed. Returns whether this node
 * knows that a state remains without them (C7). */
bool members_may_plan_change(const struct members *ms);
/* Whether this node has lost its state, and no peer that it hears can send one. */
bool members_stranded(const struct members *ms);
bool members_quorum_heard(const struct members *ms);
/* Whether a command of this node would be chosen now, as far as it can tell. */
bool members_connected(const struct members *ms);
/* Returns the peer that an observer sends its commands to, or 0. */
uint32_t members_proposer_heard(const struct members *ms);

/* Any node may propose an expiry or a compaction, but one is enough. A node may do so if it votes,
 * is not stopping and is connected. It first leaves the job to others for members_deference_us. */
bool members_may_propose(const struct members *ms);
uint64_t members_deference_us(const struct members *ms);

/* Returns the format that the cluster runs. A node sends and proposes nothing of a later one. */
uint16_t members_format(const struct members *ms);
bool members_format_allows(const struct members *ms, uint8_t tag);
/* Returns a member that is silent or whose program lacks this format, or 0 if there is none. */
uint32_t members_format_lacking(const struct members *ms, uint16_t format);
/* The cluster has chosen this encoded configuration. Returns false, and stops the node with
 * ERR_VERSION, if this program lacks its format. */
bool members_format_follow(struct members *ms, struct bytes configuration);

#endif
