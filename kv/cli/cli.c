/*
 * cli.c - finds the command, parses its flags, runs it, writes what it printed: see cli.h.
 */
#include "kv/cli/cli.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>
#include <uv.h>

#include "base/assert.h"
#include "base/diag.h"
#include "base/mem.h"
#include "base/text/suggest.h"
#include "consensus/consensus.h"
#include "kv/cli/archive/cli_archive.h"
#include "kv/cli/cli_internal.h"
#include "kv/cli/cluster/local_nodes.h"
#include "kv/cli/cluster/cluster.h"
#include "kv/cli/terminal.h"
#include "kv/config/config.h"
#include "net/address.h"

enum {
    READ_STEP = 64 * 1024,
    OUT_FLUSH = 1024 * 1024,
    ERROR_MAX = 4096,
    JOINED_MAX = 512,
};

#define ARENA_LIMIT ((size_t) 2 * 1024 * 1024 * 1024)

static const struct cli_command *const commands[] = {
    &cli_put,
    &cli_get,
    &cli_del,
    &cli_revert,
    &cli_txn,
    &cli_watch,
    &cli_export,
    &cli_import,
    &cli_compact,
    &cli_lease_grant,
    &cli_lease_revoke,
    &cli_lease_ttl,
    &cli_lease_list,
    &cli_lease_keep_alive,
    &cli_lock,
    &cli_elect,
    &cli_cluster_up,
    &cli_cluster_down,
    &cli_cluster_status,
    &cli_cluster_start,
    &cli_cluster_stop,
    &cli_cluster_restart,
    &cli_cluster_logs,
    &cli_cluster_init,
    &cli_cluster_engine,
    &cli_cluster_renew,
    &cli_cluster_format,
    &cli_serve,
    &cli_etcd,
    &cli_cert,
    &cli_status,
    &cli_why,
    &cli_top,
    &cli_alarm_list,
    &cli_alarm_disarm,
    &cli_hash,
    &cli_defrag,
    &cli_release,
    &cli_snapshot_save,
    &cli_snapshot_status,
    &cli_snapshot_restore,
    &cli_archive_run,
    &cli_archive_list,
    &cli_archive_check,
    &cli_migrate,
    &cli_inspect,
    &cli_check,
    &cli_dump_log,
    &cli_dump_state,
    &cli_dump_leveldb,
    &cli_repair_plan,
    &cli_repair_apply,
    &cli_cluster_partition,
    &cli_cluster_isolate,
    &cli_cluster_cut,
    &cli_cluster_slow,
    &cli_cluster_pause,
    &cli_cluster_heal,
    &cli_member_list,
    &cli_member_add,
    &cli_member_remove,
    &cli_member_replace,
    &cli_member_promote,
    &cli_member_update,
    &cli_member_lead,
    &cli_members,
    &cli_user_add,
    &cli_user_passwd,
    &cli_user_delete,
    &cli_user_get,
    &cli_user_list,
    &cli_user_grant_role,
    &cli_user_revoke_role,
    &cli_role_add,
    &cli_role_delete,
    &cli_role_get,
    &cli_role_list,
    &cli_role_grant_permission,
    &cli_role_revoke_permission,
    &cli_auth_enable,
    &cli_auth_disable,
    &cli_auth_status,
    &cli_help,
    &cli_version,
    &cli_completion,
};

const struct cli_command *cli_command_at(uint32_t i)
{
    return i < ARRAY_SIZE(commands) ? commands[i] : NULL;
}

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

int cli_fail(struct cli *cli, int code, const char *format, ...)
{
    char text[ERROR_MAX];
    va_list args;

    cli_flush(cli); /* what was printed comes first, also on a terminal */
    va_start(args, format);
    (void) vsnprintf(text, sizeof text, format, args); /* a longer line is cut */
    va_end(args);
    escape_message(text);
    if (cli->command != NULL) {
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
    (void) fprintf(stderr, "%s\n", text);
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
    const size_t size = strlen(name);
    for (char *const *v = cli->env->variables; v != NULL && *v != NULL; v++) {
        if (strncmp(*v, name, size) == 0 && (*v)[size] == '=' && (*v)[size + 1] != '\0') {
            return *v + size + 1;
        }
    }
    return NULL;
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

char *cli_format(struct cli *cli, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    int n = vsnprintf(NULL, 0, format, args);
    va_end(args);
    ASSERT(n >= 0);
    char *text = arena_alloc(&cli->arena, (size_t) n + 1);
    va_start(args, format);
    (void) vsnprintf(text, (size_t) n + 1, format, args); /* it fits */
    va_end(args);
    return text;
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
    buf_init(&data, size_max + READ_STEP);
    for (;;) {
        if (data.size > size_max || buf_reserve(&data, READ_STEP) != OK) {
            buf_release(&data);
            return ERR_TOO_LARGE;
        }
        ssize_t n = read(STDIN_FILENO, data.data + data.size, READ_STEP);
        if (n == 0) {
            *ret_data = data;
            return OK;
        }
        if (n > 0) {
            buf_advance(&data, (size_t) n);
        } else if (errno != EINTR) {
            buf_release(&data);
            return ERR_IO;
        }
    }
}

/* ---- Which command ---- */

bool cli_in_group(const struct cli_command *c, const char *word)
{
    return strncmp(c->name, word, strlen(word)) == 0 && c->name[strlen(word)] == ' ';
}

const struct cli_command *cli_command_find(const char *first, const char *second)
{
    for (size_t i = 0; i < ARRAY_SIZE(commands); i++) {
        const struct cli_command *c = commands[i];
        if (strcmp(c->name, first) == 0 ||
            (cli_in_group(c, first) && strcmp(c->name + strlen(first) + 1, second) == 0)) {
            return c;
        }
    }
    return NULL;
}

static bool is_group(const char *word)
{
    for (size_t i = 0; i < ARRAY_SIZE(commands); i++) {
        if (cli_in_group(commands[i], word)) {
            return true;
        }
    }
    return false;
}

static bool is_flag_of_a_command(const char *word)
{
    const struct bytes name = bytes_of(word, strcspn(word, "="));
    const struct cli_flag *f;
    for (size_t i = 0; i < ARRAY_SIZE(commands) && name.size > 1; i++) {
        for (uint32_t k = 0; (f = cli_flag_at(commands[i], k)) != NULL; k++) {
            if (word[1] == f->letter ||
                (word[1] == '-' && bytes_equal(bytes_after(name, 2), bytes_str(f->name)))) {
                return true;
            }
        }
    }
    return false;
}

static int unknown_command(struct cli *cli, int argc, char **argv)
{
    const char *names[ARRAY_SIZE(commands)];
    uint32_t count = 0;
    bool group = is_group(argv[1]);
    char word[64];
    if (argv[1][0] == '-' && !is_flag_of_a_command(argv[1])) {
        return cli_fail(cli, CLI_USAGE, "unknown flag %s; see 'synod help'", argv[1]);
    }
    if (argv[1][0] == '-') {
        return cli_fail(cli, CLI_USAGE, "put %s after the command; see 'synod help'", argv[1]);
    }
    /* A longer word is cut and then resembles nothing. */
    (void) snprintf(word, sizeof word, "%s%s%s", argv[1], group && argc > 2 ? " " : "",
                    group && argc > 2 ? argv[2] : "");
    for (uint32_t i = 0; cli_command_at(i) != NULL; i++) {
        names[count++] = cli_command_at(i)->name;
    }
    if (group && (argc == 2 || argv[2][0] == '-')) {
        return cli_fail(cli, CLI_USAGE, "'%s' needs a subcommand; see 'synod help %s'", argv[1],
                        argv[1]);
    }
    const char *meant = suggest(word, names, count);
    for (uint32_t i = 0; i < count; i++) {
        const char *space = strchr(names[i], ' ');
        if (space != NULL && strcmp(space + 1, word) == 0) {
            meant = names[i]; /* its first word is missing */
        }
    }
    static const char *const synonyms[][2] = {
        {"lease timetolive", "lease ttl"},
        {"backup", "snapshot save"},
        {"endpoint", "status"},
        {"health", "status"},
        {"set", "put"},
        {"delete", "del"},
        {"rm", "del"},
        {"list", "get --prefix"},
        {"ls", "get --prefix"},
        {"move-leader", "member lead"},
        {"compare", "synod-sim compare"},
        {"run", "synod-sim run"},
        {"sweep", "synod-sim sweep"},
        {"play", "synod-sim play"},
        {"explore", "synod-sim explore"},
        {"bench", "synod-bench"},
        {"load", "import"},
        {"cluster kill", "cluster stop --kill"},
        {"cluster crash", "cluster stop --kill"},
        {"cluster resume", "cluster heal"},
        {"cluster unpause", "cluster heal"},
        {"cluster delay", "cluster slow"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(synonyms); i++) {
        meant = strcmp(word, synonyms[i][0]) == 0 ? synonyms[i][1] : meant;
    }
    if (meant != NULL) {
        return cli_fail(cli, CLI_USAGE, "unknown command '%s'; did you mean '%s'? see 'synod help'",
                        word, meant);
    }
    return cli_fail(cli, CLI_USAGE, "unknown command '%s'; see 'synod help'", word);
}

/* Common flags may also stand before the command, as etcdctl's users write them: here they are
 * moved behind it. Returns an argv from the arena, or the same one. */
static char **command_first(struct cli *cli, int argc, char **argv)
{
    int flags = 0;
    char **moved;
    while (1 + flags < argc && argv[1 + flags][0] == '-') {
        if (cli_flag_of(NULL, argv[1 + flags]) == NULL) {
            return argv;
        }
        flags += cli_flag_has_value(argv[1 + flags]) ? 1 : 2;
    }
    if (flags == 0 || 1 + flags >= argc) {
        return argv;
    }
    int words = is_group(argv[1 + flags]) && 2 + flags < argc ? 2 : 1;
    moved = arena_alloc(&cli->arena, ((size_t) argc + 1) * sizeof *moved);
    memcpy(moved, argv, ((size_t) argc + 1) * sizeof *moved);
    memcpy(moved + 1, argv + 1 + flags, (size_t) words * sizeof *moved);
    memcpy(moved + 1 + words, argv + 1, (size_t) flags * sizeof *moved);
    return moved;
}

/* ---- Running ---- */

/* The user has named no endpoint, so cli->endpoints holds the default one. */
static void use_default(struct cli *cli)
{
    if (cli_getenv(cli, "ETCDCTL_ENDPOINTS") != NULL) {
        cli_note("synod %s: note: ETCDCTL_ENDPOINTS is ignored, so this goes to " ENDPOINT_DEFAULT
                 "; set SYNOD_ENDPOINTS, or give --endpoints",
                 cli->command->name);
    }
    const char *dir = cli_getenv(cli, CLUSTER_DIR_VARIABLE);
    if (dir != NULL && !local_nodes_list_default(cli, dir)) {
        cli_note("synod %s: note: this goes to " ENDPOINT_DEFAULT ", not to the cluster in "
                 "$" CLUSTER_DIR_VARIABLE "; set SYNOD_ENDPOINTS, or give --endpoints",
                 cli->command->name);
    }
    /* For defrag, the endpoints are the nodes to work on, and not just ways into the cluster. */
    if (cli->command != &cli_defrag) {
        (void) local_nodes_add(cli);
    }
}

static int take_common(struct cli *cli, const struct cli_value *common)
{
    const char *endpoints = ENDPOINT_DEFAULT;
    const struct cli_value none = {0};
    bool client = cli->command->client; /* `cluster` has no such flags, but is a client, too */
    cli->tls.ca = cli_text(client ? &common[COMMON_CACERT] : &none, cli->env->tls.ca);
    cli->tls.cert = cli_text(client ? &common[COMMON_CERT] : &none, cli->env->tls.cert);
    cli->tls.key = cli_text(client ? &common[COMMON_KEY] : &none, cli->env->tls.key);
    if (!client) {
        return CLI_OK;
    }
    if (common[COMMON_ENDPOINTS].set) {
        endpoints = common[COMMON_ENDPOINTS].text;
    } else if (cli->env->endpoints != NULL && cli->env->endpoints[0] != '\0') {
        endpoints = cli->env->endpoints;
    }
    cli->endpoints_given = strcmp(endpoints, ENDPOINT_DEFAULT) != 0;
    cli->timeout_ms = CLI_TIMEOUT_S * 1000;
    cli->patience_ms = CLI_LONG_TIMEOUT_MINUTES * 60 * 1000;
    const struct cli_value *timeout =
        &common[common[COMMON_TIMEOUT].set ? COMMON_TIMEOUT : COMMON_COMMAND_TIMEOUT];
    if (timeout->set) {
        cli->timeout_ms = (uint64_t) timeout->number;
        cli->patience_ms = cli->timeout_ms;
    }
    cli->dial_timeout_ms = (uint64_t) common[COMMON_DIAL_TIMEOUT].number;
    cli->table = common[COMMON_WRITE_OUT].number == 2;
    cli->json = common[COMMON_WRITE_OUT].set && common[COMMON_WRITE_OUT].number == 1;
    if (cli_login_read((struct cli_login_texts){common[COMMON_USER].text,
                                                common[COMMON_PASSWORD].text},
                       (struct cli_login_texts){cli->env->user, cli->env->password}, &cli->login,
                       &cli->error) != OK) {
        return cli_fail_error(cli, CLI_USAGE);
    }
    for (uint32_t i = COMMON_ENDPOINTS; i <= COMMON_KEY; i++) {
        cli->aim[i] = common[i].text;
    }
    cli->aim[COMMON_USER] = common[COMMON_USER].set ? cli->login.user : NULL;
    cli->aim[COMMON_PASSWORD] = NULL;
    int err = endpoints_split(arena_strdup(&cli->arena, endpoints), cli->endpoints,
                              &cli->endpoints_count, &cli->error);
    if (err == OK && cli_text(&common[COMMON_ENDPOINTS], cli->env->endpoints) == NULL) {
        use_default(cli);
    }
    return err == OK ? CLI_OK : cli_fail_error(cli, CLI_USAGE);
}

static int check_words(struct cli *cli, const struct cli_args *args)
{
    const struct cli_command *c = cli->command;
    for (uint32_t i = 0; i < c->flags_count; i++) {
        const struct cli_flag *f = &c->flags[i];
        const char *mark = strstr(f->help, " (required)");
        if (mark != NULL && cli_text(&args->values[i], NULL) == NULL) {
            return cli_fail(cli, CLI_USAGE, "--%s %s is required: %.*s", f->name, f->argument,
                            (int) (mark - f->help), f->help);
        }
    }
    if (args->autocorrected != NULL) {
        const char *text = cli_format(cli,
                                      "an argument looks like --%s, but has a typographic dash; "
                                      "type two hyphens, or put -- before it if it is not a flag",
                                      args->autocorrected->name);
        /* As the end of a range, it would delete or open up nearly all later keys. */
        if (c == &cli_del || c == &cli_revert || c == &cli_role_grant_permission) {
            return cli_fail(cli, CLI_USAGE, "%s", text);
        }
        cli_note("synod %s: warning: %s", c->name, text);
    }
    uint32_t min = 0;
    uint32_t max = 0;
    for (const char *at = c->arguments; *at != '\0' && *at != '-'; at += strspn(at, " ")) {
        min += min == max && *at != '['; /* all behind an optional word are optional */
        max++;
        at += strcspn(at, " ");
    }
    if (args->words_count < min) {
        const bool reads = c == &cli_get || c == &cli_watch;
        return cli_fail(cli, CLI_USAGE,
                        "an argument is missing: synod %s %s; %ssee 'synod %s --help'", c->name,
                        c->arguments, reads ? "for all keys, give --prefix \"\"; " : "", c->name);
    }
    if (args->words_count > max && strstr(c->arguments, "...") == NULL) {
        return cli_fail(cli, CLI_USAGE,
                        "unexpected argument '%.60s': synod %s%s%s; see 'synod %s --help'",
                        args->words[max], c->name, c->arguments[0] != '\0' ? " " : "", c->arguments,
                        c->name);
    }
    return CLI_OK;
}

/* Replaces a ~ in the paths that no flag has given: arguments, and variables of the environment. */
static int expand_paths(struct cli *cli, const char *who, struct cli_args *args)
{
    const struct cli_command *c = cli->command;
    const char **files[] = {&cli->tls.ca, &cli->tls.cert, &cli->tls.key};
    bool paths = strstr(c->arguments, "FILE") != NULL || strstr(c->arguments, "DIR") != NULL;
    int err = OK;
    for (uint32_t i = 0; paths && i < args->words_count && err == OK; i++) {
        err = cli_expand_path(who, args, (const char **) (void *) &args->words[i], &cli->error);
    }
    for (uint32_t i = 0; i < ARRAY_SIZE(files) && err == OK; i++) {
        bool flag = c->client && args->values[c->flags_count + COMMON_CACERT + i].set;
        err = flag ? OK : cli_expand_path(who, args, files[i], &cli->error);
    }
    if (err != OK) {
        cli_note("%.*s", (int) cli->error.size, (const char *) cli->error.data);
    }
    return err == OK ? CLI_OK : CLI_USAGE;
}

/* Returns whether a word abbreviates a flag that must be spelled out. Scripts may rely on what such
 * an abbreviation meant before that flag existed, as in `get --r 5` for --rev. */
static bool is_abbreviated(const struct cli_command *c, const char *flag, char *const *argv)
{
    static const struct {
        const struct cli_command *command; /* NULL: every command */
        const char *flag;
    } newer[] = {{&cli_get, "raw"},      {&cli_get, "fail"},       {&cli_put, "ttl"},
                 {NULL, "dial-timeout"}, {NULL, "command-timeout"}};
    bool found = false;
    for (size_t i = 0; i < ARRAY_SIZE(newer); i++) {
        found |= (newer[i].command == NULL || newer[i].command == c) &&
                 strcmp(newer[i].flag, flag) == 0;
    }
    size_t longest = 0;
    for (; found && *argv != NULL; argv++) {
        const size_t size = strncmp(*argv, "--", 2) == 0 ? strcspn(*argv + 2, "=") : 0;
        longest = size > longest && strncmp(*argv + 2, flag, size) == 0 ? size : longest;
    }
    return longest > 0 && longest < strlen(flag);
}

/* etcdctl runs the words after "--" for each event. This must see argv before it is reordered. */
static void note_watch_command(int argc, char *const *argv)
{
    bool has_key = false;
    for (int i = 1; i + 1 < argc; i++) {
        if (strcmp(argv[i], "--") == 0) {
            if (has_key) {
                cli_note("synod watch: note: '%.60s' after -- is RANGE_END, not a command as in "
                         "etcdctl; to run a command, give --exec COMMAND",
                         argv[i + 1]);
            }
            return;
        }
        if (argv[i][0] != '-') {
            has_key = true;
        } else if (cli_flag_of(&cli_watch, argv[i]) != NULL && !cli_flag_has_value(argv[i])) {
            i++;
        }
    }
}

/* Own flags and common ones in one table, own first. */
static int run_command(struct cli *cli, int argc, char **argv)
{
    const struct cli_command *c = cli->command;
    struct cli_flag flags[CLI_FLAGS_MAX];
    uint32_t count = 0;
    struct cli_args args;
    char who[64];
    for (; cli_flag_at(c, count) != NULL; count++) {
        ASSERT(count < CLI_FLAGS_MAX);
        flags[count] = *cli_flag_at(c, count);
        if (is_abbreviated(c, flags[count].name, argv)) {
            flags[count].name = "="; /* No word can match this name. */
        }
    }
    if (c == &cli_watch) {
        note_watch_command(argc, argv);
    }
    (void) snprintf(who, sizeof who, "synod %s", c->name); /* names are short */
    if (cli_parse(who, flags, count, argc, argv, &args, &cli->error) != OK) {
        cli_note("%.*s", (int) cli->error.size, (const char *) cli->error.data);
        return CLI_USAGE;
    }
    if (args.values[c->flags_count + COMMON_HELP].set) {
        cli_help_command(cli, c);
        return CLI_OK;
    }
    int code = check_words(cli, &args);
    if (code == CLI_OK) {
        code = take_common(cli, &args.values[c->flags_count]);
    }
    code = code != CLI_OK ? code : expand_paths(cli, who, &args);
    return code == CLI_OK ? c->run(cli, &args) : code;
}

bool cli_is_named_etcd(const char *program)
{
    const char *slash = strrchr(program, '/');
    return strcmp(slash == NULL ? program : slash + 1, "etcd") == 0;
}

static int dispatch(struct cli *cli, int argc, char **argv)
{
    if (argc > 0 && cli_is_named_etcd(argv[0])) {
        return cli_etcd_run(cli, argv + 1);
    }
    if (argc < 2) {
        cli_help_overview(cli);
        return CLI_USAGE;
    }
    if (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0) {
        cli_help_overview(cli);
        return CLI_OK;
    }
    if (strcmp(argv[1], "--version") == 0 || (argc == 2 && strcasecmp(argv[1], "-v") == 0)) {
        argv[1] = (char *) (uintptr_t) "version";
    }
    argv = command_first(cli, argc, argv);
    if (argc == 3 && (strcmp(argv[2], "--help") == 0 || strcmp(argv[2], "-h") == 0) &&
        cli_help_group(cli, argv[1])) {
        return CLI_OK;
    }
    cli->command = cli_command_find(argv[1], argc > 2 ? argv[2] : "");
    if (cli->command == NULL) {
        return unknown_command(cli, argc, argv);
    }
    if (cli->command == &cli_etcd) {
        return cli_etcd_run(cli, argv + 2);
    }
    int words = is_group(argv[1]) ? 2 : 1;
    return run_command(cli, argc - words, argv + words);
}

int cli_main(const struct cli_env *env, int argc, char **argv)
{
    struct cli cli = {.env = env, .columns = terminal_columns(STDOUT_FILENO)};
    buf_init(&cli.out, SIZE_MAX / 2);
    buf_init(&cli.error, ERROR_MAX);
    arena_init(&cli.arena, READ_STEP, ARENA_LIMIT);
    arena_init(&cli.scratch, READ_STEP, ARENA_LIMIT);
    int code = dispatch(&cli, argc, argv);
    cli_flush(&cli);
    if (code == CLI_OK && cli.out_failed) {
        code = CLI_LOCAL;
    }
    client_blocking_free(cli.client);
    arena_release(&cli.arena);
    arena_release(&cli.scratch);
    buf_release(&cli.out);
    buf_release(&cli.error);
    return code;
}
