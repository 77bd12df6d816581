/*
 * leveldb_table.h - a look into a table (.ldb) of LevelDB without LevelDB, for leveldb_check.c.
 *
 *     table:   data blocks | index of the meta blocks | index | footer of 48 bytes
 *     block:   rows | restarts u32 each | their number u32 | compression u8 | crc u32
 *     row:     bytes shared with the key before | the other bytes | value size | key | value
 *     footer:  offset and size of both indexes | padding | magic u64
 *
 * Sizes and offsets are varints. A value of the index is the offset and the size of a data block.
 * Our tables are not compressed. A file that cannot be read is left for LevelDB to report.
 */
#ifndef SYNOD_KV_DISK_LEVELDB_TABLE_H
#define SYNOD_KV_DISK_LEVELDB_TABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* What the MANIFEST says of a table. */
struct leveldb_table {
    uint64_t size;
    size_t first_size; /* of its first key, with the sequence number */
    uint32_t first_crc;
};

/* LevelDB stores crc32c rotated and offset, because it checksums data that holds checksums. */
static inline uint32_t leveldb_crc_mask(uint32_t crc)
{
    return ((crc >> 15) | (crc << 17)) + 0xa282ead8U;
}

/* Why the file is not that table, as in "is missing"; NULL: it is. Reads only the first key. */
const char *leveldb_table_flaw(const char *file, const struct leveldb_table *table);

/* Reads the whole file, and says whether and where a block or the footer is damaged. If the disk
 * cannot read it, the offset is 0. */
bool leveldb_table_find_damage(const char *file, uint64_t *ret_offset);

#endif
