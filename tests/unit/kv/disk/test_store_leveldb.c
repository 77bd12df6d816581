/*
 * test_store_leveldb.c - what LevelDB really does, and that store_leveldb.c guards against it.
 *
 * The tests named test_leveldb_* look at LevelDB itself: each shows a behaviour that a guard of
 * ours exists for. When one fails, LevelDB changed: read docs/internals/storage-format.md again.
 *
 * What a crash or a failed call leaves is in tests/crash/test_crash_points_files.c.
 *
 * run-tests: also in tsan-test
 */

#include <errno.h>
#include <fcntl.h>
#include <leveldb/c.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/hash/crc32c.h"
#include "base/mem.h"
#include "kv/disk/leveldb/leveldb_check.h"
#include "kv/disk/remedy.h"
#include "kv/disk/store_dir.h"
#include "kv/disk/store_guard.h"
#include "tests/support/test.h"
#include "tests/support/test_store.h"

enum {
    ROWS = 60,
    VALUE_SIZE = 200,
    LOG_BLOCK_SIZE = 32768, /* of a write-ahead file */
    SECTOR = 512,
    RECORD_OVERHEAD = 7 + 12 + 1 + 1 + 4 + 2, /* of one row whose value has 128 to 16,383 bytes */
};

static char sound[TEMPDIR_PATH_MAX]; /* a copy of the store before it was damaged */

static int setup(void **state)
{
    struct test_store *t = test_store_new(store_by_name("leveldb"));
    (void) snprintf(sound, sizeof sound, "%.400s/sound", t->dir);
    *state = t;
    return 0;
}

static int teardown(void **state)
{
    struct test_store *t = *state;
    (void) umount2(t->dir, MNT_DETACH); /* of the tests that mounted something there */
    test_store_free(t);
    return 0;
}

/* Rows that need not survive a power loss: what is tested are the files. */
static void fill(struct test_store *t, uint32_t first, uint32_t count)
{
    for (uint32_t n = first; n < first + count; n++) {
        int rc = test_store_put(t, n, VALUE_SIZE, false);
        ASSERT(rc == OK);
    }
}

/* Closes the store and keeps a copy, to which `restore` goes back. */
static void keep(struct test_store *t)
{
    test_store_close(t);
    tempdir_remove(sound);
    tempdir_copy(t->path, sound);
}

static void restore(struct test_store *t)
{
    test_store_close(t);
    tempdir_remove(t->path);
    tempdir_copy(sound, t->path);
}

/* A store with ROWS rows, all in the write-ahead file; or all in a table, where opening moves them.
 */
static void make(struct test_store *t, bool in_table)
{
    test_store_open(t, true);
    fill(t, 0, ROWS);
    if (in_table) {
        test_store_open(t, false);
    }
    keep(t);
}

/* The first file of the store whose name begins or ends so. */
static const char *file_of(struct test_store *t, const char *prefix, const char *suffix)
{
    static char file[TEMPDIR_PATH_MAX];
    int found = tempdir_find(t->path, prefix, suffix, 0, file);
    ASSERT(found);
    return file;
}

static const char *log_of(struct test_store *t)
{
    return file_of(t, NULL, ".log");
}

static const char *table_of(struct test_store *t)
{
    return file_of(t, NULL, ".ldb");
}

/* How LevelDB is used: our store sets the first two, and never the last where a store is. */
struct raw_options {
    bool paranoid;
    bool verify;
    bool create;
};

/* LevelDB alone: the number of rows it gives, and whether it reported anything. */
static uint32_t raw_rows(const char *path, struct raw_options use, bool *ret_reported)
{
    char *error = NULL;
    uint32_t rows = 0;
    leveldb_options_t *options = leveldb_options_create();
    leveldb_options_set_paranoid_checks(options, use.paranoid);
    leveldb_options_set_create_if_missing(options, use.create);
    leveldb_t *db = leveldb_open(options, path, &error);
    if (db != NULL) {
        leveldb_readoptions_t *reads = leveldb_readoptions_create();
        leveldb_readoptions_set_verify_checksums(reads, use.verify);
        leveldb_iterator_t *it = leveldb_create_iterator(db, reads);
        for (leveldb_iter_seek_to_first(it); leveldb_iter_valid(it); leveldb_iter_next(it)) {
            rows++;
        }
        leveldb_iter_get_error(it, &error);
        leveldb_iter_destroy(it);
        leveldb_readoptions_destroy(reads);
        leveldb_close(db);
    }
    *ret_reported = error != NULL;
    leveldb_free(error);
    leveldb_options_destroy(options);
    return rows;
}

/* ---- damage that LevelDB does not report ---- */

struct damage {
    const char *words;
    bool in_table;
    const char *prefix; /* the file */
    const char *suffix;
    size_t offset;
    uint8_t mask; /* flips these bits at the offset; 0: */
    size_t zeros; /* so many bytes are zeros; 0: the file is gone */
    struct raw_options use;
    uint32_t rows; /* that LevelDB gives at most */
};

static const struct damage hidden[] = {
    {"a damaged record without paranoid_checks is skipped",
     false,
     NULL,
     ".log",
     7000,
     0x04,
     0,
     {false, true, false},
     ROWS - 1},
    {"a flipped bit in a table without verify_checksums is data",
     true,
     NULL,
     ".ldb",
     1000,
     0x04,
     0,
     {true, false, false},
     ROWS},
    {"a missing CURRENT with create_if_missing is an empty database",
     true,
     "CURRENT",
     NULL,
     0,
     0,
     0,
     {true, true, true},
     0},
    {"a size beyond the end of the file drops all records from there on",
     false,
     NULL,
     ".log",
     5,
     0x40,
     0,
     {true, true, false},
     0},
    {"a zeroed header drops the rest of the block",
     false,
     NULL,
     ".log",
     0,
     0,
     4096,
     {true, true, false},
     0},
    {"a missing write-ahead file is not missed",
     false,
     NULL,
     ".log",
     0,
     0,
     0,
     {true, true, false},
     0},
};

static void make_damaged(struct test_store *t, const struct damage *d)
{
    print_message("%s\n", d->words);
    tempdir_remove(t->path);
    make(t, d->in_table);
    const char *file = file_of(t, d->prefix, d->suffix);
    if (d->mask != 0) {
        file_flip(file, d->offset, d->mask);
    } else if (d->zeros != 0) {
        file_zero(file, d->offset, d->zeros);
    } else {
        (void) unlink(file);
    }
}

TEST_FIXTURE(setup, teardown)

TEST(test_leveldb_does_not_report_damage)
{
    for (size_t i = 0; i < ARRAY_SIZE(hidden); i++) {
        struct test_store *t = *state;
        bool reported = true;
        make_damaged(t, &hidden[i]);
        assert_in_range(raw_rows(t->path, hidden[i].use, &reported), 0, hidden[i].rows);
        assert_false(reported);
    }
}

/* D5, D8. */
TEST(test_store_leveldb_refuses_damage_that_leveldb_does_not_report)
{
    for (size_t i = 0; i < ARRAY_SIZE(hidden); i++) {
        struct test_store *t = *state;
        make_damaged(t, &hidden[i]);
        assert_int_equal(test_store_rows(t), ERR_CORRUPT);
        if (t->store == NULL) { /* It says where, and what to do. */
            assert_true(test_store_says(t, t->path));
            assert_true(test_store_says(t, REMEDY));
        }
        assert_int_equal(test_store_try_open(t, true), ERR_EXISTS);
    }
}

/* ---- the write-ahead file (D8) ---- */

/* Each byte of the write-ahead file and of the MANIFEST, one bit at a time. */
TEST(test_store_leveldb_flip_anywhere_is_corrupt)
{
    static const char *const prefixes[] = {NULL, "MANIFEST-"};
    struct test_store *t = *state;
    make(t, false);
    for (size_t i = 0; i < ARRAY_SIZE(prefixes); i++) {
        char file[TEMPDIR_PATH_MAX];
        (void) snprintf(file, sizeof file, "%s",
                        i == 0 ? log_of(t) : file_of(t, prefixes[i], NULL));
        for (size_t at = 0; at < file_size(file); at++) {
            uint8_t mask = (uint8_t) (1 << at % 8);
            file_flip(file, at, mask);
            assert_int_equal(leveldb_check(t->path, false, NULL), ERR_CORRUPT);
            file_flip(file, at, mask);
        }
        assert_int_equal(leveldb_check(t->path, false, NULL), OK);
    }
}

/* A flip in the last acknowledged record is not a torn end. */
TEST(test_store_leveldb_damaged_last_record_is_corrupt)
{
    struct test_store *t = *state;
    make(t, false);
    for (size_t back = 1; back < 7 + VALUE_SIZE; back += 10) {
        restore(t);
        file_flip(log_of(t), file_size(log_of(t)) - back, 0x01);
        assert_int_equal(test_store_rows(t), ERR_CORRUPT);
        assert_true(test_store_says(t, log_of(t)));
        assert_true(test_store_says(t, "offset"));
    }
}

/* What no writer can have begun is not a torn end. */
TEST(test_store_leveldb_overwritten_log_is_corrupt)
{
    struct test_store *t = *state;
    test_store_open(t, true);
    fill(t, 0, 5); /* less than a block */
    keep(t);
    for (int way = 0; way < 2; way++) {
        restore(t);
        file_flip(log_of(t), 0, 0xff);                   /* the checksum fits nothing */
        file_flip(log_of(t), 5, way == 0 ? 0x80 : 0x40); /* larger than a block, or than the file */
        file_flip(log_of(t), 6, way == 0 ? 0x00 : 0x80); /* and of an unknown type */
        assert_int_equal(test_store_rows(t), ERR_CORRUPT);
    }
}

TEST(test_store_leveldb_zeroed_block_is_corrupt)
{
    struct test_store *t = *state;
    test_store_open(t, true);
    fill(t, 0, 400); /* several blocks */
    keep(t);
    size_t size = file_size(log_of(t));
    assert_true(size > 2 * LOG_BLOCK_SIZE);
    for (size_t at = 0; at + 4096 < size; at += 4096) {
        restore(t);
        file_zero(log_of(t), at, 4096);
        assert_int_equal(test_store_rows(t), ERR_CORRUPT);
    }
    restore(t);
    file_zero(log_of(t), 0, LOG_BLOCK_SIZE); /* a whole one */
    assert_int_equal(test_store_rows(t), ERR_CORRUPT);
    restore(t);
    file_cut(log_of(t), 20000); /* all in one block */
    file_zero(log_of(t), 0, 4096);
    assert_int_equal(test_store_rows(t), ERR_CORRUPT);
    restore(t);
    file_zero(log_of(t), 0, size);
    assert_int_equal(test_store_rows(t), 0); /* All zeros: as if nothing was ever written. */
}

/* As above, where the next block begins with a record of its own and so gives nothing away. */
TEST(test_store_leveldb_zeroed_first_block_is_corrupt)
{
    struct test_store *t = *state;
    const size_t value_size = LOG_BLOCK_SIZE - 7 - 12 - 1 - 1 - 4 - 3; /* fills a block exactly */
    test_store_open(t, true);
    assert_int_equal(test_store_put(t, 0, value_size, true), OK);
    fill(t, 1, 3);
    test_store_close(t);
    assert_int_equal(leveldb_check(t->path, false, NULL), OK);
    file_zero(log_of(t), 0, LOG_BLOCK_SIZE);
    assert_int_equal(leveldb_check(t->path, false, NULL), ERR_CORRUPT);
}

/* A node gives up a database that it takes for damaged. */
TEST(test_store_leveldb_lack_of_descriptors_is_no_damage)
{
    struct test_store *t = *state;
    struct rlimit usual;
    test_store_open(t, true);
    test_store_close(t);
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &usual), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, usual.rlim_max}), 0);
    int rc = leveldb_check(t->path, false, NULL);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &usual), 0);
    assert_int_equal(rc, ERR_IO);
}

/* A fragment in the wrong place has a good checksum. */
TEST(test_store_leveldb_misplaced_block_is_corrupt)
{
    static const off_t moves[][2] = {{1, 0}, {0, 1}};
    static uint8_t block[LOG_BLOCK_SIZE];
    struct test_store *t = *state;
    test_store_open(t, true);
    assert_int_equal(test_store_put(t, 0, 100000, true), OK); /* FIRST, MIDDLE, MIDDLE, LAST */
    fill(t, 1, 400);
    keep(t);
    for (size_t i = 0; i < ARRAY_SIZE(moves); i++) {
        restore(t);
        int fd = open(log_of(t), O_RDWR);
        assert_int_equal(pread(fd, block, sizeof block, moves[i][0] * LOG_BLOCK_SIZE),
                         sizeof block);
        assert_int_equal(pwrite(fd, block, sizeof block, moves[i][1] * LOG_BLOCK_SIZE),
                         sizeof block);
        close(fd);
        assert_int_equal(leveldb_check(t->path, false, NULL), ERR_CORRUPT);
    }
}

/* D4: a crash cuts the write-ahead file anywhere; what is left is a prefix. */
TEST(test_store_leveldb_cut_log_is_a_prefix)
{
    struct test_store *t = *state;
    int before = 0;
    test_store_open(t, true);
    fill(t, 0, 20);
    assert_int_equal(test_store_put(t, 20, 70000, true), OK); /* spans blocks */
    fill(t, 21, 1);
    keep(t);
    size_t size = file_size(log_of(t));
    for (size_t cut = 0; cut <= size; cut += cut + 40000 < size && cut > 5000 ? 997 : 61) {
        restore(t);
        file_cut(log_of(t), cut);
        int rows = test_store_rows(t);
        assert_true(rows >= before);
        before = rows;
    }
    assert_true(before >= 20);
    restore(t);
    assert_int_equal(test_store_rows(t), 22);
}

static void zero_from(const char *file, size_t at)
{
    file_zero(file, at, file_size(file) - at);
}

/* Leaves two rows in the write-ahead file. The record of the second one begins at `begin`. */
static void make_two_records(struct test_store *t, size_t begin, size_t value_size)
{
    const size_t second_header = begin > LOG_BLOCK_SIZE ? 7 : 0;
    const size_t overhead = RECORD_OVERHEAD + (begin > 20000 ? 1U : 0U) + second_header;
    test_store_close(t);
    tempdir_remove(t->path);
    test_store_open(t, true);
    assert_ok(test_store_put(t, 0, begin - overhead, true));
    assert_int_equal(file_size(log_of(t)), begin);
    assert_ok(test_store_put(t, 1, value_size, true));
    keep(t);
}

TEST(test_leveldb_refuses_zeros_in_its_last_record)
{
    static const size_t places[] = {2 * SECTOR, LOG_BLOCK_SIZE};
    struct test_store *t = *state;
    make_two_records(t, 1000, 40000);
    for (size_t i = 0; i < ARRAY_SIZE(places); i++) {
        bool reported = false;
        restore(t);
        zero_from(log_of(t), places[i]);
        (void) raw_rows(t->path, (struct raw_options){true, true, false}, &reported);
        assert_true(reported);
    }
}

/* D13: the zeros begin at each byte of a header, and in each kind of fragment. */
TEST(test_store_leveldb_zeros_from_a_sector_of_the_last_record_are_a_torn_end)
{
    static const size_t places[] = {SECTOR, 4096, LOG_BLOCK_SIZE, LOG_BLOCK_SIZE + SECTOR,
                                    2 * LOG_BLOCK_SIZE, 2 * LOG_BLOCK_SIZE + SECTOR};
    struct test_store *t = *state;
    for (size_t before = 0; before <= 8; before++) {
        make_two_records(t, SECTOR - before, 1000);
        zero_from(log_of(t), SECTOR);
        assert_int_equal(test_store_rows(t), 1);
    }
    make_two_records(t, 300, 70000);
    for (size_t i = 0; i < ARRAY_SIZE(places); i++) {
        struct store *reader = NULL;
        restore(t);
        zero_from(log_of(t), places[i]);
        size_t size = file_size(log_of(t));
        assert_ok(store_open(store_by_name("leveldb"), t->path,
                             &(struct store_options){.read_only = true}, &reader, NULL));
        store_close(reader);
        assert_int_equal(file_size(log_of(t)), size);
        assert_int_equal(test_store_rows(t), 1);
    }
}

/* D13: a large version edit has fragments, too. */
TEST(test_store_leveldb_zeros_after_a_first_fragment_of_the_manifest_are_a_torn_end)
{
    static uint8_t bytes[LOG_BLOCK_SIZE + 100];
    struct test_store *t = *state;
    make(t, true);
    const char *manifest = file_of(t, "MANIFEST-", NULL);
    size_t begin = file_size(manifest);
    memset(bytes, 'e', LOG_BLOCK_SIZE);
    enc_put_u32(bytes + begin + 4, (uint32_t) (LOG_BLOCK_SIZE - begin - 7)); /* the size is a u16 */
    bytes[begin + 6] = 2; /* FIRST */
    enc_put_u32(bytes + begin,
                leveldb_crc_mask(crc32c(0, bytes + begin + 6, LOG_BLOCK_SIZE - begin - 6)));
    int fd = open(manifest, O_WRONLY | O_APPEND);
    assert_int_equal(write(fd, bytes + begin, sizeof bytes - begin), sizeof bytes - begin);
    close(fd);
    assert_int_equal(test_store_rows(t), ROWS);
}

/* D8: a record was synced if another one follows it. And a disk loses only whole sectors. */
TEST(test_store_leveldb_zeros_that_no_power_loss_leaves_are_corrupt)
{
    static const size_t ends[] = {2000, LOG_BLOCK_SIZE - 3, LOG_BLOCK_SIZE};
    struct test_store *t = *state;
    for (size_t i = 0; i < ARRAY_SIZE(ends); i++) {
        make_two_records(t, ends[i] - 1000, 1000 - RECORD_OVERHEAD);
        assert_int_equal(file_size(log_of(t)), ends[i]);
        assert_ok(truncate(log_of(t), (off_t) ends[i] + 100));
        zero_from(log_of(t), (ends[i] - 1) / SECTOR * SECTOR);
        assert_int_equal(test_store_rows(t), ERR_CORRUPT);
    }
    make_two_records(t, 300, 1000);
    zero_from(log_of(t), 2 * SECTOR + 1);
    assert_int_equal(test_store_rows(t), ERR_CORRUPT);
}

/* D8: the last row of a log's batch is a small number, so the record ends in zeros of its own. */
TEST(test_store_leveldb_flip_in_a_last_record_that_ends_in_zeros_is_corrupt)
{
    uint8_t value[SECTOR + 4 - RECORD_OVERHEAD] = {0};
    struct test_store *t = *state;
    struct store_batch *batch = store_batch_new();
    memset(value, 'v', sizeof value - 7);
    store_batch_put(batch, bytes_str("four"), bytes_of(value, sizeof value));
    test_store_open(t, true);
    assert_ok(store_write(t->store, batch, true));
    store_batch_free(batch);
    test_store_close(t);
    assert_int_equal(file_size(log_of(t)), SECTOR + 4);
    for (size_t bit = 0; bit < 8 * (SECTOR + 4); bit++) {
        file_flip(log_of(t), bit / 8, (uint8_t) (1 << bit % 8));
        assert_int_equal(leveldb_check(t->path, false, NULL), ERR_CORRUPT);
        file_flip(log_of(t), bit / 8, (uint8_t) (1 << bit % 8));
    }
}

/* ---- holes that a failed write leaves ---- */

/* Counts the rows with store_options.holes_are_torn, or returns the error. A reader must come to
 * the same verdict as a writer, and leave the file alone. */
static int rows_despite_holes(struct test_store *t)
{
    int rows[2] = {0};
    const size_t size = file_size(log_of(t));
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        const struct store_options options = {.read_only = i == 0, .holes_are_torn = true};
        struct store *store = NULL;
        struct store_iter *it = NULL;
        assert_int_equal(file_size(log_of(t)), size);
        rows[i] = store_open(store_by_name("leveldb"), t->path, &options, &store, NULL);
        if (rows[i] == OK) {
            assert_ok(store_iter_new(store, &it));
            for (store_iter_seek(it, bytes_str("")); store_iter_valid(it); store_iter_next(it)) {
                rows[i]++;
            }
        }
        store_iter_free(it);
        store_close(store);
    }
    assert_int_equal(rows[0], rows[1]);
    return rows[0];
}

/* The hole begins with each byte of a header, and lies in each kind of fragment. */
TEST(test_store_leveldb_hole_in_the_last_record_is_torn_only_on_request)
{
    enum { PAGE = 4096, BLOCK = LOG_BLOCK_SIZE };
    static const size_t holes[][2] = {
        {300, SECTOR},          {300, PAGE},   {300, BLOCK},          {300, 2 * BLOCK + SECTOR},
        {PAGE, 2 * PAGE},       {PAGE, BLOCK}, {BLOCK, BLOCK + PAGE}, {BLOCK + PAGE, 2 * BLOCK},
        {BLOCK, 2 * BLOCK},     {2 * BLOCK, 2 * BLOCK + PAGE}};
    struct test_store *t = *state;
    for (size_t before = 0; before <= 8; before++) {
        make_two_records(t, SECTOR - before, 2000);
        file_zero(log_of(t), SECTOR, SECTOR);
        assert_int_equal(rows_despite_holes(t), 1);
        restore(t);
        file_flip(log_of(t), SECTOR + 100, 0x03); /* The zeroed bytes might be zeros anyway. */
        file_zero(log_of(t), SECTOR - before, before);
        assert_int_equal(rows_despite_holes(t), before == 0 ? ERR_CORRUPT : 1);
    }
    make_two_records(t, 300, 70000);
    for (size_t i = 0; i < 2 * ARRAY_SIZE(holes); i++) {
        restore(t);
        file_zero(log_of(t), holes[i / 2][0], holes[i / 2][1] - holes[i / 2][0]);
        file_cut(log_of(t), file_size(log_of(t)) - (i % 2 * 100)); /* Its end may be lost, too. */
        if (i % 2 == 0) {
            assert_int_equal(test_store_rows(t), ERR_CORRUPT);
        }
        assert_int_equal(rows_despite_holes(t), 1);
    }
}

/* D8: even an incomplete record shows that the one before it was synced. */
TEST(test_store_leveldb_hole_before_another_record_is_corrupt)
{
    static const size_t ends[] = {3000, 30000, LOG_BLOCK_SIZE + 3000};
    struct test_store *t = *state;
    for (size_t i = 0; i < ARRAY_SIZE(ends); i++) {
        make_two_records(t, ends[i], 1000);
        file_zero(log_of(t), 0, SECTOR);
        assert_int_equal(rows_despite_holes(t), ERR_CORRUPT);
        restore(t);
        file_zero(log_of(t), SECTOR, SECTOR);
        assert_int_equal(rows_despite_holes(t), ERR_CORRUPT);
        file_cut(log_of(t), ends[i] + 3);
        assert_int_equal(rows_despite_holes(t), ERR_CORRUPT);
    }
}

TEST(test_store_leveldb_zeros_of_a_value_do_not_turn_a_flip_into_a_hole)
{
    uint8_t value[3 * SECTOR] = {[sizeof value - 1] = 'v'};
    struct test_store *t = *state;
    struct store_batch *batch = store_batch_new();
    store_batch_put(batch, bytes_str("four"), bytes_of(value, sizeof value));
    test_store_open(t, true);
    assert_ok(store_write(t->store, batch, true));
    store_batch_free(batch);
    test_store_close(t);
    for (size_t bit = 0; bit < 8 * file_size(log_of(t)); bit += bit < 8 * 32 ? 1 : 37) {
        file_flip(log_of(t), bit / 8, (uint8_t) (1 << bit % 8));
        assert_int_equal(leveldb_check(t->path, true, NULL), ERR_CORRUPT);
        file_flip(log_of(t), bit / 8, (uint8_t) (1 << bit % 8));
    }
}

/* An open store has synced all its records, so for it a hole is never a torn end. */
TEST(test_store_leveldb_scrub_reports_a_hole_in_the_last_record)
{
    struct test_store *t = *state;
    struct error error = {0};
    uint64_t bytes = 0;
    make(t, true);
    assert_ok(store_open(store_by_name("leveldb"), t->path,
                         &(struct store_options) {.holes_are_torn = true}, &t->store, NULL));
    assert_ok(test_store_put(t, 0, 2000, true));
    file_zero(log_of(t), SECTOR, SECTOR);
    assert_int_equal(store_scrub(t->store, &bytes, &error), ERR_CORRUPT);
}

/* An older write-ahead file was complete before the newer one was begun. */
TEST(test_store_leveldb_cut_older_log_is_corrupt)
{
    struct test_store *t = *state;
    char older[TEMPDIR_PATH_MAX];
    char newer[TEMPDIR_PATH_MAX];
    make(t, false);
    (void) snprintf(older, sizeof older, "%s", log_of(t));
    (void) snprintf(newer, sizeof newer, "%.400s/000999.log", sound);
    test_store_open(t, false);
    fill(t, ROWS, 1);
    assert_int_equal(rename(log_of(t), newer), 0); /* Both are live now. */
    restore(t);
    assert_ok(leveldb_check(t->path, false, NULL));
    size_t record = file_size(older) / ROWS;
    const size_t sizes[] = {ROWS * record - 3, (ROWS - 1) * record, 0}; /* torn, then holes */
    for (size_t i = 0; i < ARRAY_SIZE(sizes); i++) {
        file_cut(older, sizes[i]);
        assert_int_equal(test_store_rows(t), ERR_CORRUPT);
        assert_true(test_store_says(t, i == 0 ? older : "000999.log"));
    }
    restore(t);
    file_cut(older, sizes[0]);
    file_cut(file_of(t, "000999", NULL), 0); /* Begun, nothing in it yet. */
    assert_int_equal(test_store_rows(t), ROWS - 1);
}

/* ---- a write to the MANIFEST fails ---- */

enum { ROWS_BEFORE = 100, ROWS_MEANWHILE = 6000 }; /* the second are more than a write buffer */

static _Atomic bool hooked;
static struct test_store *_Atomic opened;
static _Atomic int manifest_writes = -1; /* since the write buffer was filled */

/* As a compaction begins, LevelDB's thread stops to fill the write buffer. Then one write to the
 * MANIFEST is short, the next finds the disk full, and those after it succeed. */
ssize_t hook_write(int fd, const void *data, size_t size) __asm__("write");
ssize_t hook_write(int fd, const void *data, size_t size)
{
    char link[32];
    char path[TEMPDIR_PATH_MAX] = "";
    (void) snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    const bool main_thread = syscall(SYS_gettid) == getpid(); /* glibc 2.28 has no gettid(). */
    if (!hooked || main_thread || readlink(link, path, sizeof path - 1) < 0) {
        return syscall(SYS_write, fd, data, size);
    }
    if (manifest_writes < 0) {
        while (opened == NULL) {
            (void) sched_yield();
        }
        manifest_writes = 0;
        fill(opened, ROWS_BEFORE, ROWS_MEANWHILE);
    } else if (strstr(path, "MANIFEST-") != NULL) {
        size = ++manifest_writes == 1 ? size / 2 : size;
        if (manifest_writes == 2) {
            errno = ENOSPC;
            return -1;
        }
    }
    return syscall(SYS_write, fd, data, size);
}

TEST(test_store_leveldb_opens_again_after_a_failed_write_to_the_manifest)
{
    struct test_store *t = *state;
    bool reported = false;
    test_store_open(t, true);
    for (int table = 1; table <= 4; table++) { /* the fourth starts a compaction */
        fill(t, 0, ROWS_BEFORE);
        hooked = table == 4;
        test_store_open(t, false);
    }
    opened = t;
    while (manifest_writes < 3) { /* LevelDB writes on behind the torn record */
        (void) sched_yield();
    }
    assert_int_equal(test_store_put(t, 0, VALUE_SIZE, true), ERR_NO_SPACE);
    keep(t);
    hooked = false;
    (void) raw_rows(sound, (struct raw_options){true, true, false}, &reported);
    assert_true(reported); /* and alone it does not open that */
    assert_int_equal(test_store_rows(t), ROWS_BEFORE + ROWS_MEANWHILE);
    fill(t, ROWS_BEFORE + ROWS_MEANWHILE, 1);
    assert_int_equal(test_store_rows(t), ROWS_BEFORE + ROWS_MEANWHILE + 1);
}

/* ---- other files ---- */

TEST(test_store_leveldb_missing_file_is_corrupt)
{
    static const char *const names[][2] = {{NULL, ".log"},
                                           {NULL, ".ldb"},
                                           {"MANIFEST-", NULL},
                                           {"CURRENT", NULL}};
    struct test_store *t = *state;
    make(t, true);
    test_store_open(t, false);
    fill(t, ROWS, 1);
    keep(t);
    assert_int_equal(test_store_rows(t), ROWS + 1);
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        restore(t);
        (void) unlink(file_of(t, names[i][0], names[i][1]));
        assert_int_equal(test_store_rows(t), ERR_CORRUPT);
        assert_true(test_store_says(t, t->path));
    }
    restore(t);
    file_write(file_of(t, "CURRENT", NULL), "MANIFEST-");
    assert_int_equal(test_store_rows(t), ERR_CORRUPT);
    assert_true(test_store_says(t, "CURRENT"));
}

TEST(test_store_leveldb_damaged_table_is_corrupt)
{
    struct test_store *t = *state;
    make(t, true);
    size_t size = file_size(table_of(t));
    for (size_t at = 0; at < size; at += 97) {
        restore(t);
        file_flip(table_of(t), at, 0x40);
        int rc = test_store_rows(t);
        assert_true(rc == ERR_CORRUPT || (rc == ROWS && at > size - 48)); /* padding */
    }
    for (size_t cut = 0; cut < size; cut += 501) {
        restore(t);
        file_cut(table_of(t), cut);
        assert_int_equal(test_store_rows(t), ERR_CORRUPT);
    }
    restore(t);
    file_flip(table_of(t), 1000, 0x04);
    test_store_open(t, false);
    assert_int_equal(test_store_get(t, 5), ERR_CORRUPT);
    assert_non_null(strstr(store_last_error(t->store), "Corruption"));
}

static int scrub(struct test_store *t)
{
    uint64_t bytes = 0;
    int err = ERR_AGAIN;
    while (err == ERR_AGAIN) {
        struct error error = {0};
        err = store_scrub(t->store, &bytes, &error);
    }
    return err;
}

/* LevelDB itself ignores damage in a filter and in the index of the meta blocks. */
TEST(test_store_leveldb_scrub_finds_a_flip_in_any_block_of_a_table_with_a_filter)
{
    enum { FOOTER_SIZE = 48 };
    struct test_store *t = *state;
    const struct store_options options = {.create = true, .filter_bits = 10};
    assert_ok(store_open(t->ops, t->path, &options, &t->store, NULL));
    assert_ok(test_store_put(t, 0, 1, true));
    store_flush(t->store);
    const size_t size = file_size(table_of(t));
    for (size_t at = 0; at < size - FOOTER_SIZE; at++) {
        file_flip(table_of(t), at, 0x40);
        assert_int_equal(scrub(t), ERR_CORRUPT);
        file_flip(table_of(t), at, 0x40);
    }
    assert_ok(scrub(t));
}

/* Without paranoid_checks a compaction copies a flipped bit into a new table, with a good checksum:
 * from then on it is data for everybody. */
TEST(test_store_leveldb_compaction_does_not_launder_damage)
{
    struct test_store *t = *state;
    const struct store_options options = {.write_buffer_size = 64 << 10};
    int rc = OK;
    make(t, true);
    file_flip(table_of(t), 5000, 0x04);
    assert_int_equal(store_open(t->ops, t->path, &options, &t->store, NULL), OK);
    /* Tables that overlap the damaged one, until they must be merged. */
    for (uint32_t i = 0; i < 4000 && rc == OK; i++) {
        rc = test_store_put(t, i % 2 == 0 ? 0 : ROWS - 1, 4000, false);
    }
    assert_int_equal(rc, ERR_CORRUPT);
    assert_int_equal(test_store_rows(t), ERR_CORRUPT);
}

/* ---- an iterator steps over a damaged block, and shows what was replaced in there ---- */

/* Two tables: the newer one has each row again, one byte longer. Its first block is damaged. */
static void make_with_replaced_rows(struct test_store *t)
{
    char newer[TEMPDIR_PATH_MAX];
    make(t, true);
    test_store_open(t, false);
    for (uint32_t n = 0; n < ROWS; n++) {
        assert_int_equal(test_store_put(t, n, VALUE_SIZE + 1, false), OK);
    }
    test_store_open(t, false);
    test_store_close(t);
    assert_true(tempdir_find(t->path, NULL, ".ldb", 1, newer));
    file_flip(newer, 1000, 0x04);
}

TEST(test_leveldb_iterator_shows_replaced_rows_behind_damage)
{
    struct test_store *t = *state;
    bool reported = false;
    make_with_replaced_rows(t);
    assert_int_equal(raw_rows(t->path, (struct raw_options){true, true, false}, &reported), ROWS);
    assert_true(reported); /* Only for who asks, and it never stopped. */
}

TEST(test_store_leveldb_iterator_ends_at_damage)
{
    struct test_store *t = *state;
    struct store_iter *it = NULL;
    make_with_replaced_rows(t);
    test_store_open(t, false);
    assert_int_equal(store_iter_new(t->store, &it), OK);
    for (store_iter_seek(it, bytes_str("")); store_iter_valid(it); store_iter_next(it)) {
        assert_int_equal(store_iter_value(it).size, VALUE_SIZE + 1);
    }
    assert_int_equal(store_iter_error(it), ERR_CORRUPT);
    store_iter_seek(it, bytes_str("\xff")); /* It does not recover. */
    assert_false(store_iter_valid(it));
    assert_int_equal(store_iter_error(it), ERR_CORRUPT);
    store_iter_free(it);
}

/* ---- the directory ---- */

/* The path of a file or directory `name` behind that of the store, "/x" being in it. */
static const char *path_with(const struct test_store *t, const char *name)
{
    static char path[TEMPDIR_PATH_MAX];
    (void) snprintf(path, sizeof path, "%.400s%s", t->path, name);
    return path;
}

TEST(test_store_leveldb_half_made_directory_is_not_found)
{
    struct test_store *t = *state;
    assert_int_equal(mkdir(path_with(t, ".tmp"), 0700), 0);
    file_write(path_with(t, ".tmp/MANIFEST-000001"), "half");
    assert_int_equal(test_store_try_open(t, false), ERR_NOT_FOUND);
    assert_true(test_store_says(t, "interrupted"));
    test_store_open(t, true);
    fill(t, 0, 3);
    assert_int_equal(test_store_rows(t), 3);
    assert_int_not_equal(access(path_with(t, ".tmp"), F_OK), 0);
}

TEST(test_store_leveldb_create_where_something_is_touches_nothing)
{
    struct test_store *t = *state;
    assert_int_equal(mkdir(t->path, 0700), 0);
    assert_int_equal(test_store_try_open(t, false), ERR_NOT_FOUND);
    assert_true(test_store_says(t, "empty"));
    file_write(path_with(t, "/letters"), "dear");
    assert_int_equal(test_store_try_open(t, true), ERR_EXISTS);
    assert_int_equal(test_store_try_open(t, false), ERR_CORRUPT);
    assert_int_equal(file_size(path_with(t, "/letters")), 4);
    (void) unlink(path_with(t, "/letters"));
    test_store_open(t, true); /* An empty directory is no obstacle. */
}

/* A directory below path.tmp is not of our making: it is not emptied away. */
TEST(test_store_leveldb_create_refuses_strange_leftovers)
{
    struct test_store *t = *state;
    assert_int_equal(mkdir(path_with(t, ".tmp"), 0700), 0);
    assert_int_equal(mkdir(path_with(t, ".tmp/precious"), 0700), 0);
    assert_int_equal(test_store_try_open(t, true), ERR_IO);
    assert_true(test_store_says(t, "cannot empty"));
    assert_int_equal(access(path_with(t, ".tmp/precious"), F_OK), 0);
}

/* The directory itself, without LevelDB behind it. */
TEST(test_store_dir_second_open_is_locked)
{
    struct test_store *t = *state;
    struct store_dir *first = NULL;
    struct store_dir *second = NULL;
    assert_int_equal(store_dir_create(t->path, &first, NULL), OK);
    assert_int_equal(store_dir_create(t->path, &second, NULL), ERR_LOCKED);
    file_write(path_with(t, ".tmp/data"), "12345");
    assert_int_equal(store_dir_open(t->path, "data", &second, NULL), ERR_NOT_FOUND);
    assert_int_equal(store_dir_commit(first, NULL), OK);
    assert_string_equal(store_dir_path(first), t->path);
    assert_int_equal(store_dir_size_at(store_dir_path(first)), 5);
    assert_int_equal(store_dir_open(t->path, "data", &second, NULL), ERR_LOCKED);
    store_dir_close(first);
    assert_int_equal(store_dir_open(t->path, "data", &second, NULL), OK);
    store_dir_close(second);
    second = NULL;
    assert_int_equal(store_dir_open(t->path, "marker", &second, &t->error), ERR_CORRUPT);
    assert_true(test_store_says(t, "marker"));
    assert_null(second);
    store_dir_close(NULL);
}

TEST(test_store_leveldb_create_in_missing_parent_names_remedy)
{
    struct test_store *t = *state;
    t->path = path_with(t, "/no/such");
    assert_int_equal(test_store_try_open(t, true), ERR_IO);
    assert_true(test_store_says(t, t->path));
    assert_true(test_store_says(t, "No such file or directory"));
    assert_true(test_store_says(t, "create the directory"));
}

TEST(test_store_leveldb_trailing_slash_is_the_same_store)
{
    struct test_store *t = *state;
    t->path = path_with(t, "//");
    test_store_open(t, true);
    fill(t, 0, 2);
    test_store_close(t);
    t->path = t->own_path;
    assert_int_equal(test_store_rows(t), 2);
}

TEST(test_store_leveldb_lock_of_other_process_is_locked)
{
    struct test_store *t = *state;
    int to_child[2];
    int to_parent[2];
    char byte = 0;
    make(t, false);
    assert_int_equal(pipe(to_child), 0);
    assert_int_equal(pipe(to_parent), 0);
    pid_t pid = fork();
    assert_true(pid >= 0);
    if (pid == 0) {
        close(to_child[1]);
        test_store_open(t, false);
        ssize_t n = write(to_parent[1], "x", 1);
        n += read(to_child[0], &byte, 1);
        _exit((int) n - 1);
    }
    close(to_child[0]);
    assert_int_equal(read(to_parent[0], &byte, 1), 1);
    assert_int_equal(test_store_try_open(t, false), ERR_LOCKED);
    assert_true(test_store_says(t, t->path));
    assert_true(test_store_says(t, "running process"));
    close(to_child[1]);
    int status = 0;
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_int_equal(test_store_rows(t), ROWS); /* The dead hold no lock. */
    close(to_parent[0]);
    close(to_parent[1]);
}

/* ---- a full disk (D6, D7) ---- */

/* Mounts a small file system on the directory of the test. */
static void mount_small(const struct test_store *t)
{
    if (mount("tmpfs", t->dir, "tmpfs", 0, "size=3m") != 0) {
        print_message("mounting a small tmpfs is not permitted here (%s): skipped\n",
                      strerror(errno));
        skip();
    }
}

/* Fills it with a file that is then at this path. */
static void fill_disk(const char *filler)
{
    static const uint8_t zeros[4096];
    int fd = open(filler, O_WRONLY | O_CREAT, 0600);
    assert_true(fd >= 0);
    for (ssize_t n = 1; n > 0;) {
        n = write(fd, zeros, sizeof zeros);
    }
    close(fd);
}

/* Room appears again after the failure, and still nothing is written. */
TEST(test_store_leveldb_full_disk_is_final_and_keeps_what_was_acknowledged)
{
    struct test_store *t = *state;
    const char *filler = path_with(t, ".filler");
    int rows = 0;
    int rc = OK;
    mount_small(t);
    test_store_open(t, true);
    fill_disk(filler);
    while (rc == OK) {
        rc = test_store_put(t, (uint32_t) rows, 3000, true);
        rows += rc == OK ? 1 : 0;
    }
    assert_int_equal(rc, ERR_NO_SPACE);
    assert_non_null(strstr(store_last_error(t->store), "No space left"));
    (void) unlink(filler);
    assert_int_equal(test_store_put(t, (uint32_t) rows, 10, true), ERR_NO_SPACE);
    assert_int_equal(test_store_put(t, (uint32_t) rows + 1, 10, false), ERR_NO_SPACE);
    assert_in_range(test_store_rows(t), rows, rows + 1);
}

TEST(test_store_leveldb_create_on_full_disk_is_no_space)
{
    struct test_store *t = *state;
    const char *filler = path_with(t, ".filler");
    mount_small(t);
    fill_disk(filler);
    assert_int_equal(test_store_try_open(t, true), ERR_NO_SPACE);
    assert_true(test_store_says(t, "free space"));
    (void) unlink(filler);
    assert_int_equal(test_store_try_open(t, false), ERR_NOT_FOUND);
    test_store_open(t, true);
}

static bool is_mapped(const char *name)
{
    char line[1024];
    bool found = false;
    FILE *maps = fopen("/proc/self/maps", "r");
    while (fgets(line, sizeof line, maps) != NULL) {
        found = found || strstr(line, name) != NULL;
    }
    (void) fclose(maps);
    return found;
}

TEST(test_store_leveldb_from_the_archive_maps_no_table)
{
    struct test_store *t = *state;
    test_store_open(t, true);
    test_store_fill(t, 0, 3);
    assert_int_equal(test_store_rows(t), 3);
    const bool tested = leveldb_major_version() == 1 && leveldb_minor_version() == 23;
    assert_int_equal(is_mapped(".ldb"), is_mapped("libleveldb.so") || !tested);
}

enum { LARGE_ROW = 50000 };

static void put_large(struct test_store *t, uint32_t count)
{
    for (uint32_t n = 0; n < count; n++) {
        assert_ok(test_store_put(t, n, LARGE_ROW, false));
    }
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

/* Returns the number of slices. */
static uint32_t defragment(struct test_store *t)
{
    struct store_place place = {0};
    uint32_t slices = 1;
    int rc;
    while ((rc = store_defragment(t->store, &place, UINT64_MAX)) == ERR_AGAIN) {
        slices++;
    }
    assert_ok(rc);
    return slices;
}

TEST(test_store_leveldb_defragment_frees_rows_of_the_write_buffer)
{
    struct test_store *t = *state;
    test_store_open(t, true);
    put_large(t, 15);
    delete_rows(t, 1, 15);
    assert_int_equal(defragment(t), 1);
    assert_in_range(store_disk_size(t->store), LARGE_ROW, 2 * LARGE_ROW);
    assert_int_equal(test_store_rows(t), 1);
}

TEST(test_store_leveldb_defragment_frees_rows_that_an_iterator_has_kept)
{
    struct test_store *t = *state;
    struct store_iter *it;
    test_store_open(t, true);
    put_large(t, 1000);
    assert_ok(store_iter_new(t->store, &it));
    delete_rows(t, 10, 1000);
    assert_true(defragment(t) > 1);
    assert_true(store_disk_size(t->store) > 1000 * LARGE_ROW);
    store_iter_free(it);
    assert_true(defragment(t) > 1);
    assert_in_range(store_disk_size(t->store), 10 * LARGE_ROW, 14 * LARGE_ROW);
    assert_int_equal(test_store_rows(t), 10);
}

TEST(test_store_leveldb_defragment_does_not_fill_the_disk)
{
    struct test_store *t = *state;
    struct store_place place = {0};
    const char *filler = path_with(t, ".filler");
    mount_small(t);
    test_store_open(t, true);
    put_large(t, 15);
    delete_rows(t, 1, 15);
    fill_disk(filler);
    assert_int_equal(truncate(filler, 2 << 20), 0);
    assert_int_equal(store_defragment(t->store, &place, LARGE_ROW), ERR_DISK_FULL);
    (void) unlink(filler);
    assert_ok(store_defragment(t->store, &place, LARGE_ROW));
    assert_int_equal(test_store_rows(t), 1);
}

static void *reclaim_all(void *store)
{
    return store_reclaim(store, bytes_str(""), bytes_str("\xff"), 0) ? store : NULL;
}

static bool diary_says(struct test_store *t, const char *text)
{
    char diary[4096] = "";
    FILE *f = fopen(path_with(t, "/LOG"), "re");
    assert_non_null(f);
    bool says = fread(diary, 1, sizeof diary - 1, f) > 0 && strstr(diary, text) != NULL;
    (void) fclose(f);
    return says;
}

/* There is room for the write-ahead file, but not for its table. LevelDB would end with SIGSEGV. */
TEST(test_store_leveldb_write_on_a_tight_disk_waits_for_the_reclaim)
{
    enum { COUNT = 100000, BUFFER = 1 << 20 };
    struct test_store *t = *state;
    const struct store_options roomy = {0};
    struct stat st;
    pthread_t thread;
    mount_small(t);
    assert_int_equal(mount(NULL, t->dir, NULL, MS_REMOUNT, "size=16m"), 0);
    test_store_open(t, true);
    for (int turn = 0; turn < 3; turn++) { /* leaves a table of rows, and one of their deletes */
        test_store_close(t);
        assert_ok(store_open(t->ops, t->path, &roomy, &t->store, NULL));
        for (uint32_t n = 0; turn == 0 && n < COUNT; n++) {
            assert_ok(test_store_put(t, n, 20, false));
        }
        delete_rows(t, 0, turn == 1 ? COUNT : 0);
    }
    test_store_open(t, false);
    fill_disk(path_with(t, ".filler"));
    assert_int_equal(stat(path_with(t, ".filler"), &st), 0);
    assert_int_equal(truncate(path_with(t, ".filler"), st.st_size - BUFFER * 3 / 2), 0);
    assert_int_equal(pthread_create(&thread, NULL, reclaim_all, t->store), 0);
    while (!diary_says(t, "Compacting")) {
        (void) sched_yield();
    }
    assert_ok(test_store_put(t, 0, BUFFER, true));
    assert_ok(test_store_put(t, 1, 20, true));
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_ok(test_store_put(t, 2, 20, true));
}
