/*
 * frame.c - cutting frames out of a byte stream; the format is in frame.h.
 */

#include "net/peer/frame.h"

#include <string.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/mem.h"

/* Bodies with less than this to come are read through the caller's buffer: many small frames in
 * one read cost less than one read each. */
#define FRAME_DIRECT_MIN ((size_t) 16 * 1024)

/* What a body gets before any of it is there. Full, it grows by this factor: a body of a megabyte
 * is copied for a third at most. */
#define FRAME_FIRST_SIZE ((size_t) 64 * 1024)
#define FRAME_GROWTH 4

void frame_reader_init(struct frame_reader *r, uint32_t body_max)
{
    memset(r, 0, sizeof *r);
    r->body_max = body_max;
}

void frame_reader_release(struct frame_reader *r)
{
    blob_unref(r->body);
    frame_reader_init(r, r->body_max);
}

/* Makes room for more of the body, if there is none and more is to come. */
static void frame_reader_grow(struct frame_reader *r)
{
    size_t size = enc_get_u32(r->header);
    size_t old = r->body == NULL ? FRAME_FIRST_SIZE / FRAME_GROWTH : r->body->size;
    if (r->body != NULL && (r->body_size < old || old == size)) {
        return;
    }
    r->body = blob_resize(r->body, (size_t) u64_min(size, old * FRAME_GROWTH));
}

/* Takes what is missing of the header from *in; OK when it is complete. */
static int frame_reader_header(struct frame_reader *r, struct bytes *in)
{
    size_t n = (size_t) u64_min(FRAME_HEADER_SIZE - r->header_size, in->size);
    if (n > 0) {
        memcpy(r->header + r->header_size, in->data, n);
        r->header_size += (uint32_t) n;
        *in = bytes_of(in->data + n, in->size - n);
    }
    if (r->header_size < FRAME_HEADER_SIZE) {
        return ERR_AGAIN;
    }
    return enc_get_u32(r->header) > r->body_max ? ERR_TOO_LARGE : OK;
}

int frame_reader_received(struct frame_reader *r, size_t n, struct blob **ret_body)
{
    ASSERT(r->body != NULL);
    ASSERT(n <= r->body->size - r->body_size);
    r->body_size += n;
    if (r->body_size < enc_get_u32(r->header)) {
        return ERR_AGAIN;
    }
    *ret_body = r->body;
    r->body = NULL;
    r->body_size = 0;
    r->header_size = 0;
    return OK;
}

int frame_reader_next(struct frame_reader *r, struct bytes *in, struct blob **ret_body)
{
    int err = r->body == NULL ? frame_reader_header(r, in) : OK;
    if (err != OK) {
        return err;
    }
    do {
        frame_reader_grow(r);
        size_t n = (size_t) u64_min(r->body->size - r->body_size, in->size);
        if (n > 0) {
            memcpy(r->body->data + r->body_size, in->data, n);
            *in = bytes_of(in->data + n, in->size - n);
        }
        err = frame_reader_received(r, n, ret_body);
    } while (err == ERR_AGAIN && in->size > 0);
    return err;
}

uint8_t *frame_reader_space(struct frame_reader *r, size_t *ret_size)
{
    if (r->body == NULL) {
        return NULL;
    }
    frame_reader_grow(r);
    if (r->body->size - r->body_size < FRAME_DIRECT_MIN) {
        return NULL;
    }
    *ret_size = r->body->size - r->body_size;
    return r->body->data + r->body_size;
}
