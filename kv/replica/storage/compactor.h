/*
 * compactor.h - compacts the history automatically, by time or by revisions (docs/guide/space.md).
 *
 * What is due follows from the state, so any voter may propose it, and a second proposal does no
 * harm. To save work, each voter first leaves the job to others (members_deference_us).
 */
#ifndef SYNOD_KV_REPLICA_STORAGE_COMPACTOR_H
#define SYNOD_KV_REPLICA_STORAGE_COMPACTOR_H

#include "kv/replica/calls/write_queue.h"

struct compactor {
    struct context *ctx;
    const struct members *members;
    struct call_table *calls;
    struct write_queue *writes;

    bool proposing;        /* a command of this module is in flight */
    uint64_t ticks;        /* the ticks of the timeline, as last seen */
    uint64_t tick_us;      /* when that number last changed */
    int64_t compact;       /* the compact revision, as last seen */
    uint64_t pause_end_us; /* no compaction by revisions is proposed before this time */
    uint64_t again_us;     /* no compaction at all is proposed before this time */
    uint64_t idle_us;      /* when nothing was due, or any node has acted, for the last time */
};

/* Notes what any node has compacted. Call it after applying. */
void compactor_observe(struct compactor *c);
/* Proposes what is due. Call it once in each round of gossip. */
void compactor_tick(struct compactor *c);
/* The options have changed. */
void compactor_reload(struct compactor *c);

#endif
