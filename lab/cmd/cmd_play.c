/*
 * cmd_play.c - synod-sim play: writes the page of the playground, live or with a film.
 */
#include <fnmatch.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "lab/cmd/cmd.h"
#include "lab/cmd/screening.h"
#include "lab/page/page.h"
#include "lab/real/process.h"

enum { SCRIPT_MAX = 1 << 20, MODULES_MAX = 16 << 20, ENGINES_MAX = 16 };

#define MODULES "wasm/modules.js"
#define OUTPUT "synod-play.html"

extern const char play_style[], play_script[], play_rules[], play_lessons[];

#define TAPE_MB 40

static const struct cmd_flag flags[] = {
    {"output", 'o', FLAG_TEXT, "FILE", .help = "the page to write (" OUTPUT ")"},
    {"modules", 0, FLAG_TEXT, "FILE",
     .help = "the engines as WebAssembly (" MODULES " next to this program)"},
    {0},
};

static const struct cmd_flag film_flags[] = {
    {"engine", 'e', FLAG_TEXT, "LIST",
     .help = "for a replay: raft, multipaxos, paxos, or a comma-separated list to show side by "
             "side"},
    {"seed", 's', FLAG_TEXT, "SEED", .help = "override the seed in the fault script"},
    {"scenario", 0, FLAG_TEXT, "FILE", .help = "the fault script; the same as giving it as an "
                                               "argument"},
    {"from", 0, FLAG_DURATION, "T", .help = "start at this virtual time, such as 1.5s or 300ms",
     .most = CMD_TIME_MAX_US},
    {"to", 0, FLAG_DURATION, "T", .help = "stop at this virtual time", .most = CMD_TIME_MAX_US},
    CMD_NUMBER("max", 0, 1, 400,
               "limit on each run's uncompressed size in the browser, in MB ("
               HELP_NUMBER(TAPE_MB) "); the file is about an eighth of that. Longer runs are "
                                    "truncated"),
    {0},
};

/* modules NULL: the page can only show what `data` holds. */
static int write_page(const char *path, const char *title, const char *modules,
                      const struct page_data *data, struct buf *error)
{
    const struct page_data all[] = {
        {"rules", "application/json", bytes_str(play_rules)},
        {"lessons", "application/json", bytes_str(play_lessons)},
        *data,
    };
    const struct page page = {
        .title = title,
        .style = play_style,
        .scripts = {modules == NULL ? play_script : modules, modules == NULL ? NULL : play_script},
        .data = all,
        .data_count = ARRAY_SIZE(all) - (bytes_empty(data->text) ? 1 : 0),
        .wasm = modules != NULL,
    };
    FILE *f = fopen(path, "w");
    if (f == NULL) {
        return cmd_unwritten(error, path);
    }
    page_write(&page, f);
    bool failed = ferror(f) != 0;
    if (fclose(f) != 0 || failed) {
        return cmd_unwritten(error, path);
    }
    (void) printf("Open %s in a browser.\n", path);
    return OK;
}

/* Writes the playground to `path`, and says so. The page opens at the end of `script`,
 * unless that is empty. `modules` is the file of `make wasm`; NULL: the one of this build. Errors:
 * ERR_INVALID, with a line. */
static int write_with_modules(const char *path, struct bytes script, const char *modules,
                              struct buf *error)
{
    char found[PROCESS_PATH_MAX];
    struct buf text;
    size_t said = error->size;
    if (modules == NULL && process_find(MODULES, found, error) != OK) {
        buf_truncate(error, said);
        return cmd_wrong(error, "the engines are not built for the browser yet; in the source "
                                "tree, run: make playground");
    }
    buf_init(&text, MODULES_MAX);
    int err = cmd_read(modules == NULL ? found : modules, &text, error);
    if (err == OK) {
        err = write_page(path, "Synod's playground", (const char *) text.data,
                         &(struct page_data){"script", "text/plain", script}, error);
    }
    buf_release(&text);
    return err;
}

static bool any_given(const struct cmd_args *args, const struct cmd_flag *table)
{
    while (table->name != NULL && !cmd_given(args, table->name)) {
        table++;
    }
    return table->name != NULL;
}

static int write_playground(const struct cmd_args *args, const char *output, struct buf *error)
{
    struct buf script;
    if (any_given(args, film_flags) || any_given(args, cmd_swarm_flags)) {
        return cmd_wrong(error,
                         "these flags only apply to a replay; name a run, as in: %s play raft:42",
                         cmd_program());
    }
    buf_init(&script, SCRIPT_MAX);
    int err = args->cli.words_count > 0 ? cmd_read(args->cli.words[0], &script, error) : OK;
    if (err == OK) {
        err = write_with_modules(output, buf_bytes(&script), cmd_text(args, "modules"), error);
    }
    buf_release(&script);
    return err;
}

/* ---- Films ---- */

/* One for each engine of --engine. Without that flag, a script for any engine has one for each. */
static int find_targets(const struct cmd_args *args, struct cmd_target_words words,
                        struct screening_options *o, struct buf *error)
{
    const struct engine_ops *engines[ENGINES_MAX];
    const char *list = cmd_text(args, "engine");
    o->count = 1;
    int err = list == NULL ? cmd_target_of(words, cmd_swarm(args), &o->targets[0], error) : OK;
    if (err != OK || o->targets[0].engine != NULL) {
        return err;
    }
    err = cmd_engines(list, engines, ENGINES_MAX, &o->count, error);
    if (err == OK && o->count > SCREENING_RUNS_MAX) {
        return cmd_wrong(error,
                         "at most %d engines fit side by side; choose, as in: --engine "
                         "multipaxos,raft",
                         SCREENING_RUNS_MAX);
    }
    for (uint32_t i = 0; err == OK && i < o->count; i++) {
        words.engine = engine_name(engines[i]);
        err = cmd_target_of(words, cmd_swarm(args), &o->targets[i], error);
    }
    return err;
}

static int write_film(const struct cmd_args *args, struct cmd_target_words words,
                      const char *output, struct buf *error)
{
    struct screening_options o = {.from_us = cmd_number(args, "from", 0),
                                  .to_us = cmd_number(args, "to", 0),
                                  .tape_max = cmd_number(args, "max", TAPE_MB) * 1000 * 1000};
    struct buf json;
    struct buf note;
    buf_init(&json, SIZE_MAX / 4);
    buf_init(&note, SIZE_MAX / 4);
    int err = cmd_check_window(args, error);
    if (err == OK) {
        err = find_targets(args, words, &o, error);
    }
    if (err == OK) {
        err = screening_json(&o, &json, &note, error);
    }
    if (err == OK) {
        (void) printf("%.*s\n", (int) note.size, (const char *) note.data);
        err = write_page(output, "Synod: replay of a run", NULL,
                         &(struct page_data){"film", "application/json", buf_bytes(&json)}, error);
    }
    buf_release(&note);
    buf_release(&json);
    return err;
}

/* ---- What is meant ---- */

static int run(const struct cmd_args *args, struct buf *error)
{
    const char *output = cmd_given(args, "output") ? cmd_text(args, "output") : OUTPUT;
    const char *word = args->cli.words_count > 0 ? args->cli.words[0] : NULL;
    struct cmd_target_words words = {.seed = cmd_text(args, "seed"),
                                     .path = cmd_text(args, "scenario")};
    if (word == NULL ? words.seed == NULL && words.path == NULL : fnmatch("*.play", word, 0) == 0) {
        return write_playground(args, output, error);
    }
    if (word != NULL && (cmd_is_seed(word) ? words.seed : words.path) != NULL) {
        return cmd_wrong(error, "--%s and \"%.80s\": give only one of them",
                         cmd_is_seed(word) ? "seed" : "scenario", word);
    }
    if (word != NULL) {
        *(cmd_is_seed(word) ? &words.seed : &words.path) = word;
    }
    return write_film(args, words, output, error);
}

const struct cmd cmd_play = {
    .name = "play",
    .about = "write the playground, or a replay of a run, as a page",
    .usage = "[FILE.play | SEED | FAULT-SCRIPT]",
    .description =
        "Writes a single page that works offline.\n"
        "\n"
        "Without arguments, it writes the playground: the engines run in the page, and\n"
        "you inject faults by clicking. With FILE.play, the page opens at the end of\n"
        "that script.\n"
        "\n"
        "With a seed or a fault script, it writes a replay of the simulator's run, in\n"
        "which you can step forward and back through the state of every node. The replay\n"
        "of a red run ends at the violation and opens shortly before it.\n",
    .notes = "  synod-sim play raft:42\n"
             "  synod-sim play crash-leader                    three engines side by side\n"
             "  synod-sim play control-stale-reads -e raft     a red run\n"
             "  synod-sim play raft:42 --from 20s --to 25s -o part.html\n"
             "\n"
             "Exit codes: 0 written, whether the run was green or red; 2 usage error or bad\n"
             "input.\n",
    .flags = {flags, film_flags, cmd_swarm_flags},
    .words_max = 1,
    .words = WORD_SCRIPT,
    .run = run,
};
