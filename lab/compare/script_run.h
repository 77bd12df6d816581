/*
 * script_run.h - a kind of experiment whose trials run a fault script, in either world, and measure
 * it as `compare` does. The figures with clients under load use it, and vary the script's text.
 *
 * A trial that is red, void, or too hard for the linearizability checker fails its figure.
 */
#ifndef SYNOD_LAB_COMPARE_SCRIPT_RUN_H
#define SYNOD_LAB_COMPARE_SCRIPT_RUN_H

#include "lab/compare/figures/figure.h"
#include "lab/run/measure.h"
#include "lab/run/measure_site.h"

enum { SCRIPT_TEXT_MAX = 1024 };

/* The input of a setting. */
struct script_run {
    const char *library;        /* the name of a script that comes with Synod, or NULL; static */
    char text[SCRIPT_TEXT_MAX]; /* further lines for that script, or else a whole script */
    const struct engine_ops *engine;
    bool real;
    const char *evidence; /* as in struct experiment_options */
};

/* The values of an outcome begin with those of enum measure. */
enum {
    SCRIPT_SITES = MEASURES, /* as measure_sites sets them */
    /* Only in the simulator: the time from the first step of the script until all nodes have begun
     * the last configuration, and those that started meanwhile are less than 0.1 s behind. */
    SCRIPT_COMPLETED = SCRIPT_SITES + SITE_VALUES,
    SCRIPT_FETCHES, /* only in the simulator: rows that all nodes read from disk, per operation */
    SCRIPT_RATES,   /* the throughput in each part of the run; the warm-up has NAN */
    SCRIPT_RATES_COUNT = 160,
    SCRIPT_VALUES = SCRIPT_RATES + SCRIPT_RATES_COUNT,
};

extern const struct experiment_kind script_kind;
extern const struct experiment_kind script_real_kind; /* runs one trial at a time with --real */

/* Sets run->text. */
void script_write(struct script_run *run, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Makes the scenario, which the caller releases even after an error. Errors: those of library_load
 * and scenario_parse, described in `error`. */
MUST_USE int script_load(const struct script_run *run, struct scenario *ret_scenario,
                         struct buf *error);

/* Adds a column with a row for each engine. */
void script_add(struct experiment *e, struct script_run run, const char *column);

/* A row of a table that has a column for each engine. */
struct script_row {
    const char *column; /* of the experiment */
    uint32_t measure;
    const char *site; /* shown before the title of the measure; may be NULL */
};

/* Adds a table with the mean of each engine, and the difference between Raft and Multi-Paxos where
 * its paired confidence interval excludes zero. Returns in how many rows it does. */
uint32_t script_table(struct figure *f, const char *title, const struct script_row *rows,
                      uint32_t count);

/* Calls script_table with a row for each of these measures in each column that matches. */
uint32_t script_table_of(struct figure *f, const char *title, const char *columns,
                         const uint32_t *measures, uint32_t count);

/* Sets the finding to `text`, followed by what script_table has returned. */
void script_finding(struct figure *f, const char *text, uint32_t differences);

#endif
