/*
 * test_stats.c - quantiles and ranges against values computed exactly (in rationals), and against
 * what they promise: a range at 95 % holds the truth in at least about 95 of 100 seeded samples.
 */
#include "lab/support/stats.h"

#include <math.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/rng.h"
#include "tests/support/test.h"

static bool near(double a, double b)
{
    return fabs(a - b) <= 1e-12 * fmax(1, fabs(b));
}

TEST(test_stats_nan_is_left_out)
{
    double samples[] = {NAN, 3, 1, NAN, 2};
    size_t count;
    double *sorted = stats_sorted(samples, ARRAY_SIZE(samples), &count);
    assert_int_equal(count, 3);
    assert_true(sorted[0] == 1 && sorted[1] == 2 && sorted[2] == 3);
    free(sorted);
}

TEST(test_stats_no_samples_give_nan)
{
    double samples[] = {NAN};
    struct stats_summary s;
    stats_summary(samples, 1, &s);
    assert_int_equal(s.count, 0);
    assert_true(isnan(s.min) && isnan(s.median) && isnan(s.p99) && isnan(s.max));
    assert_true(isnan(s.low) && isnan(s.high) && !s.sure);
    stats_summary(NULL, 0, &s);
    assert_int_equal(s.count, 0);
}

/* Hyndman and Fan 1996, type 7: the value at (n - 1) p. */
TEST(test_stats_quantile_interpolates)
{
    static const double sorted[] = {1, 2, 4, 8, 16};
    static const struct {
        double share, value;
    } cases[] = {{0, 1},    {0.25, 2},   {0.5, 4},     {0.1, 1.4},    {0.6, 5.6},
                 {0.75, 8}, {0.9, 12.8}, {0.95, 14.4}, {0.99, 15.68}, {1, 16}};

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        assert_true(near(stats_quantile(sorted, 5, cases[i].share), cases[i].value));
    }
    assert_true(stats_quantile(sorted, 1, 0.99) == 1);
    assert_true(near(stats_quantile(sorted, 2, 0.5), 1.5));
}

TEST(test_stats_quantile_of_what_never_ended_is_infinite)
{
    static const double sorted[] = {1, 2, INFINITY, INFINITY};
    assert_true(stats_quantile(sorted, 4, 1.0 / 3) == 2);
    assert_true(isinf(stats_quantile(sorted, 4, 0.5)));
    assert_true(isinf(stats_quantile(sorted, 4, 0.9)));
}

/* The numbers of the order statistics, from 1, for samples 1, 2, ... n. Exact binomial sums. */
TEST(test_stats_quantile_range_is_of_exact_order_statistics)
{
    static const struct {
        size_t count;
        double share;
        bool sure;
        double low, high;
    } cases[] = {{1, 0.5, false, 1, 1},          {5, 0.5, false, 1, 5}, /* 93.75 % */
                 {6, 0.5, true, 1, 6},                                  /* 96.9 % */
                 {9, 0.5, true, 2, 8},           {10, 0.5, true, 2, 9},
                 {20, 0.5, true, 6, 15},         {100, 0.5, true, 40, 61},
                 {100, 0.25, true, 17, 35},      {1000, 0.5, true, 469, 532},
                 {1000, 0.9, true, 881, 919},    {1000, 0.99, true, 983, 997},
                 {367, 0.99, false, 1, 367},     {368, 0.99, true, 360, 368},
                 {10000, 0.5, true, 4902, 5099}, {100000, 0.5, true, 49690, 50311},
                 {100, 0, false, 1, 100},        {100, 1, false, 1, 100}};
    double *sorted = xcalloc(100000, sizeof *sorted);
    double low;
    double high;

    for (size_t i = 0; i < 100000; i++) {
        sorted[i] = (double) (i + 1);
    }
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        bool sure = stats_quantile_range(sorted, cases[i].count, cases[i].share, &low, &high);
        assert_int_equal(sure, cases[i].sure);
        assert_true(low == cases[i].low);
        assert_true(high == cases[i].high);
    }
    free(sorted);
}

static double uniform(struct rng *r)
{
    return (double) (rng_u64(r) >> 11) * 0x1p-53;
}

TEST(test_stats_quantile_range_covers_the_quantile)
{
    enum { ROUNDS = 20000, COUNT_MAX = 1000 };
    static const struct {
        size_t count;
        double share;
    } cases[] = {{10, 0.5}, {33, 0.5}, {100, 0.25}, {500, 0.9}, {400, 0.99}};
    double samples[COUNT_MAX];
    struct rng r;

    rng_init(&r, 1);
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        uint32_t rounds = (uint32_t) (ROUNDS * 10 / (10 + cases[i].count / 10));
        uint32_t covered = 0;
        for (uint32_t k = 0; k < rounds; k++) {
            double low;
            double high;
            size_t count;
            for (size_t s = 0; s < cases[i].count; s++) {
                samples[s] = uniform(&r);
            }
            double *sorted = stats_sorted(samples, cases[i].count, &count);
            assert_true(stats_quantile_range(sorted, count, cases[i].share, &low, &high));
            covered += low <= cases[i].share && cases[i].share <= high;
            free(sorted);
        }
        /* At least 95 %, but for three deviations of the simulation; and not simply everything. */
        assert_true(covered >= 0.95 * rounds - 3 * sqrt(0.95 * 0.05 * rounds));
        assert_true(covered < 0.99 * rounds);
    }
}

TEST(test_stats_summary_holds_together)
{
    double samples[101];
    struct stats_summary s;
    for (size_t i = 0; i < ARRAY_SIZE(samples); i++) {
        samples[i] = (double) (100 - i);
    }
    stats_summary(samples, ARRAY_SIZE(samples), &s);
    assert_int_equal(s.count, 101);
    assert_true(s.min == 0 && s.p25 == 25 && s.median == 50 && s.p75 == 75);
    assert_true(near(s.p95, 95) && near(s.p99, 99) && s.max == 100);
    assert_true(s.sure && s.low == 40 && s.high == 60);
    assert_true(samples[0] == 100); /* not sorted in place */
}

/* The values of the printed tables of Student's distribution. */
TEST(test_stats_student_agrees_with_the_tables)
{
    assert_true(fabs(stats_student(1, 0.05) - 12.706) < 1e-3);
    assert_true(fabs(stats_student(2, 0.05) - 4.303) < 1e-3);
    assert_true(fabs(stats_student(5, 0.05) - 2.571) < 1e-3);
    assert_true(fabs(stats_student(29, 0.002) - 3.396) < 1e-3);
    assert_true(fabs(stats_student(120, 0.01) - 2.617) < 1e-3);
}

/* The seeds differ far more than the systems, so only pairing can show the difference. */
TEST(test_stats_paired_difference_is_shown_only_if_the_interval_excludes_zero)
{
    double a[] = {101, 502, 903, 301, 702, 203};
    const double b[] = {100, 500, 900, 300, 700, 200};
    struct stats_paired p = stats_paired(a, b, 6, 1);
    assert_true(p.shown && near(p.difference, 2) && near(p.mean_b, 450));
    assert_true(fabs(p.low - 1.0614) < 1e-3 && fabs(p.high - 2.9386) < 1e-3);
    assert_true(stats_paired(b, a, 6, 1).shown);
    assert_false(stats_paired(a, b, 6, 50).shown); /* one of many comparisons */
    assert_false(stats_paired(a, b, 5, 1).shown);  /* too few */
    assert_false(stats_paired(a, a, 6, 1).shown);
    a[0] = NAN;
    p = stats_paired(a, b, 6, 1);
    assert_true(!p.shown && p.pairs == 0 && isnan(p.difference));
}

/* Two equal systems with skewed times: at most one table in twenty may claim anything. */
TEST(test_stats_paired_table_of_equal_systems_seldom_claims_a_difference)
{
    enum { TABLES = 400, ROWS = 12, PAIRS = 20 };
    struct rng rng;
    uint32_t wrong = 0;
    rng_init(&rng, 1);
    for (uint32_t table = 0; table < TABLES; table++) {
        bool claims = false;
        for (uint32_t row = 0; row < ROWS; row++) {
            double times[2 * PAIRS];
            for (uint32_t i = 0; i < 2 * PAIRS; i++) {
                times[i] = (double) (500 + rng_below(&rng, 300)) * (rng_chance(&rng, 1, 8) ? 2 : 1);
            }
            claims = stats_paired(times, times + PAIRS, PAIRS, ROWS).shown || claims;
        }
        wrong += claims;
    }
    assert_true(wrong <= TABLES / 20);
}
