/*
 * sweep.h - many seeds, several at a time, each in a process of its own; and what they add up to.
 *
 * Jobs are numbered: job j is engine j % engines_count and seed from + j / engines_count, so that
 * an ended sweep has done the same for every engine. Results are added in the order of the jobs,
 * whichever ends first: all that is known of a sweep is a function of how many jobs are done. What
 * is done can be kept in a file, and a sweep that was interrupted goes on from there. One thread.
 */
#ifndef SYNOD_LAB_CMD_SWEEP_H
#define SYNOD_LAB_CMD_SWEEP_H

#include "base/mem.h"
#include "lab/cmd/trial.h"
#include "lab/scenario/swarm.h"

enum {
    SWEEP_ENGINES_MAX = 8,
    SWEEP_REDS_MAX = 10, /* This many red or void runs are kept with their text. */
};

struct sweep;

struct sweep_options {
    const struct engine_ops *engines[SWEEP_ENGINES_MAX];
    uint32_t engines_count;
    uint64_t from;
    uint64_t seeds;   /* per engine; UINT64_MAX: until the time is over */
    uint64_t time_us; /* of real time, then no new runs; UINT64_MAX: no limit */
    uint32_t jobs;    /* at a time */
    uint32_t run_limit_s;
    bool until_red; /* no new runs after a red or void one */
    struct swarm_options swarm;
    const char *resume; /* file; NULL: none */
    char build[48];     /* of this program, for the file */
    /* Several times a second; false: end now, runs under way are not counted. */
    bool (*progress)(void *ctx, const struct sweep *s);
    void *ctx;
};

/* What is added up for each engine. After these come the counts and marks of the results. */
enum sweep_total {
    TOTAL_RUNS,
    TOTAL_RED,
    TOTAL_VOID,
    TOTAL_VIRTUAL_US,
    TOTAL_CPU_US,
    TOTAL_GAP_US,    /* the longest run_result.stall_us */
    TOTAL_SETTLE_US, /* longest */
    TOTAL_HASH,      /* of all seeds and their trace hashes */
    TOTAL_COUNTS,
    TOTAL_MARKS = TOTAL_COUNTS + RUN_COUNTS,
    TOTALS = TOTAL_MARKS + MARKS,
};

/* A run that has not passed. */
struct sweep_red {
    bool is_void; /* The run did not finish, or the checker gave up, so there is no verdict. */
    uint64_t job;
    uint64_t at_us;
    char property[8];
    char text[768];
};

struct sweep {
    const struct sweep_options *options;
    uint64_t totals[SWEEP_ENGINES_MAX][TOTALS];
    struct sweep_red reds[SWEEP_REDS_MAX]; /* the first ones */
    uint64_t runs;                         /* jobs done, those of a resumed file included */
    uint64_t resumed;                      /* of these, done before */
    uint64_t red;
    uint64_t voids;
    uint64_t start_us;
    uint64_t before_us; /* real time of the sweep before it was interrupted */
    bool interrupted;
};

static inline const struct engine_ops *sweep_engine(const struct sweep *s, uint64_t job)
{
    return s->options->engines[job % s->options->engines_count];
}

static inline uint64_t sweep_seed(const struct sweep *s, uint64_t job)
{
    return s->options->from + job / s->options->engines_count;
}

/* Returns how many runs have not passed. Both red and void ones fail a sweep. */
static inline uint64_t sweep_not_green(const struct sweep *s)
{
    return s->red + s->voids;
}

/* Returns how many of sweep.reds are filled. */
static inline uint64_t sweep_kept(const struct sweep *s)
{
    return u64_min(sweep_not_green(s), SWEEP_REDS_MAX);
}

/* How many jobs there are; UINT64_MAX: no end. */
uint64_t sweep_jobs(const struct sweep_options *options);

/* Real time so far, earlier parts included. */
uint64_t sweep_elapsed(const struct sweep *s);

/*
 * Runs the sweep; *s is initialised by this. Errors, with one line in `error`: ERR_INVALID (the
 * resume file does not parse, is of another build or other options, or cannot be read or written),
 * ERR_IO (no process can be made).
 */
MUST_USE int sweep_run(struct sweep *s, const struct sweep_options *options, struct buf *error);

/* sweep_state.c: the file. A file that is not there is an empty sweep. Errors as above. */
MUST_USE int sweep_load(struct sweep *s, struct buf *error);
MUST_USE int sweep_save(const struct sweep *s, struct buf *error);

#endif
