/*
 * fault_log.c - see fault_log.h.
 */
#include "lab/run/fault_log.h"

#include "base/assert.h"
#include "base/mem.h"

void fault_log_step(struct fault_log *log, uint64_t now_us)
{
    if (now_us < log->warm_up_us) {
        log->step_in_warm_up = true;
    } else if (!log->step_measured) {
        log->step_measured = true;
        log->first_step_us = now_us;
    }
}

void fault_log_begin(struct fault_log *log, struct fault_span span)
{
    span.to_us = u64_max(span.to_us, span.from_us);
    if (log->count > 0) {
        struct fault_span *last = &log->spans[log->count - 1];
        ASSERT(last->from_us <= span.from_us);
        if (last->from_us == span.from_us || log->count == FAULT_SPANS_MAX) {
            last->to_us = span.to_us;
            return;
        }
        last->to_us = u64_min(last->to_us, span.from_us);
    }
    log->spans = xrealloc(log->spans, (log->count + 1) * sizeof *log->spans);
    log->spans[log->count++] = span;
}

void fault_log_end(struct fault_log *log, uint64_t now_us, uint64_t end_us)
{
    if (log->count > 0 && log->spans[log->count - 1].to_us >= now_us) {
        log->spans[log->count - 1].to_us = u64_max(end_us, now_us);
    }
}

const struct fault_span *fault_log_find(const struct fault_log *log, uint64_t at_us)
{
    size_t i = log->count;
    while (i > 0 && log->spans[i - 1].from_us > at_us) {
        i--;
    }
    return i > 0 ? &log->spans[i - 1] : NULL;
}
