/*
 * random_shrink.h - makes a red tape short and plain.
 *
 * The shrinker edits the tape at random, plays it, and keeps the result if it is still red and no
 * harder to read. It keeps results that are equally hard, too, because they often let a later edit
 * succeed. Any violation counts, since a mistake often breaks one rule sooner than another.
 *
 * All its limits are counts, so a tape shrinks to the same result on any machine.
 */
#ifndef SYNOD_LAB_RANDOM_RANDOM_SHRINK_H
#define SYNOD_LAB_RANDOM_RANDOM_SHRINK_H

#include "lab/random/random_tape.h"

/* Replaces a red tape, which the player has written, by the best one that it finds. */
void shrink_tape(struct tape *t);

/* Makes one of the shrinker's edits. */
void shrink_edit(struct tape *t, struct rng *rng);

#endif
