/*
 * compare.h - the same scripts, seeds and measures for several engines, and what came of it.
 *
 *     err = compare_run(&c, &options, &error);    all trials; scripts are borrowed
 *     compare_text / _json / _csv                 any of them
 *     compare_release(&c);
 *
 * A comparison is an experiment (experiment.h): a row for each engine, a column for each script. A
 * cell is a script on an engine; the seed of a trial is that of the script plus the number of the
 * trial. All engines get the same seeds. Everything printed names the command that makes it again.
 */
#ifndef SYNOD_LAB_COMPARE_COMPARE_H
#define SYNOD_LAB_COMPARE_COMPARE_H

#include "lab/compare/experiment.h"
#include "lab/real/etcd/etcd.h"
#include "lab/run/measure.h"

enum { COMPARE_ENGINES_MAX = 8, COMPARE_SCRIPTS_MAX = 256, COMPARE_TRIALS_MAX = 100000 };

struct compare_script {
    char *name; /* the file's name without folder and ending; owned by whoever made it */
    char *path;
    struct scenario scenario;
    bool resized; /* the scenario has another number of nodes than the file */
};

struct compare_options {
    struct experiment_options run;
    const struct compare_script *scripts;
    uint32_t scripts_count;
    const struct engine_ops *engines[COMPARE_ENGINES_MAX];
    uint32_t engines_count;
    bool named;    /* the user has named the scripts */
    bool brief;    /* only the standard situations are run */
    bool details;  /* the text has every measure of every script */
    bool classic;  /* the scripts are those of classic.h, and may miss their `expect` lines */
    bool seed_set; /* else each script has its own */
    bool netns;    /* real: links by network namespaces */
    const char *store; /* real: the store of the log; NULL: the default */
    const char *etcd;  /* This program runs etcd_engine. It is NULL unless that takes part. */
    char etcd_version[ETCD_VERSION_SIZE];
    struct json_t *baseline; /* Unless this is NULL, the last engine is that of baseline.h. */
    const char *baseline_path;
};

/* Returns how many of the engines are run, and not read from a baseline. */
static inline uint32_t compare_engines_run(const struct compare_options *o)
{
    return o->engines_count - (o->baseline != NULL ? 1 : 0);
}

static inline uint64_t compare_first_seed(const struct compare_options *o,
                                          const struct compare_script *script)
{
    return o->seed_set ? o->run.seed : script->scenario.seed;
}

struct compare_cell {
    const struct compare_script *script;
    const struct engine_ops *engine;
    uint64_t first; /* its first trial among all */
    uint32_t count; /* done: neither skipped nor broken */
    uint32_t skipped;
    uint32_t broken; /* the process of the trial died, or there was no trial */
    uint32_t cut_short; /* the broken trials that have not crashed: OUTCOME_UNFINISHED */
    uint32_t red;
    uint32_t wrong; /* not as the script expects, see outcome_is_expected; broken ones too */
    uint32_t undecided;
    uint32_t missed; /* trials that are red for an `expect` line alone; their numbers count */
    uint32_t estimated, probed, stranded, overloaded; /* trials of which struct measured says so */
    bool lacked_quorum; /* See struct run_result. */
    bool elected_late;  /* See struct measured. */
    uint64_t first_outage_us; /* the longest `first_outage` of a trial */
    uint32_t voids; /* trials that missed a `require` line; they are wrong, too */
    uint32_t unmet; /* the void trials in which some call was answered */
    uint32_t never_began; /* trials that are void or `missing`, and in which no call was answered */
    uint32_t missing; /* trials in which something of the script never happened */
    double offered, unsent; /* the operations of a `rate` in all trials, and those never sent */
    uint64_t unfinished;    /* This set of measures has only a lower bound in some trial. */
    bool unequal; /* The script's trials, on all engines, lost different numbers of nodes. */
    struct role_holders holders; /* in all trials together */
    const char *unchecked; /* the lines that a trial has not checked; NULL: none */
    const char *why_skipped;
    const struct measured *first_missing;
    const struct measured *first_wrong; /* NULL: none; the first of the gravest kind */
};

struct comparison {
    const struct compare_options *options;
    struct experiment e;        /* measures are those of measure.h */
    struct experiment costs;    /* of situation_calls; empty without the standard situations */
    struct experiment_options cost_options;
    struct compare_cell *cells; /* scripts * engines */
    bool stopped;               /* progress said so: there may be fewer trials */
    uint32_t wrong;             /* cells that did not come out as their script expects */
    uint32_t voids;             /* those of them whose wrong trials are void or unfinished */
    uint32_t skipped;           /* cells none of whose trials was run, except a baseline's */
    uint32_t runs, overloaded;  /* the trials that are done, and those that overload.h names */
};

/* Runs all trials. Options and what they point to are borrowed until release, which must follow in
 * any case. Errors: ERR_LIMIT (no memory for so many), with a line. */
MUST_USE int compare_run(struct comparison *c, const struct compare_options *options,
                         struct buf *error);
void compare_release(struct comparison *c);

const struct compare_cell *compare_cell(const struct comparison *c, uint32_t script,
                                        uint32_t engine);
const struct measured *compare_trial(const struct comparison *c, const struct compare_cell *cell,
                                     uint32_t trial);

/* Returns the mean of the trials, or NAN if one of them has no value. If some never began, it
 * leaves out those and the ones that missed a step. */
double compare_mean(const struct comparison *c, const struct compare_cell *cell, uint32_t measure);

static inline bool compare_is_unfinished(const struct compare_cell *cell, uint32_t measure)
{
    return (cell->unfinished & MEASURE_BIT(measure)) != 0;
}

/* Returns what stands before a figure of the cell: ">" for a lower bound, or "". */
static inline const char *compare_bound(const struct compare_cell *cell, uint32_t measure)
{
    return compare_is_unfinished(cell, measure) ? ">" : "";
}

/* Returns whether the clients left out enough of their `rate` to change a p99. */
static inline bool compare_lacks_clients(const struct compare_cell *cell)
{
    return 100 * cell->unsent > cell->offered;
}

/* One trial in this process, in the simulator; seed and engine are those of the scenario. */
void compare_trial_sim(const struct scenario *scenario, struct measured *ret_measured);
/* The same on processes. What cannot be done here is a skipped trial, what fails a void one. The
 * evidence of a red one is kept under `name`. */
void compare_trial_real(const struct scenario *scenario, const struct compare_options *o,
                        const char *name, struct measured *ret_measured);

/* Returns whether real processes will skip a script on an engine, and adds the reason to `why`. */
bool compare_skips(const struct compare_options *o, const struct compare_script *script,
                   const struct engine_ops *engine, struct buf *why);

/* Returns the verdict of one trial, as the CSV has it. */
const char *compare_outcome_word(enum run_outcome outcome);

/* "green 20/20", "red 1/20 (R9)", "red as expected 20/20", "skipped: why". */
enum { COMPARE_VERDICT_MAX = 256 };
void compare_verdict(const struct compare_cell *cell, char text[COMPARE_VERDICT_MAX],
                     uint8_t *ret_tone);

/* The commands that make a cell, or one trial of it, again. Free them. */
char *compare_cell_command(const struct comparison *c, const struct compare_cell *cell);
char *compare_trial_command(const struct compare_options *o, const struct compare_script *script,
                            const struct engine_ops *engine, uint64_t seed);

/* Sets up t as the down-time of the scripts that clients noticed or that went wrong, by fault, the
 * longest first. Its note names the others, the calm ones. */
void compare_overview(const struct comparison *c, struct table *t);
/* Sets up t as the medians of each site that has clients. The script must have sites. */
void compare_sites(const struct comparison *c, uint32_t script, struct table *t);
/* Returns the title of a measure in this script, which says if the downtime is an estimate. */
const char *compare_measure_title(const struct comparison *c, uint32_t script, uint32_t measure);
bool compare_is_calm(const struct comparison *c, uint32_t script);

/* What a script breaks: "crashes", "network", "disks" or "clocks". */
const char *compare_fault(const struct scenario *s);

/* Printing. Errors of writing stay with `out`. */
void compare_text(const struct comparison *c, FILE *out, uint32_t width, bool colour);
void compare_json(const struct comparison *c, struct json *j); /* members of an object */
void compare_csv(const struct comparison *c, FILE *out);       /* a line a trial */

/* The elements of a `struct measure_of` array for the measures, and then for those of the sites. */
#define COMPARE_TITLE(name, word, title, unit) {title, UNIT_##unit},
#define COMPARE_KIND_TITLES(name, word) {word " p50", UNIT_TIME}, {word " p99", UNIT_TIME},
#define COMPARE_TITLES                                                                             \
    MEASURE_MAP(COMPARE_TITLE) SCENARIO_OP_MAP(COMPARE_KIND_TITLES)                                \
    MEASURE_LATER_MAP(COMPARE_TITLE) SITE_VALUES_MAP(COMPARE_TITLE)

/* Values of an outcome after the measures: those of the sites, answered operations a second in each
 * part of the run, and latency by the share of operations, in percent. */
enum {
    COMPARE_SITES = MEASURES,
    COMPARE_RATES = COMPARE_SITES + SITE_VALUES,
    COMPARE_RATES_COUNT = MEASURED_BUCKETS / 4,
    COMPARE_LATENCIES = COMPARE_RATES + COMPARE_RATES_COUNT,
    COMPARE_LATENCIES_COUNT = 100,
    COMPARE_VALUES = COMPARE_LATENCIES + COMPARE_LATENCIES_COUNT,
};

#endif
