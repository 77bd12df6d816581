/*
 * cli_serve.c - `synod serve`: checks its flags, and then starts a node or checks its file.
 */
#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/diag.h"
#include "base/mem.h"
#include "base/text/url.h"
#include "consensus/engine.h"
#include "consensus/member_urls.h"
#include "tools/cli/node/cli_review.h"
#include "tools/cli/node/serve_access.h"
#include "kv/config/config_apply.h"
#include "net/address.h"

static const char *const formats[] = {"text", "json", NULL};

static const struct cli_flag serve_flags[] = {
    [SERVE_CONFIG] = {"config", 'c', FLAG_TEXT, "FILE", "members of a new cluster, and settings",
                      NULL},
    [SERVE_NODE] = {"node", 0, FLAG_TEXT, "N|NAME",
                    "which member of the configuration, by id or name", NULL},
    [SERVE_DATA_DIR] = {"data-dir", 0, FLAG_TEXT, "DIR",
                        "data directory, overriding the one in FILE", NULL},
    [SERVE_JOIN] = {"join", 0, FLAG_TEXT, "TOKEN",
                    "join a cluster; 'synod member add' prints the command", NULL},
    [SERVE_NAME] = {"name", 0, FLAG_TEXT, "NAME",
                    "name of a member that joins, or of a new one-node store", NULL},
    [SERVE_PEER] = {"peer", 0, FLAG_TEXT, "HOST:PORT", "advertised peer address of that member",
                    NULL},
    [SERVE_CLIENT] = {"client", 0, FLAG_TEXT, "HOST:PORT",
                      "advertised client address of that member", NULL},
    [SERVE_LISTEN_PEER] = {"listen-peer", 0, FLAG_TEXT, "HOST:PORT",
                           "listen for peers here, not at the member's address", NULL},
    [SERVE_LISTEN_CLIENT] = {"listen-client", 0, FLAG_TEXT, "URL,...",
                             "listen for clients here: HOST:PORT, or http, https, unix or unixs "
                             "URLs",
                             NULL},
    [SERVE_LISTEN_METRICS] = {"listen-metrics", 0, FLAG_TEXT, "URL,...",
                              "also listen here, but serve only probes and metrics", NULL},
    [SERVE_TLS_DIR] = {"tls-dir", 0, FLAG_TEXT, "DIR",
                       "require TLS from clients; DIR holds the files from 'synod cert'", NULL},
    [SERVE_TRACE] = {"trace", 0, FLAG_TEXT, "FILE", "write trace events to FILE", NULL},
    [SERVE_LOG_LEVEL] = {"log-level", 0, FLAG_CHOICE, "LEVEL",
                         "error, warn, info, or debug: also logs failed calls", serve_log_levels},
    [SERVE_LOG_FORMAT] = {"log-format", 0, FLAG_CHOICE, "FORMAT",
                          "text, or json: one object per line", formats},
    [SERVE_INIT] = {"init", 0, FLAG_SWITCH, NULL,
                    "if there is no data, bootstrap a new cluster; use it only the first time",
                    NULL},
    [SERVE_WAIT_FOR_INIT] = {"wait-for-init", 0, FLAG_SWITCH, NULL,
                             "if there is no data, wait for 'synod cluster init'; safe to leave on",
                             NULL},
    [SERVE_INIT_DELAY] = {"init-delay", 0, FLAG_DELAY, "TIME",
                          "before bootstrap, check this long for an existing cluster "
                          "($SYNOD_INIT_DELAY)",
                          NULL},
    [SERVE_FIRST_REVISION] = {"first-revision", 0, FLAG_NUMBER, "N",
                              "first revision of a new cluster; the same on all initial members",
                              NULL},
    [SERVE_CHECK] = {"check", 0, FLAG_SWITCH, NULL,
                     "check FILE and compare it with the running nodes; changes nothing", NULL},
    [SERVE_LOCAL_CLUSTER] = {"local-cluster", 0, FLAG_TEXT, "DIR",
                             "set by 'cluster up': allows faults and the page's buttons", NULL},
    [SERVE_RELOAD] = {"reload", 0, FLAG_NUMBER, "PID",
                      "send SIGHUP to your node PID, and fail if it refuses a file", NULL},
    [SERVE_HELP_CONFIG] = {"help-config", 0, FLAG_SWITCH, NULL,
                           "print a configuration with every setting and its default", NULL},
};

/* Returns the copy of a revocation list in --tls-dir, unless the list exists only at `path`, where
 * a running node reads it. `dir` and `path` may be NULL. */
static const char *list_to_check(struct cli *cli, const char *dir, const char *path)
{
    if (dir == NULL || path == NULL) {
        return path;
    }
    const char *slash = strrchr(path, '/');
    const char *copy = cli_format(cli, "%s/%s", dir, slash == NULL ? path : slash + 1);
    return access(copy, F_OK) != 0 && access(path, F_OK) == 0 ? path : copy;
}

/* A file for all nodes needs no node to be checked: then it takes the TLS files of each. */
static int check(struct cli *cli, const struct cli_args *args, struct serve *s)
{
    struct config *c = s->config;
    struct server_options *o = &s->options;
    const char *node = args->values[SERVE_NODE].text;
    const char *dir = args->values[SERVE_DATA_DIR].text;
    const char *tls_dir = args->values[SERVE_TLS_DIR].text;
    const bool joined = !c->alone && (o->join != NULL || (dir != NULL && cli_has_member_file(dir)));
    const bool all = c->self == NULL && node == NULL && !joined;
    int code = joined ? serve_choose_joined(cli, c, args)
                      : serve_choose_node(cli, c, all ? c->cluster.members[0].name : node);
    code = code != CLI_OK ? code : serve_map_options(cli, args, s);
    if (code != CLI_OK) {
        return code;
    }
    struct review r = {.cli = cli,
                       .config = c,
                       .memory = &o->replica.memory,
                       .data_dir = all ? NULL : o->dir.path,
                       .listen_peer = o->listen_peer,
                       .listen_client = o->listen_client,
                       .findings.arena = &cli->arena};
    for (uint32_t i = 0; i < (all ? c->cluster.members_count : 1); i++) {
        code =
            code != CLI_OK || !all ? code : serve_choose_node(cli, c, c->cluster.members[i].name);
        config_apply_reloaded(c, o);
        serve_map_tls(cli, c, args, o);
        o->tls.crl = list_to_check(cli, tls_dir, o->tls.crl);
        o->peer_tls.crl = list_to_check(cli, tls_dir, o->peer_tls.crl);
        code = code != CLI_OK ? code : serve_access_predict(cli, s, all ? &r.needs_users : NULL);
        code = code != CLI_OK ? code : review_tls(&r, c->self, o);
    }
    return code != CLI_OK ? code : review_run(&r, &o->tls);
}

/* --join and the flags that go with it. */
static int read_join(struct cli *cli, const struct cli_args *args, struct serve *s)
{
    const struct cli_value *v = args->values;
    int given = v[SERVE_NAME].set + v[SERVE_PEER].set + v[SERVE_CLIENT].set;
    struct address_text host;
    uint16_t port;
    for (uint32_t i = SERVE_LISTEN_CLIENT; i <= SERVE_LISTEN_METRICS; i++) {
        struct url_list urls = {0};
        const char *cause = "it is empty";
        if (v[i].set && (url_list_parse(v[i].text, &urls, &cause) != OK || urls.count == 0)) {
            return cli_fail(cli, CLI_USAGE,
                            "--%s must be HOST:PORT or a list of URLs, not '%.80s': %s",
                            serve_flags[i].name, v[i].text, cause);
        }
    }
    for (uint32_t i = SERVE_PEER; i <= SERVE_LISTEN_PEER; i++) {
        if (v[i].set && address_split(v[i].text, &host, &port) != OK) {
            return cli_fail(cli, CLI_USAGE, "--%s must be HOST:PORT, not '%.80s'",
                            serve_flags[i].name, v[i].text);
        }
        if (v[i].set && i <= SERVE_CLIENT && !v[SERVE_JOIN].set && address_is_wildcard(host.text)) {
            return cli_fail(cli, CLI_USAGE,
                            "others would connect to --%s, so it must name this machine; to listen "
                            "on all addresses, give --listen-%s %.80s",
                            serve_flags[i].name, serve_flags[i].name, v[i].text);
        }
    }
    const char *name = v[SERVE_NAME].text;
    if (v[SERVE_NAME].set &&
        (!member_name_valid(name) || name[strspn(name, "0123456789")] == '\0')) {
        return cli_fail(cli, CLI_USAGE,
                        "--name must be 1 to 255 letters, digits, '.', '_' or '-', and not a "
                        "number");
    }
    if (!v[SERVE_JOIN].set) {
        return CLI_OK;
    }
    if (ticket_parse(v[SERVE_JOIN].text, &s->ticket, &cli->error) != OK) {
        return cli_fail_error(cli, CLI_USAGE);
    }
    if (s->ticket.pins_count == 0 && given < 3) {
        return cli_fail(cli, CLI_USAGE,
                        "--join with addresses alone needs --name, --peer and --client");
    }
    if (s->ticket.pins_count > 0) { /* The token is a secret, and `ps` shows it to everybody. */
        memset((char *) (uintptr_t) v[SERVE_JOIN].text, '*', strlen(v[SERVE_JOIN].text));
    }
    s->options.join = &s->ticket;
    return CLI_OK;
}

/* The log names keys. A shell or an older release may have made its file readable by all. */
static void make_log_private(void)
{
    struct stat st;
    if (fstat(STDERR_FILENO, &st) == 0 && S_ISREG(st.st_mode)) {
        (void) fchmod(STDERR_FILENO, st.st_mode & S_IRWXU); /* Another owner decides for itself. */
    }
}

/* Asks the node for the answer that server.h describes. Only a refusal by the node is a failure: a
 * node that is still opening its data reloads later. */
static int reload_node(struct cli *cli, int64_t pid)
{
    const struct timespec timeout = {.tv_sec = 7}; /* A node gives its files 5 s. */
    siginfo_t answer;
    sigset_t set;
    if (pid < 1 || pid > INT32_MAX) {
        return cli_fail(cli, CLI_USAGE, "--reload needs the process id of a node");
    }
    (void) sigemptyset(&set); /* These three fail only for a bad signal. */
    (void) sigaddset(&set, SIGURG);
    (void) sigprocmask(SIG_BLOCK, &set, NULL);
    if (sigqueue((pid_t) pid, SIGHUP, (union sigval) {0}) != 0) {
        return cli_fail(cli, CLI_LOCAL, "cannot send SIGHUP to process %d: %s", (int) pid,
                        strerror(errno));
    }
    if (sigtimedwait(&set, &answer, &timeout) < 0 || answer.si_pid != pid) {
        cli_note("note: the node has got SIGHUP, but has not answered; see its log");
    } else if (answer.si_value.sival_int == SERVER_RELOAD_REFUSED) {
        return cli_fail(cli, CLI_LOCAL,
                        "the node has refused its configuration file or a TLS file; its log says "
                        "why");
    }
    return CLI_OK;
}

static int run_serve(struct cli *cli, const struct cli_args *given)
{
    struct cli_args args = *given;
    struct serve s = {0};
    if (args.values[SERVE_HELP_CONFIG].set) {
        ERR_IGNORE(config_print_help(&cli->out)); /* it has no limit */
        return CLI_OK;
    }
    if (args.values[SERVE_RELOAD].set) {
        return reload_node(cli, args.values[SERVE_RELOAD].number);
    }
    if (!args.values[SERVE_CHECK].set) { /* already for a file that cannot be read */
        diag_set_sink(diag_stderr_sink, NULL);
        diag_set_json(strcmp(text_or(&args, SERVE_LOG_FORMAT, ""), "json") == 0);
    }
    if (args.values[SERVE_LOCAL_CLUSTER].set) {
        make_log_private();
    }
    if (engine_trusting_clocks() != NULL) { /* A peer could change the cluster to that engine. */
        return cli_fail(cli, CLI_LOCAL,
                        "the engine %s of this build trusts clocks, so its reads can be stale; "
                        "run it in synod-sim, or build synod without that change",
                        engine_name(engine_trusting_clocks()));
    }
    int code = read_join(cli, &args, &s);
    code = code != CLI_OK ? code : serve_load(cli, &args, &s);
    if (code == CLI_OK) {
        code = args.values[SERVE_CHECK].set ? check(cli, &args, &s) : serve_run(cli, &args, &s);
    }
    config_free(s.config);
    return code;
}

const struct cli_command cli_serve = {
    .group = "Nodes and clusters",
    .name = "serve",
    .summary = "run a cluster node, or a one-node store",
    .description =
        "Without a file, this runs a one-node store in ./" CLUSTER_DIR_DEFAULT ", at\n"
        "" ENDPOINT_DEFAULT ". The store is created only if that directory does not exist or\n"
        "holds only an empty 'log', or with --init. You can grow it with 'synod member add'.\n"
        "A file that lists no members gives that store its settings.\n\n"
        "On SIGINT or SIGTERM the node transfers leadership, finishes in-flight requests and\n"
        "exits; a second signal stops it immediately. One configuration file describes the\n"
        "whole cluster and is the same on all nodes. SIGHUP reloads it; --help-config shows\n"
        "which settings are reloaded. The log goes to stderr.\n\n"
        "A node without data exits, unless a flag says what to do. With --wait-for-init it\n"
        "waits until 'synod cluster init' bootstraps the cluster. Use that flag in a service:\n"
        "nodes whose disks are not mounted then wait instead of bootstrapping. --init overrides\n"
        "it and bootstraps without that command, so use --init only the first time. Bootstrap\n"
        "needs all members; later a majority is enough.\n\n"
        "In both cases the node first listens for --init-delay (default: twice\n"
        "timing.reconnect_max_ms). If a member shows that the cluster is already bootstrapped,\n"
        "the node exits, because it has lost its votes and promises. Also give --data-dir: the\n"
        "default path contains the cluster and node names, so a renamed node would start in an\n"
        "empty directory.\n\n"
        "A new member starts with the command that 'synod member add' or 'replace' prints.\n"
        "After 'etcdctl member add', TOKEN is the peer address of a member. The same command\n"
        "restarts it, and so does --data-dir alone (with --tls-dir, if it had that). Without\n"
        "--config, all settings have their defaults.\n\n"
        "Beyond loopback, a node needs client certificates, or TLS and users, unless you set\n"
        "SYNOD_ALLOW_OPEN=1. On loopback, other accounts than yours and root need certificates\n"
        "or users too, unless you set that variable or SYNOD_ALLOW_LOCAL=1.\n\n"
        "--check reads FILE, queries the running nodes, and reports differences and risky\n"
        "settings. It exits with 1 if it finds a problem, with 5 if no node can use FILE, and\n"
        "otherwise with 0.\n",
    .examples =
        "  synod serve\n"
        "  synod serve --config cluster-configs/nodes-3.yaml --node 1 --wait-for-init\n"
        "  synod serve --config cluster.yaml --node n2 --data-dir /var/lib/synod\n"
        "  synod serve --join 10.0.0.1:2380 --name n4 --peer 10.0.0.4:2380 --client 10.0.0.4:2379\n"
        "  synod serve --config cluster.yaml --check\n",
    CLI_FLAGS(serve_flags),
    .run = run_serve,
};
