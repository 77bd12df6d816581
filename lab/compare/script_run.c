/*
 * script_run.c - runs the trials of script_run.h, and compares the engines in a table.
 */
#include "lab/compare/script_run.h"

#include <math.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "lab/compare/library.h"
#include "lab/real/real.h"
#include "lab/sim/sim.h"
#include "lab/support/stats.h"

enum { TRIALS = 10, TRIALS_QUICK = 1, PRINTED_MAX = 1 << 20, ERROR_MAX = 512 };

/* ---- Scripts ---- */

void script_write(struct script_run *run, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    int size = vsnprintf(run->text, sizeof run->text, format, args);
    va_end(args);
    ASSERT(size >= 0 && size < SCRIPT_TEXT_MAX);
}

static int print_library(const char *name, struct buf *text, struct buf *error)
{
    struct compare_script *scripts;
    uint32_t count;
    char *word = xstrdup(name);
    int err = library_load(&word, 1, &scripts, &count, error);
    if (err == OK) {
        err = scenario_print(&scripts[0].scenario, text);
    }
    library_release(scripts, count);
    free(word);
    return err;
}

int script_load(const struct script_run *run, struct scenario *ret_scenario, struct buf *error)
{
    struct buf text;
    buf_init(&text, PRINTED_MAX);
    scenario_init(ret_scenario, NULL, 1);
    int err = run->library != NULL ? print_library(run->library, &text, error) : OK;
    err = err == OK ? buf_printf(&text, "%s", run->text) : err;
    err = err == OK ? scenario_parse(buf_bytes(&text), ret_scenario, error) : err;
    err = err == OK ? scenario_check(ret_scenario, error) : err;
    ret_scenario->engine = run->engine;
    buf_release(&text);
    return err;
}

void script_add(struct experiment *e, struct script_run run, const char *column)
{
    for (uint32_t i = 0; engine_at(i) != NULL; i++) {
        run.engine = engine_at(i);
        experiment_add(e, &run, experiment_trials(e, TRIALS, TRIALS_QUICK), engine_name(run.engine),
                       "%s", column);
    }
}

/* ---- Trials ---- */

static double completed_us(const struct record *r)
{
    uint64_t last_us = r->catch_up.done_us;
    for (size_t i = 0; i < r->events_count; i++) {
        if (r->events[i].kind == TRACE_BEGIN) {
            last_us = u64_max(last_us, r->events[i].time_us);
        }
    }
    uint64_t from_us = r->faults.first_step_us;
    bool done = r->faults.step_measured && r->catch_up.lagging == 0 && from_us <= last_us;
    return done ? (double) (last_us - from_us) : NAN;
}

static void take_values(const struct record *r, struct outcome *o)
{
    double *values = o->values;
    struct measured *m = xmalloc(sizeof *m);
    measure_record(r, m);
    o->unfinished = m->unfinished;
    memcpy(values, m->values, sizeof m->values);
    memcpy(values + SCRIPT_SITES, m->sites, sizeof m->sites);
    for (uint32_t i = 0; i < u64_min(m->buckets, SCRIPT_RATES_COUNT); i++) {
        if (i * m->bucket_us >= m->warm_up_us) {
            values[SCRIPT_RATES + i] = m->ok[i] * 1e6 / (double) m->bucket_us;
        }
    }
    if (!r->real) {
        uint64_t fetches =
            r->result.length_counts[COUNT_FETCHES] - r->result.warm_counts[COUNT_FETCHES];
        values[SCRIPT_COMPLETED] = completed_us(r);
        values[SCRIPT_FETCHES] = (double) fetches / m->values[MEASURE_OK];
    }
    free(m);
}

/* Errors: those of real_execute, described in `error`. */
static int execute(const struct scenario *s, const struct script_run *run, struct outcome *o,
                   struct buf *error)
{
    struct record record;
    struct run_result *result = &record.result;
    int err = OK;
    record_init(&record, s, run->real);
    struct run_hooks hooks = record_hooks(&record);
    if (run->real) {
        struct real_options options;
        real_options_init(&options);
        options.evidence = (struct evidence_place) {run->evidence, run->library};
        err = real_execute(s, &options, &hooks, result, error);
        if (result->evidence[0] != '\0') {
            (void) fprintf(stderr, "evidence: %s\n", result->evidence);
        }
    } else {
        sim_execute(s, &hooks, result);
    }
    if (result->red) {
        (void) snprintf(o->failure, sizeof o->failure, "%s %.140s", result->property, result->text);
    } else if (run_is_void(result)) {
        (void) snprintf(o->failure, sizeof o->failure, "void: %.150s", result->unmet);
    } else if (result->counts[COUNT_UNDECIDED] > 0) {
        (void) snprintf(o->failure, sizeof o->failure, "the linearizability checker gave up");
    } else if (err == OK) {
        take_values(&record, o);
    }
    record_release(&record);
    return err;
}

static void run_trial(const void *input, struct outcome *o)
{
    const struct script_run *run = input;
    struct scenario s;
    struct buf error;
    buf_init(&error, ERROR_MAX);
    int err = script_load(run, &s, &error);
    s.seed = o->seed;
    err = err == OK ? execute(&s, run, o, &error) : err;
    if (err != OK && o->failure[0] == '\0') {
        (void) snprintf(o->failure, sizeof o->failure, "could not be run: %.*s", (int) error.size,
                        error.size == 0 ? "" : (const char *) error.data);
    }
    scenario_release(&s);
    buf_release(&error);
}

/* A trial on real processes has no command of its own, because no seed repeats it. */
static bool scenario_of(const void *input, const struct outcome *o, struct scenario *ret_scenario)
{
    const struct script_run *run = input;
    struct buf error;
    buf_init(&error, ERROR_MAX);
    bool repeats = script_load(run, ret_scenario, &error) == OK && !run->real;
    ret_scenario->seed = o->seed;
    if (!repeats) {
        scenario_release(ret_scenario);
    }
    buf_release(&error);
    return repeats;
}

static const struct measure_of MEASURES_OF[] = {
    COMPARE_TITLES[SCRIPT_COMPLETED] = {"time to complete", UNIT_TIME},
    [SCRIPT_FETCHES] = {"disk reads / op", UNIT_COUNT},
    [SCRIPT_RATES] = {"throughput", UNIT_RATE},
};

#define KIND                                                                                       \
    .measures = MEASURES_OF, .measures_count = ARRAY_SIZE(MEASURES_OF), .values = SCRIPT_VALUES,   \
    .input_size = sizeof(struct script_run), .run = run_trial, .scenario = scenario_of

const struct experiment_kind script_kind = {KIND};
const struct experiment_kind script_real_kind = {KIND, .real = true};

/* ---- Tables ---- */

/* Sets a cell to the difference between Raft and Multi-Paxos. Returns whether one is shown. */
static bool set_difference(const struct experiment *e, const struct script_row *row,
                           uint32_t comparisons, struct table *t)
{
    const struct number n = {.measure = row->measure};
    struct samples raft = experiment_samples(e, "raft", row->column, row->measure);
    struct samples paxos = experiment_samples(e, "multipaxos", row->column, row->measure);
    bool paired = raft.count == raft.trials && paxos.count == paxos.trials &&
                  raft.count == paxos.count && raft.count > 0 &&
                  raft.unfinished + paxos.unfinished == 0;
    struct stats_paired d =
        stats_paired(raft.values, paxos.values, paired ? raft.count : 0, comparisons);
    uint32_t at = t->columns_count - 1;
    if (d.shown) {
        char text[3][TABLE_NUMBER_MAX];
        experiment_text(e, &n, fabs(d.difference), text[0]);
        experiment_text(e, &n, fmin(fabs(d.low), fabs(d.high)), text[1]);
        experiment_text(e, &n, fmax(fabs(d.low), fabs(d.high)), text[2]);
        table_set(t, at, "%s %s (%s to %s)", text[0], d.difference > 0 ? "more" : "less", text[1],
                  text[2])
            ->value = d.difference;
    } else {
        table_set(t, at, "%s",
                  !paired                     ? "-"
                  : d.pairs < STATS_PAIRS_MIN ? "too few trials"
                                              : "no difference shown")
            ->tone = TONE_QUIET;
    }
    free(raft.values);
    free(paxos.values);
    return d.shown;
}

uint32_t script_table(struct figure *f, const char *title, const struct script_row *rows,
                      uint32_t count)
{
    const struct names engines = experiment_names(&f->e, "*", "*", true);
    struct table *t = figure_table(f, title,
                                   "Means of the trials. The intervals are paired by seed, and all "
                                   "those in this table hold jointly with 95 % confidence.");
    uint32_t differences = 0;
    table_column(t, "setting", false);
    table_column(t, "measure", false);
    for (uint32_t k = 0; k < engines.count; k++) {
        table_column(t, engines.at[k], true);
    }
    table_column(t, "raft against multipaxos", true);
    for (const struct script_row *row = rows; row < rows + count; row++) {
        const struct number mean = {.measure = row->measure, .stat = STAT_MEAN};
        table_row(t);
        (void) table_set(t, 0, "%s", row->column);
        (void) table_set(t, 1, "%s%s%s", row->site != NULL ? row->site : "",
                         row->site != NULL ? ", " : "",
                         experiment_measure(&f->e, row->measure)->title);
        for (uint32_t k = 0; k < engines.count; k++) {
            experiment_cell(&f->e, engines.at[k], row->column, &mean, t, 2 + k);
        }
        differences += set_difference(&f->e, row, count, t) ? 1 : 0;
    }
    return differences;
}

uint32_t script_table_of(struct figure *f, const char *title, const char *columns,
                         const uint32_t *measures, uint32_t count)
{
    const struct names names = experiment_names(&f->e, "*", columns, false);
    struct script_row *rows = xcalloc((size_t) names.count * count, sizeof *rows);
    uint32_t used = 0;
    for (uint32_t i = 0; i < names.count * count; i++) {
        const struct script_row row = {names.at[i / count], measures[i % count], NULL};
        const struct number any = {.measure = row.measure, .stat = STAT_COUNT};
        if (experiment_value(&f->e, "*", row.column, any) > 0) {
            rows[used++] = row;
        }
    }
    uint32_t differences = script_table(f, title, rows, used);
    free(rows);
    return differences;
}

void script_finding(struct figure *f, const char *text, uint32_t differences)
{
    if (f->e.settings[0].trials < STATS_PAIRS_MIN) {
        figure_finding(f, "%s There are too few trials to compare Raft with Multi-Paxos.", text);
    } else if (differences == 0) {
        figure_finding(f, "%s No difference between Raft and Multi-Paxos is shown.", text);
    } else {
        figure_finding(f, "%s A difference between Raft and Multi-Paxos is shown in %u %s.", text,
                       differences, differences == 1 ? "row" : "rows");
    }
}
