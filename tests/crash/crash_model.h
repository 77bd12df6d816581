/*
 * crash_model.h - the workloads of crash_points.h over the model disk (lab/sim/disk.h).
 *
 * The model disk has no moments between file operations to choose from, but what leads to the same
 * ends: power losses with syncs held back, after the sync, kills, and failing writes and syncs.
 * What is left is judged as on real files, so the two can be compared.
 */
#ifndef SYNOD_TESTS_CRASH_CRASH_MODEL_H
#define SYNOD_TESTS_CRASH_CRASH_MODEL_H

#include "tests/crash/crash_points.h"

/*
 * Runs a workload with each crash of its last operation, each with disks of the seeds
 * [seed, seed + seeds). Rows and device of the target are not used. Gives outcomes as crash_explore
 * does. Does nothing when the tally is red.
 */
uint32_t crash_model_explore(const struct crash_target *target, const struct crash_workload *w,
                             uint64_t seed, uint32_t seeds, struct crash_tally *tally);

#endif
