/*
 * figure_worlds.c - each kind of fault in the simulator and on real processes, side by side.
 *
 * A cell is one fault on one engine. It disagrees if two real runs lie below half the smallest or
 * above twice the largest simulated value of the median put, or of the longest pause.
 */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "lab/compare/script_run.h"
#include "lab/real/real.h"

enum { TRIALS_SIMULATED = 10, TRIALS_REAL = 2, FACTOR = 2, PAUSE_SLACK_US = 150000 };

/* Links and disks are so slow that the machine's own delays hardly matter. */
#define SCRIPT                                                                                     \
    "length 6s warm-up 1500ms\nnetwork delay 10ms\ndisk log 5ms\nmix put 1\n"                      \
    "clients 60 keys 1000 rate 40 timeout 1s retry 0%% sticky on probes on\n"
#define AT "at 2s "
#define FOR " for 3s"
#define DAMAGE(what) "option heal on\nat 2s crash 3 for 1s\nat 2500ms disk 3 " what

/* The rows without a fault show whether the machine is busy, so they come first and last. */
static const struct kind {
    const char *name;
    const char *lines;
} KINDS[] = {
    {"no fault", ""},
    {"power-loss", AT "power-loss leader" FOR},
    {"crash", AT "crash leader" FOR},
    {"stop", AT "stop leader" FOR},
    {"pause", AT "pause leader" FOR},
    {"slow turn", AT "slow leader turn 20ms" FOR},
    {"cut", AT "cut leader->all" FOR},
    {"clog", AT "clog leader->all" FOR},
    {"link delay", AT "link leader->all delay 100ms" FOR},
    {"link loss", AT "link all<->all loss 5%" FOR},
    {"brief total loss", AT "link all<->all loss 100% for 200ms"},
    {"link rate", AT "link all<->all rate 32KiB" FOR},
    {"isolate", AT "isolate leader" FOR},
    {"partition", AT "partition follower | rest" FOR},
    {"disk slow", AT "disk all slow 5" FOR},
    {"disk delay", AT "disk all delay 50ms" FOR},
    {"disk hang", AT "disk leader hang" FOR},
    {"disk hang-state", AT "disk leader hang-state" FOR},
    {"disk lie", AT "disk leader lie" FOR},
    {"disk eio", AT "disk leader eio"},
    {"disk enospc", AT "disk leader enospc"},
    {"disk flip", DAMAGE("flip log")},
    {"disk lose", DAMAGE("lose state")},
    {"disk wipe", DAMAGE("wipe")},
    {"disk restore", "at 1s disk 3 save\n" DAMAGE("restore")},
    {"transfer", AT "transfer follower"},
    {"change", AT "change leader to same"},
    {"add, promote", "nodes 4 spare 1\n" AT "add 4 as learner via 1\nat 4s promote 4 via 1"},
    {"remove", "nodes 4\n" AT "remove leader"},
    {"retire", "nodes 4\n" AT "retire leader"},
    {"replace", AT "crash 3\nat 3s replace 3 via 1"},
    {"prioritize", AT "prioritize follower as 1"},
    {"no fault, again", ""},
};

static const struct {
    uint32_t measure;
    double slack_us;
} JUDGED[] = {{MEASURE_MAJORITY_PUT, 0}, {MEASURE_PAUSE, PAUSE_SLACK_US}};

static const char *row_of(const struct engine_ops *engine, bool real, char row[EXPERIMENT_NAME_MAX])
{
    (void) snprintf(row, EXPERIMENT_NAME_MAX, "%s, %s", engine_name(engine),
                    real ? "real" : "simulated");
    return row;
}

/* A power loss needs root and loop devices. */
static bool machine_can_run(const struct script_run *run)
{
    struct real_options options;
    struct scenario s;
    struct buf why;
    real_options_init(&options);
    buf_init(&why, SCRIPT_TEXT_MAX);
    bool can = script_load(run, &s, &why) == OK && real_supports(&s, &options, &why) == OK;
    scenario_release(&s);
    buf_release(&why);
    return can;
}

static void plan(struct experiment *e)
{
    const bool real = e->options->real;
    const uint32_t simulated = real ? TRIALS_SIMULATED : experiment_trials(e, TRIALS_SIMULATED, 1);
    char row[EXPERIMENT_NAME_MAX];
    for (const struct kind *kind = KINDS; kind < KINDS + ARRAY_SIZE(KINDS); kind++) {
        for (uint32_t k = 0; engine_at(k) != NULL; k++) {
            struct script_run run = {.engine = engine_at(k), .evidence = e->options->evidence};
            /* Basic Paxos has no leader that could hand over. */
            const bool idle = !engine_has_leader(run.engine) && strcmp(kind->name, "transfer") == 0;
            script_write(&run, SCRIPT "%s\nrequire %s\n", kind->lines,
                         idle || kind->lines[0] == '\0' ? "writes 1" : "faults");
            experiment_add(e, &run, simulated, row_of(run.engine, false, row), "%s", kind->name);
            run.real = true;
            experiment_add(e, &run, real && machine_can_run(&run) ? TRIALS_REAL : 0,
                           row_of(run.engine, true, row), "%s", kind->name);
        }
    }
}

struct range {
    double low, high;
};

/* A run lacks a median if most of its puts failed, so a missing value ranks above all others. */
static double value_of(const struct samples *s, uint32_t trial)
{
    return trial < s->count ? s->values[trial] : INFINITY;
}

/* Shows the range of the samples in a cell, and returns it. */
static struct range show_range(const struct samples *s, struct table *t, uint32_t at)
{
    struct range range = {NAN, NAN};
    char low[TABLE_NUMBER_MAX];
    char high[TABLE_NUMBER_MAX];
    for (uint32_t i = 0; i < s->trials; i++) {
        range.low = fmin(range.low, value_of(s, i));
        range.high = fmax(range.high, value_of(s, i));
    }
    table_decimals(floor(range.low / 1000), 0, low);
    table_decimals(ceil(range.high / 1000), 0, high);
    (void) table_set(t, at, s->count == 0 ? "-" : "%s-%s", low,
                     isinf(range.high) ? "failed" : high);
    return range;
}

/* Adds the row of one cell, and returns whether the cell disagrees. */
static bool add_row(const struct experiment *e, const char *kind, const struct engine_ops *engine,
                    struct table *t)
{
    char row[EXPERIMENT_NAME_MAX];
    bool disagrees = false;
    table_row(t);
    (void) table_set(t, 0, "%s", kind);
    (void) table_set(t, 1, "%s", engine_name(engine));
    for (uint32_t m = 0; m < ARRAY_SIZE(JUDGED); m++) {
        const uint32_t measure = JUDGED[m].measure;
        struct samples simulated = experiment_samples(e, row_of(engine, false, row), kind, measure);
        struct samples real = experiment_samples(e, row_of(engine, true, row), kind, measure);
        const struct range range = show_range(&simulated, t, 2 + 2 * m);
        uint32_t beyond = 0;
        (void) show_range(&real, t, 3 + 2 * m);
        for (uint32_t i = 0; i < real.trials; i++) {
            beyond += value_of(&real, i) < range.low / FACTOR - JUDGED[m].slack_us ||
                      value_of(&real, i) > range.high * FACTOR + JUDGED[m].slack_us;
        }
        disagrees |= beyond >= TRIALS_REAL;
        free(simulated.values);
        free(real.values);
    }
    table_set(t, 6, "%s", disagrees ? "disagrees" : "")->tone = TONE_BAD;
    return disagrees;
}

static void show(struct figure *f)
{
    static const char *const columns[] = {"fault",         "engine", "median put", "real",
                                          "longest pause", "real",   "verdict"};
    struct table *t = figure_table(f, "The simulator beside real processes",
                                   "Ranges of the trials in ms, first in the simulator. A dash "
                                   "under \"real\" means that the fault has not run there.");
    uint32_t disagree = 0;
    for (uint32_t i = 0; i < ARRAY_SIZE(columns); i++) {
        table_column(t, columns[i], i >= 2);
    }
    for (const struct kind *kind = KINDS; kind < KINDS + ARRAY_SIZE(KINDS); kind++) {
        for (uint32_t k = 0; engine_at(k) != NULL; k++) {
            if (add_row(&f->e, kind->name, engine_at(k), t)) {
                f->undecided |= kind->lines[0] == '\0';
                disagree++;
            }
        }
    }
    if (!f->e.options->real) {
        figure_finding(f, "Only the simulator has run. Add --real to compare it with processes.");
        return;
    }
    if (f->e.options->trials == 1) {
        f->undecided = true;
        figure_finding(f, "There is no verdict, because that takes two trials.");
    } else if (f->undecided) {
        figure_finding(f, "There is no verdict. The worlds disagree even without a fault, so this "
                          "machine is too busy, or its disk is too slow.");
    } else {
        figure_finding(f, "Real processes agree with the simulator in every cell that has run.");
    }
    figure_check_none(f, "cells in which the worlds disagree", disagree);
}

const struct figure_ops figure_worlds = {
    .name = "worlds",
    .title = "How far the simulator and real processes agree",
    .source = "Our own experiment.",
    .setup = "Each kind of fault on every engine, in the simulator and, with --real, on synod "
             "processes. Links take 10 ms and syncs 5 ms, and 40 puts begin each second. A cell "
             "disagrees if two real runs lie beyond twice the simulated range of the median put or "
             "the longest pause, with 150 ms of slack for a pause. A real power loss needs root.",
    .kind = &script_real_kind,
    .plan = plan,
    .show = show,
};
