/*
 * command.c - finds commands and flags, and writes their help: see command.h.
 */
#include "tools/cli/frame/command.h"

#include <string.h>

#include "base/text/text.h"

bool cli_in_group(const struct cli_command *c, const char *word)
{
    return strncmp(c->name, word, strlen(word)) == 0 && c->name[strlen(word)] == ' ';
}

const struct cli_command *cli_command_find(const struct cli_program *p, const char *first,
                                           const char *second)
{
    const struct cli_command *const *c = p->commands;
    while (*c != NULL && strcmp((*c)->name, first) != 0 &&
           !(cli_in_group(*c, first) && strcmp((*c)->name + strlen(first) + 1, second) == 0)) {
        c++;
    }
    return *c;
}

const struct cli_flag *cli_flag_at(const struct cli_program *p, const struct cli_command *c,
                                   uint32_t i)
{
    const uint32_t own = c == NULL ? 0 : c->flags_count;
    const uint32_t common = c == NULL || c->client ? p->common_count : p->common_count > 0;
    return i < own ? &c->flags[i] : i - own < common ? &p->common[i - own] : NULL;
}

const struct cli_flag *cli_flag_of(const struct cli_program *p, const struct cli_command *c,
                                   const char *word, const char **ret_value)
{
    const struct cli_flag *f;
    for (uint32_t i = 0; word[1] != '\0' && (f = cli_flag_at(p, c, i)) != NULL; i++) {
        const bool is_long = word[1] == '-';
        const size_t size = is_long ? strcspn(word + 2, "=") : 0;
        const bool same = is_long ? bytes_equal(bytes_str(f->name), bytes_of(word + 2, size))
                                  : word[1] == f->letter;
        if (same && f->argument != NULL) {
            *ret_value = word[2 + size] == '\0' ? NULL : word + 2 + size + is_long;
            return f;
        }
    }
    return NULL;
}

void cli_help_overview(const struct cli_program *p, const char *word, struct buf *out)
{
    const char *group = "";
    if (word == NULL) {
        text_add(out, "%s - %s\n\nUsage: %s COMMAND [ARGUMENT...] [FLAG...]\n", p->name, p->summary,
                 p->name);
        text_add(out, "\nFirst steps:\n%s", p->first_steps);
    }
    for (const struct cli_command *const *c = p->commands; *c != NULL; c++) {
        if (word == NULL && strcmp(group, (*c)->group) != 0) {
            group = (*c)->group;
            text_add(out, "\n%s:\n", group);
        }
        if (word == NULL || cli_in_group(*c, word)) {
            text_add(out, "  %-*s %s\n", p->name_width, (*c)->name, (*c)->summary);
        }
    }
    if (word == NULL) {
        text_add(out, "\n%s\n", p->exit_codes);
        text_add(out, "'%s help COMMAND' or '%s COMMAND --help' shows flags and examples.\n",
                 p->name, p->name);
    }
}

static void add_if_any(struct buf *out, const char *before, const char *text)
{
    if (text != NULL && text[0] != '\0') {
        text_add(out, "%s%s", before, text);
    }
}

void cli_help_command(const struct cli_program *p, const struct cli_command *c, struct buf *out)
{
    text_add(out, "%s %s - %s\n\nUsage: %s %s", p->name, c->name, c->summary, p->name, c->name);
    add_if_any(out, " ", c->arguments);
    text_add(out, " [FLAG...]\n");
    add_if_any(out, "\n", c->description);
    text_add(out, "\nFlags:\n");
    for (uint32_t i = 0; cli_flag_at(p, c, i) != NULL; i++) {
        ERR_IGNORE(cli_describe(cli_flag_at(p, c, i), 1, out));
    }
    add_if_any(out, "\n", c->notes);
    if (c->more_help != NULL) {
        c->more_help(out);
    }
    add_if_any(out, "\nExamples:\n", c->examples);
}
