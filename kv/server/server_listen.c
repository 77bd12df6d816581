/*
 * server_listen.c - from the addresses of a member to the places where its node listens.
 */
#include <errno.h>
#include <string.h>

#include <uv.h>

#include "base/assert.h"
#include "base/diag.h"
#include "base/mem.h"
#include "base/text/shell.h"
#include "base/text/text.h"
#include "consensus/member_urls.h"
#include "kv/server/server_internal.h"
#include "kv/state/auth/auth.h"
#include "net/port.h"

enum {
    NAME_RETRY_MS = 500,
    NAME_WARN_EVERY = 120, /* attempts */
};

STATIC_ASSERT((int) URLS_MAX <= (int) TRANSPORT_LISTENERS_MAX, "each peer URL gets a listener");

/* The wait for an address to listen on. The host is a name or a numeric address. */
struct own_name {
    struct server *server;
    const char *key; /* of the configuration */
    const char *host;
    uint16_t port;
    struct address_text *found;
    struct address_lookup *lookup;
    uint32_t failures;
};

/* Ends the wait, unless an outgoing connection has the port. */
static void try_port(struct own_name *n)
{
    struct port_holder holder;
    if (!port_is_held(n->found->text, n->port, &holder)) {
        uv_stop(n->server->loop);
    } else if (n->failures++ % NAME_WARN_EVERY == 0) {
        n->server->doing = "waiting until a connection releases the port to listen on";
        DIAG_WARN("cannot listen on %s yet: %s; waiting", address_text(n->host, n->port).text,
                  holder.text);
    }
}

static void on_own_name(void *ctx, const struct addresses *addresses)
{
    struct own_name *n = ctx;
    n->lookup = NULL;
    if (addresses_own(addresses, n->found)) {
        try_port(n);
    } else if (n->failures++ % NAME_WARN_EVERY == 0) {
        DIAG_WARN("cannot listen on %s yet: %s; trying again; if this persists, correct the name "
                  "or set node.%s",
                  address_text(n->host, n->port).text,
                  addresses->count == 0 ? addresses->why
                                        : "the name does not resolve to an address of this machine",
                  n->key);
    }
}

static void ask_own_name(uv_timer_t *timer)
{
    struct own_name *n = timer->data;
    if (n->lookup == NULL) {
        n->lookup = address_lookup_start(timer->loop, n->host, n->port, on_own_name, n);
    }
}

/* Whether a numeric address is missing that the machine may still get. A link-local address is
 * invalid while the interface that it names does not exist. */
static bool is_missing(const char *host, uint16_t port)
{
    int number = address_try(host, port);
    return number == EADDRNOTAVAIL ||
           (strchr(host, '%') != NULL && (number == EINVAL || number == ENODEV));
}

/* Names the machine's addresses too, so that a typing mistake stands out. */
static void warn_of_missing(const struct own_name *n)
{
    uv_interface_address_t *interfaces = NULL;
    int count = 0;
    struct buf list;
    buf_init(&list, DIAG_TEXT_MAX / 4);
    if (uv_interface_addresses(&interfaces, &count) == 0) {
        for (int i = 0; i < count; i++) {
            char host[INET6_ADDRSTRLEN] = "?";
            ERR_IGNORE(uv_ip_name((struct sockaddr *) &interfaces[i].address, host, sizeof host));
            text_add(&list, "%s%s", i == 0 ? " (it has " : ", ", host);
        }
        uv_free_interface_addresses(interfaces, count);
    }
    text_add(&list, "%s; waiting for it", count > 0 ? ")" : "");
    DIAG_WARN("cannot listen on %s yet: this machine does not have that address%.*s; if this "
              "persists, correct the address or set node.%s",
              address_text(n->host, n->port).text, (int) list.size, (const char *) list.data,
              n->key);
    buf_release(&list);
}

static void try_own_address(uv_timer_t *timer)
{
    struct own_name *n = timer->data;
    if (!is_missing(n->host, n->port)) {
        try_port(n);
    } else if (n->failures++ % NAME_WARN_EVERY == 0) {
        warn_of_missing(n);
    }
}

/* Runs the loop until the host is an address of this machine: at boot a service may start before
 * the network, and a container before its name points to it. The port stays 0 if there is no
 * address. */
static void find(struct server *s, const char *key, const char *address, struct server_place *place)
{
    struct sockaddr_storage parsed;
    if (s->process->signalled || address_split(address, &place->host, &place->port) != OK) {
        return;
    }
    bool numeric = address_parse(place->host.text, place->port, &parsed) == OK;
    /* A person waits for 'synod cluster up', and should hear of a wrong address at once. */
    bool supervised = s->options->api.process != NULL;
    if (numeric && (supervised || !is_missing(place->host.text, place->port)) &&
        !port_is_held(place->host.text, place->port, &(struct port_holder) {""})) {
        return;
    }
    const struct address_text host = place->host;
    struct own_name n = {
        .server = s, .key = key, .host = host.text, .port = place->port, .found = &place->host};
    s->doing = numeric ? "waiting until this machine has the address to listen on"
                       : "waiting until its host name resolves to an address of this machine";
    s->timer->data = &n;
    uv_timer_cb attempt = numeric ? try_own_address : ask_own_name;
    ERR_IGNORE(uv_timer_start(s->timer, attempt, 0, NAME_RETRY_MS)); /* not closing */
    ERR_IGNORE(uv_run(s->loop, UV_RUN_DEFAULT));                     /* until uv_stop */
    ERR_IGNORE(uv_timer_stop(s->timer));
    s->timer->data = NULL;
    address_lookup_cancel(n.lookup);
    if (!numeric && address_is_loopback(place->host.text) && !strcasestr(host.text, "localhost")) {
        DIAG_WARN("%s resolves to loopback here (%s), so other machines cannot reach port %u; if "
                  "they need to, correct /etc/hosts, or set node.%s to 0.0.0.0:%u",
                  host.text, place->host.text, place->port, key, place->port);
    }
}

/* A list may name one place twice, also as a host name and its address. */
static bool is_listed(const struct client_addresses *list, const struct client_address *a)
{
    for (uint32_t i = 0; i < list->count; i++) {
        const struct client_address *b = &list->at[i];
        if (a->place.port == b->place.port && a->tls == b->tls &&
            strcmp(a->place.host.text, b->place.host.text) == 0) {
            return true;
        }
    }
    return false;
}

/* `tls`: whether an address without a scheme speaks it. A text that is not valid, as that of a
 * member without a client address, gives an empty list. */
static void find_list(struct server *s, const char *key, const char *text, bool tls,
                      struct client_addresses *list)
{
    struct url_list urls = {0};
    const char *cause;
    ERR_IGNORE(url_list_parse(text, &urls, &cause));
    list->count = 0;
    for (uint32_t i = 0; i < urls.count; i++) {
        const struct url *url = &urls.at[i];
        struct client_address a = {.is_path = url->is_path, .tls = url_speaks_tls(url, tls)};
        if (url->is_path) {
            memcpy(a.place.host.text, url->address, URL_PATH_SIZE);
        } else {
            find(s, key, url->address, &a.place);
        }
        if (list == &s->clients.addresses) {
            a.exposure = exposure_of(s->options, url, a.place.host.text);
        }
        if ((a.is_path || a.place.port != 0) && !is_listed(list, &a)) {
            list->at[list->count++] = a;
        }
    }
}

/* Whether a listener on the numeric host `wide` also takes the connections to `host`. */
static bool covers(const char *wide, const char *host)
{
    return strcmp(wide, host) == 0 || strcmp(wide, "::") == 0 ||
           (strcmp(wide, "0.0.0.0") == 0 && strchr(host, ':') == NULL);
}

/* Returns another of the node's addresses that has the port of `a`, and that `wide` covers. */
static const struct client_address *covered(const struct server *s, const struct client_address *a,
                                            const char *wide)
{
    const struct client_addresses *const lists[] = {&s->peer_addresses, &s->clients.addresses,
                                                    &s->clients.probe_addresses};
    for (size_t i = 0; i < ARRAY_SIZE(lists) && !a->is_path; i++) {
        for (uint32_t k = 0; k < lists[i]->count; k++) {
            const struct client_address *b = &lists[i]->at[k];
            if (b != a && b->place.port == a->place.port && covers(wide, b->place.host.text)) {
                return b;
            }
        }
    }
    return NULL;
}

/* Refuses addresses that overlap, because binding them would blame another process. Under the name
 * etcd, 0.0.0.0 also covers IPv6, unless the machine lacks it or the port is taken there. */
static int settle(const struct server *s, struct client_addresses *list, struct error *error)
{
    for (struct client_address *a = list->at; a < list->at + list->count; a++) {
        const struct client_address *b = covered(s, a, a->place.host.text);
        if (b != NULL) {
            return FAIL_ADVISE(error, ERR_ADDRESS_IN_USE,
                               CAUSE("this node cannot listen on both %s and %s: %s",
                                     client_address_text(a).text, client_address_text(b).text,
                                     a->tls != b->tls && list != &s->peer_addresses
                                         ? "Synod does not serve plain text and TLS on one port"
                                         : "the addresses overlap"),
                               ADVICE("remove one, or give it another port"));
        }
        if (s->options->as_etcd && !a->is_path && strcmp(a->place.host.text, "0.0.0.0") == 0 &&
            covered(s, a, "::") == NULL && address_try("::", a->place.port) == 0) {
            a->place.host = (struct address_text) {"::"};
        }
    }
    return OK;
}

/* Refuses client addresses that are open by accident. A node that heals has no state that could
 * say whether users are on, so a file remembers that. */
static int check_exposure(struct server *s, struct error *error)
{
    struct client_addresses *list = &s->clients.addresses;
    bool is_open = false;
    for (uint32_t i = 0; i < list->count; i++) {
        is_open = is_open || list->at[i].exposure == EXPOSURE_INTENDED;
    }
    const struct replica *replica = s->context.replica;
    const bool noted = node_dir_has(s->dir.path, NODE_USERS_FILE);
    const bool known = replica != NULL && !replica_may_lack_auth(replica);
    const bool users = known ? auth_enabled(replica_state(replica)) : noted;
    /* The file goes before any refusal, or it would open a refused node that loses its state. */
    int err = noted && !users ? node_dir_delete(s->dir.path, NODE_USERS_FILE, error) : OK;
    bool needed = false;
    for (uint32_t i = 0; err == OK && i < list->count; i++) {
        struct client_address *a = &list->at[i];
        a->exposure = exposure_settle(a->exposure, a->place.host.text, is_open);
        err = exposure_check(s->options, a->exposure, client_address_text(a).text, users, error);
        needed = needed || exposure_needs_users(a->exposure);
    }
    if (err == OK && needed && !noted) {
        err = node_dir_write(s->dir.path, NODE_USERS_FILE, bytes_str("Users are on.\n"), error);
    }
    return err;
}

static int find_all(struct server *s, const struct member_attributes *self, struct error *error)
{
    const struct server_options *o = s->options;
    find_list(s, "listen_peer", o->listen_peer[0] != '\0' ? o->listen_peer : self->peer, false,
              &s->peer_addresses);
    find_list(s, "listen_client",
              o->listen_client[0] != '\0' ? o->listen_client : member_urls_of(self->client).address,
              o->tls.cert != NULL, &s->clients.addresses);
    find_list(s, "listen_metrics", o->listen_metrics, false, &s->clients.probe_addresses);
    int err = s->process->signalled ? ERR_CLOSED : settle(s, &s->peer_addresses, error);
    err = err != OK ? err : settle(s, &s->clients.addresses, error);
    err = err != OK ? err : settle(s, &s->clients.probe_addresses, error);
    return err != OK ? err : check_exposure(s, error);
}

int server_listen_find(struct server *s, const struct member_attributes *self, struct error *error)
{
    int err = find_all(s, self, error);
    if (err == OK && (s->peer_addresses.count == 0 || s->clients.addresses.count == 0)) {
        return FAIL_ADVISE(error, ERR_INVALID,
                           CAUSE("%s/members is missing, or does not say where node %u listens",
                                 s->dir.path, s->dir.data.id),
                           ADVICE("give a --config FILE that lists it, or --listen-peer and "
                                  "--listen-client"));
    }
    return err;
}

/* `flag` is the last word of the flag that names the place. */
static int try_place(const struct server_place *place, const char *flag, struct error *error)
{
    int number = place->port == 0 ? 0 : address_try(place->host.text, place->port);
    if (number == 0) {
        return OK;
    }
    int err = number == EADDRINUSE ? ERR_ADDRESS_IN_USE : ERR_INVALID;
    error_add(error, err, "cannot listen for %s%s on %s: %s", flag,
              strcmp(flag, "metrics") == 0 ? "" : "s",
              address_text(place->host.text, place->port).text, strerror(number));
    error_advise(error, "%s, or give --listen-%s; then run the same command again",
                 number == EADDRINUSE ? "stop the process that uses it"
                                      : "use the machine that has this address",
                 flag);
    return err;
}

int server_listen_try(struct server *s, const struct member_attributes *self, struct error *error)
{
    int err = find_all(s, self, error);
    for (uint32_t i = 0; err == OK && i < s->peer_addresses.count; i++) {
        err = try_place(&s->peer_addresses.at[i].place, "peer", error);
    }
    for (uint32_t i = 0; err == OK && i < s->clients.addresses.count; i++) {
        err = try_place(&s->clients.addresses.at[i].place, "client", error);
    }
    for (uint32_t i = 0; err == OK && i < s->clients.probe_addresses.count; i++) {
        err = try_place(&s->clients.probe_addresses.at[i].place, "metrics", error);
    }
    return err;
}

static void list_write(const struct client_addresses *list, struct buf *out)
{
    for (uint32_t i = 0; i < list->count; i++) {
        text_add(out, "%s%s", i == 0 ? "" : " and ", client_address_text(&list->at[i]).text);
    }
}

/* The other members take this node's address from their own files, so they miss an edit of this
 * node's file. The member file still has the address of the last start. */
static void warn_of_new_address(const struct server *s)
{
    const uint32_t id = s->dir.data.id;
    const struct configuration *members = replica_members(s->context.replica);
    const struct member_attributes *is = configuration_member(members, id);
    const struct member_attributes *was = configuration_member(&s->dir.found.members, id);
    if (is == NULL || was == NULL || members->members.count == 1) {
        return;
    }
    if (was->peer[0] != '\0' && strcmp(was->peer, is->peer) != 0) {
        DIAG_WARN("this node's peer address has changed from %s to %s; unless the other nodes have "
                  "restarted with that address in their files, run 'synod member update %s --peer "
                  "%s --client %s'",
                  was->peer, is->peer, shell_word(is->name).text, shell_word(is->peer).text,
                  shell_word(member_urls_of(is->client).address).text);
    }
}

void server_listen_log(const struct server *s)
{
    const struct client_addresses *clients = &s->clients.addresses;
    struct buf line;
    buf_init(&line, DIAG_TEXT_MAX);
    list_write(clients, &line);
    text_add(&line, ", peers on ");
    list_write(&s->peer_addresses, &line);
    text_add(&line, "%s", s->clients.probe_addresses.count > 0 ? ", probes and metrics on " : "");
    list_write(&s->clients.probe_addresses, &line);
    DIAG_INFO("serving clients on %.*s", (int) line.size, (const char *) line.data);
    buf_release(&line);
    warn_of_new_address(s);
    for (const struct client_address *a = clients->at; a < clients->at + clients->count; a++) {
        if (!a->tls && s->options->api.tls) {
            DIAG_WARN("%s has no TLS, so whoever reaches it needs no certificate; probes need only "
                      "node.listen_metrics",
                      client_address_text(a).text);
        } else if (!a->tls && !a->is_path && !address_is_loopback(a->place.host.text)) {
            DIAG_WARN("this node listens beyond loopback without TLS: others on the network can "
                      "read and change its clients' traffic; 'synod cert --help' says how to turn "
                      "TLS on");
            return;
        }
    }
}
