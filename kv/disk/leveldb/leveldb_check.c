/*
 * leveldb_check.c - what LevelDB's own recovery lets pass, looked at before it runs.
 *
 * Both kinds of file have LevelDB's log format: blocks of 32 KiB, each a row of
 *
 *     crc u32 (masked crc32c of type and data) | size u16 | type u8 | data
 *
 * with type FULL, or FIRST MIDDLE* LAST for a record that spans blocks; fewer than 7 bytes at the
 * end of a block are padding. The records of a MANIFEST are version edits, which add up to a list
 * of the live files. Those of a write-ahead file are batches: sequence number u64 | count u32 |
 * rows.
 */

#include "kv/disk/leveldb/leveldb_check.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdbool.h>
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
#include "kv/disk/remedy.h"
#include "kv/disk/store_dir.h"
#include "kv/disk/store_guard.h"
#include "kv/disk/store_internal.h"

enum {
    BLOCK_SIZE = 32768,
    HEADER_SIZE = 4 + 2 + 1,
    SECTOR_SIZE = 512,
    OWN_ZEROS_MAX = 32,       /* the last row of a batch may end in this many zeros by itself */
    EDIT_SIZE_MAX = 64 << 20, /* a version edit is far smaller; a larger one is damage */
    FILES_MAX = 4096,         /* write-ahead files in a directory; there are one or two */
    PATH_SIZE = LEVELDB_PATH_SIZE,
    NAME_SIZE = 64,
    BATCH_HEAD_SIZE = 8 + 4,
    SEQUENCE_BITS = 56,
};

enum record_type {
    RECORD_ZERO = 0,
    RECORD_FULL = 1,
    RECORD_FIRST = 2,
    RECORD_MIDDLE = 3,
    RECORD_LAST = 4,
};

/* What the write-ahead files have shown so far. */
struct batches {
    uint64_t next;        /* sequence number of the next one; 0: there was none */
    bool skipped;         /* some were lost to damage, so the next one may have any number */
    uint64_t number;      /* of the file that is being read */
    char torn[PATH_SIZE]; /* a file that ends in something incomplete, or "" */
};

/* A walk through one file. */
struct walk {
    const char *file;
    struct error *error;
    uint64_t offset; /* of the block in the file */
    uint8_t block[BLOCK_SIZE];
    size_t size;       /* bytes in the block; fewer than BLOCK_SIZE in the last one only */
    bool zeros;        /* only zeros may follow, or the rest of a record with a hole */
    bool ended;        /* the record with the zeros has ended, so nothing may follow */
    bool torn;         /* ends in an incomplete record, or in zeros */
    bool in_record;    /* between FIRST and LAST */
    bool lost;         /* behind damage: the next record may begin anywhere */
    size_t at;         /* of the fragment that is being looked at */
    uint64_t begin;    /* of its record in the file */
    uint64_t whole;    /* offset after the last whole record */
    struct buf record; /* fragments so far; of a batch that nobody visits, only its head */
    struct leveldb_version *version;
    struct batches *batches; /* NULL: it is the MANIFEST */
};

static int walk_corrupt(struct walk *w, size_t at, const char *what)
{
    error_add(w->error, ERR_CORRUPT, "%s is damaged at offset %" PRIu64 ": %s", w->file,
              w->offset + at, what);
    error_advise(w->error, "acknowledged writes may be lost");
    error_set_default_advice(w->error, REMEDY);
    return ERR_CORRUPT;
}

static bool all_zero(const uint8_t *p, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        if (p[i] != 0) {
            return false;
        }
    }
    return true;
}

/* Whether the record at `header` is complete within `left` bytes of data if only its size field is
 * not believed. A record that a crash cut short is not, as its checksum covers what is missing. */
static bool complete_but_for_size(const uint8_t *header, size_t left)
{
    uint32_t want = enc_get_u32(header);
    uint32_t crc = crc32c(0, header + 6, 1);
    for (size_t size = 0; size < left; size++) {
        if (leveldb_crc_mask(crc) == want) {
            return true;
        }
        crc = crc32c(crc, header + HEADER_SIZE + size, 1);
    }
    return leveldb_crc_mask(crc) == want;
}

/* Whether a writer may have begun a record at `at` in a block with this header: none is larger than
 * the block, and what a crash kept from being written is zero. */
static bool may_be_begun(const uint8_t *header, size_t at)
{
    return enc_get_u16(header + 4) <= BLOCK_SIZE - HEADER_SIZE - at && header[6] <= RECORD_LAST;
}

static struct bytes read_sized(struct reader *r)
{
    return reader_bytes(r, reader_varint(r));
}

bool leveldb_edit_next(struct reader *edit, struct leveldb_field *ret_field)
{
    if (reader_left(edit) == 0) {
        return false;
    }
    struct leveldb_field f = {.tag = reader_varint(edit)};
    switch (f.tag) {
    case EDIT_LOG_NUMBER:
    case EDIT_PREV_LOG_NUMBER:
    case EDIT_LAST_SEQUENCE:
    case EDIT_NEXT_FILE:
        f.of.number = reader_varint(edit);
        break;
    case EDIT_COMPARATOR:
        f.of.first = read_sized(edit);
        break;
    case EDIT_COMPACT_POINTER:
        f.of.level = reader_varint(edit);
        f.of.first = read_sized(edit);
        break;
    case EDIT_DELETED_FILE:
    case EDIT_NEW_FILE:
        f.of.level = reader_varint(edit);
        f.of.number = reader_varint(edit);
        if (f.tag == EDIT_NEW_FILE) {
            f.of.size = reader_varint(edit);
            f.of.first = read_sized(edit);
            f.of.last = read_sized(edit);
        }
        break;
    default:
        edit->failed = true;
        break;
    }
    *ret_field = f;
    return !edit->failed;
}

bool leveldb_batch_next(struct reader *batch, struct bytes *ret_key, struct bytes *ret_value,
                        bool *ret_delete)
{
    if (reader_left(batch) == 0) {
        return false;
    }
    uint8_t kind = reader_u8(batch);
    batch->failed = kind > 1;
    *ret_delete = kind == 0;
    *ret_key = read_sized(batch);
    *ret_value = kind == 0 ? bytes_str("") : read_sized(batch);
    return !batch->failed;
}

static struct bytes key_copy(uint8_t *to, struct bytes key)
{
    return bytes_of(key.size == 0 ? to : memcpy(to, key.data, key.size), key.size);
}

static void add_table(struct leveldb_version *v, const struct leveldb_table *from)
{
    struct leveldb_table *t = xmalloc(sizeof *t + from->first.size + from->last.size);
    uint8_t *keys = (uint8_t *) (t + 1);
    *t = *from;
    t->first = key_copy(keys, from->first);
    t->last = key_copy(keys + from->first.size, from->last);
    v->in_tables = u64_max(v->in_tables, u64_max(leveldb_key_parse(t->first).sequence,
                                                 leveldb_key_parse(t->last).sequence));
    ERR_IGNORE(map_put(&v->tables, t->number, t)); /* it has no limit */
}

/* Reads one version edit. LevelDB judges what this check does not understand. */
static void read_edit(struct bytes edit, struct leveldb_version *v)
{
    uint64_t *const numbers[] = {
        [EDIT_LOG_NUMBER] = &v->log_number,
        [EDIT_NEXT_FILE] = &v->next_file,
        [EDIT_LAST_SEQUENCE] = &v->last_sequence,
        [EDIT_PREV_LOG_NUMBER] = &v->prev_log_number,
    };
    struct reader r;
    struct leveldb_field f;
    for (reader_init(&r, edit); leveldb_edit_next(&r, &f);) {
        if (numbers[f.tag] != NULL) {
            *numbers[f.tag] = f.of.number;
        }
        if (f.tag == EDIT_DELETED_FILE || f.tag == EDIT_NEW_FILE) {
            free(map_remove(&v->tables, f.of.number));
        }
        if (f.tag == EDIT_NEW_FILE) {
            add_table(v, &f.of);
        }
    }
    v->known = v->known && !r.failed;
}

/* Batches follow each other without a gap. The first is newer than the tables, and the MANIFEST has
 * seen at most one write buffer behind its beginning. */
static int read_batch(struct walk *w, size_t at)
{
    const struct leveldb_version *v = w->version;
    struct batches *b = w->batches;
    struct reader r;
    reader_init(&r, buf_bytes(&w->record));
    uint64_t first = reader_u64(&r);
    bool fits = b->next != 0 ? first == b->next
                             : first > v->in_tables && v->last_sequence + 1 - first <= UINT32_MAX;
    fits = fits || b->skipped;
    b->skipped = false;
    b->next = first + reader_u32(&r);
    if (v->visitor.batch != NULL) {
        v->visitor.batch(v->visitor.ctx, w->file, w->begin, buf_bytes(&w->record));
    }
    if (b->torn[0] != '\0') {
        return STORE_FAIL(w->error, ERR_CORRUPT,
                          "%s is damaged: it ends in an incomplete record, though a newer file "
                          "has later ones",
                          b->torn);
    }
    if (!fits) {
        return STORE_FAIL(w->error, ERR_CORRUPT,
                          "%s does not match %s: the record at offset %" PRIu64 " is not the next "
                          "one, so a file is truncated, outdated, or from another database",
                          w->file, v->file, w->offset + at);
    }
    return OK;
}

/* A record with a good checksum: keeps the order of fragments, and reads what they make. */
static int walk_record(struct walk *w, size_t at, uint8_t type, struct bytes data)
{
    bool begins = type == RECORD_FULL || type == RECORD_FIRST;
    bool ends = type == RECORD_FULL || type == RECORD_LAST;
    if (type > RECORD_LAST || type == RECORD_ZERO) {
        return walk_corrupt(w, at, "a record has an unknown type");
    }
    if (begins == w->in_record) {
        return walk_corrupt(w, at, begins ? "a record has no end" : "a record has no beginning");
    }
    w->in_record = !ends;
    w->begin = begins ? w->offset + at : w->begin;
    const struct leveldb_visitor *visitor = &w->version->visitor;
    bool wanted = w->batches == NULL || w->record.size < BATCH_HEAD_SIZE || visitor->batch != NULL;
    if (wanted && buf_append_bytes(&w->record, data) != OK) {
        return walk_corrupt(w, at, "a version edit is too large");
    }
    if (!ends) {
        return OK;
    }
    int rc = OK;
    w->whole = w->offset + at + HEADER_SIZE + data.size;
    if (w->batches != NULL) {
        rc = read_batch(w, at);
    } else {
        read_edit(buf_bytes(&w->record), w->version);
        w->version->size = w->whole;
        if (visitor->edit != NULL) {
            visitor->edit(visitor->ctx, w->file, w->begin, buf_bytes(&w->record));
        }
    }
    buf_clear(&w->record);
    return rc;
}

static bool fragment_sound(const uint8_t *header, size_t left)
{
    size_t size = enc_get_u16(header + 4);
    return size <= left && leveldb_crc_mask(crc32c(0, header + 6, 1 + size)) == enc_get_u32(header);
}

/* Whether the checksum of a fragment would fit after a bit flip in its first `span` bytes. */
static bool sound_but_for_one_bit(const uint8_t *header, size_t span)
{
    const size_t size = HEADER_SIZE + (size_t) enc_get_u16(header + 4);
    const uint32_t want = enc_get_u32(header);
    const uint32_t crc = crc32c(0, header + 6, size - 6);
    bool found = __builtin_popcount(leveldb_crc_mask(crc) ^ want) == 1;
    uint32_t change = 1; /* what a flip does to the checksum, from the last bit backwards */
    for (size_t bit = 8 * size; !found && bit-- > 8 * 6;) {
        change = (change >> 1) ^ ((change & 1) != 0 ? UINT32_C(0x82f63b78) : 0);
        found = bit / 8 < span && leveldb_crc_mask(crc ^ change) == want;
    }
    return found;
}

/*
 * Whether a power loss explains the unsound fragment at `at`, as far as the block shows (D13): the
 * size of the file was durable, but its data only up to a sector boundary in the fragment.
 *
 * A record is synced before the next one begins. So if the file goes on after the record, the zeros
 * are damage to an acknowledged write (D8). A record can also end in zeros of its own, which must
 * not hide a flipped bit before them.
 */
static bool torn_by_zeros(const struct walk *w, size_t at)
{
    const uint8_t *header = w->block + at;
    const size_t end = at + HEADER_SIZE + enc_get_u16(header + 4);
    const uint8_t type = header[6];
    size_t zeros_from = w->size;
    while (zeros_from > at && w->block[zeros_from - 1] == 0) {
        zeros_from--;
    }
    zeros_from = (zeros_from + SECTOR_SIZE - 1) / SECTOR_SIZE * SECTOR_SIZE;
    if (zeros_from < at + HEADER_SIZE) {
        return true; /* The header is torn, and does not say where the record ends. */
    }
    const bool begins = type == RECORD_FULL || type == RECORD_FIRST;
    const bool ends = type == RECORD_FULL || type == RECORD_LAST;
    if (type == RECORD_ZERO || type > RECORD_LAST || begins == w->in_record || zeros_from >= end ||
        end != (ends ? w->size : BLOCK_SIZE)) {
        return false;
    }
    return end - zeros_from > OWN_ZEROS_MAX || !sound_but_for_one_bit(header, zeros_from - at);
}

/* Returns the next place where a sound record begins, or the end of the block. */
static size_t next_record(const struct walk *w, size_t at)
{
    for (; at + HEADER_SIZE <= w->size; at++) {
        const uint8_t *p = w->block + at;
        if ((p[6] == RECORD_FULL || p[6] == RECORD_FIRST) &&
            fragment_sound(p, w->size - at - HEADER_SIZE)) {
            return at;
        }
    }
    return w->size;
}

static bool zeros_to_sector_end(const struct walk *w, size_t at)
{
    const size_t count = SECTOR_SIZE - (at % SECTOR_SIZE);
    return at + count <= w->size && all_zero(w->block + at, count);
}

/* Whether a failed write explains the unsound fragment at `at`: its part of some sector is all
 * zeros. Zeros that are the record's own must not hide a flipped bit. */
static bool has_hole(const struct walk *w, size_t at)
{
    const uint8_t *header = w->block + at;
    const size_t size = HEADER_SIZE + (size_t) enc_get_u16(header + 4);
    if (zeros_to_sector_end(w, at)) {
        return true;
    }
    for (size_t from = at - (at % SECTOR_SIZE) + SECTOR_SIZE; from < at + size;
         from += SECTOR_SIZE) {
        if (zeros_to_sector_end(w, from)) {
            return at + size <= w->size
                       ? !sound_but_for_one_bit(header, size)
                       : !complete_but_for_size(header, w->size - at - HEADER_SIZE);
        }
    }
    return false;
}

/* Takes the block from `at` on for a part of a record with a hole, if this file may have one.
 * A record is synced before the next one begins, so any sign of a later record is a refusal. */
static bool skip_torn_fragment(struct walk *w, size_t at)
{
    const uint8_t *header = w->block + at;
    if (w->batches == NULL || !w->version->visitor.holes_are_torn) {
        return false;
    }
    if (w->size - at < HEADER_SIZE || header[6] == RECORD_ZERO || zeros_to_sector_end(w, at)) {
        return next_record(w, at) == w->size; /* The header does not say where the record ends. */
    }
    const bool begins = header[6] == RECORD_FULL || header[6] == RECORD_FIRST;
    const bool in_order = begins != (w->in_record || w->zeros);
    w->ended = header[6] == RECORD_FULL || header[6] == RECORD_LAST;
    return in_order && may_be_begun(header, at) &&
           at + HEADER_SIZE + enc_get_u16(header + 4) >= w->size;
}

/* The records of the current block, from `at` on. */
static int walk_records(struct walk *w, size_t at)
{
    const bool last = w->size < BLOCK_SIZE;
    w->at = at;
    if (w->ended) {
        return walk_corrupt(w, 0, "the file continues after a record that was partly zeroed");
    }
    if (w->zeros) {
        const bool torn = all_zero(w->block, w->size) || skip_torn_fragment(w, 0);
        return torn ? OK : walk_corrupt(w, 0, "data follows a zeroed part");
    }
    while (w->size - at >= HEADER_SIZE) {
        const uint8_t *p = w->block + at;
        size_t left = w->size - at - HEADER_SIZE;
        size_t size = enc_get_u16(p + 4);
        uint8_t type = p[6];
        w->at = at;
        const bool sound = fragment_sound(p, left);
        if (!sound && (all_zero(p, w->size - at) || torn_by_zeros(w, at))) {
            w->zeros = true;
            w->torn = true;
            w->ended = type == RECORD_FULL || type == RECORD_LAST;
            return OK;
        }
        if (!sound && has_hole(w, at) && skip_torn_fragment(w, at)) {
            w->zeros = true;
            w->torn = true;
            return OK;
        }
        if (type == RECORD_ZERO && size == 0) {
            return walk_corrupt(w, at, "a record was zeroed");
        }
        if (size > left) {
            if (!last || !may_be_begun(p, at) || complete_but_for_size(p, left)) {
                return walk_corrupt(w, at, "the size of a record is wrong");
            }
            w->torn = true;
            return OK;
        }
        if (!sound) {
            return walk_corrupt(w, at, "a record has a wrong checksum");
        }
        int rc = walk_record(w, at, type, bytes_of(p + HEADER_SIZE, size));
        if (rc != OK) {
            return rc;
        }
        at += HEADER_SIZE + size;
    }
    if (last && at < w->size) {
        w->torn = true; /* Not even a header. */
    }
    return OK;
}

/* Behind damage: the next place where a sound record begins, or the end of the block. */
static size_t walk_find(struct walk *w, size_t at)
{
    if (w->lost) {
        at = next_record(w, at);
        w->lost = at == w->size;
    }
    return at;
}

/* Returns whether a salvage steps over this error. The next record may then begin anywhere. */
static bool walk_salvaged(struct walk *w, int rc)
{
    if (!store_salvaged(&w->version->visitor.salvage, rc, w->error)) {
        return false;
    }
    w->lost = true;
    w->zeros = w->ended = w->torn = w->in_record = false;
    buf_clear(&w->record);
    if (w->batches != NULL) {
        *w->batches = (struct batches) {.skipped = true, .number = w->batches->number};
    }
    return true;
}

/* Fills the block from w->size on, as far as the file goes. Returns 0, or the errno of a read. */
static int walk_read(struct walk *w, int fd)
{
    for (ssize_t n = 1; n > 0 && w->size < BLOCK_SIZE; w->size += (size_t) n) {
        n = durable_read(fd, w->block + w->size, BLOCK_SIZE - w->size, w->offset + w->size);
        if (n < 0) {
            return errno;
        }
    }
    return 0;
}

/* Reads and walks the block. A salvage gets the records on both sides of an unreadable part. */
static int walk_block(struct walk *w, int fd)
{
    for (w->size = 0;; w->size += DURABLE_BLOCK_SIZE - (w->size % DURABLE_BLOCK_SIZE)) {
        struct stat st;
        const size_t from = w->size;
        const int number = walk_read(w, fd);
        int rc = w->size == from ? OK : walk_records(w, walk_find(w, from));
        while (walk_salvaged(w, rc)) {
            rc = walk_records(w, walk_find(w, w->at + 1));
        }
        if (rc != OK || number == 0) {
            return rc;
        }
        if (number != EIO || fstat(fd, &st) != 0) {
            return STORE_FAIL_ERRNO(w->error, ERR_IO, number, "cannot read %s: %s", w->file,
                                    strerror(number));
        }
        if (w->offset + w->size >= (uint64_t) st.st_size) {
            return OK;
        }
        if (!walk_salvaged(w, walk_corrupt(w, w->size, strerror(EIO)))) {
            store_advise(w->error, EIO, REMEDY);
            return ERR_CORRUPT;
        }
    }
}

/* Notes in the version how the file ends. */
static void walk_finish(const struct walk *w)
{
    struct leveldb_version *v = w->version;
    if (w->batches == NULL) {
        v->zeroed = w->zeros;
        return;
    }
    if (w->torn || w->in_record) {
        (void) snprintf(w->batches->torn, PATH_SIZE, "%s", w->file); /* it fits */
    }
    if (w->zeros) {
        ARRAY_GROW(v->zeroed_logs, v->zeroed_logs_count, v->zeroed_logs_capacity);
        v->zeroed_logs[v->zeroed_logs_count++] =
            (struct leveldb_zeroed_log){.number = w->batches->number, .size = w->whole};
    }
}

/* Walks a file to its end. */
static int walk_file(const char *file, struct leveldb_version *version, struct batches *batches,
                     struct error *error)
{
    struct walk *w = xcalloc(1, sizeof *w);
    w->file = file;
    w->error = error;
    w->version = version;
    w->batches = batches;
    buf_init(&w->record, batches == NULL ? EDIT_SIZE_MAX : SIZE_MAX / 2);
    int rc = OK;
    int fd = open(file, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        rc = errno == ENOENT ? ERR_CORRUPT : ERR_IO;
        error_add(error, rc, "cannot read %s%s: %s", file,
                  batches == NULL ? ", which CURRENT names" : "", strerror(errno));
        store_advise(error, errno, store_remedy(rc));
        goto out;
    }
    for (;;) {
        rc = walk_block(w, fd);
        if (rc != OK || w->size < BLOCK_SIZE) {
            break;
        }
        w->offset += BLOCK_SIZE;
    }
    walk_finish(w);
out:
    if (fd >= 0) {
        close(fd);
    }
    buf_release(&w->record);
    free(w);
    return rc;
}

/* The path of a file in the directory; the directory's own path is known to fit. */
static void file_path(char ret_file[PATH_SIZE], const char *path, const char *name)
{
    int length = snprintf(ret_file, PATH_SIZE, "%s/%s", path, name);
    ASSERT(length >= 0);
}

void leveldb_path(char ret_file[PATH_SIZE], const char *path, uint64_t number, const char *suffix)
{
    char name[NAME_SIZE];
    (void) snprintf(name, sizeof name, "%06" PRIu64 ".%s", number, suffix); /* it fits */
    file_path(ret_file, path, name);
}

/* The file that CURRENT names: "MANIFEST-" and digits and a newline. */
int leveldb_read_current(const char *path, char ret_file[PATH_SIZE], struct error *error)
{
    char file[PATH_SIZE];
    file_path(file, path, "CURRENT");
    char text[NAME_SIZE] = "";
    const int fd = open(file, O_RDONLY | O_CLOEXEC);
    if (fd < 0 && errno != ENOENT) { /* a lack of descriptors or of rights is no damage */
        return STORE_FAIL_ERRNO(error, ERR_IO, errno, "cannot read %s: %s", file, strerror(errno));
    }
    size_t size = 0;
    if (fd >= 0) {
        const ssize_t got = durable_read(fd, text, sizeof text - 1, 0);
        const int number = errno;
        close(fd);
        if (got < 0) {
            return STORE_FAIL_ERRNO(error, store_err_of_read(number), number, "cannot read %s: %s",
                                    file, strerror(number));
        }
        size = (size_t) got;
    }
    size_t prefix = strlen("MANIFEST-");
    size_t digits = size > prefix ? strspn(text + prefix, "0123456789") : 0;
    if (digits == 0 || strncmp(text, "MANIFEST-", prefix) != 0 || prefix + digits + 1 != size ||
        text[size - 1] != '\n') {
        return STORE_FAIL(error, ERR_CORRUPT, "%s is damaged: it does not name a MANIFEST", file);
    }
    text[size - 1] = '\0';
    file_path(ret_file, path, text);
    return OK;
}

/* "000123.log" gives 123; false for other names. */
static bool log_file_number(const char *name, uint64_t *ret_number)
{
    size_t digits = strspn(name, "0123456789");
    if (digits == 0 || digits > 19 || strcmp(name + digits, ".log") != 0) {
        return false;
    }
    *ret_number = strtoull(name, NULL, 10);
    return true;
}

static int compare_numbers(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *) a;
    uint64_t y = *(const uint64_t *) b;
    return x < y ? -1 : x > y;
}

/* The numbers of the live write-ahead files in the directory, ascending. */
static int list_logs(const char *path, const struct leveldb_version *v, uint64_t *ret_numbers,
                     size_t *ret_count, struct error *error)
{
    DIR *dir = opendir(path);
    if (dir == NULL) {
        return STORE_FAIL_ERRNO(error, ERR_IO, errno, "cannot list %s: %s", path, strerror(errno));
    }
    size_t count = 0;
    const struct dirent *entry = NULL;
    for (errno = 0; (entry = readdir(dir)) != NULL && count < FILES_MAX; errno = 0) {
        uint64_t number = 0;
        if (log_file_number(entry->d_name, &number) &&
            (number >= v->log_number || number == v->prev_log_number)) {
            ret_numbers[count] = number;
            count++;
        }
    }
    const int number = entry == NULL ? errno : 0;
    closedir(dir);
    if (number != 0) {
        return STORE_FAIL_ERRNO(error, ERR_IO, number, "cannot list %s: %s", path,
                                strerror(number));
    }
    qsort(ret_numbers, count, sizeof ret_numbers[0], compare_numbers);
    *ret_count = count;
    return OK;
}

static int misfit(const char *file, const char *flaw, const struct leveldb_version *v,
                  struct error *error)
{
    return STORE_FAIL(error, ERR_CORRUPT, "%s %s, so it does not match %s", file, flaw, v->file);
}

static bool logs_are_empty(const char *path, const uint64_t *numbers, size_t count)
{
    char file[PATH_SIZE];
    struct stat st;
    for (size_t i = 0; i < count; i++) {
        leveldb_path(file, path, numbers[i], "log");
        if (stat(file, &st) != 0 || st.st_size > 0) {
            return false;
        }
    }
    return true;
}

int leveldb_logs_read(const char *path, struct leveldb_version *v, struct error *error)
{
    char file[PATH_SIZE];
    struct batches batches = {0};
    uint64_t *numbers = xcalloc(FILES_MAX, sizeof numbers[0]);
    size_t count = 0;
    int rc = list_logs(path, v, numbers, &count, error);
    const bool excused = v->visitor.salvage.lost_end && logs_are_empty(path, numbers, count);
    if (rc == OK && !excused && (count == 0 || numbers[0] > v->log_number)) {
        leveldb_path(file, path, v->log_number, "log");
        rc = misfit(file, "is missing", v, error);
        batches.skipped = store_salvaged(&v->visitor.salvage, rc, error);
        rc = batches.skipped ? OK : rc;
    }
    for (size_t i = 0; rc == OK && i < count; i++) {
        leveldb_path(file, path, numbers[i], "log");
        batches.number = numbers[i];
        rc = walk_file(file, v, &batches, error);
    }
    free(numbers);
    return rc;
}

static int check_tables(const char *path, const struct leveldb_version *v, struct error *error)
{
    char file[PATH_SIZE];
    uint64_t number;
    void *table;
    for (size_t cursor = 0; map_next(&v->tables, &cursor, &number, &table);) {
        leveldb_path(file, path, number, "ldb");
        const char *flaw = leveldb_table_flaw(file, table);
        int rc = flaw == NULL ? OK : misfit(file, flaw, v, error);
        if (rc != OK && !store_salvaged(&v->visitor.salvage, rc, error)) {
            return rc;
        }
    }
    return OK;
}

int leveldb_version_read(const char *path, const struct leveldb_visitor *visitor,
                         struct leveldb_version *v, struct error *error)
{
    *v = (struct leveldb_version){.known = true};
    v->visitor = visitor == NULL ? v->visitor : *visitor;
    map_init(&v->tables, SIZE_MAX / 64);
    if (strlen(path) + NAME_SIZE >= PATH_SIZE) {
        return FAIL(error, ERR_IO, "the path %.64s... is too long", path);
    }
    int rc = leveldb_read_current(path, v->file, error);
    rc = rc == OK ? walk_file(v->file, v, NULL, error) : rc;
    if (rc == OK && v->known && v->log_number == 0) {
        return STORE_FAIL(error, ERR_CORRUPT,
                          "%s is damaged at offset %" PRIu64 ": it ends too early", v->file,
                          v->size);
    }
    return rc;
}

void leveldb_version_release(struct leveldb_version *v)
{
    void *table;
    for (size_t cursor = 0; map_next(&v->tables, &cursor, NULL, &table);) {
        free(table);
    }
    map_release(&v->tables);
    free(v->zeroed_logs);
    v->zeroed_logs = NULL;
}

static int check_files(const char *path, struct leveldb_version *v, struct error *error)
{
    int rc = leveldb_logs_read(path, v, error);
    return rc == OK ? check_tables(path, v, error) : rc;
}

int leveldb_look(const char *path, const struct leveldb_visitor *visitor, struct leveldb_version *v,
                 bool *ret_cut, struct error *error)
{
    struct error first = {0};
    struct error second = {0};
    error = error != NULL ? error : &first;
    *ret_cut = false;
    const int rc = leveldb_version_read(path, visitor, v, error);
    if (rc == OK) {
        return v->known ? check_files(path, v, error) : OK;
    }
    if (rc != ERR_CORRUPT || error->number != 0 || !v->known || v->log_number == 0) {
        return rc;
    }
    /* If the tables of that version and all batches since are there, no row is missing. */
    const int files_rc = check_files(path, v, &second);
    if (files_rc != OK && second.number == 0) {
        return rc;
    }
    *ret_cut = files_rc == OK;
    *error = second;
    return files_rc;
}

/* It needs no sync: until LevelDB has recovered, the next start would cut the file again. */
static int cut_file(const char *file, uint64_t size, struct error *error)
{
    if (truncate(file, (off_t) size) != 0) {
        return STORE_FAIL_ERRNO(error, ERR_IO, errno, "cannot truncate the torn end of %s: %s",
                                file, strerror(errno));
    }
    return OK;
}

/* Each open that fails leaves an empty write-ahead file, and the next one numbers its files after
 * that. Without those, restarts on a bad disk reuse the same names, and nothing piles up. */
static void delete_unused_logs(const char *path, const struct leveldb_version *v)
{
    char file[PATH_SIZE];
    uint64_t *numbers = xcalloc(FILES_MAX, sizeof numbers[0]);
    size_t count = 0;
    ERR_IGNORE(list_logs(path, v, numbers, &count, NULL)); /* Then they stay. */
    while (count > 0 && numbers[count - 1] > v->log_number &&
           logs_are_empty(path, &numbers[count - 1], 1)) {
        leveldb_path(file, path, numbers[--count], "log");
        (void) unlink(file); /* The next open tries again. */
    }
    free(numbers);
}

int leveldb_check(const char *path, bool holes_are_torn, struct error *error)
{
    const struct leveldb_visitor visitor = {.holes_are_torn = holes_are_torn};
    struct leveldb_version v;
    bool cut = false;
    int rc = leveldb_look(path, &visitor, &v, &cut, error);
    if (rc == OK && (cut || v.zeroed)) {
        rc = cut_file(v.file, v.size, error);
    }
    for (uint32_t i = 0; rc == OK && i < v.zeroed_logs_count; i++) {
        char file[PATH_SIZE];
        leveldb_path(file, path, v.zeroed_logs[i].number, "log");
        rc = cut_file(file, v.zeroed_logs[i].size, error);
    }
    if (rc == OK && v.known) {
        delete_unused_logs(path, &v);
    }
    leveldb_version_release(&v);
    return rc;
}

static int compare_tables(const void *a, const void *b)
{
    const struct leveldb_table *x = a;
    const struct leveldb_table *y = b;
    int order = compare_numbers(&x->level, &y->level);
    return order != 0 ? order : leveldb_key_compare(x->first, y->first);
}

struct leveldb_table *leveldb_version_tables_new(const struct leveldb_version *v)
{
    struct leveldb_table *tables = xcalloc(map_size(&v->tables) + 1, sizeof *tables);
    size_t count = 0;
    void *table;
    for (size_t cursor = 0; map_next(&v->tables, &cursor, NULL, &table);) {
        tables[count++] = *(const struct leveldb_table *) table;
    }
    qsort(tables, count, sizeof *tables, compare_tables);
    return tables;
}

bool leveldb_find_damage(const char *path, struct error *error)
{
    char file[PATH_SIZE];
    struct leveldb_version v;
    uint64_t number;
    /* After any other error, fewer tables are looked at. */
    bool found = leveldb_version_read(path, NULL, &v, error) == ERR_CORRUPT && error->number == EIO;
    for (size_t cursor = 0; !found && map_next(&v.tables, &cursor, &number, NULL);) {
        error_clear(error);
        leveldb_path(file, path, number, "ldb");
        found = leveldb_table_verify(file, error) == ERR_CORRUPT;
    }
    leveldb_version_release(&v);
    return found;
}

/* ---- scrubbing ---- */

/* LevelDB reads these files only when it opens, so nobody misses them in the cache. */
static int visit_uncache(int dir, const char *name, void *bytes)
{
    struct stat st;
    bool read = strstr(name, ".log") != NULL || strstr(name, "MANIFEST") != NULL ||
                strcmp(name, "CURRENT") == 0;
    int fd = read ? openat(dir, name, O_RDONLY | O_CLOEXEC) : -1;
    if (fd >= 0) {
        *(uint64_t *) bytes += fstat(fd, &st) == 0 ? (uint64_t) st.st_size : 0;
        (void) posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED); /* it fails only without a cache */
        close(fd);
    }
    return 0;
}

/* Checks all but the blocks of the tables, and lists those. */
static int scrub_begin(const struct store_dir *dir, struct leveldb_scrub *pass, uint64_t *bytes,
                       struct error *error)
{
    struct leveldb_version v;
    ERR_IGNORE(store_dir_visit(dir, visit_uncache, bytes)); /* then the cache is read */
    int rc = leveldb_version_read(store_dir_path(dir), NULL, &v, error);
    if (rc == OK && v.known) {
        rc = leveldb_logs_read(store_dir_path(dir), &v, error);
        if (rc == ERR_CORRUPT) {
            error->code = STORE_WRITE_AHEAD_DAMAGED;
        }
    }
    if (rc == ERR_IO) { /* a lack of descriptors or of rights is no damage */
        rc = store_err_of_read(error->number);
    }
    if (rc == OK) {
        pass->tables = xcalloc(map_size(&v.tables) + 1, sizeof pass->tables[0]);
        for (size_t cursor = 0; map_next(&v.tables, &cursor, &pass->tables[pass->count], NULL);) {
            pass->count++;
        }
    }
    leveldb_version_release(&v);
    return rc;
}

/* A table never changes, but a compaction may have replaced it since the pass began. */
static int scrub_table(const char *path, uint64_t number, uint64_t *bytes, struct error *error)
{
    char file[PATH_SIZE];
    struct stat st;
    struct leveldb_version v;
    struct error flaw = {0};
    leveldb_path(file, path, number, "ldb");
    *bytes += stat(file, &st) == 0 ? (uint64_t) st.st_size : 0;
    const int table_rc = leveldb_table_verify(file, &flaw);
    if (table_rc == OK) {
        return OK;
    }
    int rc = leveldb_version_read(path, NULL, &v, error);
    const bool live = rc == OK && map_get(&v.tables, number) != NULL;
    if (live && table_rc == ERR_NOT_FOUND) {
        rc = misfit(file, "is missing", &v, error);
    } else if (live) {
        *error = flaw;
        rc = table_rc;
    }
    leveldb_version_release(&v);
    return rc;
}

/* Files come, grow and go meanwhile. What that makes a reader see names a file or an offset that
 * has just changed, so it is not the same three times. */
int leveldb_scrub(const struct store_dir *dir, struct leveldb_scrub *pass, uint64_t *bytes,
                  struct error *error)
{
    enum { SAME = 3, TRIES = 8 };
    uint32_t said = 0;
    uint32_t same = 0;
    bool begins = pass->count == 0;
    int rc = ERR_IO;
    for (uint32_t i = 0; i < TRIES && rc != OK && same < SAME; i++) {
        error_clear(error);
        rc = begins ? scrub_begin(dir, pass, bytes, error)
                    : scrub_table(store_dir_path(dir), pass->tables[pass->count - 1], bytes, error);
        uint32_t crc = crc32c_bytes(0, bytes_str(error->cause));
        same = crc == said ? same + 1 : 1;
        said = crc;
    }
    pass->count -= begins ? 0 : 1;
    if (rc == OK && pass->count > 0) {
        return ERR_AGAIN;
    }
    free(pass->tables);
    *pass = (struct leveldb_scrub){0};
    return rc != OK && same < SAME ? ERR_IO : rc;
}

/* ---- creating ---- */

static bool write_file(int dir, const char *name, struct bytes content)
{
    int fd = openat(dir, name, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
    if (fd < 0) {
        return false;
    }
    errno = ENOSPC; /* for a short write */
    bool done = write(fd, content.data, content.size) == (ssize_t) content.size;
    return close(fd) == 0 && done;
}

bool leveldb_found(int dir)
{
    uint8_t record[HEADER_SIZE + 5 + ENC_VARINT_MAX] = {
        [6] = RECORD_FULL, EDIT_LOG_NUMBER, 0, EDIT_NEXT_FILE, 2, EDIT_LAST_SEQUENCE};
    uint64_t random = 0;
    if (getrandom(&random, sizeof random, 0) != sizeof random) {
        return false;
    }
    const uint64_t quarter = UINT64_C(1) << (SEQUENCE_BITS - 2); /* the upper half is for writes */
    size_t size = 5 + enc_put_varint(record + HEADER_SIZE + 5, quarter + random % quarter);
    record[4] = (uint8_t) size;
    enc_put_u32(record, leveldb_crc_mask(crc32c(0, record + 6, 1 + size)));
    return write_file(dir, "MANIFEST-000001", bytes_of(record, HEADER_SIZE + size)) &&
           write_file(dir, "CURRENT", bytes_str("MANIFEST-000001\n"));
}
