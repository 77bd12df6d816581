/*
 * bench_show.h - what a person sees of a load: its progress, and a histogram of its latencies.
 */
#ifndef SYNOD_TOOLS_BENCH_BENCH_SHOW_H
#define SYNOD_TOOLS_BENCH_BENCH_SHOW_H

#include "tools/bench/bench_load.h"

/* Shows the progress on stderr, with the rate since `*shown`, which it then replaces. A terminal
 * gets one line that changes twice a second. Anything else gets a new line every five seconds. */
void bench_show_progress(struct bench_progress *shown, const struct bench_progress *now);

/* Takes that line off the terminal. */
void bench_show_progress_end(void);

/* Prints a bar on stdout for each step of 1, 2, 5, 10, ... microseconds. */
void bench_show_histogram(const struct histogram *h);

#endif
