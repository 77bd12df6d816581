/*
 * write_monitor.h - notices that this node's writes are stuck, whatever the cause (H1, H2).
 *
 * Writes are stuck if they have waited for six election timeouts in which nothing moved: no entry
 * was applied, no large command advanced, and no large message crossed a slow link. So a long queue
 * is not stuck, and a write that is refused at once does not count. Once this node's own writes are
 * known not to get through, the progress of other nodes' writes is no excuse while one waits.
 */
#ifndef SYNOD_KV_REPLICA_CLUSTER_WRITE_MONITOR_H
#define SYNOD_KV_REPLICA_CLUSTER_WRITE_MONITOR_H

#include "kv/replica/core/link_meter.h"
#include "kv/replica/storage/disk_monitor.h"

struct write_monitor {
    const struct context *ctx;
    const struct members *members;
    const struct link_meter *meter;
    const struct write_queue *writes;
    const struct applier *applier;
    const struct disk_monitor *disk;

    uint64_t stuck_us;   /* waited_us if that is too long, and otherwise 0 */
    uint64_t waited_us;  /* for how long writes have waited without progress */
    uint64_t blocked_us; /* for how long the oldest batch has waited at blocked links */
    bool obstructed;     /* the oldest batch was lost, or was blocked for long */
    uint64_t recover_us; /* when the last lack of a quorum stops explaining stuck writes */

    /* What the previous round of gossip saw. */
    uint64_t batch;
    uint64_t applied;
    uint64_t work;
    uint64_t failed;
};

/* Call it once in each round of gossip. */
void write_monitor_tick(struct write_monitor *w);

/* Whether writes are stuck only because the node has heard no quorum until a moment ago. */
bool write_monitor_reconnected(const struct write_monitor *w);

#endif
