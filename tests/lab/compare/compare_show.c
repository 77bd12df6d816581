/*
 * compare_show.c - a comparison for people, in the terminal and as one HTML page: what differs, a
 * table of all scripts, then each script.
 */
#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "tests/lab/compare/compare.h"
#include "tests/lab/page/diagram.h"
#include "tests/lab/page/page.h"

enum {
    TEXT_MAX = 1 << 16,
    MARKS_MAX = 16,
    MARK_TEXT_MAX = 64,
    EVENTS_RECORDED = 1 << 19,
    EVENTS_SHOWN = 200,
    PLOTTED_MAX = 5, /* scripts in a picture */
    DRAWN_SCRIPTS =
        8, /* pictures are large: of more scripts one engine is drawn, and what is wrong */
};

/* ---- Tables ---- */

/* What must never happen is told by its worst trial. */
static struct number number_of(uint32_t measure)
{
    bool never = measure == MEASURE_LOST || measure == MEASURE_DUPLICATED;
    return (struct number){.measure = measure,
                           .stat = never ? STAT_MAX : STAT_MEDIAN,
                           .good_max = never ? 0.5 : 0};
}

static void add_engines(const struct comparison *c, struct table *t)
{
    for (uint32_t e = 0; e < c->options->engines_count; e++) {
        table_column(t, engine_name(c->options->engines[e]), true);
    }
}

/* A row for each measure. */
static void measures_table(const struct comparison *c, uint32_t script, struct table *t)
{
    const struct compare_options *o = c->options;
    table_init(t, o->run.trials == 1 ? NULL : "Medians over the trials");
    table_column(t, "measure", false);
    add_engines(c, t);
    for (uint32_t m = 0; m < MEASURES; m++) {
        const struct number n = number_of(m);
        if (!o->run.real && m == MEASURE_CPU_LEADER) {
            continue;
        }
        table_row(t);
        (void) table_set(t, 0, "%s", measure_title(m));
        for (uint32_t e = 0; e < o->engines_count; e++) {
            experiment_cell(&c->e, engine_name(o->engines[e]), o->scripts[script].name, &n, t,
                            1 + e);
        }
    }
}

/* Down-time, or the verdict where that is not simply green. */
static void set_down(const struct comparison *c, const struct compare_cell *cell, struct table *t,
                     uint32_t at)
{
    const struct number down = number_of(MEASURE_DOWN);
    char verdict[COMPARE_VERDICT_MAX];
    uint8_t tone;
    compare_verdict(cell, verdict, &tone);
    if (tone == TONE_GOOD) {
        experiment_cell(&c->e, engine_name(cell->engine), cell->script->name, &down, t, at);
        return;
    }
    struct table_cell *to = table_set(t, at, "%s", verdict);
    char *command = compare_cell_command(c, cell);
    to->tone = tone;
    table_replay(to, "%s", command);
    free(command);
}

/* As expected on every engine, and clients noticed nothing, or the script is meant to be red. */
static bool is_calm(const struct comparison *c, uint32_t script)
{
    bool calm = true;
    for (uint32_t e = 0; e < c->options->engines_count; e++) {
        const struct compare_cell *cell = compare_cell(c, script, e);
        double down = experiment_value(&c->e, engine_name(cell->engine), cell->script->name,
                                       number_of(MEASURE_DOWN));
        calm = calm && cell->count > 0 && cell->wrong == 0 && cell->missing == 0 &&
               (cell->script->scenario.expect_red || !(down > 0));
    }
    return calm;
}

/* ---- What differs ---- */

enum fault { FAULT_CRASHES, FAULT_NETWORK, FAULT_DISKS, FAULT_CLOCKS };
static const char *const fault_names[] = {"nodes", "network", "disks", "clocks"};

/* The kinds of steps are in the order of these faults, and the last of them names the script: nodes
 * crash for a damaged disk, too. Steps at 0 only prepare; a script without others has a network of
 * its own. */
static enum fault fault_of(const struct scenario *s)
{
    int last = -1;
    for (uint32_t i = 0; i < s->steps_count; i++) {
        bool prepares = s->steps[i].when.kind == WHEN_TIME && s->steps[i].at_us == 0;
        last = !prepares && s->steps[i].kind > last ? s->steps[i].kind : last;
    }
    return last >= STEP_CLOCK_JUMP        ? FAULT_CLOCKS
           : last >= STEP_DISK_SLOW       ? FAULT_DISKS
           : last >= STEP_CUT || last < 0 ? FAULT_NETWORK
                                          : FAULT_CRASHES;
}

struct ranked {
    uint32_t script;
    enum fault fault;
    double spread;
};

static int by_rank(const void *a, const void *b)
{
    const struct ranked *x = a;
    const struct ranked *y = b;
    return x->fault != y->fault     ? (int) x->fault - (int) y->fault
           : x->spread != y->spread ? (x->spread < y->spread ? 1 : -1)
                                    : (int) x->script - (int) y->script;
}

/* The scripts that are not calm, by fault, those in which the engines differ most first. Free it.
 * `calm` gets the names of the others. */
static struct ranked *rank(const struct comparison *c, uint32_t *ret_count, struct buf *calm)
{
    struct ranked *ranked = xcalloc(c->options->scripts_count, sizeof *ranked);
    uint32_t count = 0;
    for (uint32_t s = 0; s < c->options->scripts_count; s++) {
        const struct compare_script *script = &c->options->scripts[s];
        if (is_calm(c, s)) {
            ERR_IGNORE(buf_printf(calm, "%s%s", calm->size == 0 ? "" : ", ", script->name));
        } else {
            ranked[count++] =
                (struct ranked){s, fault_of(&script->scenario), compare_spread(c, s, MEASURE_DOWN)};
        }
    }
    qsort(ranked, count, sizeof *ranked, by_rank);
    *ret_count = count;
    return ranked;
}

static void overview_table(const struct comparison *c, const struct ranked *ranked, uint32_t count,
                           const struct buf *calm, struct table *t)
{
    table_init(t, "Down-time by fault, the largest difference first");
    table_column(t, "fault", false);
    table_column(t, "script", false);
    add_engines(c, t);
    for (uint32_t i = 0; i < count; i++) {
        table_row(t);
        (void) table_set(t, 0, "%s", fault_names[ranked[i].fault]);
        (void) table_set(t, 1, "%s", c->options->scripts[ranked[i].script].name);
        for (uint32_t e = 0; e < c->options->engines_count; e++) {
            set_down(c, compare_cell(c, ranked[i].script, e), t, 2 + e);
        }
    }
    if (calm->size > 0) {
        table_note(t,
                   "As expected on every engine, and without down-time or meant to be red: %.*s.",
                   (int) calm->size, (const char *) calm->data);
    }
}

/* The scripts of one fault as bars: the first ones, as a picture of all would show none. */
static void plot_fault(const struct comparison *c, const struct ranked *ranked, uint32_t count,
                       FILE *out)
{
    const uint32_t engines = c->options->engines_count;
    struct plot_point points[COMPARE_ENGINES_MAX][PLOTTED_MAX];
    struct plot_series series[COMPARE_ENGINES_MAX];
    const char *groups[PLOTTED_MAX];
    char title[64];
    count = (uint32_t) u64_min(count, PLOTTED_MAX);
    (void) snprintf(title, sizeof title, "Down-time by faults of %s", fault_names[ranked->fault]);
    for (uint32_t e = 0; e < engines; e++) {
        const char *engine = engine_name(c->options->engines[e]);
        series[e] = (struct plot_series){.name = engine,
                                         .colour = e % PLOT_COLOURS,
                                         .points = points[e],
                                         .count = count};
        for (uint32_t i = 0; i < count; i++) {
            groups[i] = c->options->scripts[ranked[i].script].name;
            points[e][i] = (struct plot_point){
                i, experiment_value(&c->e, engine, groups[i], number_of(MEASURE_DOWN)), NAN, NAN};
        }
    }
    plot_svg(&(struct plot){.title = title,
                            .y_title = "median",
                            .kind = PLOT_BARS,
                            .groups = groups,
                            .groups_count = count,
                            .series = series,
                            .series_count = engines,
                            .x_min = NAN,
                            .x_max = NAN,
                            .y_min = 0,
                            .y_max = NAN,
                            .y_time = true},
             out);
}

static void overview_plots(const struct comparison *c, const struct ranked *ranked, uint32_t count,
                           FILE *out)
{
    for (uint32_t from = 0, to; from < count; from = to) {
        for (to = from; to < count && ranked[to].fault == ranked[from].fault; to++) {
        }
        plot_fault(c, &ranked[from], to - from, out);
    }
}

/* Sentences, then a picture (in a page only) and a table of the scripts when there are several. */
static void print_overview(const struct comparison *c, FILE *out, bool page, uint32_t width,
                           bool colour)
{
    struct buf text;
    buf_init(&text, TEXT_MAX);
    compare_differences(c, &text);
    ERR_IGNORE(buf_append(&text, "", 1));
    if (page) {
        page_section(out, "differences", "What differs", (const char *) text.data);
    } else {
        (void) fputs((const char *) text.data, out);
    }
    buf_clear(&text);
    if (c->options->scripts_count > 1) {
        struct table t;
        uint32_t count;
        struct ranked *ranked = rank(c, &count, &text);
        overview_table(c, ranked, count, &text, &t);
        if (page && count > 0) {
            overview_plots(c, ranked, count, out);
        }
        if (page) {
            table_html(&t, out);
        } else {
            (void) fputc('\n', out);
            table_text(&t, out, width, colour);
        }
        table_release(&t);
        free(ranked);
    }
    if (page) {
        page_section_end(out);
    }
    buf_release(&text);
}

/* ---- The terminal ---- */

static void print_reds(const struct comparison *c, FILE *out)
{
    for (uint32_t i = 0; i < c->options->scripts_count * c->options->engines_count; i++) {
        const struct compare_cell *cell = &c->cells[i];
        const struct measured *m = cell->first_wrong;
        if (m == NULL) {
            continue;
        }
        char *command = compare_trial_command(c->options, cell->script, cell->engine, m->seed);
        (void) fprintf(out, "\n%s on %s: %s %s\n  %s\n", cell->script->name,
                       engine_name(cell->engine), m->property,
                       !m->done  ? "the run died, or did not end in its time"
                       : !m->red ? "expected red, came out green"
                                 : m->text,
                       command);
        free(command);
    }
}

void compare_text(const struct comparison *c, FILE *out, uint32_t width, bool colour)
{
    const struct compare_options *o = c->options;
    struct table t;
    print_overview(c, out, false, width, colour);
    for (uint32_t s = 0; s < o->scripts_count; s++) {
        const struct scenario *scenario = &o->scripts[s].scenario;
        (void) fprintf(out, "\n%s: %u nodes, %u %s. %s\n", o->scripts[s].name, scenario->nodes,
                       o->run.trials, o->run.trials == 1 ? "trial" : "trials", scenario->about);
        for (uint32_t e = 0; e < o->engines_count; e++) {
            char verdict[COMPARE_VERDICT_MAX];
            uint8_t tone;
            compare_verdict(compare_cell(c, s, e), verdict, &tone);
            (void) fprintf(out, "  %-12s %s\n", engine_name(o->engines[e]), verdict);
        }
        measures_table(c, s, &t);
        table_text(&t, out, width, colour);
        table_release(&t);
    }
    print_reds(c, out);
}

/* ---- The page ---- */

/* The trial whose longest gap is the median of the cell's stands for the others; NULL: none. */
static const struct measured *representative(const struct comparison *c,
                                             const struct compare_cell *cell)
{
    const struct measured *best = NULL;
    double median = experiment_value(&c->e, engine_name(cell->engine), cell->script->name,
                                     number_of(MEASURE_GAP));
    for (uint32_t i = 0; i < c->options->run.trials; i++) {
        const struct measured *m = compare_trial(c, cell, i);
        if (m->done && !m->skipped &&
            (best == NULL ||
             fabs(m->values[MEASURE_GAP] - median) < fabs(best->values[MEASURE_GAP] - median))) {
            best = m;
        }
    }
    return best;
}

/* Faults of a trial as marks: those of one kind at one moment are one. */
struct marks {
    struct plot_mark marks[MARKS_MAX];
    char texts[MARKS_MAX][MARK_TEXT_MAX];
    uint32_t count;
};

static void find_marks(const struct measured *m, struct marks *ret)
{
    ret->count = 0;
    for (uint32_t i = 0, end = 0; i < m->faults_count && ret->count < MARKS_MAX; i = end) {
        while (end < m->faults_count && m->faults[end].at_us - m->faults[i].at_us < 1000 &&
               strcmp(m->faults[end].note, m->faults[i].note) == 0) {
            end++;
        }
        char *text = ret->texts[ret->count];
        if (end - i > 1) {
            (void) snprintf(text, MARK_TEXT_MAX, "%s \303\227%u", m->faults[i].note, end - i);
        } else if (m->faults[i].node != 0) {
            (void) snprintf(text, MARK_TEXT_MAX, "%s %u", m->faults[i].note, m->faults[i].node);
        } else {
            (void) snprintf(text, MARK_TEXT_MAX, "%s", m->faults[i].note);
        }
        double at = (double) m->faults[i].at_us;
        ret->marks[ret->count++] = (struct plot_mark){.from = at, .to = at, .text = text};
    }
}

static void print_plots(const struct comparison *c, uint32_t script, FILE *out)
{
    const char *name = c->options->scripts[script].name;
    const struct measured *shown = NULL;
    struct marks marks = {.count = 0};
    for (uint32_t e = 0; e < c->options->engines_count && shown == NULL; e++) {
        shown = representative(c, compare_cell(c, script, e));
    }
    if (shown == NULL) {
        return;
    }
    find_marks(shown, &marks);
    double step = (double) shown->bucket_us * MEASURED_BUCKETS / COMPARE_RATES_COUNT;
    const struct profile rates = {.title = "Throughput around the fault",
                                  .x_title = "time",
                                  .y_title = "answered operations a second",
                                  .first = COMPARE_RATES,
                                  .count = COMPARE_RATES_COUNT,
                                  .x_first = step / 2,
                                  .x_step = step,
                                  .x_time = true,
                                  .marks = marks.marks,
                                  .marks_count = marks.count};
    const struct profile latencies = {.title = "Latency of answered operations",
                                      .x_title = "share of operations, %",
                                      .y_title = "latency at most",
                                      .first = COMPARE_LATENCIES,
                                      .count = COMPARE_LATENCIES_COUNT,
                                      .x_step = 100.0 / COMPARE_LATENCIES_COUNT,
                                      .y_time = true};
    experiment_plot_profile(&c->e, "*", name, &rates, out);
    page_fold(out, "Distributions");
    experiment_plot_profile(&c->e, "*", name, &latencies, out);
    if (c->options->run.trials > 1) {
        experiment_plot_cdf(&c->e, "Longest gap", "*", name, MEASURE_GAP, NULL, 0, out);
        experiment_plot_cdf(&c->e, "Time to first commit", "*", name, MEASURE_FIRST_COMMIT, NULL, 0,
                            out);
    }
    page_fold_end(out);
}

/* Makes the trial again and writes its space-time diagram. */
static void print_diagram(const struct compare_cell *cell, const struct measured *m, FILE *out)
{
    struct diagram_log *log = diagram_log_new(EVENTS_RECORDED);
    struct scenario scenario;
    struct run_result result;
    char name[128];
    ASSERT(log != NULL);
    scenario_copy(&scenario, &cell->script->scenario);
    scenario.engine = cell->engine;
    scenario.seed = m->seed;
    struct run_hooks hooks = diagram_hooks(log);
    sim_execute(&scenario, &hooks, &result);
    (void) snprintf(name, sizeof name, "%.40s on %s, seed %" PRIu64, cell->script->name,
                    engine_name(cell->engine), m->seed);
    const struct diagram_options options = {.name = name,
                                            .scenario = &scenario,
                                            .result = &result,
                                            .max = EVENTS_SHOWN};
    struct diagram *d = diagram_new(log, &options);
    diagram_figure(d, out);
    diagram_free(d);
    scenario_release(&scenario);
    diagram_log_free(log);
}

static void print_run(const struct comparison *c, const struct compare_cell *cell, bool drawn,
                      FILE *out)
{
    bool wrong = cell->first_wrong != NULL;
    const struct measured *m = wrong ? cell->first_wrong : representative(c, cell);
    char title[128];
    if (m == NULL) {
        return;
    }
    char *command = compare_trial_command(c->options, cell->script, cell->engine, m->seed);
    (void) snprintf(title, sizeof title, "One run on %s: seed %" PRIu64 "%s",
                    engine_name(cell->engine), m->seed, wrong ? ", not as expected" : "");
    page_fold(out, title);
    page_command(out, command);
    if (m->text[0] != '\0') {
        page_paragraph(out, m->text);
    }
    if (!c->options->run.real && m->done && (drawn || wrong)) {
        print_diagram(cell, m, out);
    } else if (!c->options->run.real) {
        page_paragraph(out, "As a space-time diagram: the same words with show instead of run, and "
                            "--html FILE.");
    }
    page_fold_end(out);
    free(command);
}

static void print_script(const struct comparison *c, uint32_t script, FILE *out)
{
    const struct compare_options *o = c->options;
    const struct compare_script *s = &o->scripts[script];
    struct table t;
    struct buf text;
    if (o->scripts_count > 1) {
        page_fold(out, s->name);
    }
    page_section(out, s->name, s->name, s->scenario.about);
    for (uint32_t e = 0; e < o->engines_count; e++) {
        char verdict[COMPARE_VERDICT_MAX];
        char badge[COMPARE_VERDICT_MAX + MARK_TEXT_MAX];
        uint8_t tone;
        compare_verdict(compare_cell(c, script, e), verdict, &tone);
        (void) snprintf(badge, sizeof badge, "%s: %s", engine_name(o->engines[e]), verdict);
        page_badge(out, badge, tone);
    }
    measures_table(c, script, &t);
    table_html(&t, out);
    table_release(&t);
    print_plots(c, script, out);
    for (uint32_t e = 0; e < o->engines_count; e++) {
        bool drawn = o->scripts_count <= DRAWN_SCRIPTS || e + 1 == o->engines_count;
        print_run(c, compare_cell(c, script, e), drawn, out);
    }
    buf_init(&text, TEXT_MAX);
    if (scenario_print(&s->scenario, &text) == OK && buf_append(&text, "", 1) == OK) {
        page_fold(out, "The script");
        page_command(out, (const char *) text.data);
        page_fold_end(out);
    }
    buf_release(&text);
    page_section_end(out);
    if (o->scripts_count > 1) {
        page_fold_end(out);
    }
}

void compare_page(const struct comparison *c, FILE *out)
{
    const struct compare_options *o = c->options;
    char lead[512];
    (void) snprintf(
        lead, sizeof lead,
        "%u %s, %u %s each, %s. The same script, seeds, clients, log and disks for every engine; "
        "every cell has a command that repeats one of its runs. synod-sim %s.%s",
        o->scripts_count, o->scripts_count == 1 ? "script" : "scripts", o->run.trials,
        o->run.trials == 1 ? "trial" : "trials",
        o->run.real ? "on real processes" : "in the simulator", o->build,
        c->stopped ? " Interrupted: not all trials were run." : "");
    page_begin(out, "Synod: one fault script, every engine, one verdict", lead);
    compare_switch(c, out);
    print_overview(c, out, true, 0, false);
    for (uint32_t s = 0; s < o->scripts_count; s++) {
        print_script(c, s, out);
    }
    page_end(out);
}
