/*
 * cli.c - finds the command, parses its flags, runs it, writes what it printed: see cli.h.
 */
#include "tools/cli/cli.h"

#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/text/shell.h"
#include "base/text/suggest.h"
#include "tools/cli/cli_internal.h"
#include "tools/cli/cluster/resolver.h"
#include "tools/cli/commands.h"
#include "tools/cli/stray_words.h"
#include "tools/cli/terminal.h"

enum { CHUNK_SIZE = 64 * 1024, ERROR_MAX = 4096 };

#define ARENA_LIMIT ((size_t) 2 * 1024 * 1024 * 1024)

#define ADDRESS(name) &cli_##name,
static const struct cli_command *const commands[] = {CLI_COMMANDS(ADDRESS) NULL};

static const struct cli_program synod = {
    .name = "synod",
    .summary = "a replicated key-value store: Paxos, Multi-Paxos and Raft behind one API",
    .first_steps =
        "  synod cluster up --nodes 3            start a local cluster; Ctrl-C stops it\n"
        "  synod put greeting hello              in another terminal\n"
        "  synod get greeting\n"
        "  synod status                          show the members and the leader\n",
    .exit_codes =
        "Exit codes: 0 success (a missing key is not an error); 1 the server refused, for\n"
        "example for lack of a quorum; 2 usage error; 3 no server was reachable, so nothing was\n"
        "done; 4 a request got no response, so a write may or may not have been applied; 5 a\n"
        "local problem: configuration, data, files; 6 a port is in use; 8 the condition of put,\n"
        "del or txn did not hold.\n",
    .commands = commands,
    .common = cli_common_flags,
    .common_count = COMMON_COUNT,
    .name_width = 22,
};

/* ---- Which command ---- */

static bool is_group(const char *word)
{
    for (size_t i = 0; commands[i] != NULL; i++) {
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
    for (size_t i = 0; commands[i] != NULL && name.size > 1; i++) {
        for (uint32_t k = 0; (f = cli_flag_at(&synod, commands[i], k)) != NULL; k++) {
            if (word[1] == f->letter ||
                (word[1] == '-' && bytes_equal(bytes_after(name, 2), bytes_str(f->name)))) {
                return true;
            }
        }
    }
    return false;
}

/* Returns what to type instead of an unknown command, or NULL. */
static const char *command_meant(const char *word)
{
    const char *names[ARRAY_SIZE(commands)];
    uint32_t count = 0;
    for (uint32_t i = 0; commands[i] != NULL; i++) {
        names[count++] = commands[i]->name;
    }
    const char *meant = suggest(word, names, count);
    for (uint32_t i = 0; i < count; i++) {
        if (strcmp(names[i], word) == 0) {
            return names[i];
        }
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
        {"list", "ls"},
        {"keys", "ls"},
        {"cas", "put --if-value"},
        {"expire", "put --ignore-value --ttl"},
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
        {"cluster reset", "cluster up --fresh"},
        {"cluster destroy", "cluster up --fresh"},
        {"cluster delay", "cluster slow"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(synonyms); i++) {
        meant = strcmp(word, synonyms[i][0]) == 0 ? synonyms[i][1] : meant;
    }
    return meant;
}

static int unknown_command(struct cli *cli, int argc, char **argv)
{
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
    if (group && (argc == 2 || argv[2][0] == '-')) {
        return cli_fail(cli, CLI_USAGE, "'%s' needs a subcommand; see 'synod help %s'", argv[1],
                        argv[1]);
    }
    if (strcmp(word, "incr") == 0 || strcmp(word, "decr") == 0) {
        return cli_fail(cli, CLI_USAGE,
                        "unknown command '%s'; get the key, and write the new number with "
                        "'put --if-revision'; see 'synod help put'",
                        word);
    }
    /* Consul's commands for keys begin with "kv". */
    const char *meant = command_meant(argc > 2 && strcmp(word, "kv") == 0 ? argv[2] : word);
    if (meant != NULL) {
        return cli_fail(cli, CLI_USAGE,
                        "unknown command '%s'; did you mean '%s'? see 'synod help --all'", word,
                        meant);
    }
    return cli_fail(cli, CLI_USAGE, "unknown command '%s'; see 'synod help --all'", word);
}

/* Common flags may also stand before the command, as etcdctl's users write them: here they are
 * moved behind it. Returns an argv from the arena, or the same one. */
static char **command_first(struct cli *cli, int argc, char **argv)
{
    int flags = 0;
    char **moved;
    while (1 + flags < argc && argv[1 + flags][0] == '-') {
        const char *value = NULL;
        if (cli_flag_of(&synod, NULL, argv[1 + flags], &value) == NULL) {
            return argv;
        }
        flags += value != NULL ? 1 : 2;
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

/* Sets cli->retyped and its parts. */
static void retype(struct cli *cli, const char *who, const struct cli_args *args)
{
    const struct cli_command *c = cli->command;
    const char *line = "";
    if (args->words_count > 0 && c->words == WORD_TEXT) {
        return;
    }
    for (uint32_t i = 0; i < args->words_count; i++) {
        line = cli_format(cli, "%s %s", line, shell_word(args->words[i]).text);
    }
    for (uint32_t i = 0; i < c->flags_count; i++) {
        const struct cli_value *v = &args->values[i];
        line = v->set ? cli_format(cli, "%s --%s", line, c->flags[i].name) : line;
        line = v->text != NULL ? cli_format(cli, "%s %s", line, shell_word(v->text).text) : line;
    }
    cli->arguments = line;
    cli->names_dir = cli_flag_is_set(cli, args, "dir");
    cli->retyped = cli_format(cli, "%s%s", who, line);
}

static int find_cluster(struct cli *cli, const char *who, const struct cli_args *args)
{
    const struct cli_value *common = &args->values[cli->command->flags_count];
    struct resolver r = {who, cli->retyped, cli->env->variables, .arena = &cli->arena};
    if (!cli->command->client) { /* It has no common flags, but may still talk to nodes. */
        const int err = resolver_find_tls(&r, &cli->tls, &cli->error);
        return err == OK ? CLI_OK : cli_fail_error(cli, CLI_USAGE);
    }
    r.endpoints = common[COMMON_ENDPOINTS].text;
    r.dir = common[COMMON_DIR].text;
    r.tls.ca = common[COMMON_CACERT].text;
    r.tls.cert = common[COMMON_CERT].text;
    r.tls.key = common[COMMON_KEY].text;
    r.no_failover = cli->command->no_failover;
    r.offline = cli_flag_is_set(cli, args, "data-dir");
    const char *list = cli_text(&common[COMMON_ENDPOINTS], cli_getenv(cli, "SYNOD_ENDPOINTS"));
    cli->endpoints_given = r.dir != NULL || (list != NULL && strcmp(list, ENDPOINT_DEFAULT) != 0);
    const int err =
        resolver_find(&r, cli->endpoints, &cli->endpoints_count, &cli->tls, &cli->error);
    const int code = err == ERR_INVALID ? CLI_USAGE : err == ERR_IO ? CLI_LOCAL : CLI_UNREACHABLE;
    return err == OK ? CLI_OK : cli_fail_error(cli, code);
}

static int take_common(struct cli *cli, const struct cli_value *common)
{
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
    return CLI_OK;
}

static int check_words(struct cli *cli, const struct cli_args *args)
{
    const struct cli_command *c = cli->command;
    for (uint32_t i = 0; i < c->flags_count; i++) {
        const struct cli_flag *f = &c->flags[i];
        if ((f->kind & FLAG_REQUIRED) != 0 && cli_text(&args->values[i], NULL) == NULL) {
            return cli_fail(cli, CLI_USAGE, "--%s %s is required: %s", f->name, f->argument,
                            f->help);
        }
    }
    if (args->autocorrected != NULL) {
        cli_note("synod %s: warning: an argument looks like --%s, but has a typographic dash; type "
                 "two hyphens, or put -- before it if it is not a flag",
                 c->name, args->autocorrected->name);
    }
    if (c->after_dashes && args->literal_count > 0 && args->literal_count < args->words_count) {
        cli_note("synod %s: note: '%.60s' after -- %s", c->name,
                 args->words[args->words_count - args->literal_count], c->after_dashes);
    }
    if (args->words_count < c->words_min) {
        return cli_fail(cli, CLI_USAGE,
                        "an argument is missing: synod %s %s; %ssee 'synod %s --help'", c->name,
                        c->arguments, c->if_missing != NULL ? c->if_missing : "", c->name);
    }
    if (args->words_count > c->words_max) {
        return cli_fail(cli, CLI_USAGE,
                        "unexpected argument '%.60s': synod %s%s%s; see 'synod %s --help'",
                        args->words[c->words_max], c->name, c->arguments != NULL ? " " : "",
                        c->arguments != NULL ? c->arguments : "", c->name);
    }
    return CLI_OK;
}

/* Replaces a ~ in the arguments that are paths. */
static int expand_paths(struct cli *cli, const char *who, struct cli_args *args)
{
    const struct cli_command *c = cli->command;
    bool paths = c->words == WORD_FILE || c->words == WORD_DIR;
    int err = OK;
    for (uint32_t i = 0; paths && i < args->words_count && err == OK; i++) {
        err = cli_expand_path(who, args, (const char **) (void *) &args->words[i], &cli->error);
    }
    if (err != OK) {
        cli_note("%.*s", (int) cli->error.size, (const char *) cli->error.data);
    }
    return err == OK ? CLI_OK : CLI_USAGE;
}

/* Own flags and common ones in one table, own first. */
static int run_command(struct cli *cli, int argc, char **argv)
{
    const struct cli_command *c = cli->command;
    struct cli_flag flags[CLI_FLAGS_MAX];
    uint32_t count = 0;
    struct cli_args args;
    const char *who = cli_format(cli, "synod %s", c->name);
    for (; cli_flag_at(&synod, c, count) != NULL; count++) {
        ASSERT(count < CLI_FLAGS_MAX);
        flags[count] = *cli_flag_at(&synod, c, count);
    }
    if (c->run_unparsed != NULL) {
        return c->run_unparsed(cli, argv + 1);
    }
    if (cli_parse(who, flags, count, argc, argv, &args, &cli->error) != OK) {
        cli_note("%.*s%s", (int) cli->error.size, (const char *) cli->error.data,
                 c->runs_command ? "; " STRAY_COMMAND_ADVICE : "");
        return CLI_USAGE;
    }
    if (stray_words_check(cli, &args) != CLI_OK) {
        return CLI_USAGE;
    }
    if (args.values[c->flags_count + COMMON_HELP].set) {
        cli_print_help(cli, c, NULL);
        return CLI_OK;
    }
    cli->words = args.words;
    cli->words_count = args.words_count;
    int code = check_words(cli, &args);
    if (code == CLI_OK && c->client) {
        code = take_common(cli, &args.values[c->flags_count]);
    }
    code = code != CLI_OK ? code : expand_paths(cli, who, &args);
    retype(cli, who, &args);
    code = code != CLI_OK ? code : find_cluster(cli, who, &args);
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
        cli->command = &cli_etcd;
        return run_command(cli, argc, argv);
    }
    if (argc < 2) {
        cli_print_everyday(cli);
        return CLI_USAGE;
    }
    if (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0) {
        cli_print_everyday(cli);
        return CLI_OK;
    }
    if (strcmp(argv[1], "--version") == 0 || (argc == 2 && strcasecmp(argv[1], "-v") == 0)) {
        argv[1] = (char *) (uintptr_t) "version";
    }
    argv = command_first(cli, argc, argv);
    if (argc == 3 && (strcmp(argv[2], "--help") == 0 || strcmp(argv[2], "-h") == 0) &&
        cli_print_help(cli, NULL, argv[1])) {
        return CLI_OK;
    }
    cli->command = cli_command_find(&synod, argv[1], argc > 2 ? argv[2] : "");
    if (cli->command == NULL) {
        return unknown_command(cli, argc, argv);
    }
    int words = is_group(argv[1]) ? 2 : 1;
    return run_command(cli, argc - words, argv + words);
}

int cli_main(const struct cli_env *env, int argc, char **argv)
{
    struct cli cli = {.env = env, .program = &synod, .columns = terminal_columns(STDOUT_FILENO)};
    buf_init(&cli.out, SIZE_MAX / 2);
    buf_init(&cli.error, ERROR_MAX);
    arena_init(&cli.arena, CHUNK_SIZE, ARENA_LIMIT);
    arena_init(&cli.scratch, CHUNK_SIZE, ARENA_LIMIT);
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
