/*
 * scenario_require.h - reads, prints and checks the lines that begin with `require`. They say what
 * must have happened for a run to count. run_require.c judges a run by them.
 */
#ifndef SYNOD_LAB_SCENARIO_SCENARIO_REQUIRE_H
#define SYNOD_LAB_SCENARIO_SCENARIO_REQUIRE_H

#include "lab/scenario/scenario_step.h"

/* What `require count` can name. X(name, word, simulated): `name` is that of RUN_COUNT_MAP, and
 * `simulated` says that only the simulator counts it. */
#define REQUIRED_COUNT_MAP(X)                                                                      \
    X(DROPPED, "lost-messages", true)                                                              \
    X(REORDERED, "reordered-messages", true)                                                       \
    X(CLOGGED, "held-messages", true)                                                              \
    X(LOST_RECORDS, "lost-records", true)                                                          \
    X(REFUSALS, "refused-starts", false)                                                           \
    X(JOINS, "joins", false)                                                                       \
    X(HEALED, "healed-nodes", false)                                                               \
    X(REBUILDS, "rebuilt-states", true)                                                            \
    X(REOPENS, "reopened-nodes", true)                                                             \
    X(SUPERSEDED, "superseded-changes", false)                                                     \
    X(REFUSED, "refused-changes", false)                                                           \
    X(SNAPSHOTS, "snapshots", false)                                                               \
    X(FAILED, "refused-calls", false)                                                              \
    X(MISSED, "skipped-calls", false)                                                              \
    X(WATCHED, "watched-events", false)                                                            \
    X(RENEWED, "lease-renewals", false)                                                            \
    X(EXPIRED, "expired-leases", false)                                                            \
    X(DENIED, "denied-calls", true)

/* Reads the rest of a line that began with `require`, and adds it to the scenario. Errors:
 * ERR_INVALID, described in r->error. */
MUST_USE int scenario_read_requirement(struct reader *r, struct scenario *s);

/* Prints the whole line, without a newline. */
void scenario_put_requirement(struct printer *p, const struct scenario_requirement *q);

/* Adds the line, in backquotes, to a list of unchecked lines. */
void scenario_list_requirement(const struct scenario_requirement *q,
                               char list[SCENARIO_UNCHECKED_MAX]);

/* Can a run of this scenario meet its requirements at all? Errors: ERR_INVALID, described in
 * `error`. */
MUST_USE int scenario_check_requirements(const struct scenario *s, struct buf *error);

#endif
