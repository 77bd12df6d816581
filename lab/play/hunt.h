/*
 * hunt.h - searches the scripts of the playground for a short one that harms a client.
 *
 * The simulator stops at the first broken rule. A hunt goes on from there, until a client can tell.
 * It keeps a script for each state of the cluster that it has not seen before, and extends those by
 * chance, the ones nearest to harm most often (hunt_move.c). Then it shrinks what it has found.
 * It is a function of its options. It proves nothing: a shorter or a worse script may exist.
 */
#ifndef SYNOD_LAB_PLAY_HUNT_H
#define SYNOD_LAB_PLAY_HUNT_H

#include "base/buf.h"
#include "consensus/consensus.h"

/* From bad to worst. */
enum hunt_prey {
    HUNT_NOTHING,
    HUNT_VIOLATION, /* a rule is broken, and no client can tell */
    HUNT_HALT,      /* an ASSERT fails */
    HUNT_SPLIT,     /* these three as in play.h */
    HUNT_STALE,
    HUNT_LOST,
    HUNT_LOST_SEEN, /* and a get shows it */
};

struct hunt_options {
    const struct engine_ops *engine;
    uint64_t seed;
    uint32_t runs_max; /* it ends earlier when several scripts have lost a write */
};

struct hunt_result {
    enum hunt_prey prey;
    uint32_t runs;  /* of the search and of shrinking */
    uint32_t finds; /* scripts with that prey that were shrunk */
    uint32_t lines; /* of the shortest, without its set-up */
};

/* Appends the shortest script with the worst prey to `script`, if there is any prey. No line of it
 * is skipped, and without any one or two of its lines the prey is gone. */
struct hunt_result hunt(const struct hunt_options *options, struct buf *script);

#endif
