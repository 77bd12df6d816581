/*
 * run_outage.h - when the cluster of a run certainly had no quorum, and how long it was certainly
 * well. The checks of leases need both (K11, K12).
 *
 * It judges by which nodes run and which links are cut, never by what a node believes. Faults that
 * blur this picture, such as a clock that stops or a link that holds messages back, end the
 * judging for the rest of the run.
 */
#ifndef SYNOD_LAB_RUN_RUN_OUTAGE_H
#define SYNOD_LAB_RUN_RUN_OUTAGE_H

#include <stdbool.h>
#include <stdint.h>

struct run;

struct run_outages {
    bool no_quorum;         /* no node can hear a majority of the voters */
    uint64_t since_us;      /* when no_quorum became true */
    bool links_degraded;    /* a link has been made slow or lossy at some time */
    bool well;              /* all nodes run, and no link is broken */
    uint64_t well_since_us; /* when `well` became true */
    uint64_t well_total_us; /* run_well_us, as of the last time that `well` became false */
};

/* Call this whenever a node has started or stopped, or a link has changed. At the end of an outage
 * that all nodes must have noticed, it calls run_holders_spare. */
void run_outages_update(struct run *r);

/* Returns how long the cluster has been well in all, without the time that each recovery may take.
 * Returns 0 once the run has had a fault other than a cut link. */
uint64_t run_well_us(const struct run *r);

#endif
