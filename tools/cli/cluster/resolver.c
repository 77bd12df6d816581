/*
 * resolver.c - see resolver.h.
 */
#include "tools/cli/cluster/resolver.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/text/shell.h"
#include "tools/cli/cluster/cluster.h"
#include "tools/cli/cluster/cluster_access.h"
#include "tools/cli/cluster/default_endpoint.h"
#include "tools/cli/cluster/local_nodes.h"
#include "kv/config/home_path.h"
#include "kv/datadir/node_dir.h"
#include "net/address.h"

const char *resolver_variable(char *const *variables, const char *name)
{
    const size_t size = strlen(name);
    for (char *const *v = variables; v != NULL && *v != NULL; v++) {
        if (strncmp(*v, name, size) == 0 && (*v)[size] == '=' && (*v)[size + 1] != '\0') {
            return *v + size + 1;
        }
    }
    return NULL;
}

int resolver_check_variable(char *const *variables, const char *name, struct buf *error)
{
    const size_t size = strlen(name);
    for (char *const *v = variables; v != NULL && *v != NULL; v++) {
        if (strncmp(*v, name, size) == 0 && strcmp(*v + size, "=") == 0) {
            return TEXT_FAIL(error, ERR_INVALID,
                             "nothing was done, because $%s is empty; give it a value, or run "
                             "'unset %s' for the default",
                             name, name);
        }
    }
    return OK;
}

/* An empty flag turns a file off. */
static void apply_tls_flags(const struct resolver *r, struct tls_files *tls)
{
    const char *const flags[] = {r->tls.ca, r->tls.cert, r->tls.key};
    const char **files[] = {&tls->ca, &tls->cert, &tls->key};
    for (size_t i = 0; i < ARRAY_SIZE(files); i++) {
        if (flags[i] != NULL) {
            *files[i] = flags[i][0] != '\0' ? flags[i] : NULL;
        }
    }
}

int resolver_find_tls(const struct resolver *r, struct tls_files *tls, struct buf *error)
{
    static const char *const names[] = {"SYNOD_CACERT", "SYNOD_CERT", "SYNOD_KEY"};
    const char **files[] = {&tls->ca, &tls->cert, &tls->key};
    *tls = r->tls;
    for (size_t i = 0; i < ARRAY_SIZE(files); i++) {
        const char *path = *files[i] == NULL ? resolver_variable(r->variables, names[i]) : NULL;
        const char *remark = "";
        if (path != NULL &&
            home_path_expand(&path, arena_alloc(r->arena, PATH_MAX), PATH_MAX, &remark) != OK) {
            return TEXT_FAIL(error, ERR_INVALID, "%.200s: %s", path, remark);
        }
        if (path != NULL && remark[0] != '\0') {
            (void) fprintf(stderr, "%s: warning: %.200s: %s\n", r->who, path, remark);
        }
        *files[i] = path;
    }
    apply_tls_flags(r, tls);
    return OK;
}

const char *resolver_reached(struct arena *a, char *const *variables)
{
    const char *list = resolver_variable(variables, "SYNOD_ENDPOINTS");
    const char *endpoints[CLIENT_ENDPOINTS_MAX];
    uint32_t count = 0;
    if (list == NULL) {
        count = local_nodes_default(a, true, endpoints);
    } else if (endpoints_split(arena_strdup(a, list), endpoints, &count, NULL) != OK) {
        return NULL;
    }
    return local_nodes_owner(a, endpoints, count);
}

/* Returns the member that has this name or client address, or else NULL and a line in `error`. */
static const struct config_member *find_member(const struct cluster *c, const char *word,
                                               struct buf *error)
{
    const char *names = "";
    for (uint32_t i = 0; i < c->config->cluster.members_count; i++) {
        const struct config_member *m = &c->config->cluster.members[i];
        if (strcmp(m->name, word) == 0 ||
            local_nodes_same(word, address_text(m->client.host, m->client.port).text)) {
            return m;
        }
        names = text_in(c->arena, "%s %s", names, m->name);
    }
    text_add(error, "%s has no node '%.80s'; give the name or the address of one of%s", c->dir,
             word, names);
    return NULL;
}

static int check_access(const struct cluster *c, struct buf *error)
{
    const char *denied = cluster_access_denied(c);
    return denied == NULL ? OK : TEXT_FAIL(error, ERR_IO, "%s", denied);
}

/* Replaces the words in `endpoints`, or an empty list, by the addresses of the cluster's nodes. A
 * node that is down is left out, because another cluster may have taken its port. */
static int choose_nodes(const struct cluster *c, const char *scheme, const char **endpoints,
                        uint32_t *count, struct buf *error)
{
    const bool all = *count == 0;
    const uint32_t wanted = all ? c->config->cluster.members_count : *count;
    *count = 0;
    for (uint32_t i = 0; i < wanted && *count < CLIENT_ENDPOINTS_MAX; i++) {
        const struct config_member *m =
            all ? &c->config->cluster.members[i] : find_member(c, endpoints[i], error);
        if (m == NULL) {
            return ERR_INVALID;
        }
        const int64_t pid = cluster_pid(c, m->name);
        if (pid > 0) {
            endpoints[(*count)++] = cluster_endpoint(c, scheme, m);
        } else if (pid == CLUSTER_PID_UNKNOWN && check_access(c, error) != OK) {
            return ERR_IO;
        } else if (pid < 0) {
            return TEXT_FAIL(error, ERR_IO,
                             "%s runs in another container or on another machine; give its "
                             "address with --endpoints, and leave out --dir",
                             m->name);
        } else if (!all) {
            (void) fprintf(stderr, "%s is not running\n", m->name);
        }
    }
    return *count > 0 ? OK
                      : TEXT_FAIL(error, ERR_NOT_FOUND,
                                  "no %snode is running, so nothing was done; run 'synod cluster "
                                  "up --dir %s'",
                                  all ? "" : "chosen ", shell_word(c->dir).text);
}

static int find_in(const struct resolver *r, const char *dir, const char **endpoints,
                   uint32_t *count, struct tls_files *tls, struct buf *error)
{
    struct cluster c = {.arena = r->arena, .dir = dir};
    struct tls_files own = *tls;
    if (check_access(&c, error) != OK) {
        return ERR_IO;
    }
    if (dir[0] == '\0' || !node_dir_has(dir, "cluster.yaml")) {
        return TEXT_FAIL(error, ERR_IO, "there is no cluster in %s: it has no cluster.yaml",
                         shell_word(dir).text);
    }
    if (config_load(cluster_path(&c, "cluster", ".yaml"), &c.config, error) != OK) {
        return ERR_IO;
    }
    (void) cluster_read_members(&c); /* The members in the directory are enough for a client. */
    const int err = choose_nodes(&c, cluster_choose_tls(&c, &own), endpoints, count, error);
    if (r->dir != NULL) { /* A node's name alone must not turn the user into root. */
        *tls = own;
        apply_tls_flags(r, tls);
    }
    config_free(c.config);
    return err;
}

int resolver_find(const struct resolver *r, const char *endpoints[CLIENT_ENDPOINTS_MAX],
                  uint32_t *count, struct tls_files *tls, struct buf *error)
{
    const char *exported = resolver_variable(r->variables, "SYNOD_ENDPOINTS");
    const char *list = r->endpoints != NULL || r->dir != NULL ? r->endpoints : exported;
    const char *name = NULL;
    *count = 0;
    if (resolver_find_tls(r, tls, error) != OK ||
        (list != NULL &&
         endpoints_split(arena_strdup(r->arena, list), endpoints, count, error) != OK)) {
        return ERR_INVALID;
    }
    if (r->dir != NULL) {
        return find_in(r, r->dir, endpoints, count, tls, error);
    }
    for (uint32_t i = 0; r->endpoints != NULL && i < *count; i++) {
        name = strpbrk(endpoints[i], ":/") == NULL ? endpoints[i] : name;
    }
    const struct default_variables variables = {
        .cluster_dir = resolver_variable(r->variables, CLUSTER_DIR_VARIABLE),
        .etcdctl_endpoints = resolver_variable(r->variables, "ETCDCTL_ENDPOINTS")};
    struct default_endpoint found = {0};
    if (!r->offline && exported == NULL && (list == NULL || name != NULL) &&
        (resolver_check_variable(r->variables, "SYNOD_ENDPOINTS", error) != OK ||
         resolver_check_variable(r->variables, CLUSTER_DIR_VARIABLE, error) != OK ||
         default_endpoint_find(r, variables, &found, error) != OK)) {
        return ERR_INVALID;
    }
    if (name != NULL) {
        const char *dir = found.count == 0 ? resolver_reached(r->arena, r->variables) : found.dir;
        dir = dir != NULL ? dir : local_nodes_owner(r->arena, found.endpoints, found.count);
        return dir != NULL ? find_in(r, dir, endpoints, count, tls, error)
                           : TEXT_FAIL(error, ERR_INVALID,
                                       "endpoint '%.80s': expected host:port, or the name of a "
                                       "local node with --dir DIR",
                                       name);
    }
    if (list == NULL) {
        memcpy((void *) endpoints, (const void *) found.endpoints, sizeof found.endpoints);
        *count = found.count;
    }
    return OK;
}
