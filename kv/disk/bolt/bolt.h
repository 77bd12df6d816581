/*
 * bolt.h - the file format of bbolt, the B+ tree in which etcd keeps its data.
 *
 * A file is an array of pages. A node of a tree takes one page or several adjacent ones. Numbers
 * have the byte order of the machine that wrote them; Synod knows only little-endian files.
 *
 *     node            page number u64 | type u16 | count u16 | further pages u32 | elements | data
 *     branch element  offset of the key from this element u32 | key size u32 | child page u64
 *     leaf element    flags u32 | offset u32 | key size u32 | value size u32; the value follows the
 * key bucket          root page u64 | sequence u64; if the root is 0, a leaf follows
 *
 * Pages 0 and 1 each hold a meta record after the node header, and the one with the higher
 * transaction id counts. It names the root of a tree whose values are the buckets. Nothing else in
 * the file has a checksum.
 */
#ifndef SYNOD_KV_DISK_BOLT_BOLT_H
#define SYNOD_KV_DISK_BOLT_BOLT_H

#include <stddef.h>
#include <stdint.h>

#define BOLT_MAGIC UINT32_C(0xed0cdaed)

enum {
    BOLT_VERSION = 2,
    BOLT_META_PAGES = 2,
    BOLT_HEADER_SIZE = 16,
    BOLT_ELEMENT_SIZE = 16,
    BOLT_BUCKET_SIZE = 16,
    BOLT_FLAG_BUCKET = 1, /* in a leaf element: the value is a bucket */
};

enum bolt_node_type { BOLT_BRANCH = 1, BOLT_LEAF = 2, BOLT_META = 4 };

/* Offsets from the start of a node. */
enum {
    BOLT_AT_TYPE = 8,
    BOLT_AT_COUNT = 10,
    BOLT_AT_FURTHER_PAGES = 12,
    /* The fields of a meta record. */
    BOLT_AT_MAGIC = BOLT_HEADER_SIZE,
    BOLT_AT_VERSION = 20,
    BOLT_AT_PAGE_SIZE = 24,
    BOLT_AT_ROOT = 32,
    BOLT_AT_FREE_LIST = 48, /* all ones: whoever opens the file finds the free pages */
    BOLT_AT_PAGES = 56,
    BOLT_AT_TRANSACTION = 64,
    BOLT_AT_CHECKSUM = 72,
    BOLT_META_END = 80,
};

/* Returns the checksum that the meta record in this page must have: 64-bit FNV-1a. */
static inline uint64_t bolt_meta_checksum(const uint8_t page[BOLT_META_END])
{
    uint64_t sum = UINT64_C(0xcbf29ce484222325);
    for (size_t i = BOLT_AT_MAGIC; i < BOLT_AT_CHECKSUM; i++) {
        sum = (sum ^ page[i]) * UINT64_C(0x100000001b3);
    }
    return sum;
}

#endif
