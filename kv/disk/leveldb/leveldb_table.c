/*
 * leveldb_table.c - see leveldb_table.h.
 */
#include "kv/disk/leveldb/leveldb_table.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/durable.h"
#include "base/enc.h"
#include "base/hash/crc32c.h"
#include "base/mem.h"
#include "kv/disk/direct_io.h"
#include "kv/disk/store_internal.h"

enum { TRAILER_SIZE = 1 + 4, ROW_HEAD_MAX = 3 * ENC_VARINT_MAX, PROBES_MAX = 30 };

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
            direct_io_read(fd, data + done, u64_min(aligned(size - done), PIECE_SIZE), done);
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

struct leveldb_key leveldb_key_parse(struct bytes key)
{
    if (key.size < 8) {
        return (struct leveldb_key){.user = bytes_str("")};
    }
    uint64_t tail = enc_get_u64(key.data + key.size - 8);
    return (struct leveldb_key){bytes_of(key.data, key.size - 8), tail >> 8, (uint8_t) tail == 0};
}

int leveldb_key_compare(struct bytes a, struct bytes b)
{
    const struct leveldb_key x = leveldb_key_parse(a);
    const struct leveldb_key y = leveldb_key_parse(b);
    int order = bytes_compare(x.user, y.user);
    return order != 0 ? order : (x.sequence < y.sequence) - (x.sequence > y.sequence);
}

/* ---- files and blocks ---- */

/* The bytes are within the file's size. A sector that the disk cannot read is damage. */
static int read_at(struct leveldb_file *f, uint64_t offset, size_t size, uint8_t *ret_bytes)
{
    if (f->image != NULL) {
        memcpy(ret_bytes, f->image + offset, size);
        return OK;
    }
    f->number = 0;
    for (size_t done = 0; done < size;) {
        const ssize_t got = durable_read(f->fd, ret_bytes + done, size - done, offset + done);
        if (got < 0) {
            f->number = errno;
            return store_err_of_read(errno);
        }
        if (got == 0) {
            return ERR_CORRUPT;
        }
        done += (size_t) got;
    }
    return OK;
}

static struct leveldb_handle read_handle(struct reader *r)
{
    struct leveldb_handle handle = {.offset = reader_varint(r)};
    handle.size = reader_varint(r);
    return r->failed ? (struct leveldb_handle){.offset = UINT64_MAX} : handle;
}

static int read_footer(struct leveldb_file *f)
{
    uint8_t footer[LEVELDB_FOOTER_SIZE];
    struct reader r;
    f->damage = f->size - u64_min(f->size, sizeof footer);
    int rc = f->size < sizeof footer ? ERR_CORRUPT : read_at(f, f->damage, sizeof footer, footer);
    if (rc != OK) {
        return rc;
    }
    reader_init(&r, bytes_of(footer, sizeof footer));
    f->meta_index = read_handle(&r);
    f->index = read_handle(&r);
    return enc_get_u64(footer + sizeof footer - 8) == MAGIC ? OK : ERR_CORRUPT;
}

int leveldb_file_open(struct leveldb_file *f, const char *file)
{
    struct stat st;
    *f = (struct leveldb_file){.fd = open(file, O_RDONLY | O_CLOEXEC)};
    if (f->fd < 0 || fstat(f->fd, &st) != 0) {
        f->number = errno;
        return errno == ENOENT ? ERR_NOT_FOUND : ERR_IO;
    }
    f->size = (uint64_t) st.st_size;
    return read_footer(f);
}

void leveldb_file_close(struct leveldb_file *f)
{
    if (f->fd >= 0) {
        close(f->fd);
    }
    free(f->image);
    *f = (struct leveldb_file){.fd = -1};
}

int leveldb_table_failed(const char *file, const struct leveldb_file *f, int rc,
                         struct error *error)
{
    if (rc == ERR_CORRUPT) {
        error_add(error, rc, "%s is damaged at offset %" PRIu64, file, f->damage);
    } else {
        error_add(error, rc, "cannot read %s", file);
    }
    if (f->number != 0) {
        store_advise(error_add(error, rc, ": %s", strerror(f->number)), f->number, NULL);
    }
    return rc == ERR_IO ? ERR_IO : ERR_CORRUPT;
}

void leveldb_block_init(struct leveldb_block *b)
{
    *b = (struct leveldb_block){0};
    buf_init(&b->bytes, INT32_MAX);
    buf_init(&b->key, INT32_MAX);
}

void leveldb_block_release(struct leveldb_block *b)
{
    buf_release(&b->bytes);
    buf_release(&b->key);
}

struct leveldb_handle leveldb_block_named(const struct leveldb_block *index)
{
    struct reader r;
    reader_init(&r, index->value);
    return read_handle(&r);
}

/* Walks the rows once, so that no reader meets one that does not parse. */
static bool rows_begin(struct leveldb_block *b)
{
    const size_t size = b->handle.size;
    b->restarts = size < 4 ? UINT32_MAX : enc_get_u32(b->bytes.data + size - 4);
    if (b->restarts >= size / 4 || b->bytes.data[size] != 0) {
        return false;
    }
    const struct bytes rows = bytes_of(b->bytes.data, size - 4 - 4 * (size_t) b->restarts);
    reader_init(&b->rows, rows);
    buf_clear(&b->key);
    while (leveldb_block_next(b)) {
    }
    if (b->rows.failed) {
        return false;
    }
    reader_init(&b->rows, rows);
    return true;
}

int leveldb_block_read(struct leveldb_file *f, struct leveldb_handle handle, bool has_rows,
                       struct leveldb_block *b)
{
    b->handle = handle;
    reader_init(&b->rows, bytes_str(""));
    if (handle.offset > f->size || handle.size > f->size ||
        handle.offset + handle.size + TRAILER_SIZE > f->size ||
        buf_reserve(&b->bytes, handle.size + TRAILER_SIZE) != OK) {
        f->damage = f->size - LEVELDB_FOOTER_SIZE; /* a sound index has no such value */
        return ERR_CORRUPT;
    }
    const uint8_t *data = b->bytes.data;
    f->damage = handle.offset;
    int rc = read_at(f, handle.offset, handle.size + TRAILER_SIZE, b->bytes.data);
    if (rc != OK) {
        return rc;
    }
    uint32_t crc = leveldb_crc_mask(crc32c(0, data, handle.size + 1));
    bool sound = crc == enc_get_u32(data + handle.size + 1) && (!has_rows || rows_begin(b));
    return sound ? OK : ERR_CORRUPT;
}

bool leveldb_block_next(struct leveldb_block *b)
{
    struct reader *r = &b->rows;
    if (reader_left(r) == 0) {
        return false;
    }
    b->at = b->handle.size - 4 - 4 * (uint64_t) b->restarts - reader_left(r);
    b->shared = reader_varint(r);
    uint64_t own_size = reader_varint(r);
    uint64_t value_size = reader_varint(r);
    const struct bytes own = reader_bytes(r, own_size);
    b->value = reader_bytes(r, value_size);
    r->failed = r->failed || b->shared > b->key.size;
    if (!r->failed) {
        buf_truncate(&b->key, b->shared);
        ERR_IGNORE(buf_append_bytes(&b->key, own)); /* no key is larger than its block */
    }
    return !r->failed;
}

bool leveldb_block_at_restart(const struct leveldb_block *b)
{
    const uint8_t *count = b->bytes.data + b->handle.size - 4;
    for (size_t i = 1; b->shared == 0 && i <= b->restarts; i++) {
        if (enc_get_u32(count - 4 * i) == b->at) {
            return true;
        }
    }
    return false;
}

/* ---- filters ---- */

bool leveldb_filter_find(const struct leveldb_block *filters, uint64_t offset,
                         struct leveldb_filter *ret_filter)
{
    const uint8_t *data = filters->bytes.data;
    const uint64_t size = filters->handle.size;
    if (size < 5 || data[size - 1] > 32) {
        return false;
    }
    const uint64_t list = enc_get_u32(data + size - 5); /* this word also ends the last filter */
    const uint64_t number = offset >> data[size - 1];
    if (list > size - 5 || number >= (size - 5 - list) / 4) {
        return false;
    }
    const uint64_t begin = enc_get_u32(data + list + 4 * number);
    const uint64_t end = enc_get_u32(data + list + 4 * number + 4);
    if (begin > end || end > list || (begin < end && data[end - 1] > PROBES_MAX)) {
        return false;
    }
    *ret_filter = (struct leveldb_filter){
        .number = number,
        .span = UINT64_C(1) << data[size - 1],
        .bits = bytes_of(data + begin, begin < end ? end - begin - 1 : 0),
        .probes = begin < end ? data[end - 1] : 0,
    };
    return true;
}

/* The hash is a part of the format, and LevelDB's C interface does not offer it. */
uint64_t leveldb_filter_probe(const struct leveldb_filter *f, struct bytes key, uint32_t n)
{
    const uint32_t factor = 0xc6a4a793;
    uint32_t hash = 0xbc9f1d34 ^ ((uint32_t) key.size * factor);
    for (size_t at = 0; at < key.size; at += 4) {
        uint8_t word[4] = {0};
        const size_t size = u64_min(sizeof word, key.size - at);
        memcpy(word, key.data + at, size);
        hash = (hash + enc_get_u32(word)) * factor;
        hash ^= hash >> (size == sizeof word ? 16 : 24);
    }
    return (hash + n * (hash >> 17 | hash << 15)) % (8 * (uint64_t) f->bits.size);
}

/* ---- checks ---- */

const char *leveldb_table_flaw(const char *file, const struct leveldb_table *table)
{
    struct reader r;
    uint64_t size = 0;
    uint8_t *data = load(file, ROW_HEAD_MAX + table->first.size, &size);
    if (data == NULL) {
        return errno == ENOENT ? "is missing" : NULL;
    }
    reader_init(&r, bytes_of(data, u64_min(size, ROW_HEAD_MAX + table->first.size)));
    (void) reader_varint(&r);
    uint64_t key_size = reader_varint(&r);
    (void) reader_varint(&r);
    bool same = bytes_equal(reader_bytes(&r, key_size), table->first);
    free(data);
    return size != table->size ? "has the wrong size"
           : same              ? NULL
                               : "has an unexpected key at "
                                 "offset 0";
}

/* An index, and all blocks that it names. */
static bool blocks_sound(struct leveldb_file *f, struct leveldb_handle handle)
{
    struct leveldb_block index;
    struct leveldb_block block;
    leveldb_block_init(&index);
    leveldb_block_init(&block);
    int rc = leveldb_block_read(f, handle, true, &index);
    while (rc == OK && leveldb_block_next(&index)) {
        rc = leveldb_block_read(f, leveldb_block_named(&index), false, &block);
    }
    leveldb_block_release(&block);
    leveldb_block_release(&index);
    return rc == OK;
}

int leveldb_table_verify(const char *file, struct error *error)
{
    struct leveldb_file f = {.fd = -1};
    int rc = OK;
    f.image = load(file, UINT64_MAX, &f.size);
    if (f.image == NULL) {
        f.number = errno;
        rc = errno_is_missing(errno) ? ERR_NOT_FOUND : store_err_of_read(errno);
    } else if (read_footer(&f) != OK || !blocks_sound(&f, f.meta_index) ||
               !blocks_sound(&f, f.index)) {
        rc = ERR_CORRUPT;
    }
    if (rc != OK) {
        ERR_IGNORE(leveldb_table_failed(file, &f, rc, error)); /* `rc` says more. */
    }
    leveldb_file_close(&f);
    return rc;
}
