/*
 * test_script_run.c - the figures that run scripts: their scripts are possible ones, and a trial
 * that proves nothing fails its figure.
 */
#include "lab/compare/script_run.h"

#include <math.h>
#include <string.h>

#include "tests/support/test.h"

#define SCRIPT "scenario 2\nlength 4s warm-up 1s\nclients 4 rate 100\nmix put 1 get 1\n"

TEST(test_script_run_every_setting_of_every_figure_loads)
{
    uint32_t loaded = 0;
    for (uint32_t i = 0; figure_at(i / 2) != NULL; i++) {
        const struct experiment_options options = {.quick = i % 2 == 0, .real = true};
        const struct figure_ops *ops = figure_at(i / 2);
        struct experiment e;
        if (ops->kind->run != script_kind.run) {
            continue;
        }
        experiment_init(&e, ops->kind, &options);
        ops->plan(&e);
        for (uint32_t k = 0; k < e.count; k++, loaded++) {
            struct scenario s;
            struct buf error;
            buf_init(&error, 512);
            if (script_load(e.settings[k].input, &s, &error) != OK) {
                fail_msg("%s: %.*s", ops->name, (int) error.size, (const char *) error.data);
            }
            assert_true(s.requirements_count > 0);
            scenario_release(&s);
            buf_release(&error);
        }
        experiment_release(&e);
    }
    assert_true(loaded > 100);
}

static const struct outcome *trial(const char *text)
{
    static double values[SCRIPT_VALUES];
    static struct outcome o;
    struct script_run run = {.engine = engine_by_name("raft")};
    for (uint32_t i = 0; i < SCRIPT_VALUES; i++) {
        values[i] = NAN;
    }
    o = (struct outcome) {.seed = 1, .values = values};
    script_write(&run, "%s", text);
    script_kind.run(&run, &o);
    return &o;
}

TEST(test_script_run_void_red_or_bad_script_is_a_failure_without_numbers)
{
    const struct outcome *o = trial(SCRIPT "require snapshot installs\n");
    assert_non_null(strstr(o->failure, "void: require snapshot installs"));
    assert_true(isnan(o->values[MEASURE_THROUGHPUT]));
    assert_non_null(strstr(trial(SCRIPT "expect writes 100000\n")->failure, "R11"));
    assert_non_null(strstr(trial(SCRIPT "nonsense\n")->failure, "unknown line"));
}

/* The node cannot catch up while it is cut off. */
TEST(test_script_run_completion_waits_for_the_node_that_returns)
{
#define RETURNS SCRIPT "priorities 1 1 0\nat 500ms crash 3\nat 2s restart 3\n"
    assert_true(isnan(trial(SCRIPT)->values[SCRIPT_COMPLETED]));
    assert_true(isnan(trial(RETURNS "at 2s isolate 3\n")->values[SCRIPT_COMPLETED]));
    double us = trial(RETURNS "at 2s isolate 3 for 1s\n")->values[SCRIPT_COMPLETED];
    assert_in_range((uint64_t) us, 1000000, 1900000);
}

/* The Raft row gets slower disks than the Multi-Paxos row in one column only. */
static void plan_unequal(struct experiment *e)
{
    for (uint32_t i = 0; i < 4; i++) {
        struct script_run run = {.engine = engine_by_name("raft")};
        script_write(&run, "scenario 2\nlength 2s warm-up 1s\nmix put 1\n%s",
                     i == 3 ? "disk log 50ms\n" : "");
        experiment_add(e, &run, 6, i % 2 == 0 ? "multipaxos" : "raft", i < 2 ? "equal" : "unequal");
    }
}

static void show_unequal(struct figure *f)
{
    const uint32_t measure = MEASURE_PUT_P50;
    script_finding(f, "", script_table_of(f, "", "*", &measure, 1));
}

TEST(test_script_run_table_claims_only_a_difference_that_is_there)
{
    const struct figure_ops ops = {.name = "test",
                                   .kind = &script_kind,
                                   .plan = plan_unequal,
                                   .show = show_unequal};
    const struct experiment_options options = {.seed = 1, .workers = 1, .program = "synod-sim"};
    struct figure f;
    assert_int_equal(figure_make(&f, &ops, &options), OK);
    assert_int_equal(f.failed, 0);
    assert_string_equal(f.tables[0].cells[4].text, "no difference shown");
    assert_non_null(strstr(f.tables[0].cells[9].text, " ms more ("));
    assert_non_null(strstr(f.finding, "shown in 1 row."));
    figure_release(&f);
}
