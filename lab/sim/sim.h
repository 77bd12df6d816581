/*
 * sim.h - runs a scenario: a whole cluster, its clients and its faults, in one thread and under
 * virtual time, and judges it.
 *
 *     struct run_result result;
 *     sim_execute(&scenario, NULL, &result);
 *     if (result.red) ... result.property, result.text
 *
 * The nodes are the replica, log store, engines and state machine of the product, linked from the
 * same archives as `synod`; the simulator supplies clock, network, disks and clients. A run is a
 * function of the scenario: equal scenarios give equal trace hashes (S1), in every build.
 */
#ifndef SYNOD_LAB_SIM_SIM_H
#define SYNOD_LAB_SIM_SIM_H

#include "lab/run/result.h"

/* Returns why the scenario needs real processes, or NULL if it can be simulated. */
const char *sim_refusal(const struct scenario *scenario);

/* engine must be set, scenario_check OK and sim_refusal NULL (asserted). hooks NULL: none. */
void sim_execute(const struct scenario *scenario, const struct run_hooks *hooks,
                 struct run_result *ret_result);

#endif
