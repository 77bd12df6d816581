/*
 * ranking.h - which engine wins in each situation of a comparison, and by how much.
 *
 * A match is a table of two engines, with a row for each situation (situation.h). Every engine
 * meets one reference, which is Raft if that was run.
 * A row names a winner by advice_wins, as the marks and the advice do. The rows of one script, in
 * all matches, count as one family of comparisons. Its verdicts therefore do not depend on which
 * other scripts are run.
 */
#ifndef SYNOD_LAB_COMPARE_RANKING_H
#define SYNOD_LAB_COMPARE_RANKING_H

#include "lab/compare/situation.h"

struct ranking {
    const struct comparison *comparison;
    struct table matches[COMPARE_ENGINES_MAX]; /* the note of each sums it up */
    uint32_t matches_count;                    /* one less than the engines */
    struct buf method;  /* a paragraph on how to read the tables, or on why there are none */
    uint32_t reference; /* an index into the engines */
    bool busy;          /* real nodes were too slow for their load in many trials */
    bool judges;        /* the engines, the trials and the machine allow a verdict */
    struct situation situations[SITUATIONS_MAX];
    uint32_t situations_count;
    /* By situation and engine: -1 if the engine wins against the reference (advice_wins), 1 if it
     * loses, or 0. */
    int8_t signs[SITUATIONS_MAX][COMPARE_ENGINES_MAX];
};

/* Why the trials of a cell allow no claim, briefly and in full. Both are NULL if they do. */
struct ranking_obstacle {
    const char *word;
    const char *why;
};
struct ranking_obstacle ranking_obstacle(const struct comparison *c,
                                         const struct compare_cell *cell);

/* Returns whether some runs of a cell never began, and the others have figures to show. The cell
 * keeps its obstacle, so it is not ranked. */
bool ranking_is_partial(const struct comparison *c, const struct compare_cell *cell);

/* Returns why the numbers of a point of a series are not ordinary ones, in a word, or NULL. */
const char *ranking_caveat(const struct compare_cell *cell);

/* What tables call an engine, such as "Basic Paxos". */
const char *ranking_title(const struct engine_ops *engine);

void ranking_init(struct ranking *r, const struct comparison *c);
void ranking_release(struct ranking *r);

/* Errors of writing stay with `out`. */
void ranking_text(const struct ranking *r, FILE *out, uint32_t width, bool colour);

/* Writes members of an object: "verdicts" with these tables, and "method". */
void ranking_json(const struct ranking *r, struct json *j);

#endif
