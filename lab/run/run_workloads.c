/*
 * run_workloads.c - the list of workloads, and the loops over them.
 */
#include <stdlib.h>

#include "base/assert.h"
#include "lab/run/run_internal.h"

/* The order is that of their turns, so changing it changes every trace. */
static struct workload *(*const WORKLOADS[])(struct run *r) = {
    operators_new,  key_clients_new, watch_streams_new, lease_holders_new,
    auth_users_new, probes_new,      health_probes_new,
};

/* Loops over the workloads that have this function. */
#define FOR_WORKLOADS(w, r, function)                                                              \
    for (struct workload **next = director_of(r)->workloads, *(w); ((w) = *next) != NULL; next++)  \
        if ((w)->ops->function != NULL)

void run_take_workload(struct run *r, struct workload *w)
{
    struct workload **workloads = director_of(r)->workloads;
    uint32_t count = 0;
    while (workloads[count] != NULL) {
        count++;
    }
    ASSERT(count < WORKLOADS_MAX);
    workloads[count] = w;
}

void run_workloads_create(struct run *r)
{
    for (size_t i = 0; i < ARRAY_SIZE(WORKLOADS); i++) {
        run_take_workload(r, WORKLOADS[i](r));
    }
}

void run_workloads_release(struct run *r)
{
    FOR_WORKLOADS(w, r, release) {
        w->ops->release(w);
    }
    for (size_t i = 0; i < WORKLOADS_MAX; i++) {
        free(director_of(r)->workloads[i]);
    }
}

uint64_t run_workloads_due(const struct run *r)
{
    uint64_t due_us = UINT64_MAX;
    FOR_WORKLOADS(w, r, due) {
        due_us = u64_min(due_us, w->ops->due(w));
    }
    return due_us;
}

void run_workloads_turn(struct run *r, uint64_t now)
{
    FOR_WORKLOADS(w, r, turn) {
        w->ops->turn(w, now);
    }
}

void run_answered(struct run *r, uint32_t client, const struct run_answer *answer)
{
    FOR_WORKLOADS(w, r, answered) {
        if (client - w->ops->first_client < w->ops->clients_max) {
            w->ops->answered(w, client - w->ops->first_client, answer);
        }
    }
}

void run_watched(struct run *r, uint32_t stream, const struct Api__WatchResponse *response,
                 int refusal)
{
    FOR_WORKLOADS(w, r, watched) {
        w->ops->watched(w, stream, response, refusal);
    }
}

void run_stream_ended(struct run *r, uint32_t stream)
{
    FOR_WORKLOADS(w, r, stream_ended) {
        w->ops->stream_ended(w, stream);
    }
}

bool run_workloads_step(struct run *r, uint32_t node, const struct scenario_step *step)
{
    FOR_WORKLOADS(w, r, step) {
        if (w->ops->step(w, node, step)) {
            return true;
        }
    }
    return false;
}

void run_workloads_phase_begins(struct run *r)
{
    FOR_WORKLOADS(w, r, phase_begins) {
        w->ops->phase_begins(w);
    }
}

void run_workloads_phase_ends(struct run *r)
{
    FOR_WORKLOADS(w, r, phase_ends) {
        w->ops->phase_ends(w);
    }
}

const char *run_workloads_busy(const struct run *r)
{
    FOR_WORKLOADS(w, r, busy) {
        if (w->ops->busy(w)) {
            return w->ops->name;
        }
    }
    return NULL;
}

bool run_workloads_drained(struct run *r, bool late)
{
    FOR_WORKLOADS(w, r, drained) {
        if (!w->ops->drained(w, late)) {
            return false;
        }
    }
    return true;
}
