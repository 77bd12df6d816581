/*
 * snapshot_job.h - what a state transfer (docs/internals/state-transfer.md) and maintenance
 * (docs/guide/space.md) ask of the state database.
 *
 * The replica makes jobs, and the pump does them in order on one thread. To the replica a chunk is
 * bytes. At most one job for each receiver is under way, and two for a snapshot that comes here
 * and for each view of a client.
 */
#ifndef SYNOD_KV_REPLICA_SNAPSHOT_JOB_H
#define SYNOD_KV_REPLICA_SNAPSHOT_JOB_H

#include "base/list.h"
#include "kv/disk/store.h"
#include "kv/state/scan.h"
#include "kv/state/state.h"

enum { VIEWS_MAX = 3 }; /* for clients: one for hashes, the others for snapshots */

enum snapshot_job_kind {
    /* The sender. */
    SNAPSHOT_OPEN,  /* takes a view of the state database; no flush is under way */
    SNAPSHOT_READ,  /* gives `chunk` and `last`: the next rows of that view, one at least */
    SNAPSHOT_SCAN,  /* the same rows go into `scan` and count in `bytes`; after `last`, READ begins
                       anew */
    SNAPSHOT_CLOSE, /* lets the view go */
    /* The receiver. */
    SNAPSHOT_WRITE,   /* adds `chunk` to the spare state database, which the first one makes; with
                         `last` all is durable, and the job gives `state` */
    SNAPSHOT_DISCARD, /* deletes the spare database, if there is one */
    SNAPSHOT_SWITCH,  /* the log names the spare database now: it takes the place of the old one,
                         which is deleted. No view is open, no flush or fetch under way */
    /* One store_defragment; `last`: it was the last. It is slow and needs no order, so the pump may
     * do it on another thread. None is under way during a SWITCH. */
    SNAPSHOT_DEFRAGMENT,
    /* The disk cannot hold two states (reclaimer.h). */
    SNAPSHOT_EMPTY,         /* like a last WRITE without rows: the spare database is empty */
    SNAPSHOT_DROP_EVIDENCE, /* deletes what disk_measure.evidence counts; it cannot fail */
    /* The memory cannot hold two states, but the old one must stay on the disk. Neither job changes
     * a file. No view is open, and no flush or fetch is in flight. */
    SNAPSHOT_UNLOAD, /* gives an empty `state` */
    SNAPSHOT_RELOAD, /* gives the `state` of the state database, which must end at `applied` */
};

struct snapshot_job {
    struct list_node node;
    uint8_t kind;       /* enum snapshot_job_kind */
    uint32_t peer;      /* OPEN, READ, SCAN, CLOSE: whose view it is, */
    uint8_t view;       /* or which one of clients, from 1 */
    uint32_t bytes_max; /* READ, SCAN */
    uint64_t bytes;     /* SCAN, as the next one */
    struct scan scan;
    bool skims;          /* SCAN leaves the records out; READ checks them instead */
    bool checked;        /* The rows of a WRITE are known to be valid, so `state` stays empty. */
    struct value *chunk; /* one reference; the worker only borrows that of a WRITE */
    bool last;
    struct state *state;      /* owned: restored from all chunks */
    uint64_t footprint;       /* WRITE without `last` gives the memory of the new state so far */
    uint64_t applied;         /* RELOAD */
    struct store_place place; /* DEFRAGMENT, as the next one */
    uint64_t bytes_kept;
    int err; /* fatal, or: OK, ERR_MALFORMED (WRITE: the rows are wrong), ERR_DISK_FULL (DEFRAGMENT)
                or ERR_UNREADABLE (READ, SCAN, DEFRAGMENT) */
};

/* Frees it with what it holds. The replica's thread. */
void snapshot_job_free(struct snapshot_job *job);

#endif
