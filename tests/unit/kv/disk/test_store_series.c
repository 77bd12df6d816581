/*
 * test_store_series.c - what a series is for, and its files. The contract and the crash points of a
 * store run over it, too.
 */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/enc.h"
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

TEST(test_store_series_huge_batch_does_not_fill_one_write_buffer)
{
    test_store_open(t, true);
    /* Closing drops the work that LevelDB's thread has not begun. These rows need a third write
     * buffer, so the write waits until the first one is a table. */
    write_rows(0, 800, true);
    test_store_close(t);
    assert_true(diary_says("series/LOG", "Level-0 table"));
    test_store_open(t, false);
    for (uint32_t n = 0; n < 800; n++) {
        assert_ok(test_store_get(t, row(n)));
    }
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
