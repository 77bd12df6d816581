/*
 * cmd_bench.c - synod-sim bench: how much virtual time the simulator does in a second of one core.
 */
#include <math.h>

#include "base/mem.h"
#include "lab/cmd/cmd.h"
#include "lab/cmd/trial.h"
#include "lab/page/plot.h"
#include "lab/page/table.h"

enum {
    ENGINES_MAX = 8,
    CLIENTS = 5,
    THINK_MIN_US = 150 * 1000, /* 5 clients and 200 ms: 25 calls a second */
    THINK_MAX_US = 250 * 1000,
    FAULT_EVERY_US = 5 * 1000 * 1000,
};

#define NODES 5
#define LENGTH_S 60

static const struct cmd_flag flags[] = {
    {"engine", 'e', FLAG_TEXT, "ENGINE", .help = "measure only this engine"},
    CMD_NUMBER("nodes", 'n', 1, SCENARIO_NODES_MAX, "1 to 7 (" HELP_NUMBER(NODES) ")"),
    {"length", 0, FLAG_DURATION, "T",
     .help = "virtual time for each row (" HELP_NUMBER(LENGTH_S) "s)", .least = 1000000,
     .most = SCENARIO_HOUR_US},
    {"output", 'o', FLAG_TEXT, "PATH", .help = "also write PATH.html and PATH.json"},
    {0},
};

/* A row for each engine, steady and then with faults. Two names, then numbers. */
static const char *const columns[] = {"engine", "run",      "virtual s", "core s",
                                      "x real", "events/s", "calls/vs",  "msgs/vs"};
static const char *const runs[] = {"steady", "faults"};
enum { COLUMN_NUMBERS = 2, COLUMN_SPEED = 4 };

static void add_step(struct scenario *s, uint64_t at_us, uint8_t kind, uint32_t node)
{
    const struct scenario_step step = {.at_us = at_us, .kind = kind, .a = node};
    scenario_add(s, &step);
}

/* The leader crashes, and comes back; it is cut off, and comes back. */
static void add_faults(struct scenario *s)
{
    bool crash = true;
    for (uint64_t at = FAULT_EVERY_US; at + FAULT_EVERY_US < s->length_us; at += FAULT_EVERY_US) {
        uint64_t back = at + FAULT_EVERY_US / 2;
        if (crash) {
            add_step(s, at, STEP_POWER_LOSS, SCENARIO_NODE_LEADER);
            add_step(s, back, STEP_RESTART, SCENARIO_NODE_ALL);
        } else {
            add_step(s, at, STEP_ISOLATE, SCENARIO_NODE_LEADER);
            add_step(s, back, STEP_HEAL, 0);
        }
        crash = !crash;
    }
}

static int measure(const struct cmd_args *args, const struct engine_ops *engine, bool faults,
                   struct table *t, struct buf *error)
{
    struct scenario s;
    struct run_result r;
    struct trial trial = {.scenario = &s, .echo = true};
    scenario_init(&s, engine, 1);
    s.nodes = (uint32_t) cmd_number(args, "nodes", NODES);
    s.length_us = cmd_number(args, "length", LENGTH_S * 1000000);
    s.clients = CLIENTS;
    s.think = (struct scenario_span){THINK_MIN_US, THINK_MAX_US};
    if (faults) {
        add_faults(&s);
    }
    int err = trial_run(&trial, &r, error);
    scenario_release(&s);
    if (err != OK) {
        return err;
    }
    if (r.crashed || r.unfinished) { /* There is nothing to measure. */
        (void) printf("%s, %s: %s\n", engine_name(engine), runs[faults], r.text);
        return r.crashed ? CMD_RED : CMD_USAGE;
    }
    double core = (double) u64_max(trial.cpu_us, 1) / 1e6;
    double virtual = (double) u64_max(r.virtual_us, 1) / 1e6;
    const double values[] = {virtual,
                             core,
                             virtual / core,
                             (double) r.counts[COUNT_EVENTS] / core,
                             (double) r.counts[COUNT_CALLS] / virtual,
                             (double) r.counts[COUNT_MESSAGES] / virtual};
    table_row(t);
    (void) table_set(t, 0, "%s", engine_name(engine));
    table_set(t, 1, "%s%s", runs[faults], r.red ? " RED" : "")->tone =
        r.red ? TONE_BAD : TONE_PLAIN;
    for (uint32_t i = 0; i < ARRAY_SIZE(values); i++) {
        char text[TABLE_NUMBER_MAX];
        table_number(values[i], text);
        table_set(t, COLUMN_NUMBERS + i, "%s", text)->value = values[i];
    }
    if (r.red) {
        (void) printf("%s, %s: %s %s\n", engine_name(engine), runs[faults], r.property, r.text);
    }
    return r.red ? CMD_RED : CMD_GREEN;
}

static void plot_speed(const struct table *t, struct json *j)
{
    struct plot_point points[2 * ENGINES_MAX];
    struct plot_series series[ENGINES_MAX];
    for (uint32_t i = 0; i < t->rows; i++) {
        const struct table_cell *row = &t->cells[i * t->columns_count];
        points[i] = (struct plot_point){i % 2, row[COLUMN_SPEED].value, NAN, NAN};
        series[i / 2] = (struct plot_series){.name = row->text,
                                             .colour = i / 2,
                                             .points = &points[i - i % 2],
                                             .count = 2};
    }
    plot_json(&(struct plot){.title = "How much faster than real time",
                             .y_title = "virtual seconds per CPU second",
                             .kind = PLOT_BARS,
                             .groups = runs,
                             .groups_count = ARRAY_SIZE(runs),
                             .series = series,
                             .series_count = t->rows / 2,
                             .x_min = NAN,
                             .x_max = NAN,
                             .y_max = NAN},
              j);
}

static int write_files(const struct cmd_args *args, const struct table *t,
                       const struct cmd_files *files, struct buf *error)
{
    struct cmd_result r;
    cmd_result_begin(&r, args, "Synod: the speed of the simulator", "1", "--output bench");
    json_begin_array(&r.json, "parts");
    plot_speed(t, &r.json);
    table_json(t, &r.json, NULL);
    json_end_array(&r.json);
    return cmd_result_end(&r, files, error);
}

static int run(const struct cmd_args *args, struct buf *error)
{
    const struct engine_ops *engines[ENGINES_MAX];
    struct cmd_files files;
    struct table t;
    char title[64];
    uint32_t count = 0;
    int result = cmd_engines(cmd_text(args, "engine"), engines, ENGINES_MAX, &count, error);
    if (result != OK || cmd_files_named(cmd_text(args, "output"), &files, error) != OK) {
        return ERR_INVALID;
    }
    (void) snprintf(title, sizeof title, "%u nodes, %d clients",
                    (uint32_t) cmd_number(args, "nodes", NODES), CLIENTS);
    table_init(&t, title);
    table_note(&t, "/s: per CPU second. /vs: per virtual second.");
    for (uint32_t i = 0; i < ARRAY_SIZE(columns); i++) {
        table_column(&t, columns[i], i >= COLUMN_NUMBERS);
    }
    for (uint32_t i = 0; i < 2 * count && result >= 0; i++) {
        int one = measure(args, engines[i / 2], i % 2 == 1, &t, error);
        result = one < 0 || one == CMD_RED || result == CMD_GREEN ? one : result;
    }
    table_text(&t, stdout, 0, false);
    int err = result < 0 ? result : write_files(args, &t, &files, error);
    table_release(&t);
    return err != OK ? err : result;
}

const struct cmd cmd_bench = {
    .name = "bench",
    .about = "measure the speed of the simulator",
    .usage = "[--engine ENGINE] [--nodes N] [--length T]",
    .description =
        "Measures how many virtual seconds the simulator runs per CPU second. The\n"
        "cluster has the production defaults and serves 25 calls per second, first in a\n"
        "steady state and then with a fault every 5 s.\n",
    .notes = "Exit codes: 0 measured; 1 a run was red; 2 usage error, or one did not finish.\n",
    .flags = {flags},
    .run = run,
};
