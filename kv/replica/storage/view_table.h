/*
 * view_table.h - views of the state database for the hashes and snapshots that clients ask for
 * (docs/guide/space.md).
 *
 *     FREE -> WAITING -> SCANNING -> FREE             a hash
 *     FREE -> WAITING -> SCANNING -> READING -> FREE  a snapshot; the scan finds its size
 *
 * The state usually knows the size of its records. Then the scan of a snapshot may skip them.
 *
 * A call begins like a read. Then it waits until the disk has all that is applied, and the driver
 * reads the rows in short jobs. Hashes take turns at the first view, and snapshots get the others.
 */
#ifndef SYNOD_KV_REPLICA_STORAGE_VIEW_TABLE_H
#define SYNOD_KV_REPLICA_STORAGE_VIEW_TABLE_H

#include "kv/replica/calls/read_queue.h"
#include "kv/replica/storage/applier.h"

enum view_stage { VIEW_FREE, VIEW_WAITING, VIEW_SCANNING, VIEW_READING };

struct view {
    enum view_stage stage;
    bool busy;         /* a job is in flight */
    uint64_t call;     /* the id of the call that it serves */
    uint64_t index;    /* in VIEW_WAITING, the entry that the disk must have */
    uint64_t until_us; /* in VIEW_READING, when the view is given up */
    struct scan scan;
    uint64_t bytes;
    uint64_t bytes_read;        /* of `bytes`, in the chunks so far */
    bool skims;                 /* the scan skips the records, and `bytes` begins with theirs */
    struct value *chunk;        /* the rows of the last job */
    struct replica_view answer; /* what the last reply points to */
};

struct view_table {
    struct context *ctx;
    struct output *output;
    struct call_table *calls;
    struct read_queue *reads;
    const struct flusher *flusher;
    const struct applier *applier;

    struct view views[VIEWS_MAX];
    struct list hashes; /* calls that wait for the first view */
};

void view_table_init(struct view_table *t);
void view_table_release(struct view_table *t);

enum { VIEW_SKIMS = -1 };

/* Begins a call of the kind CALL_HASH or CALL_SNAPSHOT. A hash covers the rows up to `revision`. A
 * snapshot gives 0, or VIEW_SKIMS for replica_scan_args.skims. */
void view_table_add(struct view_table *t, struct call *call, int64_t revision);
/* These implement replica_snapshot_read and replica_snapshot_close. */
MUST_USE int view_table_read(struct view_table *t, uint64_t id);
void view_table_close(struct view_table *t, uint64_t id);

/* Starts the next job of each view. Call it once in a turn. */
void view_table_run(struct view_table *t);
/* A job that names a view is done. The view takes over its chunk. */
void view_table_job_done(struct view_table *t, struct snapshot_job *job);

bool view_table_awaits_flush(const struct view_table *t);
bool view_table_in_use(const struct view_table *t);

#endif
