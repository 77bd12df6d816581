/*
 * overload.c - see overload.h.
 */
#include "lab/run/overload.h"

#include "base/mem.h"

/* The nodes are overloaded if more than `percent` of the calls take longer than `base_us` plus
 * `factor` times the fastest write. */
static const struct limit {
    uint64_t percent, base_us, factor;
} LIMITS[] = {{50, 10000, 5}, {5, 100000, 10}};

struct calm {
    uint64_t from_us, until_us;
    uint64_t fastest_us;
};

static bool exceeds(const struct call_log *log, struct calm calm, const struct limit *limit)
{
    uint64_t limit_us = limit->base_us + (limit->factor * calm.fastest_us);
    uint64_t calls = 0;
    uint64_t slow = 0;
    for (const struct logged_call *call = log->calls; call < log->calls + log->count; call++) {
        /* The fault may have held up a call that began later than this. */
        bool before_fault = call->start_us + limit_us < calm.until_us;
        if (call->start_us >= calm.from_us && before_fault && call->outcome != CALL_ABANDONED) {
            calls++;
            slow += call->end_us - call->start_us > limit_us;
        }
    }
    return 100 * slow > limit->percent * calls;
}

bool overload_seen(const struct record *r, uint64_t fault_us)
{
    const struct scenario *s = r->scenario;
    bool saturates = s->rate == 0 && s->think.max == 0;
    bool slowed = s->sites.count > 0 || r->faults.step_in_warm_up;
    if (!r->real || saturates || slowed || r->calls.count == 0) {
        return false;
    }
    uint64_t until_us = u64_min(fault_us, record_end_us(r));
    struct calm calm = {until_us, until_us, until_us};
    for (size_t i = 0; i < r->calls.count; i++) {
        const struct logged_call *call = &r->calls.calls[i];
        if (call->writes && call_is_answered(call) && call->end_us < until_us) {
            calm.from_us = u64_min(calm.from_us, call->end_us);
            calm.fastest_us = u64_min(calm.fastest_us, call->end_us - call->start_us);
        }
    }
    return exceeds(&r->calls, calm, &LIMITS[0]) || exceeds(&r->calls, calm, &LIMITS[1]);
}
