/*
 * test_store.c - a store under test, of any kind, and rows with numbers to put into it.
 */

#include "tests/support/test_store.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/mem.h"

static struct test_store *new_place(const struct store_ops *ops,
                                    const struct sim_disk_options *options)
{
    struct test_store *t = xcalloc(1, sizeof *t);
    t->ops = ops;
    t->disk = sim_disk_new(options);
    t->path = "node/state";
    if (ops != &sim_store_ops) {
        tempdir_make(t->dir);
        (void) snprintf(t->own_path, sizeof t->own_path, "%.400s/store", t->dir);
        t->path = t->own_path;
    }
    buf_init(&t->value, SIZE_MAX / 2);
    return t;
}

size_t test_store_head_size(struct bytes value)
{
    return u64_min(value.size, 8);
}

const struct store_ops *test_store_persistent(uint32_t i)
{
    for (uint32_t k = 0; store_at(k) != NULL; k++) {
        if (store_persists(store_at(k)) && i-- == 0) {
            return store_at(k);
        }
    }
    return NULL;
}

struct test_store *test_store_new(const struct store_ops *ops)
{
    return new_place(ops, &(struct sim_disk_options){.seed = 1, .buffer_bytes = 4096});
}

struct test_store *test_store_simulated(uint64_t seed, uint64_t buffer_bytes)
{
    const struct sim_disk_options options = {.seed = seed, .buffer_bytes = buffer_bytes};
    struct test_store *t = new_place(&sim_store_ops, &options);
    test_store_open(t, true);
    return t;
}

void test_store_free(struct test_store *t)
{
    test_store_close(t);
    sim_disk_free(t->disk);
    buf_release(&t->value);
    if (t->dir[0] != '\0') {
        tempdir_remove(t->dir);
    }
    free(t);
}

int test_store_try_open(struct test_store *t, bool create)
{
    const struct store_options options = {
        .write_buffer_size = 1 << 20,
        .series = t->series,
        .head_size = t->value_files ? test_store_head_size : NULL,
        .create = create,
        .device = t->disk,
    };
    test_store_close(t);
    error_clear(&t->error);
    int rc = store_open(t->ops, t->path, &options, &t->store, &t->error);
    if (rc == OK) {
        store_separate(t->store, true);
    }
    return rc;
}

void test_store_open(struct test_store *t, bool create)
{
    int rc = test_store_try_open(t, create);
    ASSERT(rc == OK);
}

void test_store_close(struct test_store *t)
{
    store_close(t->store);
    t->store = NULL;
}

bool test_store_says(const struct test_store *t, const char *text)
{
    return strstr(error_line(&t->error).text, text) != NULL;
}

static uint8_t row_byte(uint32_t n, size_t at)
{
    return (uint8_t) (n * 13 + at);
}

int test_store_put(struct test_store *t, uint32_t n, size_t size, bool sync)
{
    uint8_t key[4];
    uint8_t *value = xmalloc(size);
    struct store_batch *batch = store_batch_new();
    enc_put_be32(key, n);
    for (size_t i = 0; i < size; i++) {
        value[i] = row_byte(n, i);
    }
    store_batch_put(batch, bytes_of(key, sizeof key), bytes_of(value, size));
    int rc = store_write(t->store, batch, sync);
    store_batch_free(batch);
    free(value);
    return rc;
}

void test_store_fill(struct test_store *t, uint32_t first, uint32_t count)
{
    for (uint32_t n = first; n < first + count; n++) {
        int rc = test_store_put(t, n, TEST_ROW_SIZE, true);
        ASSERT(rc == OK);
    }
}

int test_store_get(struct test_store *t, uint32_t n)
{
    uint8_t key[4];
    enc_put_be32(key, n);
    return store_get(t->store, bytes_of(key, sizeof key), &t->value);
}

int test_store_rows(struct test_store *t)
{
    struct store_iter *it = NULL;
    uint32_t count = 0;
    bool right = true;
    int rc = test_store_try_open(t, false);
    if (rc != OK) {
        return rc;
    }
    rc = store_iter_new(t->store, &it);
    ASSERT(rc == OK);
    for (store_iter_seek(it, bytes_str("")); store_iter_valid(it); store_iter_next(it), count++) {
        struct bytes key = store_iter_key(it);
        struct bytes value = store_iter_value(it);
        right = right && key.size == 4 && enc_get_be32(key.data) == count;
        for (size_t i = 0; i < value.size && right; i++) {
            right = value.data[i] == row_byte(count, i);
        }
    }
    rc = store_iter_error(it);
    store_iter_free(it);
    return rc != OK ? rc : right ? (int) count : -1;
}
