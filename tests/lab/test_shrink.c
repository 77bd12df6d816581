/*
 * test_shrink.c - a red scenario becomes a small one that is still red (S5), in a bounded number of
 * tries; what counts as red is made up here.
 */
#include "lab/cmd/shrink.h"

#include <string.h>

#include "base/mem.h"
#include "lab/scenario/swarm.h"
#include "tests/support/test.h"

enum { TEXT_MAX = 1 << 20, TRIES_MAX = 100000 };

struct judge {
    bool (*red)(const struct scenario *s);
    uint32_t calls;
    uint32_t progress_calls;
    bool wrong; /* something was not as promised */
    uint64_t at_us;
};

static bool on_red(void *ctx, const struct scenario *s)
{
    struct judge *judge = ctx;
    judge->calls++;
    judge->wrong = judge->wrong || scenario_check(s, NULL) != OK;
    return judge->red(s);
}

static uint64_t on_red_at(void *ctx)
{
    const struct judge *judge = ctx;
    return judge->at_us;
}

static void on_progress(void *ctx, const struct shrink_progress *progress)
{
    struct judge *judge = ctx;
    judge->progress_calls++;
    judge->wrong = judge->wrong || progress->tries != judge->calls || progress->what == NULL ||
                   (progress->smaller && !judge->red(progress->best));
}

static uint32_t shrink(struct judge *judge, const struct scenario *from, uint32_t tries_max,
                       struct scenario *ret)
{
    const struct shrink_options options = {.red = on_red,
                                           .red_at_us = on_red_at,
                                           .ctx = judge,
                                           .tries_max = tries_max,
                                           .progress = on_progress};
    assert_true(judge->red(from));
    uint32_t tries = shrink_scenario(from, &options, ret);
    assert_int_equal(tries, judge->calls);
    assert_int_equal(tries, judge->progress_calls);
    assert_false(judge->wrong);
    assert_true(judge->red(ret));
    assert_int_equal(scenario_check(ret, NULL), OK);
    return tries;
}

static void add(struct scenario *s, uint64_t at_us, uint32_t kind, uint32_t a, uint32_t b)
{
    const struct scenario_step step = {.at_us = at_us, .kind = (uint8_t) kind, .a = a, .b = b};
    scenario_add(s, &step);
}

/* Steps of all sorts in which the two wanted ones are lost. */
static void messy(struct scenario *s)
{
    const struct swarm_options options = {5, SCENARIO_SAFETY, false};
    for (uint64_t seed = 1;; seed++) {
        swarm_scenario(engine_by_name("raft"), seed, &options, s);
        if (s->steps_count > 200 && s->clients > 5) {
            break;
        }
        scenario_release(s);
    }
    add(s, s->length_us / 2 + 17, STEP_POWER_LOSS, 2, 0);
    add(s, s->length_us / 2 + 1234567, STEP_CUT, 1, 3);
}

/* Crash 2 and later cut 1->3, with two clients at least. */
static bool crash_then_cut(const struct scenario *s)
{
    bool crashed = false;
    for (uint32_t i = 0; i < s->steps_count; i++) {
        const struct scenario_step *step = &s->steps[i];
        crashed = crashed || (step->kind == STEP_POWER_LOSS && step->a == 2);
        if (crashed && step->kind == STEP_CUT && step->a == 1 && step->b == 3) {
            return s->clients >= 2;
        }
    }
    return false;
}

TEST(test_shrink_finds_the_two_steps_that_matter)
{
    struct judge judge = {.red = crash_then_cut};
    struct scenario from;
    struct scenario small;
    struct scenario usual;
    messy(&from);
    uint32_t tries = shrink(&judge, &from, TRIES_MAX, &small);
    assert_int_equal(small.steps_count, 2);
    assert_int_equal(small.steps[0].kind, STEP_POWER_LOSS);
    assert_int_equal(small.steps[1].kind, STEP_CUT);
    assert_int_equal(small.nodes, 3);
    assert_int_equal(small.clients, 2);
    assert_int_equal(small.keys, 1);
    assert_int_equal(small.steps[1].at_us % 1000, 0);
    assert_true(small.length_us < from.length_us);
    scenario_init(&usual, small.engine, small.seed);
    assert_memory_equal(small.options, usual.options, sizeof small.options);
    assert_int_equal(small.loss_permyriad, 0);
    assert_int_equal(small.duplicate_permyriad, 0);
    uint32_t weights = 0;
    for (uint32_t i = 0; i < SCENARIO_OPS; i++) {
        weights += small.mix[i];
    }
    assert_int_equal(weights, 1);
    assert_true(tries < 250);
    scenario_release(&small);
    scenario_release(&from);
}

/* Far apart and of one kind with all others: in n log n and not in n^2 tries. */
static bool three_long_pauses(const struct scenario *s)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < s->steps_count; i++) {
        count += s->steps[i].kind == STEP_PAUSE && s->steps[i].for_us >= 7000000 ? 1 : 0;
    }
    return count >= 3;
}

TEST(test_shrink_of_many_steps_takes_few_tries)
{
    struct judge judge = {.red = three_long_pauses};
    struct scenario from;
    struct scenario small;
    scenario_init(&from, NULL, 1);
    from.nodes = 7;
    for (uint32_t i = 0; i < 2000; i++) {
        const struct scenario_step step = {.at_us = i * 10000,
                                           .kind = STEP_PAUSE,
                                           .a = i % 700 == 350 ? 7 : i % 3 + 1,
                                           .for_us = i % 700 == 350 ? 7654321 : 1000};
        scenario_add(&from, &step);
    }
    uint32_t tries = shrink(&judge, &from, TRIES_MAX, &small);
    assert_int_equal(small.steps_count, 3);
    assert_int_equal(small.steps[0].for_us, 7000000);
    assert_int_equal(small.nodes, 1); /* node 7 became node 1 */
    assert_true(tries < 250);
    scenario_release(&small);
    scenario_release(&from);
}

/* The first try cuts off what comes behind the violation. */
static bool early(const struct scenario *s)
{
    return s->length_us > 3456789;
}

TEST(test_shrink_cuts_right_behind_the_violation)
{
    struct judge judge = {.red = early, .at_us = 3456789};
    struct scenario from;
    struct scenario small;
    scenario_init(&from, NULL, 1);
    from.length_us = 3600000000;
    for (uint32_t i = 1; i <= 1000; i++) {
        add(&from, i * 1000000, STEP_HEAL, 0, 0);
    }
    uint32_t tries = shrink(&judge, &from, 1, &small);
    assert_int_equal(tries, 1);
    assert_int_equal(small.length_us, 3457000);
    assert_int_equal(small.steps_count, 3);
    scenario_release(&small);
    scenario_release(&from);
}

static bool always(const struct scenario *s)
{
    (void) s;
    return true;
}

TEST(test_shrink_of_what_is_always_red_is_next_to_nothing)
{
    struct judge judge = {.red = always};
    struct scenario from;
    struct scenario small;
    struct buf text;
    buf_init(&text, TEXT_MAX);
    messy(&from);
    uint32_t tries = shrink(&judge, &from, TRIES_MAX, &small);
    assert_int_equal(small.steps_count, 0);
    assert_int_equal(small.nodes, 1);
    assert_int_equal(small.clients, 0);
    assert_true(tries < 60);
    assert_int_equal(scenario_print(&small, &text), OK);
    assert_true(text.size < 400);
    scenario_release(&small);
    scenario_release(&from);
    buf_release(&text);
}

/* What a run needs to be red, by its steps. */

static bool wiped(const struct scenario *s)
{
    for (uint32_t i = 0; i < s->steps_count; i++) {
        if (s->steps[i].kind == STEP_DISK_WIPE) {
            return true;
        }
    }
    return false;
}

static bool parted(const struct scenario *s)
{
    for (uint32_t i = 0; i < s->steps_count; i++) {
        if (memchr(s->steps[i].group, 2, sizeof s->steps[i].group) != NULL) {
            return s->mode == SCENARIO_LIVENESS;
        }
    }
    return false;
}

static bool starred(const struct scenario *s)
{
    return s->hub != 0;
}

static bool cut_at_the_end(const struct scenario *s)
{
    const struct scenario_step *last = s->steps_count == 0 ? NULL : &s->steps[s->steps_count - 1];
    return last != NULL && last->kind == STEP_CUT && last->at_us == s->length_us;
}

static bool crashes_when_led(const struct scenario *s)
{
    for (uint32_t i = 0; i < s->steps_count; i++) {
        if (s->steps[i].when.kind == WHEN_LEADER_IS && s->steps[i].kind == STEP_CRASH) {
            return true;
        }
    }
    return false;
}

TEST(test_shrink_keeps_what_the_violation_needs)
{
    static const struct {
        bool (*red)(const struct scenario *s);
        const char *from;
        const char *head; /* of the small one */
        const char *steps;
    } cases[] = {
        /* A disk can only be damaged while its node is down: what is not possible is not tried. */
        {wiped,
         "nodes 7\n"
         "at 1ms power-loss 2 4\nat 1ms disk 4 wipe\nat 2ms restart all\n"
         "at 5ms power-loss 7\nat 6ms disk 7 wipe\nat 7ms restart 7\n",
         "safety\nnodes 1\nseed 1\nlength 20ms", "at 1ms power-loss 1\nat 1ms disk 1 wipe\n"},
        /* Nodes are taken out of the middle: the others move up, in links, groups and core. */
        {parted,
         "nodes 7\nmode liveness core 2 4 5 7\n"
         "at 1s partition 1 2 | 3 5 | 4 6\nat 2s cut 6->7\n",
         "liveness core 2 3\nnodes 3\nseed 1\nlength 20ms", "at 20ms partition 1 | 2\n"},
        {starred, "nodes 5\nmode liveness core 2 4 5 hub 4\n",
         "liveness core 1 hub 1\nnodes 1\nseed 1\nlength 20ms", ""},
        /* What stays broken at the end of a run is at the end of a shorter one as well. */
        {cut_at_the_end, "at 5s heal\nat 20s cut 1->2\n", "safety\nnodes 2\nseed 1\nlength 20ms",
         "at 20ms cut 1->2\n"},
        /* Steps with conditions go like others, and what is left of one is plain. */
        {crashes_when_led,
         "nodes 5\nclients 8 keys 5 rate 200 value 256 reads local\n"
         "when leader changes times 3 crash leader for 1s\n"
         "when leader is 4 from 1234567us after 7654321us times 9 crash 2\n"
         "when stops 3 heal\nat 2s link 1->2 rate 1MiB\nexpect red K1\n",
         "safety\nnodes 2\nseed 1\nlength 20ms",
         "when leader is 2 from 20ms crash 1\nexpect red K1\n"},
    };
    for (uint32_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct judge judge = {.red = cases[i].red};
        struct scenario from;
        struct scenario small;
        struct buf text;
        struct buf expected;
        buf_init(&text, TEXT_MAX);
        assert_int_equal(buf_printf(&text, "# About.\nscenario 2\n%s", cases[i].from), OK);
        assert_int_equal(scenario_parse(buf_bytes(&text), &from, NULL), OK);
        from.engine = engine_by_name("raft");
        (void) shrink(&judge, &from, TRIES_MAX, &small); /* the tries do not matter */
        buf_clear(&text);
        assert_int_equal(scenario_print(&small, &text), OK);
        assert_int_equal(buf_append(&text, "", 1), OK);
        buf_init(&expected, TEXT_MAX);
        assert_int_equal(buf_printf(&expected,
                                    "# About.\nscenario 2\nengine raft\nmode %s\n"
                                    "clients 0 keys 1 think 50ms..250ms timeout 5s retry 0\nmix\n"
                                    "network delay 100us..3ms loss 0 duplicate 0\n"
                                    "disk log 100us..1.5ms state 500us..5ms read 50us..2ms\n%s%c",
                                    cases[i].head, cases[i].steps, 0),
                         OK);
        assert_string_equal((char *) text.data, (char *) expected.data);
        buf_release(&expected);
        scenario_release(&from);
        scenario_release(&small);
        buf_release(&text);
    }
}

TEST(test_shrink_stops_at_the_most_tries)
{
    struct judge judge = {.red = crash_then_cut};
    struct scenario from;
    struct scenario small;
    messy(&from);
    assert_int_equal(shrink(&judge, &from, 7, &small), 7);
    assert_true(small.steps_count < from.steps_count);
    scenario_release(&small);
    judge = (struct judge){.red = crash_then_cut};
    assert_int_equal(shrink(&judge, &from, 0, &small), 0);
    assert_int_equal(small.steps_count, from.steps_count);
    scenario_release(&small);
    scenario_release(&from);
}
