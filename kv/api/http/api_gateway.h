/*
 * api_gateway.h - etcd's JSON gateway: an HTTP request below /v3/ as a call of gRPC.
 *
 * It stands where net/http/grpc stands for a client of gRPC, and reports to the same
 * callbacks. So the methods, and all rules about calls, see no difference. An exchange carries one
 * call at a time. Loop thread only.
 */
#ifndef SYNOD_KV_API_HTTP_API_GATEWAY_H
#define SYNOD_KV_API_HTTP_API_GATEWAY_H

#include "kv/api/http/api_exchange.h"
#include "proto/pb_to_json.h"

/* Made by the first such request of an exchange. api_wire.c writes the first group of fields. */
struct api_gateway {
    struct api_call *call; /* NULL: it has ended */
    struct blob *reply;    /* its one answer, until that is converted */
    char *error;           /* the text of `status`; NULL: none */
    int status;            /* enum grpc_status, once the call has ended */
    bool more;             /* on_pull may give more */
    bool held;             /* no further request is read */
    bool lasting;          /* the call may stay open for ever */

    const struct gateway_route *route; /* NULL: the answer is complete */
    const struct ProtobufCMethodDescriptor *types;
    struct json_to_pb *reader; /* of a request that has come in part */
    uint64_t requests;         /* that have come whole */
    bool begun;                /* the head of the answer is in the output */
    size_t reply_taken;
    struct buf pulled; /* messages behind their prefixes, not converted yet */
    struct buf text;   /* converted, and not in the output yet */
    struct pb_to_json writer;
    struct json_size *measure; /* NULL unless `text` waits for the size of its chunk */
};

/* Whether the request is for the gateway. If so, it has begun the call or answered. */
bool api_gateway_begin(struct api_exchange *e, const struct http1_request *request);

/* Reads what has come of the body. In this function and the next two, `e` may be NULL or have no
 * gateway. */
void api_gateway_read(struct api_exchange *e);

/* Makes about size_max bytes of the answer. Only while the output is empty. */
void api_gateway_write(struct api_exchange *e, size_t size_max);

size_t api_gateway_memory(const struct api_exchange *e);

/* Ends the call, if there is one. */
void api_gateway_release(struct api_exchange *e);

#endif
