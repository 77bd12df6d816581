/*
 * test_measure_laws.c - laws that the figures of any script obey. Each is tried on every fault of
 * SCENARIO_STEP_MAP, with a drawn engine, seed and time, and most compare every measure.
 */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/rng.h"
#include "base/text/text.h"
#include "lab/run/measure.h"
#include "lab/scenario/scenario_step.h"
#include "lab/sim/sim.h"
#include "tests/support/test.h"

enum { MS = 1000, ELECTION_US = 100 * MS, LASTS_US = 300 * MS, AGAIN_US = 900 * MS };

static const char *const FORMS[] = {
#define X(name, form, ...) form,
    SCENARIO_STEP_MAP(X)
#undef X
};

/* A fault with a new kind of operand does not parse until it has a row here. */
static const char *const OPERANDS[][2] = {
    {"NODE", "2"},    {"FOR", "for 300ms"},      {"TIME", "20ms"},      {"LINK", "2<->all"},
    {"FACTOR", "20"}, {"QUALITY", "delay 20ms"}, {"GROUPS", "2 | 1 3"}, {"CALL", "sync"},
    {"FILE", "log"},  {"PPM", "200ppm"},         {"SHARE", "95%"},
};

/* A run without steps, and one fault for it. */
struct sample {
    struct scenario calm;
    struct scenario_step fault;
};

static void draw(uint8_t kind, struct sample *s)
{
    char *form = xstrdup(FORMS[kind]);
    struct buf text;
    struct rng rng;
    rng_init(&rng, kind);
    buf_init(&text, 1000);
    text_add(&text,
             "length 2500ms\noption election 100ms heartbeat 20ms resend 30ms\n"
             "clients 16 keys 50 rate 100 timeout 200ms probes off\nat %ums",
             (unsigned) rng_between(&rng, 500, 700));
    for (const char *word = strtok(form, " "); word != NULL; word = strtok(NULL, " ")) {
        for (size_t i = 0; i < ARRAY_SIZE(OPERANDS); i++) {
            word = strcmp(word, OPERANDS[i][0]) == 0 ? OPERANDS[i][1] : word;
        }
        text_add(&text, " %s", word);
    }
    text_add(&text, "%s", scenario_step_end(kind) != STEP_NONE ? " for 300ms" : "");
    text_add(&text, "%s", kind == STEP_DISK_FILL ? "\noption disk-size 4GiB" : "");
    assert_ok(scenario_parse(buf_bytes(&text), &s->calm, NULL));
    s->fault = s->calm.steps[0];
    scenario_release(&s->calm);
    s->calm.engine = engine_at((uint32_t) rng_below(&rng, 3));
    s->calm.seed = rng_below(&rng, 1000);
    buf_release(&text);
    free(form);
}

/* Damage to a stopped node's disk always lies within a crash, which has its own turn. */
static void for_each_fault(void (*law)(struct sample *s))
{
    for (uint8_t kind = 0; kind < (uint8_t) STEP_KINDS; kind++) {
        if (scenario_step_harms(kind) && !scenario_step_needs_down(kind)) {
            struct sample s;
            draw(kind, &s);
            law(&s);
        }
    }
}

/* `other` is a second step, or NULL. */
static struct measured run(const struct sample *sample, const struct scenario_step *other)
{
    struct scenario s = sample->calm;
    struct measured m;
    scenario_add(&s, &sample->fault);
    if (other != NULL) {
        scenario_add(&s, other);
    }
    struct record record;
    record_init(&record, &s, false);
    const struct run_hooks hooks = record_hooks(&record);
    sim_execute(&s, &hooks, &record.result);
    measure_record(&record, &m);
    record_release(&record);
    scenario_release(&s);
    assert_true(m.outcome == OUTCOME_GREEN || m.outcome == OUTCOME_MISSED);
    return m;
}

static void expect_same(const struct sample *s, uint32_t measure, const struct measured *a,
                        const struct measured *b)
{
    double x = a->values[measure];
    double y = b->values[measure];
    if (x != y && !(isnan(x) && isnan(y))) {
        fail_msg("%s: %s is %g, and then %g", FORMS[s->fault.kind], measure_word(measure), x, y);
    }
}

static void expect_all_same(const struct sample *s, struct measured a, struct measured b)
{
    for (uint32_t measure = 0; measure < MEASURES; measure++) {
        expect_same(s, measure, &a, &b);
    }
    assert_int_equal(a.warm_up_us, b.warm_up_us);
    assert_int_equal(a.away_max, b.away_max);
}

static void end_by_a_step(struct sample *s)
{
    struct scenario_step end;
    if (scenario_undo(&s->fault, s->fault.a, &end)) {
        const struct measured timed = run(s, NULL);
        end.at_us = s->fault.at_us + s->fault.for_us;
        s->fault.for_us = 0;
        expect_all_same(s, timed, run(s, &end));
        s->fault.for_us = SCENARIO_HOUR_US;
        expect_all_same(s, timed, run(s, &end));
    }
}

TEST(test_laws_a_step_ends_a_fault_as_its_duration_does)
{
    for_each_fault(end_by_a_step);
}

static void add_idle_lines(struct sample *s)
{
    const struct measured plain = run(s, NULL);
    const struct scenario_step heal = {.kind = STEP_HEAL, .at_us = s->fault.at_us + AGAIN_US};
    s->calm.available_us = UINT64_C(10) * MS;
    expect_all_same(s, plain, run(s, &heal));
}

TEST(test_laws_an_expectation_and_a_needless_heal_change_nothing)
{
    for_each_fault(add_idle_lines);
}

static void begin_by_a_condition(struct sample *s)
{
    const struct scenario_step crash = {.kind = STEP_CRASH,
                                        .a = 3,
                                        .at_us = s->fault.at_us - MS,
                                        .for_us = ELECTION_US};
    const struct measured timed = run(s, &crash);
    s->fault.at_us = 0;
    s->fault.when = (struct scenario_when) {.kind = WHEN_STOPS, .node = 3, .after_us = MS};
    expect_all_same(s, timed, run(s, &crash));
}

TEST(test_laws_a_condition_begins_a_fault_as_its_time_does)
{
    for_each_fault(begin_by_a_condition);
}

static void prolong_the_run(struct sample *s)
{
    const struct measured brief = run(s, NULL);
    s->calm.length_us += AGAIN_US;
    const struct measured longer = run(s, NULL);
    for (uint32_t measure = 0; measure < MEASURES && brief.spans_count > 0; measure++) {
        if (strstr(measure_word(measure), "majority") || strstr(measure_word(measure), "fault")) {
            expect_same(s, measure, &brief, &longer);
        }
    }
}

TEST(test_laws_calm_time_does_not_dilute_a_fault)
{
    for_each_fault(prolong_the_run);
}

static void repeat(struct sample *s)
{
    struct scenario_step again = s->fault;
    again.at_us += AGAIN_US;
    const struct measured m = run(s, &again);
    assert_true(m.spans_count == 2 || m.missing);
    for (uint32_t i = 0; i < m.spans_count; i++) {
        assert_int_equal((m.spans[i].from_us - s->fault.at_us) % AGAIN_US, 0);
        assert_int_equal(m.spans[i].to_us - m.spans[i].from_us,
                         s->fault.for_us != 0 ? LASTS_US : 2 * ELECTION_US);
    }
    if (s->fault.kind == STEP_QUALITY) { /* With all links slow, no put of either span is fast. */
        s->fault.a = again.a = SCENARIO_NODE_ALL;
        s->calm.timeout_us = SCENARIO_HOUR_US;
        assert_true(run(s, &again).values[MEASURE_MAJORITY_PUT] >= 40 * MS);
    }
}

TEST(test_laws_a_repeated_fault_leaves_out_the_time_between)
{
    for_each_fault(repeat);
}

/* The fault never ends. Unless it names its nodes otherwise, it hits all of them. */
static void end_during_the_fault(struct sample *s)
{
    static const enum measure outages[] = {MEASURE_PAUSE, MEASURE_DOWN, MEASURE_GAP,
                                           MEASURE_FIRST_COMMIT, MEASURE_SLOW};
    s->calm.probes = SWITCH_ON;
    s->calm.warm_up_us = s->fault.at_us;
    s->calm.length_us = s->fault.at_us + AGAIN_US;
    s->fault.a = s->fault.a != 0 ? SCENARIO_NODE_ALL : 0;
    s->fault.for_us = s->fault.for_us != 0 ? UINT64_C(3) * AGAIN_US : 0;
    const struct measured brief = run(s, NULL);
    s->calm.length_us += AGAIN_US;
    const struct measured longer = run(s, NULL);
    for (size_t i = 0; i < ARRAY_SIZE(outages); i++) {
        bool marked = (brief.unfinished & MEASURE_BIT(outages[i])) != 0;
        /* A longer run may also meet a slightly longer gap by chance. */
        if (!marked && longer.values[outages[i]] > brief.values[outages[i]] + ELECTION_US) {
            expect_same(s, outages[i], &brief, &longer);
        }
    }
}

TEST(test_laws_an_unmarked_outage_does_not_grow_with_the_run)
{
    for_each_fault(end_during_the_fault);
}

static void end_after_the_fault(struct sample *s)
{
    s->calm.probes = SWITCH_ON;
    /* The clients' last gap can be their longest by chance. */
    assert_int_equal(run(s, NULL).unfinished & ~MEASURE_BIT(MEASURE_GAP), 0);
}

TEST(test_laws_an_outage_that_has_ended_is_not_marked)
{
    for_each_fault(end_after_the_fault);
}
