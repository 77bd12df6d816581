/*
 * leveldb_table.h - a look into a table (.ldb) of LevelDB without LevelDB.
 *
 *     table:   data blocks | meta blocks | index of the meta blocks | index | footer of 48 bytes
 *     block:   rows | restarts u32 each | their number u32 | compression u8 | crc u32
 *     row:     bytes shared with the key before | the other bytes | value size | key | value
 *     filters: each: bits, probes u8 | their offsets u32 | offset of those u32 | log2(span) u8
 *     footer:  offset and size of both indexes | padding | magic u64
 *
 *     key:     the user's key | sequence number << 8 | 1 for a put, as u64
 *
 * Sizes and offsets are varints. A value of an index is the offset and the size of a block. Our
 * tables are not compressed. The only meta block is that of the filters, if any. Any thread.
 */
#ifndef SYNOD_KV_DISK_LEVELDB_LEVELDB_TABLE_H
#define SYNOD_KV_DISK_LEVELDB_LEVELDB_TABLE_H

#include "base/enc.h"
#include "base/error.h"

enum { LEVELDB_FOOTER_SIZE = 48 };

/* The key under which the index of the meta blocks names the block of Bloom filters. */
#define LEVELDB_FILTER_NAME "filter.leveldb.BuiltinBloomFilter2"

/* What the MANIFEST says of a table. */
struct leveldb_table {
    uint64_t level;
    uint64_t number;
    uint64_t size;
    struct bytes first; /* these two keys end in their sequence numbers */
    struct bytes last;
};

struct leveldb_key {
    struct bytes user;
    uint64_t sequence;
    bool deleted;
};

struct leveldb_handle {
    uint64_t offset;
    uint64_t size; /* without compression and crc */
};

/* An open table. */
struct leveldb_file {
    int fd;
    uint8_t *image; /* NULL, or all its bytes */
    uint64_t size;
    struct leveldb_handle meta_index;
    struct leveldb_handle index;
    uint64_t damage; /* the offset that the last ERR_CORRUPT means */
    int number;      /* The last open or read has failed with this errno, unless it is 0. */
};

/* A block, and a row in it. */
struct leveldb_block {
    struct leveldb_handle handle;
    struct buf bytes;
    uint32_t restarts;
    struct reader rows; /* those that follow */
    uint64_t at;        /* offset of the row in the block */
    struct buf key;
    uint64_t shared; /* bytes of the key that the row takes from the one before */
    struct bytes value;
};

/* The Bloom filter of the data blocks that begin within one span of the file. */
struct leveldb_filter {
    uint64_t number;
    uint64_t span;     /* bytes */
    struct bytes bits; /* empty: no block begins there */
    uint32_t probes;
};

/* The result borrows from `key`. One that is too short counts as an empty key. */
struct leveldb_key leveldb_key_parse(struct bytes key);

/* LevelDB's order: by the user's key, and then the newest first. */
int leveldb_key_compare(struct bytes a, struct bytes b);

/* Reads the footer. Close it after an error, too. Errors: ERR_NOT_FOUND, ERR_CORRUPT, ERR_IO (see
 * errno). */
MUST_USE int leveldb_file_open(struct leveldb_file *f, const char *file);
void leveldb_file_close(struct leveldb_file *f); /* again is legal */

/* Puts an error of a table into words, with the offset of the damage. Returns ERR_CORRUPT, also for
 * a table that is missing, or ERR_IO. */
MUST_USE int leveldb_table_failed(const char *file, const struct leveldb_file *f, int rc,
                                  struct error *error);

void leveldb_block_init(struct leveldb_block *b);
void leveldb_block_release(struct leveldb_block *b);

/* The block that a row of an index names. If it names none, reading that gives ERR_CORRUPT. */
struct leveldb_handle leveldb_block_named(const struct leveldb_block *index);

/* Reads a block and checks its crc. With `has_rows` it checks those, too, and stands before the
 * first. After an error it has no rows. Errors: ERR_CORRUPT, ERR_IO (see errno). */
MUST_USE int leveldb_block_read(struct leveldb_file *f, struct leveldb_handle handle, bool has_rows,
                                struct leveldb_block *b);

/* Moves to the next row. False: there is none. */
bool leveldb_block_next(struct leveldb_block *b);

/* Whether the row is a restart point. */
bool leveldb_block_at_restart(const struct leveldb_block *b);

/* The filter for a data block at `offset`; it borrows from the block of filters. False: there is
 * none that makes sense, so the block may have any key. */
bool leveldb_filter_find(const struct leveldb_block *filters, uint64_t offset,
                         struct leveldb_filter *ret_filter);

/* Which bit a user's key sets with its n-th probe, from 0 on. The filter must have bits. */
uint64_t leveldb_filter_probe(const struct leveldb_filter *f, struct bytes key, uint32_t n);

/* LevelDB stores crc32c rotated and offset, because it checksums data that holds checksums. */
static inline uint32_t leveldb_crc_mask(uint32_t crc)
{
    return ((crc >> 15) | (crc << 17)) + 0xa282ead8U;
}

/* Why the file is not that table, as in "is missing"; NULL: it is. Reads only the first key.
 * A file that cannot be read is left for the next reader to report. */
const char *leveldb_table_flaw(const char *file, const struct leveldb_table *table);

/* Reads the whole file, and checks its blocks and its footer. If the disk cannot read it, the
 * damage is said to be at offset 0. Errors: ERR_CORRUPT, ERR_NOT_FOUND, ERR_IO. */
MUST_USE int leveldb_table_verify(const char *file, struct error *error);

#endif
