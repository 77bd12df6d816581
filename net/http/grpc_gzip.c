/*
 * grpc_gzip.c - see grpc_gzip.h.
 */
#include "net/http/grpc_gzip.h"

#include <stdbool.h>
#include <stdlib.h>

#define ZLIB_CONST
#include <zlib.h>

#include "base/assert.h"
#include "base/mem.h"

enum {
    GZIP_WINDOW = 16 + MAX_WBITS, /* the 16 makes zlib demand gzip's header and checksum */
    ZLIB_MEMORY = 40 * 1024,      /* its tables and its window */
    ROOM_FIRST = 1024,
};

struct grpc_gzip {
    z_stream stream;
    struct blob *message; /* its last stream.avail_out bytes are unused */
    uint32_t size_max;
    bool whole; /* the input so far ends with a complete member of the gzip format */
};

static size_t inflated_size(const struct grpc_gzip *z)
{
    return blob_bytes(z->message).size - z->stream.avail_out;
}

/* Doubles the full buffer. It grows to one byte beyond the limit, which shows an excess. */
static void grow(struct grpc_gzip *z)
{
    const size_t used = inflated_size(z);
    const size_t size = u64_min(u64_max(used * 2, ROOM_FIRST), (uint64_t) z->size_max + 1);
    z->message = blob_resize(z->message, size);
    z->stream.next_out = z->message->data + used;
    z->stream.avail_out = (uInt) (size - used);
}

struct grpc_gzip *grpc_gzip_new(uint32_t size_max)
{
    ASSERT(size_max <= INT32_MAX);
    struct grpc_gzip *z = xcalloc(1, sizeof *z);
    const int rc = inflateInit2(&z->stream, GZIP_WINDOW);
    ASSERT(rc == Z_OK); /* only memory can lack */
    z->size_max = size_max;
    return z;
}

void grpc_gzip_free(struct grpc_gzip *z)
{
    if (z != NULL) {
        (void) inflateEnd(&z->stream); /* it fails only for a stream that was never begun */
        blob_unref(z->message);
        free(z);
    }
}

int grpc_gzip_feed(struct grpc_gzip *z, struct bytes in)
{
    ASSERT(in.size <= UINT32_MAX);
    z->stream.next_in = in.data;
    z->stream.avail_in = (uInt) in.size;
    /* zlib reads a member's checksum only after its last output, so none is left behind. */
    while (z->stream.avail_in > 0) {
        if (z->whole && inflateReset(&z->stream) != Z_OK) { /* members may follow each other */
            return ERR_MALFORMED;
        }
        if (z->stream.avail_out == 0) {
            grow(z);
        }
        const int rc = inflate(&z->stream, Z_NO_FLUSH);
        if (inflated_size(z) > z->size_max) {
            return ERR_TOO_LARGE;
        }
        if (rc != Z_OK && rc != Z_STREAM_END) {
            return ERR_MALFORMED;
        }
        z->whole = rc == Z_STREAM_END;
    }
    return OK;
}

int grpc_gzip_detach(struct grpc_gzip *z, struct blob **ret_message)
{
    if (!z->whole) {
        return ERR_MALFORMED;
    }
    *ret_message = blob_resize(z->message, inflated_size(z));
    z->message = NULL;
    return OK;
}

size_t grpc_gzip_memory(const struct grpc_gzip *z)
{
    return ZLIB_MEMORY + blob_bytes(z->message).size;
}
