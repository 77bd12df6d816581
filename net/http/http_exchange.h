/*
 * http_exchange.h - one HTTP request and its answer, in either version of the protocol.
 *
 * The functions behave like their namesakes in http1.h.
 */
#ifndef SYNOD_NET_HTTP_HTTP_EXCHANGE_H
#define SYNOD_NET_HTTP_HTTP_EXCHANGE_H

#include "net/http/http1.h"
#include "net/http/http2.h"

/* Exactly one of the two is set, and borrowed. */
struct http_exchange {
    struct http1 *http1; /* the request is the current one of this connection */
    struct http2_stream *http2;
};

MUST_USE int http_body(const struct http_exchange *x, struct bytes *ret_piece);
void http_body_taken(const struct http_exchange *x, size_t size);
void http_answer_header(const struct http_exchange *x, const char *name, struct bytes value);
void http_answer(const struct http_exchange *x, int status, const char *type, struct bytes body);
void http_answer_begin(const struct http_exchange *x, const char *type);
void http_answer_add(const struct http_exchange *x, struct bytes piece);
void http_answer_end(const struct http_exchange *x);
void http_break(const struct http_exchange *x);
struct bytes http_output(const struct http_exchange *x);

/* Appends a path that begins with a slash, without its empty, "." and ".." segments. A slash at its
 * end stays. `out` has no limit. */
void http_path_clean(struct buf *out, struct bytes path);

#endif
