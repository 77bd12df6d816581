/*
 * defragmenter.h - gives the space of deleted rows back to the disk (docs/guide/space.md).
 *
 * A run is a series of short jobs, so a switch of the state or a stop waits for one job at most. A
 * call waits for a run that begins after it, because an earlier run may have missed a compaction.
 */
#ifndef SYNOD_KV_REPLICA_STORAGE_DEFRAGMENTER_H
#define SYNOD_KV_REPLICA_STORAGE_DEFRAGMENTER_H

#include "kv/replica/storage/snapshot_sender.h"
#include "kv/replica/storage/view_table.h"

struct defragmenter {
    struct context *ctx;
    const struct members *members;
    struct output *output;
    struct call_table *calls;
    const struct snapshot_sender *sender;
    const struct view_table *views;

    bool running;
    bool wanted;              /* another run must follow */
    bool thorough;            /* The next run must not be a quick one. */
    bool lazy;                /* If the next run is quick, it is also lazy. */
    bool busy;                /* a job is in flight */
    int err;                  /* how the last run has ended */
    int64_t compact;          /* the run waits until this compaction has deleted its rows */
    struct store_place place; /* where the next job begins */
    struct list waiting;      /* the calls that wait for this run */
    struct list waiting_next; /* the calls that wait for the next run */
};

void defragmenter_init(struct defragmenter *d);

/* Asks for a run that begins now or later. `call` is answered at its end, and may be NULL. */
void defragmenter_ask(struct defragmenter *d, struct call *call);
/* Asks for a run that may leave some garbage in value files (store_place.quick and lazy). */
void defragmenter_ask_quick(struct defragmenter *d, bool lazy);
/* Starts the next job. Call it once in a turn. */
void defragmenter_run(struct defragmenter *d);
/* A SNAPSHOT_DEFRAGMENT is done. */
void defragmenter_job_done(struct defragmenter *d, const struct snapshot_job *job);

#endif
