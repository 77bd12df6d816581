/* etcd_node.c - translates etcd's URLs and members. See etcd_node.h. */
#include "kv/config/etcd/etcd_node.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash/hash.h"
#include "base/text/url.h"
#include "consensus/configuration.h"
#include "consensus/member_urls.h"
#include "kv/config/etcd/etcd_translation.h"

struct peer_url {
    const char *text;
    const char *address; /* HOST:PORT */
    bool tls;
};

struct initial_member {
    const char *name; /* "" for a member that was added and has not started */
    struct peer_url peer;
};

struct initial_cluster {
    struct initial_member members[MEMBERS_MAX]; /* in the order of their names */
    uint32_t count;
    const struct initial_member *self;
};

/* Each function of this file fails only with ERR_INVALID. */

/* ---- URLs */

static int url_read(struct etcd_translation *t, const struct etcd_value *from, const char *text,
                    struct url *ret_url)
{
    const char *cause = "it has no scheme";
    struct url url;
    if (strstr(text, "://") == NULL || url_parse(bytes_str(text), &url, &cause) != OK) {
        return ETCD_FAIL(t, "%s needs URLs such as http://HOST:PORT, not '%.80s': %s", from->origin,
                         text, cause);
    }
    *ret_url = url;
    return OK;
}

static int peer_url_read(struct etcd_translation *t, const struct etcd_value *from,
                         const char *text, struct peer_url *ret_url)
{
    struct url url;
    if (url_read(t, from, text, &url) != OK) {
        return ERR_INVALID;
    }
    if (url.is_path || text[strspn(text, MEMBER_URL_CHARACTERS)] != '\0') {
        return ETCD_FAIL(t, "%s is refused: peers need a host and a port, not '%.80s'%s",
                         from->origin, text,
                         url.is_path ? "; Synod has unix sockets only for clients and lone members"
                                     : "");
    }
    *ret_url = (struct peer_url) {.text = text,
                                  .address = arena_strdup(t->in->arena, url.address),
                                  .tls = url.security == URL_TLS};
    return OK;
}

static int own_peer_url_read(struct etcd_translation *t, const struct etcd_value *v,
                             struct peer_url *ret_url)
{
    const char *rest = v->text;
    const char *first = etcd_list_next(t, &rest);
    return rest[0] == '\0'
               ? peer_url_read(t, v, first, ret_url)
               : ETCD_FAIL(t,
                           "%s is refused: a member advertises one peer URL, but it may listen on "
                           "several, and a host name may stand for several addresses",
                           v->origin);
}

/* Adds the URLs of a flag to the list. */
static int urls_read(struct etcd_translation *t, const char *flag, struct url_list *list)
{
    const struct etcd_value *v = etcd_value(t, flag);
    const char *rest = v->text;
    for (const char *text; (text = etcd_list_next(t, &rest)) != NULL; list->count++) {
        if (list->count == URLS_MAX) {
            return ETCD_FAIL(t, "%s has more than %d URLs", v->origin, URLS_MAX);
        }
        if (url_read(t, v, text, &list->at[list->count]) != OK) {
            return ERR_INVALID;
        }
    }
    return OK;
}

static const char *urls_text(struct etcd_translation *t, const struct url_list *list)
{
    const char *text = "";
    for (uint32_t i = 0; i < list->count; i++) {
        text = text_in(t->in->arena, "%s%s%s%s", text, i == 0 ? "" : ",", url_scheme(&list->at[i]),
                       list->at[i].address);
    }
    return text;
}

/* ---- The initial cluster */

static int member_order(const void *a, const void *b)
{
    return strcmp(((const struct initial_member *) a)->name,
                  ((const struct initial_member *) b)->name);
}

static int name_check(struct etcd_translation *t, const struct etcd_value *from, const char *name)
{
    return member_name_valid(name)
               ? OK
               : ETCD_FAIL(t,
                           "%s: a member's name must be 1 to 255 letters, digits, '.', '_' or '-', "
                           "not '%.80s'",
                           from->origin, name);
}

static int member_read(struct etcd_translation *t, char *entry, struct initial_cluster *c)
{
    const struct etcd_value *v = etcd_value(t, "initial-cluster");
    char *equals = strchr(entry, '=');
    if (equals == NULL) {
        return ETCD_FAIL(t, "%s needs NAME=URL for each member, not '%.80s'", v->origin, entry);
    }
    *equals = '\0';
    for (uint32_t i = 0; i < c->count && entry[0] != '\0'; i++) {
        if (strcmp(c->members[i].name, entry) == 0) {
            return ETCD_FAIL(t,
                             "%s names %.80s twice: a member has one peer URL, but a host name "
                             "may stand for several addresses",
                             v->origin, entry);
        }
    }
    if (c->count == MEMBERS_MAX) {
        return ETCD_FAIL(t, "%s has more than %d members", v->origin, MEMBERS_MAX);
    }
    struct initial_member *m = &c->members[c->count++];
    m->name = entry;
    return peer_url_read(t, v, equals + 1, &m->peer);
}

/* Sorts the members, so that all nodes give them the same ids however they list them. */
static int cluster_read(struct etcd_translation *t, struct initial_cluster *c)
{
    const struct etcd_value *v = etcd_value(t, "initial-cluster");
    const struct etcd_value *advertised = etcd_value(t, "initial-advertise-peer-urls");
    struct peer_url own;
    int err = own_peer_url_read(t, advertised, &own);
    const char *list =
        v->given ? v->text : text_in(t->in->arena, "%s=%s", t->node.name, advertised->text);
    for (char *entry; err == OK && (entry = etcd_list_next(t, &list)) != NULL;) {
        err = entry[0] == '\0' ? OK : member_read(t, entry, c);
    }
    if (err != OK) {
        return err;
    }
    qsort(c->members, c->count, sizeof *c->members, member_order);
    const struct initial_member key = {.name = t->node.name};
    c->self = bsearch(&key, c->members, c->count, sizeof *c->members, member_order);
    if (c->self == NULL) {
        return ETCD_FAIL(t, "%s has no member '%s'; correct it, or %s", v->origin, t->node.name,
                         etcd_value(t, "name")->origin);
    }
    /* etcd accepts two host names for one address, which only a lookup could tell from a mistake.
     */
    if (strcmp(own.address, c->self->peer.address) != 0) {
        etcd_input_note(t->in, "%s has %s, but this member's peers connect to %s, as %s says",
                        advertised->origin, own.address, c->self->peer.address, v->origin);
    }
    return OK;
}

/* A token may be any text. The default token stands for the default name, so that a directory that
 * was restored without a configuration fits it. */
static void translate_token(struct etcd_translation *t)
{
    const char *token = etcd_value(t, "initial-cluster-token")->text;
    if (strcmp(token, etcd_flag_at(etcd_flag_find(bytes_str("initial-cluster-token")))->preset) !=
        0) {
        etcd_set_text(t, "cluster.name",
                      configuration_name_valid(token) ? token
                                                      : text_in(t->in->arena, "token-%016" PRIx64,
                                                                hash64_bytes(0, bytes_str(token))));
    }
}

/* No flag tells a member where the others serve clients, so each announces that later. */
static int translate_bootstrap(struct etcd_translation *t, const struct initial_cluster *c)
{
    t->node.bootstraps = true;
    text_add(&t->yaml, "cluster.members:\n");
    for (uint32_t i = 0; i < c->count; i++) {
        const struct initial_member *m = &c->members[i];
        if (name_check(t, etcd_value(t, "initial-cluster"), m->name) != OK) {
            return ERR_INVALID;
        }
        text_add(&t->yaml, "- {id: %u, name: '%s', peer: '%s'", i + 1, m->name, m->peer.text);
        if (c->count == 1) {
            text_add(&t->yaml, ", client: '%s'", t->node.client);
        }
        text_add(&t->yaml, "}\n");
    }
    return OK;
}

static int translate_join(struct etcd_translation *t, const struct initial_cluster *c)
{
    for (uint32_t i = 0; i < c->count; i++) {
        const char *address = c->members[i].peer.address;
        if (&c->members[i] != c->self) {
            t->node.join = t->node.join == NULL
                               ? address
                               : text_in(t->in->arena, "%s,%s", t->node.join, address);
        }
    }
    t->node.peer = c->self->peer.address;
    return t->node.join != NULL
               ? OK
               : ETCD_FAIL(t,
                           "%s has no data, and %s is 'existing', but --initial-cluster names no "
                           "other member to join; mount the disk, or give the values that 'etcdctl "
                           "member add' printed",
                           t->node.data_dir, etcd_value(t, "initial-cluster-state")->origin);
}

static int translate_members(struct etcd_translation *t, enum etcd_data data)
{
    const struct etcd_value *state = etcd_value(t, "initial-cluster-state");
    bool existing = strcmp(state->text, "existing") == 0;
    if (!existing && strcmp(state->text, "new") != 0) {
        return ETCD_FAIL(t, "%s must be new or existing, not '%.40s'", state->origin, state->text);
    }
    if (data == ETCD_DATA_MEMBER) { /* its cluster may not know a scheme yet */
        const char *own = etcd_value(t, "initial-advertise-peer-urls")->text;
        t->node.peer_https = strncmp(own, "https://", strlen("https://")) == 0;
        return OK;
    }
    struct initial_cluster c = {0};
    if (cluster_read(t, &c) != OK) {
        return ERR_INVALID;
    }
    t->node.peer_https = c.self->peer.tls;
    t->node.local = t->node.no_sync || t->in->any_peer_port ||
                    (c.count == 1 && strcmp(c.self->peer.address, "localhost:2380") == 0);
    if (data == ETCD_DATA_ALONE) { /* as after etcdutl's restore, the other members do not count */
        if (c.count > 1) {
            etcd_input_note(t->in,
                            "%s was restored as a one-node store, so the other members in %s are "
                            "ignored and this node is a cluster of its own; for one cluster, "
                            "restore each member with --name and --initial-cluster",
                            t->node.data_dir, etcd_value(t, "initial-cluster")->origin);
        }
        c.members[0] = *c.self;
        c.count = 1;
        return translate_bootstrap(t, &c);
    }
    translate_token(t);
    return existing ? translate_join(t, &c) : translate_bootstrap(t, &c);
}

static bool has_member(const struct configuration *c, const char *name)
{
    for (uint32_t i = 0; i < c->members.count; i++) {
        if (strcmp(c->attributes[i].name, name) == 0) {
            return true;
        }
    }
    return false;
}

/* Only the names are read, because a list that does not apply must not stop the node. */
void etcd_note_other_members(struct etcd_input *in, const struct configuration *members)
{
    struct etcd_translation t = {.in = in};
    const struct etcd_value *v = etcd_value(&t, "initial-cluster");
    const char *list = v->given ? v->text : "";
    uint32_t listed = 0;
    uint32_t known = 0;
    for (char *entry; (entry = etcd_list_next(&t, &list)) != NULL;) {
        if (entry[0] != '\0') {
            entry[strcspn(entry, "=")] = '\0';
            listed++;
            known += has_member(members, entry);
        }
    }
    if (listed == 0 || (known == listed && listed == members->members.count)) {
        return;
    }
    const char *names = "";
    for (uint32_t i = 0; i < members->members.count; i++) {
        names = text_in(in->arena, "%s %s", names, members->attributes[i].name);
    }
    etcd_input_note(in,
                    "%s lists other members, but applies only to a new cluster; this node "
                    "continues with members%s, as its data says; see 'synod help member'",
                    v->origin, names);
}

/* ---- Where the node listens */

static bool has_tls(const struct url_list *list)
{
    for (uint32_t i = 0; i < list->count; i++) {
        if (list->at[i].security == URL_TLS) {
            return true;
        }
    }
    return false;
}

/* Synod's own tools use the last URL of a member, so the first one with a port goes there. */
static int translate_advertised(struct etcd_translation *t)
{
    const struct etcd_value *v = etcd_value(t, "advertise-client-urls");
    struct url_list urls = {0};
    if (urls_read(t, "advertise-client-urls", &urls) != OK) {
        return ERR_INVALID;
    }
    for (uint32_t i = 0; i < urls.count; i++) {
        const struct url url = urls.at[i];
        if (!url.is_path) {
            urls.at[i] = urls.at[urls.count - 1];
            urls.at[urls.count - 1] = url;
            break;
        }
    }
    const char *text = urls_text(t, &urls);
    if (strlen(text) > ETCD_CLIENT_URLS_MAX ||
        text[strspn(text, MEMBER_URL_CHARACTERS ",")] != '\0') {
        return ETCD_FAIL(t,
                         "%s may have %d characters in all, and only letters, digits and "
                         "\"._-:%%[]/\" in its URLs",
                         v->origin, ETCD_CLIENT_URLS_MAX);
    }
    t->node.client = text;
    return OK;
}

/* Peers always speak TLS, so the schemes do not count. */
static int translate_peer_listeners(struct etcd_translation *t)
{
    const struct etcd_value *v = etcd_value(t, "listen-peer-urls");
    const char *rest = v->text;
    uint32_t count = 0;
    for (const char *text; (text = etcd_list_next(t, &rest)) != NULL; count++) {
        struct peer_url url;
        if (count == URLS_MAX) {
            return ETCD_FAIL(t, "%s has more than %d URLs", v->origin, URLS_MAX);
        }
        if (peer_url_read(t, v, text, &url) != OK) {
            return ERR_INVALID;
        }
        t->node.listen_peer =
            count == 0 ? url.address
                       : text_in(t->in->arena, "%s,%s", t->node.listen_peer, url.address);
    }
    return OK;
}

static int translate_listeners(struct etcd_translation *t)
{
    const struct etcd_value *listened = etcd_value(t, "listen-client-urls");
    struct url_list clients = {0};
    struct url_list metrics = {0};
    /* etcd serves no gRPC at its HTTP URLs, so without the gateway they give no access to keys. */
    const bool gateway = etcd_value(t, "enable-grpc-gateway")->number != 0;
    etcd_set_text(t, "node.gateway", gateway ? "true" : "false");
    if (listened->given && !etcd_value(t, "advertise-client-urls")->given) {
        return ETCD_FAIL(t, "%s needs --advertise-client-urls", listened->origin);
    }
    if (translate_peer_listeners(t) != OK || urls_read(t, "listen-client-urls", &clients) != OK ||
        urls_read(t, "listen-client-http-urls", gateway ? &clients : &metrics) != OK ||
        urls_read(t, "listen-metrics-urls", &metrics) != OK) {
        return ERR_INVALID;
    }
    etcd_set_text(t, "node.listen_client", urls_text(t, &clients));
    etcd_set_text(t, "node.listen_metrics", urls_text(t, &metrics));
    t->https = has_tls(&metrics) && !has_tls(&clients) ? etcd_value(t, "listen-metrics-urls")
               : has_tls(&clients)                     ? listened
                                                       : NULL;
    return translate_advertised(t);
}

const char *etcd_data_dir(const struct etcd_input *in)
{
    const struct etcd_value *dir = etcd_input_value(in, "data-dir");
    return dir->given ? dir->text
                      : text_in(in->arena, "%s.etcd", etcd_input_value(in, "name")->text);
}

int etcd_node_make(struct etcd_input *in, enum etcd_data data, struct etcd_node *ret_node)
{
    struct etcd_translation t = {.in = in};
    buf_init(&t.yaml, SIZE_MAX / 2);
    t.node.name = etcd_value(&t, "name")->text;
    t.node.data_dir = etcd_data_dir(in);
    t.node.wal_dir = etcd_value(&t, "wal-dir")->given ? etcd_value(&t, "wal-dir")->text : NULL;
    t.node.no_sync = etcd_value(&t, "unsafe-no-fsync")->number != 0;
    int err = name_check(&t, etcd_value(&t, "name"), t.node.name);
    err = err != OK ? err : translate_listeners(&t);
    err = err != OK ? err : translate_members(&t, data);
    err = err != OK ? err : etcd_settings_translate(&t);
    if (err == OK) {
        t.node.settings = text_in(in->arena, "%.*s", (int) t.yaml.size, (const char *) t.yaml.data);
        *ret_node = t.node;
    }
    buf_release(&t.yaml);
    return err;
}
