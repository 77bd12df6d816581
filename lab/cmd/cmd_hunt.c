/*
 * cmd_hunt.c - synod-sim hunt: searches for a short script of the playground that harms a client.
 * And synod-sim break, which builds a mutant for that: scripts/break does the work.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include "base/mem.h"
#include "lab/cmd/cmd.h"
#include "lab/play/hunt.h"
#include "lab/play/play.h"

enum { SCRIPT_MAX = 1 << 16, PATH_SIZE = 4096 };

#define RUNS_DEFAULT 80000
#define SEED_DEFAULT 1

static const struct cmd_flag hunt_flags[] = {
    {"engine", 'e', FLAG_TEXT, "NAME", .help = "raft, multipaxos or paxos (raft)"},
    CMD_NUMBER("runs", 0, 1, 1000000000,
               "roughly how many scripts to try (" HELP_NUMBER(RUNS_DEFAULT) ")"),
    CMD_NUMBER("seed", 0, 0, UINT64_MAX, "seed of the search (" HELP_NUMBER(SEED_DEFAULT) ")"),
    {0},
};

static int run_hunt(const struct cmd_args *args, struct buf *error)
{
    static const char *const preys[] = {
        [HUNT_VIOLATION] = "breaks a rule, though no client can tell yet",
        [HUNT_HALT] = "makes a node stop itself",
        [HUNT_SPLIT] = "chooses two values for one slot",
        [HUNT_STALE] = "gives a client a stale read",
        [HUNT_LOST] = "loses an acknowledged write",
        [HUNT_LOST_SEEN] = "loses an acknowledged write",
    };
    const char *name = cmd_given(args, "engine") ? cmd_text(args, "engine") : "raft";
    const struct hunt_options options = {engine_by_name(name),
                                         cmd_number(args, "seed", SEED_DEFAULT),
                                         (uint32_t) cmd_number(args, "runs", RUNS_DEFAULT)};
    struct buf script;
    if (options.engine == NULL) {
        return cmd_wrong(error, "\"%s\" is not an engine; use raft, multipaxos or paxos", name);
    }
    buf_init(&script, SCRIPT_MAX);
    struct hunt_result r = hunt(&options, &script);
    if (r.prey == HUNT_NOTHING) {
        (void) printf("# None of %u runs breaks a rule.\n", r.runs);
        return CMD_GREEN;
    }
    (void) printf("# This run %s, in %u lines after its setup.\n"
                  "# It is the shortest of the %u that a search of %u runs found and shrank.\n"
                  "# No line can be removed. A shorter run%s may still exist.\n",
                  preys[r.prey], r.lines, r.finds, r.runs,
                  r.prey < HUNT_LOST ? ", or one that loses a write," : "");
    if (play_mutant[0] != '\0') {
        (void) printf("break %s\n", play_mutant);
    }
    (void) fwrite(script.data, 1, script.size, stdout); /* main checks stdout */
    buf_release(&script);
    return CMD_RED;
}

const struct cmd cmd_hunt = {
    .name = "hunt",
    .about = "search for a short playground script that loses a write",
    .usage = "[--engine NAME] [--runs N] [--seed N]",
    .description =
        "Tries playground scripts, and extends those that break a rule until a client\n"
        "can see the effect. Prints the shortest script that does the worst harm found.\n"
        "Use it on an engine that you have changed or written. synod-sim frames\n"
        "describes the script in words, and synod-sim play shows it.\n",
    .notes = "Exit codes: 0 no rule was broken; 1 one was; 2 usage error.\n",
    .flags = {hunt_flags},
    .run = run_hunt,
};

static const struct cmd_flag break_flags[] = {
    {"output", 'o', FLAG_TEXT, "FILE", .help = "the page to write (synod-break.html)"},
    {0},
};

/* Looks in the folder of `path`, which it cuts, and in those above. */
static bool find_script(char *path, char ret_script[PATH_SIZE])
{
    for (char *slash; (slash = strrchr(path, '/')) != NULL;) {
        *slash = '\0';
        if (snprintf(ret_script, PATH_SIZE, "%s/tests/mutants", path) < PATH_SIZE &&
            access(ret_script, R_OK) == 0 &&
            snprintf(ret_script, PATH_SIZE, "%s/scripts/break", path) < PATH_SIZE) {
            return true;
        }
    }
    return false;
}

static int run_break(const struct cmd_args *args, struct buf *error)
{
    char self[PATH_SIZE];
    char here[PATH_SIZE];
    char script[PATH_SIZE];
    size_t size = sizeof self;
    if ((uv_exepath(self, &size) != 0 || !find_script(self, script)) &&
        (realpath("Makefile", here) == NULL || !find_script(here, script))) {
        return cmd_wrong(error, "break needs Synod's source to compile a modified copy; in the "
                                "source tree, run: make && build/synod-sim break");
    }
    const char *output = cmd_given(args, "output") ? cmd_text(args, "output") : "synod-break.html";
    (void) execl(script, script, cmd_program_path(), output,
                 args->cli.words_count == 0 ? NULL : args->cli.words[0], NULL);
    return cmd_wrong(error, "%s: %s; it needs python3, which make deps installs", script,
                     strerror(errno));
}

const struct cmd cmd_break = {
    .name = "break",
    .about = "break one rule of an engine, and see a run that loses a write",
    .usage = "[RULE] [-o FILE]",
    .description =
        "Builds the engines with one rule broken, and searches for the shortest run that\n"
        "loses an acknowledged write or, failing that, does the worst harm. It describes\n"
        "the run, repeats it on the unmodified engine, and writes a playground page that\n"
        "opens with it. If the search finds nothing, the page is a replay of a simulator\n"
        "run. Without RULE, it lists the rules. It needs the source and a compiler.\n"
        "\n"
        "  synod-sim break vote-before-sync\n",
    .notes = "Exit codes: 0 the page was written; 1 no run shows the broken rule; 2 usage\n"
             "error or build failure.\n",
    .flags = {break_flags},
    .words_max = 1,
    .run = run_break,
};
