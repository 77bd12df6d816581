/*
 * call_measures.c - see call_measures.h.
 */
#include "lab/run/call_measures.h"

#include <math.h>
#include <stdlib.h>

#include "base/mem.h"
#include "lab/run/measure.h"
#include "lab/scenario/timing/timing.h"
#include "lab/support/stats.h"

/* Failed calls also count for this many election timeouts after a fault. */
enum { AFTERMATH_ELECTIONS = 3 };

struct pause call_measures_pause(const struct record *r)
{
    const uint64_t end_us = record_end_us(r);
    size_t count;
    struct logged_call *writes = record_served_writes(r, &count);
    /* Of the writes that were answered so far, the newest was first called then. */
    uint64_t newest_us = u64_min(record_begin_us(r), end_us);
    uint64_t longest_us = 0;
    for (size_t i = 0; i < count && writes[i].end_us <= end_us; i++) {
        if (call_first_us(&writes[i]) > newest_us) {
            longest_us = u64_max(longest_us, writes[i].end_us - newest_us);
            newest_us = call_first_us(&writes[i]);
        }
    }
    free(writes);
    return (struct pause) {u64_max(longest_us, end_us - newest_us), newest_us};
}

/* Counts by the time of the answer, because the final healing answers calls after the end. */
static double throughput(const struct record *r)
{
    const uint64_t begin_us = record_begin_us(r);
    const uint64_t end_us = record_end_us(r);
    double count = 0;
    for (const struct logged_call *c = r->calls.calls; c < r->calls.calls + r->calls.count; c++) {
        count += call_is_answered(c) && !c->retried && c->end_us >= begin_us && c->end_us <= end_us;
    }
    return end_us > begin_us ? count * 1e6 / (double) (end_us - begin_us) : NAN;
}

enum window {
    WINDOW_NONE,
    WINDOW_FAULT, /* In a run without faults, this is the whole measurement. */
    WINDOW_AFTERMATH,
    WINDOWS,
};

static enum window window_of(const struct record *r, const struct logged_call *call)
{
    if (call->start_us >= record_end_us(r)) {
        return WINDOW_NONE;
    }
    if (r->faults.count == 0) {
        return call->start_us >= record_begin_us(r) ? WINDOW_FAULT : WINDOW_NONE;
    }
    const struct fault_span *span = fault_log_find(&r->faults, call->start_us);
    if (span == NULL) {
        return WINDOW_NONE;
    }
    if (call->start_us < span->to_us) {
        return WINDOW_FAULT;
    }
    const uint64_t aftermath_us = AFTERMATH_ELECTIONS * timing_of(r->scenario).election_us;
    return call->start_us - span->to_us < aftermath_us ? WINDOW_AFTERMATH : WINDOW_NONE;
}

/* A call at a node without a majority says only where its client was. */
static bool counts(const struct logged_call *call)
{
    const bool has_result = call_is_answered(call) || (call_has_failed(call) && !call->expired);
    return has_result && call->had_majority && !call->local;
}

/* Returns the larger share of the two windows. In one pool, the calls of an engine that is fast in
 * one window would dilute its failures in the other. */
static double failed_percent(const struct record *r)
{
    double counted[WINDOWS] = {0};
    double failed[WINDOWS] = {0};
    for (const struct logged_call *c = r->calls.calls; c < r->calls.calls + r->calls.count; c++) {
        if (counts(c)) {
            const enum window window = window_of(r, c);
            counted[window]++;
            failed[window] += call_has_failed(c);
        }
    }
    double percent = NAN;
    for (enum window window = WINDOW_FAULT; window < WINDOWS; window++) {
        if (counted[window] > 0) {
            percent = fmax(percent, 100 * failed[window] / counted[window]);
        }
    }
    return percent;
}

static double finite_quantile(const double *sorted, size_t count, double share)
{
    const double value = stats_quantile(sorted, count, share);
    return isfinite(value) ? value : NAN;
}

/* `kinds` has a bit for each enum scenario_op_kind. A local read needs no majority, so its latency
 * counts at any node. */
static void find_latencies(const struct record *r, uint32_t kinds, double *ret_p50_us,
                           double *ret_p99_us)
{
    double *latencies_us = xcalloc(r->calls.count + 1, sizeof *latencies_us);
    size_t count = 0;
    for (const struct logged_call *c = r->calls.calls; c < r->calls.calls + r->calls.count; c++) {
        const bool is_wanted = (kinds >> c->kind & 1) != 0 && !c->repeated;
        const bool has_latency = counts(c) || (c->local && call_is_answered(c));
        if (is_wanted && has_latency && window_of(r, c) == WINDOW_FAULT) {
            latencies_us[count++] =
                call_has_failed(c) ? INFINITY : (double) (c->end_us - c->start_us);
        }
    }
    double *sorted = stats_sorted(latencies_us, count, &count);
    *ret_p50_us = finite_quantile(sorted, count, 0.5);
    *ret_p99_us = finite_quantile(sorted, count, 0.99);
    free(sorted);
    free(latencies_us);
}

void call_measures_fill(const struct record *r, double *values)
{
    values[MEASURE_THROUGHPUT] = throughput(r);
    values[MEASURE_MAJORITY_FAILED] = failed_percent(r);
    find_latencies(r, 1U << SCENARIO_OP_PUT, &values[MEASURE_MAJORITY_PUT],
                   &values[MEASURE_MAJORITY_PUT_P99]);
    find_latencies(r, 1U << SCENARIO_OP_GET, &values[MEASURE_MAJORITY_GET],
                   &values[MEASURE_MAJORITY_GET_P99]);
    find_latencies(r, UINT32_MAX, &values[MEASURE_MAJORITY_CALL],
                   &values[MEASURE_MAJORITY_CALL_P99]);
}
