/*
 * record.h - what is kept of one run, of either world, to be measured: events, the clients'
 * history and calls, the result.
 *
 * Events are those that measure.h and course.h look at. SEND is counted as messages and rounds
 * (below), and kept only for the first chunk of a snapshot. APPLY is kept only if a returning node
 * has caught up with it, and its `ctx` is then the time of the return.
 *
 * A round is a request that a proposer sends to its peers and needs a quorum of answers to before
 * it can go on: prepare, accept, append with entries. The same request sent to several peers, or
 * again, is one round. Rounds per commit are the round trips of the papers.
 */
#ifndef SYNOD_LAB_RUN_RECORD_H
#define SYNOD_LAB_RUN_RECORD_H

#include "base/map.h"
#include "consensus/consensus.h"
#include "lab/run/call_log.h"
#include "lab/run/catch_up.h"
#include "lab/run/fault_log.h"
#include "lab/run/result.h"

enum { RECORD_EVENTS_MAX = 1 << 20 };

struct record {
    const struct scenario *scenario;
    bool real;                  /* processes instead of the simulator */
    struct trace_event *events; /* ascending by time; the first RECORD_EVENTS_MAX */
    size_t events_count;
    size_t events_capacity;
    struct history *history; /* owned */
    struct call_log calls;
    struct call_log probes;
    struct fault_log faults;
    struct catch_up catch_up;
    uint64_t snapshots[SCENARIO_NODES_MAX + 1]; /* These name the last one sent to each node. */
    uint64_t messages;   /* these two: from the warm-up to the end of the faults */
    uint64_t rounds;
    uint64_t commits;         /* slots of the log at the end of the faults */
    uint64_t warm_commits;    /* and at the end of the warm-up */
    struct map requests;      /* seen, see above */
    bool skipped;             /* it could not be run here; the result's text says why */
    struct run_result result; /* of the run; its caller fills it */
};

/* An empty record of a run of this scenario, which is borrowed. */
void record_init(struct record *r, const struct scenario *scenario, bool real);
void record_release(struct record *r);

/* Takes an event of any kind (note must be static); counts or keeps it. */
void record_event(struct record *r, const struct trace_event *event);
struct trace_sink record_sink(struct record *r); /* valid while r is */
struct run_hooks record_hooks(struct record *r); /* those that fill all of the record */

/* Returns one of the calls, or from calls.count on, one of the probes. */
static inline const struct logged_call *record_call(const struct record *r, size_t i)
{
    return i < r->calls.count ? &r->calls.calls[i] : &r->probes.calls[i - r->calls.count];
}

/* Returns the answered probes and the answered writes that show service, in the order of their end.
 * The caller frees them. */
struct logged_call *record_served_writes(const struct record *r, size_t *ret_count);

/* Returns when measurement begins: after the warm-up, and not before the clients do. */
uint64_t record_begin_us(const struct record *r);

/* Until when it is measured: the end of the faults, or when it turned red before. */
uint64_t record_end_us(const struct record *r);

#endif
