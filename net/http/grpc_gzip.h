/*
 * grpc_gzip.h - inflates one gRPC message that a client has compressed with gzip (RFC 1952).
 *
 * A message may grow a thousand times, so it is inflated in steps, and only once it is complete.
 */
#ifndef SYNOD_NET_HTTP_GRPC_GZIP_H
#define SYNOD_NET_HTTP_GRPC_GZIP_H

#include <stddef.h>
#include <stdint.h>

#include "base/blob.h"
#include "base/bytes.h"
#include "base/err.h"

struct grpc_gzip;

/* Begins to inflate `packed`, of which it takes a reference. The result may have `size_max` bytes,
 * at most INT32_MAX. */
struct grpc_gzip *grpc_gzip_new(struct blob *packed, uint32_t size_max);

/* `z` may be NULL. */
void grpc_gzip_free(struct grpc_gzip *z);

/*
 * Goes on until *budget is used up, and lowers it by the work, in bytes. Once it has given the
 * inflated message to the caller, or after any error but ERR_AGAIN, only free `z`.
 * Errors: ERR_AGAIN (*budget is 0), ERR_MALFORMED (the input is not gzip, or is damaged or cut
 * off), ERR_TOO_LARGE (beyond `size_max`).
 */
MUST_USE int grpc_gzip_run(struct grpc_gzip *z, size_t *budget, struct blob **ret_message);

/* The bytes that `z` holds. */
size_t grpc_gzip_memory(const struct grpc_gzip *z);

#endif
