/*
 * lessor.h - proposes renewals for keep-alives, and expiries for leases whose timers have run out.
 *
 * Any node may propose an expiry as soon as its timer has run out, because the state machine
 * ignores it if the lease was renewed meanwhile (K6). So the rules here only save work, and spare
 * the leases whose holders could not get through. docs/internals/watches-and-leases.md explains
 * them.
 *
 * Keep-alives collect behind the renewal in flight. The next renewal leaves once it has as many as
 * were open when that one ended. Clients that wait for their answers come back at once, so they
 * never wait for a timer. Keep-alives that arrive on their own schedule make each batch larger than
 * the last, up to a small limit on its size and delay, so that many leases need few syncs.
 */
#ifndef SYNOD_KV_REPLICA_CALLS_LESSOR_H
#define SYNOD_KV_REPLICA_CALLS_LESSOR_H

#include "kv/replica/calls/write_queue.h"
#include "kv/replica/core/log_cursor.h"

struct lessor {
    struct context *ctx;
    const struct members *members;
    struct log_cursor *to_foresee;
    struct call_table *calls;
    struct write_queue *writes;

    struct list collected;          /* the keep-alives for the next renewal */
    uint32_t collected_count;       /* how many were collected, even if they have ended since */
    uint64_t collected_deadline_us; /* the latest of their deadlines */
    uint32_t expected_count;        /* the next renewal leaves as soon as it has this many */
    uint32_t renewing;              /* how many renewals of this node are in flight */
    uint32_t proposed_count;        /* how many keep-alives the last renewal had */
    uint64_t proposed_us;           /* when the last renewal was proposed */

    bool expiring;         /* an expiry of this node is in flight */
    uint64_t expire_at_us; /* no expiry is proposed before this time */
    uint64_t expiries;     /* the value of leases_expiries that has been accounted for */

    /* The lease clock stands still during an outage. */
    bool outage;           /* there was one at the last tick */
    uint64_t stopped_us;   /* how far the lease clock is behind context.now_us */
    uint64_t grace_us;     /* how much is left of the grace period after a disruption */
    uint64_t graced_us;    /* when that period began, by the lease clock */
    uint64_t connected_us; /* the last tick at which the node was connected, or 0 */
    uint64_t tick_us;      /* the time of the last tick */
    uint32_t leader;       /* who led at the last tick */

    uint64_t paused_command; /* the value of state_paused_command at the last tick */
    uint64_t paused_us;      /* the first tick with that value */
    uint64_t foreseen;       /* the last entry that leases_foresee has seen since then */
    uint64_t foresee_us;     /* After a failed load, it does not look ahead before this time. */
};

void lessor_init(struct lessor *l);

/* Returns the payload for the log that a client's request for a lease becomes. */
struct blob *lessor_grant_new(const struct lessor *l, struct bytes request);
/* Answers the call when a renewal of its lease has been applied, or is committed behind a paused
 * command and certain to succeed. */
void lessor_keep_alive(struct lessor *l, struct call *call,
                       const struct replica_keep_alive_args *args);

/* Advances the lease clock. Call it in each tick. */
void lessor_tick(struct lessor *l);
/* Proposes what is due. */
void lessor_run(struct lessor *l);
/* Returns when something is due next, or UINT64_MAX. */
uint64_t lessor_deadline(const struct lessor *l);

#endif
