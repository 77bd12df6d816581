/*
 * api_exchange.h - an HTTP request that is not gRPC, on its way to the JSON gateway or to the
 * probes and the live page.
 *
 * A connection of HTTP/1.1 has one exchange, which carries its requests one after the other. A
 * connection of HTTP/2 has one for each such stream, and they take turns. Loop thread only.
 */
#ifndef SYNOD_KV_API_HTTP_API_EXCHANGE_H
#define SYNOD_KV_API_HTTP_API_EXCHANGE_H

#include "kv/api/api.h"
#include "net/http/http_exchange.h"

/* This bit is set in the id of a call in JSON. No stream of HTTP/2 has it in its id. */
#define API_CALL_JSON (UINT32_C(1) << 31)

struct api_exchange {
    struct api_connection *connection;
    struct http_exchange http;
    uint32_t call_id;            /* API_CALL_JSON, plus the id of the stream in HTTP/2 */
    struct api_gateway *gateway; /* NULL until it makes a call in JSON */

    /* Only HTTP/2 uses the rest. */
    struct list_node woken; /* linked in api_connection.exchanges_woken while it has work */
    struct blob *waiting;   /* the method, path and query of a request that waits for its turn */
    size_t method_size;
    size_t path_size;
    size_t requests; /* its part of api_connection.requests */
    size_t answers;  /* its part of api_connection.answers */
};

/* Takes the requests of a connection of HTTP/2. Their ctx is the struct api_connection. */
extern const struct http2_callbacks api_exchange_callbacks;

/* Begins to serve the request that http1_next gave. The first one sets c->exchange. */
void api_exchange_http1(struct api_connection *c, const struct http1_request *request);

/* Returns the exchange of a call in JSON that has not ended. */
struct api_exchange *api_exchange_of(const struct api_connection *c, uint32_t call_id);

/* Its call has news, so that it has work at the next output of the connection. */
void api_exchange_wake(struct api_exchange *e);

/* Lets the woken exchanges of a connection of HTTP/2 work, until they have made about size_max
 * bytes of answers. The others stay in c->exchanges_woken. */
void api_exchanges_work(struct api_connection *c, size_t size_max);

/* Ends its call, if there is one. `e` may be NULL. */
void api_exchange_free(struct api_exchange *e);

#endif
