/*
 * figure_bandwidth.c - latency against throughput, as more and more clients fill slow links.
 */
#include <math.h>

#include "base/mem.h"
#include "lab/compare/script_run.h"

enum { POINTS = 7, SERIES_MAX = EXPERIMENT_NAMES_MAX }; /* 1, 2, 4 .. 64 clients */

static const struct network {
    uint32_t mbit;
    uint32_t delay_ms; /* one way */
    uint32_t value_bytes;
    uint32_t seconds; /* measured */
} NETWORKS[] = {{10, 10, 4096, 8}, {100, 1, 16384, 2}};

static void name_column(const struct network *n, uint32_t point, char column[EXPERIMENT_NAME_MAX])
{
    (void) snprintf(column, EXPERIMENT_NAME_MAX, "%u Mbit/s, %u client%s", n->mbit, 1U << point,
                    point == 0 ? "" : "s");
}

static uint32_t bytes_per_second(const struct network *n)
{
    return n->mbit * (1000 * 1000 / 8);
}

/* A quick run has the first network, and every third point. */
static uint32_t networks(const struct experiment *e)
{
    return experiment_trials(e, ARRAY_SIZE(NETWORKS), 1);
}

static void plan(struct experiment *e)
{
    for (const struct network *n = NETWORKS; n < NETWORKS + networks(e); n++) {
        for (uint32_t point = 0; point < POINTS; point += experiment_trials(e, 1, 3)) {
            struct script_run run = {.library = NULL};
            char column[EXPERIMENT_NAME_MAX];
            script_write(&run,
                         "scenario 2\nnodes 3\nlength %us warm-up 4s\nnetwork delay %ums rate %u\n"
                         "clients %u keys 1000 think 0 value %u timeout 60s\nmix put 1\n"
                         "require leader stays from 4s\nexpect answers from 2s\n",
                         4 + experiment_trials(e, n->seconds, 2), n->delay_ms, bytes_per_second(n),
                         1U << point, n->value_bytes);
            name_column(n, point, column);
            script_add(e, run, column);
        }
    }
}

static void plot_curves(struct figure *f, const struct network *n, uint32_t latency)
{
    const struct names engines = experiment_names(&f->e, "*", "*", true);
    struct plot_series series[SERIES_MAX];
    struct plot_point points[SERIES_MAX][POINTS];
    char title[EXPERIMENT_NAME_MAX];
    char column[EXPERIMENT_NAME_MAX];
    for (uint32_t i = 0; i < engines.count; i++) {
        series[i] = (struct plot_series) {.name = engines.at[i],
                                          .colour = i % PLOT_COLOURS,
                                          .points = points[i]};
        for (uint32_t point = 0; point < POINTS; point++) {
            name_column(n, point, column);
            double x = experiment_value(&f->e, engines.at[i], column,
                                        (struct number) {MEASURE_THROUGHPUT, .stat = STAT_MEAN});
            double y = experiment_value(&f->e, engines.at[i], column,
                                        (struct number) {latency, .stat = STAT_MEAN});
            if (!isnan(x)) {
                points[i][series[i].count++] = (struct plot_point) {x, y, NAN, NAN};
            }
        }
    }
    const char *y_title = experiment_measure(&f->e, latency)->title;
    (void) snprintf(title, sizeof title, "%u Mbit/s: %s against throughput", n->mbit, y_title);
    plot_json(&(struct plot) {.title = title,
                              .about = "Each point on a line has more clients than the one before.",
                              .x_title = "writes a second",
                              .y_title = y_title,
                              .kind = PLOT_LINE,
                              .y_scale = PLOT_LOG,
                              .series = series,
                              .series_count = engines.count,
                              .x_min = 0,
                              .x_max = NAN,
                              .y_min = NAN,
                              .y_max = NAN,
                              .y_time = true},
              &f->plots);
}

static void show(struct figure *f)
{
    static const uint32_t measures[] = {MEASURE_THROUGHPUT, MEASURE_LATENCY_P50,
                                        MEASURE_LATENCY_P99, MEASURE_BYTES};
    uint32_t differences = 0;
    for (const struct network *n = NETWORKS; n < NETWORKS + networks(&f->e); n++) {
        char text[EXPERIMENT_NAME_MAX];
        char columns[EXPERIMENT_NAME_MAX];
        double capacity = (double) bytes_per_second(n) / n->value_bytes;
        (void) snprintf(columns, sizeof columns, "%u Mbit/s*", n->mbit);
        (void) snprintf(text, sizeof text, "%u Mbit/s, values of %u bytes", n->mbit,
                        n->value_bytes);
        differences += script_table_of(f, text, columns, measures, ARRAY_SIZE(measures));
        plot_curves(f, n, MEASURE_LATENCY_P50);
        plot_curves(f, n, MEASURE_LATENCY_P99);
        name_column(n, POINTS - 1, text);
        /* Answers come in batches, so a short run may count a few more than the link carries. */
        figure_check(f, &(struct claim) {.rows = "multipaxos|raft",
                                         .columns = text,
                                         .number = {.measure = MEASURE_THROUGHPUT},
                                         .low = 0.8 * capacity,
                                         .high = 1.1 * capacity});
    }
    script_finding(f,
                   "An engine with a leader saturates the leader's links. Beyond that point, more "
                   "clients only add latency.",
                   differences);
}

const struct figure_ops figure_bandwidth = {
    .name = "bandwidth",
    .title = "Latency against throughput under limited bandwidth",
    .source = "Our own experiment. The ranges that pass are derived from the link bandwidth.",
    .setup = "Simulator, three nodes. Each direction between two nodes carries 10 Mbit/s with a "
             "round trip of 20 ms, or 100 Mbit/s with 2 ms. 1 to 64 clients write through any node "
             "without a pause, and their own links have no limit.",
    .kind = &script_kind,
    .plan = plan,
    .show = show,
};
