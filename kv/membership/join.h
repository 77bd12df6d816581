/*
 * join.h - how a node without an id gets one (docs/internals/membership.md). It has no replica yet.
 *
 * The node makes a new key. It dials members with that key and the hello of join_hello, again and
 * again, until join_hear finds a welcome in an answer. Members close each of these connections.
 * A key that has ever served under an id must never join: the id would name a second disk.
 *
 * The functions only compute. Whether an answer comes from the right cluster is for the caller to
 * check, by its key.
 */
#ifndef SYNOD_KV_MEMBERSHIP_JOIN_H
#define SYNOD_KV_MEMBERSHIP_JOIN_H

#include "kv/disk/log/logstore.h"
#include "proto/wire_peer.h"

struct applicant {
    struct node_key key; /* the new one */
    struct node_key
        proof;            /* a ticket, or the key that this node had; none after etcd's MemberAdd */
    struct signer signer; /* signs with `proof` */
    struct member_attributes attributes; /* without a proof, `peer` finds the invitation */
    uint16_t format_max;                 /* the newest that its program knows */
    uint8_t client_security;             /* enum client_security; unknown: it is not compared */
};

void join_hello(const struct applicant *a, struct peer_hello *ret_hello);

/*
 * OK: the caller owns the value in the welcome. The answer has the rest for node_data_join: the
 * founders' table, their engine and the cluster's name.
 * Errors: ERR_AGAIN (the change needs a moment, and a quorum), ERR_MEMBER_UNKNOWN (configuration
 * answer->known has no place for this proof: it was used or removed, or is of a later one),
 * ERR_EXISTS (the member with this key still runs; without a proof: the name or the client address
 * is taken or not valid), ERR_VERSION (the cluster runs a newer format), ERR_INVALID (join_secure
 * fails, and the member has left the invitation open), ERR_MALFORMED.
 */
MUST_USE int join_hear(const struct applicant *a, const struct peer_hello *answer,
                       struct welcome *ret_welcome);

/* C14: whether a node that joins protects its client port at least as well as a member does. Both
 * are an enum client_security. The answer is yes for a node that heals. */
bool join_secure(uint8_t joiner, uint8_t member);

/* Returns the member whose invitation needs no token and has exactly this peer address, or 0. */
uint32_t join_invited_at(const struct configuration *c, const char *peer);

/* For members: whether the claim's proof has signed this key. */
bool join_proven(const struct peer_claim *claim, const struct node_key *key,
                 const struct signer *signer);

#endif
