/*
 * ranking.h - which engine wins in each situation of a comparison, and by how much.
 *
 * A match is a table of two engines, with a row for each situation (situation.h). Every engine
 * meets one reference, which is Multi-Paxos if that was run. Multi-Paxos against Raft comes first.
 * A row names a winner only if the interval of stats_paired excludes zero, and all rows of all
 * matches count as one family of comparisons.
 */
#ifndef SYNOD_LAB_COMPARE_RANKING_H
#define SYNOD_LAB_COMPARE_RANKING_H

#include "lab/compare/compare.h"

struct ranking {
    struct table matches[COMPARE_ENGINES_MAX]; /* the note of each sums it up */
    uint32_t matches_count;                    /* one less than the engines */
    struct buf method; /* a paragraph on how to read the tables, or on why there are none */
};

void ranking_init(struct ranking *r, const struct comparison *c);
void ranking_release(struct ranking *r);

/* Errors of writing stay with `out`. */
void ranking_text(const struct ranking *r, FILE *out, uint32_t width, bool colour);

/* Writes the members "matches", "method" and "differences" of an object. The last has the summary
 * of each match on a line, or says that there is nothing to compare. */
void ranking_json(const struct ranking *r, struct json *j);

#endif
