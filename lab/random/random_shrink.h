/*
 * random_shrink.h - makes a red tape short and plain.
 *
 * The shrinker edits the tape at random, plays it, and keeps the result if it is still red and no
 * harder to read. It keeps results that are equally hard, too, because they often let a later edit
 * succeed. Any violation counts, since a mistake often breaks one rule sooner than another.
 *
 * The result has no kind of fault that the run lacked, or a story would blame the wrong cause. No
 * edit makes a new fault step or separates shared clocks, and none may add a tape_fault.
 *
 * All its limits are counts, so a tape shrinks to the same result on any machine.
 */
#ifndef SYNOD_LAB_RANDOM_RANDOM_SHRINK_H
#define SYNOD_LAB_RANDOM_RANDOM_SHRINK_H

#include "lab/random/random_tape.h"

enum { SHRINK_WORK_MAX = 3000000 };

/* Replaces a red tape, which the player has written, by the best one that it finds. It stops
 * looking for a better story when it has played about work_max steps. The first story may take
 * longer: each edit plays the whole tape, so a long tape can use up that work before it has lost
 * half its steps. */
void shrink_tape(struct tape *t, uint64_t work_max);

/* Makes one of the shrinker's edits. */
void shrink_edit(struct tape *t, struct rng *rng);

#endif
