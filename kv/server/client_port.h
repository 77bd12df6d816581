/*
 * client_port.h - the sockets of clients: bytes between libuv and the API, with one write for each
 * turn and connection, and who has to go when there are too many clients, or they cost too much.
 */
#ifndef SYNOD_KV_SERVER_CLIENT_PORT_H
#define SYNOD_KV_SERVER_CLIENT_PORT_H

#include "base/error.h"
#include "kv/server/server_context.h"
#include "kv/server/server_tls.h"

struct client_sockets;

struct client_port {
    struct server_context *context;
    struct api *api;
    struct server_tls *tls;
    struct client_sockets *sockets; /* the libuv handles; NULL until the start */
    struct server_place place;      /* the owner sets it before the start */
    uint32_t max;                   /* of connections; the owner sets it, and may change it */
    uint32_t count;

    /* Counters of connections, since the start. */
    uint64_t refused;
    uint64_t idle;   /* closed to make room */
    uint64_t greedy; /* closed because all together cost too much */
};

/* Begins to listen. Errors: ERR_ADDRESS_IN_USE, ERR_IO; the port must be closed even then. */
MUST_USE int client_port_start(struct client_port *port, struct server_context *context,
                               struct api *api, struct server_tls *tls, struct error *error);

void client_port_flush(struct client_port *port);    /* writes what this turn has produced */
void client_port_bound(struct client_port *port);    /* closes the greediest while over the limit */
void client_port_shutdown(struct client_port *port); /* stops listening, and sends GOAWAY */
void client_port_dismiss(struct client_port *port);  /* closes all, after a last GOAWAY */
void client_port_close(struct client_port *port);    /* closes all at once */
void client_port_release(struct client_port *port); /* after the loop has run all close callbacks */

#endif
