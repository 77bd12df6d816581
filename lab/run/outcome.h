/*
 * outcome.h - how a run has ended. Each command maps these outcomes to its own words and exit
 * codes.
 */
#ifndef SYNOD_LAB_RUN_OUTCOME_H
#define SYNOD_LAB_RUN_OUTCOME_H

#include "lab/run/result.h"

/* The outcomes are ordered from harmless to grave. */
enum run_outcome {
    OUTCOME_SKIPPED,    /* The script could not be run here. */
    OUTCOME_GREEN,      /* Every check passed. */
    OUTCOME_VOID,       /* No check failed, but the run was not what its script requires. */
    OUTCOME_UNFINISHED, /* The process of the run lacked time or memory, or was killed. */
    OUTCOME_MISSED,     /* The run is red only for its `expect` lines. */
    OUTCOME_UNDECIDED,  /* The linearizability checker gave up. */
    OUTCOME_STUCK,      /* Progress stopped, and the answers until then were right. */
    OUTCOME_VIOLATED,   /* A property was violated. */
    OUTCOME_CRASHED,    /* The process of a comparison's trial crashed. */
    RUN_OUTCOMES
};

/* Never returns OUTCOME_SKIPPED or OUTCOME_CRASHED: a result that says `crashed` is a violation.
 * The checker may also have given up on a run that is void, missed or stuck (COUNT_UNDECIDED). */
enum run_outcome run_outcome(const struct run_result *result);

static inline bool outcome_is_red(enum run_outcome outcome)
{
    return outcome == OUTCOME_MISSED || outcome == OUTCOME_STUCK || outcome == OUTCOME_VIOLATED;
}

static inline bool outcome_has_died(enum run_outcome outcome)
{
    return outcome == OUTCOME_UNFINISHED || outcome == OUTCOME_CRASHED;
}

/* Returns whether the run has ended, and has numbers that count. */
static inline bool outcome_is_measured(enum run_outcome outcome)
{
    return outcome != OUTCOME_SKIPPED && outcome != OUTCOME_VOID && !outcome_has_died(outcome);
}

/* Returns whether the scenario expects this outcome. A control (`expect red`) must be red, by the
 * property that it names, if any. Every other run must be green. */
bool outcome_is_expected(const struct scenario *scenario, enum run_outcome outcome,
                         const char *property);

#endif
