/*
 * json_to_pb.h - JSON text into the bytes of a protobuf message, as the text arrives.
 *
 * It follows protobuf's JSON mapping: a field has its name in the .proto file or that name in camel
 * case; an integer is a number or a string; bytes are base64 in either alphabet, with or without
 * padding; an enum is a name or a number; null is no value. Unknown fields are ignored, as in etcd.
 * An enum's name may have any letter case, and an unknown one is refused. etcd takes both for the
 * default value, which can invert a compare.
 *
 * It builds no tree and keeps no text. So the time of a call follows the size of its piece, and the
 * memory is that of the message.
 */
#ifndef SYNOD_PROTO_JSON_TO_PB_H
#define SYNOD_PROTO_JSON_TO_PB_H

#include "base/bytes.h"
#include "base/err.h"

struct ProtobufCMessageDescriptor;
struct blob;
struct json_to_pb;

/* For one message of `type`, whose encoding may have size_max bytes. */
struct json_to_pb *json_to_pb_new(const struct ProtobufCMessageDescriptor *type, size_t size_max);
void json_to_pb_free(struct json_to_pb *r); /* NULL is legal */

/*
 * Takes text from the front of `in`, up to the end of the message; the caller then owns the blob.
 * After any result but ERR_AGAIN, only json_to_pb_error and json_to_pb_free are legal.
 * Errors: ERR_AGAIN (all is taken, and the message goes on), ERR_MALFORMED, ERR_TOO_LARGE.
 */
MUST_USE int json_to_pb_feed(struct json_to_pb *r, struct bytes *in, struct blob **ret_message);

/* What was wrong, for the client; borrowed from r. */
const char *json_to_pb_error(const struct json_to_pb *r);

/* Whether anything but white space has come. */
bool json_to_pb_begun(const struct json_to_pb *r);

size_t json_to_pb_memory(const struct json_to_pb *r); /* NULL is legal */

#endif
