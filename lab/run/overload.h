/*
 * overload.h - tells whether real nodes were too slow for their load before any fault, as they are
 * on a busy machine. The numbers of such a run describe the machine instead of the engine.
 *
 * A busy machine either slows most calls a little, or stalls a few for long. Both limits grow with
 * the fastest write, which allows for a slow disk and for the delays that the script asks for.
 */
#ifndef SYNOD_LAB_RUN_OVERLOAD_H
#define SYNOD_LAB_RUN_OVERLOAD_H

#include "lab/run/record.h"

/* Judges the calls between the first answered write and `fault_us`. It is false for clients that
 * never pause, because they are meant to saturate the nodes, and for a script that has sites or
 * breaks something before its warm-up ends. */
bool overload_seen(const struct record *r, uint64_t fault_us);

#endif
