/*
 * local_nodes.c - see local_nodes.h.
 */
#include "kv/cli/cluster/local_nodes.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <unistd.h>

#include "kv/config/config.h"
#include "kv/datadir/node_dir.h"
#include "net/address.h"

enum { FOUND_MAX = 256, COMMAND_LINE_MAX = 16384, PROBE_US = 100000 };

struct local_node {
    const char *dir; /* the real path of its cluster's directory */
    const char *endpoint;
};

static bool shares_namespace(struct cli *cli, const char *process, const char *kind)
{
    struct stat ours;
    struct stat theirs;
    return stat(cli_format(cli, "/proc/self/ns/%s", kind), &ours) == 0 &&
           stat(cli_format(cli, "%s/ns/%s", process, kind), &theirs) == 0 &&
           ours.st_ino == theirs.st_ino;
}

/* The name is checked first, because reading the command line of a hung process can block. */
static bool is_our_synod(struct cli *cli, const char *process)
{
    struct stat owner;
    uint8_t name[sizeof "synod\n"];
    return stat(process, &owner) == 0 && owner.st_uid == geteuid() &&
           bytes_equal(bytes_of(name, node_dir_read(process, "comm", name, sizeof name)),
                       bytes_str("synod\n")) &&
           shares_namespace(cli, process, "net") && shares_namespace(cli, process, "mnt");
}

static bool read_node(struct cli *cli, const char *process, struct local_node *ret_node)
{
    char line[COMMAND_LINE_MAX] = "";
    char real[PATH_MAX];
    const char *dir = NULL;
    const char *endpoint = NULL;
    const size_t size = node_dir_read(process, "cmdline", (uint8_t *) line, sizeof line - 1);
    const char *flag = "";
    for (const char *word = line; word < line + size; word += strlen(word) + 1) {
        dir = strcmp(flag, "--local-cluster") == 0 ? word : dir;
        endpoint = strcmp(flag, "--listen-client") == 0 ? word : endpoint;
        flag = word;
    }
    /* A node with a list of addresses has no single endpoint. */
    if (dir == NULL || endpoint == NULL || strchr(endpoint, ',') != NULL ||
        realpath(dir[0] == '/' ? dir : cli_format(cli, "%s/cwd/%s", process, dir), real) == NULL) {
        return false;
    }
    ret_node->dir = arena_strdup(&cli->arena, real);
    ret_node->endpoint = arena_strdup(&cli->arena, endpoint);
    return true;
}

static size_t find_nodes(struct cli *cli, struct local_node ret_nodes[FOUND_MAX])
{
    size_t count = 0;
    DIR *list = opendir("/proc");
    if (list == NULL) {
        return 0;
    }
    for (const struct dirent *e = readdir(list); e != NULL && count < FOUND_MAX;
         e = readdir(list)) {
        const char *process = cli_format(cli, "/proc/%s", e->d_name);
        if (isdigit((unsigned char) e->d_name[0]) && is_our_synod(cli, process) &&
            read_node(cli, process, &ret_nodes[count])) {
            count++;
        }
    }
    (void) closedir(list); /* Nothing was written. */
    return count;
}

bool local_nodes_list_default(struct cli *cli, const char *dir)
{
    struct config *config = NULL;
    bool found = false;
    if (config_load(cli_format(cli, "%s/cluster.yaml", dir), &config, &cli->error) != OK) {
        buf_clear(&cli->error);
        return false;
    }
    for (uint32_t i = 0; i < config->cluster.members_count && !found; i++) {
        const char *endpoint = cli_address(cli, "", &config->cluster.members[i].client);
        found = strcmp(endpoint, ENDPOINT_DEFAULT) == 0;
    }
    config_free(config);
    return found;
}

static bool default_is_vacant(void)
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
    const bool vacant = setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit) == 0 &&
                        connect(fd, (const struct sockaddr *) &to, sizeof to) != 0 &&
                        errno == ECONNREFUSED;
    (void) close(fd); /* Nothing was written. */
    return vacant;
}

static const char *find_owner(struct cli *cli, const struct local_node *nodes, size_t count)
{
    const char *owner = NULL;
    for (size_t i = 0; i < count; i++) {
        if (strcmp(nodes[i].endpoint, ENDPOINT_DEFAULT) == 0) {
            return nodes[i].dir;
        }
    }
    for (size_t i = 0; i < count; i++) {
        if ((owner == NULL || strcmp(owner, nodes[i].dir) != 0) &&
            local_nodes_list_default(cli, nodes[i].dir)) {
            if (owner != NULL) {
                return NULL;
            }
            owner = nodes[i].dir;
        }
    }
    return owner != NULL && default_is_vacant() ? owner : NULL;
}

const char *local_nodes_add(struct cli *cli)
{
    struct local_node nodes[FOUND_MAX];
    const size_t count = find_nodes(cli, nodes);
    const char *owner = find_owner(cli, nodes, count);
    for (size_t i = 0; owner != NULL && i < count; i++) {
        if (strcmp(nodes[i].dir, owner) == 0 && strcmp(nodes[i].endpoint, ENDPOINT_DEFAULT) != 0 &&
            cli->endpoints_count < CLIENT_ENDPOINTS_MAX) {
            cli->endpoints[cli->endpoints_count++] = nodes[i].endpoint;
        }
    }
    return owner;
}
