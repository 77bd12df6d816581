/*
 * sim_healing.c - checks when a running node gives up its log or its state, against what has really
 * happened to the disks. The times are those that docs/internals/disk-trouble.md lists.
 */
#include <inttypes.h>

#include "lab/sim/sim_internal.h"

enum {
    SECOND_US = 1000 * 1000,
    ERRNO_US = 10 * SECOND_US,    /* A read error has to last this long, */
    MOVED_US = 30 * SECOND_US,    /* and a log that may come back has to be away for this long. */
    HEAL_US = 45 * SECOND_US,     /* This covers either time, and the pause until the next read. */
    TURN_US = 60 * SECOND_US,     /* Each damaged node with a lower id may add this much. */
    HEAL_TIMEOUTS = 10,           /* The peers get this many election timeouts to answer. */
    TURN_AGE_US = SECOND_US / 10, /* A replica's time is that of its last tick. */
};

/* Whether a quorum of the other voters has lately been heard, and had no trouble with its logs.
 * The news of a trouble gets a few peer timeouts to arrive. */
static bool has_sound_quorum(const struct sim *sim, const struct node *n)
{
    const uint64_t *o = sim->scenario->options;
    const uint64_t news_us = 3 * (o[OPTION_GOSSIP] + o[OPTION_ELECTION]);
    const struct run_member *members = run_members(sim->run, replica_members(n->replica)->number);
    uint32_t voters = 0;
    uint32_t sound = 0;
    for (uint32_t i = 1; i <= sim->scenario->nodes; i++) {
        const struct sim_scrubber *other = &sim->nodes[i].scrubber;
        const bool heard = sim->now_us < n->heard_us[members[i].id] + news_us;
        const bool is_old_news = sim->now_us > other->log_reported_us + news_us;
        const bool ails = other->log_failed.min != 0 && is_old_news;
        voters += run_votes(&members[i]);
        sound += run_votes(&members[i]) && i != n->number && heard && !ails;
    }
    return sound > voters / 2;
}

void sim_healing_judge_log(struct sim *sim, const struct node *n)
{
    const uint64_t *counts = sim->result->counts;
    const bool news_may_be_old = counts[COUNT_CLOGGED] + counts[COUNT_CLOCK_STOPS] > 0;
    if (!news_may_be_old && !has_sound_quorum(sim, n)) {
        run_fail(sim->run, "D12", "node %u gives up its log without a quorum of sound logs",
                 n->number);
    }
    const struct scenario_span failed = n->scrubber.log_failed;
    const bool gone = damage_log_is_gone(replica_damage(n->replica));
    const uint64_t lasted_us = (gone ? sim_node_local(sim, n) : failed.max) - failed.min;
    if (n->rot.log != LOG_DELETED && lasted_us + TURN_AGE_US < (gone ? MOVED_US : ERRNO_US)) {
        run_fail(sim->run, "D12", "node %u gives up its log, which was %s for only %" PRIu64 " ms",
                 n->number, gone ? "away" : "unreadable", lasted_us / 1000);
    }
}

/* Damage that comes after a scrub is nobody's fault, so one clean scrub makes a source. A blocked
 * node waits for none. */
void sim_healing_judge_state(struct sim *sim, const struct node *n)
{
    struct replica_status status;
    replica_status(n->replica, &status);
    const bool blocked = n->scrubber.job_failed || status.damage.blocked;
    const bool keeps_log = status.damage.log.kind == TROUBLE_NONE;
    if ((keeps_log && status.log_first <= 1) || sim->scenario->nodes == 1) {
        return; /* The log is the source, and the start of a single node moves nothing. */
    }
    for (uint32_t i = 1; i <= sim->scenario->nodes; i++) {
        const struct sim_rot *other = &sim->nodes[i].rot;
        const bool holds = !other->stateless && other->applied + 1 >= status.log_first;
        if (i != n->number && holds && (other->verified || blocked)) {
            return;
        }
    }
    run_fail(sim->run, "D15",
             "node %u gives up its state, although no other was verified up to index %" PRIu64,
             n->number, status.log_first - 1);
}

/* Returns the stores that have a trouble, or had one when the node last looked. */
static uint8_t troubles_of(const struct node *n)
{
    const bool log = n->rot.unreadable[SCENARIO_FILE_LOG] || n->rot.log != LOG_THERE;
    const bool state = n->rot.unreadable[SCENARIO_FILE_STATE] || n->rot.present;
    return damage_bits(replica_damage(n->replica)) | (log ? DAMAGE_LOG : 0) |
           (state ? DAMAGE_STATE : 0);
}

/* Whether the trouble that the node has to heal first goes on, and gives it no reason to hold back.
 */
static bool must_heal(const struct node *n)
{
    const struct damage_status *damage = replica_damage(n->replica);
    const bool log = damage->log.kind != TROUBLE_NONE;
    switch (log ? damage->log.kind : damage->state.kind) {
    case TROUBLE_NONE:
        return false;
    case TROUBLE_UNREADABLE:
        return n->rot.unreadable[log ? SCENARIO_FILE_LOG : SCENARIO_FILE_STATE] &&
               !n->space.just_healed;
    default:
        return log ? n->rot.log != LOG_THERE : n->rot.present;
    }
}

/* Whether no link loses or delays messages, and no disk or scrub is slow. */
static bool is_calm(const struct sim *sim)
{
    const struct scenario *s = sim->scenario;
    for (uint32_t a = 1; a <= s->nodes; a++) {
        const struct node *n = &sim->nodes[a];
        if (n->factor > 1 || n->delay_us > 0 || n->scrubber.slowed) {
            return false;
        }
        for (uint32_t b = 1; b <= s->nodes; b++) {
            const struct link_state *link = &sim->links[a][b].state;
            const bool loses =
                link->cut || link->loss_permyriad != 0 || link->mtu != 0 || link->blackhole;
            const bool delays = link->clog_until_us > sim->now_us ||
                                link->delay.max > s->options[OPTION_ELECTION] / 4;
            if (loses || delays) {
                return false;
            }
        }
    }
    return sim->now_us > sim->disturbed_us + SECOND_US;
}

/* Whether the log holds the entries of two rounds of gossip. With less, a node may never hear that
 * a peer's state reaches the start of its log. Looks are a second apart. */
static bool log_outlasts_gossip(const struct sim *sim, struct node *n)
{
    struct replica_status status;
    replica_status(n->replica, &status);
    const uint64_t per_second = status.applied - u64_min(status.applied, n->scrubber.applied);
    const uint64_t needed = per_second * 2 * sim->scenario->options[OPTION_GOSSIP] / SECOND_US;
    n->scrubber.applied = status.applied;
    return status.log_first <= 1 || status.log_first + needed <= status.applied + 1;
}

/* Whether the node's data has a replacement. Counts the damaged nodes with lower ids on the way. */
static bool is_replaceable(struct sim *sim, const struct node *n, uint64_t *turns)
{
    const struct run_member *members = run_members(sim->run, sim->newest.number);
    const bool asks = sim_space_asks(sim); /* Then any damage takes a node's log away. */
    uint32_t voters = 0;
    uint32_t logs = 0;
    bool source = false;
    for (uint32_t i = 1; i <= sim->scenario->nodes; i++) {
        const struct node *other = &sim->nodes[i];
        voters += run_votes(&members[i]);
        if (other == n || other->replica == NULL || other->id != members[i].id) {
            continue;
        }
        const uint8_t troubles = troubles_of(other);
        const bool ready = sim_health_finding(&sim->world, i) == NULL;
        const bool has_log = asks ? troubles == 0 : (troubles & DAMAGE_LOG) == 0;
        *turns += other->id < n->id && troubles != 0;
        logs += ready && has_log && run_votes(&members[i]);
        source = source || (ready && troubles == 0);
    }
    struct replica_status status;
    replica_status(n->replica, &status);
    if (members[n->number].id != n->id) {
        return false;
    }
    if (status.damage.log.kind == TROUBLE_NONE && !asks) {
        return source || status.log_first <= 1;
    }
    return source && logs > voters / 2;
}

void sim_healing_judge_wait(struct sim *sim, struct node *n)
{
    struct sim_scrubber *c = &n->scrubber;
    const uint64_t now_us = sim_node_local(sim, n);
    const uint8_t damage = damage_bits(replica_damage(n->replica));
    uint64_t turns = 0;
    const bool can_tell = log_outlasts_gossip(sim, n) && is_calm(sim);
    if (damage != c->damage || !must_heal(n) || !can_tell || !is_replaceable(sim, n, &turns)) {
        c->damage = damage;
        c->replaceable_us = now_us;
        c->turns = 0;
        return;
    }
    c->turns = u64_max(c->turns, turns);
    const uint64_t answer_us = HEAL_TIMEOUTS * sim->scenario->options[OPTION_ELECTION];
    if (now_us > c->replaceable_us + HEAL_US + c->turns * TURN_US + answer_us) {
        run_fail(sim->run, "D19",
                 "node %u does not heal, although its peers could replace it for %" PRIu64 " s",
                 n->number, (now_us - c->replaceable_us) / SECOND_US);
    }
}
