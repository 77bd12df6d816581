/*
 * cli_cluster.c - cluster up and down: a whole cluster on this machine.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/durable.h"
#include "base/mem.h"
#include "base/text/shell.h"
#include "tools/cli/cluster/cluster_access.h"
#include "tools/cli/cluster/resolver.h"
#include "tools/cli/cluster/cluster_targets.h"
#include "tools/cli/node/other_data.h"
#include "tools/cli/node/serve_options.h"
#include "tools/cli/node/start_check.h"
#include "kv/config/config_flat.h"
#include "kv/datadir/node_data.h"
#include "kv/datadir/node_dir.h"
#include "kv/disk/store.h"
#include "kv/disk/store_kind.h"
#include "tools/offline/snapshot_file.h"

#define NODES_DEFAULT 3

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
    UP_SWITCH_ENGINE,
    UP_STORE,
    UP_DEFAULT_STORE,
    UP_FIRST_REVISION,
    UP_DIR,
    UP_BASE_PORT,
    UP_TLS,
    UP_DETACH,
    UP_FRESH,
    UP_RESTORE,
    UP_KEEP_HISTORY,
    UP_ACCEPT_CORRUPT,
    UP_ACCEPT_LOSS,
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
    [UP_SWITCH_ENGINE] = {"switch-engine", 0, FLAG_TEXT, "ENGINE",
                          "like --engine, but also switches an existing cluster", NULL},
    [UP_DEFAULT_STORE] = {"default-store", 0, FLAG_TEXT, "STORE",
                          "like --store, unless DIR keeps its cluster or a setting names a store",
                          NULL},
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
    [UP_FRESH] = {"fresh", 0, FLAG_SWITCH, NULL,
                  "first delete all data in DIR, but keep nodes, ports and settings", NULL},
    [UP_RESTORE] = {"restore", 0, FLAG_TEXT, "FILE", "bootstrap a new cluster from this snapshot",
                    NULL},
    [UP_KEEP_HISTORY] = {"keep-history", 0, FLAG_SWITCH, NULL,
                         "with --restore: continue at the snapshot's revision", NULL},
    [UP_ACCEPT_CORRUPT] = CLI_ACCEPT_CORRUPT_FLAG,
    [UP_ACCEPT_LOSS] = CLI_ACCEPT_LOSS_FLAG,
    [UP_WAIT] = {"wait", 0, FLAG_DURATION, "TIME",
                 "give up if the cluster is not ready within this time (default " HELP_NUMBER(
                     CLUSTER_WAIT_S) "s)",
                 NULL},
};

/* The variables of `make cluster`. */
static const char *const up_variables[ARRAY_SIZE(up_flags)] = {
    [UP_CONFIG] = "CONFIG", [UP_NODES] = "NODES",          [UP_ENGINE] = "ENGINE",
    [UP_STORE] = "STORE",   [UP_SWITCH_ENGINE] = "ENGINE", [UP_BASE_PORT] = "BASE_PORT",
    [UP_DIR] = "DIR",       [UP_DETACH] = "DETACH",        [UP_FRESH] = "FRESH",
    [UP_TLS] = "TLS",
};

/* `make cluster` always gives --default-store. */
static bool is_from_make(const struct cluster *c, const struct cli_args *args)
{
    return args->values[UP_DEFAULT_STORE].set && cli_getenv(c->cli, "MAKELEVEL") != NULL;
}

/* Returns the command with these flags, as a line for make if the user came that way. */
static const char *up_line(const struct cluster *c, const struct cli_args *args)
{
    const bool make = is_from_make(c, args);
    const char *line = make ? "make cluster" : "synod cluster up";
    for (size_t i = 0; i < ARRAY_SIZE(up_flags); i++) {
        const struct cli_value *v = &args->values[i];
        const struct shell_word word = shell_word(v->text != NULL ? v->text : "1");
        if (v->set && !make) {
            line = cli_format(c->cli, "%s --%s", line, up_flags[i].name);
            line = v->text != NULL ? cli_format(c->cli, "%s %s", line, word.text) : line;
        } else if (v->set && up_variables[i] != NULL) {
            line = cli_format(c->cli, "%s %s=%s", line, up_variables[i], word.text);
        }
    }
    return line;
}

/* Refuses flags that do not fit the data in DIR, and prints the command that starts over. */
static int refuse_misfit(const struct cluster *c, const struct cli_args *args, const char *cause)
{
    struct cli_args again = *args;
    again.values[UP_FRESH].set = true;
    again.values[UP_DIR] = (struct cli_value){.set = true, .text = c->dir};
    if (c->engine == NULL && !args->values[UP_CONFIG].set) {
        again.values[UP_ENGINE] = (struct cli_value){.set = true, .text = cluster_last_engine(c)};
    }
    return cli_fail(c->cli, CLI_LOCAL,
                    "%s; choose another directory with %s, or delete the data and start over: %s",
                    cause, is_from_make(c, args) ? "DIR=" : "--dir", up_line(c, &again));
}

/* Refuses a file system that nodes would refuse, and prints the command for another directory. */
static int check_file_system(const struct cluster *c, const struct cli_args *args)
{
    const char *flaw = cluster_running(c) == 0 ? cluster_access_probe(c) : NULL;
    if (flaw == NULL) {
        return CLI_OK;
    }
    struct cli_args again = *args;
    again.values[UP_FRESH].set = false; /* The other directory may have data. */
    again.values[UP_DIR].set = false;
    return cli_fail(c->cli, CLI_LOCAL,
                    "%s; use a directory on a Linux file system: %s %s$HOME/" CLUSTER_DIR_DEFAULT,
                    flaw, up_line(c, &again), is_from_make(c, args) ? "DIR=" : "--dir ");
}

/* As in cluster-configs/, where 2379 is node 1's. */
static const uint16_t usual_ports[] = {2379, 22379, 32379, 42379, 52379, 62379, 12379};

/* Returns the client port of node i, from 0, or 0 if there is none. A cluster that is not on the
 * usual ports grows after its highest one, because the usual ones may belong to another cluster. */
static int64_t choose_port(const struct config *old, const struct cli_value *base, uint32_t i)
{
    if (base->set) {
        return base->number > 0 && base->number < UINT16_MAX ? base->number + 2 * i : 0;
    }
    bool usual = true;
    int64_t highest = 0;
    for (uint32_t k = 0; old != NULL && k < old->cluster.members_count; k++) {
        const struct config_member *m = &old->cluster.members[k];
        usual = usual && k < ARRAY_SIZE(usual_ports) && m->client.port == usual_ports[k];
        highest = (int64_t) u64_max((uint64_t) highest, u64_max(m->client.port, m->peer.port));
    }
    if (usual) {
        return i < ARRAY_SIZE(usual_ports) ? usual_ports[i] : 0;
    }
    return highest + 1 + 2 * ((int64_t) i - old->cluster.members_count);
}

/* Appends the line of node i, from 0. It keeps its addresses, unless the flags ask for new ones. */
static int add_member(const struct cluster *c, const struct cli_value *v, uint32_t i,
                      struct buf *text)
{
    const struct cli_value *base = &v[UP_BASE_PORT];
    const int64_t port = choose_port(c->config, base, i);
    struct config_member m = {.peer.host = "127.0.0.1", .client.host = "127.0.0.1"};
    if (!base->set && c->config != NULL && i < c->config->cluster.members_count) {
        m = c->config->cluster.members[i];
    } else if (port > 0 && port < UINT16_MAX) {
        m.client.port = (uint16_t) port;
        m.peer.port = (uint16_t) (m.client.port + 1);
    } else {
        return cli_fail(c->cli, CLI_USAGE, "there is no port for node %u; give --base-port %s",
                        i + 1, base->set ? "a number from 1 to 65000" : "PORT");
    }
    int err =
        buf_printf(text, "    - {id: %u, name: n%u, peer: \"%s\", client: \"%s\"}\n", i + 1, i + 1,
                   cli_address(c->cli, "", &m.peer), cli_address(c->cli, "", &m.client));
    ASSERT(err == OK); /* CLUSTER_TEXT_MAX is enough for all members */
    return CLI_OK;
}

/* Counts today's members, and leaves c->config with those that the cluster began with. */
static uint32_t count_members(const struct cluster *c)
{
    struct config config = *c->config;
    struct cluster today = *c;
    today.config = &config;
    (void) cluster_read_members(&today); /* Only their number matters here. */
    return config.cluster.members_count + today.elsewhere;
}

/* The configuration of N nodes on this machine. */
static int make_text(const struct cluster *c, const struct cli_args *args, struct buf *text)
{
    struct cli *cli = c->cli;
    const struct cli_value *v = args->values;
    int64_t nodes = v[UP_NODES].set     ? v[UP_NODES].number
                    : c->config == NULL ? NODES_DEFAULT
                                        : c->config->cluster.members_count;
    const char *engine = c->engine != NULL ? c->engine : DEFAULT_ENGINE;
    if (nodes < 1 || nodes > CLIENT_ENDPOINTS_MAX) {
        return cli_fail(cli, CLI_USAGE, "--nodes %lld: give a number from 1 to %d",
                        (long long) nodes, (int) CLIENT_ENDPOINTS_MAX);
    }
    uint64_t first = DEFAULT_FIRST_REVISION;
    if (cli_first_revision(cli, &v[UP_FIRST_REVISION], &first) != CLI_OK) {
        return CLI_USAGE;
    }
    if (!v[UP_FRESH].set && !cluster_is_new(c)) {
        engine = c->config->cluster.engine; /* the file only says what the cluster began with */
        if (nodes == count_members(c)) {
            nodes = c->config->cluster.members_count;
        }
        if (v[UP_FIRST_REVISION].set && first != c->config->cluster.first_revision) {
            return refuse_misfit(
                c, args,
                cli_format(cli, "the cluster in %s was bootstrapped at another revision", c->dir));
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
static int check_store(const struct cluster *c, const char *store, const struct cli_args *args)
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
    count = args->values[UP_FRESH].set ? 0 : cluster_directories(c, names);
    for (uint32_t i = 0; i < count; i++) {
        const char *found = store_kind_at(cluster_path(c, names[i], "/log"), store);
        if (strcmp(found, store) != 0) {
            return refuse_misfit(
                c, args, cli_format(c->cli, "the cluster in %s has its log on %s", c->dir, found));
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

/* In a directory that has lost its cluster.yaml, refuses one that does not fit the data. It also
 * refuses --fresh, which deletes only the nodes that the lost file has named. */
static int check_old_data(const struct cluster *c, const struct config *wanted, bool fresh)
{
    for (uint32_t i = 0; i < wanted->cluster.members_count; i++) {
        struct node_card card;
        node_card_load(&card, cluster_path(c, wanted->cluster.members[i].name, ""));
        if (card.id != 0 && (fresh || strcmp(card.identity.name, wanted->cluster.name) != 0)) {
            return cli_fail(c->cli, CLI_LOCAL,
                            "%s has the data of the cluster '%s' (%u nodes), but no cluster.yaml; "
                            "repeat the command that created that cluster, with its --nodes or "
                            "--config%s, or choose another directory with --dir",
                            c->dir, card.identity.name, card.members.members.count,
                            fresh ? " and without --fresh" : "");
        }
    }
    return CLI_OK;
}

/* Deletes the data, unless the new cluster could not start. */
static int start_over(const struct cluster *c, struct config *wanted, bool restores)
{
    const bool had_data = !cluster_is_new(c);
    const char *certs = cluster_path(c, CLI_CERT_DIR, "");
    const char *const *missing = cli_cert_missing(c->cli, certs, wanted);
    int code = c->config == NULL ? CLI_OK : start_check_successor(c, wanted, restores);
    if (code != CLI_OK) {
        cli_note("nothing was deleted, because the new cluster could not start");
    } else {
        code = cluster_delete_data(c, restores ? wanted : NULL);
    }
    if (code == CLI_OK && had_data) {
        cli_note("deleted the old data in %s", c->dir);
    }
    /* The check creates certificates, with which the old cluster would turn to TLS. */
    bool removed = false;
    for (; code != CLI_OK && *missing != NULL; missing++) {
        removed |= remove(*missing) == 0;
    }
    if (removed) {
        cli_note("removed the new certificates from %s again", certs);
    }
    return code;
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
    if (c->config == NULL && check_old_data(c, wanted, fresh) != CLI_OK) {
        code = CLI_LOCAL;
    } else if (!fresh && !cluster_is_new(c) && !same_cluster(c->config, wanted)) {
        code = refuse_misfit(c, args,
                             cli_format(cli,
                                        "%s has the data of another cluster, '%s' (%u nodes), "
                                        "which 'synod cluster up --dir %s' starts",
                                        c->dir, c->config->cluster.name, count_members(c),
                                        shell_word(c->dir).text));
    } else if (cluster_running(c) > 0) {
        code = cli_fail(cli, CLI_LOCAL,
                        "a cluster is running in %s: stop it first, with 'synod cluster down --dir "
                        "%s'",
                        c->dir, shell_word(c->dir).text);
    } else if (fresh) {
        code = start_over(c, wanted, args->values[UP_RESTORE].set);
    }
    config_free(c->config);
    c->config = wanted;
    return code == CLI_OK ? write_config(c, text) : code;
}

/* Copies the section "cluster" of the file. It checks the file first, so errors name its lines. */
static int copy_cluster(struct cli *cli, struct bytes source, const char *file, struct buf *text)
{
    struct config *parsed = NULL;
    if (config_parse(source, file, &parsed, &cli->error) != OK) {
        return cli_fail_error(cli, CLI_LOCAL);
    }
    config_free(parsed);
    config_copy_cluster(source, &cli->arena, text);
    return CLI_OK;
}

/* Which configuration: the one given, the one that is there, or a new one. */
static int configure(struct cluster *c, const struct cli_args *args)
{
    const struct cli_value *v = args->values;
    const char *given = v[UP_CONFIG].set ? v[UP_CONFIG].text : NULL;
    const char *path = cluster_path(c, "cluster", ".yaml");
    const char *store = v[UP_STORE].set ? v[UP_STORE].text : NULL;
    bool made = v[UP_NODES].set || v[UP_ENGINE].set || v[UP_BASE_PORT].set ||
                v[UP_FIRST_REVISION].set || (store != NULL && given == NULL);
    bool fresh = v[UP_FRESH].set;
    made = made || (c->switches && given == NULL && (fresh || cluster_is_new(c)));
    struct buf old;
    struct buf file;
    struct buf text;
    buf_init(&old, CLUSTER_TEXT_MAX);
    buf_init(&file, CLUSTER_TEXT_MAX);
    buf_init(&text, CLUSTER_TEXT_MAX);
    bool exists = config_read(path, &old, NULL) == OK;
    int err = given == NULL ? OK : config_read(given, &file, &c->cli->error);
    const struct bytes source = buf_bytes(given != NULL ? &file : &old);
    bool partial = err == OK && config_has_only_settings(source, &c->cli->arena);
    if (partial || (given != NULL && made && err == OK)) {
        err = config_check_settings(source, given != NULL ? given : path, &c->cli->error);
    }
    const char *kept = NULL; /* The file that replaces DIR's must not change the store. */
    if (store == NULL && v[UP_DEFAULT_STORE].set && !config_sets_log_store(source, c->arena)) {
        if (c->config == NULL || (given != NULL && (fresh || cluster_is_new(c)))) {
            store = v[UP_DEFAULT_STORE].text;
        } else if (config_sets_log_store(buf_bytes(&old), c->arena)) {
            kept = c->config->storage.log;
        }
    }
    const bool whole = (given != NULL || exists) && !made && !partial;
    int code = CLI_OK;
    if (given != NULL && made && !partial && err == OK) {
        code = cli_fail(c->cli, CLI_USAGE,
                        "--config FILE sets nodes, engine and ports: leave out --nodes, --engine, "
                        "--first-revision and --base-port, or its section 'cluster'");
    } else if (err != OK) {
        code = cli_fail_error(c->cli, made && !partial ? CLI_USAGE : CLI_LOCAL);
    } else if (whole && (given == NULL || (store == NULL && kept == NULL))) {
        ERR_IGNORE(buf_append_bytes(&text, source)); /* as large */
    } else {
        code = store == NULL ? CLI_OK : check_store(c, store, args);
        if (code == CLI_OK) {
            code = whole ? copy_cluster(c->cli, source, given, &text) : make_text(c, args, &text);
        }
        config_copy_settings(source, store != NULL ? store : kept, &c->cli->arena, &text);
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
    const struct cli_accepted accepted = {.corrupt = v[UP_ACCEPT_CORRUPT].set,
                                          .loss = v[UP_ACCEPT_LOSS].set};
    int code = cli_snapshot_open(c->cli, v[UP_RESTORE].text,
                                 v[UP_KEEP_HISTORY].set ? NULL : &v[UP_FIRST_REVISION], accepted,
                                 &file, &first);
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

/* Creates DIR if it is missing, loads its cluster, and checks that this user can run it there. */
static int open_directory(struct cluster *c, const struct cli_args *args)
{
    struct cli *cli = c->cli;
    if (node_data_make_dirs(c->dir, &cli->failure) != OK) {
        error_advise(&cli->failure, "give a directory this user can write to (--dir)");
        return check_file_system(c, args) != CLI_OK ? CLI_LOCAL : cli_fail_error(cli, CLI_LOCAL);
    }
    int code = cluster_load(c);
    code = code != CLI_OK ? code : cluster_check_access(c);
    code = code != CLI_OK || args->values[UP_FRESH].set ? code : cluster_check_release(c);
    return code != CLI_OK ? code : check_file_system(c, args);
}

static int run_up(struct cli *cli, const struct cli_args *args)
{
    const struct cli_value *v = args->values;
    struct cluster c = {.cli = cli,
                        .arena = &cli->arena,
                        .dir = v[UP_DIR].set ? v[UP_DIR].text : cluster_default_dir(cli)};
    if (!v[UP_DIR].set &&
        resolver_check_variable(cli->env->variables, CLUSTER_DIR_VARIABLE, &cli->error) != OK) {
        return cli_fail_error(cli, CLI_USAGE);
    }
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
    c.switches = v[UP_SWITCH_ENGINE].set;
    c.engine = v[c.switches ? UP_SWITCH_ENGINE : UP_ENGINE].text;
    c.engine = c.engine != NULL ? cli_engine_name(c.engine) : NULL;
    if (c.engine != NULL && cli_check_engine(cli, c.engine) != CLI_OK) {
        return CLI_USAGE;
    }
    const bool had_dir = node_dir_has(c.dir, ".");
    const bool had_file = node_dir_has(c.dir, "cluster.yaml");
    c.tls = v[UP_TLS].set;
    c.port_wait_ms = v[UP_WAIT].set ? (uint64_t) v[UP_WAIT].number : 0;
    int code = open_directory(&c, args);
    if (code == CLI_OK && v[UP_FRESH].set && !v[UP_DIR].set && c.config != NULL) {
        code = cluster_check_deletion(&c);
    }
    if (code == CLI_OK) {
        code = v[UP_RESTORE].set ? configure_restored(&c, args) : configure(&c, args);
    }
    const bool keeps_data = !v[UP_FRESH].set && !v[UP_RESTORE].set && !cluster_is_new(&c);
    code = code != CLI_OK ? code : cluster_use_endpoints(&c);
    code = code != CLI_OK ? code : cluster_check_members(&c, UINT64_MAX);
    if (code == CLI_OK) {
        other_data_warn_of_serve(&c);
    }
    if (code == CLI_OK && c.certs != NULL) {
        code = cli_cert_complete(cli, c.certs, c.config);
        cli_flush(cli);
    }
    const uint64_t wait_ms = v[UP_WAIT].set ? (uint64_t) v[UP_WAIT].number : CLUSTER_WAIT_S * 1000;
    code = code != CLI_OK ? code : cluster_start(&c, v[UP_DETACH].set, wait_ms, cluster_welcome);
    /* Later commands would take the new file for that of the cluster that holds the ports, or for
     * that of old data which it may not fit. */
    const bool lacks_ports = code == CLI_PORT_IN_USE && cluster_is_new(&c);
    const bool may_not_fit = code != CLI_OK && keeps_data && cluster_running(&c) == 0;
    if (!had_file && (lacks_ports || may_not_fit)) {
        (void) unlink(cluster_path(&c, "cluster", ".yaml"));
    }
    if (code != CLI_OK && !had_dir) {
        (void) rmdir(c.dir); /* It stays unless it is empty. */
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
        "--base-port, its ports. Without --switch-engine, it also keeps its engine.\n"
        "Membership changes are picked up if a new member joins with --data-dir DIR/NAME.\n\n"
        "A FILE without the section 'cluster' supplies only settings, and the flags the rest.\n",
    .examples = "  synod cluster up\n"
                "  synod cluster up --nodes 5 --engine multipaxos --dir /tmp/five --detach\n"
                "  synod cluster up --config cluster-configs/paxos-5.yaml --store leveldb\n",
    CLI_FLAGS(up_flags),
    .run = run_up,
};

/* ---- cluster down ---- */

static const struct cli_flag down_flags[] = {CLUSTER_FLAG_DIR};

static int run_down(struct cli *cli, const struct cli_args *args)
{
    struct cluster c = {.cli = cli, .stops = true};
    int code = cluster_open(&c, &args->values[0]);
    code = code != CLI_OK ? code : cluster_stop(&c);
    if (code == CLI_OK && !c.invalid) {
        (void) cluster_read_members(&c); /* The warning below covers those that it skips. */
    }
    if (code == CLI_OK && targets_may_miss_member(&c)) {
        cli_note("warning: a member's data is not in %s; if it still runs, stop it yourself",
                 c.dir);
    }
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
        "error if no node is running. A member whose data is outside DIR is not stopped.\n",
    .examples = "  synod cluster down\n  synod cluster down --dir /tmp/five\n",
    CLI_FLAGS(down_flags),
    .run = run_down,
};
