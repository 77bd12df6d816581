/*
 * bolt_reader.h - walks the buckets of a bbolt file (bolt.h), and trusts no number in it.
 *
 * A walk holds one node for each level of a tree, and reads no more pages than the file has.
 * Blocking. Thread: the caller's.
 */
#ifndef SYNOD_KV_DISK_BOLT_BOLT_READER_H
#define SYNOD_KV_DISK_BOLT_BOLT_READER_H

#include <stdio.h>

#include "base/bytes.h"
#include "base/error.h"

struct bolt_reader {
    FILE *stream;     /* borrowed */
    const char *name; /* borrowed, for messages */
    uint32_t page_size;
    uint64_t pages;
    uint64_t root;
};

/* Whether a file that begins with these bytes claims to be of bbolt, in either byte order. */
bool bolt_has_magic(struct bytes head);

/*
 * Reads the meta pages of the database in the first `size` bytes of the stream. Both must be sound,
 * because the other one would silently give an older state.
 * Errors: ERR_CORRUPT, ERR_VERSION, ERR_IO.
 */
MUST_USE int bolt_reader_open(FILE *stream, const char *name, uint64_t size,
                              struct bolt_reader *ret_reader, struct error *error);

/* Key and value are borrowed for the call. */
typedef int bolt_row_fn(void *ctx, struct bytes key, struct bytes value);

/*
 * Calls fn for each row of a bucket, in the order of keys.
 * Errors: ERR_NOT_FOUND (there is no such bucket), ERR_CORRUPT, ERR_IO; and those of fn, which end
 * the walk and leave `error` to fn.
 */
MUST_USE int bolt_reader_walk(const struct bolt_reader *r, const char *bucket, bolt_row_fn *fn,
                              void *ctx, struct error *error);

#endif
