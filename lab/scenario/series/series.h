/*
 * series.h - a script with lists, such as `network loss {0,1,5}%`, stands for several scenarios.
 *
 * These are the points of a series. All lists advance together, and the first one is the axis.
 * FILE@5 names the point at which the axis has the value 5. Braces in a comment or in the name of a
 * site are not a list. The line `axis NAME` names the axis.
 *
 * Any script's name may end in a `timing` line, as in "FILE@5+timing election 500ms", which is then
 * added to its text. The commands that repeat a comparison with a baseline need that.
 */
#ifndef SYNOD_LAB_SCENARIO_SERIES_SERIES_H
#define SYNOD_LAB_SCENARIO_SERIES_SERIES_H

#include "lab/scenario/scenario.h"

enum { SERIES_POINTS_MAX = 32 };

/* A script without a list has one point, for which scenario_is_point is false. */
struct series {
    struct scenario *points;
    uint32_t count;
};

/* Returns the end of a script's name from "+timing" on, which may be empty. */
const char *series_timing(const char *word);

/* Returns FILE of FILE@VALUE, or the whole word if a file has that name. The caller frees it. */
char *series_file(const char *word);

/* Reads all points of FILE, or the one that FILE@VALUE names. The caller releases the series, also
 * after an error. Errors: those of scenario_load. */
MUST_USE int series_load(const char *word, struct series *ret_series, struct buf *error);
void series_release(struct series *s);

/* Checks that --nodes may resize a scenario. Errors: ERR_INVALID if a list sets its size. */
MUST_USE int series_check_resize(const char *path, const struct scenario *s, struct buf *error);

#endif
