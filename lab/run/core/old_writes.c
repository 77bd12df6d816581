/*
 * old_writes.c - see old_writes.h.
 */
#include "lab/run/core/old_writes.h"

#include <stdlib.h>

#include "base/mem.h"
#include "lab/support/stats.h"

static uint64_t median_us(const struct old_writes *w)
{
    size_t count;
    double *sorted = stats_sorted(w->samples_us, u64_min(w->samples, OLD_WRITES_SAMPLES), &count);
    uint64_t us = count > 0 ? (uint64_t) sorted[count / 2] : 0;
    free(sorted);
    return us;
}

static bool is_overdue(const struct old_writes *w, uint64_t now_us)
{
    uint64_t until_us = u64_min(w->answered_us, now_us);
    uint64_t due_us = u64_max(w->fault.at_us + w->latency_us, u64_min(w->fault.tried_us, until_us));
    return until_us > due_us + w->latency_us + w->heartbeat_us;
}

/* Stray answers cut an outage into a few pieces, whereas a steady trickle of them is service. */
static bool is_trickle(const struct old_writes *w, uint64_t now_us)
{
    const uint64_t until_us = u64_min(w->answered_us, now_us);
    const uint64_t silence_us = u64_max(w->silence_us, until_us - u64_min(w->heard_us, until_us));
    return w->fault.at_us + OLD_WRITES_PIECES * silence_us < until_us;
}

/* after_us is the latency after the wait, or a lower bound of it. */
static void judge(struct old_writes *w, uint64_t after_us, uint64_t now_us)
{
    w->latency_us = u64_max(w->latency_us, after_us);
    if (w->pending && is_overdue(w, now_us) && !is_trickle(w, now_us)) {
        w->up_us = u64_min(w->answered_us, now_us);
        w->samples = 0;
        w->disregard(w->ctx, w->fault.from_us, w->up_us);
    }
    w->pending = false;
}

void old_writes_conclude(struct old_writes *w, uint64_t now_us)
{
    judge(w, now_us - u64_min(w->answered_us, now_us), now_us);
}

void old_writes_fault_begins(struct old_writes *w, uint64_t from_us, uint64_t now_us)
{
    w->latest = (struct old_writes_fault) {now_us, from_us, UINT64_MAX};
    if (old_writes_await_new(w)) {
        return;
    }
    old_writes_conclude(w, now_us);
    w->pending = true;
    w->fault = w->latest;
    w->latency_us = median_us(w);
    w->answered_us = UINT64_MAX;
    w->heard_us = now_us;
    w->silence_us = 0;
}

void old_writes_tried(struct old_writes *w, uint64_t now_us)
{
    w->fault.tried_us = u64_min(w->fault.tried_us, now_us);
    w->latest.tried_us = u64_min(w->latest.tried_us, now_us);
}

void old_writes_answered(struct old_writes *w, uint64_t sent_us, uint64_t now_us)
{
    if (old_writes_await_new(w)) {
        w->silence_us = u64_max(w->silence_us, now_us - u64_min(w->heard_us, now_us));
        w->heard_us = now_us;
    }
    if (w->pending && sent_us >= w->answered_us) {
        judge(w, now_us - sent_us, now_us);
    } else if (w->pending && sent_us >= w->latest.at_us) {
        w->answered_us = u64_min(w->answered_us, now_us);
    } else if (old_writes_await_new(w) && sent_us >= w->fault.at_us && !is_overdue(w, now_us)) {
        w->fault = w->latest; /* The earlier fault was harmless. */
    }
    if (sent_us >= w->up_us) {
        w->samples_us[w->samples++ % OLD_WRITES_SAMPLES] = (double) (now_us - sent_us);
    }
}
