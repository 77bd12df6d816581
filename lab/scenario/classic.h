/*
 * classic.h - runs a script without the extensions that Synod's engines can turn off.
 */
#ifndef SYNOD_LAB_SCENARIO_CLASSIC_H
#define SYNOD_LAB_SCENARIO_CLASSIC_H

#include "lab/scenario/scenario.h"

#define CLASSIC_TEXT                                                                               \
    "Pre-vote, check-quorum, quorum-connected elections, the early election after a kill, "        \
    "avoiding a slow node and reserved promises are off, unless a series varies them. Batching, "  \
    "pipelining, forwarding to the leader, reads without a log entry and the other timing rules "  \
    "of Basic Paxos stay on."

/* Turns off the extensions that the scenario's series does not vary, and lists in `overruled` those
 * that the script has turned on. Drops most requirements, since they may depend on the extensions.
 * Everything heals at the end, so that even a cluster that was down is read back and checked. */
void scenario_make_classic(struct scenario *s);

#endif
