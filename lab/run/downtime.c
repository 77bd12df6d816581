/*
 * downtime.c - see downtime.h.
 */
#include "lab/run/downtime.h"

#include <stdlib.h>

#include "base/mem.h"

/* The calls that show whether the cluster serves, and how far the search has come in them. */
struct probes {
    const struct scenario *scenario;
    struct logged_call *tried; /* in the order of their start */
    size_t tried_count;
    struct logged_call *answered; /* in the order of their end */
    size_t answered_count;
    size_t oldest; /* all of `tried` before this one had ended when the gap began */
    size_t ending; /* the index in `answered` of the call that ends the gap */
};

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

static void collect(struct probes *p, const struct call_log *log)
{
    bool writes = false;
    for (size_t i = 0; i < log->count; i++) {
        writes = writes || log->calls[i].writes;
    }
    p->tried = xcalloc(log->count + 1, sizeof *p->tried);
    p->answered = xcalloc(log->count + 1, sizeof *p->answered);
    for (size_t i = 0; i < log->count; i++) {
        const struct logged_call *call = &log->calls[i];
        if (call->writes != writes || call->kind == SCENARIO_OP_LOCAL ||
            call->outcome == CALL_ABANDONED) {
            continue;
        }
        p->tried[p->tried_count++] = *call;
        if (call_is_answered(call)) {
            p->answered[p->answered_count++] = *call;
        }
    }
    qsort(p->answered, p->answered_count, sizeof *p->answered, by_end);
}

/* Returns the least latency of the first DOWNTIME_NEIGHBOURS answered calls, or 0 without any. */
static uint64_t fastest_us(const struct logged_call *calls, size_t count)
{
    uint64_t least_us = UINT64_MAX;
    uint32_t seen = 0;
    for (size_t i = 0; i < count && seen < DOWNTIME_NEIGHBOURS; i++) {
        if (call_is_answered(&calls[i])) {
            least_us = u64_min(least_us, calls[i].end_us - calls[i].start_us);
            seen++;
        }
    }
    return seen == 0 ? 0 : least_us;
}

/* `later` is the index in `tried` of the first call that starts after the gap. */
static uint64_t limit_us(const struct probes *p, size_t later)
{
    size_t before = (size_t) u64_min(p->ending, DOWNTIME_NEIGHBOURS);
    uint64_t latency_us = u64_max(fastest_us(p->answered + p->ending - before, before),
                                  fastest_us(p->tried + later, p->tried_count - later));
    return u64_max(DOWNTIME_FACTOR * latency_us, p->scenario->options[OPTION_HEARTBEAT]);
}

/* `node` answers the write that ends the gap; it is 0 if the gap lasts to the end of the run. */
static uint64_t down_us(struct probes *p, const struct gap *gap, uint32_t node)
{
    uint64_t tried_us = 0;   /* how long before the end of the gap the first write was tried */
    uint64_t at_node_us = 0; /* the first write at `node` */
    uint64_t waited_us = 0;  /* the first write that counts at another node */
    while (p->oldest < p->tried_count && p->tried[p->oldest].end_us <= gap->from_us) {
        p->oldest++;
    }
    size_t i = p->oldest;
    for (; i < p->tried_count && p->tried[i].start_us < gap->to_us; i++) {
        const struct logged_call *call = &p->tried[i];
        if (call->end_us <= gap->from_us) {
            continue;
        }
        uint64_t since_us = gap->to_us - u64_max(call->start_us, gap->from_us);
        tried_us = u64_max(tried_us, since_us);
        if (call->node == node) {
            at_node_us = u64_max(at_node_us, since_us);
        } else if (call->outcome != CALL_REFUSED || node == 0) {
            waited_us = u64_max(waited_us, since_us);
        }
    }
    uint64_t limit = limit_us(p, i);
    bool overdue =
        at_node_us > limit || waited_us > u64_max(limit, p->scenario->options[OPTION_ELECTION]);
    return overdue ? tried_us : 0;
}

struct gap *downtime_gaps(const struct record *r, size_t *ret_count)
{
    struct probes p = {.scenario = r->scenario};
    collect(&p, &r->calls);
    struct gap *gaps = xcalloc(p.answered_count + 1, sizeof *gaps);
    size_t count = 0;
    uint64_t end_us = record_end_us(r);
    uint64_t from_us = r->warm_up_us;
    if (p.answered_count > 0 && p.answered[0].end_us < end_us) {
        from_us = u64_max(from_us, u64_min(p.answered[0].end_us, scenario_start_us(r->scenario)));
    }
    for (; from_us < end_us; p.ending++) {
        const struct logged_call *call = &p.answered[p.ending];
        bool ends = p.ending < p.answered_count && call->end_us <= end_us;
        struct gap gap = {.from_us = from_us, .to_us = ends ? call->end_us : end_us};
        if (gap.to_us <= from_us) {
            continue;
        }
        if (gap.to_us - from_us > r->scenario->options[OPTION_HEARTBEAT]) {
            gap.down_us = down_us(&p, &gap, ends ? call->node : 0);
        }
        gaps[count++] = gap;
        from_us = gap.to_us;
    }
    free(p.tried);
    free(p.answered);
    *ret_count = count;
    return gaps;
}
