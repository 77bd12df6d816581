/*
 * put.h - appends to a buffer that has no limit but memory, so these cannot fail.
 */
#ifndef SYNOD_KV_STATE_PUT_H
#define SYNOD_KV_STATE_PUT_H

#include "base/assert.h"
#include "base/buf.h"
#include "base/enc.h"

static inline void put(struct buf *b, const void *data, size_t size)
{
    int err = buf_append(b, data, size);
    ASSERT(err == OK);
}

static inline void put_u8(struct buf *b, uint8_t v)
{
    put(b, &v, 1);
}

static inline void put_varint(struct buf *b, uint64_t v)
{
    uint8_t p[ENC_VARINT_MAX];
    put(b, p, enc_put_varint(p, v));
}

/* The size as a varint, and then the bytes. */
static inline void put_sized(struct buf *b, struct bytes bytes)
{
    put_varint(b, bytes.size);
    put(b, bytes.data, bytes.size);
}

#endif
