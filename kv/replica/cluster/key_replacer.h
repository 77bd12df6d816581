/*
 * key_replacer.h - replaces the key that signs tokens if others can derive it (auth_key_is_weak).
 *
 * Every voter may propose its own random key. The first one in the log counts, and the others
 * change nothing.
 */
#ifndef SYNOD_KV_REPLICA_CLUSTER_KEY_REPLACER_H
#define SYNOD_KV_REPLICA_CLUSTER_KEY_REPLACER_H

#include "kv/replica/calls/write_queue.h"

struct key_replacer {
    struct context *ctx;
    const struct members *members;
    struct call_table *calls;
    struct write_queue *writes;

    uint8_t key[AUTH_KEY_SIZE]; /* token_key of the first options, which a reload lacks */
    bool proposing;             /* A command of this module is in flight. */
};

/* Proposes a new key if that is due. Call it once in each round of gossip. */
void key_replacer_tick(struct key_replacer *k);

#endif
