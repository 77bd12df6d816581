/*
 * call_log.c - see call_log.h.
 */
#include "lab/run/call_log.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "lab/support/stats.h"

enum { CAPACITY_FIRST = 1024, CALLS_MAX = INT32_MAX };

void call_log_release(struct call_log *log)
{
    free(log->calls);
    *log = (struct call_log) {0};
}

void call_log_add(struct call_log *log, const struct logged_call *call)
{
    ASSERT(call->client < SCENARIO_CLIENTS_MAX);
    ASSERT(log->count < CALLS_MAX);
    ASSERT(log->count == 0 || log->calls[log->count - 1].start_us <= call->start_us);
    if (log->count == log->capacity) {
        log->capacity = log->capacity == 0 ? CAPACITY_FIRST : 2 * log->capacity;
        log->calls = xrealloc(log->calls, log->capacity * sizeof *log->calls);
    }
    log->calls[log->count++] = *call;
    log->newest[call->client] = log->count;
}

struct logged_call *call_log_newest(struct call_log *log, uint32_t client)
{
    ASSERT(client < SCENARIO_CLIENTS_MAX);
    ASSERT(log->newest[client] > 0);
    return &log->calls[log->newest[client] - 1];
}

static int by_end(const void *left, const void *right)
{
    const struct logged_call *a = left;
    const struct logged_call *b = right;
    if (a->end_us != b->end_us) {
        return a->end_us < b->end_us ? -1 : 1;
    }
    if (a->start_us != b->start_us) {
        return a->start_us < b->start_us ? -1 : 1;
    }
    return (int) a->client - (int) b->client;
}

void calls_sort_by_end(struct logged_call *calls, size_t count)
{
    qsort(calls, count, sizeof *calls, by_end);
}

static bool is_selected(const struct call_filter *filter, const struct logged_call *call)
{
    return call->start_us >= filter->from_us && call->start_us <= filter->to_us &&
           (filter->kinds == 0 || (filter->kinds >> call->kind & 1) != 0) &&
           (filter->accepts == NULL || filter->accepts(filter->ctx, call));
}

double *call_log_latencies(const struct call_log *log, const struct call_filter *filter,
                           size_t *ret_count)
{
    double *latencies = xcalloc(log->count + 1, sizeof *latencies);
    size_t count = 0;
    for (size_t i = 0; i < log->count; i++) {
        const struct logged_call *call = &log->calls[i];
        bool waited = call_is_answered(call) || call->outcome == CALL_TIMED_OUT;
        if (waited && !call->repeated && is_selected(filter, call)) {
            latencies[count++] = (double) (call->end_us - call->start_us);
        }
    }
    double *sorted = stats_sorted(latencies, count, ret_count);
    free(latencies);
    return sorted;
}
