/*
 * cluster_dir.c - which nodes a local cluster has now, and which of them run. Its file lists only
 * the initial members; their member files (node_dir.h) say who has come, gone and moved since.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "consensus/consensus.h"
#include "tools/cli/cluster/cluster.h"
#include "kv/datadir/node_dir.h"
#include "kv/disk/store_dir.h"
#include "net/address.h"

#define ENGINE_FILE "cluster.engine"

enum { LOG_TAIL = 4096 };

const char *cluster_path(const struct cluster *c, const char *name, const char *suffix)
{
    return text_in(c->arena, "%s/%s%s", c->dir, name, suffix);
}

/* Returns the process that has locked the file, in the terms of cluster_pid. */
static int64_t locker_of(const char *path)
{
    struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return errno == ENOENT || errno == ENOTDIR ? 0 : CLUSTER_PID_UNKNOWN;
    }
    const bool known = fcntl(fd, F_GETLK, &lock) == 0;
    (void) close(fd); /* nothing was written */
    if (!known || lock.l_type == F_UNLCK) {
        return known ? 0 : CLUSTER_PID_UNKNOWN;
    }
    return lock.l_pid > 0 ? lock.l_pid : -1;
}

/* A node of 0.1.0 has no file `lock`, but LevelDB locks its log. */
int64_t cluster_pid(const struct cluster *c, const char *name)
{
    int64_t pid = locker_of(cluster_path(c, name, "/lock"));
    if (pid != 0) {
        return pid;
    }
    const bool has_lock = node_dir_has(cluster_path(c, name, ""), "lock");
    pid = locker_of(cluster_path(c, name, "/log/LOCK"));
    return has_lock && pid == CLUSTER_PID_UNKNOWN ? 0 : pid;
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
    char *tail = arena_alloc(c->arena, LOG_TAIL);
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

/* Only the member's own name counts, so that nobody starts or deletes a copy like n4.old. */
static bool has_joined(const struct cluster *c, const char *name)
{
    struct node_card card;
    if (c->invalid) { /* Each node that `cluster up` has started has a log beside its data. */
        return access(cluster_path(c, name, ".log"), F_OK) == 0;
    }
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
            ret_names[count++] = arena_strdup(c->arena, e->d_name);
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
    return (struct config_address) {arena_strdup(c->arena, host.text), port};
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

void cluster_note_engine(const struct cluster *c, const char *engine)
{
    const char *path = cluster_path(c, ENGINE_FILE, "");
    (void) unlink(path); /* Only advice depends on this file, so failures are ignored. */
    FILE *file = strcmp(engine, c->config->cluster.engine) != 0 ? fopen(path, "we") : NULL;
    if (file != NULL) {
        (void) fputs(engine, file);
        (void) fclose(file);
    }
}

const char *cluster_last_engine(const struct cluster *c)
{
    char name[32] = "";
    (void) node_dir_read(c->dir, ENGINE_FILE, (uint8_t *) name, sizeof name - 1);
    return engine_by_name(name) != NULL ? arena_strdup(c->arena, name) : c->config->cluster.engine;
}

const char *cluster_read_members(struct cluster *c)
{
    const char *skipped = NULL;
    const char *names[NODES_MAX];
    uint32_t owners[NODES_MAX];
    uint32_t count = cluster_directories(c, names);
    struct node_card newest = {0};
    const struct configuration *now = &newest.members;
    for (uint32_t i = 0; i < count; i++) {
        struct node_card card;
        node_card_load(&card, cluster_path(c, names[i], ""));
        if (card.members.number > now->number || newest.id == 0) {
            node_card_load(&newest, cluster_path(c, names[i], "")); /* it points into itself */
        }
    }
    c->changed = now->number > 0;
    c->outsiders = 0;
    c->elsewhere = 0;
    for (uint32_t i = 0; i < count; i++) {
        owners[i] = owner(c, now, names[i]);
        if (newest.id == 0 || owners[i] != 0 || i >= c->config->cluster.members_count) {
            continue;
        }
        if (!c->changed && configuration_member(now, c->config->cluster.members[i].id) == NULL) {
            c->outsiders |= UINT64_C(1) << i;
        } else if (c->changed && !node_dir_has(c->dir, names[i])) {
            skipped = text_in(c->arena,
                              "%s\n%s is skipped: cluster.yaml lists it, but it is not a member",
                              skipped != NULL ? skipped : "", names[i]);
        }
    }
    if (!c->changed) {
        return NULL;
    }
    struct config_member *members = arena_alloc(c->arena, count * sizeof *members);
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
            c->elsewhere += !m->invited;
            skipped =
                text_in(c->arena, "%s\nmember %u (%s) is skipped, because its data is not in %s",
                        skipped != NULL ? skipped : "", now->members.ids[rank], m->name,
                        cluster_path(c, m->name[0] != '\0' ? m->name : "NAME", ""));
        }
    }
    c->config->cluster.members = members;
    c->config->cluster.members_count = found;
    return skipped != NULL ? skipped + 1 : NULL;
}

const char *cluster_choose_tls(struct cluster *c, struct tls_files *tls)
{
    const char *certs = cluster_path(c, CLI_CERT_DIR, "");
    if (c->tls || node_dir_has(certs, "ca.crt")) {
        c->certs = certs;
        tls->ca = cluster_path(c, CLI_CERT_DIR, "/ca.crt");
        tls->cert = cluster_path(c, CLI_CERT_DIR, "/" CLI_CERT_USER "root.crt");
        tls->key = cluster_path(c, CLI_CERT_DIR, "/" CLI_CERT_USER "root.key");
    } else if (c->config->tls.cert[0] == '\0') {
        *tls = (struct tls_files) {0};
        return "";
    }
    return "https://";
}

const char *cluster_endpoint(const struct cluster *c, const char *scheme,
                             const struct config_member *m)
{
    const struct address_text address = address_text(m->client.host, m->client.port);
    return text_in(c->arena, "%s%s", scheme, address_as_local(address.text).text);
}

uint32_t cluster_running(const struct cluster *c)
{
    const char *names[NODES_MAX];
    uint32_t running = 0;
    for (uint32_t i = cluster_directories(c, names); i-- > 0;) {
        running += cluster_pid(c, names[i]) != 0;
    }
    return running;
}
