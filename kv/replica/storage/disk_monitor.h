/*
 * disk_monitor.h - notices a disk that hangs, and decides when a node may give up data that is
 * damaged (docs/guide/disks.md).
 *
 * Gossip tells how long each node's disks take, and what flaws they have. So a node knows whether
 * the others can do better than itself, or can do without it.
 */
#ifndef SYNOD_KV_REPLICA_STORAGE_DISK_MONITOR_H
#define SYNOD_KV_REPLICA_STORAGE_DISK_MONITOR_H

#include "kv/replica/storage/applier.h"
#include "kv/replica/storage/verifier.h"

struct disk_monitor {
    struct context *ctx;
    const struct members *members;
    struct call_table *calls;
    const struct flusher *flusher;
    const struct trimmer *trimmer;
    const struct applier *applier;
    struct verifier *verifier;

    struct disk_status status;
    struct read_progress reads; /* See replica_reads_measured. */
    uint64_t lag_us;            /* how long the slower of this node's disks takes */
    bool suspect;               /* a job was already too old in the last round of gossip */
    uint8_t damage;             /* bits of enum disk_damage */
    uint64_t damage_us;         /* when `damage` last changed */
    bool load_lost;             /* A load from the deleted log will never end. */
    bool flush_failed;          /* This blocks the node until its run ends. */
};

/* Updates `status` and context.degraded, and fails the open calls when the node begins to refuse.
 * Call it once in each round of gossip. */
void disk_monitor_tick(struct disk_monitor *d);
/* Implements replica_disk_damaged. */
void disk_monitor_damaged(struct disk_monitor *d, uint8_t damage);
/* Notes a load that stays open because the log is gone. A peer may be waiting for those entries, so
 * this node leaves the lead to the others as if its disk hung, provided that they can take it. */
void disk_monitor_load_lost(struct disk_monitor *d);

/* Returns the highest applied index among the peers that have verified their states for this node,
 * or 0. Only while status.may_mend is the request for that certain to be open. */
uint64_t disk_monitor_verified_index(const struct disk_monitor *d);

/* Returns the error for calls while status.refusing. Jobs on deleted or damaged files never end
 * either, but the disk is not to blame. */
int disk_monitor_refusal(const struct disk_monitor *d);

/* Whether lost or unreadable files stop this node, and the others may be unable to serve in its
 * place. A serializable read may then be the last way to save the keys. */
bool disk_monitor_needs_rescue(const struct disk_monitor *d);

#endif
