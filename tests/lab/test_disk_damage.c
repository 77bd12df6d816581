/*
 * test_disk_damage.c - the model disk (lab/sim/disk.h): flipped bits and lost files, and who
 * notices.
 */

#include <string.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/rng.h"
#include "kv/disk/remedy.h"
#include "lab/sim/disk_internal.h"
#include "tests/support/test.h"
#include "tests/support/test_store.h"

enum { SEEDS = 200 };

/* ---- damage (D5, D8) ---- */

/* The classes of files there are, by what was done: everything in a write-ahead file; in a table;
 * in both. */
static struct test_store *with_rows(uint64_t seed, uint32_t in_table, uint32_t in_log)
{
    struct test_store *t = test_store_simulated(seed, 1 << 20);
    test_store_fill(t, 0, in_table);
    test_store_open(t, false);
    test_store_fill(t, in_table, in_log);
    test_store_close(t);
    return t;
}

TEST(test_disk_flip_of_checked_file_refuses_to_open)
{
    static const enum sim_class classes[] = {SIM_CLASS_CURRENT, SIM_CLASS_MANIFEST,
                                             SIM_CLASS_WAL_OLDER};
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        for (uint32_t i = 0; i < ARRAY_SIZE(classes); i++) {
            struct test_store *t = with_rows(seed, 5, 5);
            assert_true(sim_db_flip(sim_disk_db(t->disk, SCENARIO_FILE_STATE), classes[i]));
            for (int again = 0; again < 2; again++) {
                assert_int_equal(test_store_rows(t), ERR_CORRUPT);
            }
            assert_true(test_store_says(t, t->path));
            assert_true(test_store_says(t, REMEDY));
            assert_int_equal(t->disk->counts.flips, 1);
            assert_int_equal(t->disk->counts.refused_opens, 2);
            assert_int_equal(test_store_try_open(t, true), ERR_EXISTS);
            test_store_free(t);
        }
    }
}

/* D8: the last record that was synced is no torn end, but a torn end is one: most flips in there
 * tell nobody, and none brings anything back. */
TEST(test_disk_flip_in_torn_end_is_no_new_damage)
{
    uint32_t harmless = 0;
    uint32_t corrupt = 0;
    for (uint64_t seed = 0; seed < 2 * SEEDS; seed++) {
        struct test_store *t = test_store_simulated(seed, 1 << 20);
        sim_disk_hold_syncs(t->disk);
        assert_int_equal(test_store_put(t, 0, 3000, true), OK);
        sim_disk_crash(t->disk);
        struct sim_db *db = sim_disk_db(t->disk, SCENARIO_FILE_STATE);
        if (sim_wal_torn(sim_files_wal(&db->files))) {
            for (int more = 0; more < 3; more++) {
                assert_true(sim_db_flip(db, SIM_CLASS_WAL_OLDER));
            }
            int rows = test_store_rows(t);
            assert_true(rows == 0 || rows == ERR_CORRUPT);
            harmless += rows == 0 ? 1 : 0;
            corrupt += rows == ERR_CORRUPT ? 1 : 0;
        }
        test_store_free(t);
    }
    assert_true(harmless > 0);
    assert_true(corrupt > 0);
}

TEST(test_disk_flip_in_table_is_corrupt_where_it_is_read)
{
    enum { ROWS = 200 };
    uint32_t blocks = 0;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        uint32_t bad = 0;
        struct test_store *t = with_rows(seed, ROWS, 0);
        struct sim_db *db = sim_disk_db(t->disk, SCENARIO_FILE_STATE);
        assert_true(sim_db_flip(db, SIM_CLASS_TABLE));
        test_store_open(t, false); /* Nobody reads it here. */
        for (uint32_t n = 0; n < ROWS; n++) {
            int rc = test_store_get(t, n);
            assert_true(rc == OK || rc == ERR_CORRUPT);
            bad += rc == OK ? 0 : 1;
        }
        int rows = test_store_rows(t);
        assert_int_equal(rows, bad == 0 ? ROWS : ERR_CORRUPT);
        assert_true(bad == 0 || strstr(store_last_error(t->store), "Corruption") != NULL);
        assert_true(bad == 0 || t->disk->counts.corrupt_reads == bad + 1);
        /* A block has 4096 bytes of rows, the last one what is left. */
        uint32_t block = 4096 / (4 + TEST_ROW_SIZE + 11) + 1;
        assert_true(bad == 0 || bad == block || bad == ROWS % block || bad == ROWS);
        blocks += bad > 0 && bad < ROWS ? 1 : 0;
        test_store_free(t);
    }
    assert_true(blocks > SEEDS / 2);
}

/* An iterator gives what is before the damage and then stops; a newer row hides the old one from a
 * get, but not from an iterator. */
TEST(test_disk_iterator_stops_at_damaged_block)
{
    enum { ROWS = 200 };
    uint32_t tried = 0;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct test_store *t = with_rows(seed, ROWS, 0);
        struct sim_db *db = sim_disk_db(t->disk, SCENARIO_FILE_STATE);
        assert_true(sim_db_flip(db, SIM_CLASS_TABLE));
        const struct sim_damage *m = &db->files.damage[0];
        if (db->files.damage_count == 1 && m->before != NULL && !m->whole) {
            struct store_iter *it = NULL;
            uint32_t first = enc_get_be32(store_row_key(m->first).data);
            uint32_t next = 0;
            test_store_open(t, false);
            assert_int_equal(test_store_get(t, first), ERR_CORRUPT);
            assert_int_equal(test_store_put(t, first, 7, true), OK);
            assert_int_equal(test_store_get(t, first), OK);
            assert_int_equal(t->value.size, 7);
            assert_int_equal(store_iter_new(t->store, &it), OK);
            for (store_iter_seek(it, bytes_str("")); store_iter_valid(it); store_iter_next(it)) {
                assert_int_equal(enc_get_be32(store_iter_key(it).data), next);
                next++;
            }
            assert_int_equal(next, first);
            assert_int_equal(store_iter_error(it), ERR_CORRUPT);
            store_iter_seek(it, bytes_str(""));
            assert_false(store_iter_valid(it)); /* It does not recover. */
            store_iter_free(it);
            tried++;
        }
        test_store_free(t);
    }
    assert_true(tried > 0);
}

/* Also rows that nobody reads: merging tables does. Then the writer is told, after each start. */
TEST(test_disk_compaction_meets_damage)
{
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct test_store *t = with_rows(seed, 20, 0);
        struct sim_db *db = sim_disk_db(t->disk, SCENARIO_FILE_STATE);
        assert_true(sim_db_flip(db, SIM_CLASS_TABLE));
        bool harmless = db->files.damage_count == 0;
        int rc = OK;
        for (uint32_t n = 0; n < 20 && rc == OK; n++) {
            test_store_open(t, false);
            rc = test_store_put(t, 100 + n, TEST_ROW_SIZE, true);
        }
        assert_int_equal(rc, harmless ? OK : ERR_CORRUPT);
        test_store_open(t, false);
        assert_int_equal(test_store_put(t, 200, TEST_ROW_SIZE, true), harmless ? OK : ERR_CORRUPT);
        test_store_free(t);
    }
}

TEST(test_disk_lost_file_refuses_to_open)
{
    static const enum sim_class classes[] = {SIM_CLASS_CURRENT, SIM_CLASS_MANIFEST,
                                             SIM_CLASS_WAL_OLDER, SIM_CLASS_TABLE};
    for (uint32_t in_log = 0; in_log < 2; in_log++) { /* An empty write-ahead file too. */
        for (uint32_t i = 0; i < ARRAY_SIZE(classes); i++) {
            struct test_store *t = with_rows(1, 5, in_log);
            struct sim_db *db = sim_disk_db(t->disk, SCENARIO_FILE_STATE);
            assert_true(sim_db_lose(db, classes[i]));
            assert_false(sim_db_lose(db, classes[i]));
            assert_false(in_log > 0 && sim_db_flip(db, classes[i]));
            assert_int_equal(test_store_rows(t), ERR_CORRUPT);
            assert_true(test_store_says(t, "missing"));
            assert_int_equal(test_store_try_open(t, true), ERR_EXISTS);
            assert_int_equal(t->disk->counts.lost_files, 1);
            test_store_free(t);
        }
    }
}

/* The newer of two write-ahead files is in no MANIFEST. That is beyond any check, so it is done
 * only to who asks for it. */
TEST(test_disk_lost_newer_log_is_not_noticed)
{
    uint32_t silent = 0;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct test_store *t = test_store_simulated(seed, TEST_STORE_BUFFER);
        t->disk->options.lose_unnoticed = seed % 2 == 0;
        test_store_fill(t, 0, 25);
        test_store_close(t);
        assert_true(sim_disk_lose(t->disk, SCENARIO_FILE_STATE));
        int rows = test_store_rows(t);
        assert_int_equal(t->disk->counts.silent_losses > 0, rows != ERR_CORRUPT);
        assert_true(rows == ERR_CORRUPT || (rows > 0 && rows < 25));
        assert_true(rows == ERR_CORRUPT || seed % 2 == 0);
        silent += rows != ERR_CORRUPT ? 1 : 0;
        test_store_free(t);
    }
    assert_true(silent > 0);
}

/* Files are drawn: all kinds come, and only of the database that was meant. */
TEST(test_disk_damage_is_drawn_over_files_of_one_database)
{
    uint32_t opened = 0;
    uint32_t refused = 0;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct test_store *t = with_rows(seed, 5, 5);
        assert_false(sim_disk_flip(t->disk, SCENARIO_FILE_LOG));
        assert_false(sim_disk_lose(t->disk, SCENARIO_FILE_LOG));
        const char *state_path = t->path;
        t->path = "node/log";
        test_store_open(t, true);
        test_store_fill(t, 0, 3);
        test_store_close(t);
        assert_true(sim_disk_flip(t->disk, SCENARIO_FILE_STATE));
        assert_int_equal(test_store_rows(t), 3);
        t->path = state_path;
        int rc = test_store_try_open(t, false);
        opened += rc == OK ? 1 : 0;
        refused += rc == ERR_CORRUPT ? 1 : 0;
        test_store_free(t);
    }
    assert_int_equal(opened + refused, SEEDS);
    assert_true(opened > SEEDS / 10); /* tables */
    assert_true(refused > SEEDS / 2); /* the three others */
}
