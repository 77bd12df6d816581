/*
 * timeline.h - the latest requests, answers, watch responses and faults of a run, in the order in
 * which the harness saw them. Messages stay encoded until they are written, so a green run pays
 * only for a copy.
 */
#ifndef SYNOD_LAB_REAL_EVIDENCE_TIMELINE_H
#define SYNOD_LAB_REAL_EVIDENCE_TIMELINE_H

#include <stdio.h>

#include "base/buf.h"

struct ProtobufCMessageDescriptor;

/* This becomes a line such as `1.250000 node 2 client 7 PutRequest { key "r0" value "12" }`. */
struct timeline_entry {
    uint64_t time_us;
    uint32_t node;   /* 0 if it concerns no single node */
    const char *who; /* a static word such as "client", which `number` follows; may be NULL */
    uint32_t number;
    const struct ProtobufCMessageDescriptor *type; /* NULL if `content` is text */
    struct bytes content;
};

struct timeline {
    struct buf entries; /* Each struct timeline_entry is followed by its content. */
    uint64_t dropped;
};

/* The oldest entries give way, so that the rest takes at most `size_max` bytes. */
void timeline_init(struct timeline *t, size_t size_max);
void timeline_release(struct timeline *t);

/* Copies the entry and its content. */
void timeline_add(struct timeline *t, struct timeline_entry entry);

/* Writes a line for each entry, and the line RED after those up to `red_us`. Errors of writing stay
 * with `out`. */
void timeline_write(const struct timeline *t, uint64_t red_us, FILE *out);

#endif
