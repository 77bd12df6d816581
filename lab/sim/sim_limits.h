/*
 * sim_limits.h - gives each node limits of its own, as a rolling change of the settings does.
 *
 * With `option mixed-limits`, a node draws its limits on messages, batches, queues and the log
 * at each start. Each lies between the scenario's value and the default. Settings that
 * affect applied results stay the same everywhere.
 */
#ifndef SYNOD_LAB_SIM_SIM_LIMITS_H
#define SYNOD_LAB_SIM_SIM_LIMITS_H

#include "lab/scenario/scenario.h"

/* Fills in the scenario's options for the node whose seed is already in o->consensus. Returns how
 * many bytes each lane of that node's links may queue. */
uint64_t sim_limits_draw(const struct scenario *s, struct replica_options *o);

struct sim;
struct node;

/* Checks the limits on a node's unapplied entries (M1), at its start and after each turn. */
void sim_limits_check_backlog(struct sim *sim, struct node *n, bool starting);

#endif
