/*
 * figure_worlds.c - the same scripts in the simulator and on real processes, side by side.
 *
 * The ratios are reported and never judged, because real processes depend on the machine.
 */
#include <math.h>

#include "base/mem.h"
#include "lab/compare/script_run.h"

enum { TRIALS_SIMULATED = 10, TRIALS_REAL = 3, MEASURES_SHOWN = 3, CLOSE_PERCENT = 25 };

static const struct {
    const char *name;
    struct script_run run;
    uint32_t measures[MEASURES_SHOWN];
} SCRIPTS[] = {
    {"crash-leader", {.library = "crash-leader"}, {MEASURE_ELECT, MEASURE_GAP, MEASURE_PUT_P50}},
    {"isolate-leader",
     {.library = "isolate-leader"},
     {MEASURE_ELECT, MEASURE_GAP, MEASURE_MESSAGES}},
    {"five-regions, leader in us-east",
     {.library = "five-regions", .text = "priorities 1 0 0 0 0\nrequire leader 1 at 5s\n"},
     {MEASURE_PUT_P50, MEASURE_GET_P50, MEASURE_MESSAGES}},
    {"full links of 10 Mbit/s",
     {.text = "scenario 2\nnodes 3\nlength 12s warm-up 4s\nnetwork delay 10ms rate 1250000\n"
              "clients 32 keys 1000 think 0 value 4KiB timeout 60s\nmix put 1\n"
              "require leader stays from 4s\nexpect answers from 2s\n"},
     {MEASURE_THROUGHPUT, MEASURE_PUT_P50, MEASURE_BYTES}},
};

static const char *row_of(const struct engine_ops *engine, bool real, char row[EXPERIMENT_NAME_MAX])
{
    (void) snprintf(row, EXPERIMENT_NAME_MAX, "%s, %s", engine_name(engine),
                    real ? "real" : "simulated");
    return row;
}

static void plan(struct experiment *e)
{
    char row[EXPERIMENT_NAME_MAX];
    for (uint32_t i = 0; i < ARRAY_SIZE(SCRIPTS); i++) {
        for (uint32_t k = 0; engine_at(k) != NULL; k++) {
            struct script_run run = SCRIPTS[i].run;
            run.engine = engine_at(k);
            experiment_add(e, &run, experiment_trials(e, TRIALS_SIMULATED, 1),
                           row_of(run.engine, false, row), "%s", SCRIPTS[i].name);
            run.real = true;
            run.evidence = e->options->evidence;
            experiment_add(e, &run, e->options->real ? experiment_trials(e, TRIALS_REAL, 1) : 0,
                           row_of(run.engine, true, row), "%s", SCRIPTS[i].name);
        }
    }
}

/* Adds a row unless the measure does not apply. Returns real / simulated, or NAN. */
static double add_row(const struct experiment *e, const struct engine_ops *engine,
                      const char *script, uint32_t measure, struct table *t)
{
    const struct number n = {.measure = measure};
    char row[EXPERIMENT_NAME_MAX];
    double simulated = experiment_value(e, row_of(engine, false, row), script, n);
    double ratio = experiment_value(e, row_of(engine, true, row), script, n) / simulated;
    if (isnan(simulated)) {
        return NAN;
    }
    table_row(t);
    (void) table_set(t, 0, "%s", script);
    (void) table_set(t, 1, "%s", experiment_measure(e, measure)->title);
    (void) table_set(t, 2, "%s", engine_name(engine));
    experiment_cell(e, row_of(engine, false, row), script, &n, t, 3);
    experiment_cell(e, row_of(engine, true, row), script, &n, t, 4);
    char text[TABLE_NUMBER_MAX];
    table_decimals(ratio, 2, text);
    table_set(t, 5, "%s", text)->value = ratio;
    return ratio;
}

static void show(struct figure *f)
{
    static const char *const columns[] = {"script",    "measure", "engine",
                                          "simulated", "real",    "real / simulated"};
    struct table *t = figure_table(f, "The simulator beside real processes",
                                   "Medians of the trials. The page shows their ranges.");
    uint32_t compared = 0;
    uint32_t close = 0;
    for (uint32_t i = 0; i < ARRAY_SIZE(columns); i++) {
        table_column(t, columns[i], i >= 3);
    }
    for (uint32_t i = 0; i < ARRAY_SIZE(SCRIPTS) * MEASURES_SHOWN; i++) {
        for (uint32_t k = 0; engine_at(k) != NULL; k++) {
            double ratio = add_row(&f->e, engine_at(k), SCRIPTS[i / MEASURES_SHOWN].name,
                                   SCRIPTS[i / MEASURES_SHOWN].measures[i % MEASURES_SHOWN], t);
            compared += isnan(ratio) ? 0 : 1;
            close += fabs(ratio - 1) <= CLOSE_PERCENT / 100.0 ? 1 : 0;
        }
    }
    if (f->e.options->real) {
        figure_finding(f, "In %u of %u rows, real processes are within %d %% of the simulator.",
                       close, compared, CLOSE_PERCENT);
    } else {
        figure_finding(f, "Only the simulator has run. Add --real to compare it with processes.");
    }
}

const struct figure_ops figure_worlds = {
    .name = "worlds",
    .title = "How far the simulator and real processes agree",
    .source = "Our own experiment. The ratios are not checked, since they depend on the machine.",
    .setup = "Four scripts on every engine, in the simulator and, with --real, on synod processes. "
             "Where a script sets no delay, the simulator's links take 0.1 to 3 ms and the real "
             "ones are loopback. Real runs use this machine's disks and CPUs.",
    .kind = &script_real_kind,
    .plan = plan,
    .show = show,
};
