/*
 * workload.c - see workload.h.
 */
#include "lab/run/workloads/workload.h"

#include "base/assert.h"

void *workload_new(struct run *r, const struct workload_ops *ops, size_t size)
{
    struct workload *w = xcalloc(1, size);
    *w = (struct workload) {.ops = ops, .run = r};
    return w;
}

void workload_add_timer(struct workload *w, const uint64_t *wake_us)
{
    ASSERT(w->timers_count < WORKLOAD_TIMERS_MAX);
    w->timers_us[w->timers_count++] = wake_us;
}

uint64_t workload_timers_due(const struct workload *w)
{
    uint64_t due_us = UINT64_MAX;
    for (uint32_t i = 0; i < w->timers_count; i++) {
        due_us = u64_min(due_us, *w->timers_us[i]);
    }
    return due_us;
}

void workload_timers_turn(struct workload *w, uint64_t now)
{
    for (uint32_t i = 0; i < w->timers_count && !run_over(w->run); i++) {
        if (*w->timers_us[i] <= now) {
            w->ops->wake(w, i);
        }
    }
}

void workload_seed(const struct run *r, struct rng *rng, uint64_t salt, uint32_t index)
{
    rng_init(rng, r->scenario->seed ^ salt ^ (uint64_t) index << 50);
}

bool run_unavailable(int err)
{
    switch (err) {
    case ERR_NOT_BEGUN:
    case ERR_DISK_HANGS:
    case ERR_STOPPED:
    case ERR_UNREADABLE:
    case ERR_TIMEOUT:
    case ERR_NO_LEADER:
    case ERR_TOO_MANY_REQUESTS:
    case ERR_UNREACHABLE: /* the world's own: the node is down */
        return true;
    default:
        return false;
    }
}
