/*
 * record_file.c - see record_file.h. The file is a sequence of struct record_head, each followed by
 * its row. Only this process ever reads it.
 */
#include "tools/offline/archive/record_file.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "kv/datadir/node_dir.h"
#include "kv/state/rows.h"

enum { PLACE_BYTES = 16 << 10 };

struct record_head {
    struct revision revision;
    uint64_t size;
};

struct place {
    struct revision revision;
    uint64_t offset;
};

struct record_file {
    const char *dir;
    FILE *stream;
    uint64_t size;
    bool at_end; /* the stream may be written without a seek */
    struct place *places;
    uint32_t places_count;
    uint32_t places_capacity;
    struct revision *deleted;
    uint32_t deleted_count;
    uint32_t deleted_capacity;
};

static int failed(const char *dir, struct error *error)
{
    return FAIL_ADVISE(error, errno == ENOSPC || errno == EDQUOT ? ERR_NO_SPACE : ERR_IO,
                       CAUSE("cannot use a temporary file in %s: %s", dir, strerror(errno)),
                       ADVICE("set TMPDIR to a directory with more free space"));
}

int temporary_file_new(const char *dir, FILE **ret_stream, struct error *error)
{
    struct node_path path = node_dir_path(dir, "synod-XXXXXX");
    const int fd = mkstemp(path.text);
    FILE *stream = fd >= 0 && unlink(path.text) == 0 ? fdopen(fd, "w+") : NULL;
    if (stream == NULL) {
        int err = failed(dir, error);
        (void) close(fd); /* if it is open */
        return err;
    }
    *ret_stream = stream;
    return OK;
}

int record_file_new(const char *dir, struct record_file **ret_file, struct error *error)
{
    FILE *stream = NULL;
    int err = temporary_file_new(dir, &stream, error);
    if (err != OK) {
        return err;
    }
    struct record_file *f = xmalloc(sizeof *f);
    *f = (struct record_file) {.dir = dir, .stream = stream, .at_end = true};
    *ret_file = f;
    return OK;
}

void record_file_free(struct record_file *f)
{
    if (f != NULL) {
        (void) fclose(f->stream); /* its contents are of no more use */
        free(f->places);
        free(f->deleted);
        free(f);
    }
}

static bool seek(struct record_file *f, uint64_t offset)
{
    f->at_end = false;
    return fseeko(f->stream, (off_t) offset, SEEK_SET) == 0;
}

int record_file_add(struct record_file *f, struct revision revision, struct bytes row,
                    struct error *error)
{
    const struct record_head head = {revision, row.size};
    if ((!f->at_end && !seek(f, f->size)) || fwrite(&head, sizeof head, 1, f->stream) != 1 ||
        fwrite(row.data, 1, row.size, f->stream) != row.size) {
        return failed(f->dir, error);
    }
    if (f->places_count == 0 || f->size - f->places[f->places_count - 1].offset >= PLACE_BYTES) {
        ARRAY_GROW(f->places, f->places_count, f->places_capacity);
        f->places[f->places_count++] = (struct place) {revision, f->size};
    }
    f->at_end = true;
    f->size += sizeof head + row.size;
    return OK;
}

void record_file_delete(struct record_file *f, struct revision revision)
{
    ARRAY_GROW(f->deleted, f->deleted_count, f->deleted_capacity);
    f->deleted[f->deleted_count++] = revision;
}

static bool read_bytes(struct record_file *f, void *to, size_t size)
{
    if (fread(to, 1, size, f->stream) == size) {
        return true;
    }
    errno = EIO; /* the file may also have ended early */
    return false;
}

/* Reads the record at the stream's position, which is *offset, and moves that on. NULL: see errno.
 */
static struct blob *read_next(struct record_file *f, uint64_t *offset,
                              struct revision *ret_revision)
{
    struct record_head head;
    if (!read_bytes(f, &head, sizeof head)) {
        return NULL;
    }
    struct blob *row = blob_new(u64_min(head.size, f->size));
    if (!read_bytes(f, row->data, row->size)) {
        blob_unref(row);
        return NULL;
    }
    *offset += sizeof head + head.size;
    *ret_revision = head.revision;
    return row;
}

int record_file_get(struct record_file *f, struct revision revision, struct blob **ret_row,
                    struct error *error)
{
    uint32_t after = 0;
    LOWER_BOUND(after, f->places_count, revision_compare(f->places[after].revision, revision) <= 0);
    const uint64_t end = after < f->places_count ? f->places[after].offset : f->size;
    uint64_t offset = after == 0 ? end : f->places[after - 1].offset;
    if (!seek(f, offset)) {
        return failed(f->dir, error);
    }
    struct blob *row = NULL;
    while (row == NULL && offset < end) {
        struct revision found;
        row = read_next(f, &offset, &found);
        if (row == NULL) {
            return failed(f->dir, error);
        }
        if (revision_compare(found, revision) != 0) {
            blob_unref(row);
            row = NULL;
        }
    }
    *ret_row = row;
    return OK;
}

static int compare_revisions(const void *a, const void *b)
{
    return revision_compare(*(const struct revision *) a, *(const struct revision *) b);
}

int record_file_rows(struct record_file *f, snapshot_row_fn *fn, void *ctx, struct error *error)
{
    if (f->deleted_count > 0) {
        qsort(f->deleted, f->deleted_count, sizeof *f->deleted, compare_revisions);
    }
    uint32_t next_deleted = 0;
    int err = seek(f, 0) ? OK : failed(f->dir, error);
    for (uint64_t offset = 0; err == OK && offset < f->size;) {
        struct revision revision;
        struct blob *row = read_next(f, &offset, &revision);
        if (row == NULL) {
            return failed(f->dir, error);
        }
        if (next_deleted < f->deleted_count &&
            revision_compare(f->deleted[next_deleted], revision) == 0) {
            next_deleted++;
        } else {
            uint8_t key[ROW_RECORD_KEY_SIZE];
            row_record_key(revision, key);
            err = fn(ctx, bytes_of(key, sizeof key), blob_bytes(row));
        }
        blob_unref(row);
    }
    return err;
}
