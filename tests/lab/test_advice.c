/*
 * test_advice.c - the advice follows the results, whichever side they favour, and never rests on
 * one measure that another contradicts.
 */
#include <math.h>

#include "base/mem.h"
#include "base/text/text.h"
#include "lab/compare/answer/advice.h"
#include "lab/compare/ranking.h"
#include "tests/support/test.h"

enum { MS = 1000 };
enum { PAUSE, FAILED, PUT, CALLS, OTHER_PUT, ROWS };

static const char CUT[] = "a cut";

/* Nothing differs by a margin that matters, although the trials prove each difference. */
static const struct advice_row EVEN[ROWS] = {
    {{"", 0, MEASURE_PAUSE, SITUATION_PLAIN, CUT}, {17 * MS, 30 * MS}, true, 0},
    {{"", 0, MEASURE_MAJORITY_FAILED, SITUATION_PLAIN, CUT}, {0.5, 0}, true, 0},
    {{"", 0, MEASURE_MAJORITY_PUT, SITUATION_PLAIN, CUT}, {100, 95}, true, 0},
    {{"", 0, MEASURE_THROUGHPUT, SITUATION_PLAIN, CUT}, {100, 95}, true, 0},
    {{"", 2, MEASURE_MAJORITY_PUT, SITUATION_PLAIN, "no fault"}, {6, 6}, false, 0},
};

static void expect_advice(const struct advice_row *rows, const char *expected)
{
    static const char *const titles[] = {"A", "B"};
    struct buf out;
    buf_init(&out, 1000);
    advice_text(rows, ROWS, titles, &out);
    text_add(&out, "%c", '\0');
    assert_string_equal((const char *) out.data, expected);
    buf_release(&out);
}

TEST(test_advice_follows_the_results)
{
    struct advice_row rows[ROWS];
    memcpy(rows, EVEN, sizeof rows);
    expect_advice(rows, "");
    rows[OTHER_PUT].means[1] = 3;
    expect_advice(rows, "In some rows, the runs vary too much to rank A and B by median put.");
    rows[OTHER_PUT].means[1] = 6;
    rows[PUT].means[1] = 50;
    expect_advice(rows, "Choose B over A for faster puts with a cut.");
    rows[OTHER_PUT].means[1] = 3;
    expect_advice(rows, "Choose B over A for faster puts with a cut.");
    rows[OTHER_PUT].shown = true;
    expect_advice(rows, "Choose B over A for faster puts with a cut or no fault.");
    rows[FAILED].means[0] = 5;
    expect_advice(rows, "Choose B over A for fewer failed calls and faster puts with a cut, and "
                        "for faster puts with no fault.");
}

TEST(test_advice_counts_no_latency_twice)
{
    struct advice_row pause = EVEN[PAUSE];
    pause.means[1] = pause.means[0] + 249 * MS;
    assert_true(advice_wins(&pause, 0));
    pause.put_difference_us = 100 * MS;
    assert_false(advice_leads(&pause, 0));
    pause.means[1] += MS;
    assert_true(advice_wins(&pause, 0));
}

TEST(test_advice_never_rests_on_a_contradicted_measure)
{
    struct advice_row rows[ROWS];
    memcpy(rows, EVEN, sizeof rows);
    rows[PAUSE].means[0] = 600 * MS;
    expect_advice(rows, "Choose B over A for shorter pauses with a cut.");
    rows[CALLS].means[1] = 10;
    expect_advice(rows, "With a cut, there is a trade-off: A has 10.0 times as many answered "
                        "calls, but B has shorter pauses.");
    rows[CALLS].shown = false;
    expect_advice(rows, "With a cut, A has perhaps 10.0 times as many answered calls, "
                        "but B has shorter pauses.");
}

/* Each measure is even, or one side leads in it with or without proof. */
TEST(test_advice_names_every_mark_of_the_screen)
{
    static const char *const gains[] = {"shorter pauses", "fewer failed calls", "faster puts"};
    for (uint32_t choice = 0; choice < 5 * 5 * 5 * 5; choice++) {
        struct advice_row rows[ROWS];
        struct buf out;
        memcpy(rows, EVEN, sizeof rows);
        for (uint32_t i = PAUSE, rest = choice; i <= CALLS; i++, rest /= 5) {
            rows[i].means[rest % 5 % 2] += rest % 5 == 4 ? 0 : 900 * MS;
            rows[i].shown = rest % 5 < 2;
        }
        buf_init(&out, 1000);
        advice_text(rows, ROWS, (const char *const[]) {"A", "B"}, &out);
        text_add(&out, "%c", '\0');
        for (uint32_t i = PAUSE; i <= PUT; i++) {
            assert_true(!rows[i].shown || strstr((const char *) out.data, gains[i]) != NULL);
        }
        buf_release(&out);
    }
}

static bool names_a_winner(const struct comparison *c)
{
    static struct ranking r;
    ranking_init(&r, c);
    bool advises = strstr(r.matches[0].note, "Choose Raft") != NULL;
    bool busy = memmem(r.method.data, r.method.size, "was busy", strlen("was busy")) != NULL;
    assert_true(advises == r.judges && advises != busy);
    ranking_release(&r);
    return advises;
}

TEST(test_advice_names_no_winner_on_a_busy_machine)
{
    struct compare_script script = {.name = "calm", .path = "calm.fault"};
    scenario_init(&script.scenario, NULL, 1);
    script.scenario.length_us = 3000 * MS;
    script.scenario.think = (struct scenario_span) {10 * MS, 20 * MS};
    const struct compare_options o = {.run = {.trials = 6, .workers = 1, .program = "synod-sim"},
                                      .scripts = &script,
                                      .scripts_count = 1,
                                      .engines = {engine_by_name("paxos"), engine_by_name("raft")},
                                      .engines_count = 2,
                                      .named = true};
    struct comparison c;
    struct buf error;
    buf_init(&error, 1000);
    assert_int_equal(compare_run(&c, &o, &error), OK);
    assert_true(names_a_winner(&c));
    c.overloaded = 1;
    assert_true(names_a_winner(&c));
    c.overloaded = 2;
    assert_false(names_a_winner(&c));
    compare_release(&c);
    buf_release(&error);
    scenario_release(&script.scenario);
}

TEST(test_advice_covers_the_gets_and_the_tail)
{
    struct advice_row rows[ROWS] = {
        {{"", 0, MEASURE_PAUSE, SITUATION_OWN, "s"}, {20 * MS, 20 * MS}, false, 0},
        {{"", 0, MEASURE_MAJORITY_PUT, SITUATION_OWN, "s"}, {20 * MS, 20 * MS}, false, 0},
        {{"", 0, MEASURE_MAJORITY_PUT_P99, SITUATION_OWN, "s"}, {114 * MS, 81 * MS}, false, 0},
        {{"", 0, MEASURE_MAJORITY_GET, SITUATION_OWN, "s"}, {13 * MS, 20 * MS}, false, 0},
        {{"", 0, MEASURE_MAJORITY_GET_P99, SITUATION_OWN, "s"}, {30 * MS, 30 * MS}, false, 0},
    };
    expect_advice(rows, "The runs vary too much to rank A and B by p99 put or median get.");
    rows[2].shown = rows[3].shown = true;
    expect_advice(rows, "In \"s\", there is a trade-off: A has faster gets, but B has a lower p99 "
                        "of puts.");
    rows[3].shown = false; /* A lead that may be chance makes no trade-off. */
    expect_advice(rows, "In \"s\", A has perhaps faster gets, but B has a lower p99 of puts.");
    rows[3].shown = true;
    for (uint32_t i = 0; i < ROWS; i++) {
        rows[i].situation.kind = SITUATION_PLAIN; /* The standard screen lacks these columns. */
    }
    expect_advice(rows, "With s, there is a trade-off: A has faster gets (13.0 against 20.0 ms), "
                        "but B has a lower p99 of puts (81.0 against 114.0 ms).");
    rows[1] = (struct advice_row) {rows[1].situation, {20 * MS, 10 * MS}, true, 0};
    rows[3].shown = false;
    expect_advice(rows, "Choose B over A for faster puts with s.");
    for (uint32_t i = 0; i < ROWS; i++) {
        rows[i].situation.kind = SITUATION_OWN;
        rows[i].means[0] = fmax(rows[i].means[0], rows[i].means[1]);
    }
    expect_advice(rows, "Choose B over A for faster puts (median and p99) in \"s\".");
}
