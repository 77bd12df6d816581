/*
 * workload.c - see workload.h.
 */
#include "lab/run/workloads/workload.h"

void *workload_new(struct run *r, const struct workload_ops *ops, size_t size)
{
    struct workload *w = xcalloc(1, size);
    *w = (struct workload) {ops, r};
    return w;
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
