/*
 * client_conn.h - a client's connection to one endpoint: name, address, socket, gRPC; private to
 * tools/client/.
 *
 * It connects when asked and says when it is up or down. It decides nothing: when to try again, and
 * what happens to the calls, is client.c's. A connection that the server sends away (GOAWAY) is
 * kept until its calls have ended while a new one can be made.
 */
#ifndef SYNOD_TOOLS_CLIENT_CLIENT_CONN_H
#define SYNOD_TOOLS_CLIENT_CLIENT_CONN_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"
#include "tools/client/client.h"
#include "net/http/grpc.h"

struct uv_loop_s;
struct client_conn;
struct client_tls;

struct client_conn_options {
    struct uv_loop_s *loop;
    const char *endpoint;          /* see client_options.endpoints; copied */
    struct client_tls *tls;        /* NULL: plain text; must outlive the connection */
    uint64_t connect_ms;
    struct grpc_limits limits;
    struct grpc_callbacks grpc; /* of every connection made; on_goaway is this module's */
    void (*on_up)(void *ctx);
    /* It could not be made, or is gone; the text is borrowed. Calls on it have ended or end now. */
    void (*on_down)(void *ctx, bool was_up, enum client_failure failure, const char *reason);
    /* The server has sent its first bytes of HTTP/2. For on_up, its kernel was enough. If they
     * hold a GOAWAY, the connection is no longer up. */
    void (*on_greeted)(void *ctx);
    /* Comes with each of the above, and whenever client_conn_flush may have new work. */
    void (*on_event)(void *ctx);
    void (*on_closed)(void *ctx);
    void *ctx;
};

/* Errors: ERR_INVALID (the endpoint does not parse); `error` (NULL legal) gets one line. */
MUST_USE int client_conn_new(const struct client_conn_options *options,
                             struct client_conn **ret_conn, struct buf *error);

/* Begins to connect; on_up or on_down follow from the loop. Does nothing unless idle. */
void client_conn_connect(struct client_conn *c);

/* Where new calls go; NULL when it is not up. */
struct grpc *client_conn_grpc(const struct client_conn *c);

/* Whether it is up, and on_greeted has come. Until then, no call leaves. */
bool client_conn_greeted(const struct client_conn *c);

/* Returns how many bytes of the calls on `g` the other machine has not acknowledged yet. */
size_t client_conn_backlog(const struct client_conn *c, const struct grpc *g);

/* Whether the last attempt failed because the two ends disagree about TLS. That shows only after
 * on_up, but before any call has left. */
bool client_conn_rejected(const struct client_conn *c);

/* The endpoint without the scheme. */
const char *client_conn_name(const struct client_conn *c);

/* Writes what is waiting. In each loop turn with new calls or after on_event. */
void client_conn_flush(struct client_conn *c);

/* Closes everything; calls end; on_closed comes when it is freed, and no on_up or on_down. */
void client_conn_close(struct client_conn *c);

#endif
