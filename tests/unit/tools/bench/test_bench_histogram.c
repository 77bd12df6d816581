/*
 * test_bench_histogram.c - the histogram that latencies are read from.
 */
#include <string.h>

#include "tools/bench/bench_histogram.h"
#include "tests/support/test.h"

static struct histogram h;

TEST(test_histogram_empty_is_zero)
{
    memset(&h, 0, sizeof h);
    assert_int_equal(histogram_quantile(&h, 500000), 0);
    assert_int_equal(histogram_mean(&h), 0);
}

TEST(test_histogram_small_values_are_exact)
{
    memset(&h, 0, sizeof h);
    for (uint64_t i = 1; i <= 100; i++) {
        histogram_add(&h, i);
    }
    assert_int_equal(histogram_quantile(&h, 500000), 50);
    assert_int_equal(histogram_quantile(&h, 990000), 99);
    assert_int_equal(histogram_quantile(&h, 1000000), 100);
    assert_int_equal(histogram_mean(&h), 50);
}

TEST(test_histogram_large_values_are_within_one_percent)
{
    for (uint64_t value = 1; value < UINT32_MAX; value = value * 3 + 1) {
        memset(&h, 0, sizeof h);
        histogram_add(&h, value);
        histogram_add(&h, UINT32_MAX); /* so that max does not cap the answer */
        uint64_t read = histogram_quantile(&h, 500000);
        assert_true(read >= value);
        assert_true(read - value <= value / 100 + 1);
    }
}

TEST(test_histogram_huge_value_counts_as_largest)
{
    memset(&h, 0, sizeof h);
    histogram_add(&h, UINT64_MAX / 2);
    assert_int_equal(h.count, 1);
    assert_true(histogram_quantile(&h, 990000) >= UINT32_MAX);
    assert_int_equal(h.max, UINT64_MAX / 2);
}
