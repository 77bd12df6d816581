/*
 * swarm.h - a scenario from a seed: swarm testing (Groce et al., ISSTA 2012), and the fault atlas.
 *
 * Each seed draws which faults it uses at all and how hard, so that some runs have one kind
 * of fault only, and some none; parameters of nodes, network, disks and workload are drawn as well.
 *
 * The atlas keeps damage within what the cluster must survive, so that any loss is a bug: nodes
 * that lose data for good (wiped, flipped, lost file, old image) are at most a minority over the
 * whole run; everything else may hit all nodes at once. `beyond` draws damage to more than a
 * minority: then the cluster may stop answering, but must not answer wrongly.
 */
#ifndef SYNOD_LAB_SCENARIO_SWARM_H
#define SYNOD_LAB_SCENARIO_SWARM_H

#include "lab/scenario/scenario.h"

/* A forwarded write expires after this many election timeouts. The lab may not include the
 * replica's FORWARD_TIMEOUTS, so a test keeps the two equal. */
enum { SWARM_FORWARD_TIMEOUTS = 8 };

struct swarm_options {
    uint32_t nodes; /* 0: drawn, 1..7 */
    int mode;       /* enum scenario_mode; -1: drawn */
    bool beyond;
    bool clock_faults; /* Even an engine that trusts clocks gets them. */
};

/* Deterministic in all arguments. The result passes scenario_check; release it. */
void swarm_scenario(const struct engine_ops *engine, uint64_t seed,
                    const struct swarm_options *options, struct scenario *ret_scenario);

#endif
