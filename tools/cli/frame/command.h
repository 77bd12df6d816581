/*
 * command.h - a program's commands as data, from which synod, synod-sim and synod-bench make their
 * help, manual pages and completion. The buffers that these functions append to have no limit.
 */
#ifndef SYNOD_TOOLS_CLI_FRAME_COMMAND_H
#define SYNOD_TOOLS_CLI_FRAME_COMMAND_H

#include "kv/config/cli_options.h"

struct cli;

/* What an argument names. It decides what Tab offers, and whether a leading ~ is expanded. */
enum cli_word {
    WORD_TEXT,
    WORD_FILE,
    WORD_DIR,
    WORD_ENGINE,
    WORD_STORE,
    WORD_SHELL,
    WORD_COMMAND,
    WORD_MEMBER, /* one member of a cluster */
    WORD_NODES,  /* names and roles of a local cluster's nodes, with commas */
    WORD_SCRIPT, /* a built-in fault script, or a file */
};

struct cli_command {
    const char *group;     /* heading in the overview */
    const char *name;      /* "get", "cluster up" */
    const char *arguments; /* for the help: "KEY [RANGE_END]", or NULL */
    uint32_t words_min, words_max;
    enum cli_word words;
    const char *summary;                /* one line, lower case, no full stop */
    const char *description, *notes;    /* paragraphs before and after the flags, or NULL */
    void (*more_help)(struct buf *out); /* appends a generated list to the notes, or is NULL */
    const char *examples;               /* lines that are indented by two, or NULL */
    const struct cli_flag *flags;
    uint32_t flags_count;

    /* Only synod reads the remaining fields. Its functions return an enum cli_exit. */
    bool client;              /* It takes the common flags, and talks to servers. */
    uint8_t local;            /* It opens a local cluster as these bits of cluster.h say. */
    bool no_failover;         /* Its endpoints are the nodes to work on, so none is added. */
    bool runs_command;        /* A command line follows its words_min words and its VALUE. */
    bool takes_value;         /* Its second word is a VALUE, which may be any text. */
    const char *if_missing;   /* advice for a missing argument, which ends with "; " */
    const char *after_dashes; /* a note on a second argument that follows "--" */
    int (*run)(struct cli *cli, const struct cli_args *args);
    int (*run_unparsed)(struct cli *cli, char *const *words); /* replaces the parser and `run` */
};

#define WORDS_ANY UINT32_MAX
#define CLI_WORDS(text, min, max, kind)                                                            \
    .arguments = (text), .words_min = (min), .words_max = (max), .words = (kind)
#define CLI_FLAGS(table) .flags = (table), .flags_count = ARRAY_SIZE(table)

struct cli_program {
    const char *name, *summary;
    const char *first_steps, *exit_codes;      /* These begin and end the overview, if any. */
    const struct cli_command *const *commands; /* The list ends with NULL. */
    const struct cli_flag *common; /* Clients take all of these, and other commands the first. */
    uint32_t common_count;
    int name_width; /* the width of the overview's first column */
};

/* Returns the command that `first` names, alone or with `second`, or NULL. */
const struct cli_command *cli_command_find(const struct cli_program *p, const char *first,
                                           const char *second);

/* Returns whether `word` is the first of the two words of the command's name. */
bool cli_in_group(const struct cli_command *c, const char *word);

/* Returns the command's own flags, then the common ones, and then NULL. `c` may be NULL. */
const struct cli_flag *cli_flag_at(const struct cli_program *p, const struct cli_command *c,
                                   uint32_t i);

/* Returns the flag that takes a value and is written as "--name", "--name=5", "-n" or "-n5", or
 * NULL. *ret_value becomes the value within the word, or NULL if the next word is the value. */
const struct cli_flag *cli_flag_of(const struct cli_program *p, const struct cli_command *c,
                                   const char *word, const char **ret_value);

/* Appends the overview, or unless `word` is NULL, only the commands that begin with it. */
void cli_help_overview(const struct cli_program *p, const char *word, struct buf *out);
void cli_help_command(const struct cli_program *p, const struct cli_command *c, struct buf *out);

/* These append a manual page in roff. `help` is the text of --help-config, and is overwritten. */
void cli_man_program(const struct cli_program *p, struct buf *out);
void cli_man_settings(char *help, struct buf *out);

/* A command line up to the cursor. The caller sets the first four fields. */
struct cli_line {
    const struct cli_program *program;
    struct buf *out;
    void (*offer_own)(const struct cli_line *l, enum cli_word kind); /* from WORD_MEMBER on */
    void *ctx;
    const struct cli_command *command;    /* NULL until its name is complete */
    const char *dir, *config, *endpoints; /* the values of these flags, or NULL */
    const char *begun;                    /* the word at the cursor */
};

/* Appends the script for the shell words[0], or if more words follow, the completions of the last
 * one, as kv/config/completion.h describes. Returns false for an unknown shell. */
bool cli_complete(struct cli_line *l, char *const *words, uint32_t count);

/* Appends the candidate PREFIX + WORD if it continues the word at the cursor. */
void cli_offer(const struct cli_line *l, const char *prefix, const char *word, const char *help);

#endif
