/*
 * pb_to_json.h - the bytes of a protobuf message into JSON text, a piece at a time.
 *
 * It follows protobuf's JSON mapping, with the names of the .proto file: fields that are zero are
 * left out, 64-bit integers are strings, bytes are base64, enums are names. It does not decode the
 * message, so neither the message nor the text is ever needed as a whole.
 *
 * The bytes are our own: the elements of a repeated field are adjacent, and no other field comes
 * twice. Not here: the other JSON that `etcdctl -w json` prints (pb_json.h).
 */
#ifndef SYNOD_PROTO_PB_TO_JSON_H
#define SYNOD_PROTO_PB_TO_JSON_H

#include "base/err.h"
#include "base/text/json.h"
#include "proto/pb.h"

struct ProtobufCFieldDescriptor;

/* To be read by pb_to_json.c only. Zeroed, it is between messages. */
struct pb_to_json {
    struct json json;
    size_t at;         /* bytes taken of the message */
    size_t base64_end; /* of the field of type bytes that is being written; 0: none */
    uint32_t depth;
    struct pb_to_json_level {
        const struct ProtobufCMessageDescriptor *type;
        const struct ProtobufCFieldDescriptor *array; /* that is open */
        size_t end;
    } levels[PB_DEPTH_MAX + 2]; /* an answer is a little deeper than its request */
};

/* Begins a message of `size` bytes. `out` has no limit, and may be emptied between calls. */
void pb_to_json_begin(struct pb_to_json *w, const struct ProtobufCMessageDescriptor *type,
                      size_t size, struct buf *out);

/* Makes `w` a writer that goes on where `from` stands, and appends to `out`. */
void pb_to_json_fork(struct pb_to_json *w, const struct pb_to_json *from, struct buf *out);

/* Whether a message is begun and not complete. */
bool pb_to_json_open(const struct pb_to_json *w);

/*
 * Takes bytes from the front of `in` and appends their text, until the message is complete.
 * Errors: ERR_LIMIT (`out` has reached about size_max bytes), ERR_AGAIN (call again with what is
 * left of `in` and more), ERR_MALFORMED (no message of its type, or one with a packed field).
 */
MUST_USE int pb_to_json_feed(struct pb_to_json *w, struct bytes *in, size_t size_max);

#endif
