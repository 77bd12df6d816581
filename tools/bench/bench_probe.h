/*
 * bench_probe.h - finds the nodes that can serve a load, where the user has not named any.
 */
#ifndef SYNOD_TOOLS_BENCH_BENCH_PROBE_H
#define SYNOD_TOOLS_BENCH_BENCH_PROBE_H

#include "tools/bench/bench_load.h"

/* Returns a bit for each endpoint that answers a read within the timeout, and at most two seconds
 * after the first one. It reports no errors, because the load will meet them again. */
uint32_t bench_probe(const struct bench_options *options);

#endif
