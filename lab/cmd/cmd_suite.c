/*
 * cmd_suite.c - synod-sim suite: looks for bugs in etcd or Synod with a fixed set of fault scripts.
 * Unlike a comparison, it measures nothing, and leaves a script at its first red trial.
 */
#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "lab/check/violation.h"
#include "lab/cmd/cmd.h"
#include "lab/cmd/trial.h"
#include "lab/compare/library.h"

#define TRIALS 3
enum { ERROR_MAX = 600 };

static const char *const SCRIPTS[] = {
    "watch-after-compaction", "impatient",    "kill-under-load", "single-power",
    "watch-snapshot",         "defrag-crash", "watch-progress",  "watch-pauses",
};

static const struct cmd_flag flags[] = {
    {"etcd", 0, FLAG_TEXT, "FILE", .help = "test this etcd server"},
    {"engine", 'e', FLAG_TEXT, "ENGINE",
     .help = "raft, multipaxos, paxos, etcd, or a comma-separated list (Synod's three engines; "
             "etcd with --etcd)"},
    CMD_NUMBER("trials", 0, 1, COMPARE_TRIALS_MAX,
               "the most trials of each script (" HELP_NUMBER(TRIALS) ")"),
    {"evidence", 0, FLAG_TEXT, "DIR", .help = "where red trials are kept (synod-suite.evidence)"},
    {0},
};

enum verdict { VERDICT_GREEN, VERDICT_RED, VERDICT_VOID, VERDICT_SKIPPED, VERDICTS };

struct suite {
    struct real_options real;
    uint32_t trials;
    struct scenario scenario; /* the script that runs now, with its engine and seed */
    uint32_t verdicts[VERDICTS];
};

static void execute(void *ctx, struct run_result *ret)
{
    const struct suite *s = ctx;
    struct buf error;
    buf_init(&error, ERROR_MAX);
    if (real_execute(&s->scenario, &s->real, NULL, ret, &error) != OK && !ret->red) {
        (void) snprintf(ret->unmet, sizeof ret->unmet, "could not be run: %.*s", (int) error.size,
                        error.size > 0 ? (const char *) error.data : "");
    }
    buf_release(&error);
}

/* A trial without a verdict keeps the script from being green. It ends the search only if it did
 * not finish, because the next one would lack time or memory, too. */
static enum verdict run_trials(struct suite *s, struct buf *error)
{
    struct trial trial = {.execute = execute, .ctx = s, .scenario = &s->scenario};
    struct run_result r;
    char why_void[sizeof r.unmet] = "";
    uint32_t voids = 0;
    uint64_t answers = 0;
    for (uint32_t i = 1; i <= s->trials; i++, s->scenario.seed++) {
        if (trial_run(&trial, &r, error) != OK) {
            (void) printf("VOID: %.*s\n", (int) error->size, (const char *) error->data);
            return VERDICT_VOID;
        }
        uint64_t answered = r.counts[COUNT_WRITES_OK] + r.counts[COUNT_READS_OK];
        answers += answered;
        if (run_is_void(&r) || run_is_undecided(&r) || (!r.red && answered == 0)) {
            voids++;
            (void) snprintf(why_void, sizeof why_void, "%s",
                            run_is_void(&r) ? r.unmet
                            : answered == 0 ? "no call was answered"
                                            : RUN_UNDECIDED_TEXT);
        } else if (r.unfinished) {
            (void) printf("VOID in trial %u: %s\n", i, r.text);
            return VERDICT_VOID;
        } else if (!run_as_expected(&s->scenario, &r)) {
            (void) printf("RED in trial %u\n    %s%s", i, r.property,
                          r.property[0] == '\0' ? "" : " ");
            violation_print(r.red ? r.text : "expected red, came out green", 4, stdout);
            if (r.evidence[0] != '\0') {
                (void) printf("    evidence: %s\n", r.evidence);
            }
            return VERDICT_RED;
        }
    }
    if (voids > 0) {
        (void) printf("VOID in %u of %u: %s\n", voids, s->trials, why_void);
        return VERDICT_VOID;
    }
    (void) printf("green in %u of %u, with %" PRIu64 " answers\n", s->trials, s->trials, answers);
    return VERDICT_GREEN;
}

/* The first pass over the scripts reports those that are skipped, and the second runs the rest. */
static void run_script(struct suite *s, const struct compare_script *script,
                       const struct engine_ops *engine, bool first_pass)
{
    const struct engine_ops *only = script->scenario.engine;
    struct buf error;
    buf_init(&error, ERROR_MAX);
    s->real.evidence.script = script->name;
    s->scenario = script->scenario; /* It borrows the steps. */
    s->scenario.engine = engine;
    s->scenario.probes = SWITCH_OFF;
    if (engine == &etcd_engine) {
        etcd_drop_expectations(&s->scenario);
    }
    const int err = only != NULL && only != engine
                        ? cmd_wrong(&error, "the script is for %s", engine_name(only))
                        : real_supports(&s->scenario, &s->real, &error);
    if (err != OK && first_pass) {
        (void) printf("  %-23s skipped: %.*s\n", script->name, (int) error.size,
                      (const char *) error.data);
        s->verdicts[VERDICT_SKIPPED]++;
    } else if (err == OK && !first_pass) {
        (void) printf("  %-23s ", script->name);
        s->verdicts[run_trials(s, &error)]++;
    }
    buf_release(&error);
}

static int conclude(const uint32_t verdicts[VERDICTS])
{
    (void) printf("%u red, %u green, %u void, %u skipped\n", verdicts[VERDICT_RED],
                  verdicts[VERDICT_GREEN], verdicts[VERDICT_VOID], verdicts[VERDICT_SKIPPED]);
    return verdicts[VERDICT_RED] > 0                                    ? CMD_RED
           : verdicts[VERDICT_VOID] > 0 || verdicts[VERDICT_GREEN] == 0 ? CMD_UNDECIDED
                                                                        : CMD_GREEN;
}

static int run(const struct cmd_args *args, struct buf *error)
{
    struct suite s = {.trials = (uint32_t) cmd_number(args, "trials", TRIALS)};
    const struct engine_ops *engines[COMPARE_ENGINES_MAX];
    uint32_t engines_count = 0;
    struct compare_script *scripts = NULL;
    uint32_t count = 0;
    char version[ETCD_VERSION_SIZE] = "";
    bool named = args->cli.words_count > 0;
    bool only_etcd = cmd_given(args, "etcd") && !cmd_given(args, "engine");
    real_options_init(&s.real);
    int err = cmd_contestants(only_etcd ? "etcd" : cmd_text(args, "engine"), true, engines,
                              COMPARE_ENGINES_MAX, &engines_count, error);
    err = err != OK ? err : cmd_etcd(args, engines, engines_count, &s.real.etcd, version, error);
    err = err != OK ? err
                    : cmd_evidence(args, "synod-suite.evidence", &s.real.evidence.folder, error);
    if (err == OK) {
        err = library_load(named ? args->cli.words : (char *const *) SCRIPTS,
                           named ? args->cli.words_count : ARRAY_SIZE(SCRIPTS), &scripts, &count,
                           error);
    }
    for (uint32_t e = 0; e < engines_count && err == OK; e++) {
        bool etcd = engines[e] == &etcd_engine;
        (void) printf("%s %s\n", etcd ? "etcd" : "Synod with",
                      etcd ? version : engine_name(engines[e]));
        for (uint32_t i = 0; i < 2 * count; i++) {
            run_script(&s, &scripts[i % count], engines[e], i < count);
        }
    }
    library_release(scripts, count);
    return err != OK ? err : conclude(s.verdicts);
}

const struct cmd cmd_suite = {
    .name = "suite",
    .about = "look for bugs in etcd or Synod with eight fault scripts",
    .usage = "[--etcd FILE] [SCRIPT...]",
    .description =
        "Runs eight scripts that have found bugs in etcd, or the SCRIPTs that you name,\n"
        "on real processes. A script ends at its first red trial, whose logs and history\n"
        "are kept. Without a red trial, each engine takes about ten minutes. Power\n"
        "losses need root, and their script is skipped otherwise.\n",
    .notes = "  synod-sim suite --etcd /usr/bin/etcd\n"
             "  synod-sim suite --engine raft --trials 1\n"
             "  synod-sim suite --etcd ./etcd --trials 10 watch-pauses\n"
             "\n"
             "Exit codes: 0 green; 1 a trial was red; 2 usage error or bad input; 3 a trial\n"
             "had no verdict, or all scripts were skipped.\n",
    .flags = {flags},
    .words_max = UINT32_MAX,
    .words = WORD_SCRIPT,
    .run = run,
};
