/*
 * random_minority.h - an opening that leaves a run with diverged logs and without a majority.
 *
 * Independent faults seldom get there, because the next leader repairs the logs within a few steps.
 * Here, several leaders in a row fail before their values leave, and the last one reaches only some
 * of the nodes (Raft figure 8). Then the network falls apart, and a node that was left behind hears
 * only a failed leader. The values from there are held back until it meets a third node, and arrive
 * just after its log has changed.
 */
#ifndef SYNOD_LAB_RANDOM_RANDOM_MINORITY_H
#define SYNOD_LAB_RANDOM_RANDOM_MINORITY_H

#include "lab/random/random_clients.h"

/* Plays the opening in a world that has just started, and leaves its links broken. */
void random_minority_play(struct random_world *w, struct random_clients *clients);

#endif
