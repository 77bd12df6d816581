/*
 * trial.h - a run in a process of its own.
 *
 * A run that crashes (an ASSERT of the product, a sanitizer), or that runs out of time or memory,
 * is then a failed run of its seed and not the end of the program. Nothing leaks from one run into
 * the next. What the process writes to stderr is kept until the end.
 */
#ifndef SYNOD_LAB_CMD_TRIAL_H
#define SYNOD_LAB_CMD_TRIAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lab/compare/pool.h"
#include "lab/sim/sim.h"

struct trial {
    /* What the child does: this, or if there is none simulate the scenario. */
    void (*execute)(void *ctx, struct run_result *ret_result);
    void *ctx;
    const struct scenario *scenario;
    uint32_t limit_s; /* of real time; 0: pool_limit_s of the scenario's length */
    bool echo;        /* trial_run copies the child's stderr to ours at the end */
    uint64_t cpu_us;  /* after the end: what it cost on one core */
};

/* If the process of a run did not finish, replaces *result by a red one that says how it died. */
void trial_judge(const struct pool_end *end, struct run_result *result);

/* Runs it to its end. Errors: ERR_IO, with a line. */
MUST_USE int trial_run(struct trial *t, struct run_result *ret_result, struct buf *error);

#endif
