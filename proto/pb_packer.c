/*
 * pb_packer.c - see pb_packer.h.
 */
#include "proto/pb_packer.h"

#include <protobuf-c/protobuf-c.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/mem.h"

void pb_packer_init(struct pb_packer *p, const ProtobufCMessage *message)
{
    *p = (struct pb_packer){.frames[0].message = message, .depth = 1};
}

void pb_packer_release(struct pb_packer *p)
{
    free(p->sizes);
}

void pb_packer_leave_gaps(struct pb_packer *p, const struct pb_gap *gaps, uint32_t count)
{
    p->gaps = gaps;
    p->gaps_count = count;
}

static bool is_flat(const ProtobufCMessageDescriptor *type)
{
    for (uint32_t i = 0; i < type->n_fields; i++) {
        if (type->fields[i].type == PROTOBUF_C_TYPE_MESSAGE ||
            type->fields[i].label == PROTOBUF_C_LABEL_REPEATED) {
            return false;
        }
    }
    return true;
}

/* Here and below, `out` is NULL in the walk that measures. */
static void put_varint(struct pb_packer *p, struct buf *out, uint64_t number)
{
    if (out == NULL) {
        uint8_t bytes[ENC_VARINT_MAX];
        p->size += enc_put_varint(bytes, number);
    } else {
        int err = buf_put_varint(out, number);
        ASSERT(err == OK);
    }
}

/* The tag, then a number or a size. */
static void put_head(struct pb_packer *p, struct buf *out, const ProtobufCFieldDescriptor *f,
                     uint64_t number)
{
    bool sized = f->type == PROTOBUF_C_TYPE_MESSAGE || f->type == PROTOBUF_C_TYPE_BYTES;
    put_varint(p, out, f->id << 3 | (sized ? PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED : 0));
    put_varint(p, out, number);
}

/* Returns where the bytes go. */
static uint8_t *put_sized(struct pb_packer *p, struct buf *out, const ProtobufCFieldDescriptor *f,
                          size_t size)
{
    put_head(p, out, f, size);
    if (out == NULL) {
        p->size += size;
        return NULL;
    }
    int err = buf_reserve(out, size);
    ASSERT(err == OK);
    buf_advance(out, size);
    return out->data + out->size - size;
}

static void put_message(struct pb_packer *p, struct buf *out, const ProtobufCFieldDescriptor *f,
                        const ProtobufCMessage *message)
{
    if (is_flat(message->descriptor)) {
        uint8_t *to = put_sized(p, out, f, protobuf_c_message_get_packed_size(message));
        if (to != NULL) {
            (void) protobuf_c_message_pack(message, to);
        }
        return;
    }
    if (out == NULL) {
        ARRAY_GROW(p->sizes, p->sizes_count, p->sizes_capacity);
    } else {
        put_head(p, out, f, p->sizes[p->sizes_count]);
    }
    ASSERT(p->depth < PB_DEPTH_MAX);
    p->frames[p->depth++] =
        (struct pb_frame){.message = message, .number = p->sizes_count++, .start = p->size};
}

/* The i-th of these values, unless it is one that is left out. */
static void put_value(struct pb_packer *p, struct buf *out, const ProtobufCFieldDescriptor *f,
                      const void *values, size_t i)
{
    if (f->type == PROTOBUF_C_TYPE_MESSAGE) {
        const ProtobufCMessage *message = ((const ProtobufCMessage *const *) values)[i];
        if (message != NULL) {
            put_message(p, out, f, message);
        }
    } else if (f->type == PROTOBUF_C_TYPE_BYTES) {
        const struct bytes bytes = PB_BYTES(((const ProtobufCBinaryData *) values)[i]);
        if (bytes.size > 0 || f->label == PROTOBUF_C_LABEL_REPEATED) {
            uint8_t *to = put_sized(p, out, f, bytes.size);
            if (to != NULL && bytes.size > 0) {
                memcpy(to, bytes.data, bytes.size);
            }
        }
    } else {
        bool flag = f->type == PROTOBUF_C_TYPE_BOOL;
        ASSERT(flag || f->type == PROTOBUF_C_TYPE_INT64 || f->type == PROTOBUF_C_TYPE_UINT64);
        ASSERT(f->label != PROTOBUF_C_LABEL_REPEATED);
        uint64_t number =
            flag ? *(const protobuf_c_boolean *) values != 0 : *(const uint64_t *) values;
        if (number != 0) {
            put_head(p, out, f, number);
        }
    }
}

/* Passes the next gap, if that is this field of this message. */
static bool put_gap(struct pb_packer *p, const struct buf *out, const ProtobufCMessage *message,
                    uint32_t field)
{
    const struct pb_gap *gap = p->gaps_passed < p->gaps_count ? &p->gaps[p->gaps_passed] : NULL;
    if (gap == NULL || gap->message != message || gap->field != field) {
        return false;
    }
    *(out == NULL ? &p->size : &p->gap_left) += gap->size;
    p->gaps_passed++;
    return true;
}

/* False: the walk is at its end. */
static bool put_next(struct pb_packer *p, struct buf *out)
{
    struct pb_frame *frame = &p->frames[p->depth - 1];
    const ProtobufCMessageDescriptor *type = frame->message->descriptor;
    if (frame->field == type->n_fields) {
        if (--p->depth > 0 && out == NULL) {
            const struct pb_frame *outer = frame - 1;
            p->sizes[frame->number] = p->size - frame->start;
            put_head(p, NULL, &outer->message->descriptor->fields[outer->field],
                     p->sizes[frame->number]);
        }
        return p->depth > 0;
    }
    const ProtobufCFieldDescriptor *f = &type->fields[frame->field];
    const void *values = (const uint8_t *) frame->message + f->offset;
    const void *quantifier = (const uint8_t *) frame->message + f->quantifier_offset;
    size_t count = 1;
    if (f->label == PROTOBUF_C_LABEL_REPEATED) {
        values = *(const void *const *) values;
        count = *(const size_t *) quantifier;
    } else if ((f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
        count = *(const uint32_t *) quantifier == f->id;
    }
    if (!put_gap(p, out, frame->message, f->id) && frame->element < count) {
        put_value(p, out, f, values, frame->element++);
    } else {
        frame->field++;
        frame->element = 0;
    }
    return true;
}

bool pb_packer_measure(struct pb_packer *p, size_t pieces)
{
    for (size_t i = 0; i < pieces; i++) {
        if (!put_next(p, NULL)) {
            p->frames[0].field = 0;
            p->depth = 1;
            p->sizes_count = 0;
            ASSERT(p->gaps_passed == p->gaps_count);
            p->gaps_passed = 0;
            return true;
        }
    }
    return false;
}

bool pb_packer_write(struct pb_packer *p, struct buf *out, size_t size)
{
    while (out->size < size && p->gap_left == 0) {
        if (!put_next(p, out)) {
            return true;
        }
    }
    return false;
}
