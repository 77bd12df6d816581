/*
 * cmd_compare.c - synod-sim compare: the same fault scripts on every engine, one verdict; and
 * synod-sim figures: published experiments, repeated. Both run many trials, print tables, and
 * write the same as a page and as data.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <jansson.h>

#include "base/mem.h"
#include "base/text/text.h"
#include "lab/cmd/bar.h"
#include "lab/cmd/cmd.h"
#include "lab/compare/answer/answer.h"
#include "lab/compare/baseline.h"
#include "lab/compare/compare.h"
#include "lab/compare/figures/figure.h"
#include "lab/compare/library.h"
#include "lab/compare/pool.h"
#include "lab/compare/situation.h"
#include "lab/real/etcd/etcd.h"
#include "lab/real/process.h"
#include "lab/scenario/classic.h"
#include "lab/scenario/resize.h"
#include "lab/scenario/series/series.h"

enum {
    SEEDS_TEXT_MAX = 96,
    FIGURES_MAX = 32,
    PAGE_COLUMNS = 160, /* a file or a pipe is not cut to a terminal's width */
    REAL_START_S = 2,   /* processes come up, and are judged */
};

#define TRIALS_SIM 20
#define TRIALS_SITUATIONS 10
#define TRIALS_REAL 3

static const struct cmd_flag both_flags[] = {
    CMD_NUMBER(
        "trials", 0, 1, COMPARE_TRIALS_MAX,
        "number of trials (compare: " HELP_NUMBER(TRIALS_SIM) " per script and engine, "
        HELP_NUMBER(TRIALS_SITUATIONS) " in the standard comparison or a series, "
        HELP_NUMBER(TRIALS_REAL) " with --real; figures: depends on the figure)"),
    {"seed", 's', FLAG_TEXT, "SEED",
     .help = "seed of the first trial; later trials count up (compare: the script's; figures: 1)"},
    {"real",
     .help = "use real processes. compare: instead of the simulator, with faults injected by a "
             "proxy and a preloaded library; figures: also run the parts that need processes"},
    CMD_NUMBER("jobs", 'j', 1, POOL_CORES_MAX, "parallel processes (one per core)"),
    {"output", 'o', FLAG_TEXT, "PATH",
     .help = "write PATH.html, PATH.json and, for compare, PATH.csv (synod-compare, "
             "synod-figures); red trials on real processes are kept in PATH.evidence"},
    {"no-output", .help = "write no files"},
    {"quiet", 'q', .help = "hide the progress bar, and print tables only for failures"},
    {0},
};

static const struct cmd_flag compare_flags[] = {
    {"engine", 'e', FLAG_TEXT, "ENGINE",
     .help = "raft, multipaxos, paxos, a comma-separated list, or all (all); with --real, the "
             "list may include etcd"},
    {"etcd", 0, FLAG_TEXT, "FILE", .help = "the program for --engine etcd (etcd from PATH)"},
    {"baseline", 0, FLAG_TEXT, "FILE",
     .help = "rank the engines against the one in FILE, the JSON of an earlier comparison with the "
             "same seeds and modes, and scripts that differ at most in their options"},
    CMD_NUMBER("nodes", 'n', 3, SCENARIO_NODES_MAX,
               "3 to 7 nodes, for the scripts that work at any size (each script's own)"),
    CMD_STORE,
    {"netns", .help = "with --real: cut links with network namespaces (needs root)"},
    {"situations", .help = "run the standard comparison, which is the default without a SCRIPT"},
    {"all", .help = "run all built-in scripts, which takes a long time, and print a summary"},
    {"details", .help = "also print every measure of every script, and the confidence intervals"},
    {"classic", .help = "turn off Synod's extensions to the papers, unless a series varies them; "
                        "safety is checked, but `expect` lines are not"},
    {"list", .help = "list the most useful scripts, or with --all every one, and exit"},
    {0},
};

static const struct cmd_flag figures_flags[] = {
    {"quick", .help = "run only a few trials, for a preview"},
    {0},
};

/* ---- What both do ---- */

static int parse_both(const struct cmd_args *args, struct experiment_options *o, struct buf *error)
{
    if (cmd_given(args, "output") && cmd_given(args, "no-output")) {
        return cmd_wrong(error, "--output and --no-output contradict each other");
    }
    o->trials = (uint32_t) cmd_number(args, "trials", 0);
    o->workers = (uint32_t) cmd_number(args, "jobs", pool_cores());
    o->real = cmd_given(args, "real");
    o->program = cmd_program();
    return cmd_plain_seed(args, "seed", &o->seed, error);
}

/* What the files are called; NULL: none are wanted. */
static const char *output_name(const struct cmd_args *args, const char *usual)
{
    return cmd_given(args, "no-output") ? NULL
           : cmd_given(args, "output")  ? cmd_text(args, "output")
                                        : usual;
}

/* ---- compare ---- */

struct compare_files {
    struct cmd_files result;
    char csv[PATH_MAX];
};

static void say_seeds(const struct compare_options *o, char text[SEEDS_TEXT_MAX])
{
    uint64_t first = compare_first_seed(o, o->scripts);
    bool same = true;
    for (uint32_t i = 0; i < o->scripts_count && !o->seed_set; i++) {
        same = same && o->scripts[i].scenario.seed == first;
    }
    if (!same) {
        (void) snprintf(text, SEEDS_TEXT_MAX, "%u consecutive, starting at each script's seed",
                        o->run.trials);
    } else if (o->run.trials == 1) {
        (void) snprintf(text, SEEDS_TEXT_MAX, "%" PRIu64, first);
    } else {
        (void) snprintf(text, SEEDS_TEXT_MAX, "%" PRIu64 " to %" PRIu64, first,
                        first + o->run.trials - 1);
    }
}

static int write_comparison(const struct comparison *c, const struct cmd_args *args,
                            const struct compare_files *files, struct buf *error)
{
    struct cmd_result r;
    char seeds[SEEDS_TEXT_MAX];
    say_seeds(c->options, seeds);
    cmd_result_begin(&r, args, "Synod: Paxos or Raft?", seeds, "--output compare");
    compare_json(c, &r.json);
    if (c->options->etcd != NULL) {
        json_text(&r.json, "etcd_version", bytes_str(c->options->etcd_version));
    }
    int err = cmd_result_end(&r, &files->result, error);
    if (err != OK) {
        return err;
    }
    FILE *f = fopen(files->csv, "w");
    if (f != NULL) {
        compare_csv(c, f);
    }
    if (f == NULL || ferror(f) != 0 || fclose(f) != 0) {
        return cmd_unwritten(error, files->csv);
    }
    (void) printf("wrote %s, %s, %s\n", files->result.html, files->result.json, files->csv);
    return OK;
}

static int parse_engines(const struct cmd_args *args, struct compare_options *o, struct buf *error)
{
    int err = cmd_contestants(cmd_text(args, "engine"), o->run.real, o->engines,
                              COMPARE_ENGINES_MAX, &o->engines_count, error);
    for (uint32_t i = 0; i < o->engines_count; i++) {
        if (o->engines[i] == &etcd_engine && o->classic) {
            return cmd_wrong(error, "--classic applies only to Synod's engines; leave out etcd");
        }
    }
    return err != OK
               ? err
               : cmd_etcd(args, o->engines, o->engines_count, &o->etcd, o->etcd_version, error);
}

/* A job that wants only the exit code must say how much it checks. */
static int parse_scope(const struct cmd_args *args, struct compare_options *o, struct buf *error)
{
    bool all = cmd_given(args, "all");
    bool situations = cmd_given(args, "situations");
    bool lists = cmd_given(args, "list");
    bool only_checks = cmd_given(args, "quiet") || cmd_given(args, "no-output");
    o->named = args->cli.words_count > 0;
    if (all && situations) {
        return cmd_wrong(error, "--all and --situations contradict each other");
    }
    if (o->named && (all || situations)) {
        return cmd_wrong(error, "--%s chooses the scripts itself; leave out %.80s",
                         all ? "all" : "situations", args->cli.words[0]);
    }
    bool chosen = o->named || all || situations;
    if (!chosen && only_checks && !lists) {
        return cmd_wrong(error, "with --quiet or --no-output, say what to check: --all for every "
                                "built-in script, --situations for the standard ones, or a SCRIPT");
    }
    o->brief = situations || (!chosen && !lists);
    return OK;
}

static int parse_compare(const struct cmd_args *args, struct compare_options *o, struct buf *error)
{
    int err = parse_both(args, &o->run, error);
    err = err != OK ? err : cmd_check_store(args, error);
    if (err == OK && cmd_given(args, "netns") && !o->run.real) {
        return cmd_wrong(error, "--netns needs real processes: add --real");
    }
    err = err != OK ? err : parse_scope(args, o, error);
    o->details = cmd_given(args, "details");
    o->classic = cmd_given(args, "classic");
    o->seed_set = cmd_given(args, "seed");
    o->store = cmd_text(args, "store");
    o->netns = cmd_given(args, "netns");
    o->baseline_path = cmd_text(args, "baseline");
    o->run.chunk = 1;
    if (o->run.trials == 0 && o->run.real) {
        o->run.trials = TRIALS_REAL;
    } else if (o->run.trials == 0) {
        o->run.trials = o->brief ? TRIALS_SITUATIONS : TRIALS_SIM;
    }
    return err != OK ? err : parse_engines(args, o, error);
}

/* Says on which engines real processes will skip a script, and returns how many those are. */
static uint32_t announce_skips(const struct compare_options *o, const struct compare_script *script)
{
    uint32_t count = 0;
    struct buf why;
    buf_init(&why, PATH_MAX);
    for (uint32_t e = 0; e < compare_engines_run(o) && o->run.real; e++) {
        size_t first_size = why.size;
        if (compare_skips(o, script, o->engines[e], &why)) {
            (void) fprintf(stderr, "%s%s %s", count == 0 ? script->name : ",",
                           count == 0 ? " will be skipped on" : "", engine_name(o->engines[e]));
            why.size = count++ == 0 ? why.size : first_size;
        }
    }
    if (count > 0) {
        (void) fprintf(stderr, ": %.*s\n", (int) why.size, (const char *) why.data);
    }
    buf_release(&why);
    return count;
}

/* Says what will be run, and how long real processes need. The progress bar estimates the time
 * of simulated runs, which depends on the machine, from the runs so far. */
static void announce(const struct compare_options *o)
{
    uint64_t runs = 0;
    double seconds = 0;
    for (uint32_t i = 0; i < o->scripts_count; i++) {
        double length = (double) o->scripts[i].scenario.length_us / 1e6;
        uint32_t engines = compare_engines_run(o) - announce_skips(o, &o->scripts[i]);
        uint32_t count = engines * o->run.trials;
        runs += count;
        seconds += count * (length + REAL_START_S);
    }
    if (o->classic || (o->brief && !o->run.real)) {
        const char *more = "Also try --real (real processes), --classic (no extensions to the "
                           "papers) and --all (every script); with make, REAL=1, CLASSIC=1 and "
                           "ALL=1. For plots against a parameter, see docs/learn/series.md.";
        table_paragraph(bytes_str(o->classic ? CLASSIC_TEXT : more), stderr, cmd_columns());
    }
    if (o->etcd != NULL) {
        (void) fprintf(stderr, "%s is etcd %s\n", o->etcd, o->etcd_version);
    }
    (void) fprintf(stderr, "%" PRIu64 " run%s", runs, runs == 1 ? "" : "s");
    if (o->run.real) {
        (void) fprintf(stderr, " in real time, about %.0f %s",
                       seconds < 90 ? seconds + 1 : seconds / 60, seconds < 90 ? "s" : "min");
    }
    (void) fputc('\n', stderr);
}

static int finish_compare(const struct comparison *c, const struct cmd_args *args,
                          const struct compare_files *files, struct buf *error)
{
    uint32_t cells = c->options->scripts_count * compare_engines_run(c->options);
    bool terminal = isatty(STDOUT_FILENO) == 1;
    uint32_t width = terminal ? cmd_columns() : PAGE_COLUMNS;
    if (!cmd_given(args, "quiet") || c->wrong > 0) {
        compare_text(c, stdout, width, terminal);
    } else {
        answer_unchecked_text(c, stdout, width);
    }
    int result = cmd_given(args, "no-output") ? OK : write_comparison(c, args, files, error);
    if (terminal && !cmd_given(args, "quiet") && c->wrong + c->skipped == 0 && !c->stopped) {
        return result; /* The summary has said that all runs passed. */
    }
    uint32_t runs = cells * c->options->run.trials;
    uint32_t skipped = 0;
    uint32_t wrong = 0;
    for (uint32_t i = 0; i < c->options->scripts_count * c->options->engines_count; i++) {
        if (c->cells[i].engine != &baseline_engine) {
            skipped += c->cells[i].skipped;
            wrong += c->cells[i].wrong;
        }
    }
    (void) printf("%u of %u run%s as expected", runs - skipped - wrong, runs, runs == 1 ? "" : "s");
    if (skipped > 0) {
        (void) printf(", %u skipped", skipped);
    }
    (void) printf("%s\n", c->stopped            ? "; interrupted"
                          : c->skipped == cells ? "; nothing was run"
                                                : "");
    return result != CMD_GREEN                          ? result
           : c->stopped                                 ? CMD_INTERRUPTED
           : c->wrong > c->voids || c->skipped == cells ? CMD_RED
           : c->voids > 0                               ? CMD_USAGE
                                                        : CMD_GREEN;
}

static int load_baseline(struct compare_options *o, struct compare_script *scripts, uint32_t count,
                         struct buf *error)
{
    struct buf text;
    int err = cmd_read_result(o->baseline_path, &text, &o->baseline, error);
    buf_release(&text);
    for (uint32_t i = 0; i < count && err == OK; i++) {
        err = baseline_keep_timing(o, &scripts[i], error);
    }
    return err;
}

static int add_baseline(struct compare_options *o, struct buf *error)
{
    text_add(error, "--baseline %s: ", o->baseline_path);
    int err = baseline_add(o, error);
    if (err == OK) {
        buf_clear(error);
    }
    return err;
}

static bool is_same_file(const char *a, const char *b)
{
    struct stat x;
    struct stat y;
    return stat(a, &x) == 0 && stat(b, &y) == 0 && x.st_dev == y.st_dev && x.st_ino == y.st_ino;
}

static int run_scripts(struct compare_options *o, const struct cmd_args *args, struct buf *error)
{
    struct comparison c;
    struct bar bar;
    struct compare_files files;
    const char *name = output_name(args, "synod-compare");
    int result = cmd_files_named(name, &files.result, error);
    if (result == OK && name != NULL) {
        (void) snprintf(files.csv, sizeof files.csv, "%.*s.csv",
                        (int) (strlen(files.result.html) - strlen(".html")), files.result.html);
        result = cmd_try_file(files.csv, error);
    }
    if (result != OK) {
        return result;
    }
    if (o->baseline != NULL && is_same_file(o->baseline_path, files.result.json)) {
        return cmd_wrong(error, "%s would overwrite the baseline; give another --output",
                         files.result.json);
    }
    cmd_catch_interrupts();
    if (!cmd_given(args, "quiet")) {
        announce(o);
    }
    for (uint32_t i = 0; i < o->scripts_count; i++) {
        const uint32_t limit_s = pool_limit_s(o->scripts[i].scenario.length_us);
        o->run.limit_s = (uint32_t) u64_max(o->run.limit_s, limit_s);
    }
    bar_init(&bar, "compare", cmd_given(args, "quiet"));
    o->run.progress = bar_progress;
    o->run.ctx = &bar;
    o->run.evidence = name != NULL ? files.result.evidence : NULL;
    int err = compare_run(&c, o, error);
    bar_end(&bar);
    result = err == OK ? finish_compare(&c, args, &files, error) : err;
    compare_release(&c);
    return result;
}

static void resize(struct compare_script *script, const struct cmd_args *args)
{
    uint32_t own = script->scenario.nodes;
    if (!scenario_resize(&script->scenario, (uint32_t) cmd_number(args, "nodes", own))) {
        (void) fprintf(stderr, "%s keeps its %u nodes, because it depends on them\n", script->name,
                       own);
    }
    script->resized = script->scenario.nodes != own;
}

/* Options that real nodes refuse are an error, unless another script or point can still run. */
static int check_real_options(const struct compare_script *scripts, uint32_t count,
                              struct buf *error)
{
    for (uint32_t i = 0; i < count; i++) {
        buf_clear(error);
        ERR_IGNORE(buf_printf(error, "%s: ", scripts[i].path));
        if (processes_supported(&scripts[i].scenario, error) == OK) {
            buf_clear(error);
            return OK;
        }
    }
    return ERR_INVALID;
}

static int run_compare(const struct cmd_args *args, struct buf *error)
{
    struct compare_options options = {0};
    struct compare_script *scripts = NULL;
    uint32_t count = 0;
    int result = parse_compare(args, &options, error);
    if (result == OK && options.brief) {
        const char *names[COMPARE_SCRIPTS_MAX];
        uint32_t wanted = situation_scripts(&options, names);
        result = library_load((char *const *) names, wanted, &scripts, &count, error);
    } else if (result == OK) {
        result = library_load(args->cli.words, args->cli.words_count, &scripts, &count, error);
    }
    if (result == OK && options.baseline_path != NULL) {
        result = load_baseline(&options, scripts, count, error);
    }
    for (uint32_t i = 0; i < count && result == OK && cmd_given(args, "nodes"); i++) {
        result = series_check_resize(scripts[i].path, &scripts[i].scenario, error);
    }
    if (result == OK && options.run.real && !cmd_given(args, "list")) {
        result = check_real_options(scripts, count, error);
    }
    bool lists_few = !options.named && !options.brief && !cmd_given(args, "all");
    if (result == OK && cmd_given(args, "list") && lists_few) {
        library_print_guide(count, stdout);
    } else if (result == OK && cmd_given(args, "list")) {
        for (uint32_t i = 0; i < count; i++) {
            (void) printf("%s\n    %s\n", scripts[i].name, scripts[i].scenario.about);
        }
    } else if (result == OK) {
        for (uint32_t i = 0; i < count; i++) {
            resize(&scripts[i], args);
            if (options.classic) {
                scenario_make_classic(&scripts[i].scenario);
            }
        }
        options.scripts = scripts;
        options.scripts_count = count;
        if (situation_has_series(&options) && !cmd_given(args, "trials") && !options.run.real) {
            options.run.trials = TRIALS_SITUATIONS;
        }
        if (options.baseline != NULL) {
            result = add_baseline(&options, error);
        }
        result = result != OK ? result : run_scripts(&options, args, error);
    }
    json_decref(options.baseline);
    library_release(scripts, count);
    return result;
}

const struct cmd cmd_compare = {
    .name = "compare",
    .about = "run fault scripts on every engine and compare the results",
    .usage = "[--real] [SCRIPT...]",
    .description =
        "Runs fault scripts on every engine with the same seeds, clients, log and disks,\n"
        "and checks each run. Prints the longest pause, the failed calls and the latency\n"
        "of each script, and when to choose which engine. Also writes all measures as\n"
        "HTML, JSON and CSV. SCRIPT is a file or a name from --list. Without one, the\n"
        "standard comparison runs, but --quiet and --no-output then need --situations or\n"
        "--all. A script with a list, such as `nodes {3,5,7}`, is a series: the page\n"
        "plots a point for each value.\n",
    .notes = "  synod-sim compare\n"
             "  synod-sim compare isolate-leader --trials 200\n"
             "  synod-sim compare by-election-timeout\n"
             "  synod-sim compare crash-leader -e raft --baseline before.json\n"
             "  synod-sim compare --real crash-leader isolate-leader\n"
             "\n"
             "Exit codes: 0 every result was as its script expects; 1 one was not, or all\n"
             "were skipped; 2 usage error, bad input, a trial that is void or did not finish,\n"
             "or unwritable output; 130 interrupted.\n",
    .flags = {compare_flags, both_flags},
    .words_max = UINT32_MAX,
    .words = WORD_SCRIPT,
    .run = run_compare,
};

/* ---- figures ---- */

/* The figures that are wanted, and those that were made. */
struct wanted {
    const struct figure_ops *ops[FIGURES_MAX];
    struct figure figures[FIGURES_MAX];
    uint32_t count;
    uint32_t made;
};

static int want(struct wanted *w, const char *name, struct buf *error)
{
    const struct figure_ops *ops = figure_by_name(name);
    if (ops == NULL) {
        ERR_IGNORE(buf_printf(error, "%.80s: there is no such figure; there are", name));
        for (uint32_t i = 0; figure_at(i) != NULL; i++) {
            ERR_IGNORE(buf_printf(error, " %s", figure_at(i)->name));
        }
        return ERR_INVALID;
    }
    for (uint32_t i = 0; i < w->count; i++) {
        if (w->ops[i] == ops) {
            return cmd_wrong(error, "%s is given twice", name);
        }
    }
    w->ops[w->count++] = ops;
    return OK;
}

static int write_figures(const struct wanted *w, const struct cmd_args *args, uint64_t seed,
                         const struct cmd_files *files, struct buf *error)
{
    struct cmd_result r;
    char seeds[SEEDS_TEXT_MAX];
    (void) snprintf(seeds, sizeof seeds, "starting at %" PRIu64 " in each setting", seed);
    cmd_result_begin(&r, args, "Synod: published figures, reproduced", seeds, "--output figures");
    json_text(&r.json, "lead",
              bytes_str("Experiments from the literature on consensus, repeated with Synod's "
                        "engines. Each of our values comes with the command that reproduces it."));
    json_begin_array(&r.json, "sections");
    for (uint32_t i = 0; i < w->made; i++) {
        figure_json(&w->figures[i], &r.json);
    }
    json_end_array(&r.json);
    int err = cmd_result_end(&r, files, error);
    if (err == OK) {
        (void) printf("\nwrote %s, %s\n", files->html, files->json);
    }
    return err;
}

static int make_all(struct wanted *w, struct experiment_options *o, bool quiet)
{
    bool terminal = isatty(STDOUT_FILENO) == 1;
    for (uint32_t i = 0; i < w->count; i++) {
        struct figure *f = &w->figures[i];
        struct bar bar;
        bar_init(&bar, w->ops[i]->name, quiet);
        o->progress = bar_progress;
        o->ctx = &bar;
        int err = figure_make(f, w->ops[i], o);
        bar_end(&bar);
        if (err != OK) {
            figure_release(f); /* half of one says nothing */
            return err;
        }
        w->made++;
        if (!quiet || f->failed > 0 || f->undecided) {
            figure_text(f, stdout, terminal ? cmd_columns() : PAGE_COLUMNS, terminal);
            (void) fputc('\n', stdout);
            (void) fflush(stdout);
        }
    }
    return OK;
}

static int make_figures(struct wanted *w, struct experiment_options *o, const struct cmd_args *args,
                        struct buf *error)
{
    uint32_t failed = 0;
    uint32_t checks = 0;
    bool undecided = false;
    struct cmd_files files;
    int result = cmd_files_named(output_name(args, "synod-figures"), &files, error);
    if (result != OK) {
        return result;
    }
    cmd_catch_interrupts();
    o->evidence = cmd_given(args, "no-output") ? NULL : files.evidence;
    int err = make_all(w, o, cmd_given(args, "quiet"));
    if (err == ERR_LIMIT) {
        return cmd_wrong(error, "not enough memory for this many trials; ask for fewer (--trials)");
    }
    for (uint32_t i = 0; i < w->made; i++) {
        failed += w->figures[i].failed;
        checks += w->figures[i].checks.rows;
        undecided |= w->figures[i].undecided;
    }
    result = cmd_given(args, "no-output") ? OK : write_figures(w, args, o->seed, &files, error);
    (void) printf("%u checks, %u failed%s\n", checks, failed,
                  err == ERR_CANCELED ? "; interrupted" : "");
    if (result != OK) {
        return result;
    }
    if (err == ERR_CANCELED) {
        return CMD_INTERRUPTED;
    }
    if (failed > 0) {
        return CMD_RED;
    }
    return undecided ? CMD_UNDECIDED : CMD_GREEN;
}

static int run_figures(const struct cmd_args *args, struct buf *error)
{
    struct wanted *wanted = xcalloc(1, sizeof *wanted);
    struct experiment_options options = {.seed = 1, .quick = cmd_given(args, "quick")};
    int result = parse_both(args, &options, error);
    for (uint32_t i = 0; i < args->cli.words_count && result == OK; i++) {
        result = want(wanted, args->cli.words[i], error);
    }
    for (uint32_t i = 0; args->cli.words_count == 0 && figure_at(i) != NULL; i++) {
        wanted->ops[wanted->count++] = figure_at(i);
    }
    if (result == OK) {
        result = make_figures(wanted, &options, args, error);
    }
    for (uint32_t i = 0; i < wanted->made; i++) {
        figure_release(&wanted->figures[i]);
    }
    free(wanted);
    return result;
}

static void list_figures(struct buf *out)
{
    text_add(out, "\n");
    for (uint32_t i = 0; figure_at(i) != NULL; i++) {
        text_add(out, "  %-15s %s\n", figure_at(i)->name, figure_at(i)->title);
    }
}

const struct cmd cmd_figures = {
    .name = "figures",
    .about = "reproduce published experiments and compare the values",
    .usage = "[NAME...]",
    .description =
        "Repeats published experiments on these engines and prints each published value\n"
        "next to ours, with the range that passes. Also writes the results as JSON and\n"
        "as a page with plots. Figures whose names are words are our own experiments.\n"
        "Without a NAME, all are run; the names are listed below.\n",
    .notes = "Exit codes: 0 all checks pass; 1 a check fails; 2 usage error or unwritable\n"
             "output; 3 `worlds --real` has no verdict; 130 interrupted.\n",
    .list = list_figures,
    .flags = {figures_flags, both_flags},
    .words_max = UINT32_MAX,
    .run = run_figures,
};
