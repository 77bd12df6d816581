/*
 * memory_monitor.h - keeps the state within the node's memory limit (docs/guide/memory.md).
 *
 * Only deletes and compactions shrink the state, and memory_plan.h divides up the rest.
 * Only the size of the state decides whether memory is full, so no burst raises an alarm.
 *
 * An entry is flushed as a whole, so all of its tombstones must fit into the rest on every member.
 * Memory decides which deletes are admitted and when entries are applied, but never a result.
 */
#ifndef SYNOD_KV_REPLICA_STORAGE_MEMORY_MONITOR_H
#define SYNOD_KV_REPLICA_STORAGE_MEMORY_MONITOR_H

#include "kv/replica/calls/write_queue.h"
#include "kv/replica/core/link_meter.h"

struct memory_monitor {
    const struct context *ctx;
    const struct members *members;
    const struct link_meter *meter;
    struct write_queue *writes;

    uint64_t state_bytes; /* footprint_of_state at the last run */
    /* Keys that are gone may leave holes in the heap that only new keys can use. So this is the
     * peak of state_bytes, until the process is seen to be smaller. */
    uint64_t held_bytes;
    uint64_t batch_bytes; /* what the admitted deletes need since this module last ended a batch */
};

/* Notes the size of the state. Call it before judging the alarm. */
void memory_monitor_run(struct memory_monitor *m);
/* Implements replica_memory_measured. */
void memory_monitor_measured(struct memory_monitor *m, uint64_t resident_bytes);

/* Returns the size of the state at which memory is full, or 0 if it is not watched. */
uint64_t memory_monitor_state_max(const struct memory_monitor *m);
/* Whether memory is full. Under an alarm, it stays so until the state is clearly smaller. */
bool memory_monitor_full(const struct memory_monitor *m, bool alarm);

/* Checks that every member has the memory for the deletes of this write, which is queued next, and
 * for the later expiry of a lease that gets keys from it. `ret_growth` is for
 * write_queue_count_growth. Errors: ERR_TOO_LARGE, ERR_AGAIN (it depends on writes in flight). */
MUST_USE int memory_monitor_admit(struct memory_monitor *m, const struct replica_write_args *args,
                                  uint64_t *ret_growth);
/* Whether the log lacks the memory for the entries that this message brings for it. */
bool memory_monitor_drops(const struct memory_monitor *m, const struct peer *from,
                          const struct message *message);
/* Whether the changes that wait for the disk leave too little memory for the next entry. */
bool memory_monitor_backlogged(const struct memory_monitor *m);
/* Whether this state leaves room for another whose rows are `percent` % as large. */
bool memory_monitor_fits_second_state(const struct memory_monitor *m, uint64_t percent);
/* Whether this state may stay in memory beside another that is known to take this many bytes. */
bool memory_monitor_fits_beside(const struct memory_monitor *m, uint64_t bytes);

#endif
