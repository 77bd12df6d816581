/*
 * verify_workloads.h - the watchers and lease holders for a store that somebody else runs.
 */
#ifndef SYNOD_LAB_VERIFY_VERIFY_WORKLOADS_H
#define SYNOD_LAB_VERIFY_VERIFY_WORKLOADS_H

#include "lab/run/run.h"

/* How much of an unmanaged store's history a run has seen. Sets have the bit 1 << (node - 1). */
struct run_coverage {
    bool read_back; /* Every key was read at the end. */
    bool revoked;   /* The revoke of a lease was answered. */
    struct ledger_totals totals;
    uint64_t resumes;   /* This many watches have delivered events after they were resumed. */
    uint32_t unwatched; /* These nodes have delivered no event. */
    uint32_t behind;    /* These nodes have delivered events, but not the last ones. */
    uint32_t compacted; /* A compaction has hidden events from the watches of these nodes. */
};

struct workload *verify_watches_new(struct run *r);

/* Fills in what the watches have seen so far. */
void verify_watches_cover(const struct workload *w, struct run_coverage *coverage);

/* The holders borrow `coverage`, and note there that a revoke was answered. */
struct workload *verify_leases_new(struct run *r, struct run_coverage *coverage);

#endif
