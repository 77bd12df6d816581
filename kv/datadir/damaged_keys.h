/*
 * damaged_keys.h - names the keys in the log whose values a read has found damaged, so that an
 * operator can write them again. Clients retry, so each record is logged only once.
 */
#ifndef SYNOD_KV_DATADIR_DAMAGED_KEYS_H
#define SYNOD_KV_DATADIR_DAMAGED_KEYS_H

#include "kv/disk/store.h"
#include "kv/state/state.h"

enum { DAMAGED_KEYS_MAX = 100 }; /* Further records are not logged. */

/* The records that have been logged. It is empty if it is all zero. */
struct damaged_keys {
    struct revision logged[DAMAGED_KEYS_MAX];
    uint32_t count;
};

struct damaged_key;

/* Looks up the key of a record that cannot be read. It finds one only if the value is in a value
 * file, because otherwise the key is lost with it. It blocks, and any thread may call it. */
struct damaged_key *damaged_key_new(struct store *state, struct revision revision);

/* Logs the key. One that was lost with its value is looked up in the index of `state`.
 * `number` is the errno of the read, or 0 for wrong bytes. */
void damaged_keys_log_take(struct damaged_keys *keys, struct damaged_key *key,
                           const struct state *state, int number);

#endif
