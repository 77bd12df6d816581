/*
 * swarm_member.c - members come and go, on top of all other faults of a seed.
 *
 * The swarm only guesses who is a member, because a change may be refused or come late. So it also
 * asks for what is impossible.
 */
#include "lab/scenario/scenario_step.h"
#include "lab/scenario/swarm_internal.h"

enum { MEMBERS_PERCENT = 35, OCCASIONS_MAX = 10, READS_MAX = 24 };

struct guess {
    bool member[SCENARIO_NODES_MAX + 1];
    bool learner[SCENARIO_NODES_MAX + 1];
};

static void ask(struct swarm *w, struct scenario_step step, uint32_t forced_percent)
{
    step.b = swarm_chance(w, 25) ? 0 : swarm_node(w);
    step.rules = swarm_chance(w, forced_percent)                    ? RULES_FORCE
                 : step.kind != STEP_REPLACE && swarm_chance(w, 33) ? RULES_ETCD
                                                                    : RULES_ROOM;
    swarm_emit(w, step);
}

/* What suits the node. Few removals of a running voter get by without force (C6). */
static void change(struct swarm *w, struct guess *g, uint32_t node, uint64_t at_us)
{
    static const uint8_t ends[] = {STEP_REMOVE, STEP_RETIRE, STEP_REPLACE};
    struct scenario_step step = {.at_us = at_us, .a = node};
    if (!g->member[node] || swarm_chance(w, 10)) {
        step.kind = STEP_ADD;
        step.what = (uint8_t) swarm_draw(w, SUFFRAGE_STANDBY, SUFFRAGE_LEARNER);
    } else if (swarm_chance(w, g->learner[node] ? 75 : 15)) {
        step.kind = STEP_PROMOTE;
    } else {
        step.kind = ends[swarm_draw(w, 0, 2)];
        step.a = swarm_chance(w, 25) ? SCENARIO_NODE_LEADER : node;
    }
    if (step.a == node) {
        g->member[node] = step.kind != STEP_REMOVE && step.kind != STEP_RETIRE;
        g->learner[node] = step.what == SUFFRAGE_LEARNER;
    }
    ask(w, step, 40);
}

/* A node is away until it knows no member any more (C10). Returns when that is over. */
static uint64_t turn_over(struct swarm *w, struct guess *g, uint64_t at_us)
{
    uint32_t order[SCENARIO_NODES_MAX];
    struct scenario_step away = {.at_us = at_us};
    swarm_shuffle(w, order);
    away.kind = swarm_chance(w, 50) ? STEP_POWER_LOSS : STEP_ISOLATE;
    away.a = order[0];
    for (uint32_t i = swarm_chance(w, 50) ? 0 : 1; i < w->s->nodes; i++) {
        struct scenario_step step = {.at_us = at_us, .a = order[i]};
        step.kind = i == 0 ? STEP_REMOVE : g->member[step.a] ? STEP_REPLACE : STEP_ADD;
        step.what = step.kind == STEP_ADD ? SUFFRAGE_STAGING : 0;
        g->member[step.a] = i != 0;
        ask(w, step, 90);
        at_us += swarm_draw(w, w->election_us, 4 * w->election_us);
    }
    away.for_us = at_us - away.at_us;
    swarm_emit(w, away);
    return at_us;
}

/* A node loses its log and heals, or its disk and shows its ticket again with another key (C12).
 * Often that happens while it joins. */
static void lose_again(struct swarm *w, uint32_t node, uint64_t at_us)
{
    if (swarm_chance(w, 50)) {
        ask(w, (struct scenario_step){.at_us = at_us, .kind = STEP_REPLACE, .a = node}, 75);
    }
    at_us += swarm_magnitude(w, 2 * swarm_moment(w), 4 * w->election_us);
    struct scenario_step step = {.at_us = at_us, .kind = STEP_CRASH, .a = node};
    step.for_us = swarm_draw(w, 1, swarm_moment(w));
    if (at_us < w->end_us) {
        bool heals = swarm_chance(w, 60);
        swarm_add(w, step);
        swarm_add(w, (struct scenario_step){.at_us = at_us,
                                            .kind = heals ? STEP_DISK_LOSE : STEP_DISK_WIPE,
                                            .what = heals ? SCENARIO_FILE_LOG : 0,
                                            .a = node});
    }
}

/* Mostly an operator comes when the atlas has damaged a disk. The node may heal at the same time.
 */
static void replace_lost(struct swarm *w)
{
    for (uint32_t i = 0; i < w->s->steps_count; i++) {
        struct scenario_step lost = w->s->steps[i];
        bool likely = lost.kind == STEP_DISK_WIPE || w->s->options[OPTION_HEAL] == 0;
        if (scenario_step_needs_down(lost.kind) && swarm_chance(w, likely ? 75 : 25)) {
            uint64_t at_us = lost.at_us + swarm_draw(w, 1, 6 * w->election_us);
            ask(w, (struct scenario_step){.at_us = at_us, .kind = STEP_REPLACE, .a = lost.a}, 10);
        }
    }
}

/* An observer restarts while its read point is under way (R9). */
static void aim_at_reads(struct swarm *w)
{
    struct scenario_step step = {.at_us = w->begin_us, .kind = STEP_CRASH, .a = SCENARIO_NODE_IT};
    step.when.kind = WHEN_OBSERVER_READS;
    step.when.times = (uint32_t) swarm_draw(w, 2, READS_MAX);
    step.for_us = 1;
    step.when.after_us = w->s->delay.max;
    swarm_emit(w, step);
    step.kind = STEP_PAUSE; /* the voter may need this node for its answer */
    step.for_us = 8 * swarm_moment(w);
    step.when.after_us = 0;
    for (step.a = 1; step.a <= w->s->nodes; step.a++) {
        if (swarm_chance(w, 50)) {
            swarm_emit(w, step);
        }
    }
}

void swarm_members(struct swarm *w)
{
    struct scenario *s = w->s;
    struct guess g = {0};
    swarm_domain(w, DOMAIN_MEMBERS);
    if (!swarm_chance(w, MEMBERS_PERCENT) || s->nodes == 1) {
        return;
    }
    bool old = w->reserved_us != 0; /* no other disk is lost then */
    uint64_t at_us = w->begin_us;
    s->options[OPTION_HEAL] = swarm_chance(w, 75);
    s->spare = swarm_chance(w, 50) ? 0 : (uint32_t) swarm_draw(w, 1, s->nodes - 1);
    for (uint32_t i = 1; i <= s->nodes; i++) {
        g.member[i] = i <= scenario_founders(s);
        if (!g.member[i] && swarm_chance(w, 67)) {
            change(w, &g, i, at_us + swarm_draw(w, 0, 6 * w->election_us));
        }
    }
    uint64_t pace_us = 2 * (w->end_us - at_us) / swarm_draw(w, 1, OCCASIONS_MAX);
    uint64_t aimed_max = swarm_draw(w, 0, 3);
    for (uint32_t i = 0; i < OCCASIONS_MAX && at_us < w->end_us; i++) {
        uint32_t node = swarm_node(w);
        at_us += swarm_draw(w, 0, swarm_chance(w, 25) ? swarm_moment(w) : pace_us); /* rivals */
        for (uint64_t k = swarm_draw(w, 0, aimed_max); k > 0; k--) {
            swarm_aim(w, at_us);
        }
        if (w->victim[node] && !old && swarm_chance(w, 75)) {
            lose_again(w, node, at_us);
        } else if (s->nodes > 3 && swarm_chance(w, 15)) {
            at_us = turn_over(w, &g, at_us);
        } else {
            change(w, &g, node, at_us);
        }
    }
    if (swarm_chance(w, 50)) { /* those who heal have to finish it (R11) */
        at_us = w->end_us - swarm_magnitude(w, swarm_moment(w), 2 * w->election_us);
        change(w, &g, swarm_node(w), at_us);
    }
    replace_lost(w);
    if (!old && swarm_chance(w, 25)) {
        aim_at_reads(w);
    }
}
