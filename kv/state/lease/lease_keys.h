/*
 * lease_keys.h - the keys of one lease, in key order.
 *
 * The end of a lease deletes its keys in this order, a few at a time, and a check of permissions
 * skips all keys that one permission covers. The set is a treap, so each operation takes
 * logarithmic time, and none ever rebuilds the set.
 */
#ifndef SYNOD_KV_STATE_LEASE_LEASE_KEYS_H
#define SYNOD_KV_STATE_LEASE_LEASE_KEYS_H

#include <stdint.h>

#include "base/bytes.h"

struct lease_key;

enum { LEASE_KEYS_BATCH = 64 };

/* All zero is the empty set. */
struct lease_keys {
    struct lease_key *root;
    uint32_t count;
    uint64_t bytes; /* the total size of the keys */
};

/* Adds a key that is not in the set. Its bytes are borrowed until it is removed. */
void lease_keys_add(struct lease_keys *keys, struct bytes key);
/* Removes a key that is in the set. */
void lease_keys_remove(struct lease_keys *keys, struct bytes key);

/* Returns the first key that is not below `from`, or empty bytes if there is none. */
struct bytes lease_keys_from(const struct lease_keys *keys, struct bytes from);
/* Gives the first keys that are above `key`, in order, and returns how many. Only at the end of the
 * set are they fewer than a batch. */
uint32_t lease_keys_after(const struct lease_keys *keys, struct bytes key,
                          struct bytes ret_keys[LEASE_KEYS_BATCH]);

/* Frees the first key of a set that is not empty, and does not read the bytes of any key. */
void lease_keys_shed(struct lease_keys *keys);

#endif
