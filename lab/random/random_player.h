/*
 * random_player.h - plays a tape on new nodes, under the invariant checker.
 *
 * The player leaves out each step that could not happen: the delivery of a message that was not
 * sent, or that a node would ignore as one of an earlier incarnation; the end of a write that was
 * not begun; a trim that would overtake a write. So any list of steps gives a run that the
 * contract of consensus.h allows, and a violation in it is the engine's fault.
 */
#ifndef SYNOD_LAB_RANDOM_RANDOM_PLAYER_H
#define SYNOD_LAB_RANDOM_RANDOM_PLAYER_H

#include "lab/random/random_world.h"

/* What a step gives to its node. The fields that the step's verb does not need are NULL. */
struct player_input {
    const struct random_packet *packet;
    struct value *value; /* The value that is put or withdrawn. */
    const struct configuration *configuration;
};

/* The callbacks that follow a run. Each gets trace.ctx. */
struct player_listener {
    struct trace_sink trace; /* It gets the events within the steps, up to the violation. */
    void (*step_begins)(void *ctx, const struct tape_step *step, struct player_input input);
    void (*step_ends)(void *ctx, const struct random_node *n); /* Only if the run is still green. */
    void (*run_ends)(void *ctx, const struct random_world *w);
};

struct player_options {
    /* If a step's message was not sent, it delivers another one of that type on the same link. */
    bool substitutes;
    uint32_t forbidden; /* It leaves out a delivery that implies one of these tape_fault bits. */
    const struct player_listener *listener; /* It may be NULL. */
};

/* Plays `from`, and overwrites `to` with the result and the steps that happened, up to the first
 * violation. Playing `to` repeats this run. A failed assertion counts as a violation. */
void player_play(const struct tape *from, struct player_options options, struct tape *to);

#endif
