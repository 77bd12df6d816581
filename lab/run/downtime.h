/*
 * downtime.h - the gaps between answered writes, and which of them are down-time.
 *
 * A gap is no down-time if nobody asked, if the cluster is merely slow, or if the clients happened
 * to ask nodes that were cut off. A gap is down-time, from the first write that was tried in it, if
 * a write was overdue:
 *
 *   - The limit is DOWNTIME_FACTOR times the latency of the cluster at that time, and at least a
 *     heartbeat interval. That latency is the fastest of the DOWNTIME_NEIGHBOURS writes before the
 *     gap, or the fastest of those after it, whichever is slower.
 *   - A write is overdue if the node that ends the gap had been asked for longer than the limit.
 *   - A write at another node is overdue after the limit and an election time-out. A refusal by
 *     another node counts only in a gap that never ends.
 *
 * In a run without writes, linearizable reads take their place.
 */
#ifndef SYNOD_LAB_RUN_DOWNTIME_H
#define SYNOD_LAB_RUN_DOWNTIME_H

#include "lab/run/record.h"

enum { DOWNTIME_FACTOR = 3, DOWNTIME_NEIGHBOURS = 8 };

struct gap {
    uint64_t from_us;
    uint64_t to_us;
    uint64_t down_us; /* how much of it is down-time */
};

/* Returns the gaps from the end of the warm-up to record_end_us, in their order; the caller frees
 * them. The wait for the first answer of a run counts only from scenario_start_us on. */
struct gap *downtime_gaps(const struct record *r, size_t *ret_count);

#endif
