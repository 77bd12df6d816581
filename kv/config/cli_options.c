/*
 * cli_options.c - see cli_options.h.
 */
#include "kv/config/cli_options.h"

#include <getopt.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/text/parse.h"
#include "base/text/suggest.h"
#include "base/text/text.h"
#include "kv/config/home_path.h"

enum {
    HELP_COLUMN = 19,
    LONG_BASE = 256, /* getopt's value of row i is LONG_BASE + i, beyond every letter */
};

#define DURATION_MAX_MS UINT64_C(1000000000000)

/* ---- Values ---- */

int cli_parse_number(const char *text, int64_t *ret_number)
{
    uint64_t number;
    if (parse_digits(bytes_str(text), &number) != OK || number > INT64_MAX) {
        return ERR_INVALID;
    }
    *ret_number = (int64_t) number;
    return OK;
}

/* Sets `cause` as the parsers of base/text/parse.h do. */
static bool read_number(enum cli_flag_kind kind, struct bytes text, uint64_t *number,
                        const char **cause)
{
    const struct duration_format milliseconds = {1000000, 1000, PARSE_DOWN};
    if (kind == FLAG_SIZE) {
        return parse_size(text, number, cause) == OK;
    }
    if (kind == FLAG_NUMBER) {
        return parse_count(text, number, cause) == OK;
    }
    if (kind == FLAG_SECONDS && parse_count(text, number, cause) == OK) {
        return *number > 0; /* more seconds than a duration can hold are for the server to judge */
    }
    if (parse_duration(text, milliseconds, number, cause) != OK || *number > DURATION_MAX_MS) {
        return false;
    }
    *number = kind == FLAG_SECONDS ? (*number + 999) / 1000 : *number;
    return *number > 0 || kind == FLAG_DELAY;
}

int cli_parse_value(const char *what, enum cli_flag_kind kind, const char *text,
                    int64_t *ret_number, struct buf *error)
{
    uint64_t number = 0;
    const char *cause;
    if (!read_number(kind, bytes_str(text), &number, &cause) || number > INT64_MAX) {
        const char *wanted = kind == FLAG_NUMBER ? "expected a non-negative number"
                             : kind == FLAG_SIZE ? "expected a size, like 256 or 4KiB"
                                                 : "expected a duration, like 5s, 250ms or 2m";
        return TEXT_FAIL(error, ERR_INVALID, "%s %.60s: %s%s%s", what, text, wanted,
                         cause[0] == '\0' ? "" : "; ", cause);
    }
    if (cause[0] != '\0') {
        (void) fprintf(stderr, "%s %.60s: warning: this is read as seconds with decimals; %s\n",
                       what, text, cause);
    }
    *ret_number = (int64_t) number;
    return OK;
}

int cli_expand_path(const char *who, struct cli_args *args, const char **path, struct buf *error)
{
    char *room = args->paths + args->paths_size;
    const char *remark = "";
    if (*path != NULL &&
        home_path_expand(path, room, CLI_PATHS_SIZE - args->paths_size, &remark) != OK) {
        return TEXT_FAIL(error, ERR_INVALID, "%s: %.200s: %s", who, *path, remark);
    }
    if (remark[0] != '\0') {
        (void) fprintf(stderr, "%s: warning: %.200s: %s\n", who, *path, remark);
    }
    args->paths_size += *path == room ? strlen(room) + 1 : 0;
    return OK;
}

/* ---- Parsing ---- */

/* What getopt_long needs, made from the table. */
struct getopt_tables {
    struct option options[CLI_FLAGS_MAX + 1];
    char letters[2 * CLI_FLAGS_MAX + 2];
};

static void make_tables(const struct cli_flag *flags, uint32_t count, struct getopt_tables *t)
{
    size_t n = 0;
    memset(t, 0, sizeof *t);
    t->letters[n++] = ':'; /* a missing argument is told apart */
    for (uint32_t i = 0; i < count; i++) {
        const int has_arg =
            FLAG_KIND(&flags[i]) == FLAG_SWITCH ? optional_argument : required_argument;
        t->options[i] = (struct option) {flags[i].name, has_arg, NULL, LONG_BASE + (int) i};
        if (flags[i].letter != 0) {
            t->letters[n++] = flags[i].letter;
            if (FLAG_KIND(&flags[i]) != FLAG_SWITCH) {
                t->letters[n++] = ':';
            }
        }
    }
}

/* Row of what getopt returned. */
static const struct cli_flag *find_flag(const struct cli_flag *flags, uint32_t count, int value)
{
    for (uint32_t i = 0; i < count; i++) {
        if (value == LONG_BASE + (int) i || (value != 0 && value == flags[i].letter)) {
            return &flags[i];
        }
    }
    return NULL;
}

static int __attribute__((format(printf, 3, 4)))
fail(struct buf *error, const char *who, const char *format, ...)
{
    char text[512];
    va_list args;
    va_start(args, format);
    (void) vsnprintf(text, sizeof text, format, args); /* a longer one is cut */
    va_end(args);
    ERR_IGNORE(buf_printf(error, "%s: %s see '%s --help'", who, text, who)); /* only a text */
    return ERR_INVALID;
}

#define DASH_ADVICE "put -- before an argument that starts with a dash, and all flags before the --"

/* What `put` has taken for a flag may have been meant as its value, unless it has another. This
 * parses the line again, so the caller cannot go on with getopt. */
static bool lacks_value(const char *who, const struct getopt_tables *t, int argc, char **argv)
{
    if (strcmp(who, "synod put") != 0) {
        return false;
    }
    const int failed = optopt;
    int wanted = 2;
    int row = 0;
    optind = 0;
    for (int value; (value = getopt_long(argc, argv, t->letters, t->options, &row)) != -1;) {
        const char *name = value >= LONG_BASE ? t->options[row].name : "";
        if (strcmp(name, "value") == 0 || strcmp(name, "ignore-value") == 0) {
            wanted = 1;
        }
    }
    optopt = failed;
    return argc - optind < wanted;
}

/* Returns advice for a flag that people know from other programs, or NULL. */
static const char *habit_advice(const char *who, const struct cli_flag *flags, uint32_t count,
                                const char *name)
{
    const struct cli_flag *w = find_flag(flags, count, 'w');
    const bool formats = w != NULL && strcmp(w->name, "write-out") == 0;
    if ((name[1] >= '0' && name[1] <= '9') || strncmp(name, "---", 3) == 0) {
        return DASH_ADVICE;
    }
    if (formats && (strcmp(name, "--json") == 0 || strcmp(name, "--format") == 0 ||
                    strcmp(name, "--output") == 0 || strcmp(name, "-o") == 0)) {
        return strcmp(who, "synod export") == 0 ? "it prints JSON; to write a file, use > FILE"
                                                : "for JSON, give -w json";
    }
    for (uint32_t i = 0; i < count && strcmp(name, "--node") == 0; i++) {
        if (strcmp(flags[i].name, "endpoints") == 0) {
            return "to ask one node, give its name or address with --endpoints";
        }
    }
    if (formats && strcmp(name, "--hex") == 0) {
        return "-w json shows bytes in base64, and 'synod get --raw' prints them as they are";
    }
    if (strcmp(who, "synod txn") == 0 &&
        (strcmp(name, "-i") == 0 || strcmp(name, "--interactive") == 0)) {
        return "leave it out: at a terminal, txn always asks for its input";
    }
    return NULL;
}

/* `?` or `:` of getopt_long: says what is wrong with the word it stands at. */
static int bad_flag(const char *who, const struct cli_flag *flags, uint32_t count, int returned,
                    const char *word, bool may_be_value, struct buf *error)
{
    const char *value = may_be_value ? " " DASH_ADVICE ";" : "";
    const struct cli_flag *flag = find_flag(flags, count, optopt);
    const char *names[CLI_FLAGS_MAX];
    char name[64] = {'-', (char) optopt};
    if (flag != NULL && returned == ':') {
        return fail(error, who, "--%s needs a value: --%s %s;%s", flag->name, flag->name,
                    flag->argument, value);
    }
    if (optopt == 0) { /* a longer word is cut and then resembles nothing */
        (void) snprintf(name, sizeof name, "%.*s", (int) strcspn(word, "= \n"), word);
    }
    const char *advice = habit_advice(who, flags, count, name);
    if (advice != NULL) {
        return fail(error, who, "unknown flag %s; %s;%s", name, advice,
                    strcmp(advice, DASH_ADVICE) == 0 ? "" : value);
    }
    for (uint32_t i = 0; i < count; i++) {
        names[i] = flags[i].name;
    }
    const char *meant = suggest(name + strspn(name, "-"), names, count);
    return meant == NULL
               ? fail(error, who, "unknown flag %s;%s", name, value)
               : fail(error, who, "unknown flag %s; did you mean --%s?%s", name, meant, value);
}

static int bad_value(const char *who, const struct cli_flag *flag, const char *text,
                     const char *wanted, struct buf *error)
{
    return fail(error, who, "--%s %.60s: %s;", flag->name, text, wanted);
}

static int set_choice(const char *who, const struct cli_flag *flag, const char *text,
                      struct cli_value *value, struct buf *error)
{
    char wanted[160] = "one of";
    size_t size = strlen(wanted);
    for (uint32_t i = 0; flag->choices[i] != NULL; i++) {
        if (strcasecmp(flag->choices[i], text) == 0) {
            value->number = i;
            value->text = flag->choices[i];
            return OK;
        }
        int n = snprintf(wanted + size, sizeof wanted - size, "%s %s", i == 0 ? "" : ",",
                         flag->choices[i]);
        size += n > 0 && (size_t) n < sizeof wanted - size ? (size_t) n : 0;
    }
    return bad_value(who, flag, text, wanted, error);
}

static int set_value(const char *who, const struct cli_flag *flag, const char *text,
                     struct cli_value *value, struct buf *error)
{
    char what[128];
    value->set = true;
    value->text = FLAG_KIND(flag) == FLAG_SWITCH ? NULL : text;
    switch (FLAG_KIND(flag)) {
    case FLAG_SWITCH:
        return text == NULL || parse_bool(bytes_str(text), &value->set) == OK
                   ? OK
                   : fail(error, who, "--%s takes no value other than true or false;", flag->name);
    case FLAG_TEXT:
        return OK;
    case FLAG_CHOICE:
        return set_choice(who, flag, text, value, error);
    default:
        (void) snprintf(what, sizeof what, "%s: --%s", who, flag->name); /* names are short */
        return cli_parse_value(what, FLAG_KIND(flag), text, &value->number, error) == OK
                   ? OK
                   : TEXT_FAIL(error, ERR_INVALID, "; see '%s --help'", who);
    }
}

/* The last value of a flag wins. The note shows neither, because they may be secrets. A second
 * --timeout is how people override that of an alias or a script, so it gets no note. */
static void note_repetition(const char *who, const struct cli_flag *flag, const char *earlier,
                            const char *text)
{
    if (earlier == NULL || strcmp(earlier, text) == 0 || strcmp(flag->name, "timeout") == 0) {
        return;
    }
    if (FLAG_KIND(flag) == FLAG_CHOICE && strcasecmp(earlier, text) == 0) {
        return;
    }
    const char *advice = "";
    if (strcmp(flag->argument, "LIST") == 0) {
        advice = "; to give several, separate them with commas";
    } else if (strcmp(flag->name, "data-dir") == 0) {
        advice = bytes_has_prefix(bytes_str(who), bytes_str("synod repair "))
                     ? "; give the directories of the other survivors as plain arguments"
                     : "; run the command once for each directory";
    }
    (void) fprintf(stderr, "%s: note: --%s is repeated, and only the last value counts%s\n", who,
                   flag->name, advice);
}

static bool takes_path(const struct cli_flag *flag)
{
    return FLAG_KIND(flag) == FLAG_TEXT &&
           (strcmp(flag->argument, "FILE") == 0 || strcmp(flag->argument, "DIR") == 0 ||
            strcmp(flag->argument, "PATH") == 0);
}

struct bytes cli_autocorrected_name(struct bytes word)
{
    static const char *const dashes[] = {"\u2010", "\u2011", "\u2012", "\u2013",
                                         "\u2014", "\u2212", "-"};
    struct bytes name = word;
    for (size_t i = 0; i < ARRAY_SIZE(dashes);) {
        bool found = bytes_has_prefix(name, bytes_str(dashes[i]));
        name = bytes_after(name, found ? strlen(dashes[i]) : 0);
        i = found ? 0 : i + 1;
    }
    size_t size = 0;
    while (size < name.size && name.data[size] != '=') {
        size++;
    }
    return bytes_of(name.data, name.size < word.size && word.data[0] != '-' ? size : 0);
}

static void find_dashes(int argc, char *const *argv, struct cli_args *args)
{
    for (int i = 1; i < argc && !args->has_dashes; i++) {
        if (strcmp(argv[i], "--") == 0) {
            args->has_dashes = true;
            args->literal_count = (uint32_t) (argc - i - 1);
        }
    }
}

/* This takes a flag's letter and any beginning of its name. */
static const struct cli_flag *find_autocorrected(const struct cli_flag *flags, uint32_t count,
                                                 const char *word)
{
    const struct bytes name = cli_autocorrected_name(bytes_str(word));
    for (uint32_t i = 0; i < count && name.size > 0; i++) {
        if (bytes_has_prefix(bytes_str(flags[i].name), name) ||
            (name.size == 1 && (char) name.data[0] == flags[i].letter)) {
            return &flags[i];
        }
    }
    return NULL;
}

/* Records where the flags stand among the words, before the parse reorders them. */
static void find_places(const struct cli_flag *flags, uint32_t count, const struct getopt_tables *t,
                        int argc, char **argv, struct cli_args *args)
{
    enum { WORD = 1 }; /* With a leading '-' in its letters, getopt returns this for each word. */
    char letters[1 + sizeof t->letters] = "-";
    uint32_t words = 0;
    memcpy(letters + 1, t->letters, sizeof t->letters);
    optind = 0;
    for (int value; (value = getopt_long(argc, argv, letters, t->options, NULL)) != -1;) {
        const struct cli_flag *flag = find_flag(flags, count, value);
        if (flag != NULL) {
            args->values[flag - flags].words_before = words;
            args->values[flag - flags].by_letter = value < LONG_BASE;
        } else if (value != WORD) {
            return; /* The parse reports the mistake. */
        } else {
            words++;
        }
    }
}

int cli_parse(const char *who, const struct cli_flag *flags, uint32_t flags_count, int argc,
              char **argv, struct cli_args *ret_args, struct buf *error)
{
    struct getopt_tables tables;
    struct cli_args args = {0};
    find_dashes(argc, argv, &args);
    ASSERT(flags_count <= CLI_FLAGS_MAX);
    make_tables(flags, flags_count, &tables);
    opterr = 0;
    find_places(flags, flags_count, &tables, argc, argv, &args);
    optind = 0; /* glibc: forget an earlier parse */
    for (;;) {
        int at = optind == 0 ? 1 : optind;
        int value = getopt_long(argc, argv, tables.letters, tables.options, NULL);
        if (value == -1) {
            break;
        }
        if (value == '?' || value == ':') {
            /* The word getopt stopped at: it has been stepped over, but for a group of letters. */
            const char *word = argv[optind > at ? optind - 1 : at];

            return bad_flag(who, flags, flags_count, value, word,
                            lacks_value(who, &tables, argc, argv), error);
        }
        const struct cli_flag *flag = find_flag(flags, flags_count, value);
        ASSERT(flag != NULL);
        const bool one_word = optarg != argv[optind - 1]; /* -wide is read as -w ide. */
        const char *typed = argv[optind - (one_word ? 1 : 2)];
        if (value >= LONG_BASE && strcspn(typed + 2, "=") != strlen(flag->name)) {
            optopt =
                0; /* getopt_long takes abbreviations, whose meaning a new flag could change. */
            return bad_flag(who, flags, flags_count, '?', typed,
                            lacks_value(who, &tables, argc, argv), error);
        }
        note_repetition(who, flag, args.values[flag - flags].text, optarg);
        int err = set_value(who, flag, optarg, &args.values[flag - flags], error);
        if (err != OK && one_word && lacks_value(who, &tables, argc, argv)) {
            return TEXT_FAIL(error, err, "; " DASH_ADVICE);
        }
        if (err != OK) {
            return err;
        }
    }
    args.words = argv + optind;
    args.words_count = (uint32_t) (argc - optind);
    for (uint32_t i = 0; i + args.literal_count < args.words_count && !args.autocorrected; i++) {
        args.autocorrected = find_autocorrected(flags, flags_count, args.words[i]);
    }
    *ret_args = args;
    int err = OK;
    for (uint32_t i = 0; i < flags_count && err == OK; i++) {
        if (takes_path(&flags[i])) {
            err = cli_expand_path(who, ret_args, &ret_args->values[i].text, error);
        }
    }
    return err;
}

const char *cli_text(const struct cli_value *flag, const char *variable)
{
    const char *text = flag->set ? flag->text : variable;
    return text == NULL || text[0] == '\0' ? NULL : text;
}

int cli_describe(const struct cli_flag *flags, uint32_t count, struct buf *out)
{
    int err = OK;
    for (uint32_t i = 0; i < count && err == OK; i++) {
        const struct cli_flag *f = &flags[i];
        const char *argument = f->argument == NULL ? "" : f->argument;
        const char letter[] = {'-', f->letter, ',', ' ', '\0'};
        int width = HELP_COLUMN - (int) strlen(f->name);
        err = buf_printf(out, "  %s--%s %-*s %s%s\n", f->letter == 0 ? "    " : letter, f->name,
                         width, argument, f->help, f->kind & FLAG_REQUIRED ? " (required)" : "");
    }
    return err;
}
