/*
 * http2.h - the requests on a server's HTTP/2 connection (grpc.h) that are not gRPC, because their
 * content-type is another one. They share the connection's limits and flow control with its calls.
 *
 * The owner reads and answers them through http_exchange.h. Loop thread only.
 */
#ifndef SYNOD_NET_HTTP_HTTP2_H
#define SYNOD_NET_HTTP_HTTP2_H

#include "net/http/grpc.h"
#include "net/http/http1.h"

struct http2_stream;

/* They run inside the functions of grpc.h, under the rules for its callbacks. */
struct http2_callbacks {
    /* A request begins. ctx is that of the grpc_callbacks. Of `request`, which is borrowed, only
     * method, path, query and headers are set; the :authority is among the headers as "host". */
    void (*on_request)(void *ctx, struct http2_stream *s, const struct http1_request *request);
    /* More of the body has come, or its end. */
    void (*on_body)(void *user);
    /* All that was given of an incomplete answer is in the output of the connection. */
    void (*on_drained)(void *user);
    /* The answer is sent, or the client or the connection is gone. The stream is freed next. */
    void (*on_close)(void *user);
};

/* Without this call, a server refuses such requests. `callbacks` must outlive the connection. */
void http2_serve(struct grpc *g, const struct http2_callbacks *callbacks);

/* Sets what the other callbacks get, and grpc_call_user returns. on_request must call it. Returns
 * the id of the stream. */
uint32_t http2_set_user(struct http2_stream *s, void *user);

/* The answer may never end, so grpc_busy does not count the stream. */
void http2_set_lasting(struct http2_stream *s);

/* How many bytes of the answer the client's flow control allows now. */
size_t http2_window(const struct http2_stream *s);

/* The functions below behave like their namesakes in http1.h. */

MUST_USE int http2_body(struct http2_stream *s, struct bytes *ret_piece);
void http2_body_taken(struct http2_stream *s, size_t size);
void http2_answer_header(struct http2_stream *s, const char *name, struct bytes value);
void http2_answer(struct http2_stream *s, int status, const char *type, struct bytes body);
void http2_answer_begin(struct http2_stream *s, const char *type);
void http2_answer_add(struct http2_stream *s, struct bytes piece);
void http2_answer_end(struct http2_stream *s);
void http2_break(struct http2_stream *s); /* It resets only this stream. */
struct bytes http2_output(const struct http2_stream *s);

#endif
