/*
 * pb_json.c - see pb_json.h. It walks over protobuf-c's description of a message and recurses, as
 * protobuf-c does; PB_DEPTH_MAX bounds it.
 */
#include "proto/pb_json.h"

#include <ctype.h>
#include <inttypes.h>
#include <protobuf-c/protobuf-c.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/text/json.h"
#include "proto/pb.h"

enum { FIELD_NAME_MAX = 64 };

/* "responsePut" of "response_put". */
static void camel_case(const char *name, char text[FIELD_NAME_MAX])
{
    ASSERT(strlen(name) < FIELD_NAME_MAX); /* the .proto files' */
    while (*name != '\0') {
        *text++ = *name == '_' ? (char) toupper(*++name) : *name;
        name++;
    }
    *text = '\0';
}

/* In the struct, and in the array of a repeated field. */
static size_t size_of(const ProtobufCFieldDescriptor *f)
{
    switch (f->type) {
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
        return sizeof(uint64_t);
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_UINT32:
    case PROTOBUF_C_TYPE_BOOL:
    case PROTOBUF_C_TYPE_ENUM:
        return sizeof(uint32_t);
    case PROTOBUF_C_TYPE_BYTES:
        return sizeof(ProtobufCBinaryData);
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_MESSAGE:
        return sizeof(void *);
    default:
        UNREACHABLE(); /* no message has a field of another type */
    }
}

/* The value at `at`. */
static void write_value(struct json *j, const char *key, const ProtobufCFieldDescriptor *f,
                        const void *at)
{
    char text[24];
    switch (f->type) {
    case PROTOBUF_C_TYPE_UINT32:
        json_u64(j, key, *(const uint32_t *) at);
        break;
    case PROTOBUF_C_TYPE_BOOL:
        json_bool(j, key, *(const protobuf_c_boolean *) at != 0);
        break;
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_ENUM:
        json_i64(j, key, *(const int *) at);
        break;
    case PROTOBUF_C_TYPE_BYTES:
        json_base64(j, key, PB_BYTES(*(const ProtobufCBinaryData *) at));
        break;
    case PROTOBUF_C_TYPE_STRING:
        json_text(j, key, bytes_str(*(const char *const *) at));
        break;
    case PROTOBUF_C_TYPE_MESSAGE:
        pb_json_write(j, key, *(const ProtobufCMessage *const *) at);
        break;
    case PROTOBUF_C_TYPE_FIXED64:
        (void) snprintf(text, sizeof text, "%016" PRIx64, *(const uint64_t *) at);
        json_text(j, key, bytes_str(text));
        break;
    case PROTOBUF_C_TYPE_INT64:
        json_i64(j, key, *(const int64_t *) at);
        break;
    default:
        json_u64(j, key, *(const uint64_t *) at);
    }
}

/* A oneof is a field of its own for Go, and what it holds is a struct with one. Their names begin
 * alike: {"Response":{"ResponsePut":...}} */
static void write_go_oneof(struct json *j, const ProtobufCFieldDescriptor *f, const void *at)
{
    char member[FIELD_NAME_MAX];
    char oneof[FIELD_NAME_MAX];
    camel_case(f->name, member);
    member[0] = (char) toupper(member[0]);
    (void) snprintf(oneof, sizeof oneof, "%.*s", (int) strcspn(f->name, "_"), member);
    json_begin_object(j, oneof);
    write_value(j, member, f, at);
    json_end_object(j);
}

static bool is_zero(const ProtobufCFieldDescriptor *f, const void *at)
{
    static const uint8_t zero[sizeof(uint64_t)];
    if (f->type == PROTOBUF_C_TYPE_BYTES) {
        return ((const ProtobufCBinaryData *) at)->len == 0;
    }
    if (f->type == PROTOBUF_C_TYPE_STRING) {
        return bytes_str(*(const char *const *) at).size == 0;
    }
    return memcmp(at, zero, size_of(f)) == 0;
}

void pb_json_write(struct json *j, const char *key, const struct ProtobufCMessage *message)
{
    const ProtobufCMessageDescriptor *type = message->descriptor;
    json_begin_object(j, key);
    for (unsigned i = 0; i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *f = &type->fields[i];
        const char *at = (const char *) message + f->offset;
        const void *quantifier = (const char *) message + f->quantifier_offset;
        if (f->label == PROTOBUF_C_LABEL_REPEATED) {
            size_t count = *(const size_t *) quantifier;
            if (count > 0) {
                json_begin_array(j, f->name);
                for (size_t k = 0; k < count; k++) {
                    write_value(j, NULL, f, *(const char *const *) at + k * size_of(f));
                }
                json_end_array(j);
            }
        } else if ((f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) == 0) {
            if (!is_zero(f, at)) {
                write_value(j, f->name, f, at);
            }
        } else if (*(const uint32_t *) quantifier == f->id) {
            write_go_oneof(j, f, at);
        }
    }
    json_end_object(j);
}
