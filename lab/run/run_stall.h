/*
 * run_stall.h - measures how long a cluster answered no write although it had a quorum.
 *
 * There is a quorum while some voter can exchange messages with a majority of the voters. A node
 * does not count while it is down or paused, or while its disk hangs, and a link does not count
 * while it is cut or clogged. The result is a statistic, and no check depends on it.
 */
#ifndef SYNOD_LAB_RUN_RUN_STALL_H
#define SYNOD_LAB_RUN_RUN_STALL_H

#include <stdint.h>

#include "lab/scenario/scenario.h"

struct run;

struct run_stall {
    uint64_t lasted_us; /* the time with a quorum between the last write and the last update */
    uint64_t quorum_us; /* the stall goes on from this time, unless a fault comes first */
    uint64_t frozen_until_us[SCENARIO_NODES_MAX + 1]; /* when each node's pause or hang ends */
};

/* Adds the time since the last update to the stall, and raises run_result.stall_us to it. Call this
 * whenever the quorum may have changed. */
void run_stall_update(struct run *r);

/* Notes that a fault has hit this node. */
void run_stall_fault(struct run *r, uint32_t node, const struct scenario_step *step);

/* Ends the stall, because a write was answered. */
void run_stall_end(struct run *r);

#endif
