/*
 * cmd_shrink.c - synod-sim shrink: a red run becomes a small scenario that is red for the same
 * reason.
 */
#include <ctype.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "lab/cmd/cmd.h"
#include "lab/cmd/shrink.h"
#include "lab/cmd/trial.h"

enum {
    SCENARIO_MAX = 2 * 1024 * 1024,
    TRIES_MAX = 1000000,
    SHOWN_EVERY_US = 200 * 1000,
    LINE_EVERY_US = 10 * 1000000,
};

#define TRIES_DEFAULT 3000

static const struct cmd_flag flags[] = {
    {"output", 'o', FLAG_TEXT, "FILE", .help = "write the scenario to this file instead of stdout"},
    CMD_NUMBER("tries", 0, 1, TRIES_MAX, "maximum number of runs (" HELP_NUMBER(TRIES_DEFAULT) ")"),
    {0},
};

/* What is wanted, and the last try. */
struct judge {
    struct run_result first;
    struct run_result last; /* that was red for the same reason */
    uint32_t limit_s;
    uint32_t tries_max;
    struct buf *error; /* why no process could be started any more */
    bool broken;
    bool terminal;
    uint64_t shown_us;
};

/* ---- Judging ---- */

/* Equal but for numbers and the last fault, which differ in a smaller run. */
static bool same_words(const char *a, const char *b)
{
    while (*a != '\0' || *b != '\0') {
        while (isdigit((unsigned char) *a)) {
            a++;
        }
        while (isdigit((unsigned char) *b)) {
            b++;
        }
        if (a == strstr(a, RUN_FAULT_TEXT) && b == strstr(b, RUN_FAULT_TEXT)) {
            return true;
        }
        if (*a != *b) {
            return false;
        }
        if (*a != '\0') {
            a++;
            b++;
        }
    }
    return true;
}

/* A run without a property of the table (it died, it hung) is known by what it said. */
static bool same_reason(const struct run_result *a, const struct run_result *b)
{
    /* Clients that write nothing wait for nobody: that is another reason. */
    bool written = strcmp(a->property, "R11") != 0 || a->counts[COUNT_WRITES_OK] == 0 ||
                   b->counts[COUNT_WRITES_OK] > 0;

    return a->red && b->red && strcmp(a->property, b->property) == 0 && written &&
           (a->property[0] != '\0' || same_words(a->text, b->text));
}

static bool is_red(void *ctx, const struct scenario *s)
{
    struct judge *j = ctx;
    struct trial trial = {.scenario = s, .limit_s = j->limit_s};
    struct run_result result;
    if (j->broken || cmd_interrupts() > 0) {
        return false; /* the rest goes quickly */
    }
    j->broken = trial_run(&trial, &result, j->error) != OK;
    if (j->broken || !same_reason(&j->first, &result)) {
        return false;
    }
    j->last = result;
    return true;
}

static uint64_t red_at_us(void *ctx)
{
    const struct judge *j = ctx;
    return j->last.at_us;
}

/* Nobody knows how many tries are left, so that a bar would say nothing. */
static void show_progress(void *ctx, const struct shrink_progress *p)
{
    struct judge *j = ctx;
    uint64_t now_us = cmd_now_us();
    uint64_t every_us = j->terminal ? SHOWN_EVERY_US : LINE_EVERY_US;
    if (cmd_interrupts() > 0 || now_us - j->shown_us < every_us) {
        return;
    }
    j->shown_us = now_us;
    (void) fprintf(stderr, "%s%u tries: %u nodes, %u clients, %u steps, %.3f s; leaving out %s%s",
                   j->terminal ? "\r" : "shrink: ", p->tries, p->best->nodes, p->best->clients,
                   p->best->steps_count, (double) p->best->length_us / 1e6, p->what,
                   j->terminal ? "\033[K" : "\n");
}

/* ---- Output ---- */

static int write_scenario(const struct scenario *s, const struct judge *j,
                          const struct cmd_target *target, const char *path, struct buf *error)
{
    FILE *out = path != NULL ? fopen(path, "w") : stdout;
    char build[CMD_BUILD_MAX];
    char name[CMD_NAME_MAX];
    struct buf text;
    if (out == NULL) {
        return cmd_unwritten(error, path);
    }
    cmd_build(build);
    cmd_target_name(target, name);
    buf_init(&text, SCENARIO_MAX);
    ERR_IGNORE(scenario_print(s, &text)); /* smaller than one that was read */
    (void) fprintf(out, "# %s%s%s\n# made from %s with build %s\n", j->last.property,
                   j->last.property[0] == '\0' ? "" : ": ", j->last.text, name, build);
    (void) fwrite(text.data, 1, text.size, out);
    bool good = fflush(out) == 0 && ferror(out) == 0;
    good = (path == NULL || fclose(out) == 0) && good;
    buf_release(&text);
    return good ? CMD_GREEN : cmd_unwritten(error, path != NULL ? path : "stdout");
}

static int shrink(const struct scenario *from, const struct cmd_target *target, struct judge *j,
                  const char *path, struct buf *error)
{
    struct shrink_options options = {.red = is_red,
                                     .red_at_us = red_at_us,
                                     .ctx = j,
                                     .tries_max = j->tries_max,
                                     .progress = show_progress};
    struct scenario smallest;
    cmd_catch_interrupts();
    j->terminal = isatty(STDERR_FILENO) == 1;
    uint32_t tries = shrink_scenario(from, &options, &smallest);
    (void) fprintf(stderr,
                   "%s%u tries: %u nodes, %u steps, %.3f s became %u nodes, %u steps, %.3f s\n",
                   j->terminal ? "\r\033[K" : "", tries, from->nodes, from->steps_count,
                   (double) from->length_us / 1e6, smallest.nodes, smallest.steps_count,
                   (double) smallest.length_us / 1e6);
    if (j->broken || cmd_interrupts() > 0 || tries >= j->tries_max) {
        (void) fprintf(stderr, "it ended early%s; there may be a smaller one\n",
                       j->broken ? ", because no more processes could be started" : "");
    }
    int result = write_scenario(&smallest, j, target, path, error);
    scenario_release(&smallest);
    return result;
}

/* Runs the original; a red one is shrunk. */
static int run(const struct cmd_args *args, struct buf *error)
{
    struct judge j = {.tries_max = (uint32_t) cmd_number(args, "tries", TRIES_DEFAULT),
                      .error = error};
    struct cmd_target target;
    struct scenario scenario;
    int err = cmd_target_parse(args, &target, error);
    if (err == OK) {
        err = cmd_target_scenario(&target, &scenario, error);
    }
    if (err != OK) {
        return err;
    }
    struct trial trial = {.scenario = &scenario};
    err = trial_run(&trial, &j.first, error);
    if (err == OK && !j.first.red) {
        err = cmd_wrong(error, "the run is green: there is nothing to shrink");
    }
    if (err == OK) {
        (void) fprintf(stderr, "%s: %s %s\n", j.first.unfinished ? "no verdict" : "red",
                       j.first.property, j.first.text);
        j.last = j.first;
        /* A smaller run that takes much longer hangs. */
        j.limit_s = (uint32_t) u64_min(trial.limit_s, 10 + 20 * trial.cpu_us / 1000000);
        err = shrink(&scenario, &target, &j, cmd_text(args, "output"), error);
    }
    scenario_release(&scenario);
    return err;
}

const struct cmd cmd_shrink = {
    .name = "shrink",
    .about = "minimize a red run to the shortest scenario that still fails",
    .usage = "SEED | --scenario FILE [-o FILE] [--tries N]",
    .description =
        "Minimizes a red run: removes as much as it can while the run still violates the\n"
        "same property, and prints the result as a scenario file. Each try runs in its\n"
        "own process, so crashes can be minimized too. Ctrl-C stops it and keeps the\n"
        "smallest scenario so far.\n",
    .notes = "  synod-sim shrink raft:42 -o lab/faults/what-it-shows.fault\n"
             "\n"
             "Exit codes: 0 a red scenario was written; 2 usage error, bad input, or the run\n"
             "is green.\n",
    .flags = {cmd_target_flags, cmd_swarm_flags, flags},
    .words_max = 1,
    .words = WORD_SCRIPT,
    .run = run,
};
