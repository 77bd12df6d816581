/*
 * test_store.h - a store under test, of any kind, and rows with numbers to put into it.
 *
 * Row n has the key n, big-endian, and a value that is made from n and its size. So what a store
 * holds can be judged: the rows 0, 1, 2 ... without a gap, or not.
 */
#ifndef SYNOD_TESTS_SUPPORT_TEST_STORE_H
#define SYNOD_TESTS_SUPPORT_TEST_STORE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/error.h"
#include "kv/disk/store.h"
#include "lab/sim/disk.h"
#include "tests/support/tempdir.h"

enum {
    TEST_ROW_SIZE = 100,     /* of the value of a row */
    TEST_STORE_BUFFER = 2000 /* some twenty rows of that size */
};

struct test_store {
    const struct store_ops *ops;
    char dir[TEMPDIR_PATH_MAX]; /* removed at the end */
    char own_path[TEMPDIR_PATH_MAX];
    const char *path;      /* of the store; may be changed while it is closed */
    uint8_t series;        /* as in store_options */
    bool value_files;      /* Large values of the series go into value files. */
    struct sim_disk *disk; /* what a simulated store is on */
    struct store *store;   /* NULL: closed */
    struct error error;    /* of the last open */
    struct buf value;      /* of the last test_store_get */
};

/* A store_options.head_size that gives every value a head of 8 bytes. */
size_t test_store_head_size(struct bytes value);

/* Returns the i-th store of the table that keeps its rows, or NULL after the last. */
const struct store_ops *test_store_persistent(uint32_t i);

/* Makes a place for a store, and no store yet. */
struct test_store *test_store_new(const struct store_ops *ops);
void test_store_free(struct test_store *t);

/* A new store on a model disk, open. */
struct test_store *test_store_simulated(uint64_t seed, uint64_t buffer_bytes);

/* Closes what is open and opens the store at `path`; test_store_open must succeed. */
MUST_USE int test_store_try_open(struct test_store *t, bool create);
void test_store_open(struct test_store *t, bool create);
void test_store_close(struct test_store *t);

/* Whether the last open failed with a line that has this text in it. */
bool test_store_says(const struct test_store *t, const char *text);

/* Puts row n with a value of `size` bytes; test_store_fill puts `count` rows from `first` on, of
 * TEST_ROW_SIZE and synced, and must succeed. */
MUST_USE int test_store_put(struct test_store *t, uint32_t n, size_t size, bool sync);
void test_store_fill(struct test_store *t, uint32_t first, uint32_t count);
MUST_USE int test_store_get(struct test_store *t, uint32_t n);

/* Opens the store and reads all: how many rows there are if they are those from 0 on; -1 when there
 * is a gap or a wrong value; or the error. */
int test_store_rows(struct test_store *t);

#endif
