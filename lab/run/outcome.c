/*
 * outcome.c - see outcome.h.
 */
#include "lab/run/outcome.h"

#include <string.h>

enum run_outcome run_outcome(const struct run_result *result)
{
    if (result->unfinished) {
        return OUTCOME_UNFINISHED;
    }
    if (result->red && result->only_missed) {
        return OUTCOME_MISSED;
    }
    if (result->red) {
        return result->only_stuck ? OUTCOME_STUCK : OUTCOME_VIOLATED;
    }
    if (run_is_void(result)) {
        return OUTCOME_VOID;
    }
    return run_is_undecided(result) ? OUTCOME_UNDECIDED : OUTCOME_GREEN;
}

bool outcome_is_expected(const struct scenario *scenario, enum run_outcome outcome,
                         const char *property)
{
    if (!scenario->expect_red) {
        return outcome == OUTCOME_GREEN;
    }
    const char *wanted = scenario->expect_property;
    return outcome_is_red(outcome) && (wanted[0] == '\0' || strcmp(wanted, property) == 0);
}

bool run_as_expected(const struct scenario *scenario, const struct run_result *result)
{
    return outcome_is_expected(scenario, run_outcome(result), result->property);
}
