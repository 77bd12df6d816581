/*
 * run_stall.c - see run_stall.h.
 */
#include "lab/run/run_stall.h"

#include "base/mem.h"
#include "lab/run/run_internal.h"

/* Returns from when `from` is a working voter whose messages reach `to`, or UINT64_MAX. */
static uint64_t reaches_us(const struct run *r, uint32_t from, uint32_t to)
{
    const struct link_state *link = &r->links[from][to];
    if (!r->nodes[from].up || !run_is_member(r, from) || !run_votes(run_member(r, from)) ||
        link->cut) {
        return UINT64_MAX;
    }
    return u64_max(r->stall.frozen_until_us[from], link->clog_until_us);
}

/* Returns from when `hub` can exchange messages with a majority of the voters, or UINT64_MAX. */
static uint64_t majority_us(const struct run *r, uint32_t hub)
{
    uint64_t sorted_us[SCENARIO_NODES_MAX] = {UINT64_MAX};
    uint32_t voters = 0;
    for (uint32_t node = 1; node <= r->scenario->nodes; node++) {
        if (run_votes(run_member(r, node))) {
            uint64_t at_us = u64_max(reaches_us(r, hub, node), reaches_us(r, node, hub));
            uint32_t i = voters++;
            for (; i > 0 && sorted_us[i - 1] > at_us; i--) {
                sorted_us[i] = sorted_us[i - 1];
            }
            sorted_us[i] = at_us;
        }
    }
    return sorted_us[voters / 2];
}

void run_stall_update(struct run *r)
{
    struct run_stall *s = &r->stall;
    uint64_t now_us = u64_min(run_now(r), r->length_us);
    if (r->write_us != 0 && s->quorum_us < now_us) {
        s->lasted_us += now_us - s->quorum_us;
        r->result->stall_us = u64_max(r->result->stall_us, s->lasted_us);
    }
    s->quorum_us = UINT64_MAX;
    for (uint32_t hub = 1; hub <= r->scenario->nodes && s->quorum_us > now_us; hub++) {
        s->quorum_us = u64_min(s->quorum_us, u64_max(majority_us(r, hub), now_us));
    }
}

void run_stall_fault(struct run *r, uint32_t node, const struct scenario_step *step)
{
    if (step->kind == STEP_PAUSE || step->kind == STEP_DISK_HANG || step->kind == STEP_STATE_HANG) {
        uint64_t *until_us = &r->stall.frozen_until_us[node];
        *until_us = u64_max(*until_us, run_now(r) + step->for_us);
    }
}

void run_stall_end(struct run *r)
{
    run_stall_update(r);
    r->stall.lasted_us = 0;
}
