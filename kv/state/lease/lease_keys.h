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
/* Returns the first key that is above `key`, or empty bytes if there is none. */
struct bytes lease_keys_after(const struct lease_keys *keys, struct bytes key);
/* Returns the last key of a set that is not empty. */
struct bytes lease_keys_last(const struct lease_keys *keys);

/* Frees one key of a set that is not empty, and does not read the bytes of any key. */
void lease_keys_shed(struct lease_keys *keys);

#endif
