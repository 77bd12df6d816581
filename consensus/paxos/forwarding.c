/* forwarding.c - see forwarding.h. */
#include "consensus/paxos/forwarding.h"

void forwarding_hear(struct forwarding *f, const struct engine *e, const struct message *m)
{
    pace_hear(&f->pace, e, m);
    if (m->type == MSG_PAXOS_HEARTBEAT) {
        reach_note(&f->reach, e, m);
    }
}

bool forwarding_connected(const struct forwarding *f, const struct engine *e)
{
    return !e->options.quorum_connected || reach_quorum(&f->reach, e) ||
           e->now_us - e->heard_start_us < e->options.election_us;
}

uint32_t forwarding_relay(const struct forwarding *f, const struct engine *e)
{
    return forwarding_connected(f, e) ? 0 : reach_proxy(&f->reach, e);
}

uint32_t forwarding_proposer(const struct forwarding *f, const struct engine *e)
{
    if (f->pace.proxy != 0) {
        return f->pace.proxy;
    }
    return forwarding_connected(f, e) ? e->options.self : reach_proxy(&f->reach, e);
}
