/*
 * footprint.h - estimates of the memory that the state machine needs, in bytes.
 *
 * They differ from node to node, so the result of a command must never depend on them.
 */
#ifndef SYNOD_KV_STATE_FOOTPRINT_H
#define SYNOD_KV_STATE_FOOTPRINT_H

#include "kv/state/state.h"

/* Returns what only deletes and compactions can free: the keys, their history and the leases. */
uint64_t footprint_of_state(const struct state *s);

/* Returns what footprint_of_state would be if the rows that are being restored ended here. */
uint64_t footprint_of_restored_rows(const struct state *s);

/* Returns what the changes take that are not on the disk yet. */
uint64_t footprint_of_unwritten(const struct state *s);

/* Returns the same without tombstones, for the reason that state_backlog gives. */
uint64_t footprint_of_backlog(const struct state *s);

/* Returns what the deletion of every key would add to footprint_of_unwritten. */
uint64_t footprint_of_deleting_all(const struct state *s);

/* Whether the request may have puts that keep their old values, which it then has to load and write
 * again. This is much cheaper than decoding it. */
bool footprint_may_rewrite(uint8_t tag, struct bytes request);

/* Returns what a command would need to delete ranges, revoke a lease or rewrite values. A
 * transaction counts with its larger branch. Each range takes logarithmic time. */
uint64_t footprint_of_command(const struct state *s, uint8_t tag, struct bytes request);

/* Both are 0 for a command that adds no key to a lease. */
struct lease_growth {
    uint64_t expiry; /* what the expiry of the largest lease that gains keys needs afterwards */
    uint64_t added;  /* what the command adds to the expiries of all leases */
};

/* A transaction counts with its larger branch. If `room` would hold any lease and twice the keys
 * that a request of this size can have, this returns upper bounds, which need no decoding. */
struct lease_growth footprint_of_growth(const struct state *s, uint8_t tag, struct bytes request,
                                        uint64_t room);

/* Returns what the result of a decoded command may take without its values, whatever the state is
 * when it is applied. That is 0 if the command returns no records. */
uint64_t footprint_of_result(uint8_t tag, const void *message);

/* Limits the cache of values to this size, or to that of the state's options if that is lower. The
 * surplus goes in the steps of state_work. */
void footprint_limit_cache(struct state *s, uint64_t bytes);
/* Whether the value cache holds more than its limit, so that state_work will evict values. */
bool footprint_cache_overflows(const struct state *s);

/* Tells a new state that the rows to be restored take at most this many bytes. If they all fit into
 * the value cache, it keeps them there, which saves reading them a second time. */
void footprint_expect_rows(struct state *s, uint64_t bytes);

#endif
