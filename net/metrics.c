/*
 * metrics.c - see metrics.h.
 */
#include "net/metrics.h"

#include <inttypes.h>

#include "base/assert.h"
#include "base/err.h"

enum { SECOND_US = 1000 * 1000 };

static void written(int err)
{
    ASSERT(err == OK); /* no limit but memory */
}

static void write_name(struct buf *out, const char *name, const char *suffix, const char *labels)
{
    bool any = labels[0] != '\0';
    written(buf_printf(out, "%s%s%s%s%s ", name, suffix, any ? "{" : "", labels, any ? "}" : ""));
}

static void write_seconds(struct buf *out, uint64_t us)
{
    written(buf_printf(out, "%" PRIu64 ".%06" PRIu64 "\n", us / SECOND_US, us % SECOND_US));
}

void metrics_write(struct buf *out, const struct metric *metrics, size_t count)
{
    for (const struct metric *m = metrics; m < metrics + count; m++) {
        metric_head(out, m->name, m->kind, m->help);
        metric_series(out, m->name, "", m->value);
    }
}

void metric_head(struct buf *out, const char *name, enum metric_kind kind, const char *help)
{
    static const char *const kinds[] = {"gauge", "counter", "histogram"};
    written(buf_printf(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, kinds[kind]));
}

void metric_series(struct buf *out, const char *name, const char *labels, uint64_t value)
{
    write_name(out, name, "", labels);
    written(buf_printf(out, "%" PRIu64 "\n", value));
}

void metric_seconds(struct buf *out, const char *name, const char *labels, uint64_t us)
{
    write_name(out, name, "", labels);
    write_seconds(out, us);
}

void metric_buckets(struct buf *out, const char *name, const char *labels,
                    const struct metric_histogram *h, const struct metric_bounds *bounds)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i <= bounds->count; i++) {
        count += h->buckets[i];
        written(buf_printf(out, "%s_bucket{%s%sle=", name, labels, labels[0] != '\0' ? "," : ""));
        written(i < bounds->count ? buf_printf(out, "\"%g\"", (double) bounds->us[i] / SECOND_US)
                                  : buf_printf(out, "\"+Inf\""));
        written(buf_printf(out, "} %" PRIu64 "\n", count));
    }
    write_name(out, name, "_sum", labels);
    write_seconds(out, h->sum_us);
    write_name(out, name, "_count", labels);
    written(buf_printf(out, "%" PRIu64 "\n", count));
}

void metric_observe(struct metric_histogram *h, const struct metric_bounds *bounds, uint64_t us)
{
    uint32_t i = 0;
    while (i < bounds->count && us > bounds->us[i]) {
        i++;
    }
    h->buckets[i]++;
    h->sum_us += us;
}
