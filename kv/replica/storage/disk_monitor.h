/*
 * disk_monitor.h - notices a disk that hangs (docs/internals/disk-trouble.md).
 */
#ifndef SYNOD_KV_REPLICA_STORAGE_DISK_MONITOR_H
#define SYNOD_KV_REPLICA_STORAGE_DISK_MONITOR_H

#include "kv/replica/storage/applier.h"
#include "kv/replica/storage/damage_judge.h"

struct disk_monitor {
    struct context *ctx;
    struct call_table *calls;
    const struct flusher *flusher;
    const struct applier *applier;
    const struct others *others;
    const struct damage_judge *judge;

    struct disk_status status;
    struct read_progress reads; /* See replica_reads_measured. */
    uint64_t lag_us;            /* how long the slower of this node's disks takes */
    bool suspect;               /* a job was already too old in the last round of gossip */
    /* A load stays open because the log is gone. A peer may be waiting for those entries, so this
     * node leaves the lead to the others as if its disk hung, provided that they can take it. */
    bool load_lost;
};

/* Updates `status` and context.degraded, and fails the open calls when the node begins to refuse.
 * Call it once in each round of gossip. */
void disk_monitor_tick(struct disk_monitor *d);

/* Returns the error for calls while status.refusing. Jobs on deleted or damaged files never end
 * either, but the disk is not to blame. */
int disk_monitor_refusal(const struct disk_monitor *d);

/* Whether lost or unreadable files stop this node, and the others may be unable to serve in its
 * place. A serializable read may then be the last way to save the keys. */
bool disk_monitor_needs_rescue(const struct disk_monitor *d);

#endif
