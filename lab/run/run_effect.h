/*
 * run_effect.h - which steps of a scenario have been seen to act.
 *
 * A crash acts at once. A slow, hung or lying disk acts only when the world reports a call that it
 * has hit (run_fault_acts). A slow node has to run, and a fault of links needs one link whose two
 * nodes run. Until then the fault is pending, and if it ends first, it never counts.
 */
#ifndef SYNOD_LAB_RUN_RUN_EFFECT_H
#define SYNOD_LAB_RUN_RUN_EFFECT_H

#include "lab/run/run.h"

/* What one step does to one node, or to its links. */
struct run_effect {
    uint64_t links;    /* bits of run_link_bit, with a node's own bit for its disk and its speed */
    uint64_t until_us; /* when the fault ends by itself; 0: it does not */
    uint8_t counter;   /* enum run_counter */
    uint8_t disk;      /* the enum run_disk_fault that the world has to report; 0: none */
};

struct run_steps {
    uint32_t *done;       /* by step: how often it has acted */
    uint32_t disk_errors; /* how many calls of disks were set to fail */
    uint32_t origin;      /* the step that is being taken; TRIGGER_END once that has counted */
    uint64_t taken;       /* how many steps were taken, which tells the firings of a step apart */
    struct run_pending *pending;
    uint32_t pending_count;
};

static inline uint64_t run_link_bit(uint32_t from, uint32_t to)
{
    return UINT64_C(1) << (from * (SCENARIO_NODES_MAX + 1) + to);
}

/* Begins a step, given its index in the scenario or TRIGGER_END. However many nodes it acts on, it
 * counts once. */
void run_effects_begin(struct run *r, uint32_t origin);

/* The step that is being taken has acted, or will have when this effect shows. */
void run_effect_seen(struct run *r);
void run_effect_await(struct run *r, struct run_effect effect);

/* Counts the pending effects that only waited for a node to run. */
void run_effects_update(struct run *r);

/* The faults of these links are over, and so are those whose time has passed. */
void run_effects_end(struct run *r, uint64_t links);

#endif
