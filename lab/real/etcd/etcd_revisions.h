/*
 * etcd_revisions.h - notices members that have applied the same log, but differ in their revision.
 *
 * etcd reads the fields of a Status one after another. So a revision is known to belong to an index
 * only if the node has applied all that is committed, and has given the same answer twice in a row.
 */
#ifndef SYNOD_LAB_REAL_ETCD_ETCD_REVISIONS_H
#define SYNOD_LAB_REAL_ETCD_ETCD_REVISIONS_H

#include "lab/scenario/scenario.h"

struct etcd_position {
    uint64_t commit, applied;
    int64_t revision;
    uint64_t at_us;
};

/* A zeroed struct knows nothing. Both arrays are by node. */
struct etcd_revisions {
    struct etcd_position last[SCENARIO_NODES_MAX + 1];
    struct etcd_position known[SCENARIO_NODES_MAX + 1];
};

/* Returns another node whose known position contradicts this one, or 0. */
uint32_t etcd_revisions_take(struct etcd_revisions *r, uint32_t node, struct etcd_position now);

#endif
