/*
 * grpc_gzip.h - inflates one gRPC message that a client has compressed with gzip (RFC 1952).
 *
 * The message is inflated as its bytes arrive. So one read from a socket yields at most about a
 * thousand times its size, also if it completes the messages of many calls.
 */
#ifndef SYNOD_NET_HTTP_GRPC_GZIP_H
#define SYNOD_NET_HTTP_GRPC_GZIP_H

#include <stddef.h>
#include <stdint.h>

#include "base/blob.h"
#include "base/bytes.h"
#include "base/err.h"

struct grpc_gzip;

/* Begins a message that may have `size_max` bytes when it is inflated, at most INT32_MAX. */
struct grpc_gzip *grpc_gzip_new(uint32_t size_max);

/* `z` may be NULL. */
void grpc_gzip_free(struct grpc_gzip *z);

/* Inflates the next bytes. After an error, only free `z`.
 * Errors: ERR_MALFORMED (they are not gzip, or damaged), ERR_TOO_LARGE (beyond `size_max`). */
MUST_USE int grpc_gzip_feed(struct grpc_gzip *z, struct bytes in);

/* Gives the inflated message to the caller, who may then only free `z`.
 * Errors: ERR_MALFORMED (the input is cut off). */
MUST_USE int grpc_gzip_detach(struct grpc_gzip *z, struct blob **ret_message);

/* The bytes that `z` holds. */
size_t grpc_gzip_memory(const struct grpc_gzip *z);

#endif
