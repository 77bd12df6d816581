/*
 * metrics.h - figures in Prometheus' text format, and histograms of durations.
 *
 * Each function appends to a buffer without a limit. Names, help texts and labels are the
 * program's own, so nothing is escaped. `labels` is the text between the braces; "": none.
 * Any thread, one at a time for each object.
 */
#ifndef SYNOD_NET_METRICS_H
#define SYNOD_NET_METRICS_H

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"

enum metric_kind { GAUGE, COUNTER, HISTOGRAM };

enum { METRIC_BOUNDS_MAX = 16, METRIC_LABELS_SIZE = 192 };

/* A metric with one series. */
struct metric {
    const char *name;
    enum metric_kind kind;
    const char *help;
    uint64_t value;
};

/* The upper bounds of a histogram's buckets, ascending. */
struct metric_bounds {
    uint32_t count;
    uint32_t us[METRIC_BOUNDS_MAX];
};

/* All zero: empty. It is always used with the same bounds. */
struct metric_histogram {
    uint64_t sum_us;
    uint64_t buckets[METRIC_BOUNDS_MAX + 1]; /* the one behind the last bound has none */
};

void metrics_write(struct buf *out, const struct metric *metrics, size_t count);

/* Help and type. All series of the metric must follow, before the next head. */
void metric_head(struct buf *out, const char *name, enum metric_kind kind, const char *help);

/* One series. Durations come in microseconds, and are written in seconds. */
void metric_series(struct buf *out, const char *name, const char *labels, uint64_t value);
void metric_seconds(struct buf *out, const char *name, const char *labels, uint64_t us);
void metric_buckets(struct buf *out, const char *name, const char *labels,
                    const struct metric_histogram *h, const struct metric_bounds *bounds);

/* Counts one duration. */
void metric_observe(struct metric_histogram *h, const struct metric_bounds *bounds, uint64_t us);

#endif
