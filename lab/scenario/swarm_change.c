/*
 * swarm_change.c - changes of the configuration and snapshots, and faults that are aimed at them.
 *
 * They come on top of all other faults of a seed. Most seeds have none, and some only renew, so
 * that each engine still has long runs of its own.
 */
#include "base/mem.h"
#include "lab/scenario/swarm_internal.h"

enum {
    CHANGES_PERCENT = 40,
    SNAPSHOTS_PERCENT = 30,
    UPGRADES_PERCENT = 12,
    PRIORITIES_PERCENT = 25,
    PRIORITY_DRAWN_MAX = 2,
    LONG_LEAD_PERCENT = 60, /* of the seeds that can go on calmly, which are about one in nine */
    CALM_CALLS_MAX = 25000,
    CALM_LOSS_PERMYRIAD_MAX = 200,
    OCCASIONS_MAX = 12,
    CALL_BYTES = 100, /* that a call adds to the state, roughly */
};

uint64_t swarm_moment(const struct swarm *w)
{
    return w->s->delay.max + w->s->log_disk.max;
}

/* Through one node, or through several at about the same time (C8). */
static void change(struct swarm *w, uint64_t at_us, bool renews)
{
    for (uint64_t i = swarm_chance(w, 33) ? swarm_draw(w, 2, 3) : 1; i > 0; i--) {
        struct scenario_step step = {.at_us = at_us, .kind = STEP_CHANGE, .a = swarm_node(w)};
        step.what = renews ? SCENARIO_ENGINE_SAME
                           : (uint8_t) swarm_draw(w, ENGINE_PAXOS, SCENARIO_ENGINE_NEXT);
        swarm_emit(w, step);
        at_us += swarm_draw(w, 0, swarm_moment(w));
    }
}

static struct scenario_step any_fault(struct swarm *w)
{
    static const uint8_t kinds[] = {STEP_POWER_LOSS, STEP_POWER_LOSS, STEP_CRASH, STEP_ISOLATE,
                                    STEP_ISOLATE,    STEP_DISK_HANG,  STEP_PAUSE};
    struct scenario_step step = {.kind = kinds[swarm_draw(w, 0, ARRAY_SIZE(kinds) - 1)]};
    step.a = swarm_chance(w, 50) ? SCENARIO_NODE_LEADER : swarm_node(w);
    step.for_us = swarm_draw(w, 1, swarm_chance(w, 50) ? 4 * swarm_moment(w) : 4 * w->election_us);
    return step;
}

void swarm_aim(struct swarm *w, uint64_t at_us)
{
    struct scenario_step step = any_fault(w);
    step.at_us = at_us;
    /* A condition might become true in the time that is reserved for an old image. */
    if (w->reserved_us != 0 || swarm_chance(w, 33)) {
        step.at_us += swarm_draw(w, 0, 4 * swarm_moment(w));
    } else {
        step.when.kind = swarm_chance(w, 50) ? WHEN_ENDS : WHEN_BEGINS;
        step.when.after_us = swarm_chance(w, 33) ? 0 : swarm_draw(w, 0, swarm_moment(w));
        step.when.times = swarm_chance(w, 50) ? 0 : swarm_node(w);
        step.a = swarm_chance(w, 15) ? SCENARIO_NODE_ALL : SCENARIO_NODE_IT;
    }
    swarm_emit(w, step);
}

/* A node misses some changes, and maybe an election before them (C10, C11). */
static void away(struct swarm *w, uint64_t at_us, bool renews)
{
    struct scenario_step step = any_fault(w);
    step.at_us = at_us;
    for (uint64_t i = swarm_draw(w, 1, 4); i > 0; i--) {
        at_us += swarm_draw(w, swarm_moment(w), 3 * w->election_us);
        change(w, at_us, renews);
    }
    step.for_us = at_us - step.at_us + swarm_draw(w, 0, 3 * w->election_us);
    swarm_emit(w, step);
}

static void draw_changes(struct swarm *w)
{
    bool renews = swarm_chance(w, 25);
    uint64_t aimed_max = swarm_draw(w, 0, 3);
    for (uint64_t i = swarm_draw(w, 1, OCCASIONS_MAX); i > 0; i--) {
        uint64_t at_us = swarm_draw(w, w->begin_us, w->end_us);
        if (i == 1 && swarm_chance(w, 33)) { /* those who heal have to finish it (R11) */
            at_us = w->end_us - swarm_draw(w, 1, 6 * swarm_moment(w));
        }
        if (swarm_chance(w, 25)) {
            away(w, at_us, renews);
        } else {
            change(w, at_us, renews);
        }
        for (uint64_t k = swarm_draw(w, 0, aimed_max); k > 0; k--) {
            swarm_aim(w, at_us);
        }
    }
}

/* Few levels, so that ties are common. */
static void draw_priorities(struct swarm *w, bool changes)
{
    for (uint32_t node = 1; node <= w->s->nodes; node++) {
        w->s->priorities[node] = (uint8_t) swarm_draw(w, 0, PRIORITY_DRAWN_MAX);
    }
    for (uint64_t i = changes ? swarm_draw(w, 0, 3) : 0; i > 0; i--) {
        struct scenario_step step = {.kind = STEP_PRIORITIZE, .a = swarm_node(w)};
        step.at_us = swarm_draw(w, w->begin_us, w->end_us);
        step.what = (uint8_t) swarm_draw(w, 0, PRIORITY_DRAWN_MAX);
        swarm_emit(w, step);
    }
}

void swarm_changes(struct swarm *w)
{
    swarm_domain(w, DOMAIN_CHANGES);
    bool changes = swarm_chance(w, CHANGES_PERCENT);
    if (changes) {
        draw_changes(w);
    }
    if (swarm_chance(w, PRIORITIES_PERCENT)) {
        draw_priorities(w, changes);
    }
}

/* In some seeds, the links stay slow until the node has given way and passed its next probation.
 * Among more than three nodes one link stays fast, so that its other end cannot feel the delay. */
void swarm_slow_preferred(struct swarm *w)
{
    const struct scenario *s = w->s;
    uint32_t order[SCENARIO_NODES_MAX];
    swarm_domain(w, DOMAIN_PREFERRED);
    swarm_shuffle(w, order);
    uint32_t preferred = order[0];
    for (uint32_t i = 1; i < s->nodes; i++) {
        if (s->priorities[order[i]] > s->priorities[preferred]) {
            preferred = order[i];
        }
    }
    if (s->priorities[preferred] == 0 || swarm_is_calm(w) || !swarm_chance(w, 50)) {
        return;
    }
    struct scenario_step step = {
        .kind = STEP_QUALITY, .a = preferred, .both = true, .reorder = REORDER_OFF};
    step.at_us = swarm_draw(w, w->begin_us, (w->begin_us + w->end_us) / 2);
    step.for_us = swarm_draw(w, 20, 60) * w->election_us;
    step.delay.min = step.delay.max = swarm_draw(w, w->election_us / 8, w->election_us / 3);
    uint32_t spared = 0;
    if (s->nodes > 3) {
        spared = order[0] != preferred ? order[0] : order[1];
    }
    for (uint32_t i = 0; i < s->nodes; i++) {
        step.b = order[i];
        if (step.b != preferred && step.b != spared) {
            swarm_emit(w, step);
        }
    }
}

/* Returns whether the run could go on for `more_us` at little cost, and would keep one leader.
 * A small disk would fill up, and a change of the engine may end in Basic Paxos. */
static bool can_go_on_calmly(const struct swarm *w, uint64_t more_us)
{
    const struct scenario *s = w->s;
    for (uint32_t i = 0; i < s->steps_count; i++) {
        if (s->steps[i].kind == STEP_CHANGE && s->steps[i].what != SCENARIO_ENGINE_SAME) {
            return false;
        }
    }
    const uint64_t think_us = u64_max((s->think.min + s->think.max) / 2, 1);
    return s->clients * more_us / think_us <= CALM_CALLS_MAX && !scenario_coordinates(s) &&
           s->options[OPTION_DISK_SIZE] == 0 && s->loss_permyriad <= CALM_LOSS_PERMYRIAD_MAX;
}

/* Ends the faults and prolongs the run. Returns when the added time begins. */
static uint64_t go_on_calmly(struct swarm *w, uint64_t more_us)
{
    const uint64_t begin_us = w->s->length_us;
    w->s->length_us += more_us;
    swarm_add(w, (struct scenario_step) {.at_us = begin_us, .kind = STEP_HEAL});
    swarm_add(w, (struct scenario_step) {.at_us = begin_us,
                                         .kind = STEP_RESTART,
                                         .a = SCENARIO_NODE_ALL});
    return begin_us;
}

/* After the other faults, all disks become slow. The leader then crashes, and the first candidate
 * loses power before it can win. Times count in slow writes. */
void swarm_slow_election(struct swarm *w)
{
    enum { PERCENT = 70, SLOW_AT = 4, CRASH_AT = 8, SLOW_FOR = 7, END_AT = 16 };
    const struct scenario *s = w->s;
    swarm_domain(w, DOMAIN_SLOW_ELECTION);
    const uint64_t stuck_us = s->options[OPTION_DISK_STUCK];
    const uint64_t write_us = swarm_draw(w, stuck_us, 2 * stuck_us);
    if (!swarm_chance(w, PERCENT) || s->nodes < 3 || s->mode != SCENARIO_SAFETY ||
        swarm_is_calm(w) || !can_go_on_calmly(w, END_AT * write_us)) {
        return;
    }
    const uint64_t begin_us = go_on_calmly(w, END_AT * write_us);
    swarm_add(w, (struct scenario_step) {.at_us = begin_us + SLOW_AT * write_us,
                                         .for_us = SLOW_FOR * write_us,
                                         .kind = STEP_DISK_DELAY,
                                         .a = SCENARIO_NODE_ALL,
                                         .amount = (int64_t) write_us});
    struct scenario_step step = {.at_us = begin_us + CRASH_AT * write_us,
                                 .for_us = w->election_us,
                                 .kind = STEP_CRASH,
                                 .a = SCENARIO_NODE_LEADER};
    swarm_add(w, step);
    step.kind = STEP_POWER_LOSS;
    step.a = SCENARIO_NODE_IT;
    step.for_us = 4 * write_us;
    step.when.kind = WHEN_ELECTION;
    step.when.after_us = swarm_draw(w, write_us / 2, 3 * write_us / 2);
    swarm_add(w, step);
}

/* After the other faults, a node gets the highest priority and freezes as the leader. It then leads
 * until its failure is forgiven, and freezes again. Times count in the patiences of priority.h. */
void swarm_long_lead(struct swarm *w)
{
    enum { PREFER_AT = 10, FREEZE_AT = 25, FREEZE_FOR = 4, AGAIN_AT = 500, END_AT = 515 };
    struct scenario *s = w->s;
    const uint64_t patience_us = w->election_us + s->options[OPTION_GOSSIP];
    swarm_domain(w, DOMAIN_LONG_LEAD);
    const uint32_t node = swarm_node(w);
    if (!swarm_chance(w, LONG_LEAD_PERCENT) || s->nodes == 1 || w->victim[node] ||
        swarm_is_calm(w) || !can_go_on_calmly(w, END_AT * patience_us)) {
        return;
    }
    const uint64_t begin_us = go_on_calmly(w, END_AT * patience_us);
    swarm_add(w, (struct scenario_step) {.at_us = begin_us + PREFER_AT * patience_us,
                                         .kind = STEP_PRIORITIZE,
                                         .a = node,
                                         .what = PRIORITY_DRAWN_MAX + 1});
    struct scenario_step freeze = {.kind = STEP_PAUSE, .a = node};
    freeze.for_us = FREEZE_FOR * patience_us;
    freeze.at_us = begin_us + FREEZE_AT * patience_us;
    swarm_add(w, freeze);
    freeze.at_us = begin_us + AGAIN_AT * patience_us;
    swarm_add(w, freeze);
}

/* Lets the connections to one node carry nothing, often for long enough that its peers redial.
 * This fault comes last, because other faults would break the connections too soon. */
void swarm_blackhole(struct swarm *w)
{
    enum { PERCENT = 25, BEGIN_US = 3000000, LONGEST_US = 20000000 };
    swarm_domain(w, DOMAIN_BLACKHOLE);
    struct scenario_step step = {.kind = STEP_QUALITY,
                                 .a = SCENARIO_NODE_ALL,
                                 .delay = w->s->delay,
                                 .blackhole = SWITCH_ON};
    step.b = swarm_node(w);
    step.both = swarm_chance(w, 50);
    step.for_us = swarm_draw(w, 1, LONGEST_US);
    const uint64_t more_us = BEGIN_US + step.for_us + 1;
    if (!swarm_chance(w, PERCENT) || w->s->nodes == 1 || swarm_is_calm(w) ||
        !can_go_on_calmly(w, more_us)) {
        return;
    }
    step.at_us = go_on_calmly(w, more_us) + BEGIN_US;
    swarm_add(w, step);
}

/* Most nodes get the new program. Around each raise, one may get the old one again (U1, U2). */
void swarm_upgrades(struct swarm *w)
{
    swarm_domain(w, DOMAIN_UPGRADES);
    if (!swarm_chance(w, UPGRADES_PERCENT) || swarm_is_calm(w) || w->reserved_us != 0 ||
        scenario_coordinates(w->s)) {
        return;
    }
    for (uint32_t node = 1; node <= w->s->nodes; node++) {
        uint64_t last_us = swarm_chance(w, 80) ? w->end_us / 4 : w->end_us;
        swarm_emit(w, (struct scenario_step){.at_us = swarm_draw(w, 0, last_us),
                                             .kind = STEP_UPGRADE,
                                             .a = node});
    }
    for (uint64_t i = swarm_draw(w, 1, 4); i > 0; i--) {
        struct scenario_step step = {.kind = STEP_RAISE, .a = swarm_node(w)};
        step.at_us = swarm_draw(w, w->begin_us, w->end_us);
        swarm_emit(w, step);
        step.a = swarm_node(w);
        step.kind = STEP_DOWNGRADE;
        step.at_us += swarm_magnitude(w, swarm_moment(w) + 1, swarm_moment(w) + 2 * w->election_us);
        swarm_emit(w, step);
        step.kind = STEP_UPGRADE;
        step.at_us += swarm_draw(w, 1, 4 * w->election_us);
        swarm_emit(w, step);
    }
}

void swarm_aim_at_snapshot(struct swarm *w, uint64_t at_us)
{
    static const uint8_t conditions[] = {WHEN_CHUNK_LEAVES, WHEN_CHUNK_ARRIVES, WHEN_INSTALLS};
    struct scenario_step step = any_fault(w);
    step.at_us = at_us;
    step.a = swarm_chance(w, 80) ? SCENARIO_NODE_IT : step.a;
    step.for_us *= swarm_chance(w, 33) ? 4 : 1; /* longer than a receiver waits for its sender */
    step.when.kind = conditions[swarm_draw(w, 0, ARRAY_SIZE(conditions) - 1)];
    step.when.after_us =
        swarm_magnitude(w, w->s->log_disk.min / 2, 4 * (swarm_moment(w) + w->s->state_disk.max));
    swarm_emit(w, step);
}

/* Under load a node only catches up if the logs outlast a transfer. So in liveness mode they hold
 * the calls of some election time-outs, and snapshots travel as fast as in production. */
void swarm_shorten_logs(struct swarm *w)
{
    struct scenario *s = w->s;
    uint64_t think_us = (s->think.min + s->think.max) / 2;
    if (s->mode == SCENARIO_LIVENESS) {
        s->options[OPTION_TRIM_KEEP] = s->clients * (1 + 8 * w->election_us / think_us);
        s->options[OPTION_MESSAGE_BYTES] = 1 << 20;
    } else {
        s->options[OPTION_TRIM_KEEP_BYTES] = swarm_magnitude(w, 256, 1 << 15);
        /* A transfer has many chunks, and still ends in the time that the run has to settle. */
        uint64_t state_bytes = CALL_BYTES * s->clients * w->end_us / think_us;
        s->options[OPTION_MESSAGE_BYTES] = 256 + state_bytes / swarm_magnitude(w, 16, 128);
        s->options[OPTION_SNAPSHOT_RATE] =
            state_bytes * 1000000 / (w->election_us * swarm_magnitude(w, 1, 16));
        s->options[OPTION_DISK_FREE] = swarm_chance(w, 30) ? SCENARIO_TERA : 0;
    }
}

void swarm_snapshots(struct swarm *w)
{
    swarm_domain(w, DOMAIN_SNAPSHOTS);
    if (!swarm_chance(w, SNAPSHOTS_PERCENT)) {
        return;
    }
    swarm_shorten_logs(w);
    if (w->s->nodes < 3 || w->reserved_us != 0) {
        return;
    }
    if (swarm_chance(w, 67)) { /* those who heal may need this node (R11) */
        swarm_emit(w, (struct scenario_step){.at_us = swarm_draw(w, w->end_us / 4, w->end_us),
                                             .kind = STEP_ISOLATE,
                                             .a = swarm_node(w)});
    }
    for (uint64_t i = swarm_draw(w, 1, OCCASIONS_MAX); i > 0; i--) {
        struct scenario_step step = any_fault(w);
        step.at_us = swarm_draw(w, w->begin_us, w->end_us);
        step.for_us = swarm_draw(w, w->election_us, 6 * w->election_us);
        swarm_emit(w, step);
        for (uint64_t k = swarm_draw(w, 0, 2); k > 0; k--) {
            swarm_aim_at_snapshot(w, step.at_us);
        }
    }
}
