/*
 * test_store_segments.c - what only the store on segments has: its files, damage to them (D5, D8),
 * and how it frees them. Crashes are in tests/crash/test_crash_points_files.c.
 */

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/enc.h"
#include "base/hash/crc32c.h"
#include "kv/disk/segments/segments.h"
#include "tests/support/test.h"
#include "tests/support/test_store.h"

enum {
    FILE_SECTORS = 16,
    FILE_SIZE = FILE_SECTORS * SECTOR_SIZE,
    ROWS = 40, /* a sector each, behind the first record: the end is in the third file */
};

struct path {
    char text[TEMPDIR_PATH_MAX + 32];
};

static struct path file_of(const struct test_store *t, uint32_t number)
{
    struct path path;
    (void) snprintf(path.text, sizeof path.text, "%s/%010u.seg", t->path, number);
    return path;
}

static void create(struct test_store *t)
{
    const struct store_options options = {.create = true, .write_buffer_size = 8 * FILE_SIZE};
    assert_ok(store_open(t->ops, t->path, &options, &t->store, NULL));
}

static int setup(void **state)
{
    *state = test_store_new(store_by_name("segments"));
    return 0;
}

static int teardown(void **state)
{
    test_store_free(*state);
    return 0;
}

static struct test_store *filled(void **state)
{
    create(*state);
    test_store_fill(*state, 0, ROWS);
    test_store_close(*state);
    return *state;
}

/* Exchanges `sector` with the n-th one of the store. */
static void exchange(const struct test_store *t, uint32_t n, uint8_t sector[SECTOR_SIZE])
{
    uint8_t old[SECTOR_SIZE];
    int fd = open(file_of(t, 1 + n / FILE_SECTORS).text, O_RDWR);
    assert_int_equal(pread(fd, old, SECTOR_SIZE, n % FILE_SECTORS * SECTOR_SIZE), SECTOR_SIZE);
    assert_int_equal(pwrite(fd, sector, SECTOR_SIZE, n % FILE_SECTORS * SECTOR_SIZE), SECTOR_SIZE);
    close(fd);
    memcpy(sector, old, SECTOR_SIZE);
}

static void peek(const struct test_store *t, uint32_t n, uint8_t ret_sector[SECTOR_SIZE])
{
    uint8_t copy[SECTOR_SIZE] = {0};
    exchange(t, n, copy);
    memcpy(ret_sector, copy, SECTOR_SIZE);
    exchange(t, n, copy);
}

/* What opening gives while the n-th sector is another. */
static int rows_with(struct test_store *t, uint32_t n, const uint8_t sector[SECTOR_SIZE])
{
    uint8_t copy[SECTOR_SIZE];
    memcpy(copy, sector, SECTOR_SIZE);
    exchange(t, n, copy);
    int rows = test_store_rows(t);
    test_store_close(t);
    exchange(t, n, copy);
    return rows;
}

static void delete_row(struct test_store *t, uint32_t n)
{
    uint8_t key[4];
    struct store_batch *batch = store_batch_new();
    enc_put_be32(key, n);
    store_batch_delete(batch, bytes_of(key, sizeof key));
    assert_ok(store_write(t->store, batch, true));
    store_batch_free(batch);
}

TEST_FIXTURE(setup, teardown)

/* Also in the last record, and in the sector that marks the end. The first record has no row. */
TEST(test_segments_flipped_zeroed_or_misplaced_sector_is_corrupt)
{
    static const uint8_t zeros[SECTOR_SIZE];
    struct test_store *t = filled(state);
    for (uint32_t n = 1; n < 3 * FILE_SECTORS; n++) {
        uint8_t sector[SECTOR_SIZE];
        int expected = n <= 1 + ROWS ? ERR_CORRUPT : ROWS;
        peek(t, n, sector);
        sector[n * 13 % SECTOR_SIZE] ^= 4;
        assert_int_equal(rows_with(t, n, sector), expected);
        assert_true(expected == ROWS || test_store_says(t, ".seg is damaged"));
        assert_int_equal(rows_with(t, n, zeros), expected);
        peek(t, (n - 1) % ROWS, sector);
        assert_int_equal(rows_with(t, n, sector), ERR_CORRUPT);
    }
}

TEST(test_segments_write_that_is_lost_is_torn_only_if_it_is_the_last)
{
    struct test_store *t = filled(state);
    uint8_t blank[SECTOR_SIZE];
    peek(t, 1 + ROWS, blank);
    for (uint32_t n = 1; n <= ROWS; n++) {
        assert_int_equal(rows_with(t, n, blank), n == ROWS ? ROWS - 1 : ERR_CORRUPT);
    }
}

/* Two crashes at one place: the first keeps the second sector of its record, the next the first. */
TEST(test_segments_two_torn_records_do_not_make_one)
{
    struct test_store *t = filled(state);
    uint8_t first[SECTOR_SIZE];
    uint8_t second[SECTOR_SIZE];
    peek(t, 1 + ROWS, first);
    test_store_open(t, false);
    assert_ok(test_store_put(t, ROWS, SECTOR_SIZE, true));
    test_store_close(t);
    exchange(t, 1 + ROWS, first);
    peek(t, 2 + ROWS, second);
    assert_int_equal(test_store_rows(t), ROWS);
    assert_ok(test_store_put(t, ROWS + 1, SECTOR_SIZE, true));
    test_store_close(t);
    assert_int_equal(rows_with(t, 2 + ROWS, second), ROWS);
}

TEST(test_segments_missing_cut_swapped_or_foreign_file_is_corrupt)
{
    struct test_store *t = filled(state);
    void *other = test_store_new(t->ops);
    const struct path aside = file_of(t, 0);
    (void) filled(&other);
    for (uint32_t number = 1; number <= 3; number++) {
        const struct path file = file_of(t, number);
        const struct path next = file_of(t, number % 3 + 1);
        assert_int_equal(rename(file.text, aside.text), 0);
        assert_int_equal(test_store_rows(t), ERR_CORRUPT);
        assert_int_equal(rename(file_of(other, number).text, file.text), 0);
        assert_int_equal(test_store_rows(t), ERR_CORRUPT);
        assert_int_equal(rename(aside.text, file.text), 0);
        for (int expected = ERR_CORRUPT, round = 0; round < 2; round++, expected = ROWS) {
            assert_int_equal(rename(file.text, aside.text), 0);
            assert_int_equal(rename(next.text, file.text), 0);
            assert_int_equal(rename(aside.text, next.text), 0);
            assert_int_equal(test_store_rows(t), expected);
            test_store_close(t);
        }
    }
    test_store_free(other);
    for (uint32_t n = 1 + ROWS; n > 0; n--) {
        file_cut(file_of(t, 1 + n / FILE_SECTORS).text, n % FILE_SECTORS * SECTOR_SIZE);
        assert_int_equal(test_store_rows(t), ERR_CORRUPT);
    }
}

/* The first two files have only deleted rows. A delete that damage hides must not bring its row
 * back, and a damaged file must not be used again: its sectors would mark the end some day. */
TEST(test_segments_damage_before_the_oldest_row_is_harmless)
{
    struct test_store *t = *state;
    for (uint32_t n = 0; n <= 2 * FILE_SECTORS; n++) {
        struct store_iter *it = NULL;
        tempdir_remove(t->path);
        create(t);
        assert_ok(store_iter_new(t->store, &it)); /* keeps all files */
        for (uint32_t i = 0; i < FILE_SECTORS + 1; i++) {
            test_store_fill(t, 100 + i, 1);
            delete_row(t, 100 + i);
        }
        test_store_fill(t, 0, 2);
        store_iter_free(it);
        test_store_close(t);
        const struct path file = file_of(t, n < FILE_SECTORS ? 1 : 2);
        int fd = open(file.text, O_RDONLY);
        if (n < 2 * FILE_SECTORS) {
            file_flip(file.text, n % FILE_SECTORS * SECTOR_SIZE + 30, 1);
        } else {
            assert_int_equal(unlink(file.text), 0);
        }
        assert_int_equal(test_store_rows(t), 2);
        assert_string_equal(store_last_error(t->store), "");
        test_store_fill(t, 2, 2);
        struct stat st;
        assert_true(fstat(fd, &st) == 0 && st.st_nlink == 0);
        close(fd);
        assert_int_equal(test_store_rows(t), 4);
        test_store_close(t);
    }
}

TEST(test_segments_damage_while_open_fails_the_read)
{
    struct test_store *t = filled(state);
    uint8_t blank[SECTOR_SIZE];
    peek(t, 1 + ROWS, blank);
    test_store_open(t, false);
    file_flip(file_of(t, 1).text, 3 * SECTOR_SIZE + 50, 1);
    exchange(t, 5, blank);
    assert_int_equal(test_store_get(t, 2), ERR_CORRUPT);
    assert_ok(test_store_get(t, 3));
    assert_int_equal(test_store_get(t, 4), ERR_CORRUPT);
    assert_non_null(
        strstr(store_last_error(t->store), "1.seg is damaged: the sector at offset 1536"));
}

TEST(test_segments_of_another_format_are_refused)
{
    struct test_store *t = filled(state);
    char path[TEMPDIR_PATH_MAX];
    uint8_t marker[24];
    assert_true(tempdir_find(t->path, SEGMENTS_MARKER, NULL, 0, path));
    file_flip(path, 12, 2);
    assert_int_equal(test_store_rows(t), ERR_CORRUPT);
    int fd = open(path, O_RDWR);
    assert_int_equal(read(fd, marker, sizeof marker), sizeof marker);
    enc_put_u32(marker, crc32c(0, marker + 4, sizeof marker - 4));
    assert_int_equal(pwrite(fd, marker, sizeof marker, 0), sizeof marker);
    close(fd);
    assert_int_equal(test_store_rows(t), ERR_VERSION);
}

TEST(test_segments_or_leveldb_is_decided_by_the_disk)
{
    for (uint32_t i = 0; i < 2; i++) {
        void *made = test_store_new(store_by_name(i == 0 ? "leveldb" : "segments"));
        struct test_store *t = filled(&made);
        t->ops = store_by_name(i == 0 ? "segments" : "leveldb");
        assert_int_equal(test_store_rows(t), ROWS);
        test_store_free(t);
    }
}

/* Rows that stay do not keep their files, be they few and cheap to move, or many. */
TEST(test_segments_take_a_bounded_part_more_than_their_rows)
{
    struct test_store *t = *state;
    create(t);
    for (uint32_t rows = 1; rows <= 301; rows += 300) {
        uint64_t size_max = rows == 1 ? 4 * FILE_SIZE : rows * TEST_ROW_SIZE * 3 + 8 * FILE_SIZE;
        test_store_fill(t, 0, rows);
        for (uint32_t i = 0; i < 500; i++) {
            test_store_fill(t, rows, 1);
            assert_in_range(store_disk_size(t->store), 1, size_max);
            if (i % 37 == 0) {
                assert_int_equal(test_store_rows(t), rows + 1);
            }
        }
    }
}

TEST(test_segments_keep_the_files_of_an_iterator_and_no_longer)
{
    struct test_store *t = filled(state);
    struct store_iter *it = NULL;
    uint32_t seen = 0;
    test_store_open(t, false);
    assert_ok(store_iter_new(t->store, &it));
    for (uint32_t i = 0; i < 4 * ROWS; i++) {
        delete_row(t, i);
    }
    for (store_iter_seek(it, bytes_str("")); store_iter_valid(it); store_iter_next(it)) {
        seen++;
    }
    assert_int_equal(seen, ROWS);
    store_iter_free(it);
    for (uint32_t i = 0; i < ROWS; i++) {
        delete_row(t, i);
    }
    assert_in_range(store_disk_size(t->store), 1, 6 * FILE_SIZE);
    assert_int_equal(test_store_rows(t), 0);
}

static void delete_rows(struct test_store *t, uint32_t first, uint32_t end)
{
    struct store_batch *batch = store_batch_new();
    for (uint32_t n = first; n < end; n++) {
        uint8_t key[4];
        enc_put_be32(key, n);
        store_batch_delete(batch, bytes_of(key, sizeof key));
    }
    assert_ok(store_write(t->store, batch, true));
    store_batch_free(batch);
}

static void shrink_to_the_end(struct test_store *t)
{
    for (uint32_t steps = 0; store_shrinks(t->store); steps++) {
        assert_in_range(steps, 0, 100);
        delete_rows(t, 0, 0);
    }
}

/* The rows that stay are the oldest, the newest, or spread over all files. */
TEST(test_segments_shrink_with_empty_batches_and_then_ask_for_none)
{
    enum { MANY = 20 * FILE_SECTORS };
    struct test_store *t = *state;
    create(t);
    for (uint32_t gap = MANY / 16; gap <= MANY; gap *= 4) {
        for (uint32_t shift = 0; shift < 2; shift++) {
            test_store_fill(t, 0, MANY);
            for (uint32_t n = 0; n < MANY; n += gap) {
                delete_rows(t, n + shift, n + shift + gap - 1);
            }
            const int rows = test_store_rows(t);
            test_store_open(t, false);
            assert_true(store_shrinks(t->store));
            shrink_to_the_end(t);
            assert_in_range(store_disk_size(t->store), 1, 6 * FILE_SIZE);
            assert_int_equal(test_store_rows(t), rows);
            test_store_open(t, false);
        }
    }
}

TEST(test_segments_ask_for_no_write_while_an_iterator_keeps_their_files)
{
    struct test_store *t = *state;
    struct store_iter *it = NULL;
    create(t);
    test_store_fill(t, 0, 10 * FILE_SECTORS);
    assert_ok(store_iter_new(t->store, &it));
    delete_rows(t, 0, 10 * FILE_SECTORS);
    assert_false(store_shrinks(t->store));
    store_iter_free(it);
    assert_true(store_shrinks(t->store));
}

TEST(test_segments_of_a_small_log_are_small)
{
    struct test_store *t = *state;
    const struct store_options options = {.create = true};
    assert_ok(store_open(t->ops, t->path, &options, &t->store, NULL));
    test_store_fill(t, 0, ROWS);
    assert_in_range(store_disk_size(t->store), 1, 64 << 10);
}

/* Writes one row again and again, which makes the oldest rows move. Returns the first error. */
static int churn(struct test_store *t)
{
    int rc = OK;
    for (uint32_t i = 0; rc == OK && i < 200; i++) {
        rc = test_store_put(t, ROWS, TEST_ROW_SIZE, true);
    }
    return rc;
}

TEST(test_segments_damaged_row_fails_a_write_unless_the_scrubber_has_reported_it)
{
    struct test_store *t = filled(state);
    test_store_open(t, false);
    file_flip(file_of(t, 1).text, 3 * SECTOR_SIZE + 50, 1);
    assert_int_equal(churn(t), ERR_CORRUPT);

    file_flip(file_of(t, 1).text, 3 * SECTOR_SIZE + 50, 1);
    test_store_open(t, false);
    file_flip(file_of(t, 1).text, 3 * SECTOR_SIZE + 50, 1);
    uint64_t bytes = 0;
    int rc = ERR_AGAIN;
    while (rc == ERR_AGAIN) {
        rc = store_scrub(t->store, &bytes, &t->error);
    }
    assert_int_equal(rc, ERR_CORRUPT);
    assert_ok(churn(t));
    assert_int_equal(test_store_get(t, 2), ERR_CORRUPT);
    shrink_to_the_end(t); /* It must not ask for writes that cannot help. */

    /* Once the row is trimmed, the others move again and free the damaged file. */
    delete_row(t, 2);
    assert_ok(churn(t));
    assert_int_equal(access(file_of(t, 1).text, F_OK), -1);
    assert_ok(test_store_get(t, 3));
}
