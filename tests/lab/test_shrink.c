/* test_shrink.c - shrinking adds no kind of fault that the run lacked. */
#include "lab/cmd/shrink.h"

#include <stdlib.h>
#include <string.h>

#include "consensus/engine.h"
#include "lab/random/random_player.h"
#include "lab/random/random_shrink.h"
#include "lab/scenario/swarm.h"
#include "tests/support/test.h"

enum { SEEDS = 60, TRIES = 400, EDITS = 30, MESSAGES_BEFORE_BUG = 6 };

static const struct engine_ops *engine;

static const char *choose(uint32_t i)
{
    engine = engine_at(i);
    return engine == NULL ? NULL : engine_name(engine);
}
TEST_VARIANTS(choose)

/* Scenarios. */

struct kinds {
    bool steps[STEP_KINDS];
    bool loses;
    bool duplicates;
    bool reorders;
};

static struct kinds kinds_of(const struct scenario *s)
{
    struct kinds k = {.loses = s->loss_permyriad != 0,
                      .duplicates = s->duplicate_permyriad != 0,
                      .reorders = scenario_reorders(s, NULL)};
    for (const struct scenario_step *step = s->steps; step < s->steps + s->steps_count; step++) {
        k.steps[step->kind] = true;
        k.loses |= step->loss_permyriad != 0;
        k.duplicates |= step->duplicate_permyriad != 0;
        k.reorders |= step->kind == STEP_QUALITY && scenario_reorders(s, step);
    }
    return k;
}

struct judge {
    struct kinds had;
    struct rng rng;
};

/* Any try could become the result, so each one is checked. Chance decides which are red. */
static bool check_try(void *ctx, const struct scenario *s)
{
    struct judge *j = ctx;
    const struct kinds has = kinds_of(s);
    for (uint32_t kind = 0; kind < STEP_KINDS; kind++) {
        assert_true(j->had.steps[kind] || !has.steps[kind]);
    }
    assert_true(j->had.loses || !has.loses);
    assert_true(j->had.duplicates || !has.duplicates);
    assert_true(j->had.reorders || !has.reorders);
    return rng_chance(&j->rng, 1, 10);
}

static void shrink_and_release(struct scenario *s, uint64_t seed)
{
    struct judge j = {.had = kinds_of(s)};
    const struct shrink_options options = {.red = check_try, .ctx = &j, .tries_max = TRIES};
    struct scenario small;
    rng_init(&j.rng, seed);
    assert_true(shrink_scenario(s, &options, &small) > 0);
    scenario_release(&small);
    scenario_release(s);
}

TEST(test_shrink_scenario_gains_no_kind_of_fault)
{
    static const char *const scripts[] = {
        "scenario 2\nnetwork loss 5% reorder off\n",
        "scenario 3\nat 1s link 1<->2 delay 1ms..9ms reorder off\n",
    };
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct scenario s;
        swarm_scenario(engine, seed, &(struct swarm_options) {.mode = -1}, &s);
        shrink_and_release(&s, seed);
        assert_ok(scenario_parse(bytes_str(scripts[seed % ARRAY_SIZE(scripts)]), &s, NULL));
        s.engine = engine;
        shrink_and_release(&s, seed);
    }
}

/* Clocks on tapes. */

static bool has_clock_jump(uint64_t seed)
{
    char *text = NULL;
    size_t size = 0;
    FILE *steps = open_memstream(&text, &size);
    assert_true(random_run((struct random_options) {.engine = engine}, seed, steps,
                           &(struct random_result) {0}));
    assert_int_equal(fclose(steps), 0);
    const bool jumps = strstr(text, " jumps by ") != NULL;
    free(text);
    return jumps;
}

struct clocks {
    enum tape_verb verb; /* Of the current step. */
    uint64_t latest_us;  /* The latest time that any node has seen. */
    bool disagree;
};

static void note_verb(void *ctx, const struct tape_step *step, struct player_input)
{
    ((struct clocks *) ctx)->verb = step->verb;
}

static void note_time(void *ctx, const struct random_node *n)
{
    struct clocks *c = ctx;
    const bool looks = c->verb == TAPE_WAIT || c->verb == TAPE_DELIVER || c->verb == TAPE_READ;
    c->disagree |= looks && n->engine.now_us < c->latest_us;
    c->latest_us = u64_max(c->latest_us, n->engine.now_us);
}

static void note_nothing(void *, const struct random_world *)
{
}

TEST(test_shrink_edits_separate_clocks_only_if_one_has_jumped)
{
    uint32_t agreeing = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct clocks clocks = {0};
        const struct player_listener listener = {.trace.ctx = &clocks,
                                                 .step_begins = note_verb,
                                                 .step_ends = note_time,
                                                 .run_ends = note_nothing};
        struct tape tape = {0};
        struct tape played = {0};
        struct rng rng;
        rng_init(&rng, seed);
        random_record((struct random_options) {.engine = engine}, seed, &tape);
        for (uint32_t i = 0; i < seed % EDITS; i++) {
            shrink_edit(&tape, &rng);
        }
        player_play(&tape, (struct player_options) {.listener = &listener}, &played);
        assert_true(!clocks.disagree || has_clock_jump(seed));
        agreeing += clocks.disagree ? 0 : 1;
        tape_release(&played);
        tape_release(&tape);
    }
    assert_in_range(agreeing, 1, SEEDS - 1);
}

/* Messages on tapes. This engine answers reads alone once it has got a few messages, which is
 * quickest if one message arrives again and again. */

static uint32_t messages[RANDOM_NODES_MAX + 1];

static void start_counting(struct engine *e, const struct hard_state *hard)
{
    messages[e->options.self] = 0;
    engine->start(e, hard);
}

static void count_message(struct engine *e, const struct message *m)
{
    messages[e->options.self] += m->from != e->options.self ? 1 : 0;
    engine->step(e, m);
}

static int read_alone_later(struct engine *e, uint64_t ctx)
{
    if (messages[e->options.self] < MESSAGES_BEFORE_BUG) {
        return engine->read(e, ctx);
    }
    engine_read_done(e, (struct read_state) {ctx, log_commit(e->log), OK});
    return OK;
}

/* Returns the duplicates and the reordering that the names of the delivered messages show. */
static uint32_t faults_in_names(const struct tape *t)
{
    uint32_t faults = 0;
    for (const struct tape_step *b = t->steps; b < t->steps + t->count; b++) {
        bool again = false;
        bool late = false;
        for (const struct tape_step *a = t->steps; a < b && b->verb == TAPE_DELIVER; a++) {
            if (a->verb == TAPE_DELIVER && a->node == b->node && a->peer == b->peer &&
                a->message.type == b->message.type) {
                again |=
                    a->message.sent_in == b->message.sent_in && a->message.rank == b->message.rank;
                late |= a->message.sent_in > b->message.sent_in;
            }
        }
        faults |= again ? TAPE_FAULT_DUPLICATE : 0;
        faults |= late && !again ? TAPE_FAULT_REORDER : 0;
    }
    return faults;
}

TEST(test_shrink_tape_gains_no_fault_of_messages)
{
    struct engine_ops broken = *engine;
    broken.start = start_counting;
    broken.step = count_message;
    broken.read = read_alone_later;
    uint32_t lacked = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct tape recorded = {0};
        struct tape tape = {0};
        random_record((struct random_options) {.engine = &broken}, seed, &recorded);
        player_play(&recorded, (struct player_options) {0}, &tape);
        const uint32_t had = tape.faults;
        if (tape_red(&tape) && (~had & ~lacked & (TAPE_FAULT_GAP | TAPE_FAULT_DUPLICATE)) != 0) {
            assert_int_equal(faults_in_names(&tape) & TAPE_FAULT_DUPLICATE,
                             had & TAPE_FAULT_DUPLICATE);
            shrink_tape(&tape, 1);
            assert_int_equal((tape.faults | faults_in_names(&tape)) & ~had, 0);
            lacked |= ~had;
        }
        tape_release(&tape);
        tape_release(&recorded);
    }
    const uint32_t all = TAPE_FAULT_GAP | TAPE_FAULT_REORDER | TAPE_FAULT_DUPLICATE;
    assert_int_equal(lacked & all, all);
}
