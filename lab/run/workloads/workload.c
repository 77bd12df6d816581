/*
 * workload.c - see workload.h.
 */
#include "lab/run/workloads/workload.h"

#include "base/assert.h"
#include "proto/refusal.h"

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

const char *run_error_name(const struct run *r, int err)
{
    return err == ERR_NO_LEADER && !engine_has_leader(run_engine(r)) ? "no majority"
                                                                     : err_name(err);
}

const char *run_refusal_cause(const struct run *r, int err, const char *text)
{
    switch (err) {
    case ERR_NOT_BEGUN:
        return "the cluster was not bootstrapped yet";
    case ERR_UNREACHABLE:
        return "the node was down, or did not take the call";
    case ERR_TIMEOUT: /* A write without an answer has an unknown outcome instead. */
        return "a read got no answer in time";
    case ERR_NO_LEADER: /* Real processes give this code to any passing refusal. */
        if (text != NULL && text[0] != '\0' && !refusal_begins(text, REFUSAL_NO_LEADER)) {
            return "the node was busy or unavailable";
        }
        return engine_has_leader(run_engine(r)) ? "the node had no leader"
                                                : "the node could not reach a majority";
    default:
        return err_text(err);
    }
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
