/*
 * cmd_sweep.c - synod-sim sweep: many seeds on all cores.
 */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "lab/cmd/bar.h"
#include "lab/cmd/cmd.h"
#include "lab/cmd/report.h"
#include "lab/compare/pool.h"

enum {
    REACH_RUNS = 200, /* of an engine: then every mark and every fault must have been reached */
};

#define SEEDS_DEFAULT 300

static const struct cmd_flag flags[] = {
    {"engine", 'e', FLAG_TEXT, "ENGINE",
     .help = "raft, multipaxos, paxos, a comma-separated list, or all (all)"},
    CMD_NUMBER("seeds", 0, 1, INT64_MAX / SWEEP_ENGINES_MAX,
               "seeds per engine ("
               HELP_NUMBER(SEEDS_DEFAULT) "; unlimited when --seconds is given)"),
    {"from", 0, FLAG_TEXT, "SEED", .help = "the first seed (1)"},
    CMD_NUMBER("seconds", 0, 1, 1u << 30, "start no more runs after this time"),
    CMD_NUMBER("jobs", 'j', 1, POOL_WORKERS_MAX, "parallel runs (one per core)"),
    {"until-red", .help = "stop at the first red or void run"},
    CMD_NUMBER("run-limit", 0, 1, 86400,
               "stop a run after this many seconds, not counting waits for a CPU (" HELP_NUMBER(
                   POOL_LIMIT_S) ")"),
    {"resume", 0, FLAG_TEXT, "FILE",
     .help = "save progress in this file, and resume from it after an interruption; --seeds, "
             "--seconds and --jobs may change in between"},
    {"reach", .help = "fail if a fault or code path was never reached, even in a small sweep"},
    {"no-reach",
     .help = "never fail for that. By default, this check applies from 200 runs per engine, unless "
             "--nodes, --mode or --beyond is given"},
    {"json", 0, FLAG_TEXT, "FILE", .help = "write the results as JSON"},
    {"counts", .help = "print all counters, and every code path that was reached"},
    {"quiet", 'q', .help = "hide the progress bar, and print the table only if a run fails"},
    {0},
};

/* ---- Progress ---- */

struct progress {
    struct bar bar;
    char what[64 + REPORT_VERDICTS_MAX];
};

/* By runs or by time, whichever comes to its end first. */
static bool show_progress(void *ctx, const struct sweep *s)
{
    struct progress *p = ctx;
    const struct sweep_options *o = s->options;
    uint64_t jobs = sweep_jobs(o) - s->resumed;
    uint64_t runs = s->runs - s->resumed;
    uint64_t limit = o->time_us / 1000000;
    uint64_t seconds = u64_min((cmd_now_us() - s->start_us) / 1000000, limit);
    char verdicts[REPORT_VERDICTS_MAX];
    report_verdicts(s, verdicts);
    if (o->time_us != UINT64_MAX &&
        (o->seeds == UINT64_MAX ||
         (double) seconds * (double) jobs > (double) runs * (double) limit)) {
        (void) snprintf(p->what, sizeof p->what, "sweep: %" PRIu64 " runs, %s, second", s->runs,
                        verdicts);
        return bar_progress(&p->bar, seconds, limit);
    }
    (void) snprintf(p->what, sizeof p->what, "sweep: %s", verdicts);
    return bar_progress(&p->bar, runs, jobs);
}

/* ---- Options ---- */

static int parse_options(const struct cmd_args *args, struct sweep_options *o, struct buf *error)
{
    bool timed = cmd_given(args, "seconds");
    if (cmd_given(args, "reach") && cmd_given(args, "no-reach")) {
        return cmd_wrong(error, "--reach and --no-reach contradict each other");
    }
    *o = (struct sweep_options){
        .from = 1,
        .seeds = cmd_number(args, "seeds", timed ? UINT64_MAX : SEEDS_DEFAULT),
        .time_us = timed ? 1000000 * cmd_number(args, "seconds", 0) : UINT64_MAX,
        .jobs = (uint32_t) cmd_number(args, "jobs", pool_cores()),
        .run_limit_s = (uint32_t) cmd_number(args, "run-limit", POOL_LIMIT_S),
        .until_red = cmd_given(args, "until-red"),
        .swarm = cmd_swarm(args),
        .resume = cmd_text(args, "resume"),
        .progress = show_progress,
    };
    cmd_build(o->build);
    int err = cmd_plain_seed(args, "from", &o->from, error);
    return err != OK ? err
                     : cmd_engines(cmd_text(args, "engine"), o->engines, SWEEP_ENGINES_MAX,
                                   &o->engines_count, error);
}

/* ---- The end ---- */

/* Is it red that something was never reached? */
static bool reach_is_due(const struct sweep *s, const struct cmd_args *args)
{
    const struct swarm_options *w = &s->options->swarm;
    uint64_t runs = cmd_given(args, "reach") ? UINT64_MAX : s->runs / s->options->engines_count;
    bool drawn = cmd_given(args, "reach") || (w->nodes == 0 && w->mode < 0 && !w->beyond);
    return drawn && runs >= REACH_RUNS && !s->interrupted && !cmd_given(args, "no-reach");
}

static int finish(const struct sweep *s, const struct cmd_args *args, struct buf *error)
{
    bool quiet = cmd_given(args, "quiet");
    const char *json = cmd_text(args, "json");
    char real[REPORT_TIME_MAX];
    char verdicts[REPORT_VERDICTS_MAX];
    if (!quiet || sweep_not_green(s) > 0) {
        report_sweep(s, cmd_given(args, "counts"), stdout);
    }
    uint32_t unreached = reach_is_due(s, args) ? report_unreached(s, stdout) : 0;
    report_time(sweep_elapsed(s), real);
    report_verdicts(s, verdicts);
    (void) printf("%s%" PRIu64 " runs, %s%s in %s\n", quiet ? "" : "\n", s->runs, verdicts,
                  unreached > 0 ? ", something never reached" : "", real);
    if (s->interrupted) {
        (void) printf("interrupted%s%s\n",
                      s->options->resume == NULL ? "" : "; continue with --resume ",
                      s->options->resume == NULL ? "" : s->options->resume);
    }
    if (json != NULL && report_json(s, unreached, json) != OK) {
        return cmd_unwritten(error, json);
    }
    if (sweep_not_green(s) > 0 || unreached > 0) {
        return CMD_RED;
    }
    return s->interrupted ? CMD_INTERRUPTED : CMD_GREEN;
}

static int run(const struct cmd_args *args, struct buf *error)
{
    struct progress progress;
    struct sweep_options options;
    struct sweep s;
    int err = parse_options(args, &options, error);
    if (err == OK) {
        err = cmd_try_file(cmd_text(args, "json"), error);
    }
    if (err != OK) {
        return err;
    }
    options.ctx = &progress;
    bar_init(&progress.bar, progress.what, cmd_given(args, "quiet"));
    cmd_catch_interrupts();
    err = sweep_run(&s, &options, error);
    bar_end(&progress.bar);
    return err == OK ? finish(&s, args, error) : err;
}

const struct cmd cmd_sweep = {
    .name = "sweep",
    .about = "run many seeds on all cores; report failures and coverage",
    .usage = "[--engine ENGINE[,ENGINE]|all] [--seeds N] [--seconds N]",
    .description =
        "Runs many seeds in parallel, each in its own process; a crash counts as red. At\n"
        "the end, it prints statistics and lists the red runs.\n"
        "\n"
        "A run is void if it did not finish, or the linearizability checker gave up on\n"
        "it. It fails the sweep, too. The JSON counts it under \"void\", not \"red\".\n"
        "\n"
        "A large sweep also fails if something never happened in any run: a rarely taken\n"
        "path, a disk fault that no write ever hit, or clients that never got an answer.\n",
    .notes = "  synod-sim sweep                                    300 seeds of each engine\n"
             "  synod-sim sweep --seconds 3600 --resume sweep.txt  an hour more each time\n"
             "  synod-sim sweep --engine raft --from 1000 --seeds 50 --nodes 5\n"
             "\n"
             "Exit codes: 0 green; 1 a run was red or void, or something was never reached; 2\n"
             "usage error or bad input; 130 interrupted before any run was red or void.\n",
    .flags = {flags, cmd_swarm_flags},
    .run = run,
};
