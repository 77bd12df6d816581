/*
 * segment.c - see segment.h.
 */
#include "tools/offline/archive/segment.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/enc.h"
#include "base/hash/crc32c.h"
#include "base/mem.h"
#include "kv/replica/replica_log.h"
#include "kv/state/rows.h"

static const uint8_t magic[8] = {'S', 'Y', 'N', 'O', 'D', 'L', 'O', 'G'};

enum { FLAG_AFTER_GAP = 1, FLAG_FINAL = 1, FLAG_LATE = 2, CRC_SIZE = 4, SCAN_SIZE = 16 * 1024 };

uint32_t segment_head_encode(const struct segment_head *head, uint8_t out[SEGMENT_HEAD_SIZE])
{
    memcpy(out, magic, sizeof magic);
    enc_put_u32(out + 8, ARCHIVE_FORMAT);
    enc_put_u32(out + 12, head->after_gap ? FLAG_AFTER_GAP : 0);
    enc_put_u64(out + 16, head->history.cluster);
    enc_put_u64(out + 24, head->history.repair);
    enc_put_u64(out + 32, head->history.first_revision);
    enc_put_u64(out + 40, head->first);
    const uint32_t crc = crc32c(0, out, SEGMENT_HEAD_SIZE - CRC_SIZE);
    enc_put_u32(out + 48, crc);
    return crc;
}

void block_head_encode(const struct archive_block *block, uint32_t seed, struct bytes run,
                       uint8_t out[BLOCK_HEAD_SIZE])
{
    enc_put_u32(out, block->size);
    enc_put_u32(out + 4, block->count);
    enc_put_u64(out + 8, block->last);
    enc_put_u64(out + 16, block->time_us);
    enc_put_u64(out + 24, (uint64_t) block->revision);
    enc_put_u64(out + 32, block->state_hash);
    enc_put_u32(out + 40, block->last_crc);
    enc_put_u32(out + 44, (block->final ? FLAG_FINAL : 0U) | (block->late ? FLAG_LATE : 0U));
    enc_put_u32(out + 48, crc32c_bytes(0, run));
    enc_put_u32(out + 52, crc32c(seed, out, BLOCK_HEAD_SIZE - CRC_SIZE));
}

struct node_path archive_path(struct archive archive, const char *stem, const char *extension)
{
    char id[24] = "";
    struct node_path path;
    if (archive.id != 0) {
        (void) snprintf(id, sizeof id, ".%020" PRIu64, archive.id);
    }
    /* A path that is cut off here is also too long for the system. */
    (void) snprintf(path.text, sizeof path.text, "%s/%s%s.%s", archive.dir, stem, id, extension);
    return path;
}

struct node_path segment_path(struct archive archive, uint64_t first, bool finished)
{
    char stem[24];
    (void) snprintf(stem, sizeof stem, "%020" PRIu64, first);
    return archive_path(archive, stem, finished ? "log" : "open");
}

static int unreadable(const struct segment_reader *r, struct error *error)
{
    return FAIL(error, ERR_IO, "cannot read %s: %s", r->path.text, strerror(errno));
}

static int damaged(const struct segment_reader *r, const char *how, struct error *error)
{
    return FAIL(error, ERR_CORRUPT, "%s is %s at byte %" PRIu64, r->path.text, how, r->offset);
}

static int read_at(const struct segment_reader *r, uint64_t offset, uint8_t *to, size_t size,
                   struct error *error)
{
    for (size_t done = 0; done < size;) {
        const ssize_t n = pread(r->fd, to + done, size - done, (off_t) (offset + done));
        if (n <= 0) {
            return n < 0 ? unreadable(r, error) : damaged(r, "truncated", error);
        }
        done += (size_t) n;
    }
    return OK;
}

static int read_head(struct segment_reader *r, uint64_t first, struct error *error)
{
    uint8_t in[SEGMENT_HEAD_SIZE];
    struct stat st;
    int err = fstat(r->fd, &st) == 0 ? read_at(r, 0, in, sizeof in, error) : unreadable(r, error);
    if (err != OK) {
        return err;
    }
    r->size = (uint64_t) st.st_size;
    r->seed = crc32c(0, in, sizeof in - CRC_SIZE);
    if (memcmp(in, magic, sizeof magic) != 0 || r->seed != enc_get_u32(in + 48)) {
        return damaged(r, "damaged", error);
    }
    if (enc_get_u32(in + 8) != ARCHIVE_FORMAT) {
        return FAIL_ADVISE(error, ERR_VERSION,
                           CAUSE("%s has archive format %" PRIu32 ", and this synod supports only "
                                 "%d",
                                 r->path.text, enc_get_u32(in + 8), ARCHIVE_FORMAT),
                           ADVICE("use a newer synod"));
    }
    r->head = (struct segment_head) {.history = {enc_get_u64(in + 16), enc_get_u64(in + 24),
                                                 enc_get_u64(in + 32)},
                                     .first = enc_get_u64(in + 40),
                                     .after_gap = (enc_get_u32(in + 12) & FLAG_AFTER_GAP) != 0};
    if (r->head.first != first || r->head.history.first_revision > FIRST_REVISION_MAX) {
        return FAIL(error, ERR_CORRUPT, "%s has the contents of another file", r->path.text);
    }
    r->offset = SEGMENT_HEAD_SIZE;
    r->last = first - 1;
    return OK;
}

int segment_reader_open(struct archive archive, uint64_t first, struct segment_reader *ret_reader,
                        struct error *error)
{
    struct segment_reader r = {.fd = -1};
    /* A running archiver may rename the file between the first two tries. */
    for (uint32_t i = 0; i < 3 && r.fd < 0 && (i == 0 || errno == ENOENT); i++) {
        r.finished = i != 1;
        r.path = segment_path(archive, first, r.finished);
        r.fd = open(r.path.text, O_RDONLY | O_CLOEXEC);
    }
    int err = r.fd < 0 ? unreadable(&r, error) : read_head(&r, first, error);
    if (err != OK) {
        segment_reader_close(&r);
        return err;
    }
    if (!r.finished) {
        /* After a failed write, Linux keeps the lost bytes in its cache as if they were written. */
        ERR_IGNORE(fdatasync(r.fd)); /* The reads show what has reached the disk. */
        (void) posix_fadvise(r.fd, 0, 0, POSIX_FADV_DONTNEED); /* It fails only without a cache. */
    }
    *ret_reader = r;
    return OK;
}

void segment_reader_close(struct segment_reader *r)
{
    if (r->fd >= 0) {
        (void) close(r->fd); /* nothing was written */
        r->fd = -1;
    }
}

bool run_is_sound(struct blob *run, uint32_t count, struct run_summary *ret_summary)
{
    struct bytes rest = blob_bytes(run);
    for (uint32_t i = 0; i < count; i++) {
        struct value *value = NULL;
        if (log_run_next(&rest, run, &value) != OK) {
            return false;
        }
        if (i == 0) {
            *ret_summary = (struct run_summary) {run->size - rest.size, value->crc, 0};
        }
        ret_summary->last_crc = value->crc;
        value_unref(value);
    }
    return rest.size == 0;
}

/* The file has no more blocks. That is usual after a crash, or in a copy of a growing file. */
static int ends_early(const struct segment_reader *r, struct error *error)
{
    return r->finished ? damaged(r, "truncated", error) : ERR_EOF;
}

static int read_run(const struct segment_reader *r, const struct archive_block *b, uint32_t crc,
                    struct blob **ret_run, struct error *error)
{
    struct blob *run = blob_new(b->size);
    struct run_summary summary;
    int err = read_at(r, r->offset + BLOCK_HEAD_SIZE, run->data, run->size, error);
    if (err == OK &&
        (crc32c_bytes(0, blob_bytes(run)) != crc || !run_is_sound(run, b->count, &summary))) {
        err = damaged(r, "damaged", error);
    }
    if (err != OK) {
        blob_unref(run);
        return err;
    }
    *ret_run = run;
    return OK;
}

static struct archive_block block_head_decode(const uint8_t in[BLOCK_HEAD_SIZE])
{
    return (struct archive_block) {.size = enc_get_u32(in),
                                   .count = enc_get_u32(in + 4),
                                   .last = enc_get_u64(in + 8),
                                   .time_us = enc_get_u64(in + 16),
                                   .revision = (int64_t) enc_get_u64(in + 24),
                                   .state_hash = enc_get_u64(in + 32),
                                   .last_crc = enc_get_u32(in + 40),
                                   .late = (enc_get_u32(in + 44) & FLAG_LATE) != 0,
                                   .final = (enc_get_u32(in + 44) & FLAG_FINAL) != 0};
}

static bool block_head_is_intact(const struct segment_reader *r, const uint8_t in[BLOCK_HEAD_SIZE])
{
    return crc32c(r->seed, in, BLOCK_HEAD_SIZE - CRC_SIZE) == enc_get_u32(in + 52);
}

int segment_reader_next(struct segment_reader *r, struct archive_block *ret_block,
                        struct blob **ret_run, struct error *error)
{
    static const uint8_t zeros[BLOCK_HEAD_SIZE]; /* as a power loss may leave them */
    uint8_t in[BLOCK_HEAD_SIZE];
    if (r->offset + sizeof in > r->size) {
        return ends_early(r, error);
    }
    int err = read_at(r, r->offset, in, sizeof in, error);
    if (err != OK) {
        return err;
    }
    if (!r->finished && memcmp(in, zeros, sizeof in) == 0) {
        return ERR_EOF;
    }
    const struct archive_block b = block_head_decode(in);
    const uint64_t end = r->offset + sizeof in + b.size;
    if (!block_head_is_intact(r, in) || b.size > BLOCK_SIZE_MAX || b.last != r->last + b.count ||
        b.revision < 0 || (b.final && (end != r->size || b.count != 0))) {
        return damaged(r, "damaged", error);
    }
    if (b.final || end > r->size) {
        return b.final ? ERR_EOF : ends_early(r, error);
    }
    err = ret_run == NULL ? OK : read_run(r, &b, enc_get_u32(in + 48), ret_run, error);
    if (err == OK) {
        r->offset = end;
        r->last = b.last;
        *ret_block = b;
    }
    return err;
}

/* Whether these bytes are the head of a block that may come at the reader's place or later. */
static bool is_later_head(const struct segment_reader *r, const uint8_t in[BLOCK_HEAD_SIZE])
{
    const struct archive_block b = block_head_decode(in);
    return enc_get_u32(in + 44) <= FLAG_LATE && b.last < ROW_COUNTER_END &&
           b.last >= r->last + b.count && block_head_is_intact(r, in);
}

bool segment_reader_skip(struct segment_reader *r)
{
    uint8_t in[SCAN_SIZE];
    if (!r->finished || read_at(r, r->offset, in, BLOCK_HEAD_SIZE, NULL) != OK) {
        return false;
    }
    /* If only the entries are damaged, their head says where they end. */
    uint64_t at =
        r->offset + BLOCK_HEAD_SIZE + (is_later_head(r, in) ? block_head_decode(in).size : 0);
    while (at + BLOCK_HEAD_SIZE <= r->size) {
        const size_t size = (size_t) u64_min(sizeof in, r->size - at);
        if (read_at(r, at, in, size, NULL) != OK) {
            return false;
        }
        for (size_t i = 0; i + BLOCK_HEAD_SIZE <= size; i++, at++) {
            if (is_later_head(r, in + i)) {
                const struct archive_block b = block_head_decode(in + i);
                r->offset = at;
                r->last = b.last - b.count;
                return true;
            }
        }
    }
    return false;
}
