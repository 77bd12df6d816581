/*
 * cluster_targets.c - see cluster_targets.h.
 */
#include "tools/cli/cluster/cluster_targets.h"

#include <string.h>

#include <uv.h>

#include "base/assert.h"
#include "kv/datadir/node_dir.h"
#include "kv/why/why.h"
#include "proto/live.pb-c.h"

enum { LOOK_MS = 10000, LEADER_WAIT_MS = 10000 };

STATIC_ASSERT(CLIENT_ENDPOINTS_MAX <= 32, "a set has a bit for each node");

int targets_init(struct targets *t, struct cluster *c)
{
    int code = cluster_use_endpoints(c);
    *t = (struct targets) {.cluster = c, .members = c->config->cluster.members};
    if (code == CLI_OK) {
        t->count = c->config->cluster.members_count;
        t->all = (uint32_t) ((UINT64_C(1) << t->count) - 1);
    }
    return code;
}

int targets_look(struct targets *t)
{
    struct cli *cli = t->cluster->cli;
    struct client_request requests[CLIENT_ENDPOINTS_MAX];
    struct client_result results[CLIENT_ENDPOINTS_MAX];
    uint32_t count = 0;
    int code = cluster_check_access(t->cluster);
    code = code != CLI_OK ? code : cli_connect(cli);
    if (code != CLI_OK) {
        return code;
    }
    struct blob *empty = blob_new(0);
    for (uint32_t i = 0; i < t->count; i++) {
        int64_t pid = cluster_pid(t->cluster, t->members[i].name);
        t->views[i] = NULL;
        t->errors[i] = pid < 0 ? "it runs in another container or on another machine" : NULL;
        if (pid > 0 && !cluster_is_paused(pid)) {
            requests[count++] = (struct client_request) {.path = CLIENT_LOOK,
                                                         .message = empty,
                                                         .timeout_ms = LOOK_MS,
                                                         .endpoint = (int32_t) i,
                                                         .public = true};
        }
    }
    if (count > 0) {
        client_blocking_call(cli->client, requests, count, results);
    }
    for (uint32_t i = 0; i < count; i++) {
        const Api__NodeView *v = cli_unpack(cli, &results[i], &api__node_view__descriptor);
        if (v != NULL && v->known != NULL && v->status != NULL && v->status->header != NULL) {
            t->views[requests[i].endpoint] = v;
        } else {
            t->errors[requests[i].endpoint] = arena_strdup(&cli->arena, results[i].text);
        }
    }
    blob_unref(empty);
    client_blocking_free(cli->client); /* an idle connection would delay a node's stop */
    cli->client = NULL;
    return CLI_OK;
}

struct why_views targets_views(const struct targets *t)
{
    struct why_views views = {0};
    for (uint32_t i = 0; i < t->count; i++) {
        if (t->views[i] != NULL) {
            views.at[views.count++] = (struct why_view) {t->views[i]->status, t->views[i]->known};
        }
    }
    return views;
}

bool targets_votes(const struct targets *t, const struct why_quorum *q, uint32_t index)
{
    const Api__ConfigurationMember *m = why_member(q->witness->known, t->members[index].id);
    return m != NULL && m->suffrage == API__CONFIGURATION_MEMBER__SUFFRAGE__VOTER &&
           cluster_pid(t->cluster, t->members[index].name) != 0;
}

/* A folder with the member's name is not enough, because it may be that of a replaced member. */
static bool has_data_here(const struct cluster *c, uint32_t id)
{
    for (uint32_t i = 0; i < c->config->cluster.members_count; i++) {
        const struct config_member *m = &c->config->cluster.members[i];
        if (m->id == id) {
            struct node_card card;
            node_card_load(&card, cluster_path(c, m->name, ""));
            return card.id == id || cluster_pid(c, m->name) != 0;
        }
    }
    return false;
}

bool targets_may_miss_member(const struct cluster *c)
{
    for (uint32_t i = 0; c->changed && i < c->config->cluster.members_count; i++) {
        if (!has_data_here(c, c->config->cluster.members[i].id)) {
            return true;
        }
    }
    return c->elsewhere > 0;
}

int targets_check_complete(const struct targets *t)
{
    const struct cluster *c = t->cluster;
    for (uint32_t i = 0; i < t->count; i++) {
        for (size_t k = 0; t->views[i] != NULL && k < t->views[i]->known->n_members; k++) {
            const Api__ConfigurationMember *m = t->views[i]->known->members[k];
            if (why_hears(m) && m->id != t->views[i]->known->node && !has_data_here(c, m->id)) {
                return cli_fail(c->cli, CLI_REFUSED,
                                "nothing was changed, because member %s runs outside this "
                                "cluster's directory; stop it, move its data directory to %s, and "
                                "run 'synod cluster start %s%s'",
                                m->name, cluster_path(c, m->name, ""), m->name,
                                cluster_dir_flag(c));
            }
        }
    }
    return CLI_OK;
}

/* The followers are the other running voters in order, beginning after the leader. */
static void assign_roles(struct targets *t, const struct why_quorum *q)
{
    uint32_t leader = 0;
    while (leader < t->count &&
           (!t->views[leader] || (!q->leaderless && t->members[leader].id != q->leader->id))) {
        leader++;
    }
    if (q->leaderless && leader < t->count) {
        cli_note("note: Basic Paxos has no leader, so %s stands in for one",
                 t->members[leader].name);
    }
    for (uint32_t k = 0; leader < t->count && k < t->count; k++) {
        uint32_t i = (leader + k) % t->count;
        if (k == 0 || targets_votes(t, q, i)) {
            t->roles[t->roles_count++] = i;
        }
    }
}

/* Waits for an election that is in progress, because the last command has often caused one. */
static int find_roles(struct targets *t)
{
    const uint64_t began_ms = cli_now_ms();
    while (t->roles_count == 0) {
        int code = targets_look(t);
        if (code != CLI_OK) {
            return code;
        }
        const struct why_views views = targets_views(t);
        const struct why_quorum q = why_quorum(&views);
        if (q.witness != NULL && (q.leader != NULL || q.leaderless)) {
            assign_roles(t, &q);
        }
        if (t->roles_count > 0) {
            break;
        }
        const bool leads_elsewhere = q.leader != NULL && !has_data_here(t->cluster, q.leader->id);
        if (leads_elsewhere && targets_check_complete(t) != CLI_OK) {
            return CLI_REFUSED;
        }
        if (q.witness == NULL || cli_now_ms() - began_ms >= LEADER_WAIT_MS) {
            return cli_fail(t->cluster->cli, CLI_REFUSED,
                            "the cluster has no leader, so no node has a role; choose among %s",
                            targets_names(t, t->all));
        }
        uv_sleep(CLI_RETRY_MS);
    }
    return CLI_OK;
}

/* Returns 0 for the leader, N for followerN, and -1 if the word is not a role. */
static int64_t role_of(const char *word)
{
    const size_t size = strlen("follower");
    int64_t rank = 1;
    if (strncmp(word, "follower", size) != 0) {
        return strcmp(word, "leader") == 0 ? 0 : -1;
    }
    bool valid = word[size] == '\0' || (cli_parse_number(word + size, &rank) == OK && rank > 0);
    return valid ? rank : -1;
}

static int add_target(struct targets *t, const char *word, uint32_t *set)
{
    const struct cluster *c = t->cluster;
    int64_t id = 0;
    ERR_IGNORE(cli_parse_number(word, &id)); /* otherwise it is a name or a role */
    for (uint32_t i = 0; i < t->count; i++) {
        if (t->members[i].id == id || strcmp(t->members[i].name, word) == 0) {
            *set |= 1U << i;
            return CLI_OK;
        }
    }
    if (strcmp(word, "all") == 0) {
        *set = t->all;
        t->named_all = true;
        return CLI_OK;
    }
    const int64_t role = role_of(word);
    const char *unused;
    const bool is_time = id == 0 && cli_parse_value("", FLAG_DURATION, word, &id, NULL) == OK;
    if ((is_time || strcmp(word, "for") == 0) &&
        cli_flag_of(c->cli->program, c->cli->command, "--for", &unused) != NULL) {
        return cli_fail(c->cli, CLI_USAGE,
                        "'%.80s' is not a node; to end the fault later, give --for %.80s", word,
                        is_time ? word : "TIME");
    }
    if (role < 0) {
        return cli_fail(c->cli, CLI_USAGE,
                        "%s has no node '%.80s'; choose among %s, or say leader, follower, "
                        "follower2 or all",
                        c->dir, word, targets_names(t, t->all));
    }
    int code = find_roles(t);
    if (code != CLI_OK) {
        return code;
    }
    if (role >= t->roles_count) {
        return cli_fail(c->cli, CLI_REFUSED,
                        "there is no %.80s: the number of running followers is %u", word,
                        t->roles_count - 1);
    }
    *set |= 1U << t->roles[role];
    return CLI_OK;
}

int targets_parse(struct targets *t, char *const *words, uint32_t count, uint32_t *ret_set)
{
    uint32_t set = 0;
    for (uint32_t i = 0; i < count; i++) {
        for (char *rest = arena_strdup(&t->cluster->cli->arena, words[i]); rest != NULL;) {
            int code = add_target(t, strsep(&rest, ","), &set);
            if (code != CLI_OK) {
                return code;
            }
        }
    }
    *ret_set = set;
    return CLI_OK;
}

const char *targets_names(const struct targets *t, uint32_t set)
{
    const char *names = "";
    for (uint32_t i = 0; i < t->count; i++) {
        if (targets_has(set, i)) {
            names = cli_format(t->cluster->cli, "%s%s%s", names, names[0] == '\0' ? "" : ",",
                               t->members[i].name);
        }
    }
    return names;
}
