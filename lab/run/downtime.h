/*
 * downtime.h - the gaps between answered writes, and which of them are down-time.
 *
 * The cluster is down while it answers no write, and calls are overdue at a majority of the nodes
 * in use. A slow or cut-off minority is therefore not downtime, however rarely the others are
 * asked. Such a gap counts from the first write that was tried in it.
 *
 *   - A call is overdue once it has gone without an answer for DOWNTIME_FACTOR times the latency of
 *     the cluster, and at least a heartbeat interval. That latency is the fastest of the
 *     DOWNTIME_NEIGHBOURS writes before the gap, or of those after it, whichever is slower.
 *   - The nodes in use got one of the DOWNTIME_RECENT calls before the gap, or a call in it.
 *   - If the script has no faults, or fewer clients than a majority, it is enough that every
 *     client is overdue. Busy clients soon all wait at a proposer that starves.
 *
 * In a run without writes, linearizable reads take their place.
 */
#ifndef SYNOD_LAB_RUN_DOWNTIME_H
#define SYNOD_LAB_RUN_DOWNTIME_H

#include "lab/run/record.h"

enum { DOWNTIME_FACTOR = 3, DOWNTIME_NEIGHBOURS = 8, DOWNTIME_RECENT = 64 };

struct gap {
    uint64_t from_us;
    uint64_t to_us;
    uint64_t down_us; /* how much of it is down-time */
};

/* Returns the gaps from the end of the warm-up to record_end_us, in their order; the caller frees
 * them. The wait for the first answer of a run counts only from scenario_start_us on. */
struct gap *downtime_gaps(const struct record *r, size_t *ret_count);

#endif
