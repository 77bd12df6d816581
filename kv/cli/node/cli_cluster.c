/*
 * cli_cluster.c - cluster up and down: a whole cluster on this machine, and its directory.
 */
#include "kv/cli/cluster/cluster.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/durable.h"
#include "base/mem.h"
#include "base/text/shell.h"
#include "kv/config/config_flat.h"
#include "kv/datadir/node_data.h"
#include "kv/datadir/node_dir.h"
#include "kv/disk/store.h"
#include "kv/disk/store_dir.h"
#include "kv/disk/store_kind.h"
#include "kv/offline/migrate.h"
#include "kv/offline/snapshot_file.h"

#define NODES_DEFAULT 3

enum {
    STATUS_TIMEOUT_MS = 2000,
    TEXT_MAX = 2 * 1024 * 1024, /* more than a configuration may have */
    LOG_TAIL = 4096,
    PID_MAX = 20, /* digits */
    COMMAND_LINE_MAX = 16384,
};

/* ---- The directory ---- */

const char *cluster_path(const struct cluster *c, const char *name, const char *suffix)
{
    return cli_format(c->cli, "%s/%s%s", c->dir, name, suffix);
}

const char *cluster_default_dir(const struct cli *cli)
{
    const char *dir = cli_getenv(cli, CLUSTER_DIR_VARIABLE);
    return dir != NULL && dir[0] != '\0' ? dir : CLUSTER_DIR_DEFAULT;
}

const char *cluster_dir_flag(const struct cluster *c)
{
    bool implied = strcmp(c->dir, cluster_default_dir(c->cli)) == 0;
    return implied ? "" : cli_format(c->cli, " --dir %s", shell_word(c->dir).text);
}

/* Returns the process that has locked the file, in the terms of cluster_pid. */
static int64_t locker_of(const char *path)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return 0;
    }
    bool locked = fcntl(fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
    (void) close(fd); /* nothing was written */
    if (!locked) {
        return 0;
    }
    return lock.l_pid > 0 ? lock.l_pid : -1;
}

/* Returns the process in DIR/NAME.pid, which `cluster up` of 0.1.0 wrote, or 0. The number may be
 * another program's by now, so the command line must be that of this node. */
static int64_t pid_in_file(const struct cluster *c, const char *name)
{
    char text[COMMAND_LINE_MAX] = "";
    int64_t pid = 0;
    (void) node_dir_read(c->dir, cli_format(c->cli, "%s.pid", name), (uint8_t *) text, PID_MAX);
    text[strcspn(text, "\n")] = '\0';
    char *dir = cli_parse_number(text, &pid) == OK && pid > 1 ? realpath(c->dir, NULL) : NULL;
    if (dir == NULL) {
        return 0;
    }
    const char *data_dir = cli_format(c->cli, "%s/%s", dir, name);
    free(dir);
    size_t size = node_dir_read(cli_format(c->cli, "/proc/%lld", (long long) pid), "cmdline",
                                (uint8_t *) text, sizeof text - 1);
    text[size] = '\0';
    bool serves = false;
    bool has_dir = false;
    for (const char *word = text; word < text + size; word += strlen(word) + 1) {
        serves = serves || strcmp(word, "serve") == 0;
        has_dir = has_dir || strcmp(word, data_dir) == 0;
    }
    return serves && has_dir ? pid : 0;
}

/* A node of 0.1.0 has no file `lock`. LevelDB locks its log, unless it keeps that in memory or has
 * not opened it yet. */
int64_t cluster_pid(const struct cluster *c, const char *name)
{
    int64_t pid = locker_of(cluster_path(c, name, "/lock"));
    pid = pid != 0 ? pid : pid_in_file(c, name);
    return pid != 0 ? pid : locker_of(cluster_path(c, name, "/log/LOCK"));
}

/* Refuses the data of 0.1.0 before anything in DIR changes, so that 0.1.0 can still start it. */
static int check_release(const struct cluster *c)
{
    const char *names[NODES_MAX];
    const char *dirs = "";
    uint32_t count = cluster_directories(c, names);
    for (uint32_t i = 0; i < count; i++) {
        const char *dir = cluster_path(c, names[i], "");
        if (migrate_is_needed(dir)) {
            dirs = cli_format(c->cli, "%s %s", dirs, shell_word(dir).text);
        }
    }
    if (dirs[0] == '\0') {
        return CLI_OK;
    }
    return cli_fail(c->cli, CLI_LOCAL,
                    "%s has a cluster of synod 0.1.0; stop it with 'synod cluster down --dir %s', "
                    "run 'synod migrate%s -o FILE', and then 'synod cluster up --restore FILE "
                    "--keep-history --dir NEW-DIR'",
                    c->dir, shell_word(c->dir).text, dirs);
}

bool cluster_is_new(const struct cluster *c)
{
    const char *names[NODES_MAX];
    uint32_t count = cluster_directories(c, names);
    for (uint32_t i = 0; i < count; i++) {
        const char *log = cluster_path(c, names[i], "/log");
        bool prepared =
            store_dir_is_vacant(log) && !node_dir_has(cluster_path(c, names[i], ""), "key");
        if (access(log, F_OK) == 0 && !prepared) {
            return false;
        }
    }
    return true;
}

const char *cluster_last_log(const struct cluster *c, const char *name)
{
    char *tail = arena_alloc(&c->cli->arena, LOG_TAIL);
    FILE *f = fopen(cluster_path(c, name, ".log"), "r");
    if (f == NULL) {
        return "";
    }
    if (fseek(f, 1 - LOG_TAIL, SEEK_END) != 0) {
        rewind(f); /* shorter than that */
    }
    size_t size = fread(tail, 1, LOG_TAIL - 1, f);
    (void) fclose(f); /* nothing was written */
    while (size > 0 && tail[size - 1] == '\n') {
        size--;
    }
    tail[size] = '\0';
    const char *line = strrchr(tail, '\n');
    return line == NULL ? tail : line + 1;
}

/* Whether a user has put a file with only settings into a directory that has no cluster yet. */
static bool is_prepared(const struct cluster *c)
{
    struct buf text;
    buf_init(&text, TEXT_MAX);
    bool prepared = !node_dir_has(c->dir, "n1/key") &&
                    config_read(cluster_path(c, "cluster", ".yaml"), &text, NULL) == OK &&
                    config_has_only_settings(buf_bytes(&text), &c->cli->arena);
    buf_release(&text);
    return prepared;
}

/* Reads DIR/cluster.yaml, if there is one. */
static int load(struct cluster *c)
{
    struct cli *cli = c->cli;
    int err = config_load(cluster_path(c, "cluster", ".yaml"), &c->config, &cli->error);
    if (err != OK && err != ERR_NOT_FOUND && !is_prepared(c)) {
        return cli_fail_error(cli, CLI_LOCAL);
    }
    buf_clear(&cli->error);
    return CLI_OK;
}

/* Replaces the file as a whole. */
static int write_config(struct cluster *c, struct bytes text)
{
    const char *path = cluster_path(c, "cluster", ".yaml");
    const struct durable_file file = {
        .path = path, .temporary = cluster_path(c, "cluster", ".new"), .mode = 0666};
    if (!durable_write(file, text)) {
        return cli_fail(c->cli, CLI_LOCAL, "cannot write %s: %s", path, strerror(errno));
    }
    return CLI_OK;
}

/* ---- cluster up ---- */

enum {
    UP_CONFIG,
    UP_NODES,
    UP_ENGINE,
    UP_STORE,
    UP_FIRST_REVISION,
    UP_DIR,
    UP_BASE_PORT,
    UP_TLS,
    UP_DETACH,
    UP_FRESH,
    UP_RESTORE,
    UP_KEEP_HISTORY,
    UP_WAIT,
};

static const struct cli_flag up_flags[] = {
    [UP_CONFIG] = {"config", 'c', FLAG_TEXT, "FILE", "use this configuration, or these settings",
                   NULL},
    [UP_NODES] = {"nodes", 'n', FLAG_NUMBER, "N",
                  "how many nodes (default " HELP_NUMBER(NODES_DEFAULT) ")", NULL},
    [UP_ENGINE] = {"engine", 'e', FLAG_TEXT, "ENGINE",
                   "engine of a new cluster: " DEFAULT_ENGINE " (default), multipaxos or paxos",
                   NULL},
    [UP_STORE] = {"store", 0, FLAG_TEXT, "STORE",
                  "store of a new cluster's log: segments (default) or leveldb", NULL},
    [UP_FIRST_REVISION] = {"first-revision", 0, FLAG_NUMBER, "N",
                           "first revision of a new cluster (default " HELP_NUMBER(
                               DEFAULT_FIRST_REVISION) ")",
                           NULL},
    [UP_DIR] = CLUSTER_FLAG_DIR,
    [UP_BASE_PORT] = {"base-port", 0, FLAG_NUMBER, "PORT",
                      "clients on PORT, PORT+2, ..., peers one above (default 2379, 22379, ...)",
                      NULL},
    [UP_TLS] = {"tls", 0, FLAG_SWITCH, NULL,
                "require TLS and client certificates from now on; creates DIR/certs", NULL},
    [UP_DETACH] = {"detach", 'd', FLAG_SWITCH, NULL, "return when the cluster is ready", NULL},
    [UP_FRESH] = {"fresh", 0, FLAG_SWITCH, NULL, "first delete all data in DIR, but no settings",
                  NULL},
    [UP_RESTORE] = {"restore", 0, FLAG_TEXT, "FILE", "bootstrap a new cluster from this snapshot",
                    NULL},
    [UP_KEEP_HISTORY] = {"keep-history", 0, FLAG_SWITCH, NULL,
                         "with --restore: continue at the snapshot's revision", NULL},
    [UP_WAIT] = {"wait", 0, FLAG_DURATION, "TIME",
                 "give up if the cluster is not ready within this time (default " HELP_NUMBER(
                     CLUSTER_WAIT_S) "s)",
                 NULL},
};

/* As in cluster-configs/, where 2379 is node 1's. */
static const uint16_t usual_ports[] = {2379, 22379, 32379, 42379, 52379, 62379, 12379};

/* Appends the line of node i, from 0. It keeps its addresses, unless the flags ask for new ones. */
static int add_member(const struct cluster *c, const struct cli_value *v, uint32_t i,
                      struct buf *text)
{
    const struct cli_value *base = &v[UP_BASE_PORT];
    struct config_member m = {.peer.host = "127.0.0.1", .client.host = "127.0.0.1"};
    if (!base->set && !v[UP_FRESH].set && c->config != NULL &&
        i < c->config->cluster.members_count) {
        m = c->config->cluster.members[i];
    } else if (base->set ? base->number > 0 && base->number < UINT16_MAX - 2 * (int64_t) i
                         : i < ARRAY_SIZE(usual_ports)) {
        m.client.port = base->set ? (uint16_t) (base->number + 2 * i) : usual_ports[i];
        m.peer.port = (uint16_t) (m.client.port + 1);
    } else {
        return cli_fail(c->cli, CLI_USAGE, "there is no port for node %u; give --base-port %s",
                        i + 1, base->set ? "a number from 1 to 65000" : "PORT");
    }
    int err =
        buf_printf(text, "    - {id: %u, name: n%u, peer: \"%s\", client: \"%s\"}\n", i + 1, i + 1,
                   cli_address(c->cli, "", &m.peer), cli_address(c->cli, "", &m.client));
    ASSERT(err == OK); /* TEXT_MAX is enough for all members */
    return CLI_OK;
}

/* The configuration of N nodes on this machine. */
static int make_text(const struct cluster *c, const struct cli_args *args, struct buf *text)
{
    struct cli *cli = c->cli;
    const struct cli_value *v = args->values;
    int64_t nodes = v[UP_NODES].set                        ? v[UP_NODES].number
                    : c->config == NULL || v[UP_FRESH].set ? NODES_DEFAULT
                                                           : c->config->cluster.members_count;
    const char *engine = c->engine != NULL ? c->engine : DEFAULT_ENGINE;
    if (nodes < 1 || nodes > CLIENT_ENDPOINTS_MAX) {
        return cli_fail(cli, CLI_USAGE, "--nodes %lld: give a number from 1 to %d",
                        (long long) nodes, (int) CLIENT_ENDPOINTS_MAX);
    }
    uint64_t first = DEFAULT_FIRST_REVISION;
    if (cli_check_engine(cli, engine) != CLI_OK ||
        cli_first_revision(cli, &v[UP_FIRST_REVISION], &first) != CLI_OK) {
        return CLI_USAGE;
    }
    if (!v[UP_FRESH].set && !cluster_is_new(c)) {
        engine = c->config->cluster.engine; /* the file only says what the cluster began with */
        if (v[UP_FIRST_REVISION].set && first != c->config->cluster.first_revision) {
            return cli_fail(cli, CLI_LOCAL,
                            "the cluster in %s was bootstrapped at another revision; choose "
                            "another directory with --dir",
                            c->dir);
        }
        first = c->config->cluster.first_revision;
    }
    int err =
        buf_printf(text,
                   "# Written by 'synod cluster up'; 'synod serve --help-config' lists what "
                   "else can be set.\n"
                   "cluster:\n  name: local-%d\n  engine: %s\n  first_revision: %llu\n  members:\n",
                   (int) nodes, engine, (unsigned long long) first);
    ASSERT(err == OK);
    int code = CLI_OK;
    for (uint32_t i = 0; code == CLI_OK && i < (uint32_t) nodes; i++) {
        code = add_member(c, v, i, text);
    }
    return code;
}

/* Checks --store, which cannot move a log that exists. */
static int check_store(const struct cluster *c, const char *store, bool fresh)
{
    const char *names[NODES_MAX];
    uint32_t count = 0;
    if (store_by_name(store) == NULL || !store_persists(store_by_name(store))) {
        for (uint32_t i = 0; store_at(i) != NULL; i++) {
            names[count] = store_at(i)->name;
            count += store_persists(store_at(i));
        }
        return cli_fail(c->cli, CLI_USAGE, "--store %.60s: choose one of %s", store,
                        cli_join(c->cli, names, count, ", "));
    }
    count = fresh ? 0 : cluster_directories(c, names);
    for (uint32_t i = 0; i < count; i++) {
        const char *found = store_kind_at(cluster_path(c, names[i], "/log"), store);
        if (strcmp(found, store) != 0) {
            return cli_fail(c->cli, CLI_LOCAL,
                            "the cluster in %s has its log on %s, and only a new one can choose; "
                            "give another directory with --dir (for make: DIR=PATH)",
                            c->dir, found);
        }
    }
    return CLI_OK;
}

/* Whether nodes of `b` can open the data of `a`. Addresses and engine may change. */
static bool same_cluster(const struct config *a, const struct config *b)
{
    bool same = strcmp(a->cluster.name, b->cluster.name) == 0 &&
                a->cluster.members_count == b->cluster.members_count;
    for (uint32_t i = 0; same && i < a->cluster.members_count; i++) {
        same = a->cluster.members[i].id == b->cluster.members[i].id &&
               strcmp(a->cluster.members[i].name, b->cluster.members[i].name) == 0;
    }
    return same;
}

static bool runs(const struct cluster *c)
{
    bool found = false;
    const char *names[NODES_MAX];
    uint32_t count = cluster_directories(c, names);
    for (uint32_t i = 0; i < count; i++) {
        found = found || cluster_pid(c, names[i]) != 0;
    }
    return found;
}

/* Makes `text` the configuration of the directory. It changes nothing before all is checked. */
static int replace_config(struct cluster *c, struct bytes text, const char *origin,
                          const struct cli_args *args)
{
    const bool fresh = args->values[UP_FRESH].set;
    struct cli *cli = c->cli;
    struct config *wanted = NULL;
    int code = CLI_OK;
    if (config_parse(text, origin, &wanted, &cli->error) != OK) {
        return cli_fail_error(cli, CLI_LOCAL);
    }
    for (const struct config_warning *w = wanted->warnings; w != NULL; w = w->next) {
        cli_note("warning: %s: %s", w->place, w->text);
    }
    if (!fresh && !cluster_is_new(c) && !same_cluster(c->config, wanted)) {
        code = cli_fail(cli, CLI_LOCAL,
                        "%s has the data of another cluster, '%s' (%u nodes): start "
                        "that one with 'synod cluster up --dir %s', or choose another directory "
                        "with --dir (for make: DIR=PATH)",
                        c->dir, c->config->cluster.name, c->config->cluster.members_count,
                        shell_word(c->dir).text);
    } else if (runs(c)) {
        code = cli_fail(cli, CLI_LOCAL,
                        "a cluster is running in %s: stop it first, with 'synod cluster down --dir "
                        "%s'",
                        c->dir, shell_word(c->dir).text);
    } else if (fresh) {
        code = cluster_delete_data(c, args->values[UP_RESTORE].set ? wanted : NULL);
    }
    config_free(c->config);
    c->config = wanted;
    return code == CLI_OK ? write_config(c, text) : code;
}

/* Which configuration: the one given, the one that is there, or a new one. */
static int configure(struct cluster *c, const struct cli_args *args)
{
    const struct cli_value *v = args->values;
    const char *given = v[UP_CONFIG].set ? v[UP_CONFIG].text : NULL;
    const char *path = cluster_path(c, "cluster", ".yaml");
    const char *store = v[UP_STORE].set ? v[UP_STORE].text : NULL;
    bool made = v[UP_NODES].set || v[UP_ENGINE].set || v[UP_BASE_PORT].set ||
                v[UP_FIRST_REVISION].set || store != NULL;
    bool fresh = v[UP_FRESH].set;
    struct buf old;
    struct buf file;
    struct buf text;
    buf_init(&old, TEXT_MAX);
    buf_init(&file, TEXT_MAX);
    buf_init(&text, TEXT_MAX);
    bool exists = config_read(path, &old, NULL) == OK;
    int err = given == NULL ? OK : config_read(given, &file, &c->cli->error);
    const struct bytes source = buf_bytes(given != NULL ? &file : &old);
    bool partial = err == OK && config_has_only_settings(source, &c->cli->arena);
    if (partial || (given != NULL && made && err == OK)) {
        err = config_check_settings(source, given != NULL ? given : path, &c->cli->error);
    }
    int code = CLI_OK;
    if (given != NULL && made && !partial && err == OK) {
        code = cli_fail(c->cli, CLI_USAGE,
                        "--config FILE sets nodes, engine and ports: leave out --nodes, --engine, "
                        "--store, --first-revision and --base-port, or its section 'cluster'");
    } else if (err != OK) {
        code = cli_fail_error(c->cli, made && !partial ? CLI_USAGE : CLI_LOCAL);
    } else if ((given != NULL || exists) && !made && !partial) {
        ERR_IGNORE(buf_append_bytes(&text, source)); /* as large */
    } else {
        code = store == NULL ? CLI_OK : check_store(c, store, fresh);
        code = code != CLI_OK ? code : make_text(c, args, &text);
        config_copy_settings(source, store, &c->cli->arena, &text);
        given = NULL; /* the lines of the text are not those of that file */
    }
    bool same = bytes_equal(buf_bytes(&old), buf_bytes(&text));
    bool secures = c->tls && access(cluster_path(c, CLI_CERT_DIR, "/ca.crt"), F_OK) != 0;
    if (code == CLI_OK && (fresh || !same || secures)) {
        code = replace_config(c, buf_bytes(&text), given == NULL ? "cluster.yaml" : given, args);
    }
    buf_release(&old);
    buf_release(&file);
    buf_release(&text);
    return code;
}

/* If this ends half way, the members that it has restored refuse the empty ones. */
static int configure_restored(struct cluster *c, const struct cli_args *args)
{
    const struct cli_value *v = args->values;
    struct snapshot_file file;
    uint64_t first;
    if (!v[UP_FRESH].set && !cluster_is_new(c)) {
        return cli_fail(c->cli, CLI_LOCAL,
                        "%s has the data of a cluster, and a restore never overwrites data; choose "
                        "another directory with --dir",
                        c->dir);
    }
    int code = cli_snapshot_open(c->cli, v[UP_RESTORE].text,
                                 v[UP_KEEP_HISTORY].set ? NULL : &v[UP_FIRST_REVISION], &file,
                                 &first);
    if (code != CLI_OK) {
        return code;
    }
    code = configure(c, args);
    for (uint32_t i = 0; code == CLI_OK && i < c->config->cluster.members_count; i++) {
        const char *name = c->config->cluster.members[i].name;
        code = cli_serve_restore(c->cli, c->config, name, cluster_path(c, name, ""), NULL, &file,
                                 first);
    }
    snapshot_file_release(&file);
    if (file.stream != NULL) {
        (void) fclose(file.stream); /* nothing was written */
    }
    return code;
}

static int run_up(struct cli *cli, const struct cli_args *args)
{
    const struct cli_value *v = args->values;
    struct cluster c = {.cli = cli,
                        .dir = v[UP_DIR].set ? v[UP_DIR].text : cluster_default_dir(cli)};
    if (v[UP_FRESH].set && !v[UP_DIR].set && strcmp(c.dir, CLUSTER_DIR_DEFAULT) != 0) {
        return cli_fail(cli, CLI_USAGE,
                        "--fresh deletes data, so it does not rely on $" CLUSTER_DIR_VARIABLE
                        "; add --dir %s",
                        shell_word(c.dir).text);
    }
    if (v[UP_KEEP_HISTORY].set && (!v[UP_RESTORE].set || v[UP_FIRST_REVISION].set)) {
        return cli_fail(cli, CLI_USAGE,
                        "--keep-history needs --restore FILE, and cannot be combined with "
                        "--first-revision");
    }
    if (node_dir_has(c.dir, "log") && node_dir_has(c.dir, "key")) {
        return cli_fail(cli, CLI_LOCAL,
                        "%s is the data directory of one node; start that with 'synod serve "
                        "--data-dir %s', or give another --dir",
                        c.dir, c.dir);
    }
    if (node_data_make_dirs(c.dir, &cli->failure) != OK) {
        error_advise(&cli->failure, "give a directory this user can write to (--dir)");
        return cli_fail_error(cli, CLI_LOCAL);
    }
    c.engine = v[UP_ENGINE].set ? cli_engine_name(v[UP_ENGINE].text) : NULL;
    c.tls = v[UP_TLS].set;
    cli->timeout_ms = STATUS_TIMEOUT_MS;
    int code = load(&c);
    code = code != CLI_OK || v[UP_FRESH].set ? code : check_release(&c);
    if (code == CLI_OK) {
        code = v[UP_RESTORE].set ? configure_restored(&c, args) : configure(&c, args);
    }
    if (code == CLI_OK) {
        code = cluster_start(&c, v[UP_DETACH].set,
                             v[UP_WAIT].set ? (uint64_t) v[UP_WAIT].number
                                            : CLUSTER_WAIT_S * 1000);
    }
    config_free(c.config);
    return code;
}

const struct cli_command cli_cluster_up = {
    .group = "Nodes and clusters",
    .name = "cluster up",
    .summary = "start a cluster on this machine, or its missing nodes",
    .description =
        "Starts a process for each node that is not running, waits until all are serving, and\n"
        "lists them. It then supervises the nodes it started: it reports any that exit, and\n"
        "Ctrl-C stops them. An existing cluster in DIR keeps its nodes, its data and, without\n"
        "--base-port, its ports. It also keeps its engine; 'synod cluster engine' changes that.\n"
        "Membership changes are picked up if a new member joins with --data-dir DIR/NAME.\n\n"
        "A FILE without the section 'cluster' supplies only settings, and the flags the rest.\n",
    .examples = "  synod cluster up\n"
                "  synod cluster up --nodes 5 --engine multipaxos --dir /tmp/five --detach\n"
                "  synod cluster up --config cluster-configs/nodes-5.yaml --dir /tmp/other\n",
    CLI_FLAGS(up_flags),
    .run = run_up,
};

/* ---- A cluster that exists ---- */

/* Clients follow $SYNOD_ENDPOINTS, so a user may believe that these commands do, too. Those that
 * scripts have long used with any endpoints only warn. */
static int check_endpoints(const struct cluster *c)
{
    struct cli *cli = c->cli;
    const char *endpoints = cli->env->endpoints;
    bool same = endpoints == NULL || endpoints[0] == '\0';
    for (uint32_t i = 0; !same && i < c->config->cluster.members_count; i++) {
        const char *port = cli_format(cli, ":%u", c->config->cluster.members[i].client.port);
        const char *at = strstr(endpoints, port);
        same = at != NULL && strspn(at + strlen(port), "0123456789") == 0;
    }
    if (same) {
        return CLI_OK;
    }
    const char *text = cli_format(cli,
                                  "this command addresses the cluster in %s, but $SYNOD_ENDPOINTS "
                                  "names another; choose with --dir or $" CLUSTER_DIR_VARIABLE,
                                  c->dir);
    if (cli->command != &cli_cluster_start && cli->command != &cli_cluster_stop &&
        cli->command != &cli_cluster_status && cli->command != &cli_cluster_down) {
        return cli_fail(cli, CLI_USAGE, "%s", text);
    }
    cli_note("warning: %s", text);
    return CLI_OK;
}

int cluster_open(struct cluster *c, const struct cli_value *dir)
{
    struct cli *cli = c->cli;
    c->dir = dir->set ? dir->text : cluster_default_dir(cli);
    cli->timeout_ms = STATUS_TIMEOUT_MS;
    int code = load(c);
    if (code == CLI_OK && c->config == NULL) {
        code = cli_fail(cli, CLI_LOCAL,
                        "there is no cluster in %s: specify its directory with --dir, or create a "
                        "new cluster with 'synod cluster up'",
                        c->dir);
    }
    bool starts = cli->command == &cli_cluster_start || cli->command == &cli_cluster_restart;
    code = code != CLI_OK || !starts ? code : check_release(c);
    return code != CLI_OK || dir->set ? code : check_endpoints(c);
}

static const struct cli_flag down_flags[] = {CLUSTER_FLAG_DIR};

static int run_down(struct cli *cli, const struct cli_args *args)
{
    struct cluster c = {.cli = cli};
    int code = cluster_open(&c, &args->values[0]);
    code = code != CLI_OK ? code : cluster_stop(&c);
    config_free(c.config);
    return code;
}

const struct cli_command cli_cluster_down = {
    .group = "Nodes and clusters",
    .name = "cluster down",
    .summary = "stop all nodes of a local cluster",
    .description =
        "Asks each node to stop and waits for it; a node that is still running after 10 s is\n"
        "killed. The data is kept: 'synod cluster up' starts the cluster again. It is not an\n"
        "error if no node is running.\n",
    .examples = "  synod cluster down\n  synod cluster down --dir /tmp/five\n",
    CLI_FLAGS(down_flags),
    .run = run_down,
};
