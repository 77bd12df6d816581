/*
 * compare_switch.c - the picture of one run that goes through all engines.
 */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "tests/lab/compare/compare.h"
#include "tests/lab/page/page.h"

#define SCRIPT "switch-engine"

/* A line for each configuration, in the colour of its engine, and a mark where it begins. */
static void plot_run(const struct measured *m, bool latency, FILE *out)
{
    struct plot_point points[MEASURED_BUCKETS];
    struct plot_series series[MEASURED_CONFIGURATIONS];
    struct plot_mark marks[MEASURED_CONFIGURATIONS];
    char texts[MEASURED_CONFIGURATIONS][64];
    double step_us = (double) m->bucket_us;
    for (uint32_t i = 0; i < m->buckets; i++) {
        double x = (i + 0.5) * step_us;
        const struct measured_spread *s = &m->spreads[i];
        points[i] = latency ? (struct plot_point){x, s->median_us, s->min_us, s->max_us}
                            : (struct plot_point){x, m->ok[i] * 1e6 / step_us, NAN, NAN};
    }
    for (uint32_t i = m->configurations_count, end = m->buckets; i-- > 0;) {
        uint64_t at_us = m->configurations[i].at_us;
        uint32_t first = (uint32_t) u64_min(at_us / m->bucket_us, end);
        const char *name = engine_name(engine_by_id(m->configurations[i].engine));
        (void) snprintf(texts[i], sizeof texts[i], i == 0 || latency ? "%s" : "%s, pause %.0f ms",
                        name, (double) m->configurations[i].pause_us / 1e3);
        marks[i] = (struct plot_mark){(double) at_us, (double) at_us, texts[i]};
        series[i] =
            (struct plot_series){.name = name,
                                 .colour = (m->configurations[i].engine - 1u) % PLOT_COLOURS,
                                 .points = &points[first],
                                 .count = end - first};
        end = (uint32_t) u64_min(first + 1, end); /* the lines meet in the bucket of the change */
    }
    plot_svg(&(struct plot){.title = latency ? "Latency" : "Throughput",
                            .x_title = "time",
                            .y_title = latency ? "latency: the median, and fastest to slowest"
                                               : "answered writes a second",
                            .y_scale = latency ? PLOT_LOG : PLOT_LINEAR,
                            .series = series,
                            .series_count = m->configurations_count,
                            .marks = marks,
                            .marks_count = m->configurations_count,
                            .x_min = marks[0].from,
                            .x_max = m->buckets * step_us,
                            .y_min = latency ? NAN : 0,
                            .y_max = NAN,
                            .x_time = true,
                            .y_time = latency},
             out);
}

static void print_run(const struct comparison *c, const struct compare_cell *cell, FILE *out)
{
    const struct measured *m = compare_trial(c, cell, 0);
    const struct scenario *s = &cell->script->scenario;
    char text[256];
    if (!m->done || m->skipped) {
        return;
    }
    char *command = compare_trial_command(c->options, cell->script, cell->engine, m->seed);
    (void) snprintf(text, sizeof text,
                    "One run: %u nodes change their engine while %u clients write. A pause is the "
                    "longest time without an answered write, from a change until an election "
                    "time-out (%.0f ms) later.",
                    s->nodes, s->clients, (double) s->options[OPTION_ELECTION] / 1e3);
    page_section(out, "while-serving", "Another engine while serving", text);
    page_badge(out, m->red ? m->text : "no call failed, no write lost or doubled",
               m->red ? TONE_BAD : TONE_GOOD);
    plot_run(m, false, out);
    plot_run(m, true, out);
    page_command(out, command);
    page_section_end(out);
    free(command);
}

void compare_switch(const struct comparison *c, FILE *out)
{
    for (uint32_t i = 0; i < c->options->scripts_count; i++) {
        if (strcmp(c->options->scripts[i].name, SCRIPT) == 0) {
            print_run(c, compare_cell(c, i, 0), out);
            return;
        }
    }
}
