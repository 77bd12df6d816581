/*
 * test_logstore_damage.c - what every log store says of a log that is damaged, or of another format
 * (D5, D8).
 *
 * Damage is done to the rows, through the store that has them.
 */

#include <string.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/hash/crc32c.h"
#include "base/mem.h"
#include "consensus/consensus.h"
#include "kv/disk/log/logrow.h"
#include "lab/support/entries.h"
#include "tests/support/test.h"
#include "tests/support/test_logstore.h"

/* Closes the log and reads one of its rows. */
static void read_row(struct test_logstore *t, struct logrow_key key)
{
    test_logstore_close(t);
    test_store_open(t->rows, false);
    int rc = store_get(t->rows->store, logrow_key_bytes(&key), &t->rows->value);
    ASSERT(rc == OK);
}

/* Writes a row, or deletes it if there is no value, and closes the rows. */
static void write_row(struct test_logstore *t, struct logrow_key key, struct bytes value)
{
    struct store_batch *batch = store_batch_new();
    if (value.size == 0) {
        store_batch_delete(batch, logrow_key_bytes(&key));
    } else {
        store_batch_put(batch, logrow_key_bytes(&key), value);
    }
    int rc = store_write(t->rows->store, batch, true);
    ASSERT(rc == OK);
    store_batch_free(batch);
    test_store_close(t->rows);
}

static void delete_row(struct test_logstore *t, struct logrow_key key)
{
    read_row(t, key);
    write_row(t, key, bytes_of(NULL, 0));
}

static void copy_row(struct test_logstore *t, struct logrow_key from, struct logrow_key to)
{
    read_row(t, from);
    write_row(t, to, buf_bytes(&t->rows->value));
}

/* Flips a bit of the byte at `offset`; false behind the end of the row. */
static bool flip_row(struct test_logstore *t, struct logrow_key key, size_t offset)
{
    read_row(t, key);
    bool there = offset < t->rows->value.size;
    if (there) {
        t->rows->value.data[offset] ^= (uint8_t) (1 << offset % 8);
        write_row(t, key, buf_bytes(&t->rows->value));
    }
    test_store_close(t->rows);
    return there;
}

/* The code of opening and recovering. */
static int open_and_recover(struct test_logstore *t)
{
    int rc = test_logstore_try_open(t, false);
    if (rc != OK) {
        return rc;
    }
    /* What is in front of the part that is wanted is checked all the same. */
    const char *tail = test_logstore_contents(t, 1000000);
    bool corrupt = strcmp(tail, "ERR_CORRUPT") == 0;
    assert_int_equal(strcmp(test_logstore_contents(t, 0), "ERR_CORRUPT") == 0, corrupt);
    return corrupt ? ERR_CORRUPT : OK;
}

/* Entries 1 to 3, and a promise for slot 2. */
static void make_with_promise(struct test_logstore *t)
{
    struct log_write *w = log_write_new();
    t->engine = ENGINE_PAXOS;
    test_logstore_open(t, true);
    test_logstore_append(t, 1, 1, 3);
    log_write_promise(w, (struct slot_promise){.index = 2, .ballot = 5});
    int rc = test_logstore_write(t, w);
    ASSERT(rc == OK);
}

TEST_FIXTURE(test_logstore_setup, test_logstore_teardown)
TEST_VARIANTS(test_logstore_choose)

TEST(test_logstore_raft_missing_entry_is_corrupt)
{
    struct test_logstore *t = *state;
    test_logstore_open(t, true);
    test_logstore_append(t, 1, 1, 9);
    delete_row(t, logrow_key(LOGROW_ENTRY, 5));
    test_logstore_open(t, false);
    assert_string_equal(test_logstore_contents(t, 0), "ERR_CORRUPT");
    assert_true(test_logstore_says(t, t->rows->path));
    assert_true(test_logstore_says(t, "entry 5 is missing"));
    /* Also when only what is behind it is wanted. */
    assert_string_equal(test_logstore_contents(t, 8), "ERR_CORRUPT");
    assert_string_equal(test_logstore_read(t, 1, 4, 100000), "1@1 2@1 3@1 4@1");
    assert_string_equal(test_logstore_read(t, 3, 9, 100000), "ERR_CORRUPT");
    assert_string_equal(test_logstore_read(t, 5, 5, 100000), "ERR_CORRUPT");
    assert_non_null(strstr(logstore_last_error(t->log), "entry 5 is missing"));
}

TEST(test_logstore_raft_missing_first_entry_is_corrupt)
{
    struct test_logstore *t = *state;
    test_logstore_open(t, true);
    test_logstore_append(t, 1, 1, 9);
    assert_int_equal(logstore_trim(t->log, pos_of(3, 1)), OK);
    delete_row(t, logrow_key(LOGROW_ENTRY, 4));
    assert_int_equal(open_and_recover(t), ERR_CORRUPT);
    assert_true(test_logstore_says(t, "entry 4 is missing"));
}

TEST(test_logstore_moved_row_is_corrupt)
{
    struct test_logstore *t = *state;
    make_with_promise(t);
    assert_int_equal(open_and_recover(t), OK);
    copy_row(t, logrow_key(LOGROW_ENTRY, 3), logrow_key(LOGROW_ENTRY, 4));
    assert_int_equal(open_and_recover(t), ERR_CORRUPT);
    assert_true(test_logstore_says(t, "entry 4"));
    delete_row(t, logrow_key(LOGROW_ENTRY, 4));
    assert_int_equal(open_and_recover(t), OK);
    copy_row(t, logrow_key(LOGROW_PROMISE, 2), logrow_key(LOGROW_PROMISE, 3));
    assert_int_equal(open_and_recover(t), ERR_CORRUPT);
    assert_true(test_logstore_says(t, "promise 3"));
}

TEST(test_logstore_missing_single_row_is_corrupt)
{
    static const enum logrow_tag tags[] = {LOGROW_IDENTITY, LOGROW_INCARNATION,
                                           LOGROW_HARD,     LOGROW_TRIMMED,
                                           LOGROW_WRITTEN,  LOGROW_CONFIGURATION,
                                           LOGROW_FORGOTTEN};
    struct test_logstore *t = *state;
    test_logstore_open(t, true);
    test_logstore_append(t, 1, 1, 3);
    for (size_t i = 0; i < ARRAY_SIZE(tags); i++) {
        const struct logrow_key key = logrow_key(tags[i], 0);
        const struct logrow_key aside = {.data = {'z'}, .size = 1}; /* nobody looks there */
        copy_row(t, key, aside);
        delete_row(t, key);
        assert_int_equal(open_and_recover(t), ERR_CORRUPT);
        assert_true(test_logstore_says(t, t->rows->path));
        assert_true(test_logstore_says(t, "missing"));
        copy_row(t, aside, key);
        assert_int_equal(open_and_recover(t), OK);
    }
}

TEST(test_logstore_flipped_bit_in_any_row_is_corrupt)
{
    struct test_logstore *t = *state;
    const struct logrow_key keys[] = {
        logrow_key(LOGROW_ENTRY, 2),    logrow_key(LOGROW_PROMISE, 2),
        logrow_key(LOGROW_HARD, 0),     logrow_key(LOGROW_TRIMMED, 0),
        logrow_key(LOGROW_IDENTITY, 0), logrow_key(LOGROW_INCARNATION, 0),
        logrow_key(LOGROW_WRITTEN, 0),  logrow_key(LOGROW_CONFIGURATION, 0),
    };
    make_with_promise(t);
    for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
        for (size_t at = 0; flip_row(t, keys[i], at); at++) {
            assert_int_equal(open_and_recover(t), ERR_CORRUPT);
            assert_true(test_logstore_says(t, t->rows->path));
            (void) flip_row(t, keys[i], at);
        }
    }
    assert_int_equal(open_and_recover(t), OK);
}

TEST(test_logstore_read_of_flipped_bit_is_corrupt)
{
    struct test_logstore *t = *state;
    const struct logrow_key key = logrow_key(LOGROW_ENTRY, 2);
    test_logstore_open(t, true);
    test_logstore_append(t, 1, 1, 3);
    for (size_t at = 0; flip_row(t, key, at); at += 5) {
        test_logstore_open(t, false);
        assert_string_equal(test_logstore_read(t, 1, 1, 1000), "1@1");
        assert_string_equal(test_logstore_read(t, 1, 3, 1000), "ERR_CORRUPT");
        assert_string_equal(test_logstore_read(t, 2, 3, 0), "ERR_CORRUPT");
        assert_non_null(strstr(logstore_last_error(t->log), "entry 2"));
        (void) flip_row(t, key, at);
    }
}

/* Begins configuration `number` behind the slot of the same number. */
static void write_stop_sign(struct test_logstore *t, uint32_t number, enum engine_id engine)
{
    const struct configuration next = {.number = number, .engine = (uint8_t) engine};
    uint8_t bytes[CONFIGURATION_SIZE_MAX];
    struct log_write *w = log_write_new();
    w->stop_sign = xcalloc(1, sizeof *w->stop_sign);
    w->stop_sign->index = number;
    w->stop_sign->epoch = epoch_first(number - 1);
    w->stop_sign->value = value_new_config(bytes_of(bytes, configuration_encode(&next, bytes)));
    w->hard_set = true;
    w->hard.epoch = epoch_first(number);
    assert_ok(test_logstore_write(t, w));
}

/* Without the last one the node would run an engine of the past. */
TEST(test_logstore_damaged_or_missing_stop_sign_is_corrupt)
{
    struct test_logstore *t = *state;
    const struct logrow_key last = logrow_key(LOGROW_STOP_SIGN, 2);
    test_logstore_open(t, true);
    write_stop_sign(t, 1, ENGINE_RAFT);
    write_stop_sign(t, 2, ENGINE_PAXOS);
    test_logstore_append(t, 1, 5, 5); /* a hole is no damage any more */
    assert_ok(open_and_recover(t));
    assert_true(flip_row(t, last, 20));
    assert_int_equal(open_and_recover(t), ERR_CORRUPT);
    delete_row(t, last);
    assert_int_equal(open_and_recover(t), ERR_CORRUPT);
    assert_true(test_logstore_says(t, "stop-sign 2 is missing"));
}

TEST(test_logstore_other_format_is_refused)
{
    struct test_logstore *t = *state;
    const struct logrow_key key = logrow_key(LOGROW_IDENTITY, 0);
    test_logstore_open(t, true);
    read_row(t, key);
    struct buf *row = &t->rows->value;
    enc_put_u32(row->data + LOGROW_VERSION_AT, 77);
    enc_put_u32(row->data, crc32c(crc32c(0, "i", 1), row->data + 4, row->size - 4));
    write_row(t, key, buf_bytes(row));
    assert_int_equal(open_and_recover(t), ERR_VERSION);
    assert_true(test_logstore_says(t, t->rows->path));
    assert_true(test_logstore_says(t, "version 77"));
    assert_true(test_logstore_says(t, "version 4"));
}

/* Damage in a table of LevelDB: entries that are in it are not given, and none is left out. */
TEST(test_logstore_damaged_table_stops_recovery)
{
    struct test_logstore *t = *state;
    uint32_t corrupt = 0;
    char file[TEMPDIR_PATH_MAX];
    char sound[4096];
    if (t->rows->ops != store_by_name("leveldb")) {
        return; /* tests/unit/kv/disk/test_store_segments.c, tests/lab/test_disk_faithful.c */
    }
    test_logstore_open(t, true);
    test_logstore_append(t, 1, 1, 150);
    test_logstore_open(t, false); /* Opening moves the entries to a table. */
    (void) snprintf(sound, sizeof sound, "%s", test_logstore_contents(t, 0));
    test_logstore_close(t);
    assert_true(tempdir_find(t->rows->path, NULL, ".ldb", 1, file)); /* behind that of creation */
    for (size_t at = 100; at < file_size(file) - 48; at += 997) {
        file_flip(file, at, 1);
        if (open_and_recover(t) == OK) { /* The block has only rows that were replaced since. */
            assert_string_equal(test_logstore_contents(t, 0), sound);
            assert_string_equal(test_logstore_read(t, 1, 150, 1 << 30), sound);
        } else {
            assert_true(test_logstore_says(t, t->rows->path));
            corrupt++;
        }
        test_logstore_close(t);
        file_flip(file, at, 1);
    }
    assert_true(corrupt > 3);
}
