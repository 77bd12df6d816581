/*
 * measure_site.h - what the clients of each site saw in one run (scenario/site.h).
 *
 * As in measure.h, the numbers are those of single calls between the warm-up and the end of the
 * faults. A latency includes the round trip between the client and the node that it called.
 */
#ifndef SYNOD_LAB_RUN_MEASURE_SITE_H
#define SYNOD_LAB_RUN_MEASURE_SITE_H

#include "base/assert.h"
#include "lab/run/record.h"

/* X(name, word, title, unit), as in MEASURE_MAP of measure.h. */
#define SITE_MEASURE_MAP(X)                                                                        \
    X(WRITE_P50, "write_p50_us", "writes p50", TIME)                                               \
    X(WRITE_P99, "write_p99_us", "writes p99", TIME)                                               \
    X(READ_P50, "read_p50_us", "reads p50", TIME)                                                  \
    X(READ_P99, "read_p99_us", "reads p99", TIME)                                                  \
    X(ANSWERED, "answered_calls", "calls answered", COUNT)                                         \
    X(UNANSWERED, "unanswered_calls", "calls without an answer", COUNT)

enum site_measure {
#define X(name, ...) SITE_##name,
    SITE_MEASURE_MAP(X)
#undef X
        SITE_MEASURES,
    SITE_VALUES = SCENARIO_SITES_MAX * SITE_MEASURES,
};

/* The same map once for each site, which is the order of the values. */
#define SITE_PAIR_MAP(X) SITE_MEASURE_MAP(X) SITE_MEASURE_MAP(X)
#define SITE_VALUES_MAP(X) SITE_PAIR_MAP(X) SITE_PAIR_MAP(X) SITE_PAIR_MAP(X) SITE_PAIR_MAP(X)
STATIC_ASSERT(SCENARIO_SITES_MAX == 8, "SITE_VALUES_MAP has four pairs of sites");

/* Sets ret_values[site * SITE_MEASURES + measure]. A site without clients gets NAN, and so does a
 * latency of which there was no call. */
void measure_sites(const struct record *r, double ret_values[SITE_VALUES]);

#endif
