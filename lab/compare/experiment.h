/*
 * experiment.h - settings in a grid, many trials of each, and statistics of what the trials gave.
 *
 * A row of the grid is a system ("Raft, pre-vote"), a column is what it goes through ("150-155").
 * Trials run in processes of their own; each gives one number for each measure of its kind. Every
 * table and plot shows statistics of the settings whose names match two patterns.
 *
 *     experiment_init(&e, &kind, &options);
 *     experiment_add(&e, &input, 1000, "Raft", "%u-%u", 150, 155);
 *     err = experiment_run(&e);
 *     experiment_value(&e, "Raft", "150-*", (struct number){ELECTION_ELECTED, STAT_MEDIAN})
 *     experiment_release(&e);
 *
 * A pattern is one of fnmatch(3), or several with | between them.
 */
#ifndef SYNOD_LAB_COMPARE_EXPERIMENT_H
#define SYNOD_LAB_COMPARE_EXPERIMENT_H

#include "base/buf.h"
#include "lab/compare/pool.h"
#include "lab/page/plot.h"
#include "lab/page/table.h"
#include "lab/scenario/scenario.h"

enum unit {
    UNIT_COUNT,
    UNIT_TIME, /* microseconds */
    UNIT_BYTES,
    UNIT_SHARE, /* 0 to 1 */
    UNIT_RATE,  /* a second */
};

struct measure_of {
    const char *title; /* "down-time" */
    enum unit unit;
};

/* What one trial gave. Plain data in memory that processes share. */
struct outcome {
    uint64_t seed;
    uint32_t number;   /* of the trials of its setting, from 0 */
    bool done;         /* false: its process died */
    struct pool_end end; /* How the process ended. Only the first trial of a chunk has this. */
    bool misplaced;    /* its leader was not where the setting wants it: the trial does not count */
    double weight;     /* in means: how many cases the trial stands for */
    char failure[160]; /* the property that was violated; "": none */
    double *values;    /* of each measure; NAN: it does not apply, or it never came */
    uint64_t unfinished; /* Bit k says that the run ended too soon, so value k is a lower bound. */
    void *more;        /* more_size bytes of the kind's own, zeroed */
};

/* What is tried. */
struct experiment_kind {
    const struct measure_of *measures;
    uint32_t measures_count; /* the last one stands for all values from there on */
    uint32_t values;         /* of an outcome */
    size_t input_size;       /* of what `run` gets */
    size_t more_size;        /* of an outcome's `more`: multiple of 8 */
    bool inputs;             /* each trial has an input of its own: experiment_add takes an array */
    bool real;               /* with options.real trials run processes: one at a time */
    /* One trial, a function of input, seed and number. values are NAN before. */
    void (*run)(const void *input, struct outcome *o);
    /* The run as a scenario, so that a command can make it again; false: no cluster was run. NULL:
     * it never is one. */
    bool (*scenario)(const void *input, const struct outcome *o, struct scenario *ret_scenario);
    /* The same for a kind that knows a shorter command; owned by the caller. NULL: it does not. */
    char *(*command)(const void *input, const struct outcome *o);
};

struct experiment_options {
    uint64_t seed;
    uint32_t trials;     /* of each setting; 0: as many as the experiment says */
    bool quick;          /* few trials, for tests and a first look */
    bool real;           /* also on processes, where the experiment has such a part */
    uint32_t workers;    /* processes at a time; at least 1 */
    uint32_t chunk;      /* trials of one process, which may die or hang; 0: as many as is fast */
    uint32_t limit_s;    /* real time of a process; 0: POOL_LIMIT_S */
    const char *program; /* for commands */
    const char *evidence; /* the folder for red trials on processes; NULL: none */
    bool (*progress)(void *ctx, uint64_t done, uint64_t total); /* false: stop; NULL: none */
    void *ctx;
};

struct setting {
    char *row;
    char *column;
    void *input; /* owned; NULL: a published number, see experiment_publish */
    uint32_t trials;
    uint64_t first; /* its first trial among all */
    uint32_t measure;
    double published;
};

struct experiment {
    const struct experiment_kind *kind;
    const struct experiment_options *options;
    struct setting *settings;
    uint32_t count;
    uint64_t trials;
    void *slots;     /* an outcome and its values for each trial; shared with the processes */
    char again[256]; /* the command that makes all of it again */
};

/* Kind and options are borrowed. */
void experiment_init(struct experiment *e, const struct experiment_kind *kind,
                     const struct experiment_options *options);
void experiment_release(struct experiment *e);

/* A setting; what `input` points to is copied. Options may ask for another number of trials than
 * `trials`, unless each has its input; 0 stays 0: the setting is not run. */
void experiment_add(struct experiment *e, const void *input, uint32_t trials, const char *row,
                    const char *column, ...) __attribute__((format(printf, 5, 6)));

/* `usual`, or `quick` when the options say so. */
uint32_t experiment_trials(const struct experiment *e, uint32_t usual, uint32_t quick);

/* A number that somebody published: a row that is shown beside the others and not run. */
void experiment_publish(struct experiment *e, uint32_t measure, double value, const char *row,
                        const char *column, ...) __attribute__((format(printf, 5, 6)));

/* Runs all trials. Errors: ERR_CANCELED (progress said so: some trials are not done), ERR_LIMIT (no
 * memory for so many). */
MUST_USE int experiment_run(struct experiment *e);

/* The outcome of a trial, by its number among all. */
struct outcome *experiment_outcome(const struct experiment *e, uint64_t i);

/* How many trials died, were misplaced, violated a property; and the first of the last. */
struct experiment_health {
    uint64_t run, died, misplaced, violations;
    const struct setting *setting; /* of the first violation; NULL: none */
    const struct outcome *outcome;
};
struct experiment_health experiment_health(const struct experiment *e);

/* ---- Numbers ---- */

enum statistic {
    STAT_MEDIAN,
    STAT_MEAN,
    STAT_P95,
    STAT_P99,
    STAT_MIN,
    STAT_MAX,
    STAT_SUM,
    STAT_COUNT,   /* trials that have the number */
    STAT_MISSING, /* trials that do not */
    STAT_WITHIN,  /* share of all trials in which it is at most `limit` */
};

/* A statistic of a measure. */
struct number {
    uint32_t measure;
    enum statistic stat;
    double limit;      /* of STAT_WITHIN */
    const char *title; /* of its column in a table */
    double good_max;   /* 0: no judgement; else a table marks what is larger */
};

/* The numbers of the trials that match, without NAN. */
struct samples {
    double *values; /* free them */
    size_t count;
    uint32_t trials;                    /* that count, with a number or not */
    uint32_t unfinished;                /* This many of the numbers are lower bounds. */
    double weight, sum;                 /* of the numbers: for the mean */
    const struct setting *most_setting; /* of the largest number; NULL: there is none */
    const struct outcome *most;
};
struct samples experiment_samples(const struct experiment *e, const char *rows, const char *columns,
                                  uint32_t measure);

double samples_value(const struct samples *s, const struct number *n);
double experiment_value(const struct experiment *e, const char *rows, const char *columns,
                        struct number n);

const struct measure_of *experiment_measure(const struct experiment *e, uint32_t measure);

/* The value as people read it. */
void experiment_text(const struct experiment *e, const struct number *n, double value,
                     char text[TABLE_NUMBER_MAX]);

/* The command that makes this trial again; without a trial (NULL), or where its scenario is too
 * long for a line, the command that makes all again. Free it. */
char *experiment_command(const struct experiment *e, const struct setting *s,
                         const struct outcome *o);

/* The setting after `after` that matches; NULL: before the first, and behind the last. */
const struct setting *experiment_next(const struct experiment *e, const char *rows,
                                      const char *columns, const struct setting *after);

/* The different rows, or columns, of the settings that match. Names that figures make fit in
 * EXPERIMENT_NAME_MAX. */
enum { EXPERIMENT_NAMES_MAX = 24, EXPERIMENT_NAME_MAX = 64 };
struct names {
    const char *at[EXPERIMENT_NAMES_MAX];
    uint32_t count;
};
struct names experiment_names(const struct experiment *e, const char *rows, const char *columns,
                              bool of_rows);

/* ---- Tables and plots ---- */

/* Sets a cell of the last row: the number, its distribution, and the command of the trial that has
 * the most. */
void experiment_cell(const struct experiment *e, const char *rows, const char *columns,
                     const struct number *n, struct table *t, uint32_t at);

/* A row for each setting that matches, a column for each number. */
void experiment_list(const struct experiment *e, const char *rows, const char *columns,
                     const struct number *numbers, uint32_t count, struct table *t);

/* The rows and columns of the grid that match; one number in each cell. */
void experiment_grid(const struct experiment *e, const char *rows, const char *columns,
                     struct number n, struct table *t);

/* Cumulative distributions, one for each setting that matches. */
void experiment_plot_cdf(const struct experiment *e, const char *title, const char *rows,
                         const char *columns, uint32_t measure, const struct plot_mark *marks,
                         uint32_t marks_count, struct json *out);

/* A series for each row, on logarithmic scales. PLOT_BARS: a group for each column, with the range
 * of the trials. PLOT_LINE: x is the number that a column's name begins with. */
void experiment_plot(const struct experiment *e, enum plot_kind kind, const char *title,
                     const char *rows, const char *columns, struct number n, struct json *out);

/* A series for each row: the means of `count` values from `first` on. */
struct profile {
    const char *title, *x_title, *y_title;
    uint32_t first, count;
    double x_first, x_step; /* of these values */
    bool x_time, y_time;
    const struct plot_mark *marks;
    uint32_t marks_count;
};
void experiment_plot_profile(const struct experiment *e, const char *rows, const char *columns,
                             const struct profile *p, struct json *out);

#endif
