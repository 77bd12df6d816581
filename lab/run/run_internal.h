/*
 * run_internal.h - what the files that direct a run share. No workload sees this.
 *
 *     run.c           the life of a run, and its turns
 *     run_end.c       how a run ends, and what must be true then
 *     run_require.c   what must have happened for the run to count
 *     run_step.c      steps of the scenario
 *     run_effect.c    which of them have acted
 *     run_overlap.c   which faults are in force
 *     run_workloads.c passes phases, steps and answers on to the workloads
 */
#ifndef SYNOD_LAB_RUN_RUN_INTERNAL_H
#define SYNOD_LAB_RUN_RUN_INTERNAL_H

#include "lab/run/core/availability.h"
#include "lab/run/core/run_ledger.h"
#include "lab/run/core/run_outage.h"
#include "lab/run/run_effect.h"
#include "lab/run/run_overlap.h"
#include "lab/run/workloads/workload.h"

enum { WORKLOADS_MAX = 8 };

/* A whole run. The worlds and the workloads know only its context. */
struct director {
    struct run run;
    struct run_values values;
    struct run_ledger ledger;
    struct run_outages outages;
    struct availability availability;
    struct workload *workloads[WORKLOADS_MAX + 1]; /* in the order of their turns, and then NULL */
    struct run_steps steps;
    struct run_overlaps overlaps;
    uint64_t warm_up_us;     /* when the warm-up ends; UINT64_MAX once it has */
    uint64_t ask_us;         /* PHASE_SETTLE: when nodes are asked how they are */
    bool awaits_voters;      /* the script has `expect voters`, and has not missed it yet */
    uint64_t strict_leaders; /* run.leaders when PHASE_STRICT began */
    uint32_t strict_newest;  /* the configuration then; a node outside of the core may join later */
};

static inline struct director *director_of(const struct run *r)
{
    return (struct director *) r;
}

/* run_workloads.c. These call the function of the same name in each workload (workload.h). */
void run_workloads_create(struct run *r);
void run_workloads_release(struct run *r);
uint64_t run_workloads_due(const struct run *r);
void run_workloads_turn(struct run *r, uint64_t now);
bool run_workloads_step(struct run *r, uint32_t node, const struct scenario_step *step);
void run_workloads_phase_begins(struct run *r);
void run_workloads_phase_ends(struct run *r);
const char *run_workloads_busy(const struct run *r); /* the name of a busy one, or NULL */
bool run_workloads_drained(struct run *r, bool late);

/* run_step.c */
void run_take_steps(struct run *r, uint64_t now); /* carries out those that are due */
/* Ends what is wrong with the nodes and links of the core, or with all, and starts the nodes. */
void run_heal(struct run *r, bool all);

/* run_end.c */
void run_end_turn(struct run *r, uint64_t now);
void run_end_early(struct run *r); /* completes the verdict of a run that has not come to its end */

/* run_require.c */
/* This is for the end of a run that is not red. One that `is_excused` is held only to `never`. */
void run_check_requirements(struct run *r, bool is_excused);

#endif
