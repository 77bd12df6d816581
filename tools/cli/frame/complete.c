/*
 * complete.c - completion for shells, from the table of commands.
 */
#include <stdio.h>
#include <string.h>

#include "base/text/text.h"
#include "consensus/consensus.h"
#include "tools/cli/frame/command.h"
#include "kv/config/completion.h"
#include "kv/disk/store.h"

enum { NAME_SIZE = 64 };

/* Where the words before the cursor have led. */
struct position {
    char name[NAME_SIZE];        /* the words of a command, each followed by a blank */
    const struct cli_flag *flag; /* the flag that waits for its value */
    uint32_t arguments;
};

void cli_offer(const struct cli_line *l, const char *prefix, const char *word, const char *help)
{
    const size_t start = l->out->size;
    text_add(l->out, "%s%s\t%.*s\n", prefix, word, (int) strcspn(help, "\n"), help);
    if (!bytes_has_prefix(bytes_after(buf_bytes(l->out), start), bytes_str(l->begun))) {
        buf_truncate(l->out, start);
    }
}

static void take_word(struct cli_line *l, struct position *at, const char *word)
{
    const size_t size = strlen(at->name) + strlen(word);
    const char *value = NULL;
    if (at->flag != NULL) {
        value = word;
    } else if (word[0] == '-') {
        at->flag = cli_flag_of(l->program, l->command, word, &value);
    } else if (l->command != NULL || size + 2 > sizeof at->name) {
        at->arguments++;
    } else {
        strcat(at->name, word);
        l->command = cli_command_find(l->program, at->name, "");
        at->name[size] = ' ';
        if (l->command != NULL && l->command->words == WORD_COMMAND) {
            l->command = NULL;
            *at = (struct position) {0};
        }
    }
    if (value != NULL) {
        l->dir = strcmp(at->flag->name, "dir") == 0 ? value : l->dir;
        l->config = strcmp(at->flag->name, "config") == 0 ? value : l->config;
        l->endpoints = strcmp(at->flag->name, "endpoints") == 0 ? value : l->endpoints;
        at->flag = NULL;
    }
}

static void offer_commands(const struct cli_line *l, const char *known)
{
    char last[NAME_SIZE] = "";
    for (const struct cli_command *const *c = l->program->commands; *c != NULL; c++) {
        if (strncmp((*c)->name, known, strlen(known)) != 0) {
            continue;
        }
        const char *word = (*c)->name + strlen(known);
        const size_t size = strcspn(word, " ");
        if (!bytes_equal(bytes_str(last), bytes_of(word, size))) { /* A group is offered once. */
            (void) snprintf(last, sizeof last, "%.*s", (int) size, word); /* Names are short. */
            cli_offer(l, "", last, word[size] == '\0' ? (*c)->summary : "more commands");
        }
    }
}

static void offer_values(const struct cli_line *l, enum cli_word kind, const char *const *choices)
{
    static const char *const shells[] = {"bash", "zsh", "fish", NULL};
    for (choices = kind == WORD_SHELL ? shells : choices; choices && *choices; choices++) {
        cli_offer(l, "", *choices, "");
    }
    for (uint32_t i = 0; kind == WORD_ENGINE && engine_at(i) != NULL; i++) {
        cli_offer(l, "", engine_name(engine_at(i)), "");
    }
    for (uint32_t i = 0; kind == WORD_STORE && store_at(i) != NULL; i++) {
        if (store_persists(store_at(i))) {
            cli_offer(l, "", store_at(i)->name, "");
        }
    }
    if (kind >= WORD_MEMBER) {
        l->offer_own(l, kind);
    }
    if (kind == WORD_FILE || kind == WORD_DIR || (kind == WORD_SCRIPT && l->out->size == 0)) {
        text_add(l->out, ":%s\n", kind == WORD_DIR ? "dir" : "file");
    }
}

static enum cli_word kind_of(const struct cli_flag *f)
{
    return strcmp(f->name, "scenario") == 0                                       ? WORD_SCRIPT
           : strcmp(f->argument, "FILE") == 0 || strcmp(f->argument, "PATH") == 0 ? WORD_FILE
           : strcmp(f->argument, "DIR") == 0                                      ? WORD_DIR
           : strcmp(f->argument, "STORE") == 0                                    ? WORD_STORE
           : strcmp(f->argument, "ENGINE") == 0 || strcmp(f->name, "engine") == 0 ? WORD_ENGINE
           : strcmp(f->name, "node") == 0 || strcmp(f->name, "endpoints") == 0    ? WORD_MEMBER
                                                                                  : WORD_TEXT;
}

bool cli_complete(struct cli_line *l, char *const *words, uint32_t count)
{
    struct position at = {0};
    const struct cli_flag *f;
    const bool known = completion_script(words[0], count == 1 ? l->out : NULL, l->program->name);
    if (!known || count == 1) {
        return known;
    }
    l->begun = words[count - 1];
    for (uint32_t i = 1; i + 1 < count; i++) {
        if (strcmp(words[i], "--") == 0) {
            offer_values(l, WORD_FILE, NULL); /* What follows belongs to another program. */
            return true;
        }
        take_word(l, &at, words[i]);
    }
    if (at.flag == NULL && strncmp(l->begun, "--", 2) == 0 && strchr(l->begun, '=') != NULL) {
        at.flag = cli_flag_of(l->program, l->command, l->begun, &l->begun);
    }
    if (at.flag != NULL) {
        offer_values(l, kind_of(at.flag), at.flag->choices);
    } else if (l->begun[0] == '-') {
        for (uint32_t i = 0; (f = cli_flag_at(l->program, l->command, i)) != NULL; i++) {
            cli_offer(l, "--", f->name, f->help);
        }
    } else if (l->command == NULL) {
        offer_commands(l, at.name);
    } else if (at.arguments < l->command->words_max) {
        offer_values(l, l->command->words, NULL);
    }
    return true;
}
