/*
 * fuzz_value_files.c - a store whose value files, and the rows that point into them, are damaged.
 *
 * The input is a program of four bytes a step. Each step damages one value's entry, its reference,
 * or its file's row. Rows get a checksum that fits. The store must report damage or return the
 * right value, also after a garbage collection.
 *
 * run-tests: 1000 inputs
 */
#include "tests/fuzz/fuzz.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/disk/values/store_values.h"
#include "kv/disk/values/value_rows.h"
#include "tests/support/tempdir.h"

enum { SERIES = 1, FILES = 2, KEYS = 6, HEAD_SIZE = 8, VALUE_SIZE = 2500, STEPS_MAX = 8 };
enum damage { FLIP, CUT, FILE_SIZE, OFFSET, SIZE, OTHER_FILE, DELETE, DAMAGES };

#define KEY(n) bytes_of((const uint8_t[]) {SERIES, (uint8_t) (n)}, 2)

struct fixture {
    char dir[TEMPDIR_PATH_MAX];
    uint8_t values[KEYS][VALUE_SIZE];
    struct value_address addresses[KEYS];
    bool deleted[KEYS];
    bool damaged;
    struct value_file files[FILES]; /* Key n is in file n % FILES. */
};

static size_t head_size(struct bytes value)
{
    return u64_min(value.size, HEAD_SIZE);
}

static void write_files(struct fixture *f)
{
    struct value_writer w = {0};
    ASSERT(store_dir_create(f->dir, &w.dir, NULL) == OK);
    ASSERT(store_dir_commit(w.dir, NULL) == OK);
    for (size_t i = 0; i < FILES; i++) {
        ASSERT(value_writer_create(&w, NULL) == OK);
        for (size_t n = i; n < KEYS; n += FILES) {
            memset(f->values[n], (int) n + 1, VALUE_SIZE);
            const struct bytes value = bytes_of(f->values[n], VALUE_SIZE);
            ASSERT(value_writer_append(&w, KEY(n), value, &f->addresses[n], NULL) == OK);
        }
        ASSERT(value_writer_sync(&w, NULL) == OK);
        f->files[i] = w.file;
        value_writer_seal(&w);
    }
    value_writer_release(&w);
    store_dir_close(w.dir);
}

static void damage(struct fixture *f, struct fuzz_input *in)
{
    const enum damage kind = (enum damage)(fuzz_next(in) % DAMAGES);
    const size_t n = fuzz_next(in) % KEYS;
    const uint8_t place = fuzz_next(in) % 64;
    const uint8_t bits = fuzz_next(in);
    const uint64_t mask = (uint64_t) bits << place;
    struct value_address *address = &f->addresses[n];
    struct value_file *file = &f->files[n % FILES];
    const uint64_t offset = address->offset - VALUE_FILE_HEADER_SIZE + place;
    char path[TEMPDIR_PATH_MAX + 32];
    (void) snprintf(path, sizeof path, "%s/%016" PRIx64 ".val", f->dir, file->id);
    if (kind == FLIP && offset < file_size(path)) {
        file_flip(path, offset, bits);
    } else if (kind == CUT && offset < file_size(path)) {
        file_cut(path, offset);
    } else if (kind == FILE_SIZE) {
        file->size ^= mask;
    } else if (kind == OFFSET) {
        address->offset ^= mask;
    } else if (kind == SIZE) {
        address->size ^= (uint32_t) mask;
    } else if (kind == OTHER_FILE) {
        address->file = f->files[place % FILES].id + (bits % 2);
    }
    f->deleted[n] |= kind == DELETE;
    f->damaged |= kind != DELETE;
}

static struct store *rows_new(const struct fixture *f)
{
    struct store *rows = NULL;
    struct store_batch *batch = store_batch_new();
    for (size_t i = 0; i < FILES; i++) {
        value_row_put_file(batch, f->files[i]);
    }
    for (size_t n = 0; n < KEYS; n++) {
        const struct bytes head = bytes_of(f->values[n], HEAD_SIZE);
        if (!f->deleted[n]) {
            value_row_put_reference(batch, KEY(n),
                                    (struct value_reference) {f->addresses[n], head});
        }
    }
    const struct store_options options = {.create = true, .initial = batch};
    ASSERT(store_open(store_by_name("memory"), f->dir, &options, &rows, NULL) == OK);
    store_batch_free(batch);
    return rows;
}

static bool passes(const struct fixture *f, int rc)
{
    ASSERT(rc == OK || (rc == ERR_CORRUPT && f->damaged));
    return rc == OK;
}

/* Returns a bit for each key that can be read. */
static uint32_t read_keys(const struct fixture *f, struct store *s)
{
    uint32_t readable = 0;
    struct buf value;
    buf_init(&value, SIZE_MAX);
    for (size_t n = 0; n < KEYS; n++) {
        const int rc = store_get(s, KEY(n), &value);
        ASSERT((rc == ERR_NOT_FOUND) == f->deleted[n]);
        if (!f->deleted[n] && passes(f, rc)) {
            ASSERT(bytes_equal(buf_bytes(&value), bytes_of(f->values[n], VALUE_SIZE)));
            readable |= 1U << n;
        }
    }
    buf_release(&value);
    return readable;
}

static void scrub_and_collect(const struct fixture *f, struct store *s)
{
    struct error error = {0};
    struct store_place place = {0};
    uint64_t bytes = 0;
    int scrubbed = ERR_AGAIN;
    int collected = ERR_AGAIN;
    while (scrubbed == ERR_AGAIN) {
        scrubbed = store_scrub(s, &bytes, &error);
    }
    store_separate(s, true);
    while (collected == ERR_AGAIN) {
        collected = store_defragment(s, &place, sizeof f->values);
    }
    ERR_IGNORE(passes(f, scrubbed));
    ERR_IGNORE(passes(f, collected));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct store_options options = {.series = SERIES, .head_size = head_size};
    struct fuzz_input in = {data, size};
    struct fixture f = {0};
    struct store *s = NULL;
    tempdir_make_in_memory(f.dir);
    write_files(&f);
    for (size_t i = 0; i < STEPS_MAX && in.left > 0; i++) {
        damage(&f, &in);
    }
    if (passes(&f, store_values_open_take(rows_new(&f), f.dir, &options, &s, NULL))) {
        const uint32_t readable = read_keys(&f, s);
        scrub_and_collect(&f, s);
        ASSERT(read_keys(&f, s) == readable);
    }
    store_close(s);
    tempdir_remove(f.dir);
    return 0;
}
