/*
 * cli_cert.c - `synod cert`: a directory with an authority, and certificates of nodes and users.
 */
#include <errno.h>
#include <glob.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "tools/cli/cli_internal.h"
#include "kv/config/config.h"
#include "kv/datadir/node_data.h"
#include "net/tls/tls_issue.h"

#define DAYS_DEFAULT 365

enum { AUTHORITY_DAYS = 3650, HOSTS_MAX = 64 };

enum { CERT_DIR, CERT_CONFIG, CERT_NODE, CERT_HOSTS, CERT_USER, CERT_RENEW, CERT_DAYS };

static const struct cli_flag cert_flags[] = {
    [CERT_DIR] = {"dir", 0, FLAG_TEXT, "DIR",
                  "directory of the certificates (default ./" CLI_CERT_DIR ")", NULL},
    [CERT_CONFIG] = {"config", 'c', FLAG_TEXT, "FILE",
                     "issue certificates for every member and for the user root", NULL},
    [CERT_NODE] = {"node", 0, FLAG_TEXT, "NAME", "issue a certificate for one node; needs --hosts",
                   NULL},
    [CERT_HOSTS] = {"hosts", 0, FLAG_TEXT, "LIST",
                    "(additional) host names and addresses at which clients reach the nodes", NULL},
    [CERT_USER] = {"user", 0, FLAG_TEXT, "NAME", "issue a client certificate for this user", NULL},
    [CERT_RENEW] = {"renew", 0, FLAG_SWITCH, NULL, "renew all node and user certificates in DIR",
                    NULL},
    [CERT_DAYS] = {"days", 0, FLAG_NUMBER, "N",
                   "validity period in days (default " HELP_NUMBER(DAYS_DEFAULT) ")", NULL},
};

/* One run. */
struct issuer {
    struct cli *cli;
    const char *dir;
    uint32_t days;
    const char *hosts; /* of each node, with commas; NULL: no more */
};

static const char *path_of(struct cli *cli, const char *dir, const char *kind, const char *name,
                           const char *suffix)
{
    return cli_format(cli, "%s/%s%s%s", dir, kind, name, suffix);
}

static int tell(const struct issuer *is, int err, const struct tls_order *o,
                const struct tls_date *end)
{
    if (err != OK) {
        return cli_fail_error(is->cli, CLI_LOCAL);
    }
    cli_print(is->cli, "wrote %.3000s, valid until %s\n", o->cert, end->text);
    return CLI_OK;
}

static int ensure_authority(const struct issuer *is)
{
    const struct tls_files f = cli_cert_files(is->cli, is->dir, "", "ca");
    const struct tls_order o = {.cert = f.cert,
                                .key = f.key,
                                .name = "Synod authority",
                                .days = AUTHORITY_DAYS};
    struct tls_date end;
    if (access(f.cert, F_OK) == 0) {
        return CLI_OK;
    }
    int err = node_data_make_dirs(is->dir, &is->cli->failure);
    err = err != OK ? err : tls_issue_authority(&o, &end, &is->cli->error);
    return tell(is, err, &o, &end);
}

static int issue(const struct issuer *is, struct tls_order o)
{
    const struct tls_files authority = cli_cert_files(is->cli, is->dir, "", "ca");
    struct tls_date end;
    o.days = is->days;
    return tell(is, tls_issue(&authority, &o, &end, &is->cli->error), &o, &end);
}

/* A node's is also for its own machine, where probes and operators ask it. `host` may be NULL. */
static int issue_named(const struct issuer *is, const char *kind, const char *name,
                       const char *host)
{
    const char *hosts[HOSTS_MAX] = {"localhost", "127.0.0.1", "::1", host};
    uint32_t count =
        host == NULL || strcmp(host, hosts[0]) == 0 || strcmp(host, hosts[1]) == 0 ? 3 : 4;
    char *rest = is->hosts == NULL ? NULL : arena_strdup(&is->cli->arena, is->hosts);
    while (rest != NULL && count < HOSTS_MAX) {
        hosts[count++] = strsep(&rest, ",");
    }
    if (rest != NULL) {
        return cli_fail(is->cli, CLI_USAGE, "--hosts: give at most %d", HOSTS_MAX - 4);
    }
    if (strchr(name, '/') != NULL) {
        return cli_fail(is->cli, CLI_USAGE,
                        "'%.80s' is used as a file name, so it must not contain /", name);
    }
    const struct tls_files f = cli_cert_files(is->cli, is->dir, kind, name);
    const struct tls_order o = {.cert = f.cert,
                                .key = f.key,
                                .name = name,
                                .hosts = hosts,
                                .hosts_count = strcmp(kind, CLI_CERT_NODE) == 0 ? count : 0};
    int code = ensure_authority(is);
    return code != CLI_OK ? code : issue(is, o);
}

/* With `all`, it also replaces those that are there. */
static int issue_cluster(const struct issuer *is, const struct config *c, bool all)
{
    int code = CLI_OK;
    for (uint32_t i = 0; i <= c->cluster.members_count && code == CLI_OK; i++) {
        const struct config_member *m =
            i < c->cluster.members_count ? &c->cluster.members[i] : NULL;
        const char *kind = m != NULL ? CLI_CERT_NODE : CLI_CERT_USER;
        const char *name = m != NULL ? m->name : "root";
        if (all || access(cli_cert_files(is->cli, is->dir, kind, name).cert, F_OK) != 0) {
            code = issue_named(is, kind, name, m != NULL ? m->client.host : NULL);
        }
    }
    return code;
}

int cli_cert_complete(struct cli *cli, const char *dir, const struct config *c)
{
    return issue_cluster(&(struct issuer){.cli = cli, .dir = dir, .days = DAYS_DEFAULT}, c, false);
}

/* Returns the new end of the list. */
static const char **add_if_missing(const char **end, const char *path)
{
    struct stat st;
    *end = path;
    return lstat(path, &st) != 0 && errno == ENOENT ? end + 1 : end;
}

const char *const *cli_cert_missing(struct cli *cli, const char *dir, const struct config *c)
{
    struct tls_files files[NODES_MAX + 2] = {cli_cert_files(cli, dir, "", "ca"),
                                             cli_cert_files(cli, dir, CLI_CERT_USER, "root")};
    uint32_t count = 2;
    for (uint32_t i = 0; i < c->cluster.members_count; i++) {
        files[count++] = cli_cert_files(cli, dir, CLI_CERT_NODE, c->cluster.members[i].name);
    }
    const char **paths = arena_alloc(&cli->arena, (2 * count + 2) * sizeof *paths);
    const char **end = paths;
    for (uint32_t i = 0; i < count; i++) {
        end = add_if_missing(add_if_missing(end, files[i].cert), files[i].key);
    }
    *add_if_missing(end, dir) = NULL;
    return paths;
}

/* Goes on behind one that fails. */
static int renew(const struct issuer *is)
{
    glob_t found = {0};
    int code = CLI_OK;
    /* A search that fails finds no certificate. */
    (void) glob(path_of(is->cli, is->dir, CLI_CERT_NODE, "*", ".crt"), 0, NULL, &found);
    (void) glob(path_of(is->cli, is->dir, CLI_CERT_USER, "*", ".crt"), GLOB_APPEND, NULL, &found);
    if (found.gl_pathc == 0) {
        code = cli_fail(is->cli, CLI_LOCAL,
                        "%s has no certificate to renew; specify the certificate directory with "
                        "--dir",
                        is->dir);
    }
    for (size_t i = 0; i < found.gl_pathc; i++) {
        buf_clear(&is->cli->error);
        error_clear(&is->cli->failure);
        code =
            issue(is, (struct tls_order){.cert = found.gl_pathv[i]}) != CLI_OK ? CLI_LOCAL : code;
    }
    globfree(&found);
    return code;
}

static int run_cert(struct cli *cli, const struct cli_args *args)
{
    const struct cli_value *v = args->values;
    int64_t days = v[CERT_DAYS].set ? v[CERT_DAYS].number : DAYS_DEFAULT;
    const struct issuer is = {.cli = cli,
                              .dir = v[CERT_DIR].set ? v[CERT_DIR].text : CLI_CERT_DIR,
                              .days = (uint32_t) days,
                              .hosts = v[CERT_HOSTS].text};
    if (v[CERT_CONFIG].set + v[CERT_NODE].set + v[CERT_USER].set + v[CERT_RENEW].set != 1) {
        return cli_fail(cli, CLI_USAGE,
                        "give one of --config FILE, --node NAME, --user NAME and --renew");
    }
    if (!v[CERT_CONFIG].set && v[CERT_NODE].set != v[CERT_HOSTS].set) {
        return cli_fail(cli, CLI_USAGE,
                        "--node needs --hosts, and --hosts needs --node or --config");
    }
    if (days > AUTHORITY_DAYS) {
        return cli_fail(cli, CLI_USAGE, "--days: give at most %d", AUTHORITY_DAYS);
    }
    if (v[CERT_RENEW].set) {
        return renew(&is);
    }
    if (!v[CERT_CONFIG].set) {
        if (access(cli_cert_files(cli, is.dir, "", "ca").cert, F_OK) != 0) {
            cli_print(cli,
                      "%.3000s gets a new CA, which no running cluster trusts; to use a cluster's "
                      "CA, specify its directory with --dir\n",
                      is.dir);
        }
        return v[CERT_NODE].set ? issue_named(&is, CLI_CERT_NODE, v[CERT_NODE].text, NULL)
                                : issue_named(&is, CLI_CERT_USER, v[CERT_USER].text, NULL);
    }
    struct config *config = NULL;
    int code = config_load(v[CERT_CONFIG].text, &config, &cli->error) == OK
                   ? issue_cluster(&is, config, true)
                   : cli_fail_error(cli, CLI_LOCAL);
    config_free(config);
    return code;
}

const struct cli_command cli_cert = {
    .group = "Nodes and clusters",
    .name = "cert",
    .summary = "create or renew TLS certificates for nodes and clients",
    .description =
        "Writes node-NAME.crt or user-NAME.crt into DIR, each with its .key. If DIR has no\n"
        "certificate authority (CA), it first creates one that is valid for ten years: ca.crt and\n"
        "ca.key. It never replaces the CA or a key; to get a new key, delete the old one first.\n\n"
        "A node needs ca.crt and its own two files ('synod serve --tls-dir DIR'), and reloads\n"
        "them without a restart. A client needs ca.crt and its own two files (--cacert, --cert,\n"
        "--key). Anyone who has ca.key can act as any user, so keep it off the nodes.\n",
    .examples = "  synod cert --config cluster.yaml --hosts synod.example.org\n"
                "  synod cert --user alice\n"
                "  synod cert --node n4 --hosts 10.0.0.4\n"
                "  synod cert --renew\n",
    CLI_FLAGS(cert_flags),
    .run = run_cert,
};
