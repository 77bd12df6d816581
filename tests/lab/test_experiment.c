/*
 * test_experiment.c - a trial is what it is, whatever runs beside it; patterns choose settings, and
 * statistics are of the trials that count.
 */
#include "lab/compare/experiment.h"

#include <math.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "tests/support/test.h"

enum { VALUE, NEVER, MEASURES };

struct input {
    double value;
    uint32_t misplaced_until; /* so many seeds put the leader elsewhere */
};

static void run(const void *input, struct outcome *o)
{
    const struct input *i = input;
    if (i->value < 0) {
        _exit(3);
    }
    o->values[VALUE] = i->value + o->number;
    o->weight = o->number + 1;
    o->misplaced = o->seed >> 24 < i->misplaced_until;
}

static const struct measure_of measures[] = {{"value", UNIT_TIME}, {"never", UNIT_COUNT}};
static const struct experiment_kind kind = {.measures = measures,
                                            .measures_count = MEASURES,
                                            .values = MEASURES,
                                            .input_size = sizeof(struct input),
                                            .run = run};

static struct experiment made(const struct experiment_options *options)
{
    struct experiment e;
    experiment_init(&e, &kind, options);
    experiment_add(&e, &(struct input){10, 0}, 4, "a", "x %d", 1);
    experiment_add(&e, &(struct input){20, 1}, 4, "a", "x %d", 2);
    experiment_add(&e, &(struct input){30, 9}, 4, "b", "y");
    experiment_add(&e, &(struct input){-1, 0}, 1, "c", "y");
    experiment_publish(&e, VALUE, 99, "published", "x 1");
    assert_int_equal(experiment_run(&e), OK);
    return e;
}

static double value(const struct experiment *e, const char *rows, const char *columns,
                    enum statistic stat)
{
    return experiment_value(e, rows, columns, (struct number){.stat = stat, .limit = 12});
}

TEST(test_experiment_patterns_choose_what_is_counted)
{
    const struct experiment_options options = {.workers = 2, .program = "synod-sim"};
    struct experiment e = made(&options);
    assert_true(value(&e, "a", "x 1", STAT_MEDIAN) == 11.5);
    assert_true(value(&e, "a", "x*", STAT_COUNT) == 8);
    assert_true(value(&e, "a", "x 1|x 2", STAT_MAX) == 23);
    assert_true(value(&e, "a", "x 1", STAT_WITHIN) == 0.75);
    assert_true(value(&e, "a", "x 1", STAT_MEAN) == 12); /* (10 + 2 * 11 + 3 * 12 + 4 * 13) / 10 */
    assert_true(value(&e, "*", "x 1", STAT_MAX) == 99);
    assert_true(isnan(value(&e, "b", "*", STAT_SUM))); /* what did not count is no zero */
    const struct number never = {NEVER, .stat = STAT_MISSING};
    assert_true(experiment_value(&e, "a", "*", never) == 8);
    experiment_release(&e);
}

TEST(test_experiment_plot_keeps_a_zero)
{
    const struct experiment_options options = {.workers = 1, .program = "synod-sim"};
    struct experiment e;
    struct buf text;
    experiment_init(&e, &kind, &options);
    experiment_add(&e, &(struct input){0, 0}, 1, "a", "0 entries");
    assert_ok(experiment_run(&e));
    buf_init(&text, SIZE_MAX);
    experiment_plot(&e, PLOT_LINE, "", "*", "*", (struct number){0}, &(struct json){.out = &text});
    assert_ok(buf_append(&text, "", 1));
    assert_non_null(strstr((const char *) text.data, "\"points\":[[0,0]]"));
    assert_non_null(strstr((const char *) text.data, "\"zero_at\":0.1"));
    buf_release(&text);
    experiment_release(&e);
}

TEST(test_experiment_health_is_of_all_trials)
{
    const struct experiment_options options = {.workers = 1, .program = "synod-sim"};
    struct experiment e = made(&options);
    struct experiment_health h = experiment_health(&e);
    assert_int_equal(h.run, 13);
    assert_int_equal(h.died, 1);
    assert_int_equal(h.misplaced, 4); /* the others found a seed that is right */
    assert_int_equal(h.violations, 0);
    experiment_release(&e);
}

TEST(test_experiment_trials_do_not_depend_on_processes)
{
    const struct experiment_options one = {.workers = 1, .trials = 7, .program = "synod-sim"};
    const struct experiment_options two = {.workers = 2, .trials = 7, .program = "synod-sim"};
    struct experiment a = made(&one);
    struct experiment b = made(&two);
    struct samples x = experiment_samples(&a, "*", "*", VALUE);
    struct samples y = experiment_samples(&b, "*", "*", VALUE);
    assert_int_equal(x.count, 2 * 7 + 1);
    assert_int_equal(x.count, y.count);
    assert_memory_equal(x.values, y.values, x.count * sizeof *x.values);
    free(x.values);
    free(y.values);
    experiment_release(&a);
    experiment_release(&b);
}
