/*
 * bolt_writer.h - writes a bbolt file (bolt.h) from front to back, one tree after another.
 *
 * It holds one unfinished node for each level of a tree, and does no I/O. The first pages of a file
 * name its size and its root. So the caller first counts the pages with struct bolt_size, and
 * writes the tree of buckets last, whose root is then the last page.
 */
#ifndef SYNOD_KV_DISK_BOLT_BOLT_WRITER_H
#define SYNOD_KV_DISK_BOLT_BOLT_WRITER_H

#include "base/buf.h"

enum {
    BOLT_PAGE_SIZE = 4096,
    BOLT_SHORT_KEY_MAX = 18, /* struct bolt_size is right only for keys up to this size */
    BOLT_LEVELS = 8,         /* enough for more leaves than any disk holds */
};

/* Predicts the size of one tree. It begins as all zero, and may be copied. */
struct bolt_size {
    uint64_t leaves;    /* that are complete */
    uint64_t pages;     /* of the complete leaves */
    uint64_t open_size; /* bytes of the elements and data in the leaf after them */
};

/* Counts the next row, whose key and value have this many bytes together. */
void bolt_size_add(struct bolt_size *s, size_t row_size);
uint64_t bolt_size_pages(const struct bolt_size *s);

struct bolt_level {
    struct buf entries; /* of the unfinished node */
    uint32_t count;
};

struct bolt_writer {
    struct buf *out; /* gets whole pages, and must have no limit; the caller may drain it */
    uint64_t pages;  /* written so far */
    struct bolt_level levels[BOLT_LEVELS]; /* the first is the leaf */
};

/* Begins a file that will have this many pages, and writes its meta pages. */
void bolt_writer_init(struct bolt_writer *w, struct buf *out, uint64_t pages);
void bolt_writer_release(struct bolt_writer *w);

/* Adds a row to the current tree. Keys must ascend. */
void bolt_writer_add(struct bolt_writer *w, struct bytes key, struct bytes value);

/* Adds a row that makes the finished tree with this root a bucket. */
void bolt_writer_add_bucket(struct bolt_writer *w, struct bytes name, uint64_t root);

/* Finishes the current tree, which may be empty, and returns its root page. */
uint64_t bolt_writer_end_tree(struct bolt_writer *w);

#endif
