/*
 * value_file.c - see value_file.h.
 */
#include "kv/disk/values/value_file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/durable.h"
#include "base/enc.h"
#include "base/hash/crc32c.h"
#include "base/mem.h"
#include "kv/disk/direct_io.h"
#include "kv/disk/store_guard.h"
#include "kv/disk/store_internal.h"

enum { BLOCK = 4096, WRITE_SIZE = 256 << 10, SCRUB_SIZE = 1 << 20 };
enum {
    PREFETCH_SIZE = 128 << 10, /* By default, Linux reads no more than this for one request. */
    SCAN_AHEAD = 1 << 20,
};

struct name {
    char text[16 + sizeof ".val"];
};

static struct name name_of(uint64_t id)
{
    struct name name;
    (void) snprintf(name.text, sizeof name.text, "%016" PRIx64 ".val", id); /* It always fits. */
    return name;
}

uint64_t value_file_id(const char *name)
{
    const uint64_t id = strtoull(name, NULL, 16);
    return strcmp(name, name_of(id).text) == 0 ? id : 0;
}

int value_file_check_present(const struct store_dir *dir, uint64_t id, struct error *error)
{
    const struct name name = name_of(id);
    return store_file_lost(dir, name.text) ? store_fail_lost(dir, name.text, error) : OK;
}

void value_file_delete(const struct store_dir *dir, uint64_t id)
{
    ERR_IGNORE(unlinkat(store_dir_fd(dir), name_of(id).text, 0)); /* The next open tries again. */
}

static void header_encode(uint64_t id, uint8_t ret_header[VALUE_FILE_HEADER_SIZE])
{
    static const uint8_t magic[] = {'S', 'Y', 'N', 'O', 'D', 'V', 'A', 'L'};
    memcpy(ret_header, magic, sizeof magic);
    enc_put_u64(ret_header + sizeof magic, id);
}

static void frame_encode(struct value_address address, struct bytes key, const uint8_t *value,
                         uint8_t ret_frame[VALUE_ENTRY_FRAME_SIZE])
{
    uint8_t fields[8 + 8 + 4 + 4];
    enc_put_u64(fields, address.file);
    enc_put_u64(fields + 8, address.offset);
    enc_put_u32(fields + 16, (uint32_t) key.size);
    enc_put_u32(fields + 20, address.size);
    const uint32_t crc = crc32c_bytes(crc32c(0, fields, sizeof fields), key);
    enc_put_u32(ret_frame, crc32c(crc, value, address.size));
    memcpy(ret_frame + 4, fields + 16, 8);
}

/* Returns whether `entry` is what was written for this key at this address. */
static bool entry_is_intact(const uint8_t *entry, struct value_address address, struct bytes key)
{
    uint8_t frame[VALUE_ENTRY_FRAME_SIZE];
    frame_encode(address, key, entry + sizeof frame + key.size, frame);
    return memcmp(entry, frame, sizeof frame) == 0 &&
           bytes_equal(bytes_of(entry + sizeof frame, key.size), key);
}

static size_t whole_blocks(size_t size)
{
    return (size + BLOCK - 1) / BLOCK * BLOCK;
}

void value_file_cut_tail(const struct store_dir *dir, struct value_file file)
{
    struct stat st;
    const int fd = openat(store_dir_fd(dir), name_of(file.id).text, O_RDWR | O_CLOEXEC);
    if (fd < 0) {
        return;
    }
    if (fstat(fd, &st) == 0 && (uint64_t) st.st_size > file.size) {
        ERR_IGNORE(ftruncate(fd, (off_t) file.size)); /* The next open tries again. */
    }
    close(fd);
}

static uint8_t *blocks_new(size_t size)
{
    uint8_t *blocks = aligned_alloc(BLOCK, size);
    ASSERT(blocks != NULL);
    return blocks;
}

/* Reports the system call that has just failed. */
static int call_failed(const struct store_dir *dir, uint64_t id, const char *doing,
                       struct error *error)
{
    const int number = errno;
    const int rc = store_err_of_errno(number);
    ASSERT(rc != OK);
    return STORE_FAIL_ERRNO(error, rc, number, "cannot %s %s/%s: %s", doing, store_dir_path(dir),
                            name_of(id).text, strerror(number));
}

/* ---- writing ---- */

int value_writer_create(struct value_writer *w, struct error *error)
{
    uint64_t id = 0;
    ASSERT(w->file.id == 0);
    if (getrandom(&id, sizeof id, 0) != sizeof id) {
        return call_failed(w->dir, id, "choose a name for", error);
    }
    do {
        id = u64_max(id + 1, 1);
        w->fd = openat(store_dir_fd(w->dir), name_of(id).text,
                       O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    } while (w->fd < 0 && errno == EEXIST);
    if (w->fd < 0 && errno == ENOENT) { /* An I/O error would end a node with the last copy. */
        return STORE_FAIL(error, ERR_CORRUPT, "%s is missing", store_dir_path(w->dir));
    }
    if (w->fd < 0) {
        return call_failed(w->dir, id, "create", error);
    }
    w->buffer = w->buffer != NULL ? w->buffer : xmalloc(WRITE_SIZE);
    header_encode(id, w->buffer);
    w->buffered = VALUE_FILE_HEADER_SIZE;
    w->file = (struct value_file) {.id = id, .size = VALUE_FILE_HEADER_SIZE};
    return OK;
}

static int write_buffer(struct value_writer *w, struct error *error)
{
    const uint64_t offset = w->file.size - w->buffered;
    for (size_t done = 0; done < w->buffered;) {
        const ssize_t written =
            pwrite(w->fd, w->buffer + done, w->buffered - done, (off_t) (offset + done));
        if (written < 0 && errno != EINTR) {
            return call_failed(w->dir, w->file.id, "write", error);
        }
        done += written < 0 ? 0 : (size_t) written;
    }
    w->buffered = 0;
    return OK;
}

/* Writes end at multiples of WRITE_SIZE, which lets the kernel cache them in large pages. */
static int append_bytes(struct value_writer *w, struct bytes bytes, struct error *error)
{
    int rc = OK;
    for (size_t done = 0; rc == OK && done < bytes.size;) {
        const size_t size = u64_min(bytes.size - done, WRITE_SIZE - (w->file.size % WRITE_SIZE));
        memcpy(w->buffer + w->buffered, bytes.data + done, size);
        done += size;
        w->buffered += size;
        w->file.size += size;
        rc = w->file.size % WRITE_SIZE == 0 ? write_buffer(w, error) : OK;
    }
    return rc;
}

int value_writer_append(struct value_writer *w, struct bytes key, struct bytes value,
                        struct value_address *ret_address, struct error *error)
{
    ASSERT(w->file.id != 0);
    ASSERT(value.size <= UINT32_MAX);
    const struct value_address address = {w->file.id, w->file.size, (uint32_t) value.size};
    uint8_t frame[VALUE_ENTRY_FRAME_SIZE];
    frame_encode(address, key, value.data, frame);
    int rc = append_bytes(w, bytes_of(frame, sizeof frame), error);
    rc = rc != OK ? rc : append_bytes(w, key, error);
    rc = rc != OK ? rc : append_bytes(w, value, error);
    if (rc == OK) {
        *ret_address = address;
    }
    return rc;
}

int value_writer_sync(struct value_writer *w, struct error *error)
{
    int rc = write_buffer(w, error);
    if (rc == OK && fdatasync(w->fd) != 0) {
        rc = call_failed(w->dir, w->file.id, "sync", error);
    }
    if (rc == OK && w->synced == 0) {
        rc = store_dir_sync(w->dir, error);
    }
    w->synced = rc == OK ? w->file.size : w->synced;
    return rc;
}

void value_writer_seal(struct value_writer *w)
{
    if (w->file.id != 0) {
        close(w->fd);
    }
    if (w->file.id != 0 && w->synced == 0) {
        value_file_delete(w->dir, w->file.id); /* No row can name a file that was never synced. */
    }
    *w = (struct value_writer) {.dir = w->dir, .buffer = w->buffer};
}

void value_writer_release(struct value_writer *w)
{
    value_writer_seal(w);
    free(w->buffer);
    w->buffer = NULL;
}

/* ---- reading ---- */

static int damaged(const struct value_reader *r, uint64_t offset, const char *how,
                   struct error *error)
{
    return STORE_FAIL(error, ERR_CORRUPT, "%s/%s is damaged at offset %" PRIu64 ": %s",
                      store_dir_path(r->dir), name_of(r->file).text, offset, how);
}

int value_file_open(const struct store_dir *dir, uint64_t id, int *ret_fd, struct error *error)
{
    /* Without O_NONBLOCK, a pipe in the file's place would block the open forever. */
    const int fd = openat(store_dir_fd(dir), name_of(id).text, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT) {
        return STORE_FAIL(error, ERR_CORRUPT, "%s/%s is missing", store_dir_path(dir),
                          name_of(id).text);
    }
    if (fd < 0) {
        return call_failed(dir, id, "open", error);
    }
    *ret_fd = fd;
    return OK;
}

void value_file_prefetch(int fd, uint64_t offset, uint64_t end)
{
    for (; offset < end; offset += PREFETCH_SIZE) {
        const off_t size = (off_t) u64_min(end - offset, PREFETCH_SIZE);
        (void) posix_fadvise(fd, (off_t) offset, size, POSIX_FADV_WILLNEED); /* It is a hint. */
    }
}

static int open_file(struct value_reader *r, uint64_t id, struct error *error)
{
    if (r->file != 0 && r->file == id) {
        return OK;
    }
    value_reader_release(r);
    const int rc = value_file_open(r->dir, id, &r->fd, error);
    r->file = rc == OK ? id : 0;
    return rc;
}

struct span {
    uint64_t offset;
    size_t size;
    bool uncached; /* After such a read, the open file allows no other kind. */
};

/* Reads a span into the buffer, and points `ret_data` at its first byte. */
static int read_span(struct value_reader *r, struct span span, const uint8_t **ret_data,
                     struct error *error)
{
    const size_t lead = span.uncached ? span.offset % BLOCK : 0;
    const size_t size = span.uncached ? whole_blocks(lead + span.size) : span.size;
    if (size > r->capacity || span.uncached) {
        free(r->buffer);
        r->buffer = span.uncached ? blocks_new(size) : xmalloc(size);
        r->capacity = size;
    }
    *ret_data = r->buffer + lead;
    for (size_t done = 0; done < lead + span.size;) {
        const uint64_t at = span.offset - lead + done;
        const ssize_t got = span.uncached ? direct_io_read(r->fd, r->buffer + done, size - done, at)
                                          : durable_read(r->fd, r->buffer + done, size - done, at);
        if (got == 0) {
            return damaged(r, at, "the file is truncated", error);
        }
        if (got < 0 && errno == EIO) {
            const int rc = damaged(r, at, strerror(EIO), error);
            store_advise(error, EIO, store_remedy(rc));
            return rc;
        }
        if (got < 0) {
            return call_failed(r->dir, r->file, "read", error);
        }
        done += (size_t) got;
    }
    return OK;
}

static int read_entry(struct value_reader *r, struct bytes key, struct value_address address,
                      struct bytes *ret_value, struct error *error)
{
    const struct span span = {address.offset, value_entry_size(key, address.size), false};
    const uint8_t *entry = NULL;
    const int rc = read_span(r, span, &entry, error);
    if (rc == OK && entry_is_intact(entry, address, key)) {
        *ret_value = bytes_of(entry + span.size - address.size, address.size);
        return OK;
    }
    return rc != OK ? rc : damaged(r, address.offset, "checksum mismatch", error);
}

int value_reader_scan(struct value_reader *r, struct bytes key, struct value_address address,
                      struct bytes *ret_value, struct error *error)
{
    const int rc = open_file(r, address.file, error);
    if (rc != OK) {
        return rc;
    }
    /* The kernel reads ahead by itself only while the scan skips no garbage. */
    if (r->next != 0 && r->next != address.offset && address.offset + (SCAN_AHEAD / 2) > r->ahead) {
        value_file_prefetch(r->fd, u64_max(r->ahead, address.offset), address.offset + SCAN_AHEAD);
        r->ahead = address.offset + SCAN_AHEAD;
    }
    r->next = address.offset + value_entry_size(key, address.size);
    return read_entry(r, key, address, ret_value, error);
}

int value_reader_get(struct value_reader *r, int fd, struct bytes key, struct value_address address,
                     struct bytes *ret_value, struct error *error)
{
    ASSERT(r->file == 0);
    r->file = address.file;
    r->fd = fd;
    const int rc = read_entry(r, key, address, ret_value, error);
    r->file = 0;
    return rc;
}

void value_reader_release(struct value_reader *r)
{
    if (r->file != 0) {
        close(r->fd);
    }
    free(r->buffer);
    *r = (struct value_reader) {.dir = r->dir};
}

/* ---- checking ---- */

static int check_header(struct value_reader *r, struct value_file file, bool uncached,
                        struct error *error)
{
    uint8_t expected[VALUE_FILE_HEADER_SIZE];
    const uint8_t *header = NULL;
    struct stat st;
    if (fstat(r->fd, &st) != 0) {
        return call_failed(r->dir, file.id, "look at", error);
    }
    if (!S_ISREG(st.st_mode)) {
        return damaged(r, 0, "it is not a regular file", error);
    }
    if ((uint64_t) st.st_size < file.size) {
        return damaged(r, (uint64_t) st.st_size, "the file is truncated", error);
    }
    header_encode(file.id, expected);
    int rc = read_span(r, (struct span) {0, sizeof expected, uncached}, &header, error);
    if (rc == OK && memcmp(header, expected, sizeof expected) != 0) {
        rc = damaged(r, 0, "the header is not this file's", error);
    }
    return rc;
}

int value_file_check(const struct store_dir *dir, struct value_file file, struct error *error)
{
    struct value_reader r = {.dir = dir};
    int rc = open_file(&r, file.id, error);
    rc = rc != OK ? rc : check_header(&r, file, false, error);
    value_reader_release(&r);
    return rc;
}

/* Checks the entries that lie wholly in the span. The span then begins at the first other entry,
 * and has the size that this entry is known to need. */
static int check_entries(struct value_reader *r, struct span *span, struct error *error)
{
    const uint64_t end = span->offset + span->size;
    const uint8_t *entry = NULL;
    const int rc = read_span(r, *span, &entry, error);
    span->size = VALUE_ENTRY_FRAME_SIZE;
    while (rc == OK && span->offset + VALUE_ENTRY_FRAME_SIZE <= end) {
        const struct bytes key = bytes_of(entry + VALUE_ENTRY_FRAME_SIZE, enc_get_u32(entry + 4));
        const struct value_address address = {r->file, span->offset, enc_get_u32(entry + 8)};
        const uint64_t size = value_entry_size(key, address.size);
        if (span->offset + size > end) {
            span->size = size;
            break;
        }
        if (!entry_is_intact(entry, address, key)) {
            return damaged(r, span->offset, "checksum mismatch", error);
        }
        entry += size;
        span->offset += size;
    }
    return rc;
}

int value_file_scrub(const struct store_dir *dir, struct value_file file, uint64_t *offset,
                     struct error *error)
{
    const uint64_t first = u64_max(*offset, VALUE_FILE_HEADER_SIZE);
    struct span span = {first, u64_min(SCRUB_SIZE, file.size - first), true};
    struct value_reader r = {.dir = dir};
    int rc = open_file(&r, file.id, error);
    rc = rc != OK || *offset > 0 ? rc : check_header(&r, file, true, error);
    while (rc == OK && span.offset == first) {
        rc = span.size <= file.size - first ? check_entries(&r, &span, error)
                                            : damaged(&r, first, "an entry is too long", error);
    }
    value_reader_release(&r);
    *offset = rc == OK ? span.offset : *offset;
    return rc;
}
