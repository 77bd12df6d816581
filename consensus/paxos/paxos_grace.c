/* paxos_grace.c - see paxos_grace.h. */
#include "consensus/paxos/paxos_grace.h"

#include "base/mem.h"

enum { GRACE_PAYLOADS_MAX = 3 }; /* what is on the link already, the promise, and the accept */

void grace_observe(struct grace *g, const struct engine *e, uint64_t last)
{
    uint64_t index = log_commit(e->log) + 1;
    const struct slot *s = log_slot(e->log, index);
    uint64_t ballot = s == NULL ? 0 : u64_max(s->promised, s->epoch);
    if (index > g->last || last == 0) {
        *g = (struct grace) {.last = last, .since_us = e->now_us};
    }
    if (index != g->index || ballot != g->ballot) {
        uint64_t most_us = GRACE_PAYLOADS_MAX * engine_payload_timeout(e);
        g->index = index;
        g->ballot = ballot;
        g->until_us = e->now_us + u64_min(e->now_us - g->since_us, most_us);
    }
}

int grace_holder(const struct grace *g, const struct engine *e)
{
    bool has_time = g->heavy && e->now_us < g->until_us;
    return has_time ? membership_rank(&e->options.members, ballot_node(g->ballot)) : -1;
}
