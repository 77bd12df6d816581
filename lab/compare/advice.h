/*
 * advice.h - puts into a sentence what one engine does better than another in the standard
 * situations, and what that depends on.
 */
#ifndef SYNOD_LAB_COMPARE_ADVICE_H
#define SYNOD_LAB_COMPARE_ADVICE_H

#include "lab/compare/situation.h"

enum { ADVICE_PERCENT = 10 }; /* A smaller difference is no reason to choose an engine. */

/* How two engines, the sides 0 and 1, did in a situation. */
struct advice_row {
    struct situation situation;
    bool judged; /* If it is false, the rest is zero. */
    double means[2];
    bool wins[2]; /* The side is shown to be better, by ADVICE_PERCENT or more. */
};

/* Adds the words that complete "Choose this side for", or nothing if it wins nowhere. */
void advice_reasons(uint32_t side, const struct advice_row *rows, uint32_t count, struct buf *out);

#endif
