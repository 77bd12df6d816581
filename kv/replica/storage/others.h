/*
 * others.h - whether the other nodes can do without this one, as far as their gossip tells.
 *
 * With `verified`, only peers count that have scrubbed for this node's open request. A start has no
 * gossip, so it asks such a question by itself, in hear_search of kv/server/server_claim.c.
 */
#ifndef SYNOD_KV_REPLICA_STORAGE_OTHERS_H
#define SYNOD_KV_REPLICA_STORAGE_OTHERS_H

#include "kv/replica/storage/trimmer.h"
#include "kv/replica/storage/verifier.h"

struct others {
    const struct members *members;
    const struct trimmer *trimmer;
    const struct verifier *verifier;
};

/* Whether the voters with sound logs are a quorum. They need not have caught up. */
bool others_can_elect(const struct others *o);
/* Whether those that also have space and a disk that responds are a quorum. Unless they must have
 * been `heard`, voters count while this node has not had the time to hear them. */
bool others_can_write(const struct others *o, bool heard);
/* Whether a quorum has a state up to this index on disk, and knows of no damage. */
bool others_hold(const struct others *o, uint64_t index, bool verified);
/* Returns the most advanced peer that could give this node its next state, or NULL. `given_up` is
 * what this node would set aside, as bits of enum disk_damage. */
const struct peer *others_best_source(const struct others *o, uint8_t given_up, bool verified);
bool others_can_replace(const struct others *o, uint8_t given_up, bool verified);
/* Whether a peer serves clients, and knows of no damage in its state. */
bool others_can_serve(const struct others *o);
/* Returns how long disk jobs take at the fastest voter, or 0 if none is heard. */
uint64_t others_lag_us(const struct others *o);

#endif
