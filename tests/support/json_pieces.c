/*
 * json_pieces.c - see json_pieces.h.
 */
#include "tests/support/json_pieces.h"

#include "base/assert.h"
#include "base/blob.h"
#include "base/mem.h"
#include "proto/json_to_pb.h"
#include "proto/pb_to_json.h"

static void write_json(const struct ProtobufCMessageDescriptor *type, struct bytes all,
                       size_t piece, struct buf *out)
{
    struct pb_to_json w;
    struct bytes in = bytes_of(all.data, 0);
    int err;
    pb_to_json_begin(&w, type, all.size, out);
    while ((err = pb_to_json_feed(&w, &in, out->size + piece)) != OK) {
        const size_t left = (size_t) (all.data + all.size - in.data);
        ASSERT(err == ERR_LIMIT || (err == ERR_AGAIN && in.size < left));
        in.size = u64_min(left, in.size + (err == ERR_AGAIN ? piece : 0));
    }
    ASSERT(in.data == all.data + all.size);
}

int json_in_pieces(const struct ProtobufCMessageDescriptor *type, struct bytes text, size_t piece,
                   struct buf *out)
{
    struct json_to_pb *r = json_to_pb_new(type, 1000);
    struct blob *message = NULL;
    struct ProtobufCMessage *decoded;
    struct arena arena;
    int err = ERR_AGAIN;
    arena_init(&arena, 4096, SIZE_MAX);
    while (err == ERR_AGAIN && text.size > 0) {
        struct bytes in = bytes_of(text.data, u64_min(text.size, piece));
        text = bytes_after(text, in.size);
        err = json_to_pb_feed(r, &in, &message);
    }
    if (err == OK) {
        err = pb_unpack(type, blob_bytes(message), &arena, &decoded);
        ASSERT(err != ERR_MALFORMED);
    }
    if (err == OK) {
        struct blob *packed = pb_blob(decoded);
        write_json(type, blob_bytes(packed), piece, out);
        blob_unref(packed);
    } else {
        ASSERT(buf_append_bytes(out, bytes_str(json_to_pb_error(r))) == OK);
    }
    blob_unref(message);
    arena_release(&arena);
    json_to_pb_free(r);
    return err;
}
