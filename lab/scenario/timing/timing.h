/*
 * timing.h - the times from which the harness derives its faults, load, probes and measures.
 *
 * They follow the nodes' options, unless the script has a `timing` line. That line lets two
 * settings be measured alike. A check of the nodes' own deadlines reads the options instead.
 */
#ifndef SYNOD_LAB_SCENARIO_TIMING_TIMING_H
#define SYNOD_LAB_SCENARIO_TIMING_TIMING_H

#include "lab/scenario/scenario.h"

/* Returns the longest of the options that make a node wait during an election. */
uint64_t timing_longest_option_us(const struct scenario *s);

/* Returns the `timing` line, with values from the options for what it leaves out. */
struct scenario_timing timing_of(const struct scenario *s);

/* Adds a `timing` line with the values of timing_of, without a newline. */
void timing_print(const struct scenario *s, struct buf *out);

#endif
