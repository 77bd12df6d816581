/*
 * client_port.h - the sockets of clients: bytes between libuv and the API, with one write for each
 * turn and connection, and who has to go when there are too many clients, or they cost too much.
 *
 * The port may listen at several addresses. Those that serve only probes and metrics have their own
 * places for connections and handshakes, so they answer while the others are full.
 */
#ifndef SYNOD_KV_SERVER_CLIENT_PORT_H
#define SYNOD_KV_SERVER_CLIENT_PORT_H

#include "base/error.h"
#include "base/text/url.h"
#include "kv/server/access/exposure.h"
#include "kv/server/memory/memory_gauge.h"
#include "kv/server/server_context.h"
#include "kv/server/server_tls.h"

enum { CLIENT_PORT_PROBES_MAX = 32 }; /* connections at the addresses for probes and metrics */

struct client_sockets;

/* An address at which the node takes clients. */
struct client_address {
    struct server_place place; /* for a unix socket, `host` is the path */
    bool is_path;
    bool tls;
    enum exposure exposure;
};

struct client_addresses {
    struct client_address at[URLS_MAX];
    uint32_t count;
};

struct client_port {
    struct server_context *context;
    struct api *api;
    struct server_tls *tls;
    struct client_sockets *sockets; /* the libuv handles; NULL until the start */
    struct client_sockets *probes;  /* those of `probe_addresses`; NULL if there is none */

    /* The owner sets these before the start. */
    struct client_addresses addresses;
    struct client_addresses probe_addresses; /* they serve only probes and metrics */
    uint32_t max;                            /* of `count`; the owner may change it later */

    uint32_t count; /* of the connections at `addresses` */
    struct memory_gauge gauge;

    /* Counters of connections, since the start. */
    uint64_t refused;
    uint64_t idle;   /* closed to make room */
    uint64_t greedy; /* closed because all together cost too much */
};

/* Returns the address as the log shows it: HOST:PORT, or a URL if that is not enough. */
struct address_text client_address_text(const struct client_address *address);

/* Begins to listen. Errors: ERR_ADDRESS_IN_USE, ERR_INVALID, ERR_IO; close the port even then. */
MUST_USE int client_port_start(struct client_port *port, struct server_context *context,
                               struct api *api, struct server_tls *tls, struct error *error);

/* After a reload of the TLS files, closes the connections whose certificate is revoked or no longer
 * trusted. Returns true if the next turn has to go on with that. */
bool client_port_recheck(struct client_port *port);

/* If only one connection has output, writes it. Watchers on others never delay the caller. */
void client_port_flush_lone(struct client_port *port);
void client_port_flush(struct client_port *port);    /* writes what this turn has produced */
void client_port_bound(struct client_port *port);    /* closes the greediest while over the limit */
void client_port_shutdown(struct client_port *port); /* stops listening, and sends GOAWAY */
void client_port_dismiss(struct client_port *port);  /* closes all, after a last GOAWAY */
void client_port_close(struct client_port *port);    /* closes all at once */
void client_port_release(struct client_port *port); /* after the loop has run all close callbacks */

#endif
