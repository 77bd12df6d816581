/*
 * complete.c - completion for shells, from the table of commands.
 */
#include <string.h>

#include "base/mem.h"
#include "consensus/consensus.h"
#include "kv/cli/cli_internal.h"
#include "kv/cli/cluster/local_nodes.h"
#include "kv/cli/cluster/cluster.h"
#include "kv/config/completion.h"
#include "kv/config/config.h"
#include "kv/config/config_keys.h"

/* The command line so far. */
struct line {
    char name[64];               /* the words of a command, each with a blank behind it */
    const struct cli_command *c; /* NULL until they are complete */
    const struct cli_flag *flag; /* that waits for its argument */
    uint32_t arguments;
    const char *dir, *config; /* the values of --dir and --config, or NULL */
    bool remote;              /* --endpoints is given */
    const char *begun; /* the word at the cursor */
};

static void offer(struct cli *cli, const struct line *l, const char *dashes, const char *word,
                  size_t size, const char *help)
{
    size_t start = cli->out.size;
    cli_print(cli, "%s%.*s\t%s\n", dashes, (int) size, word, help);
    if (!bytes_has_prefix(bytes_of(cli->out.data + start, cli->out.size - start),
                          bytes_str(l->begun))) {
        buf_truncate(&cli->out, start);
    }
}

static void take_value(struct line *l, const char *value)
{
    l->dir = strcmp(l->flag->name, "dir") == 0 ? value : l->dir;
    l->config = strcmp(l->flag->name, "config") == 0 ? value : l->config;
    l->remote = l->remote || strcmp(l->flag->name, "endpoints") == 0;
    l->flag = NULL;
}

static void take_word(struct line *l, const char *word)
{
    size_t size = strlen(l->name) + strlen(word);
    if (l->flag != NULL) {
        take_value(l, word);
    } else if (word[0] == '-') {
        l->flag = cli_flag_of(l->c, word);
        if (l->flag != NULL && cli_flag_has_value(word)) {
            take_value(l, word[1] == '-' ? strchr(word, '=') + 1 : word + 2);
        }
    } else if (l->c != NULL || size + 2 > sizeof l->name) {
        l->arguments++;
    } else {
        strcat(l->name, word);
        l->c = cli_command_find(l->name, "");
        l->name[size] = ' ';
        if (l->c == &cli_help) { /* its arguments are a command */
            *l = (struct line){.begun = l->begun};
        }
    }
}

static void offer_commands(struct cli *cli, const struct line *l)
{
    size_t known = strlen(l->name);
    struct bytes last = {0};
    for (uint32_t i = 0; cli_command_at(i) != NULL; i++) {
        const struct cli_command *c = cli_command_at(i);
        if (strncmp(c->name, l->name, known) != 0) {
            continue;
        }
        const char *word = c->name + known;
        size_t size = strcspn(word, " ");
        if (!bytes_equal(last, bytes_of(word, size))) { /* the commands of a group are adjacent */
            offer(cli, l, "", word, size, word[size] == '\0' ? c->summary : "more commands");
        }
        last = bytes_of(word, size);
    }
}

/* The names come from a file, because a key press must not wait for a server. */
static void offer_nodes(struct cli *cli, const struct line *l)
{
    const char *dir = l->dir != NULL ? l->dir : cluster_default_dir(cli);
    struct config *config = NULL;
    if (l->c->client && l->dir == NULL) {
        const char *given = cli_getenv(cli, "SYNOD_ENDPOINTS");
        const bool remote = l->remote || (given != NULL && strstr(given, ENDPOINT_DEFAULT) == NULL);
        dir = remote ? NULL : local_nodes_add(cli);
    }
    if (dir == NULL ||
        config_load(l->config != NULL ? l->config : cli_format(cli, "%s/cluster.yaml", dir),
                    &config, &cli->error) != OK) {
        return;
    }
    /* The commands of a local cluster also take roles, and lists with commas. */
    static const char *const roles[] = {"leader", "follower", "all"};
    const bool local = bytes_has_prefix(bytes_str(l->c->name), bytes_str("cluster "));
    const char *comma = local ? strrchr(l->begun, ',') : NULL;
    const char *listed =
        comma == NULL ? "" : cli_format(cli, "%.*s,", (int) (comma - l->begun), l->begun);
    for (uint32_t i = 0; i < config->cluster.members_count; i++) {
        const char *name = config->cluster.members[i].name;
        offer(cli, l, listed, name, strlen(name), "");
    }
    for (size_t i = 0; local && i < ARRAY_SIZE(roles); i++) {
        offer(cli, l, listed, roles[i], strlen(roles[i]), "");
    }
    config_free(config);
}

static void offer_values(struct cli *cli, const struct line *l)
{
    const struct cli_flag *f = l->flag;
    for (uint32_t i = 0; f->choices != NULL && f->choices[i] != NULL; i++) {
        offer(cli, l, "", f->choices[i], strlen(f->choices[i]), "");
    }
    for (uint32_t i = 0; strcmp(f->argument, "ENGINE") == 0 && engine_at(i) != NULL; i++) {
        offer(cli, l, "", engine_name(engine_at(i)), strlen(engine_name(engine_at(i))), "");
    }
    if (strcmp(f->name, "node") == 0) {
        offer_nodes(cli, l);
    }
    if (strcmp(f->argument, "FILE") == 0 || strcmp(f->argument, "DIR") == 0) {
        cli_print(cli, ":%s\n", f->argument[0] == 'F' ? "file" : "dir");
    }
}

/* In "[raft|paxos]" the words stand for themselves; in "ID|NAME" they do not. */
static void offer_arguments(struct cli *cli, const struct line *l)
{
    const char *word = l->c->arguments + strspn(l->c->arguments, "[");
    if ((l->arguments == 0 && strncmp(word, "DIR", 3) == 0) || strstr(word, "DIR...") != NULL) {
        cli_print(cli, ":dir\n");
    } else if (l->arguments == 0 && strncmp(word, "FILE", 4) == 0) {
        cli_print(cli, ":file\n");
    } else if (strncmp(word, "NODE", 4) == 0 || strncmp(word, "GROUP", 5) == 0 ||
               strcmp(word, "FROM TO") == 0 ||
               (l->arguments == 0 && strcmp(word, "ID|NAME") == 0)) {
        offer_nodes(cli, l);
    }
    while (l->arguments == 0 && word[0] >= 'a' && word[0] <= 'z') {
        size_t size = strcspn(word, "|] ");
        offer(cli, l, "", word, size, "");
        word += size + (word[size] == '|' ? 1 : 0);
    }
}

static void complete(struct cli *cli, char **words, uint32_t count)
{
    struct line l = {.begun = words[count - 1]};
    const struct cli_flag *f;
    for (uint32_t i = 0; i + 1 < count; i++) {
        if (strcmp(words[i], "--") == 0) {
            cli_print(cli, ":file\n"); /* what follows is not ours */
            return;
        }
        take_word(&l, words[i]);
    }
    if (l.flag == NULL && strncmp(l.begun, "--", 2) == 0 && strchr(l.begun, '=') != NULL &&
        (l.flag = cli_flag_of(l.c, l.begun)) != NULL) {
        l.begun = strchr(l.begun, '=') + 1;
    }
    if (l.flag != NULL) {
        offer_values(cli, &l);
    } else if (l.begun[0] == '-') {
        for (uint32_t i = 0; (f = cli_flag_at(l.c, i)) != NULL; i++) {
            offer(cli, &l, "--", f->name, strlen(f->name), f->help);
        }
    } else if (l.c == NULL) {
        offer_commands(cli, &l);
    } else {
        offer_arguments(cli, &l);
    }
}

static int run_completion(struct cli *cli, const struct cli_args *args)
{
    const char *shell = args->words[0];
    if (!completion_script(shell, &cli->out, "synod")) {
        return cli_fail(cli, CLI_USAGE, "no completion for '%.60s'; choose bash, zsh or fish",
                        shell);
    }
    if (args->words_count > 1) {
        buf_clear(&cli->out);
        complete(cli, args->words + 1, args->words_count - 1);
    }
    return CLI_OK;
}

const struct cli_command cli_completion = {
    .group = "Other",
    .name = "completion",
    .arguments = "bash|zsh|fish [-- WORD...]",
    .summary = "print a shell completion script",
    .description =
        "'make install' puts the scripts where the shells find them. Given WORDs, the command\n"
        "prints the completions of the last one; the scripts call it that way.\n",
    .examples = "  source <(synod completion bash)\n"
                "  source <(synod completion zsh)\n"
                "  synod completion fish | source\n",
    .run = run_completion,
};
