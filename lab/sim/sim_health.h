/*
 * sim_health.h - checks that a node says "writes are stuck" when they are (H1), and only then (H2).
 */
#ifndef SYNOD_LAB_SIM_SIM_HEALTH_H
#define SYNOD_LAB_SIM_SIM_HEALTH_H

#include "lab/scenario/scenario.h"

struct node;
struct sim;
struct world;

struct health_record {
    uint64_t life; /* the incarnation that the other fields describe */
    uint64_t checked_us;
    uint64_t applied;
    uint64_t work;
    uint64_t applied_us;  /* when the node was last seen to apply something */
    uint64_t previous_us; /* applied_us at the last check */
    uint64_t noticed_us;  /* applied_us at the check before that */
    uint64_t writes;      /* how many writes it had taken at the last check */
    uint64_t waiting_us;  /* since when it has had open writes without a break */
    uint64_t writing_us;  /* when it was last seen with a request or batch of its own */
};

struct sim_health {
    uint64_t fragment_us; /* when a large message was last seen halfway across any link */
    struct health_record nodes[SCENARIO_NODES_MAX + 1];
};

/* Call it at the end of each turn of a node. */
void sim_health_check(struct sim *sim, const struct node *n);

/* Implements world_ops.finding. */
const char *sim_health_finding(struct world *w, uint32_t node);

#endif
