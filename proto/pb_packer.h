/*
 * pb_packer.h - encodes a large message in pieces, with the bytes that pb_pack would give.
 *
 * A message inside another stands behind its size. So a first walk measures, and a second writes.
 * Both pause between any two fields or elements. A message without messages or repeated fields in
 * it is one piece. In the others, all fields are messages, bytes, bool or of 64 bits.
 */
#ifndef SYNOD_PROTO_PB_PACKER_H
#define SYNOD_PROTO_PB_PACKER_H

#include "proto/pb.h"

struct pb_frame {
    const struct ProtobufCMessage *message;
    uint32_t field;
    uint32_t number; /* in `sizes` */
    size_t element;
    uint64_t start;
};

/* A field of a message that the caller encodes itself, whatever the message has there. */
struct pb_gap {
    const struct ProtobufCMessage *message;
    uint32_t field; /* its number */
    uint64_t size;  /* of all its elements, with their tags */
};

/* Embedded. */
struct pb_packer {
    uint64_t size; /* measured so far */
    struct pb_frame frames[PB_DEPTH_MAX];
    uint32_t depth;
    uint64_t *sizes; /* of the messages that have a frame, in the order in which they begin */
    uint32_t sizes_count;
    uint32_t sizes_capacity;
    const struct pb_gap *gaps;
    uint32_t gaps_count;
    uint32_t gaps_passed;
    uint64_t gap_left; /* bytes that the caller has to write next; it counts them down */
};

/* Borrows the message, unchanged, until the release. It is nested no deeper than PB_DEPTH_MAX. */
void pb_packer_init(struct pb_packer *p, const struct ProtobufCMessage *message);
void pb_packer_release(struct pb_packer *p);

/* Borrows the gaps, which are in the order of the encoding. Call it before measuring. */
void pb_packer_leave_gaps(struct pb_packer *p, const struct pb_gap *gaps, uint32_t count);

/* Measures so many more fields and elements. True: `size` is that of the message. */
bool pb_packer_measure(struct pb_packer *p, size_t pieces);

/* After that: appends pieces until `out`, which has no limit, holds `size` bytes or more, or
 * until gap_left is not 0. True: that was the end. */
bool pb_packer_write(struct pb_packer *p, struct buf *out, size_t size);

#endif
