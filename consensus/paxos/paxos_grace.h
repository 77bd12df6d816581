/*
 * paxos_grace.h - how long the newest ballot for the lowest unfinished slot is left alone (P12).
 *
 * A phase that a rival interrupts is never measured. So if phases suddenly take longer than anybody
 * waits, all of them are interrupted, and the values in their promises fill the links ever more.
 * This rule needs no measurement: a ballot gets as much time as the slot has waited before it. The
 * time doubles with every ballot, up to a limit, and a ballot that wastes it only doubles the wait.
 * The rule applies only after a promise has carried much data, because it would slow down other
 * recoveries. Nothing safe depends on it.
 */
#ifndef SYNOD_CONSENSUS_PAXOS_PAXOS_GRACE_H
#define SYNOD_CONSENSUS_PAXOS_PAXOS_GRACE_H

#include "consensus/engine.h"

/* Starts as all zero. */
struct grace {
    uint64_t last;     /* the slots up to this one were in use */
    uint64_t since_us; /* at this time */
    uint64_t index;    /* the lowest unfinished slot */
    uint64_t ballot;   /* the highest one that this node's acceptor has seen there, or 0 */
    uint64_t until_us; /* the end of that ballot's time */
    bool heavy;        /* the owner sets it when a promise carries much data */
};

/* Call it after each change of the log, with the highest slot in use. A node that has no quorum
 * passes 0, so that the length of a partition does not count. */
void grace_observe(struct grace *g, const struct engine *e, uint64_t last);

/* Returns the rank of the proposer whose ballot still has time, or -1 if there is none. */
int grace_holder(const struct grace *g, const struct engine *e);

#endif
