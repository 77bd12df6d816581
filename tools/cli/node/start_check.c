/*
 * start_check.c - see start_check.h.
 */
#include "tools/cli/node/start_check.h"

#include <errno.h>
#include <libgen.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "net/address.h"
#include "tools/cli/cluster/cluster_ports.h"
#include "tools/cli/node/cli_review.h"
#include "tools/cli/node/serve_access.h"

/* Checks a path to which a node writes. `type` is S_IFDIR, S_IFSOCK, or 0 for any kind of file. */
static int check_path(const struct cluster *c, const char *path, mode_t type)
{
    struct stat st;
    bool usable = false;
    if (stat(path, &st) != 0) {
        usable = errno == ENOENT && access(dirname(arena_strdup(c->arena, path)), W_OK) == 0;
    } else if (type == 0 && S_ISDIR(st.st_mode)) {
        errno = EISDIR;
    } else if (type != 0 && (st.st_mode & S_IFMT) != type) {
        errno = EEXIST;
    } else {
        usable = access(path, W_OK) == 0;
    }
    if (usable) {
        return CLI_OK;
    }
    return cli_fail(c->cli, CLI_LOCAL,
                    "a node cannot write to %s: %s; correct that, or choose another path", path,
                    strerror(errno));
}

/* A port that is in use passes, because the node itself may have it. */
static int check_address(const struct cluster *c, const char *address)
{
    struct address_text host;
    struct address_text own;
    struct addresses found;
    uint16_t port;
    if (address_split(address, &host, &port) != OK) {
        return CLI_OK; /* The configuration has no such address. */
    }
    address_resolve(host.text, port, &found);
    if (!addresses_own(&found, &own)) {
        return cli_fail(c->cli, CLI_LOCAL, "this machine does not have the address %s; correct %s",
                        host.text, c->config->file);
    }
    if (address_try(own.text, port) == EACCES) {
        return cli_fail(c->cli, CLI_LOCAL, "this user may not listen on %s; choose another port",
                        address);
    }
    return CLI_OK;
}

/* The node's data is in `dir`. With `may_get_users`, an address that needs users passes. */
static int check_node(const struct cluster *c, const char *name, const char *dir,
                      bool may_get_users)
{
    struct cli *cli = c->cli;
    const struct cli_args args = {.values = {
                                      [SERVE_DATA_DIR] = {.set = true, .text = dir},
                                      [SERVE_TLS_DIR] = {.set = c->certs != NULL, .text = c->certs},
                                      [SERVE_LOCAL_CLUSTER] = {.set = true, .text = c->dir},
                                  }};
    struct serve s = {.config = c->config, .options.local_cluster = c->dir};
    struct review r = {.cli = cli, .config = c->config, .data_dir = dir};
    r.findings.arena = &cli->arena;
    int code = serve_access_read(cli, &args, &s);
    code = code != CLI_OK ? code : serve_choose_node(cli, c->config, name);
    code = code != CLI_OK ? code : serve_map_options(cli, &args, &s);
    code = code != CLI_OK ? code
                          : serve_access_predict(cli, &s, may_get_users ? &r.needs_users : NULL);
    code = code != CLI_OK ? code : review_tls(&r, c->config->self, &s.options);
    if (code != CLI_OK) {
        return code;
    }
    if (s.options.trace_path != NULL) {
        code = check_path(c, s.options.trace_path, 0);
    }
    const struct cluster_listeners listeners = cluster_listeners_of(c);
    for (uint32_t i = 0; code == CLI_OK && i < listeners.count; i++) {
        const struct url *url = &listeners.at[i];
        code =
            url->is_path ? check_path(c, url->address, S_IFSOCK) : check_address(c, url->address);
    }
    return code;
}

int start_check_member(const struct cluster *c, const char *name)
{
    return check_node(c, name, cluster_path(c, name, ""), false);
}

static int check_new_node(const struct cluster *c, const char *name, bool restores)
{
    const char *dir = cluster_path(c, name, "");
    const bool created = mkdir(dir, 0700) == 0; /* A trace or a socket may be in it. */
    /* The old data has no say, so the node is judged by a directory that does not exist. */
    const char *unused = cluster_path(c, name, "/.unused");
    struct stat st;
    const bool is_link = lstat(dir, &st) == 0 && S_ISLNK(st.st_mode); /* --fresh removes links. */
    int code = is_link ? CLI_OK : check_path(c, dir, S_IFDIR);
    if (code == CLI_OK) {
        code = check_node(c, name, unused, restores);
    }
    if (created) {
        (void) rmdir(dir); /* An empty directory does no harm. */
    }
    return code;
}

int start_check_successor(const struct cluster *old, struct config *wanted, bool restores)
{
    struct cluster c = *old;
    struct tls_files unused;
    sigset_t none;
    const uint32_t count = wanted->cluster.members_count;
    c.config = wanted;
    if (count > CLIENT_ENDPOINTS_MAX) {
        return cli_fail(c.cli, CLI_LOCAL, "%s has more than %d nodes", wanted->file,
                        (int) CLIENT_ENDPOINTS_MAX);
    }
    const char *shared = text_in(c.arena, "%s%s%s", wanted->node.listen_client,
                                 wanted->node.listen_peer, wanted->node.listen_metrics);
    if (count > 1 && shared[0] != '\0') {
        return cli_fail(c.cli, CLI_PORT_IN_USE,
                        "all nodes would listen at the same address; remove node.listen_client, "
                        "node.listen_peer and node.listen_metrics from %s",
                        wanted->file);
    }
    int code = CLI_OK;
    (void) sigemptyset(&none); /* It cannot fail. */
    for (uint32_t i = 0; code == CLI_OK && i < count; i++) {
        code = serve_choose_node(c.cli, wanted, wanted->cluster.members[i].name);
        code = code != CLI_OK ? code : cluster_await_ports(&c, &none);
    }
    (void) cluster_choose_tls(&c, &unused); /* It sets c.certs. */
    if (code == CLI_OK && c.certs != NULL) {
        code = cli_cert_complete(c.cli, c.certs, wanted);
    }
    for (uint32_t i = 0; code == CLI_OK && i < count; i++) {
        code = check_new_node(&c, wanted->cluster.members[i].name, restores);
    }
    return code;
}
