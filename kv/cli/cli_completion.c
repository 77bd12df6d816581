/*
 * cli_completion.c - completion for shells, from the table of commands.
 *
 * The scripts know no command. They give this program the words up to the cursor, and get a line
 * for each candidate: the word, a tab, and what it is. Or they get ":file" or ":dir".
 */
#include <string.h>

#include "base/mem.h"
#include "consensus/consensus.h"
#include "kv/cli/cli_internal.h"

static const char bash[] =
    "# bash completion for synod\n"
    "_synod() {\n"
    "  local line=${COMP_LINE:0:COMP_POINT} words found\n"
    "  read -ra words <<<\"$line\" # COMP_WORDS is also cut at : and =\n"
    "  [[ $line == *[[:space:]] ]] && words+=('')\n"
    "  found=$(\"${words[0]/#\\~/$HOME}\" completion bash -- \"${words[@]:1}\" 2>/dev/null)\n"
    "  case $found in\n"
    "    :file) compopt -o default ;;\n"
    "    :dir) compopt -o dirnames ;;\n"
    "    ?*) mapfile -t COMPREPLY < <(cut -f1 <<<\"$found\") ;;\n"
    "  esac\n"
    "}\n"
    "complete -F _synod synod\n";

static const char zsh[] =
    "#compdef synod\n"
    "_synod() {\n"
    "  local -a found\n"
    "  found=(${(f)\"$(${~words[1]} completion zsh -- \"${(@)words[2,CURRENT-1]}\" \"$PREFIX\" "
    "2>/dev/null)\"})\n"
    "  compset -P '--[a-z-]##='\n"
    "  case $found in\n"
    "    :file) _files ;;\n"
    "    :dir) _files -/ ;;\n"
    "    *) found=(${${found/$'\\t'/:}%:}); _describe synod found ;;\n"
    "  esac\n"
    "}\n"
    "if [[ $funcstack[1] == _synod ]]; then _synod \"$@\"; else compdef _synod synod; fi\n";

static const char fish[] =
    "# fish completion for synod\n"
    "function __synod_complete\n"
    "    set -l words (commandline -opc)\n"
    "    set -l word (commandline -ct)\n"
    "    set -l flag (string match -r -- '^--[a-z-]+=' \"$word\")\n"
    "    set -l rest (string replace -r -- '^--[a-z-]+=' '' \"$word\")\n"
    "    set -l program (string replace -r '^~' $HOME $words[1])\n"
    "    set -l found ($program completion fish -- $words[2..] \"$word\" 2>/dev/null)\n"
    "    switch \"$found\"\n"
    "        case :file\n"
    "            set found (__fish_complete_path \"$rest\")\n"
    "        case :dir\n"
    "            set found (__fish_complete_directories \"$rest\")\n"
    "    end\n"
    "    string join \\n -- \"$flag\"$found\n"
    "end\n"
    "complete -c synod -f -a '(__synod_complete)'\n";

/* The command line so far. */
struct line {
    char name[64];               /* the words of a command, each with a blank behind it */
    const struct cli_command *c; /* NULL until they are complete */
    const struct cli_flag *flag; /* that waits for its argument */
    uint32_t arguments;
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

static void take_word(struct line *l, const char *word)
{
    size_t size = strlen(l->name) + strlen(word);
    if (l->flag != NULL) {
        l->flag = NULL;
    } else if (word[0] == '-') {
        l->flag = cli_flag_has_value(word) ? NULL : cli_flag_of(l->c, word);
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

static void offer_values(struct cli *cli, const struct line *l)
{
    const struct cli_flag *f = l->flag;
    for (uint32_t i = 0; f->choices != NULL && f->choices[i] != NULL; i++) {
        offer(cli, l, "", f->choices[i], strlen(f->choices[i]), "");
    }
    for (uint32_t i = 0; strcmp(f->argument, "ENGINE") == 0 && engine_at(i) != NULL; i++) {
        offer(cli, l, "", engine_name(engine_at(i)), strlen(engine_name(engine_at(i))), "");
    }
    if (strcmp(f->argument, "FILE") == 0 || strcmp(f->argument, "DIR") == 0) {
        cli_print(cli, ":%s\n", f->argument[0] == 'F' ? "file" : "dir");
    }
}

/* In "[raft|paxos]" the words stand for themselves; in "ID|NAME" they do not. */
static void offer_arguments(struct cli *cli, const struct line *l)
{
    const char *word = l->c->arguments + strspn(l->c->arguments, "[");
    if ((l->arguments == 0 && strcmp(word, "DIR") == 0) || strstr(word, "DIR...") != NULL) {
        cli_print(cli, ":dir\n");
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
    const char *script = strcmp(shell, "bash") == 0   ? bash
                         : strcmp(shell, "zsh") == 0  ? zsh
                         : strcmp(shell, "fish") == 0 ? fish
                                                      : NULL;
    if (script == NULL) {
        return cli_fail(cli, CLI_USAGE, "no completion for '%.60s'; choose bash, zsh or fish",
                        shell);
    }
    if (args->words_count > 1) {
        complete(cli, args->words + 1, args->words_count - 1);
    } else {
        cli_print_bytes(cli, bytes_str(script));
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
