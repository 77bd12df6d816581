/*
 * cli_options.h - flags and arguments of a command, by getopt_long; all programs use
 * it.
 *
 * A command lists its flags in a table; the parser fills one value per row. A mistake of the user
 * gets one line that says what was meant.
 */
#ifndef SYNOD_KV_CONFIG_CLI_OPTIONS_H
#define SYNOD_KV_CONFIG_CLI_OPTIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"

enum { CLI_FLAGS_MAX = 32, CLI_PATHS_SIZE = 16384 };

enum cli_flag_kind {
    FLAG_SWITCH,   /* --prefix, or --prefix=true as in etcdctl */
    FLAG_TEXT,     /* --config FILE; with the argument FILE, DIR or PATH it may begin with ~/ */
    FLAG_NUMBER,   /* --rev N: an int64 that is not negative */
    FLAG_DURATION, /* --timeout 5s: milliseconds in `number`, above 0 */
    FLAG_CHOICE,   /* --order ascend: index into choices in `number` */
    FLAG_SIZE,     /* --value-size 4KiB: bytes in `number` */
    FLAG_SECONDS,  /* --ttl 5m: seconds in `number`, rounded up */
    FLAG_DELAY,    /* --warmup 0: as FLAG_DURATION, but it may be 0 */
};

/* A row of a text flag may add this to its kind. The command then fails unless the flag is given.
 */
enum { FLAG_REQUIRED = 0x40 };
#define FLAG_KIND(flag) ((enum cli_flag_kind)((flag)->kind & ~FLAG_REQUIRED))

/* The digits of a macro as a string, so that a help text and the code share one default:
 * "how many nodes (default " HELP_NUMBER(NODES_DEFAULT) ")". It does not work for an enumerator. */
#define HELP_NUMBER(macro) HELP_QUOTE(macro)
#define HELP_QUOTE(digits) #digits

struct cli_flag {
    const char *name;           /* without the dashes */
    char letter;                /* 0: none */
    uint8_t kind;               /* enum cli_flag_kind */
    const char *argument;       /* how the help calls it: "FILE" */
    const char *help;           /* one line */
    const char *const *choices; /* FLAG_CHOICE: NULL-terminated */
};

/* The rows of a client's three flags for TLS, named as in etcdctl. */
#define CLI_FLAG_CACERT                                                                            \
    {"cacert", 0, FLAG_TEXT, "FILE", "use TLS and trust this CA certificate ($SYNOD_CACERT)", NULL}
#define CLI_FLAG_CERT {"cert", 0, FLAG_TEXT, "FILE", "client certificate ($SYNOD_CERT)", NULL}
#define CLI_FLAG_KEY                                                                               \
    {"key", 0, FLAG_TEXT, "FILE", "private key of the client certificate ($SYNOD_KEY)", NULL}

struct cli_value {
    bool set;
    const char *text; /* borrowed from argv, the table of flags, or cli_args.paths */
    int64_t number;
    uint32_t words_before; /* how many words precede the flag's last occurrence */
    bool by_letter;        /* That occurrence is the short form. */
};

struct cli_args {
    struct cli_value values[CLI_FLAGS_MAX]; /* by row of the table */
    char **words;                           /* what is no flag, in order; borrowed from argv */
    uint32_t words_count;
    bool has_dashes;                      /* The line has a "--", perhaps at its end. */
    uint32_t literal_count;               /* how many of the words follow "--" */
    const struct cli_flag *autocorrected; /* a word before "--" resembles this flag; or NULL */
    size_t paths_size;
    char paths[CLI_PATHS_SIZE]; /* the paths in which ~ was replaced */
};

/*
 * Parses argv[1..argc-1]; argv is reordered. `who` begins the error line: "synod get". After "--"
 * everything is a word; so is a lone "-". Warnings about odd values go to stderr.
 * Errors: ERR_INVALID (`error` has one line).
 */
MUST_USE int cli_parse(const char *who, const struct cli_flag *flags, uint32_t flags_count,
                       int argc, char **argv, struct cli_args *ret_args, struct buf *error);

/* If the word begins with a typographic dash, as an editor puts for "--", returns what stands
 * between its dashes and a "=". Otherwise the result is empty. */
struct bytes cli_autocorrected_name(struct bytes word);

/* Replaces a ~ at the start of *path (which may be NULL) as kv/config/home_path.h describes. The
 * new path lives in `args`. cli_parse does this for flags. Errors: ERR_INVALID (as cli_parse). */
MUST_USE int cli_expand_path(const char *who, struct cli_args *args, const char **path,
                             struct buf *error);

/* The text of a flag, else that of a variable of the environment (NULL legal). NULL for "". */
const char *cli_text(const struct cli_value *flag, const char *variable);

/* Appends a line of help for each flag. Errors: ERR_LIMIT. */
MUST_USE int cli_describe(const struct cli_flag *flags, uint32_t count, struct buf *out);

/* Reads the value of a flag or argument of this kind, which is one with a number other than
 * FLAG_CHOICE. `what` names it in the warning or error: "synod get: --limit".
 * Errors: ERR_INVALID (`error` gets one line). */
MUST_USE int cli_parse_value(const char *what, enum cli_flag_kind kind, const char *text,
                             int64_t *ret_number, struct buf *error);

/* Reads an id: decimal digits that fit into an int64, and nothing else. Errors: ERR_INVALID. */
MUST_USE int cli_parse_number(const char *text, int64_t *ret_number);

#endif
