/*
 * run_overlap.h - the faults that are in force, and what they add up to where they overlap.
 *
 * With scenario_rules.faults_add_up, the end of a fault leaves all others in force. Otherwise it
 * restores its links, disk, clock or node completely, and run_result.undone names the first fault
 * that suffers from that. A step such as `heal` always ends every fault of what it names.
 *
 * Faults are alike if one step ends them all: those of links, crashes and power losses, slow and
 * delayed disks. Targets are bits of run_link_bit, in which a node's own bit stands for the node.
 */
#ifndef SYNOD_LAB_RUN_RUN_OVERLAP_H
#define SYNOD_LAB_RUN_RUN_OVERLAP_H

#include "lab/run/run.h"

enum { OVERLAPS_MAX = SCENARIO_STEPS_MAX }; /* One more fault makes the run forget the oldest. */

struct fault_in_force {
    struct scenario_step step; /* Its roles are resolved. */
    uint64_t targets;
    uint64_t until_us; /* This is UINT64_MAX for a fault without an end. */
    uint32_t node;     /* A crash or pause is over when this node starts again; otherwise 0. */
    uint64_t life;     /* This is the incarnation of that node which the fault has hit. */
    bool sets_stage;   /* It was due no later than the clients began (fault_log.h). */
};

struct run_overlaps {
    struct fault_in_force at[OVERLAPS_MAX]; /* They are in the order in which they began. */
    uint32_t count;
    bool sets_stage;             /* The step that is being taken only sets the stage. */
    uint64_t momentary_until_us; /* The last fault without a duration counts until then. */
};

/* Why a step that mends something is taken. */
enum step_cause {
    CAUSE_SCRIPT, /* The script has this step. */
    CAUSE_EXPIRY, /* The time of a fault with `for` is over. */
};

/* Records a fault that begins now. `node` is the node that it hits, or 0 for a fault of links.
 * Returns when the fault ends. */
uint64_t overlap_begin(struct run *r, const struct scenario_step *step, uint32_t node,
                       uint64_t targets);

/* Forgets the faults of these targets that a step of this kind ends. */
void overlap_end(struct run *r, uint8_t kind, enum step_cause cause, uint64_t targets);

/* Returns when the last of the node's faults that are like `kind` ends, or 0 if it has none. */
uint64_t overlap_until_us(struct run *r, uint8_t kind, uint32_t node);

/* Returns when the last of all faults in force ends, other than those that set the stage. */
uint64_t overlap_last_end_us(struct run *r);

/* Returns until when the world has to carry out a fault of a node that begins now. Worlds keep one
 * time for each kind of fault that ends by itself, so that may be the end of an earlier one. */
uint64_t overlap_lasts_until_us(struct run *r, const struct scenario_step *step, uint32_t node);

/* Returns the node's next fault that is like `kind`, or NULL. *cursor begins at 0. */
const struct fault_in_force *overlap_next(const struct run *r, uint8_t kind, uint32_t node,
                                          uint32_t *cursor);

/* Returns false if no fault is in force on the link, and otherwise what its faults add up to. */
bool overlap_link(const struct run *r, uint32_t from, uint32_t to, struct link_state *ret_state);

#endif
