/*
 * pb_to_json.c - see pb_to_json.h.
 */
#include "proto/pb_to_json.h"

#include <protobuf-c/protobuf-c.h>

#include "base/enc.h"
#include "base/mem.h"

void pb_to_json_begin(struct pb_to_json *w, const struct ProtobufCMessageDescriptor *type,
                      size_t size, struct buf *out)
{
    w->json = (struct json){.out = out};
    w->at = 0;
    w->base64_end = 0;
    w->depth = 1;
    w->levels[0] = (struct pb_to_json_level){.type = type, .end = size};
    json_begin_object(&w->json, NULL);
}

void pb_to_json_fork(struct pb_to_json *w, const struct pb_to_json *from, struct buf *out)
{
    *w = *from;
    w->json.out = out;
}

bool pb_to_json_open(const struct pb_to_json *w)
{
    return w->depth > 0;
}

static void take(struct pb_to_json *w, struct bytes *in, size_t size)
{
    *in = bytes_after(*in, size);
    w->at += size;
}

static ProtobufCWireType wire_type(const ProtobufCFieldDescriptor *f)
{
    switch (f->type) {
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_BYTES:
    case PROTOBUF_C_TYPE_MESSAGE:
        return PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED;
    case PROTOBUF_C_TYPE_FIXED64:
        return PROTOBUF_C_WIRE_TYPE_64BIT;
    default:
        return PROTOBUF_C_WIRE_TYPE_VARINT;
    }
}

static void write_number(struct json *j, const char *key, const ProtobufCFieldDescriptor *f,
                         uint64_t value)
{
    const ProtobufCEnumValue *named =
        f->type != PROTOBUF_C_TYPE_ENUM
            ? NULL
            : protobuf_c_enum_descriptor_get_value(f->descriptor, (int32_t) value);
    if (named != NULL) {
        json_text(j, key, bytes_str(named->name));
    } else if (f->type == PROTOBUF_C_TYPE_BOOL) {
        json_bool(j, key, value != 0);
    } else if (f->type == PROTOBUF_C_TYPE_ENUM || f->type == PROTOBUF_C_TYPE_INT32 ||
               f->type == PROTOBUF_C_TYPE_UINT32) {
        json_i64(j, key, (int64_t) value);
    } else {
        const bool negative = f->type == PROTOBUF_C_TYPE_INT64 && (int64_t) value < 0;
        json_quoted_integer(j, key, negative, negative ? 0 - value : value);
    }
}

/* Opens and closes arrays for what comes next: a value of `f`, or with NULL the end. */
static void array_follow(struct pb_to_json *w, const ProtobufCFieldDescriptor *f)
{
    struct pb_to_json_level *l = &w->levels[w->depth - 1];
    if (l->array != NULL && l->array != f) {
        json_end_array(&w->json);
        l->array = NULL;
    }
    if (l->array == NULL && f != NULL && f->label == PROTOBUF_C_LABEL_REPEATED) {
        json_begin_array(&w->json, f->name);
        l->array = f;
    }
}

/* The next field: all of a number or a text, and the beginning of bytes or a message. */
static int field(struct pb_to_json *w, struct bytes *in)
{
    const struct pb_to_json_level *l = &w->levels[w->depth - 1];
    const size_t left = l->end - w->at;
    const size_t here = u64_min(in->size, left);
    struct reader r;
    reader_init(&r, bytes_of(in->data, here));
    const uint64_t tag = reader_varint(&r);
    const uint64_t value =
        (tag & 7) == PROTOBUF_C_WIRE_TYPE_64BIT ? reader_u64(&r) : reader_varint(&r);
    if (r.failed) {
        return here < u64_min(left, 2 * ENC_VARINT_MAX) ? ERR_AGAIN : ERR_MALFORMED;
    }
    const size_t head = here - reader_left(&r);
    const ProtobufCFieldDescriptor *f =
        protobuf_c_message_descriptor_get_field(l->type, (unsigned) (tag >> 3));
    if (f == NULL || wire_type(f) != (tag & 7) ||
        (wire_type(f) == PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED && value > left - head) ||
        (f->type == PROTOBUF_C_TYPE_MESSAGE && w->depth == ARRAY_SIZE(w->levels))) {
        return ERR_MALFORMED;
    }
    if (f->type == PROTOBUF_C_TYPE_STRING && value > here - head) {
        return ERR_AGAIN;
    }
    take(w, in, head);
    array_follow(w, f);
    const char *key = l->array == NULL ? f->name : NULL;
    if (f->type == PROTOBUF_C_TYPE_MESSAGE) {
        json_begin_object(&w->json, key);
        w->levels[w->depth++] =
            (struct pb_to_json_level){.type = f->descriptor, .end = w->at + value};
    } else if (value == 0 && key != NULL && (f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) == 0) {
        return OK;
    } else if (f->type == PROTOBUF_C_TYPE_BYTES) {
        json_base64_begin(&w->json, key);
        w->base64_end = w->at + value;
    } else if (f->type == PROTOBUF_C_TYPE_STRING) {
        json_text(&w->json, key, bytes_of(in->data, value));
        take(w, in, value);
    } else {
        write_number(&w->json, key, f, value);
    }
    return OK;
}

/* Goes on with a field of type bytes. room: about how many of them to take. */
static int base64(struct pb_to_json *w, struct bytes *in, size_t room)
{
    const size_t left = w->base64_end - w->at;
    size_t size = u64_min(u64_min(left, in->size), u64_max(room, 3));
    const bool last = size == left;
    size -= last ? 0 : size % 3;
    json_base64_add(&w->json, bytes_of(in->data, size), last);
    take(w, in, size);
    w->base64_end = last ? 0 : w->base64_end;
    return last || size > 0 ? OK : ERR_AGAIN;
}

int pb_to_json_feed(struct pb_to_json *w, struct bytes *in, size_t size_max)
{
    int err = OK;
    while (err == OK && w->depth > 0) {
        if (w->base64_end == 0 && w->at == w->levels[w->depth - 1].end) {
            array_follow(w, NULL);
            json_end_object(&w->json);
            w->depth--;
        } else if (w->json.out->size >= size_max) {
            err = ERR_LIMIT;
        } else if (w->base64_end != 0) {
            err = base64(w, in, (size_max - w->json.out->size) / 4 * 3);
        } else {
            err = field(w, in);
        }
    }
    return err;
}
