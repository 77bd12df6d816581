/*
 * test_store_series.c - what a series is for, and its files. The contract and the crash points of a
 * store run over it, too.
 */

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/enc.h"
#include "kv/disk/leveldb/leveldb_hooks.h"
#include "tests/support/test.h"
#include "tests/support/test_store.h"

enum { LETTER = 1, ROW = 20000 };

static struct test_store *t;

static int setup(void **state)
{
    (void) state;
    t = test_store_new(store_by_name("leveldb"));
    t->series = LETTER;
    return 0;
}

static int teardown(void **state)
{
    (void) state;
    test_store_free(t);
    return 0;
}

TEST_FIXTURE(setup, teardown)

static uint32_t row(uint32_t n)
{
    return LETTER << 24 | n;
}

/* Each batch has a row on either side of the series, as a flush has. */
static void write_rows(uint32_t first, uint32_t end, bool put)
{
    static const uint8_t value[ROW];
    struct store_batch *batch = store_batch_new();
    store_batch_put(batch, bytes_of("", 1), bytes_str("before"));
    for (uint32_t n = first; n < end; n++) {
        uint8_t key[4];
        enc_put_be32(key, row(n));
        if (put) {
            store_batch_lend(batch, bytes_of(key, sizeof key), bytes_of(value, sizeof value));
        } else {
            store_batch_delete(batch, bytes_of(key, sizeof key));
        }
    }
    store_batch_put(batch, bytes_str("z"), bytes_str("behind"));
    assert_ok(store_write(t->store, batch, true));
    store_batch_free(batch);
}

static const char *file(const char *name)
{
    static char path[2 * TEMPDIR_PATH_MAX];
    (void) snprintf(path, sizeof path, "%s/%s", t->path, name);
    return path;
}

static bool diary_says(const char *name, const char *words)
{
    char line[512];
    bool found = false;
    FILE *f = fopen(file(name), "r");
    while (fgets(line, sizeof line, f) != NULL) {
        found = found || strstr(line, words) != NULL;
    }
    (void) fclose(f);
    return found;
}

TEST(test_store_series_rows_in_order_are_never_rewritten)
{
    test_store_open(t, true);
    for (uint32_t n = 0; n < 800; n += 40) {
        write_rows(n, n + 40, true);
    }
    test_store_close(t);
    assert_true(diary_says("series/LOG", "Level-0 table"));
    assert_false(diary_says("series/LOG", "Compacting") || diary_says("LOG", "Compacting"));
}

static uint64_t bytes_written(void)
{
    char text[512] = "";
    FILE *f = fopen("/proc/self/io", "r");
    if (f == NULL) {
        skip();
    }
    assert_true(fread(text, 1, sizeof text - 1, f) > 0);
    (void) fclose(f);
    return strtoull(strstr(text, "wchar: ") + strlen("wchar: "), NULL, 10);
}

/* The hooks that these tests are about reach only LevelDB's archive. */
static void open_with_hooks(void)
{
    test_store_open(t, true);
    if (!leveldb_can_flush()) {
        skip();
    }
}

TEST(test_store_series_batch_that_fills_the_buffer_is_written_once)
{
    open_with_hooks();
    write_rows(0, 1, true);
    const uint64_t before = bytes_written();
    write_rows(1, 401, true);
    assert_in_range(bytes_written() - before, 400 * ROW, 420 * ROW);
    write_rows(401, 402, true);
    test_store_open(t, false);
    for (uint32_t n = 0; n < 402; n++) {
        assert_ok(test_store_get(t, row(n)));
    }
}

TEST(test_store_series_batch_of_half_a_buffer_is_written_once)
{
    open_with_hooks();
    const uint64_t before = bytes_written();
    write_rows(0, 30, true);
    assert_in_range(bytes_written() - before, 30 * ROW, 32 * ROW);
    assert_true(diary_says("series/LOG", "Level-0 table"));
    test_store_open(t, false);
    for (uint32_t n = 0; n < 30; n++) {
        assert_ok(test_store_get(t, row(n)));
    }
}

/* LevelDB goes on after it has failed to begin a new write-ahead file. */
TEST(test_store_series_batch_fails_if_its_table_cannot_be_begun)
{
    static const uint8_t value[60 * ROW];
    static const uint8_t key[] = {LETTER, 0, 0, 9};
    struct store_batch *batch = store_batch_new();
    store_batch_lend(batch, bytes_of(key, sizeof key), bytes_of(value, sizeof value));
    open_with_hooks();
    write_rows(0, 1, true);
    struct rlimit usual;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &usual), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit) {0, usual.rlim_max}), 0);
    const int rc = store_write(t->store, batch, true);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &usual), 0);
    store_batch_free(batch);
    assert_int_equal(rc, ERR_IO);
    assert_non_null(strstr(store_last_error(t->store), strerror(EMFILE)));
    test_store_open(t, false);
    assert_ok(test_store_get(t, row(0)));
    assert_int_equal(test_store_get(t, row(9)), ERR_NOT_FOUND);
}

TEST(test_store_series_large_rows_are_not_rewritten_for_deletes_among_them)
{
    open_with_hooks();
    write_rows(0, 240, true);
    struct store_batch *batch = store_batch_new();
    for (uint32_t n = 0; n < 240; n += 4) {
        uint8_t key[4];
        enc_put_be32(key, row(n));
        store_batch_delete(batch, bytes_of(key, sizeof key));
    }
    assert_ok(store_write(t->store, batch, true));
    store_batch_free(batch);
    for (uint32_t n = 0; n < 400; n++) { /* each of them searches the table of deletes first */
        assert_int_equal(test_store_get(t, row(n % 240)), n % 4 == 0 ? ERR_NOT_FOUND : OK);
    }
    write_rows(240, 300, true);
    write_rows(300, 360, true); /* LevelDB's thread has had its turn */
    test_store_close(t);
    assert_false(diary_says("series/LOG", "Compacting"));
}

TEST(test_store_series_of_an_old_database_goes_on_and_defragments_in_both)
{
    struct store_place place = {0};
    int rc;
    t->series = 0;
    test_store_open(t, true);
    write_rows(0, 30, true);
    t->series = LETTER;
    test_store_open(t, false);
    write_rows(30, 60, true);
    assert_true(store_disk_size(t->store) > 60 * ROW);
    write_rows(1, 59, false);
    test_store_open(t, false);
    while ((rc = store_defragment(t->store, &place, UINT64_MAX)) == ERR_AGAIN) {
    }
    assert_ok(rc);
    assert_in_range(store_disk_size(t->store), 2 * ROW, 4 * ROW);
    for (uint32_t n = 0; n < 60; n++) {
        assert_int_equal(test_store_get(t, row(n)), n == 0 || n == 59 ? OK : ERR_NOT_FOUND);
    }
    test_store_close(t);
    assert_ok(store_destroy(t->ops, t->path, NULL, NULL));
    assert_int_not_equal(access(t->path, F_OK), 0);
}

TEST(test_store_series_row_that_is_put_behind_its_delete_stays)
{
    static const uint8_t key[] = {LETTER, 0, 0, 7};
    struct store_batch *batch = store_batch_new();
    test_store_open(t, true);
    store_batch_delete(batch, bytes_of(key, sizeof key));
    store_batch_put(batch, bytes_of(key, sizeof key), bytes_str("new"));
    assert_ok(store_write(t->store, batch, true));
    store_batch_free(batch);
    test_store_open(t, false);
    assert_ok(test_store_get(t, row(7)));
}

TEST(test_store_series_that_is_lost_is_damage)
{
    test_store_open(t, true);
    write_rows(0, 1, true);
    test_store_close(t);
    tempdir_remove(file("series"));
    assert_int_equal(test_store_try_open(t, false), ERR_CORRUPT);
}
