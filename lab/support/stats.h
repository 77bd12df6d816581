/*
 * stats.h - medians, quantiles and confidence of samples, without assuming their distribution; and
 * the confidence interval of a difference between paired samples.
 *
 * NAN in samples is left out. Pure.
 */
#ifndef SYNOD_LAB_SUPPORT_STATS_H
#define SYNOD_LAB_SUPPORT_STATS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Sorted copy without NAN; free it. */
double *stats_sorted(const double *samples, size_t count, size_t *ret_count);

/* Linear interpolation between order statistics (Hyndman and Fan, type 7); NAN when there are none.
 * share: 0 to 1. */
double stats_quantile(const double *sorted, size_t count, double share);

/* A range that holds the quantile of the population with at least 95 %: order statistics by the
 * binomial distribution. False when there are too few samples to say; then the range is all of
 * them. */
bool stats_quantile_range(const double *sorted, size_t count, double share, double *ret_low,
                          double *ret_high);

/* What a table shows of samples. */
struct stats_summary {
    size_t count;
    double min, p25, median, p75, p95, p99, max;
    double low, high; /* of the median, see above */
    bool sure;        /* the range has 95 % */
};
void stats_summary(const double *samples, size_t count, struct stats_summary *ret_summary);

/* Fewer pairs than this can all point one way by chance more often than one time in twenty. */
enum { STATS_PAIRS_MIN = 6 };

struct stats_paired {
    size_t pairs;
    double mean_a, mean_b;
    double difference; /* the mean of a[i] - b[i] */
    double low, high;  /* its confidence interval; NAN with fewer than STATS_PAIRS_MIN pairs */
    bool shown;        /* the interval excludes zero, so a difference may be claimed */
};

/*
 * Compares a[i] with b[i], which come from the same seed, by Student's paired t interval. `count`
 * must have been fixed before the samples were seen. `comparisons` is the number of intervals that
 * are presented together, at least 1. Each gets the level 1 - 0.05 / comparisons (Bonferroni), so
 * that all of them hold together with 95 %.
 *
 * If any sample is NAN there are no pairs and all numbers are NAN: to leave out the trials in which
 * a system never answered would favour that system.
 */
struct stats_paired stats_paired(const double *a, const double *b, size_t count,
                                 uint32_t comparisons);

/* Returns the t that Student's distribution with `freedom` degrees exceeds in magnitude with
 * probability `alpha`. */
double stats_student(size_t freedom, double alpha);

#endif
