/*
 * lists.h - replaces each list of a script, such as {3,5,7}, with one of its values.
 *
 * Braces in a comment or in the name of a site are not a list.
 */
#ifndef SYNOD_LAB_SCENARIO_SERIES_LISTS_H
#define SYNOD_LAB_SCENARIO_SERIES_LISTS_H

#include "lab/scenario/scenario.h"

/* Replaces `out` with the text of the point at `index`, whose lines keep their numbers. `text` is
 * UTF-8. Without a list, ret_point->count is 0.
 * Errors: ERR_INVALID, with the line and the cause. */
MUST_USE int lists_expand(struct bytes text, uint32_t index, struct buf *out,
                          struct scenario_point *ret_point, struct buf *error);

#endif
