/*
 * cli_help.c - the commands help, version and completion.
 */
#include <string.h>

#include "base/mem.h"
#include "base/version.h"
#include "tools/cli/cluster/cluster.h"
#include "tools/cli/cluster/resolver.h"
#include "tools/cli/commands.h"
#include "tools/cli/terminal.h"
#include "kv/datadir/node_dir.h"

static void fold(struct cli *cli)
{
    if (cli->columns > 0) {
        const struct bytes text = arena_copy(&cli->arena, buf_bytes(&cli->out));
        buf_clear(&cli->out);
        terminal_fold(&cli->out, text, cli->columns);
    }
}

void cli_print_everyday(struct cli *cli)
{
    static const struct cli_command *const everyday[] = {
        &cli_put,  &cli_get,    &cli_ls,     &cli_del,          &cli_watch,          &cli_history,
        &cli_undo, &cli_export, &cli_import, &cli_cluster_down, &cli_cluster_engine, &cli_why};
    cli_print(cli, "synod - %s\nUsage: synod COMMAND [ARGUMENT...] [FLAG...]\n\nFirst steps:\n%s\n",
              cli->program->summary, cli->program->first_steps);
    for (size_t i = 0; i < ARRAY_SIZE(everyday); i++) {
        cli_print(cli, "  %-14s %s\n", everyday[i]->name, everyday[i]->summary);
    }
    cli_print(cli, "\n'synod help --all' lists all commands, and "
                   "'synod help COMMAND' explains one.\n");
    fold(cli);
}

bool cli_print_help(struct cli *cli, const struct cli_command *command, const char *word)
{
    if (command != NULL) {
        cli_help_command(cli->program, command, &cli->out);
    } else {
        cli_help_overview(cli->program, word, &cli->out);
    }
    fold(cli);
    return cli->out.size > 0;
}

static const char *const pages[] = {"synod.1", "synod.yaml.5", NULL};

static const struct cli_flag help_flags[] = {
    {"man", 0, FLAG_CHOICE, "PAGE", "print a manual page in roff: synod.1 or synod.yaml.5", pages},
    {"all", 0, FLAG_SWITCH, NULL, "list all commands, and the exit codes", NULL},
};

static int run_help(struct cli *cli, const struct cli_args *args)
{
    const char *first = args->words_count > 0 ? args->words[0] : NULL;
    const char *second = args->words_count > 1 ? args->words[1] : "";
    const struct cli_command *c = first ? cli_command_find(cli->program, first, second) : NULL;
    if (args->values[0].set && args->values[0].number == 0) {
        cli_man_program(cli->program, &cli->out);
    } else if (args->values[0].set) {
        ERR_IGNORE(config_print_help(&cli->out)); /* The buffer has no limit. */
        char *help = cli_format(cli, "%.*s", (int) cli->out.size, (const char *) cli->out.data);
        buf_clear(&cli->out);
        cli_man_settings(help, &cli->out);
    } else if (first == NULL && !args->values[1].set) {
        cli_print_everyday(cli);
    } else if ((c == NULL && args->words_count > 1) || !cli_print_help(cli, c, first)) {
        return cli_fail(cli, CLI_USAGE, "unknown command '%.60s'; see 'synod help --all'",
                        cli_join(cli, (const char *const *) args->words, args->words_count, " "));
    }
    return CLI_OK;
}

const struct cli_command cli_help = {
    .group = "Other",
    .name = "help",
    CLI_WORDS("[COMMAND [SUBCOMMAND]]", 0, 2, WORD_COMMAND),
    .summary = "list the commands, or explain one",
    .examples = "  synod help --all\n  synod help cluster up\n"
                "  synod help --man synod.1 | man -l -\n",
    CLI_FLAGS(help_flags),
    .run = run_help,
};

/* ---- Version ---- */

static int run_version(struct cli *cli, const struct cli_args *args)
{
    (void) args;
    cli_print(cli, "synod %s (etcd API %s, formats up to %d)\n", SYNOD_VERSION, SYNOD_API_VERSION,
              FORMAT_NEWEST);
    return CLI_OK;
}

const struct cli_command cli_version = {
    .group = "Other",
    .name = "version",
    .summary = "print the version of this program",
    .examples = "  synod version\n",
    .run = run_version,
};

/* ---- Completion ---- */

/* The names come from a file, because a key press must not wait for a server. */
static void offer_nodes(const struct cli_line *l, enum cli_word kind)
{
    struct cli *cli = l->ctx;
    const char *dir = l->dir != NULL ? l->dir : cluster_default_dir(cli);
    struct config *config = NULL;
    const bool client = l->command == NULL || l->command->client;
    if (l->dir == NULL && l->config == NULL && (client || !node_dir_has(dir, "cluster.yaml"))) {
        dir = l->endpoints != NULL ? NULL : resolver_reached(&cli->arena, cli->env->variables);
    }
    if (dir == NULL ||
        config_load(l->config != NULL ? l->config : cli_format(cli, "%s/cluster.yaml", dir),
                    &config, &cli->error) != OK) {
        return;
    }
    /* The commands of a local cluster also take roles, and lists with commas. */
    static const char *const roles[] = {"leader", "follower", "all"};
    const bool local = kind == WORD_NODES;
    const char *comma = local ? strrchr(l->begun, ',') : NULL;
    const char *listed =
        comma == NULL ? "" : cli_format(cli, "%.*s,", (int) (comma - l->begun), l->begun);
    for (uint32_t i = 0; i < config->cluster.members_count; i++) {
        cli_offer(l, listed, config->cluster.members[i].name, "");
    }
    for (size_t i = 0; local && i < ARRAY_SIZE(roles); i++) {
        cli_offer(l, listed, roles[i], "");
    }
    config_free(config);
}

static int run_completion(struct cli *cli, const struct cli_args *args)
{
    struct cli_line line = {cli->program, &cli->out, .offer_own = offer_nodes, .ctx = cli};
    if (!cli_complete(&line, args->words, args->words_count)) {
        return cli_fail(cli, CLI_USAGE, "no completion for '%.60s'; choose bash, zsh or fish",
                        args->words[0]);
    }
    return CLI_OK;
}

const struct cli_command cli_completion = {
    .group = "Other",
    .name = "completion",
    CLI_WORDS("bash|zsh|fish [-- WORD...]", 1, WORDS_ANY, WORD_SHELL),
    .summary = "print a shell completion script",
    .description =
        "'make install' puts the scripts where the shells find them. Given WORDs, the command\n"
        "prints the completions of the last one; the scripts call it that way.\n",
    .examples = "  source <(synod completion bash)\n"
                "  source <(synod completion zsh)\n"
                "  synod completion fish | source\n",
    .run = run_completion,
};
