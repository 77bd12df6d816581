/*
 * experiment_show.c - tables and plots of an experiment. See experiment.h.
 */
#include "lab/compare/experiment.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "lab/support/stats.h"

enum { SERIES_MAX = EXPERIMENT_NAMES_MAX, CDF_POINTS = 200, SERIES_NAME_MAX = 128 };

static void bytes_text(double bytes, char text[TABLE_NUMBER_MAX])
{
    static const char *const units[] = {"B", "KiB", "MiB", "GiB"};
    uint32_t unit = 0;
    while (bytes >= 1024 && unit + 1 < ARRAY_SIZE(units)) {
        bytes /= 1024;
        unit++;
    }
    table_number(bytes, text);
    size_t used = strlen(text);
    (void) snprintf(text + used, TABLE_NUMBER_MAX - used, " %s", units[unit]);
}

void experiment_text(const struct experiment *e, const struct number *n, double value,
                     char text[TABLE_NUMBER_MAX])
{
    enum unit unit = experiment_measure(e, n->measure)->unit;
    bool count = n->stat == STAT_COUNT || n->stat == STAT_MISSING ||
                 (n->stat == STAT_SUM && unit == UNIT_SHARE);
    if (isnan(value)) {
        (void) snprintf(text, TABLE_NUMBER_MAX, "-");
    } else if (count) {
        table_number(value, text);
    } else if (unit == UNIT_SHARE || n->stat == STAT_WITHIN) {
        (void) snprintf(text, TABLE_NUMBER_MAX, "%.4g %%", 100 * value);
    } else if (unit == UNIT_TIME) {
        table_time(value, text);
    } else if (unit == UNIT_BYTES) {
        bytes_text(value, text);
    } else {
        table_number(value, text);
        size_t used = strlen(text);
        (void) snprintf(text + used, TABLE_NUMBER_MAX - used, "%s", unit == UNIT_RATE ? "/s" : "");
    }
}

/* ---- Tables ---- */

void experiment_cell(const struct experiment *e, const char *rows, const char *columns,
                     const struct number *n, struct table *t, uint32_t at)
{
    char text[TABLE_NUMBER_MAX];
    struct samples s = experiment_samples(e, rows, columns, n->measure);
    double value = samples_value(&s, n);
    experiment_text(e, n, value, text);
    struct table_cell *cell = table_set(t, at, "%s%s", s.unfinished > 0 ? ">" : "", text);
    cell->value = value;
    if (n->good_max != 0 && !isnan(value)) {
        cell->tone = value > n->good_max ? TONE_BAD : TONE_GOOD;
    }
    if (n->stat == STAT_MEDIAN && s.count > 1) {
        struct stats_summary sum;
        char end[6][TABLE_NUMBER_MAX];
        stats_summary(s.values, s.count, &sum);
        const double ends[] = {sum.low, sum.high, sum.p25, sum.p75, sum.min, sum.max};
        for (uint32_t i = 0; i < ARRAY_SIZE(ends); i++) {
            experiment_text(e, n, ends[i], end[i]);
        }
        table_details(cell, "median of %zu in %s to %s (%s), quartiles %s and %s, range %s to %s",
                      s.count, end[0], end[1], sum.sure ? "95 % sure" : "too few for 95 % "
                                                                        "confidence",
                      end[2], end[3], end[4], end[5]);
    }
    bool replays = e->kind->scenario != NULL || e->kind->command != NULL;
    if (replays && s.most != NULL && s.most_setting->input != NULL) {
        char *command = experiment_command(e, s.most_setting, s.most);
        table_replay(cell, "%s", command);
        free(command);
    }
    free(s.values);
}

void experiment_list(const struct experiment *e, const char *rows, const char *columns,
                     const struct number *numbers, uint32_t count, struct table *t)
{
    table_column(t, "system", false);
    table_column(t, "setting", false);
    for (uint32_t i = 0; i < count; i++) {
        const char *title = numbers[i].title;
        table_column(t, title != NULL ? title : experiment_measure(e, numbers[i].measure)->title,
                     true);
    }
    const struct setting *s = NULL;
    while ((s = experiment_next(e, rows, columns, s)) != NULL) {
        table_row(t);
        (void) table_set(t, 0, "%s", s->row);
        (void) table_set(t, 1, "%s", s->column);
        for (uint32_t i = 0; i < count && s->trials > 0; i++) {
            experiment_cell(e, s->row, s->column, &numbers[i], t, 2 + i);
        }
    }
}

void experiment_grid(const struct experiment *e, const char *rows, const char *columns,
                     struct number n, struct table *t)
{
    const struct names r = experiment_names(e, rows, columns, true);
    const struct names c = experiment_names(e, rows, columns, false);
    table_column(t, "system", false);
    for (uint32_t k = 0; k < c.count; k++) {
        table_column(t, c.at[k], true);
    }
    for (uint32_t i = 0; i < r.count; i++) {
        table_row(t);
        (void) table_set(t, 0, "%s", r.at[i]);
        for (uint32_t k = 0; k < c.count; k++) {
            experiment_cell(e, r.at[i], c.at[k], &n, t, 1 + k);
        }
    }
}

/* ---- Plots ---- */

struct drawing {
    struct plot_series series[SERIES_MAX];
    char names[SERIES_MAX][SERIES_NAME_MAX];
    struct plot_point *points[SERIES_MAX];
    uint32_t count;
};

static struct plot_series *add_series(struct drawing *d, const char *name, uint32_t points)
{
    ASSERT(d->count < SERIES_MAX);
    uint32_t i = d->count++;
    (void) snprintf(d->names[i], sizeof d->names[i], "%s", name); /* cut when long */
    d->points[i] = xcalloc(points, sizeof *d->points[i]);
    d->series[i] = (struct plot_series){.name = d->names[i],
                                        .colour = i % PLOT_COLOURS,
                                        .dashed = i >= PLOT_COLOURS,
                                        .points = d->points[i]};
    return &d->series[i];
}

static void add_point(struct drawing *d, struct plot_point point)
{
    uint32_t i = d->count - 1;
    d->points[i][d->series[i].count++] = point;
}

/* Draws it and frees its points. */
static void draw(struct drawing *d, struct plot *p, struct json *out)
{
    p->series = d->series;
    p->series_count = d->count;
    plot_json(p, out);
    for (uint32_t i = 0; i < d->count; i++) {
        free(d->points[i]);
    }
}

void experiment_plot_cdf(const struct experiment *e, const char *title, const char *rows,
                         const char *columns, uint32_t measure, const struct plot_mark *marks,
                         uint32_t marks_count, struct json *out)
{
    struct drawing d = {.count = 0};
    const struct setting *s = NULL;
    while ((s = experiment_next(e, rows, columns, s)) != NULL) {
        char name[SERIES_NAME_MAX];
        size_t count;
        struct samples all = experiment_samples(e, s->row, s->column, measure);
        double *sorted = stats_sorted(all.values, all.count, &count);
        (void) snprintf(name, sizeof name, "%s, %s", s->row, s->column); /* cut when long */
        struct plot_series *series = add_series(&d, name, CDF_POINTS);
        series->count = plot_cdf(sorted, count, d.points[d.count - 1], CDF_POINTS);
        for (uint32_t i = 0; i < series->count; i++) {
            d.points[d.count - 1][i].y *= (double) count / all.trials;
        }
        free(sorted);
        free(all.values);
    }
    struct plot p = {.title = title,
                     .about = "Cumulative distribution. A line ends below 1 if the event never "
                              "happened in some trials.",
                     .x_title = experiment_measure(e, measure)->title,
                     .y_title = "share of trials",
                     .kind = PLOT_STEP,
                     .x_scale = PLOT_LOG,
                     .marks = marks,
                     .marks_count = marks_count,
                     .x_min = NAN,
                     .x_max = NAN,
                     .y_min = 0,
                     .y_max = 1,
                     .x_time = true};
    draw(&d, &p, out);
}

void experiment_plot(const struct experiment *e, enum plot_kind kind, const char *title,
                     const char *rows, const char *columns, struct number n, struct json *out)
{
    const struct names r = experiment_names(e, rows, columns, true);
    const struct names c = experiment_names(e, rows, columns, false);
    struct drawing d = {.count = 0};
    for (uint32_t i = 0; i < r.count; i++) {
        (void) add_series(&d, r.at[i], c.count);
        for (uint32_t k = 0; k < c.count; k++) {
            struct samples s = experiment_samples(e, r.at[i], c.at[k], n.measure);
            struct stats_summary sum;
            stats_summary(s.values, s.count, &sum);
            struct plot_point point = {k, samples_value(&s, &n), sum.min, sum.max};
            if (kind != PLOT_BARS) {
                point = (struct plot_point){strtod(c.at[k], NULL), point.y, NAN, NAN};
            }
            if (s.count > 0) {
                add_point(&d, point);
            }
            free(s.values);
        }
    }
    struct plot p = {.title = title,
                     .about = kind == PLOT_BARS ? "Medians of the trials, with their minimum and "
                                                  "maximum. The scale is logarithmic."
                                                : "Medians of the trials. A 0 is drawn at 0.1.",
                     .x_title = "setting",
                     .y_title = experiment_measure(e, n.measure)->title,
                     .kind = kind,
                     .x_scale = kind == PLOT_BARS ? PLOT_LINEAR : PLOT_LOG,
                     .y_scale = PLOT_LOG,
                     .zero_at = kind == PLOT_BARS ? 0 : 0.1,
                     .groups = c.at,
                     .groups_count = kind == PLOT_BARS ? c.count : 0,
                     .x_min = NAN,
                     .x_max = NAN,
                     .y_min = NAN,
                     .y_max = NAN,
                     .y_time = experiment_measure(e, n.measure)->unit == UNIT_TIME};
    draw(&d, &p, out);
}

void experiment_plot_profile(const struct experiment *e, const char *rows, const char *columns,
                             const struct profile *f, struct json *out)
{
    const struct names r = experiment_names(e, rows, columns, true);
    struct drawing d = {.count = 0};
    for (uint32_t i = 0; i < r.count; i++) {
        (void) add_series(&d, r.at[i], f->count);
        for (uint32_t k = 0; k < f->count; k++) {
            const struct number mean = {.measure = f->first + k, .stat = STAT_MEAN};
            double y = experiment_value(e, r.at[i], columns, mean);
            if (!isnan(y)) {
                add_point(&d, (struct plot_point){f->x_first + k * f->x_step, y, NAN, NAN});
            }
        }
    }
    struct plot p = {.title = f->title,
                     .about = "Means of the trials. Where lines coincide, the first hides the "
                              "others; click its name to hide it.",
                     .x_title = f->x_title,
                     .y_title = f->y_title,
                     .kind = PLOT_LINE,
                     .marks = f->marks,
                     .marks_count = f->marks_count,
                     .x_min = NAN,
                     .x_max = NAN,
                     .y_min = 0,
                     .y_max = NAN,
                     .x_time = f->x_time,
                     .y_time = f->y_time};
    draw(&d, &p, out);
}
