/*
 * sim_limits.h - gives each node limits of its own, as a rolling change of the settings does.
 *
 * With `option mixed-limits`, a node draws its limits on messages, batches, queues and the log
 * at each start. Each lies between the scenario's value and the default. One start in three
 * also turns reserve-promises off. Settings that affect applied results stay the same everywhere.
 *
 * With `option memory-pools`, a node has a memory plan whose limit any state exceeds, so it never
 * holds two states. A simulated state is too small to move a real plan. The node therefore draws
 * the sizes of its pools, and draws them again every few election timeouts. It raises no alarm.
 * Instead of measuring its memory, it draws the pressure on its watch streams as well.
 */
#ifndef SYNOD_LAB_SIM_SIM_LIMITS_H
#define SYNOD_LAB_SIM_SIM_LIMITS_H

#include "base/pressure.h"
#include "lab/scenario/scenario.h"

/* Fills in the scenario's options for the node whose seed is already in o->consensus. Returns how
 * many bytes each lane of that node's links may queue. */
uint64_t sim_limits_draw(const struct scenario *s, struct replica_options *o);

/* Whether a client fills a lease. The nodes then have a limit for the memory alarm, too. */
bool sim_limits_fill_a_lease(const struct scenario *s);

/* Fills in the memory plan that the node with these options has at this time. */
void sim_limits_draw_pools(const struct scenario *s, uint64_t now_us, struct replica_options *o);
/* Returns the pressure that goes with that plan. It ends with the faults. */
enum pressure sim_limits_draw_pressure(const struct scenario *s, uint64_t now_us,
                                       const struct replica_options *o);

struct sim;
struct node;

/* Checks the limits on a node's unapplied entries (M1), at its start and after each turn. */
void sim_limits_check_backlog(struct sim *sim, struct node *n, bool starting);

#endif
