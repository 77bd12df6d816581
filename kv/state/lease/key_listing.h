/*
 * key_listing.h - copies the keys of one lease into a LeaseTimeToLiveResponse, in steps and in key
 * order. Private to kv/state/.
 *
 * The list is that of the revision at which it began, although the lease may change or end between
 * two steps. So the listing notes each key ahead of it that joins or leaves the lease, and forgets
 * the key if a second change undoes the first. A key belongs into the list if it is either in the
 * lease or among those changes, but not in both.
 *
 * The keys are borrowed from the index, where they stay because a sweep waits for the result.
 */
#ifndef SYNOD_KV_STATE_LEASE_KEY_LISTING_H
#define SYNOD_KV_STATE_LEASE_KEY_LISTING_H

#include "kv/state/lease/lease_keys.h"
#include "kv/state/state.h"

struct lease;
struct result;
struct span;

struct key_listing {
    struct bytes cursor;       /* The listing has dealt with all keys up to this one. */
    struct lease_keys changes; /* They are all above the cursor. The result frees them. */
};

/* Makes the result's only span a listing of the keys that the lease has now. */
void key_listing_begin(struct state *s, struct result *res, struct span *span,
                       const struct lease *lease);

/* Copies a few keys, and stops once the result's work has reached `until`. Returns false if the
 * list is complete. */
bool key_listing_step(const struct state *s, struct result *res, uint64_t until);

/* Tells all listings that a key has joined or left this lease. `key` is the index's own copy. */
void key_listings_tell(struct state *s, int64_t lease, struct bytes key);

#endif
