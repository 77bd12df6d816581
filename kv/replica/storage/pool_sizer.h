/*
 * pool_sizer.h - resizes the caches and buffers as the state grows and shrinks (memory_plan.h).
 *
 * It never raises a size above the options that the driver has given, which may be lower because
 * of a small disk.
 *
 * A voter that the log has left behind needs a snapshot, which is hardest just when memory is
 * short. So the log waits for such a voter, and the other pools make room for its entries.
 */
#ifndef SYNOD_KV_REPLICA_STORAGE_POOL_SIZER_H
#define SYNOD_KV_REPLICA_STORAGE_POOL_SIZER_H

#include "kv/replica/calls/watch_feeder.h"
#include "kv/replica/storage/memory_monitor.h"
#include "kv/replica/storage/snapshot_receiver.h"

struct pool_sizer {
    struct context *ctx;
    const struct members *members;
    const struct watch_feeder *watches;
    const struct memory_monitor *memory;
    const struct snapshot_receiver *receiver;

    struct replica_options given;
    uint64_t state_bytes; /* the size of the state that the plan allows for; 0: plan again */
};

/* Call it whenever the driver has set the options of the context. */
void pool_sizer_reload(struct pool_sizer *s);
/* Call it in each turn. */
void pool_sizer_run(struct pool_sizer *s);

#endif
