/*
 * handshake.h - the hellos that begin every connection: who may connect, and what the others are
 * told.
 *
 * Hellos also drive the bootstrap of a new cluster (kv/membership/formation.h), carry the requests
 * of nodes that want to join, and tell a node that was away of later configurations (C10).
 */
#ifndef SYNOD_KV_REPLICA_CLUSTER_HANDSHAKE_H
#define SYNOD_KV_REPLICA_CLUSTER_HANDSHAKE_H

#include "kv/replica/cluster/reconfig.h"

struct handshake {
    struct context *ctx;
    struct formation *formation;
    struct members *members;
    struct state_check *check;
    struct reconfig *reconfig;

    /* What the answer to the last hello depends on. */
    uint32_t dialler_known;     /* the number of its sender's membership, or UINT32_MAX */
    enum claim_verdict verdict; /* on its join request */
};

/* These implement replica_hello and replica_greet. */
void handshake_hello(const struct handshake *hs, uint32_t to, struct peer_hello *ret_hello);
MUST_USE int handshake_receive(struct handshake *hs, const struct node_key *key,
                               const struct peer_hello *hello, uint32_t dialled, bool reached,
                               struct buf *why);

#endif
