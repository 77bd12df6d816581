/*
 * local_nodes.c - see local_nodes.h.
 */
#include "tools/cli/cluster/local_nodes.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <unistd.h>

#include "base/text/text.h"
#include "kv/config/config.h"
#include "kv/datadir/node_dir.h"
#include "net/address.h"
#include "net/port.h"

enum { FOUND_MAX = 256, COMMAND_LINE_MAX = 16384, PROBE_US = 100000 };

struct local_node {
    const char *dir; /* the real path of its cluster's directory */
    const char *endpoint;
};

static bool shares_namespace(struct arena *a, const char *process, const char *kind)
{
    struct stat ours;
    struct stat theirs;
    return stat(text_in(a, "/proc/self/ns/%s", kind), &ours) == 0 &&
           stat(text_in(a, "%s/ns/%s", process, kind), &theirs) == 0 &&
           ours.st_ino == theirs.st_ino;
}

/* The name is checked first, because reading the command line of a hung process can block. */
static bool is_synod(const char *process)
{
    uint8_t name[sizeof "synod\n"];
    return bytes_equal(bytes_of(name, node_dir_read(process, "comm", name, sizeof name)),
                       bytes_str("synod\n"));
}

static bool is_ours(const char *process)
{
    struct stat owner;
    return stat(process, &owner) == 0 && owner.st_uid == geteuid();
}

/* Returns the value that the command line of a process gives this flag, or NULL. */
static const char *flag_value(struct arena *a, const char *process, const char *flag)
{
    char line[COMMAND_LINE_MAX] = "";
    const size_t size = node_dir_read(process, "cmdline", (uint8_t *) line, sizeof line - 1);
    const size_t length = strlen(flag);
    const char *value = NULL;
    for (const char *word = line; word < line + size; word += strlen(word) + 1) {
        const bool goes_on = word + length + 1 < line + size;
        if (goes_on && strncmp(word, flag, length) == 0 && strchr("=", word[length]) != NULL) {
            value = word + length + 1; /* It follows an equals sign, or the end of the word. */
        }
    }
    return value != NULL ? arena_strdup(a, value) : NULL;
}

/* A pipe could block the command, or be its standard input, which holds the value of a put. */
static struct config *load_config(const char *path)
{
    struct config *config = NULL;
    struct stat st;
    const bool regular = stat(path, &st) == 0 && S_ISREG(st.st_mode);
    return regular && config_load(path, &config, NULL) == OK ? config : NULL;
}

const char *local_nodes_listeners(struct arena *a, int64_t pid)
{
    const char *process = text_in(a, "/proc/%lld", (long long) pid);
    const char *given = flag_value(a, process, "--listen-client");
    const char *file = flag_value(a, process, "--config");
    file = file != NULL ? file : flag_value(a, process, "-c");
    if (given != NULL || file == NULL) {
        return given;
    }
    struct config *config =
        load_config(text_in(a, "%s/%s/%s", process, file[0] == '/' ? "root" : "cwd", file));
    if (config != NULL && config->node.listen_client[0] != '\0') {
        given = arena_strdup(a, config->node.listen_client);
    }
    config_free(config);
    return given;
}

/* The directory of another user's node stays unknown. */
static bool read_node(struct arena *a, const char *process, bool ours, struct local_node *ret_node)
{
    char real[PATH_MAX] = "";
    const char *dir = flag_value(a, process, "--local-cluster");
    const char *endpoint = flag_value(a, process, "--listen-client");
    /* A node with a list of addresses has no single endpoint. */
    if (dir == NULL || endpoint == NULL || strchr(endpoint, ',') != NULL) {
        return false;
    }
    if (ours && (!shares_namespace(a, process, "net") || !shares_namespace(a, process, "mnt") ||
                 !realpath(dir[0] == '/' ? dir : text_in(a, "%s/cwd/%s", process, dir), real))) {
        return false;
    }
    ret_node->dir = arena_strdup(a, real);
    ret_node->endpoint = arena_strdup(a, address_as_local(endpoint).text);
    return true;
}

/* Finds the nodes of this user, or those of all other users. */
static size_t find_nodes(struct arena *a, bool ours, struct local_node ret_nodes[FOUND_MAX])
{
    size_t count = 0;
    DIR *list = opendir("/proc");
    if (list == NULL) {
        return 0;
    }
    for (const struct dirent *e = readdir(list); e != NULL && count < FOUND_MAX;
         e = readdir(list)) {
        const char *process = text_in(a, "/proc/%s", e->d_name);
        if (isdigit((unsigned char) e->d_name[0]) && is_ours(process) == ours &&
            is_synod(process) && read_node(a, process, ours, &ret_nodes[count])) {
            count++;
        }
    }
    (void) closedir(list); /* Nothing was written. */
    return count;
}

enum local_listing local_nodes_listing(struct arena *a, const char *dir, const char *endpoint)
{
    struct config *config = load_config(text_in(a, "%s/cluster.yaml", dir));
    if (config == NULL) {
        return LOCAL_NO_CLUSTER;
    }
    bool found = false;
    for (uint32_t i = 0; i < config->cluster.members_count && !found; i++) {
        const struct config_address *at = &config->cluster.members[i].client;
        found = local_nodes_same(endpoint, address_text(at->host, at->port).text);
    }
    config_free(config);
    return found ? LOCAL_LISTED : LOCAL_NOT_LISTED;
}

bool local_nodes_default_is_vacant(void)
{
    struct address_text host;
    uint16_t port = 0;
    ERR_IGNORE(address_split(ENDPOINT_DEFAULT, &host, &port));
    const struct sockaddr_in to = {.sin_family = AF_INET,
                                   .sin_port = htons(port),
                                   .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    const struct timeval limit = {.tv_usec = PROBE_US};
    const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return false;
    }
    port_share(fd);
    const bool vacant = setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit) == 0 &&
                        connect(fd, (const struct sockaddr *) &to, sizeof to) != 0 &&
                        errno == ECONNREFUSED;
    (void) close(fd); /* Nothing was written. */
    return vacant;
}

bool local_nodes_same(const char *endpoint, const char *address)
{
    const char *mark = strstr(endpoint, "://");
    const size_t size = strlen("localhost:");
    struct address_text typed;
    endpoint = mark != NULL ? mark + strlen("://") : endpoint;
    (void) snprintf(typed.text, sizeof typed.text, "%.*s", (int) strcspn(endpoint, "/"), endpoint);
    const struct address_text first = address_as_local(typed.text);
    const struct address_text second = address_as_local(address);
    if (strncmp(first.text, "localhost:", size) == 0 &&
        strncmp(second.text, "127.0.0.1:", size) == 0) {
        return strcmp(first.text + size, second.text + size) == 0;
    }
    return strcmp(first.text, second.text) == 0;
}

bool local_nodes_among(struct arena *a, const char *list, const char *address)
{
    const char *endpoints[CLIENT_ENDPOINTS_MAX];
    uint32_t count = 0;
    ERR_IGNORE(endpoints_split(arena_strdup(a, list), endpoints, &count, NULL)); /* It stays 0. */
    for (uint32_t i = 0; i < count; i++) {
        if (local_nodes_same(endpoints[i], address) || local_nodes_same(address, endpoints[i])) {
            return true;
        }
    }
    return false;
}

bool local_nodes_of_other_user_at_default(struct arena *a)
{
    struct local_node nodes[FOUND_MAX];
    for (size_t i = find_nodes(a, false, nodes); i > 0; i--) {
        if (strcmp(nodes[i - 1].endpoint, ENDPOINT_DEFAULT) == 0) {
            return true;
        }
    }
    return false;
}

const char *local_nodes_owner(struct arena *a, const char *const *endpoints, uint32_t count)
{
    struct local_node nodes[FOUND_MAX];
    const size_t found = find_nodes(a, true, nodes);
    for (uint32_t k = 0; k < count; k++) {
        for (size_t i = 0; i < found; i++) {
            if (local_nodes_same(endpoints[k], nodes[i].endpoint)) {
                return nodes[i].dir;
            }
        }
    }
    return NULL;
}

/* Returns the owner of the default endpoint while no node runs there. */
static const char *find_absent_owner(struct arena *a, const struct local_node *nodes, size_t count)
{
    const char *owner = NULL;
    for (size_t i = 0; i < count; i++) {
        if ((owner == NULL || strcmp(owner, nodes[i].dir) != 0) &&
            local_nodes_listing(a, nodes[i].dir, ENDPOINT_DEFAULT) == LOCAL_LISTED) {
            if (owner != NULL) {
                return NULL;
            }
            owner = nodes[i].dir;
        }
    }
    return owner != NULL && local_nodes_default_is_vacant() ? owner : NULL;
}

static int compare_endpoints(const void *first, const void *second)
{
    return strcmp(*(const char *const *) first, *(const char *const *) second);
}

uint32_t local_nodes_default(struct arena *a, bool running_only,
                             const char *ret_endpoints[CLIENT_ENDPOINTS_MAX])
{
    struct local_node nodes[FOUND_MAX];
    const size_t found = find_nodes(a, true, nodes);
    size_t at = 0;
    while (at < found && strcmp(nodes[at].endpoint, ENDPOINT_DEFAULT) != 0) {
        at++;
    }
    const char *owner = at < found ? nodes[at].dir : find_absent_owner(a, nodes, found);
    const uint32_t first = running_only && owner != NULL && at == found ? 0 : 1;
    uint32_t count = first;
    ret_endpoints[0] = ENDPOINT_DEFAULT;
    for (size_t i = 0; owner != NULL && i < found && count < CLIENT_ENDPOINTS_MAX; i++) {
        if (i != at && strcmp(nodes[i].dir, owner) == 0) {
            ret_endpoints[count++] = nodes[i].endpoint;
        }
    }
    qsort((void *) (ret_endpoints + first), count - first, sizeof *ret_endpoints,
          compare_endpoints);
    return count;
}
