/*
 * leveldb_table.c - see leveldb_table.h.
 */
#include "kv/disk/leveldb_table.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/enc.h"
#include "base/mem.h"

enum { FOOTER_SIZE = 48, TRAILER_SIZE = 1 + 4, ROW_HEAD_MAX = 3 * ENC_VARINT_MAX };

enum { DIRECT_SIZE = 4096, PIECE_SIZE = 256 << 10 };

#define MAGIC UINT64_C(0xdb4775248b80fb57)

static size_t aligned(size_t size)
{
    return (size + DIRECT_SIZE - 1) / DIRECT_SIZE * DIRECT_SIZE;
}

/* Reads so many bytes, in pieces, so that the syncs of a log can pass. False: see errno. */
static bool read_all(int fd, uint8_t *data, size_t size)
{
    for (size_t done = 0; done < size;) {
        errno = 0;
        ssize_t got =
            pread(fd, data + done, u64_min(aligned(size - done), PIECE_SIZE), (off_t) done);
        if (got <= 0) {
            return false;
        }
        done += (size_t) got;
    }
    return true;
}

/* Up to `size_max` bytes from the beginning of a file, for free(). They come from the disk, where
 * the file system allows that, and push nothing out of the page cache. NULL: see errno. */
static uint8_t *load(const char *file, uint64_t size_max, uint64_t *ret_file_size)
{
    struct stat st;
    uint8_t *data = NULL;
    int fd = open(file, O_RDONLY | O_CLOEXEC);
    if (fd >= 0 && fstat(fd, &st) == 0) {
        size_t size = u64_min((uint64_t) st.st_size, size_max);
        *ret_file_size = (uint64_t) st.st_size;
        data = aligned_alloc(DIRECT_SIZE, aligned(size + 1));
        (void) fcntl(fd, F_SETFL, O_DIRECT); /* else the page cache is used */
        if (data != NULL && !read_all(fd, data, size)) {
            free(data);
            data = NULL;
        }
    }
    if (fd >= 0) {
        close(fd);
    }
    return data;
}

/* Reads a row up to its value. */
static struct bytes read_key(struct reader *r)
{
    (void) reader_varint(r);
    uint64_t size = reader_varint(r);
    (void) reader_varint(r);
    return reader_bytes(r, size);
}

const char *leveldb_table_flaw(const char *file, const struct leveldb_table *table)
{
    struct reader r;
    uint64_t size = 0;
    uint8_t *data = load(file, ROW_HEAD_MAX + table->first_size, &size);
    if (data == NULL) {
        return errno == ENOENT ? "is missing" : NULL;
    }
    reader_init(&r, bytes_of(data, u64_min(size, ROW_HEAD_MAX + table->first_size)));
    bool same = crc32c_bytes(0, read_key(&r)) == table->first_crc;
    free(data);
    return size != table->size ? "has another size" : same ? NULL : "has another key at offset 0";
}

/* Follows an offset and a size. False: that block is damaged; ret_offset is set either way. */
static bool read_block(struct bytes table, struct reader *r, uint64_t *ret_offset,
                       struct bytes *ret_block)
{
    uint64_t offset = reader_varint(r);
    uint64_t size = reader_varint(r);
    if (r->failed || offset > table.size || size > table.size ||
        offset + size + TRAILER_SIZE > table.size) {
        *ret_offset = table.size - FOOTER_SIZE; /* a sound index has no such value */
        return false;
    }
    const uint8_t *block = table.data + offset;
    *ret_offset = offset;
    *ret_block = bytes_of(block, size);
    return size >= 4 &&
           leveldb_crc_mask(crc32c(0, block, size + 1)) == enc_get_u32(block + size + 1);
}

static bool is_sound(struct bytes table, uint64_t *ret_offset)
{
    struct reader r;
    struct bytes block;
    *ret_offset = table.size - u64_min(table.size, FOOTER_SIZE);
    if (table.size < FOOTER_SIZE || enc_get_u64(table.data + table.size - 8) != MAGIC) {
        return false;
    }
    reader_init(&r, bytes_of(table.data + *ret_offset, FOOTER_SIZE));
    if (!read_block(table, &r, ret_offset, &block) || !read_block(table, &r, ret_offset, &block)) {
        return false;
    }
    uint64_t restarts = 4 + UINT64_C(4) * enc_get_u32(block.data + block.size - 4);
    reader_init(&r, block);
    while (reader_left(&r) > restarts) {
        (void) read_key(&r);
        if (!read_block(table, &r, ret_offset, &block)) {
            return false;
        }
    }
    return true;
}

bool leveldb_table_find_damage(const char *file, uint64_t *ret_offset)
{
    uint64_t size = 0;
    uint8_t *data = load(file, UINT64_MAX, &size);
    *ret_offset = 0;
    bool damaged = data == NULL ? errno == EIO : !is_sound(bytes_of(data, size), ret_offset);
    free(data);
    return damaged;
}
