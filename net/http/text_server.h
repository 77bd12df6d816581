/*
 * text_server.h - answers GET and HEAD with plain text, for the metrics of a program that is not a
 * node. It speaks no TLS, and closes each connection after one answer. Loop thread only.
 */
#ifndef SYNOD_NET_HTTP_TEXT_SERVER_H
#define SYNOD_NET_HTTP_TEXT_SERVER_H

#include "base/buf.h"
#include "base/error.h"

struct text_server;
struct uv_loop_s;

/* Appends the text for this path to `body`, and returns the HTTP status. */
typedef int text_page_fn(void *ctx, struct bytes path, struct buf *body);

/* Listens on HOST:PORT; without a host, on all addresses. After a failure, the next turn of the
 * loop frees what it has made. Errors: ERR_INVALID, ERR_ADDRESS_IN_USE, ERR_IO. */
MUST_USE int text_server_new(struct uv_loop_s *loop, const char *address, text_page_fn *page,
                             void *ctx, struct text_server **ret_server, struct error *error);

/* The loop must run on, and then frees the server. `s` may be NULL. */
void text_server_close(struct text_server *s);

#endif
