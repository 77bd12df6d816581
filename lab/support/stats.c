/*
 * stats.c - see stats.h. Sums are made in one order, so that a result depends on the samples alone.
 */
#include "lab/support/stats.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"

/* What may be missed at one end of a range that holds with 95 %. */
static const double tail_share = 0.025;

static int compare(const void *left, const void *right)
{
    const double *a = left;
    const double *b = right;
    return (*a > *b) - (*a < *b);
}

double *stats_sorted(const double *samples, size_t count, size_t *ret_count)
{
    double *sorted = xcalloc(count, sizeof *sorted);
    size_t used = 0;
    for (size_t i = 0; i < count; i++) {
        if (!isnan(samples[i])) {
            sorted[used] = samples[i];
            used++;
        }
    }
    if (used > 0) {
        qsort(sorted, used, sizeof *sorted, compare);
    }
    *ret_count = used;
    return sorted;
}

double stats_quantile(const double *sorted, size_t count, double share)
{
    ASSERT(share >= 0 && share <= 1);
    if (count == 0) {
        return NAN;
    }
    double place = (double) (count - 1) * share;
    double below = floor(place);
    size_t i = (size_t) below;
    /* Equal neighbours may both be infinite: their difference is no number. */
    if (i + 1 >= count || place == below || sorted[i] == sorted[i + 1]) {
        return sorted[i];
    }
    return sorted[i] + (place - below) * (sorted[i + 1] - sorted[i]);
}

/* The probabilities of 0 to count hits among count trials, times a common factor: the largest is 1,
 * the others follow from their neighbours, so that nothing overflows and what underflows does not
 * matter. Returns their sum. */
static double binomial(size_t count, double share, double *weights)
{
    size_t mode = (size_t) u64_min((uint64_t) floor((double) (count + 1) * share), count);
    double odds = share / (1 - share);
    double sum = 0;
    weights[mode] = 1;
    for (size_t k = mode; k > 0; k--) {
        weights[k - 1] = weights[k] * ((double) k / (double) (count - k + 1)) / odds;
    }
    for (size_t k = mode; k < count; k++) {
        weights[k + 1] = weights[k] * ((double) (count - k) / (double) (k + 1)) * odds;
    }
    for (size_t k = 0; k <= count; k++) {
        sum += weights[k];
    }
    return sum;
}

/*
 * How many samples lie below the quantile is binomial. Sample number l (from 1) is above it when
 * fewer than l do, sample number h is below it when at least h do: the largest l and the smallest h
 * for which that has at most 2.5 % each.
 */
bool stats_quantile_range(const double *sorted, size_t count, double share, double *ret_low,
                          double *ret_high)
{
    double *weights;
    size_t low = 0;
    size_t high = count + 1;
    ASSERT(share >= 0 && share <= 1);
    *ret_low = count == 0 ? NAN : sorted[0];
    *ret_high = count == 0 ? NAN : sorted[count - 1];
    if (count == 0 || share == 0 || share == 1) {
        return false;
    }
    weights = xcalloc(count + 1, sizeof *weights);
    double allowed = tail_share * binomial(count, share, weights);
    double tail = 0;
    while (low < count && tail + weights[low] <= allowed) {
        tail += weights[low];
        low++;
    }
    tail = 0;
    while (high > 1 && tail + weights[high - 1] <= allowed) {
        high--;
        tail += weights[high];
    }
    free(weights);
    if (low == 0 || high > count) {
        return false;
    }
    *ret_low = sorted[low - 1];
    *ret_high = sorted[high - 1];
    return true;
}

void stats_summary(const double *samples, size_t count, struct stats_summary *ret_summary)
{
    struct stats_summary *s = ret_summary;
    double *sorted = stats_sorted(samples, count, &s->count);
    s->min = stats_quantile(sorted, s->count, 0);
    s->p25 = stats_quantile(sorted, s->count, 0.25);
    s->median = stats_quantile(sorted, s->count, 0.5);
    s->p75 = stats_quantile(sorted, s->count, 0.75);
    s->p95 = stats_quantile(sorted, s->count, 0.95);
    s->p99 = stats_quantile(sorted, s->count, 0.99);
    s->max = stats_quantile(sorted, s->count, 1);
    s->sure = stats_quantile_range(sorted, s->count, 0.5, &s->low, &s->high);
    free(sorted);
}

/* The probability that |T| <= sqrt(freedom) * tan(angle), by the finite series for whole degrees of
 * freedom (Abramowitz and Stegun, 26.7.3 and 26.7.4). */
static double student_within(size_t freedom, double angle)
{
    bool odd = freedom % 2 == 1;
    double cosine = cos(angle);
    double term = odd ? cosine : 1;
    double sum = 0;
    for (size_t k = odd ? 3 : 2; k <= freedom; k += 2) {
        sum += term;
        term *= cosine * cosine * (double) (k - 1) / (double) k;
    }
    return odd ? (angle + sin(angle) * sum) / M_PI_2 : sin(angle) * sum;
}

double stats_student(size_t freedom, double alpha)
{
    enum { BISECTIONS = 50 };
    double low = 0;
    double high = M_PI_2;
    ASSERT(freedom > 0);
    for (uint32_t i = 0; i < BISECTIONS; i++) {
        double middle = (low + high) / 2;
        if (student_within(freedom, middle) < 1 - alpha) {
            low = middle;
        } else {
            high = middle;
        }
    }
    return sqrt((double) freedom) * tan(high);
}

static double mean_of(const double *samples, size_t count)
{
    double sum = 0;
    for (size_t i = 0; i < count; i++) {
        sum += samples[i];
    }
    return count == 0 ? NAN : sum / (double) count;
}

struct stats_paired stats_paired(const double *a, const double *b, size_t count,
                                 uint32_t comparisons)
{
    struct stats_paired p = {count, mean_of(a, count), mean_of(b, count), .low = NAN, .high = NAN};
    ASSERT(comparisons > 0);
    p.difference = p.mean_a - p.mean_b;
    if (isnan(p.difference)) {
        return (struct stats_paired){0, NAN, NAN, NAN, NAN, NAN, false};
    }
    if (count < STATS_PAIRS_MIN) {
        return p;
    }
    double squares = 0;
    for (size_t i = 0; i < count; i++) {
        double deviation = a[i] - b[i] - p.difference;
        squares += deviation * deviation;
    }
    double error = sqrt(squares / (double) (count - 1) / (double) count);
    double margin = stats_student(count - 1, 2 * tail_share / comparisons) * error;
    p.low = p.difference - margin;
    p.high = p.difference + margin;
    p.shown = p.low > 0 || p.high < 0;
    return p;
}
