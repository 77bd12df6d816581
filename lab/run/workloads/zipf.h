/*
 * zipf.h - draws ranks from a Zipf distribution, in which rank k has the weight 1 / (k + 1)^s.
 *
 * It needs no table, and it uses integers only, so that a seed gives the same ranks in every build.
 */
#ifndef SYNOD_LAB_RUN_ZIPF_H
#define SYNOD_LAB_RUN_ZIPF_H

#include "base/rng.h"

struct zipf {
    uint32_t count;      /* how many ranks there are; at least 1 */
    uint32_t hundredths; /* the exponent s times 100, at most 1000; 0 is the uniform distribution */
};

/* Returns a rank below z.count. Rank 0 is the most frequent. */
uint32_t zipf_draw(struct zipf z, struct rng *rng);

#endif
