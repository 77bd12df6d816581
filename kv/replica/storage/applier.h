/*
 * applier.h - gives committed entries to the state machine, and their results to the waiting calls.
 *
 * Entries are applied in order, and only a limited number of commands in each turn. A command that
 * needs rows from the disk stops everything until they have come: nothing after it may be applied,
 * and no read is evaluated meanwhile. So the rows of the next commands are fetched with its own.
 *
 * The work of a turn is limited too, so a large delete takes many turns. Later commands wait for
 * it, while heartbeats and the rest of the turn go on.
 */
#ifndef SYNOD_KV_REPLICA_STORAGE_APPLIER_H
#define SYNOD_KV_REPLICA_STORAGE_APPLIER_H

#include "kv/replica/calls/read_queue.h"
#include "kv/replica/calls/write_queue.h"
#include "kv/replica/core/log_cursor.h"
#include "kv/replica/storage/memory_monitor.h"
#include "kv/replica/storage/trimmer.h"

struct applier {
    struct context *ctx;
    struct log_cursor *to_apply;
    struct state_check *check;
    struct write_queue *writes;
    struct row_fetcher *fetcher;
    struct result_queue *results;
    const struct read_queue *reads;
    const struct flusher *flusher;
    struct trimmer *trimmer;
    const struct memory_monitor *memory;

    uint32_t budget;   /* how many more commands may be applied in this turn */
    uint64_t work_end; /* the value of state_work_done at which this turn stops applying */

    /* The entry that is partly applied. */
    struct value *value; /* a reference to its value, or NULL between two entries */
    struct batch *batch; /* this node's batch with that value, or NULL */
    size_t cursor;       /* where its next command begins */
    uint32_t position;   /* the number of that command */
    bool paused;         /* it has been too much work for one turn, or holds up a flush */
    uint64_t epoch;      /* its epoch; between two entries, that of the last one */
};

/* Begins with a state whose last entry has this epoch: at the start, or after a snapshot. */
void applier_reset(struct applier *a, uint64_t epoch);
void applier_release(struct applier *a);

/* Renews the budget of commands. */
void applier_begin_turn(struct applier *a);
/* Applies what it can, and sets *ret_progress if that was anything. Errors: fatal ones. */
MUST_USE int applier_run(struct applier *a, bool *ret_progress);
/* The applier's load has ended. On success it empties `entries`. Errors: ERR_CORRUPT (fatal). */
MUST_USE int applier_loaded(struct applier *a, int err, struct entry_list *entries);

/* Whether applying waits for rows, for entries, for a write of the log or for a flush. */
bool applier_waits_for_disk(const struct applier *a);
/* Returns for how long the state machine has been waiting for a read of the disk, or 0. */
uint64_t applier_read_wait_us(const struct applier *a);

static inline bool applier_entry_open(const struct applier *a)
{
    return a->value != NULL;
}

#endif
