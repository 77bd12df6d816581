/*
 * lease.h - what the replica needs of the leases, beside their requests
 * (docs/internals/watches-and-leases.md).
 *
 * Leases, their keys and their renewal numbers are replicated. Their timers are this node's own:
 * they decide what it proposes and what it answers to reads, never what a command does.
 * All times are those of the lease clock, which the caller stops during an outage.
 */
#ifndef SYNOD_KV_STATE_LEASE_LEASE_H
#define SYNOD_KV_STATE_LEASE_LEASE_H

#include "kv/state/state.h"

uint64_t leases_count(const struct state *s);
int64_t leases_ttl(const struct state *s, int64_t id); /* seconds granted; 0: no such lease */
uint64_t leases_expiries(const struct state *s);       /* expiry commands applied by this object */

/* Payloads of commands; each is the caller's reference. A grant carries the terms of the node that
 * proposes it, so nodes with different options apply it alike. None of the terms is 0. */
struct lease_terms {
    uint32_t ttl_min; /* seconds */
    uint32_t leases_max;
    uint64_t id_seed;
};
struct blob *lease_grant_new(struct bytes request, struct lease_terms terms);
struct blob *lease_renew_new(int64_t *ids, uint32_t count);
/* For the first few of the leases whose timers have run out. */
struct blob *lease_expire_new(const struct state *s);

/* While state_paused_command stays the same and is not 0, the caller may show that command and all
 * committed ones after it, in order and without a gap. leases_will_renew then says whether a
 * renewal that comes next is certain to succeed. */
void leases_foresee(struct state *s, const struct command *command);
bool leases_will_renew(const struct state *s, struct caller caller, int64_t id);

/* Starts the timers of the leases that were granted, renewed or restored since the last call. The
 * caller reads the clock after those events, so a pause of the process shortens no lease (K6). */
void leases_tick(struct state *s, uint64_t now_us);
/* Whether the last tick has left timers for the next one, because they were too many. */
bool leases_busy(const struct state *s);

/* Call this before each tick of an outage. No timer then runs out until a whole TTL has passed
 * since the outage (K11), or twice the TTL since the renewal (K12). For settle_us after the outage,
 * a peer's word that there was none is ignored. */
void leases_outage(struct state *s, uint64_t settle_us);

/* When the first of the timers that have run out did so; UINT64_MAX: none has. */
uint64_t leases_due_us(const struct state *s);

/* How long ago some of the leases were renewed, other ones each time, and how long ago the last
 * outage ended. NULL: there are no leases. */
struct value *leases_ages_new(struct state *s);

/* Copies what a peer told. The next tick corrects the timers that started late here. */
void leases_ages_hear(struct state *s, struct bytes ages);

#endif
