/*
 * test_explore.c - every engine, all runs of a small cluster within budgets: R1-R9, P1-P7 P14,
 * C1-C4; and that the explorer sees broken rules, counts what it claims to, and takes
 * no two states for one that are not.
 *
 * Bounded by numbers of states, so that it is the same everywhere. SYNOD_SEED=s (make soak) draws
 * other budgets and goes further.
 *
 * run-tests: also in soak, starts first
 */
#include "lab/explore/explore.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/libc.h"
#include "base/mem.h"
#include "base/rng.h"
#include "consensus/engine.h"
#include "consensus/raft/raft.h"
#include "lab/explore/explore_internal.h"
#include "tests/support/seed.h"
#include "tests/support/test.h"

enum {
    STATES = 250000,       /* of a search; most of `make test` take a quarter */
    STATES_SOAK = 1000000, /* of the one search of a soak, an engine */
    TEXT_MAX = 4096,
};

static const struct engine_ops *engine;

static const char *choose(uint32_t i)
{
    engine = engine_at(i);
    return engine == NULL ? NULL : engine_name(engine);
}
TEST_VARIANTS(choose)

static void print_red(const struct explore_result *r)
{
    print_error("%s: %s\n%.*ssynod-sim explore --replay %.*s\n", r->property, r->text,
                (int) r->path.size, (const char *) r->path.data, (int) r->code.size,
                (const char *) r->code.data);
}

static struct explore_result explored(const struct explore_options *o)
{
    struct explore_result r;
    explore_run(o, &r);
    if (r.red) {
        print_red(&r);
    }
    assert_false(r.red);
    return r;
}

/* The options for this engine, from the rest of a path's code. */
static struct explore_options options_of(const char *rest)
{
    char code[TEXT_MAX];
    const char *choices;
    struct explore_options o;
    (void) snprintf(code, sizeof code, "%s-%s", engine_name(engine), rest);
    assert_int_equal(ex_text_parse(code, &o, &choices, NULL), OK);
    assert_string_equal(choices, "");
    return o;
}

/* ---- The engines ---- */

TEST(test_explore_small_clusters_break_nothing)
{
    static const struct {
        const char *options; /* as the code of a path has them */
        uint32_t states_max;
        /* What must have been seen, at least. */
        uint32_t depth;
        uint32_t chosen;
        uint32_t led;
        uint32_t crashed;
        bool complete;
    } cases[] = {
        /* The space of one proposal in a calm cluster is small enough to be exhausted. */
        {"led-bare-n3c1r0t0x0d0", STATES, 0, 1, 0, 0, true},
        {"empty-bare-n3c2r0t2x1d0", STATES, 5, 0, 0, 1, false},
        {"quiet-bare-n3c2r0t2x1d0", STATES, 5, 0, 0, 1, false},
        {"led-bare-n3c2r0t2x1d0", STATES, 5, 0, 0, 1, false},
        {"split-bare-n3c2r0t2x1d0", STATES, 5, 0, 0, 1, false},
        /* Without a crash, and with fewer choices at each step: deeper, so that values get chosen
         * under more than one leader. One entry a message: an old term's entry comes alone (Raft
         * 5.4.2). */
        {"led-bare+fifo+instant+small-n3c2r0t2x0d0", 2 * STATES, 0, 2, 2, 0, false},
        /* As in production; a read and a duplicate (R9). */
        {"led-product-n3c1r1t2x1d1", STATES, 0, 0, 0, 1, false},
    };
    for (uint32_t k = 0; k < ARRAY_SIZE(cases); k++) {
        struct explore_options o = options_of(cases[k].options);
        o.states_max = cases[k].states_max / (seed_offset() == 0 && k > 0 ? 4 : 1);
        struct explore_result r = explored(&o);
        bool leads = engine_has_leader(engine);
        if (r.depth_complete < cases[k].depth || r.chosen_max < cases[k].chosen ||
            (leads && r.led_max < cases[k].led) || r.crashed < cases[k].crashed ||
            r.complete < cases[k].complete || r.observed == 0) {
            fail_msg("%s: it saw too little", cases[k].options);
        }
        explore_result_release(&r);
    }
}

enum when { NEVER, LONG, SHORT };

/* What a search must have reached, beside all nodes under the next configuration. */
enum { SERVED = 1, PULLED = 2, CUT = 4, RESTARTED = 8, AWAITED = 16 };

static uint32_t reached(const struct explore_result *r, const struct engine_ops *next)
{
    bool restarted =
        engine_has_leader(next) ? r->marks[MARK_BORDER_APPOINTMENT_LOST] > 0 : r->crashed > 0;
    return (r->served > 0 ? SERVED : 0u) | (r->marks[MARK_BORDER_PULLED] > 0 ? PULLED : 0u) |
           (r->marks[MARK_BORDER_CUT] > 0 ? CUT : 0u) | (restarted ? RESTARTED : 0u) |
           (r->marks[MARK_MEMBER_PULL_AWAITED] > 0 ? AWAITED : 0u);
}

struct walk {
    const char *options;
    enum when leader; /* from an engine that has one */
    enum when leaderless;
    uint32_t wanted;
};

/* The long tests have seed 1. The other seeds of a soak would only repeat these searches. */
static bool is_due(const struct walk *w)
{
    enum when when = engine_has_leader(engine) ? w->leader : w->leaderless;
    return (when == SHORT && seed_offset() == 0) || (when == LONG && seed_offset() == 1);
}

static void walk(const struct walk *w, const struct engine_ops *next)
{
    struct explore_options o = options_of(w->options);
    o.next = next;
    struct explore_result r = explored(&o);
    bool appoints = o.removed != 1; /* else no engine may have a reason to speak early */
    if (!r.complete || r.changed == 0 || r.marks[MARK_BORDER_TOLD] == 0 ||
        (appoints && r.marks[MARK_BORDER_EARLY] == 0) || (w->wanted & ~reached(&r, next)) != 0) {
        fail_msg("%s to %s: %s", w->options, engine_name(next),
                 r.complete ? "it saw too little" : "it has too many states");
    }
    explore_result_release(&r);
}

/* To each engine. lab/explore/explore.h has the sizes. */
TEST(test_explore_one_change_is_walked_to_the_end)
{
    static const struct walk cases[] = {
        {"led-bare-n3c0r0t0x0d0", SHORT, SHORT, 0},
        {"led-bare-n3c0r0t0x1d0p1", SHORT, NEVER, RESTARTED},
        /* From Basic Paxos to an engine with a leader, that search has too many states. So one
         * search keeps the order of messages, and in the other writes are durable at once. */
        {"led-bare+fifo-n3c0r0t0x1d0p1", NEVER, LONG, RESTARTED},
        {"led-bare+instant-n3c0r0t0x1d0p1", NEVER, LONG, PULLED},
        {"led-bare-n3c1r0t0x0d0p1", LONG, NEVER, SERVED | PULLED | CUT},
        {"led-bare+fifo+instant-n3c1r0t0x0d0p1", SHORT, LONG, SERVED | PULLED | CUT},
        {"led-bare+fifo+instant-n3c0r0t0x1d0p1", NEVER, SHORT, PULLED},
        {"led-bare+fifo+instant-n3c1r0t0x1d0p1", LONG, NEVER, SERVED | PULLED | CUT},
        {"led-bare+fifo+instant-n3c0r0t1x0d0", LONG, LONG, 0},
        /* Two stop-signs compete. The loop below replaces the engine. */
        {"led-bare+fifo+instant-n3c0r0t0x0d0p2-paxos2", NEVER, LONG, CUT},
    };
    for (uint32_t k = 0; k < ARRAY_SIZE(cases); k++) {
        for (uint32_t n = 0; engine_at(n) != NULL && is_due(&cases[k]); n++) {
            walk(&cases[k], engine_at(n));
        }
    }
}

/* The engine stays, whichever the codes name. Node 1 leads at first. */
TEST(test_explore_one_change_of_members_is_walked_to_the_end)
{
    static const struct walk cases[] = {
        /* The members stay, too. */
        {"led-bare-n3c0r0t0x1d0p1", NEVER, LONG, RESTARTED},
        /* The voters 1 2 3 become 1 2. */
        {"led-bare-n3c0r0t0x0d0p1-raft1s0m3", NEVER, SHORT, 0},
        {"led-bare-n3c0r0t0x1d0p1-raft1s0m3", SHORT, LONG, RESTARTED},
        {"led-bare+fifo+instant-n3c1r0t0x0d0p1-raft1s0m3", SHORT, LONG, SERVED | PULLED | CUT},
        /* 2 3: the proposer removes itself. */
        {"led-bare-n3c0r0t0x0d0p1-raft1s0m1", NEVER, SHORT, 0},
        {"led-bare-n3c0r0t0x1d0p1-raft1s0m1", SHORT, LONG, RESTARTED},
        {"led-bare+fifo+instant-n3c1r0t0x0d0p1-raft1s0m1", SHORT, LONG, PULLED | CUT},
        {"led-bare+fifo+instant-n3c1r0t1x0d0p2-raft1s0m1", LONG, NEVER, PULLED | CUT},
        {"led-bare+fifo+instant-n3c0r0t0x0d0p2-raft2s0m1", NEVER, LONG, CUT},
        /* 1 2 become 1 2 3, and node 2 may pull from one that is no voter to it. */
        {"led-bare+fifo+instant-n3c1r0t0x0d0p1-raft1s1m0", SHORT, SHORT, SERVED | AWAITED},
        /* Old and new quorums need not meet: 1 becomes 1 2 3; 1 becomes 2; 1 2 3 become 2 3 4. */
        {"led-bare+fifo+instant-n3c1r0t0x0d0p1-raft1s2m0", SHORT, SHORT, SERVED | AWAITED},
        {"led-bare-n3c0r0t0x1d0p1-raft1s2m0", LONG, SHORT, RESTARTED},
        /* A time-out sends each observer a probe. With a command, a crash and any order of messages
         * as well, there are too many states, so each of these three goes without one of those. */
        {"led-bare-n3c1r0t0x1d0p2-raft1s2m1", SHORT, SHORT, SERVED | AWAITED | CUT},
        {"led-bare-n3c0r0t1x1d0p2-raft1s2m1", SHORT, SHORT, 0},
        {"led-bare+fifo-n3c1r0t1x1d0p2-raft1s2m1", LONG, LONG, SERVED | AWAITED | CUT},
        {"led-bare+fifo+instant-n4c0r0t0x0d0p1-raft1s1m1", SHORT, SHORT, AWAITED},
    };
    for (uint32_t k = 0; k < ARRAY_SIZE(cases); k++) {
        if (is_due(&cases[k])) {
            walk(&cases[k], engine);
        }
    }
}

/* `make soak`: budgets by chance. */
TEST(test_explore_drawn_budgets_break_nothing)
{
    struct explore_options o;
    struct rng rng;
    if (seed_offset() == 0) {
        skip();
    }
    explore_options_init(&o, engine);
    rng_init(&rng, seed_offset());
    o.nodes = (uint32_t) rng_between(&rng, 2, 5);
    o.commands = (uint32_t) rng_between(&rng, 1, 3);
    o.reads = (uint32_t) rng_below(&rng, 2);
    o.timeouts = (uint32_t) rng_between(&rng, 1, 4);
    o.crashes = (uint32_t) rng_below(&rng, 3);
    o.duplicates = (uint32_t) rng_below(&rng, 2);
    o.start = (uint8_t) rng_below(&rng, EXPLORE_STARTS);
    o.product = rng_chance(&rng, 1, 3);
    o.fifo = rng_chance(&rng, 1, 2);
    o.instant_disk = rng_chance(&rng, 1, 2);
    o.small_messages = rng_chance(&rng, 1, 3);
    o.next = engine_at((uint32_t) rng_below(&rng, 6)); /* half of the time none */
    o.callers = (uint32_t) rng_between(&rng, 1, 2);
    o.removed = (uint32_t) rng_below(&rng, o.nodes + 1);
    o.standbys = (uint32_t) rng_below(&rng, o.nodes - 1);
    if (!explore_change_valid(&o) || rng_chance(&rng, 1, 3)) {
        o.removed = 0;
        o.standbys = 0;
    }
    o.reserves = rng_chance(&rng, 1, 2);
    o.states_max = STATES_SOAK;
    struct explore_result r = explored(&o);
    explore_result_release(&r);
}

/* Two proposers, with a crash after a promise that needed no write. */
TEST(test_explore_reserved_promises_break_nothing)
{
    static const char *const cases[] = {"led-bare+reserve-n3c2r0t2x1d0",
                                        "split-bare+reserve-n3c2r0t1x2d0",
                                        "led-bare+fifo+instant+reserve-n3c2r0t1x2d0",
                                        "led-bare+fifo+reserve-n2c1r0t0x1d0p1-paxos1"};
    for (uint32_t k = 0; k < ARRAY_SIZE(cases) && engine->id == ENGINE_PAXOS; k++) {
        struct explore_options o = options_of(cases[k]);
        o.states_max = STATES / 4;
        struct explore_result r = explored(&o);
        assert_true(r.marks[MARK_PAXOS_PROMISE_RESERVED] > 0);
        assert_true(r.crashed > 0);
        explore_result_release(&r);
    }
}

/* ---- The explorer ---- */

/* What is a state of a node is known from the engine's fields (explore_engine.c). Telling states
 * apart by all that was given to the node needs no such knowledge, and must come to the same. */
TEST(test_explore_merged_states_are_the_same)
{
    for (uint32_t variant = 0; variant < 5; variant++) {
        struct explore_options o;
        explore_options_init(&o, engine);
        o.product = variant == 1;
        o.start = variant == 2 ? EXPLORE_SPLIT : EXPLORE_LED;
        o.instant_disk = variant == 3;
        o.reserves = variant == 4;
        o.reads = variant == 1 ? 1 : 0;
        o.depth = 5;
        o.count_views = true;
        struct explore_result merged = explored(&o);
        o.histories = true;
        struct explore_result told_apart = explored(&o);
        assert_int_equal(merged.depth_complete, 5);
        assert_int_equal(told_apart.depth_complete, 5);
        assert_true(merged.views > 10);
        assert_true(merged.states <= told_apart.states);
        assert_int_equal(merged.views, told_apart.views);
        assert_int_equal(merged.views_hash, told_apart.views_hash);
        explore_result_release(&merged);
        explore_result_release(&told_apart);
    }
}

/* The same across a change, and for the reductions (explore_reduce.c) in searches to the end. */
TEST(test_explore_reductions_lose_nothing)
{
    static const struct {
        const char *options;
        uint32_t depth; /* not 0: by histories, which never end so soon */
    } cases[] = {
        {"led-bare+fifo-n3c0r0t0x0d0p1-raft1", 0},
        {"led-bare+fifo-n2c1r0t0x1d0p1-raft1", 0},
        {"led-bare+fifo-n2c0r0t1x1d0p1-multipaxos1", 0},
        {"led-bare-n2c0r0t0x1d0p1-paxos1", 14},
        {"led-bare+fifo+instant-n3c1r0t0x0d0p1-raft1", 9},
        {"led-bare+fifo+instant-n3c0r0t0x0d0p1-raft1s0m3", 0},
        {"led-bare+instant-n3c1r0t0x1d0p2-paxos1s2m1", 9},
    };
    for (uint32_t k = 0; k < ARRAY_SIZE(cases); k++) {
        struct explore_options o = options_of(cases[k].options);
        o.depth = cases[k].depth;
        o.count_views = true;
        o.observe = 0;
        struct explore_result reduced = explored(&o);
        o.unreduced = true;
        o.histories = o.depth != 0;
        struct explore_result all = explored(&o);
        assert_true(all.changed > 0);
        assert_true(reduced.states < all.states);
        assert_int_equal(reduced.views, all.views);
        assert_int_equal(reduced.views_hash, all.views_hash);
        explore_result_release(&reduced);
        explore_result_release(&all);
    }
}

/* S1, whatever was in the memory that engines use. */
TEST(test_explore_twice_is_the_same)
{
    struct explore_options o;
    explore_options_init(&o, engine);
    o.states_max = 20000;
    o.count_views = true;
    o.product = true;
    o.reads = 1;
    struct explore_result a = explored(&o);
    LIBC_TUNE_MALLOC(M_PERTURB, 85); /* glibc's; elsewhere the runs are just equal */
    struct explore_result b = explored(&o);
    LIBC_TUNE_MALLOC(M_PERTURB, 0);
    assert_int_equal(a.states, b.states);
    assert_int_equal(a.transitions, b.transitions);
    assert_int_equal(a.local_states, b.local_states);
    assert_int_equal(a.views_hash, b.views_hash);
    explore_result_release(&a);
    explore_result_release(&b);
}

/* An engine with one rule broken must not get through (S5); and its path must reproduce the
 * failure. */

/* Raft 5.2: "each server will vote for at most one candidate in a given term". */
static void vote_twice(struct engine *e, const struct message *m)
{
    if (m->type == MSG_RAFT_VOTE) {
        raft_of(e)->vote = 0;
    }
    engine_raft_ops.step(e, m);
}

/* Raft 5.4.1: only who has an up-to-date log gets votes. */
static void vote_for_anybody(struct engine *e, const struct message *m)
{
    struct message copy = *m;
    if (m->type == MSG_RAFT_VOTE) {
        copy.pos = log_last_pos(e->log);
    }
    engine_raft_ops.step(e, &copy);
}

/* Raft 5.3: success only if the entry before is the same. */
static void append_blindly(struct engine *e, const struct message *m)
{
    struct message copy = *m;
    if (m->type == MSG_RAFT_APPEND && m->epoch == raft_of(e)->term) {
        uint64_t epoch;
        if (log_epoch_at(e->log, m->pos.index, &epoch) == OK) {
            copy.pos.epoch = epoch;
        }
    }
    engine_raft_ops.step(e, &copy);
}

/* Paxos Made Simple 2.2, P2c: the value of the highest-numbered proposal among the promises. */
static void ignore_promised(struct engine *e, const struct message *m)
{
    struct message copy = *m;
    if (m->type == MSG_PAXOS_PROMISE) {
        copy.entries_count = 0;
    }
    e->ops->id == ENGINE_PAXOS ? engine_paxos_ops.step(e, &copy)
                               : engine_multipaxos_ops.step(e, &copy);
}

/* 2.2, 2(b): chosen only when a majority has accepted. */
static void count_twice(struct engine *e, const struct message *m)
{
    void (*step)(struct engine *, const struct message *) =
        e->ops->id == ENGINE_PAXOS ? engine_paxos_ops.step : engine_multipaxos_ops.step;
    step(e, m);
    if (m->type == MSG_PAXOS_ACCEPTED) {
        struct message copy = *m;
        copy.from = m->from % e->options.members.count + 1;
        step(e, &copy);
    }
}

static const struct {
    const struct engine_ops *engine;
    void (*step)(struct engine *e, const struct message *m);
    uint8_t start;
    const char *properties; /* one of them is named */
} breaks[] = {
    {&engine_raft_ops, vote_twice, EXPLORE_SPLIT, "R1 R6"},
    {&engine_raft_ops, vote_for_anybody, EXPLORE_LED, "R4 R5 R7"},
    {&engine_raft_ops, append_blindly, EXPLORE_SPLIT, "R3 R5 R7"},
    {&engine_multipaxos_ops, ignore_promised, EXPLORE_SPLIT, "P1 P6"},
    {&engine_paxos_ops, ignore_promised, EXPLORE_SPLIT, "P1 P6"},
    {&engine_multipaxos_ops, count_twice, EXPLORE_LED, "P3"},
    {&engine_paxos_ops, count_twice, EXPLORE_SPLIT, "P3"},
};

TEST(test_explore_broken_rules_are_found)
{
    for (uint32_t k = 0; k < ARRAY_SIZE(breaks); k++) {
        if (breaks[k].engine != engine) {
            continue;
        }
        struct engine_ops broken = *breaks[k].engine;
        struct explore_options o;
        struct explore_result r;
        broken.step = breaks[k].step;
        explore_options_init(&o, &broken);
        o.start = breaks[k].start;
        o.crashes = 0;
        o.instant_disk = true;
        o.states_max = 10 * STATES;
        explore_run(&o, &r);
        if (!r.red || strstr(breaks[k].properties, r.property) == NULL) {
            print_error("break %u: %s %s\n", k, r.property, r.text);
        }
        assert_true(r.red);
        assert_true(r.property[0] != '\0');
        assert_non_null(strstr(breaks[k].properties, r.property));
        assert_true(r.code.size > 0);
        assert_true(r.path.size > 0);
        explore_result_release(&r);
    }
}

/* C4: only the process that has proposed the stop-sign leads by it. */
static void claim_proposal(struct engine *e, const struct hard_state *hard)
{
    container_of(e->out, struct consensus, out)->border.proposed = log_last(e->log) > 0;
    engine->start(e, hard);
}

/* R8: a configuration ends only where a quorum holds its end. */
static void end_alone(struct engine *e)
{
    engine->settle(e);
    const struct slot *s = log_slot(e->log, log_commit(e->log) + 1);
    if (s != NULL && s->value != NULL && s->value->kind == VALUE_CONFIG) {
        log_commit_to(e->log, log_commit(e->log) + 1);
    }
}

static void expect_broken_change(const struct engine_ops *broken, const char *property)
{
    struct explore_options o = options_of("led-bare-n3c0r0t0x1d0p1-raft1");
    struct explore_result r;
    o.engine = broken;
    o.observe = 0;
    explore_run(&o, &r);
    assert_string_equal(r.property, property);
    explore_result_release(&r);
}

TEST(test_explore_broken_changes_are_found)
{
    struct engine_ops broken = *engine;
    broken.start = claim_proposal;
    expect_broken_change(&broken, "C4");
    broken = *engine;
    broken.settle = end_alone;
    expect_broken_change(&broken, "R8");
}

/* R8: a quorum of the old voters is none of the new ones. */
static void keep_old_quorum(struct engine *e, const struct hard_state *hard)
{
    e->options.members.count = e->options.self == 1 ? 1 : e->options.members.count;
    engine->start(e, hard);
}

/* R8: a removed node is no voter. */
static void keep_removed(struct engine *e, const struct hard_state *hard)
{
    e->options.members.ids[e->options.members.count++] = 3;
    engine->start(e, hard);
}

TEST(test_explore_wrong_voters_are_found)
{
    const struct {
        void (*start)(struct engine *e, const struct hard_state *hard);
        const char *options;
        const char *property;
    } cases[] = {
        {keep_old_quorum, "led-bare-n3c1r0t0x0d0p1-raft1s2m0",
         engine == &engine_raft_ops ? "R7" : "P3"},
        {keep_removed, "led-bare-n3c0r0t0x0d0p1-raft1s0m3", "R8"},
    };
    for (uint32_t k = 0; k < ARRAY_SIZE(cases); k++) {
        struct explore_options o = options_of(cases[k].options);
        struct engine_ops broken = *engine;
        struct explore_result r;
        broken.start = cases[k].start;
        o.next = &broken;
        o.observe = 0;
        explore_run(&o, &r);
        assert_string_equal(r.property, cases[k].property);
        explore_result_release(&r);
    }
}

/* A path's code leads to the same states again; what is no code is refused in one line. */
TEST(test_explore_replay_follows_the_code)
{
    struct explore_result r;
    struct buf error;
    if (engine != &engine_raft_ops) {
        return; /* the codes below are of raft */
    }
    buf_init(&error, TEXT_MAX);
    assert_int_equal(explore_replay("raft-led-bare-n3c2r0t2x1d0.0.0.0", &r, &error), OK);
    assert_false(r.red);
    assert_int_equal(r.depth_reached, 3);
    assert_non_null(memmem(r.path.data, r.path.size, "propose c1", strlen("propose c1")));
    explore_result_release(&r);
    assert_int_equal(explore_replay("raft-led-bare-n3c0r0t0x0d0p1-paxos1.0", &r, &error), OK);
    assert_non_null(memmem(r.path.data, r.path.size, "propose stop1", strlen("propose stop1")));
    explore_result_release(&r);
    static const char *const wrong[] = {"",
                                        "raft",
                                        "raft-split-bare-n1c2r0t2x1d0",
                                        "raft-led-bare-n9c2r0t2x1d0",
                                        "raft-led-bare-n3c2r0t2x1d0.99",
                                        "raft-led-bare-n3c2r0t2x1d0.",
                                        "raft-led-bare-n3c2r0t2x1d0.0x",
                                        "raft-led-bare-n3c2r0t2x1d0-craft1.0",
                                        "raft-led-bare-n3c2r0t2x1d0-raft1s0m4",
                                        "raft-led-bare+flow-n3c2r0t2x1d0.0",
                                        "craft-led-bare-n3c2r0t2x1d0.0"};
    for (uint32_t k = 0; k < ARRAY_SIZE(wrong); k++) {
        buf_clear(&error);
        assert_int_equal(explore_replay(wrong[k], &r, &error), ERR_INVALID);
        assert_true(error.size > 0);
    }
    buf_release(&error);
}
