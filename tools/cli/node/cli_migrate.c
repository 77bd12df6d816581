/*
 * cli_migrate.c - migrate: a backup from the data directories of Synod 0.1.0
 * (docs/reference/upgrade-notes.md).
 */
#include <dirent.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/text/shell.h"
#include "tools/cli/cli_internal.h"
#include "tools/offline/migrate.h"

enum { SESSIONS_MIN = 16, SESSIONS_MAX = 16777216 }; /* what 0.1.0 took for limits.sessions_max */

enum { MIGRATE_OUTPUT, MIGRATE_FORCE, MIGRATE_SESSIONS_MAX, MIGRATE_WRITE_OUT };

static const char *const formats[] = {"simple", "json", NULL};

static const struct cli_flag migrate_flags[] = {
    [MIGRATE_OUTPUT] = {"output", 'o', FLAG_TEXT | FLAG_REQUIRED, "FILE", "the backup to write",
                        NULL},
    [MIGRATE_FORCE] = {"force", 0, FLAG_SWITCH, NULL,
                       "continue even if missing directories leave writes in doubt", NULL},
    [MIGRATE_SESSIONS_MAX] = {"sessions-max", 0, FLAG_NUMBER, "N",
                              "limits.sessions_max of the old cluster, if it set one", NULL},
    [MIGRATE_WRITE_OUT] = {"write-out", 'w', FLAG_CHOICE, "FORMAT", "simple (default) or json",
                           formats},
};

struct job {
    struct migrate_options options;
    struct migrate_report report;
};

static int fill(struct cli *cli, FILE *stream, void *ctx)
{
    struct job *job = ctx;
    if (migrate(&job->options, stream, &job->report, &cli->failure) != OK) {
        return cli_fail_error(cli, CLI_LOCAL);
    }
    return CLI_OK;
}

/* Returns whether the file would be somewhere below the directory. */
static bool is_inside(struct cli *cli, const char *file, const char *dir)
{
    char *folder = realpath(dirname(arena_strdup(&cli->arena, file)), NULL);
    char *top = realpath(dir, NULL);
    bool inside = folder != NULL && top != NULL &&
                  bytes_has_prefix(bytes_str(cli_format(cli, "%s/", folder)),
                                   bytes_str(cli_format(cli, "%s/", top)));
    free(top);
    free(folder);
    return inside;
}

/* Returns the subdirectories of `dir` that 0.1.0 has written, each behind a space. */
static const char *nodes_below(struct cli *cli, const char *dir)
{
    const char *found = "";
    struct dirent **entries = NULL;
    const int count = scandir(dir, &entries, NULL, alphasort);
    for (int i = 0; i < count; i++) {
        const char *path = cli_format(cli, "%s/%s", dir, entries[i]->d_name);
        if (entries[i]->d_name[0] != '.' && migrate_is_needed(path)) {
            found = cli_format(cli, "%s %s", found, path);
        }
        free(entries[i]);
    }
    free((void *) entries);
    return found;
}

static const char *commands(struct cli *cli, uint64_t count)
{
    return cli_format(cli, "%" PRIu64 " command%s", count, count == 1 ? "" : "s");
}

static void tell(struct cli *cli, const struct job *job, const char *file)
{
    const struct migrate_report *r = &job->report;
    cli_note("read %u of %u nodes; took the state of %s, and applied %s from the logs",
             job->options.dirs_count, r->members, r->state_of, commands(cli, r->committed));
    if (r->undecided > 0) {
        cli_note("also applied %s that the missing nodes may have committed",
                 commands(cli, r->undecided));
    }
    if (r->left_out > 0) {
        cli_note("left out %s that %s", commands(cli, r->left_out),
                 r->may_lack_writes ? "these logs do not show to be committed"
                                    : "the cluster had neither committed nor acknowledged");
    }
    if (r->may_lack_writes) {
        cli_note("warning: the backup lacks any writes that only the missing nodes have");
    }
    cli_note("next, for each node: synod snapshot restore %s --keep-history --config FILE --node N "
             "--data-dir NEW-DIR",
             shell_word(file).text);
}

static int run_migrate(struct cli *cli, const struct cli_args *args)
{
    const struct cli_value *v = args->values;
    const char *file = v[MIGRATE_OUTPUT].text;
    const int64_t sessions_max = v[MIGRATE_SESSIONS_MAX].number;
    if (v[MIGRATE_SESSIONS_MAX].set &&
        (sessions_max < SESSIONS_MIN || sessions_max > SESSIONS_MAX)) {
        return cli_fail(cli, CLI_USAGE, "--sessions-max %" PRId64 ": give a number from %d to %d",
                        sessions_max, SESSIONS_MIN, SESSIONS_MAX);
    }
    if (strcmp(file, "-") == 0) {
        return cli_fail(cli, CLI_USAGE, "a backup cannot go to stdout; give -o the name of a file");
    }
    for (uint32_t i = 0; i < args->words_count; i++) {
        const char *nodes = nodes_below(cli, args->words[i]);
        if (nodes[0] != '\0' && !migrate_is_needed(args->words[i])) {
            return cli_fail(cli, CLI_LOCAL, "%s contains node directories; give those instead:%s",
                            args->words[i], nodes);
        }
        if (is_inside(cli, file, args->words[i])) {
            return cli_fail(cli, CLI_USAGE,
                            "%s is inside %s, which must not be modified; give -o another path",
                            file, args->words[i]);
        }
    }
    struct job job = {.options = {.dirs = (const char *const *) args->words,
                                  .temporary_dir = dirname(arena_strdup(&cli->arena, file)),
                                  .dirs_count = args->words_count,
                                  .sessions_max = (uint32_t) sessions_max,
                                  .force = v[MIGRATE_FORCE].set}};
    cli->json = v[MIGRATE_WRITE_OUT].number == 1;
    int code = cli_snapshot_write(cli, file, fill, &job);
    if (code == CLI_OK) {
        cli_flush(cli);
        tell(cli, &job, file);
    }
    return code;
}

const struct cli_command cli_migrate = {
    .group = "Backups",
    .name = "migrate",
    CLI_WORDS("OLD-DIR...", 1, WORDS_ANY, WORD_DIR),
    .summary = "create a backup from the data directories of synod 0.1.0",
    .description =
        "Stop the old cluster, and give the data directory of each of its nodes. The backup has "
        "every\nacknowledged write, with its revision and its history, even if the nodes were "
        "killed. Restore it\nwith 'synod snapshot restore --keep-history'. The old directories do "
        "not change, and may be\nread-only. FILE is replaced only when the backup is complete, "
        "checked and on the disk.\n\n"
        "If directories are missing and leave a write in doubt, the command refuses. With --force "
        "it\napplies every write that may have been committed. That loses no acknowledged write, "
        "unless the\nmissing nodes are a majority.\n",
    .examples = "  synod migrate synod-data/n1 synod-data/n2 synod-data/n3 -o old.snap\n"
                "  synod snapshot restore old.snap --keep-history --config cluster.yaml --node 1 "
                "--data-dir new/n1\n",
    CLI_FLAGS(migrate_flags),
    .run = run_migrate,
};
