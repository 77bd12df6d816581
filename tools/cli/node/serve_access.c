/*
 * serve_access.c - see serve_access.h.
 */
#include "tools/cli/node/serve_access.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include "consensus/member_urls.h"
#include "kv/datadir/node_dir.h"
#include "tools/offline/offline.h"
#include "kv/server/access/exposure.h"
#include "net/address.h"

/* A variable that opens a node, and the file in which a local cluster remembers it. */
struct choice {
    const char *variable;
    const char *file;
};

static const struct choice ALLOW_OPEN = {"SYNOD_ALLOW_OPEN", "cluster.open"};
static const struct choice ALLOW_LOCAL = {"SYNOD_ALLOW_LOCAL", "cluster.local"};

/* Returns the value of the variable, or "". */
static const char *variable(const struct cli *cli, const char *name)
{
    const char *value = cli_getenv(cli, name);
    return value == NULL ? "" : value;
}

/* `cluster` is the directory of the node's local cluster, or NULL. */
static int read_choice(struct cli *cli, struct choice choice, const char *cluster, bool *ret_on)
{
    const char *value = variable(cli, choice.variable);
    if (value[0] == '\0') {
        *ret_on = cluster != NULL && node_dir_has(cluster, choice.file);
    } else if (strcmp(value, "1") == 0 || strcmp(value, "0") == 0) {
        *ret_on = value[0] == '1';
    } else {
        return cli_fail(cli, CLI_USAGE, "%s %.60s: give 1 (on) or 0 (off)", choice.variable, value);
    }
    return CLI_OK;
}

int serve_access_read(struct cli *cli, const struct cli_args *args, struct serve *s)
{
    struct server_options *o = &s->options;
    const char *cluster = text_or(args, SERVE_LOCAL_CLUSTER, NULL);
    int64_t uid;
    if (cli_parse_number(variable(cli, "SUDO_UID"), &uid) == OK && uid > 0 && uid < UINT32_MAX) {
        o->sudo_uid = (uint32_t) uid;
    }
    const int code = read_choice(cli, ALLOW_OPEN, cluster, &o->allow_open);
    return code != CLI_OK ? code : read_choice(cli, ALLOW_LOCAL, cluster, &o->allow_local);
}

/* Returns the addresses at which the node will listen for clients, as a list of URLs. */
static const char *client_urls(struct cli *cli, const struct serve *s)
{
    const struct server_options *o = &s->options;
    if (o->listen_client[0] != '\0') {
        return o->listen_client;
    }
    if (o->join != NULL && o->self.client[0] != '\0') {
        return o->self.client;
    }
    struct node_card card;
    node_card_load(&card, o->dir.path);
    const struct config_member *listed = s->config->self;
    const struct member_attributes *stored = configuration_member(&card.members, card.id);
    /* The file decides, unless the member has joined, healed or changed since the bootstrap. */
    const bool is_listed = stored != NULL && !s->config->alone && card.id == listed->id &&
                           strcmp(stored->name, listed->name) == 0;
    if (stored != NULL && (!is_listed || stored->moved)) {
        return arena_strdup(&cli->arena, member_urls_of(stored->client).address);
    }
    return listed->id == 0 ? "" : cli_address(cli, "", &listed->client);
}

/* Finds the numeric host at which a node would listen. Returns false if that is not known yet. */
static bool find_host(const struct url *url, bool resolves, struct address_text *ret_host)
{
    struct sockaddr_storage parsed;
    struct addresses found;
    uint16_t port;
    if (url->is_path || address_split(url->address, ret_host, &port) != OK) {
        return false;
    }
    if (address_parse(ret_host->text, port, &parsed) == OK) {
        return true;
    }
    if (!resolves) {
        return false;
    }
    address_resolve(ret_host->text, port, &found);
    return found.count > 0 && uv_ip_name((const struct sockaddr *) &found.at[0], ret_host->text,
                                         sizeof ret_host->text) == 0;
}

/* With `ret_needs_users`, it does not read the node's data. */
static int check_addresses(struct cli *cli, const struct serve *s, bool resolves,
                           bool *ret_needs_users)
{
    const struct server_options *o = &s->options;
    struct url_list urls = {0};
    const char *cause;
    ERR_IGNORE(url_list_parse(client_urls(cli, s), &urls, &cause)); /* The start will say why. */
    struct address_text hosts[URLS_MAX];
    enum exposure exposures[URLS_MAX];
    bool may_be_open = false;
    for (uint32_t i = 0; i < urls.count; i++) {
        const bool found = find_host(&urls.at[i], resolves, &hosts[i]);
        exposures[i] = found ? exposure_of(o, &urls.at[i], hosts[i].text) : EXPOSURE_NONE;
        may_be_open |= found ? exposures[i] == EXPOSURE_INTENDED : !urls.at[i].is_path;
    }
    for (uint32_t i = 0; i < urls.count; i++) {
        const enum exposure exposure = exposure_settle(exposures[i], hosts[i].text, may_be_open);
        if (exposure_needs_users(exposure) && ret_needs_users != NULL) {
            *ret_needs_users |= exposure == EXPOSURE_NEEDS_USERS;
            continue;
        }
        const bool users = exposure_needs_users(exposure) && offline_has_users(o->dir.path);
        if (exposure_check(o, exposure, urls.at[i].address, users, &cli->failure) != OK) {
            return cli_fail_error(cli, CLI_LOCAL);
        }
    }
    return CLI_OK;
}

/* Later commands, in any terminal, start the nodes of a local cluster with the same choice. */
static int record_choice(struct cli *cli, struct choice choice, const char *cluster)
{
    const char *value = variable(cli, choice.variable);
    if (cluster == NULL || value[0] == '\0') {
        return CLI_OK;
    }
    const struct node_path path = node_dir_path(cluster, choice.file);
    bool done;
    if (value[0] == '1') {
        const int fd = open(path.text, O_WRONLY | O_CREAT | O_CLOEXEC, 0666);
        done = fd >= 0 && close(fd) == 0;
    } else {
        done = unlink(path.text) == 0 || errno == ENOENT;
    }
    return done ? CLI_OK
                : cli_fail(cli, CLI_LOCAL, "cannot change %s: %s", path.text, strerror(errno));
}

int serve_access_start(struct cli *cli, const struct cli_args *args, const struct serve *s)
{
    const char *cluster = text_or(args, SERVE_LOCAL_CLUSTER, NULL);
    const bool has_data = !node_dir_lacks(s->options.dir.path, "log") ||
                          !node_dir_lacks(s->options.dir.path, NODE_USERS_FILE);
    bool needs_users = false;
    int code = check_addresses(cli, s, false, has_data ? &needs_users : NULL);
    code = code != CLI_OK ? code : record_choice(cli, ALLOW_OPEN, cluster);
    return code != CLI_OK ? code : record_choice(cli, ALLOW_LOCAL, cluster);
}

int serve_access_predict(struct cli *cli, const struct serve *s, bool *ret_needs_users)
{
    return check_addresses(cli, s, true, ret_needs_users);
}
