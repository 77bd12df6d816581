/* sim_health.c - see sim_health.h. */
#include "lab/sim/sim_health.h"

#include <inttypes.h>

#include "base/mem.h"
#include "kv/api/api.h"
#include "lab/sim/sim_internal.h"

enum {
    STUCK_TIMEOUTS = 6,
    NOTICE_ROUNDS = 6, /* of gossip, for the node to see a change and for the check to see that */
};

/* Whether any message so far may have been lost or held up. */
static bool network_troubled(const struct sim *sim)
{
    static const enum run_counter troubles[] = {COUNT_DROPPED,    COUNT_CUT_OFF, COUNT_BROKEN_OFF,
                                                COUNT_OVERFLOWED, COUNT_CLOGGED, COUNT_REORDERED};
    uint64_t count = 0;
    for (size_t i = 0; i < ARRAY_SIZE(troubles); i++) {
        count += sim->result->counts[troubles[i]];
    }
    for (uint32_t i = 0; i < sim->scenario->steps_count; i++) {
        const struct scenario_step *step = &sim->scenario->steps[i];
        count += step->kind == STEP_QUALITY && step->at_us <= sim->now_us &&
                 step->delay.max > sim->scenario->options[OPTION_ELECTION];
    }
    return count > 0;
}

static void observe(const struct sim *sim, const struct node *n,
                    const struct replica_status *status, struct health_record *h)
{
    const struct state *state = replica_state(n->replica);
    bool advancing = state_paused_command(state) != 0 && state_work_done(state) != h->work;
    if (advancing) {
        h->applied_us = sim->now_us;
    }
    /* A write that was open at the last check is still open if more are than have come since. */
    if (status->writes_pending <= status->writes - h->writes) {
        h->waiting_us = sim->now_us;
    }
    if (status->call_bytes != 0 || status->writes != h->writes) {
        h->writing_us = sim->now_us;
    }
    h->checked_us = sim->now_us;
    h->work = state_work_done(state);
    h->writes = status->writes;
}

void sim_health_check(struct sim *sim, const struct node *n)
{
    const struct scenario *s = sim->scenario;
    const uint64_t *o = s->options;
    struct health_record *h = &sim->health.nodes[n->number];
    if (h->life != n->life) {
        *h = (struct health_record) {.life = n->life, .waiting_us = sim->now_us};
    }
    /* A node may install a snapshot and drop it again between two checks, so every turn counts. */
    const uint64_t applied = state_applied(replica_state(n->replica));
    if (applied != h->applied) {
        h->applied = applied;
        h->applied_us = sim->now_us;
    }
    if (n->time_troubled || sim->now_us < h->checked_us + o[OPTION_GOSSIP]) {
        return;
    }
    struct replica_status status;
    replica_status(n->replica, &status);
    observe(sim, n, &status, h);

    uint64_t notice_us = NOTICE_ROUNDS * o[OPTION_GOSSIP];
    uint64_t disk_us =
        n->disk_troubled ? o[OPTION_DISK_STUCK] : 4 * (s->log_disk.max + s->state_disk.max);
    uint64_t limit_us = (STUCK_TIMEOUTS + 2) * o[OPTION_ELECTION] + 4 * disk_us + notice_us;
    uint64_t still_us =
        sim->now_us - u64_max(u64_max(h->applied_us, h->waiting_us), sim->health.fragment_us);
    if (still_us > limit_us && status.stuck_us == 0) {
        run_fail(sim->run, "H1", "node %u does not report writes that are stuck for %" PRIu64 " ms",
                 n->number, still_us / 1000);
    }
    /* The status is that of the last round of gossip, so it may not know of the latest progress. */
    bool moved = h->noticed_us + status.stuck_us > sim->now_us + notice_us;
    bool idle = h->noticed_us > h->writing_us + notice_us; /* it has no write to lose */
    if (status.stuck_us != 0 && moved && (idle || !network_troubled(sim))) {
        run_fail(sim->run, "H2", "node %u reports stuck writes, although it applies entries",
                 n->number);
    }
    h->noticed_us = h->previous_us;
    h->previous_us = h->applied_us;
}

const char *sim_health_finding(struct world *w, uint32_t node)
{
    const struct replica *r = ((struct sim *) w)->nodes[node].replica;
    if (r == NULL) {
        return NULL; /* it has not joined yet */
    }
    struct replica_status status;
    replica_status(r, &status);
    const char *finding = api_replica_unhealthy(r, false); /* being a learner is no fault */
    return finding != NULL || status.caught_up ? finding : "this node is still catching up";
}
