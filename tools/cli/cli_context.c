/*
 * cli_context.c - the flags, output and messages that all commands share: see cli_internal.h.
 */
#include <errno.h>
#include <stdarg.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include "base/assert.h"
#include "base/diag.h"
#include "base/mem.h"
#include "base/text/shell.h"
#include "base/text/text_file.h"
#include "consensus/consensus.h"
#include "tools/cli/cli_internal.h"
#include "tools/cli/cluster/local_nodes.h"
#include "tools/cli/cluster/resolver.h"
#include "tools/cli/terminal.h"
#include "kv/config/config.h"
#include "net/address.h"

enum { OUT_FLUSH = 1024 * 1024, ERROR_MAX = 4096, JOINED_MAX = 512 };

static const char *const formats[] = {"simple", "json", "table", NULL};

const struct cli_flag cli_common_flags[] = {
    [COMMON_HELP] = {"help", 'h', FLAG_SWITCH, NULL, "show this help", NULL},
    [COMMON_ENDPOINTS] = {"endpoints", 0, FLAG_TEXT, "LIST", RESOLVER_ENDPOINTS_HELP, NULL},
    [COMMON_DIR] = RESOLVER_FLAG_DIR,
    [COMMON_USER] = {"user", 0, FLAG_TEXT, "NAME", CLI_USER_HELP, NULL},
    [COMMON_PASSWORD] = {"password", 0, FLAG_TEXT, "TEXT", CLI_PASSWORD_HELP, NULL},
    [COMMON_CACERT] = CLI_FLAG_CACERT,
    [COMMON_CERT] = CLI_FLAG_CERT,
    [COMMON_KEY] = CLI_FLAG_KEY,
    [COMMON_TIMEOUT] = {"timeout", 0, FLAG_DURATION, "TIME",
                        "timeout per request, with retries (default " HELP_NUMBER(
                            CLI_TIMEOUT_S) "s); a page of keys may take it twice",
                        NULL},
    [COMMON_COMMAND_TIMEOUT] = {"command-timeout", 0, FLAG_DURATION, "TIME",
                                "etcdctl's name for --timeout", NULL},
    [COMMON_DIAL_TIMEOUT] = {"dial-timeout", 0, FLAG_DURATION, "TIME",
                             "timeout of each attempt to connect", NULL},
    [COMMON_WRITE_OUT] = {"write-out", 'w', FLAG_CHOICE, "FORMAT",
                          "simple (default), json or table", formats},
};

uint64_t cli_now_ms(void)
{
    return uv_hrtime() / 1000000;
}

/* ---- Output ---- */

/* A message may quote a key or a name, which must not steer the terminal. */
static void escape_message(char text[ERROR_MAX])
{
    struct buf safe;
    if (text[0] != '\0' && isatty(STDERR_FILENO)) {
        buf_init(&safe, SIZE_MAX / 2);
        terminal_escape(&safe, bytes_str(text), TERMINAL_LINES);
        (void) snprintf(text, ERROR_MAX, "%.*s", (int) safe.size, (const char *) safe.data);
        buf_release(&safe);
    }
}

bool cli_fails_at_terminal(const struct cli *cli)
{
    return cli->command != NULL && isatty(STDERR_FILENO) &&
           (cli->command->client || strncmp(cli->command->name, "cluster ", 8) == 0);
}

int cli_fail(struct cli *cli, int code, const char *format, ...)
{
    char text[ERROR_MAX];
    char *cause = stpcpy(text, cli->written.text);
    va_list args;

    cli_flush(cli); /* what was printed comes first, also on a terminal */
    va_start(args, format);
    (void) vsnprintf(cause, sizeof text - strlen(text), format, args); /* a longer line is cut */
    va_end(args);
    if (cli->written.keys > 0 && code == CLI_UNREACHABLE) {
        code = CLI_TIMED_OUT;
    }
    escape_message(text);
    if (cli_fails_at_terminal(cli)) {
        char *rest = cli_format(cli, "synod %s: %s", cli->command->name, cli_aimed(cli, text));
        while (rest != NULL) {
            cli_note("%s", strsep(&rest, "\n"));
        }
    } else if (cli->command != NULL) {
        diag_fatal("synod %s: %s", cli->command->name, cli_aimed(cli, text));
    } else {
        diag_fatal("synod: %s", text);
    }
    return code;
}

int cli_fail_error(struct cli *cli, int code)
{
    if (cli->failure.code != OK) {
        return cli_fail(cli, code, "%s", error_line(&cli->failure).text);
    }
    return cli_fail(cli, code, "%.*s", (int) cli->error.size, (const char *) cli->error.data);
}

void cli_note(const char *format, ...)
{
    char text[ERROR_MAX];
    va_list args;

    va_start(args, format);
    (void) vsnprintf(text, sizeof text, format, args); /* a longer line is cut */
    va_end(args);
    escape_message(text);
    struct buf lines;
    buf_init(&lines, SIZE_MAX / 2);
    terminal_wrap(&lines, text, strchr(text, '\n') == NULL ? terminal_columns(STDERR_FILENO) : 0);
    (void) fwrite(lines.data, 1, lines.size, stderr);
    buf_release(&lines);
}

void cli_print_bytes(struct cli *cli, struct bytes data)
{
    ERR_IGNORE(buf_append_bytes(&cli->out, data)); /* the buffer has no limit */
    if (cli->out.size >= OUT_FLUSH) {
        cli_flush(cli);
    }
}

void cli_print(struct cli *cli, const char *format, ...)
{
    char text[ERROR_MAX];
    va_list args;

    va_start(args, format);
    int n = vsnprintf(text, sizeof text, format, args);
    va_end(args);
    ASSERT(n >= 0 && (size_t) n < sizeof text); /* what may be longer goes as bytes */
    cli_print_bytes(cli, bytes_of(text, (size_t) n));
}

void cli_print_name(struct cli *cli, struct bytes name)
{
    if (cli->columns > 0) {
        terminal_escape(&cli->out, name, TERMINAL_WORD);
    } else {
        cli_print_bytes(cli, name);
    }
}

void cli_prompt(const char *what)
{
    if (isatty(STDIN_FILENO)) {
        cli_note("Type %s.\nCtrl-D on an empty line ends the input, and Ctrl-C cancels.", what);
    }
}

const char *cli_getenv(const struct cli *cli, const char *name)
{
    return resolver_variable(cli->env->variables, name);
}

bool cli_flag_is_set(const struct cli *cli, const struct cli_args *args, const char *name)
{
    for (uint32_t i = 0; i < cli->command->flags_count; i++) {
        if (strcmp(cli->command->flags[i].name, name) == 0) {
            return args->values[i].set;
        }
    }
    return false;
}

void cli_flush(struct cli *cli)
{
    if (cli->columns > 0) {
        struct buf raw = cli->out;
        buf_init(&cli->out, raw.size_max);
        terminal_escape(&cli->out, buf_bytes(&raw), cli->json ? TERMINAL_JSON : TERMINAL_LINES);
        buf_release(&raw);
    }
    while (cli->out.size > 0 && !cli->out_failed) {
        ssize_t n = write(STDOUT_FILENO, cli->out.data, cli->out.size);
        if (n >= 0) {
            buf_consume(&cli->out, (size_t) n);
        } else if (errno != EINTR) {
            cli->out_failed = true;
            if (errno != EPIPE) { /* `synod get | head` is no accident */
                cli_note("synod: cannot write the output: %s", strerror(errno));
            }
        }
    }
    buf_clear(&cli->out);
}

const char *cli_join(struct cli *cli, const char *const *texts, size_t count, const char *between)
{
    const char *all = "";
    for (size_t i = 0; i < count && strlen(all) < JOINED_MAX; i++) {
        all = cli_format(cli, "%s%s%.*s", all, i == 0 ? "" : between, JOINED_MAX, texts[i]);
    }
    return all;
}

char *cli_address(struct cli *cli, const char *scheme, const struct config_address *a)
{
    return cli_format(cli, "%s%s", scheme, address_text(a->host, a->port).text);
}

const char *cli_engine_name(const char *typed)
{
    return strcmp(typed, "multi-paxos") == 0   ? "multipaxos"
           : strcmp(typed, "basic-paxos") == 0 ? "paxos"
                                               : typed;
}

int cli_check_engine(struct cli *cli, const char *name)
{
    if (engine_by_name(name) != NULL) {
        return CLI_OK;
    }
    /* All of this fits. */
    ERR_IGNORE(buf_printf(&cli->error, "there is no engine '%.60s'; choose one of", name));
    for (uint32_t i = 0; engine_at(i) != NULL; i++) {
        ERR_IGNORE(buf_printf(&cli->error, "%s %s", i == 0 ? "" : ",", engine_name(engine_at(i))));
    }
    return cli_fail_error(cli, CLI_USAGE);
}

int cli_read_stdin(size_t size_max, struct buf *ret_data)
{
    struct buf data;
    buf_init(&data, size_max + 1);
    if (!text_file_read_fd(STDIN_FILENO, size_max, &data)) {
        const int err = errno == EFBIG ? ERR_TOO_LARGE : ERR_IO;
        buf_release(&data);
        return err;
    }
    *ret_data = data;
    return OK;
}

struct tls_files cli_cert_files(struct cli *cli, const char *dir, const char *kind,
                                const char *name)
{
    return (struct tls_files) {.cert = cli_format(cli, "%s/%s%s.crt", dir, kind, name),
                               .key = cli_format(cli, "%s/%s%s.key", dir, kind, name),
                               .ca = cli_format(cli, "%s/ca.crt", dir)};
}

/* Whether `quoted`, which begins with a quote, repeats an argument and so is not advice. */
static bool is_users_text(const struct cli *cli, const char *quoted)
{
    for (uint32_t i = 0; i < cli->words_count; i++) {
        const char *word = cli->words[i];
        if (bytes_has_prefix(bytes_str(word), bytes_str(quoted + 1)) || strstr(word, quoted)) {
            return true;
        }
    }
    return false;
}

/* Returns the flags of cli->aim that `line` lacks, each after a space and quoted for a shell. */
static const char *aim_flags_beyond(struct cli *cli, const char *line)
{
    const char *flags = "";
    for (uint32_t i = 0; i < COMMON_COUNT; i++) {
        const char *flag = cli_format(cli, " --%s ", cli_common_flags[i].name);
        const char *value = cli->aim[i];
        if (value != NULL && strstr(line, flag) == NULL) {
            flags = cli_format(cli, "%s%s%s", flags, flag, shell_word(value).text);
        }
    }
    return flags;
}

const char *cli_aim_flags(struct cli *cli)
{
    return aim_flags_beyond(cli, "");
}

/* Returns the flags that a printed command lacks to reach this cluster, quoted for a shell. */
static const char *missing_flags(struct cli *cli, const char *line)
{
    char first[32] = "";
    char second[32] = "";
    (void) sscanf(line, "'synod %31s %31s", first, second); /* what is missing stays empty */
    const bool has_target = strstr(line, " --dir ") != NULL || strstr(line, " --data-dir ") != NULL;
    if (cli->command == NULL || has_target || is_users_text(cli, line)) {
        return "";
    }
    const struct cli_command *command = cli_command_find(cli->program, first, second);
    if (command != NULL && command->local != 0 && cli->command->client) {
        const char *dir = cli->aim[COMMON_DIR];
        dir = dir ? dir : local_nodes_owner(&cli->arena, cli->endpoints, cli->endpoints_count);
        return cli_format(cli, " --dir %s", shell_word(dir != NULL ? dir : "ITS_DIRECTORY").text);
    }
    if (command == NULL || !command->client || strstr(line, " --help") != NULL) {
        return "";
    }
    return aim_flags_beyond(cli, line);
}

const char *cli_aimed(struct cli *cli, const char *text)
{
    const char *done = "";
    const char *begin;
    const char *end;
    while ((begin = strstr(text, "'synod ")) != NULL && (end = strchr(begin + 1, '\'')) != NULL) {
        const char *flags = missing_flags(cli, cli_format(cli, "%.*s", (int) (end - begin), begin));
        done = cli_format(cli, "%s%.*s%s'", done, (int) (end - text), text, flags);
        text = end + 1;
    }
    return cli_format(cli, "%s%s", done, text);
}
