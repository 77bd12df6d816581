/*
 * cluster_dir.c - which nodes a local cluster has now. The file lists only the founders;
 * the cards of the nodes (node_dir.h) say who has come, gone and moved since.
 */
#include <dirent.h>
#include <string.h>

#include "kv/cli/cluster/cluster.h"
#include "kv/datadir/node_dir.h"
#include "net/address.h"

/* Only the member's own name counts, so that nobody starts or deletes a copy like n4.old. */
static bool has_joined(const struct cluster *c, const char *name)
{
    struct node_card card;
    for (uint32_t i = 0; i < c->config->cluster.members_count; i++) {
        if (strcmp(c->config->cluster.members[i].name, name) == 0) {
            return false;
        }
    }
    node_card_load(&card, cluster_path(c, name, ""));
    return card.members.number > 0 && strcmp(card.identity.name, c->config->cluster.name) == 0 &&
           strcmp(configuration_member(&card.members, card.id)->name, name) == 0;
}

uint32_t cluster_directories(const struct cluster *c, const char *ret_names[NODES_MAX])
{
    uint32_t count = 0;
    for (; c->config != NULL && count < c->config->cluster.members_count; count++) {
        ret_names[count] = c->config->cluster.members[count].name;
    }
    DIR *list = c->config == NULL ? NULL : opendir(c->dir);
    if (list == NULL) {
        return count;
    }
    for (const struct dirent *e = readdir(list); e != NULL; e = readdir(list)) {
        if (count < NODES_MAX && has_joined(c, e->d_name)) {
            ret_names[count++] = arena_strdup(&c->cli->arena, e->d_name);
        }
    }
    (void) closedir(list); /* nothing was written */
    return count;
}

static struct config_address address_of(const struct cluster *c, const char *text)
{
    struct address_text host = {""};
    uint16_t port = 0;
    ERR_IGNORE(address_split(text, &host, &port)); /* the node says what is wrong */
    return (struct config_address){arena_strdup(&c->cli->arena, host.text), port};
}

/* The member of `now` that runs from DIR/NAME; 0: none. Healing changes a member's id and
 * `member update` its name, so either will do. */
static uint32_t owner(const struct cluster *c, const struct configuration *now, const char *name)
{
    struct node_card card;
    const char *dir = cluster_path(c, name, "");
    if (node_dir_has(dir, "removed")) {
        return 0;
    }
    node_card_load(&card, dir);
    if (configuration_member(now, card.id) != NULL) {
        return card.id;
    }
    for (uint32_t i = 0; i < now->members.count; i++) {
        if (strcmp(now->attributes[i].name, name) == 0) {
            return now->members.ids[i];
        }
    }
    return 0;
}

/* With the addresses that the node itself would choose (docs/guide/operations.md). */
static struct config_member member_at(const struct cluster *c, const struct configuration *now,
                                      uint32_t id, const char *name)
{
    const struct member_attributes *m = configuration_member(now, id);
    const struct config_member *listed = config_find_member(c->config, id);
    if (listed != NULL && !m->moved && strcmp(listed->name, name) == 0) {
        return *listed;
    }
    return (struct config_member) {.id = id,
                                   .name = name,
                                   .peer = address_of(c, m->peer),
                                   .client = address_of(c, m->client)};
}

static void follow_cards(struct cluster *c)
{
    const char *names[NODES_MAX];
    uint32_t owners[NODES_MAX];
    uint32_t count = cluster_directories(c, names);
    struct node_card newest = {0};
    const struct configuration *now = &newest.members;
    for (uint32_t i = 0; i < count; i++) {
        struct node_card card;
        node_card_load(&card, cluster_path(c, names[i], ""));
        if (card.members.number > now->number) {
            node_card_load(&newest, cluster_path(c, names[i], "")); /* it points into itself */
        }
    }
    c->changed = now->number > 0;
    if (!c->changed) {
        return;
    }
    for (uint32_t i = 0; i < count; i++) {
        owners[i] = owner(c, now, names[i]);
    }
    struct config_member *members = arena_alloc(&c->cli->arena, count * sizeof *members);
    uint32_t found = 0;
    for (uint32_t rank = 0; rank < now->members.count; rank++) {
        uint32_t i = 0;
        while (i < count && owners[i] != now->members.ids[rank]) {
            i++;
        }
        const struct member_attributes *m = &now->attributes[rank];
        if (i < count && !m->invited) {
            members[found++] = member_at(c, now, owners[i], names[i]);
        } else {
            cli_note("member %u (%s) is skipped, because its data is not in %s",
                     now->members.ids[rank], m->name,
                     cluster_path(c, m->name[0] != '\0' ? m->name : "NAME", ""));
        }
    }
    c->config->cluster.members = members;
    c->config->cluster.members_count = found;
}

/* Gives the scheme. For a file that names its own certificates, the environment names the user's.
 */
static const char *use_tls(struct cluster *c)
{
    struct cli *cli = c->cli;
    const char *certs = cluster_path(c, CLI_CERT_DIR, "");
    if (c->tls || node_dir_has(certs, "ca.crt")) {
        c->certs = certs;
        cli->tls = cli_cert_files(cli, certs, CLI_CERT_USER, "root");
    } else if (c->config->tls.cert[0] == '\0') {
        cli->tls = (struct tls_files){0};
        return "";
    }
    return "https://";
}

int cluster_use_endpoints(struct cluster *c)
{
    struct cli *cli = c->cli;
    follow_cards(c);
    uint32_t count = c->config->cluster.members_count;
    if (count == 0) {
        return cli_fail(cli, CLI_LOCAL,
                        "the cluster has removed all nodes in %s; start the others with 'synod "
                        "serve --data-dir DIR'",
                        c->dir);
    }
    if (count > CLIENT_ENDPOINTS_MAX) {
        return cli_fail(cli, CLI_LOCAL, "the cluster in %s has more than %d nodes", c->dir,
                        (int) CLIENT_ENDPOINTS_MAX);
    }
    const char *scheme = use_tls(c);
    for (uint32_t i = 0; i < count; i++) {
        cli->endpoints[i] = cli_address(cli, scheme, &c->config->cluster.members[i].client);
    }
    cli->endpoints_count = count;
    cli_aim(cli);
    return CLI_OK;
}
