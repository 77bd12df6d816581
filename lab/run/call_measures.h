/*
 * call_measures.h - the measures of a comparison's first table: the pause, the failed calls, the
 * latencies and the throughput.
 *
 * docs/reference/measures.md defines them. They use only what `synod-sim run --calls` writes, so
 * that anybody can recompute them, as recompute.py beside it does. Keep them free of thresholds.
 */
#ifndef SYNOD_LAB_RUN_CALL_MEASURES_H
#define SYNOD_LAB_RUN_CALL_MEASURES_H

#include "lab/run/record.h"

struct pause {
    uint64_t longest_us;
    uint64_t open_from_us; /* The wait that the end of the measurement has cut off began then. */
};

/* Finds the longest time from any moment until a write or probe is answered that was first called
 * at that moment or later. */
struct pause call_measures_pause(const struct record *r);

/* Sets the throughput and the measures MEASURE_MAJORITY_* in `values`, which has one for each
 * enum measure. */
void call_measures_fill(const struct record *r, double *values);

#endif
