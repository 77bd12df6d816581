/*
 * test_disk.c - the model disk (lab/sim/disk.h): crashes, calls that fail, whole disks.
 * Damage is in test_disk_damage.c.
 *
 * The contract suites run over the model as well; test_disk_faithful.c compares it with LevelDB.
 */

#include <string.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/mem.h"
#include "base/rng.h"
#include "lab/sim/disk_internal.h"
#include "tests/support/test.h"
#include "tests/support/test_store.h"

enum { SEEDS = 200 };

static const char state_path[] = "node/state"; /* as test_store has it */
static const char log_path[] = "node/log";

/* ---- crashes ---- */

/* D2. */
TEST(test_disk_synced_write_survives_crash)
{
    struct test_store *t = test_store_simulated(1, TEST_STORE_BUFFER);
    for (uint32_t n = 0; n < 100; n++) {
        test_store_fill(t, n, 1);
        sim_disk_crash(t->disk);
        assert_int_equal(test_store_rows(t), n + 1);
    }
    assert_int_equal(t->disk->counts.lost_records, 0);
    test_store_free(t);
}

TEST(test_disk_unsynced_write_survives_kill_and_may_go_in_crash)
{
    uint32_t lost = 0;
    uint32_t kept = 0;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct test_store *t = test_store_simulated(seed, TEST_STORE_BUFFER);
        test_store_fill(t, 0, 1);
        assert_int_equal(test_store_put(t, 1, TEST_ROW_SIZE, false), OK);
        sim_disk_kill(t->disk);
        assert_int_equal(test_store_rows(t), 2);
        assert_int_equal(test_store_put(t, 2, TEST_ROW_SIZE, false), OK);
        sim_disk_crash(t->disk);
        int rows = test_store_rows(t);
        assert_true(rows == 2 || rows == 3);
        lost += rows == 2 ? 1 : 0;
        kept += rows == 3 ? 1 : 0;
        assert_int_equal(t->disk->counts.lost_records, rows == 2 ? 1 : 0);
        test_store_free(t);
    }
    assert_true(lost > SEEDS / 10);
    assert_true(kept > SEEDS / 10);
}

/* What a process wrote before it died is written, but a later power loss may take it. */
TEST(test_disk_crash_after_kill_takes_unsynced)
{
    uint32_t lost = 0;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct test_store *t = test_store_simulated(seed, TEST_STORE_BUFFER);
        assert_int_equal(test_store_put(t, 0, TEST_ROW_SIZE, false), OK);
        sim_disk_kill(t->disk);
        sim_disk_crash(t->disk);
        lost += test_store_rows(t) == 0 ? 1 : 0;
        test_store_free(t);
    }
    assert_true(lost > SEEDS / 10);
}

TEST(test_disk_torn_record_is_dropped)
{
    uint32_t torn = 0;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct test_store *t = test_store_simulated(seed, 1 << 20);
        test_store_fill(t, 0, 2);
        for (uint32_t n = 2; n < 5; n++) {
            assert_int_equal(test_store_put(t, n, 40000, false), OK); /* spans blocks of the file */
        }
        sim_disk_crash(t->disk);
        const struct sim_wal *w = sim_files_wal(&sim_disk_db(t->disk, SCENARIO_FILE_STATE)->files);
        assert_true(!sim_wal_torn(w) || w->size % SIM_SECTOR == 0);
        uint64_t was_torn = t->disk->counts.torn_records;
        int rows = test_store_rows(t);
        assert_true(rows >= 2 && rows <= 5);
        assert_true(was_torn == 0 || rows < 5);
        torn += was_torn > 0 ? 1 : 0;
        test_store_free(t);
    }
    assert_true(torn > SEEDS / 10);
}

/* Fewer bytes than a header are left at the end of a block: what is there is no record. */
TEST(test_disk_padding_is_no_torn_end)
{
    struct test_store *t = test_store_simulated(1, 1 << 20);
    const size_t overhead = SIM_WAL_HEADER + 12 + 1 + 1 + 4 + 3; /* of a record with one row */
    assert_int_equal(test_store_put(t, 0, SIM_WAL_BLOCK - overhead - 3, true), OK);
    assert_int_equal(test_store_put(t, 1, TEST_ROW_SIZE, false), OK);
    struct sim_wal *w = sim_files_wal(&sim_disk_db(t->disk, SCENARIO_FILE_STATE)->files);
    assert_int_equal(sim_wal_whole(w), SIM_WAL_BLOCK + overhead - 2 + TEST_ROW_SIZE);
    assert_int_equal(sim_wal_cut(w, SIM_WAL_BLOCK + 1), 1);
    assert_int_equal(sim_wal_whole(w), SIM_WAL_BLOCK - 3);
    assert_true(sim_wal_torn(w));
    assert_int_equal(sim_wal_cut(w, SIM_WAL_BLOCK), 0);
    assert_false(sim_wal_torn(w));
    assert_int_equal(sim_wal_cut(w, SIM_WAL_BLOCK - 1), 0);
    assert_true(sim_wal_torn(w)); /* A writer pads whole blocks only. */
    assert_int_equal(sim_wal_cut(w, SIM_WAL_BLOCK - 3), 0);
    assert_false(sim_wal_torn(w));
    test_store_free(t);
}

TEST(test_disk_dead_store_gives_errors)
{
    for (int way = 0; way < 2; way++) {
        struct test_store *t = test_store_simulated(1, TEST_STORE_BUFFER);
        struct store_iter *it = NULL;
        test_store_fill(t, 0, 3);
        struct store *old = t->store;
        t->store = NULL;
        if (way == 0) {
            sim_disk_crash(t->disk);
        } else {
            sim_disk_kill(t->disk);
        }
        test_store_open(t, false); /* Before the dead one is closed. */
        struct store *live = t->store;
        t->store = old;
        assert_int_equal(test_store_put(t, 3, TEST_ROW_SIZE, true), ERR_IO);
        assert_int_equal(test_store_get(t, 1), ERR_IO);
        assert_int_equal(store_iter_new(old, &it), ERR_IO);
        assert_string_not_equal(store_last_error(old), "");
        store_close(old);
        t->store = live;
        test_store_fill(t, 3, 1);
        assert_int_equal(test_store_rows(t), 4);
        test_store_free(t);
    }
}

/* google/leveldb#193: un-synced rows at the end of a write-ahead file, synced ones in the next. Cut
 * between records it is a hole; inside one, the check refuses the file. */
TEST(test_disk_mixed_writes_leave_holes)
{
    uint32_t holes = 0;
    uint32_t refused = 0;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct test_store *t = test_store_simulated(seed, TEST_STORE_BUFFER);
        for (uint32_t n = 0; n < 60; n++) {
            assert_int_equal(test_store_put(t, n, TEST_ROW_SIZE, n % 20 == 0), OK);
        }
        sim_disk_crash(t->disk);
        uint64_t lost_holes = t->disk->counts.lost_holes;
        int rows = test_store_rows(t);
        assert_true(rows >= -1 || rows == ERR_CORRUPT);
        assert_int_equal(lost_holes > 0, rows < 0);
        holes += rows == -1 ? 1 : 0;
        refused += rows == ERR_CORRUPT ? 1 : 0;
        if (rows == ERR_CORRUPT) {
            assert_true(test_store_says(t, "incomplete record"));
        }
        test_store_free(t);
    }
    assert_true(holes > 0);
    assert_true(refused > 0);
}

/* ---- all writes synced: what a node does (D4, D8) ---- */

struct history {
    uint32_t told;  /* rows that were acknowledged */
    uint32_t tried; /* rows that may be there */
};

/* Writes and then makes the next fault; the store is dead or failed afterwards. */
static void random_fault(struct test_store *t, struct rng *rng, struct history *h)
{
    switch (rng_below(rng, 4)) {
    case 0:
        sim_disk_hold_syncs(t->disk);
        for (uint64_t more = rng_below(rng, 40); more > 0; more--) {
            int rc = test_store_put(t, h->tried, rng_below(rng, 1500), true);
            ASSERT(rc == OK);
            h->tried++; /* Told, but the power is gone. */
        }
        sim_disk_crash(t->disk);
        return;
    case 1:
        sim_disk_fail(t->disk, rng_chance(rng, 1, 2) ? SCENARIO_CALL_WRITE : SCENARIO_CALL_SYNC,
                      rng_chance(rng, 1, 2) ? ERR_IO : ERR_NO_SPACE);
        int rc = test_store_put(t, h->tried, rng_below(rng, 1500), true);
        ASSERT(rc != OK);
        h->tried++;
        break;
    default:
        break;
    }
    if (rng_chance(rng, 1, 2)) {
        sim_disk_kill(t->disk);
    }
    if (rng_chance(rng, 1, 2)) {
        sim_disk_crash(t->disk);
    }
}

/* A random life; the rows at the end. Asserts that no acknowledged row is lost and no gap is there.
 */
static uint32_t random_life(uint64_t seed, struct sim_disk_counts *ret_counts)
{
    struct test_store *t = test_store_simulated(seed, TEST_STORE_BUFFER);
    struct rng rng;
    struct history h = {0, 0};
    rng_init(&rng, seed ^ 0x5eed);
    for (uint32_t round = 0; round < 20; round++) {
        for (uint64_t more = rng_below(&rng, 60); more > 0; more--) {
            int rc = test_store_put(t, h.tried,
                                    rng_below(&rng, rng_chance(&rng, 1, 20) ? 3000 : 200), true);
            ASSERT(rc == OK);
            h.tried++;
        }
        h.told = h.tried;
        random_fault(t, &rng, &h);
        int rows = test_store_rows(t);
        assert_true(rows >= (int) h.told);
        assert_true(rows <= (int) h.tried);
        h.tried = (uint32_t) rows;
        h.told = (uint32_t) rows;
    }
    *ret_counts = t->disk->counts;
    test_store_free(t);
    return h.told;
}

TEST(test_disk_synced_writes_are_a_prefix_with_all_acknowledged)
{
    struct sim_disk_counts sum = {0};
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct sim_disk_counts c;
        (void) random_life(seed, &c);
        assert_int_equal(c.lost_holes, 0);
        assert_int_equal(c.refused_opens, 0);
        sum.lost_records += c.lost_records;
        sum.torn_records += c.torn_records;
        sum.zeroed_ends += c.zeroed_ends;
        sum.partial_appends += c.partial_appends;
        sum.failed_writes += c.failed_writes;
        sum.failed_syncs += c.failed_syncs;
        sum.tables += c.tables;
    }
    assert_true(sum.lost_records > 0); /* S4: it was not for want of faults. */
    assert_true(sum.torn_records > 0);
    assert_true(sum.zeroed_ends > 0);
    assert_true(sum.partial_appends > 0);
    assert_true(sum.failed_writes > 0);
    assert_true(sum.failed_syncs > 0);
    assert_true(sum.tables > 0);
}

/* S1. */
TEST(test_disk_same_seed_does_the_same)
{
    uint32_t different = 0;
    struct sim_disk_counts before = {0};
    for (uint64_t seed = 0; seed < 20; seed++) {
        struct sim_disk_counts a;
        struct sim_disk_counts b;
        assert_int_equal(random_life(seed, &a), random_life(seed, &b));
        assert_memory_equal(&a, &b, sizeof a);
        different += memcmp(&a, &before, sizeof a) != 0 ? 1 : 0;
        before = a;
    }
    assert_int_equal(different, 20);
}

/* A sync that lies is OK and makes nothing durable; the next one that is one makes all durable. */
TEST(test_disk_lying_sync_is_lost_until_the_next_honest_one)
{
    uint32_t lost = 0;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct test_store *t = test_store_simulated(seed, TEST_STORE_BUFFER);
        test_store_fill(t, 0, 2);
        sim_disk_lie(t->disk, true);
        test_store_fill(t, 2, 2);
        assert_int_equal(t->disk->counts.lies, 2);
        sim_disk_lie(t->disk, false);
        if (seed % 2 == 0) {
            test_store_fill(t, 4, 1);
        }
        sim_disk_crash(t->disk);
        int rows = test_store_rows(t);
        if (seed % 2 == 0) {
            assert_int_equal(rows, 5);
        } else {
            assert_true(rows >= 2);
            lost += rows < 4 ? 1 : 0;
        }
        test_store_free(t);
    }
    assert_true(lost > SEEDS / 10);
}

/* In both write-ahead files and both databases. */
TEST(test_disk_honest_sync_flushes_the_whole_disk)
{
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct test_store *t = test_store_simulated(seed, TEST_STORE_BUFFER);
        sim_disk_lie(t->disk, true);
        test_store_fill(t, 0, 30);
        sim_disk_lie(t->disk, false);
        t->path = log_path;
        test_store_open(t, true);
        test_store_fill(t, 0, 1);
        sim_disk_crash(t->disk);
        t->path = state_path;
        assert_int_equal(test_store_rows(t), 30);
        test_store_free(t);
    }
}

/* The later of two writes under way began when the earlier was synced, also when it is the first of
 * a new write-ahead file. */
TEST(test_disk_held_writes_go_from_the_end)
{
    uint32_t none = 0;
    uint32_t all = 0;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct test_store *t = test_store_simulated(seed, TEST_STORE_BUFFER);
        test_store_fill(t, 0, 15);
        sim_disk_hold_syncs(t->disk);
        test_store_fill(t, 15, 10);
        assert_int_equal(test_store_get(t, 24), OK);
        sim_disk_crash(t->disk);
        int rows = test_store_rows(t);
        assert_true(rows >= 15 && rows <= 25);
        none += rows == 15 ? 1 : 0;
        all += rows == 25 ? 1 : 0;
        test_store_fill(t, (uint32_t) rows, 1); /* It was until the crash only. */
        sim_disk_crash(t->disk);
        assert_int_equal(test_store_rows(t), rows + 1);
        test_store_free(t);
    }
    assert_true(all > 0);
    assert_true(all < SEEDS);
    assert_int_equal(none, 0); /* The first file was full: what is in the second began later. */
}

/* D4: also the whole database. */
TEST(test_disk_held_creation_is_all_or_nothing)
{
    uint32_t there = 0;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct test_store *t = test_store_simulated(seed, TEST_STORE_BUFFER);
        struct store_batch *initial = store_batch_new();
        store_batch_put(initial, bytes_of("\0\0\0\0", 4), bytes_of(NULL, 0));
        const struct store_options options = {.create = true,
                                              .initial = initial,
                                              .device = t->disk};
        test_store_close(t);
        t->path = log_path;
        sim_disk_hold_syncs(t->disk);
        assert_int_equal(store_open(t->ops, t->path, &options, &t->store, NULL), OK);
        sim_disk_crash(t->disk);
        int rows = test_store_rows(t);
        assert_true(rows == 1 || rows == ERR_NOT_FOUND);
        there += rows == 1 ? 1 : 0;
        if (rows == ERR_NOT_FOUND) {
            test_store_open(t, true);
        }
        store_batch_free(initial);
        test_store_free(t);
    }
    assert_true(there > SEEDS / 10);
    assert_true(there < SEEDS - SEEDS / 10);
}

/* ---- calls that fail (D6, D7) ---- */

static void failed_write(enum scenario_disk_call call, int err, bool *ret_lost, bool *ret_kept,
                         uint64_t seed)
{
    struct test_store *t = test_store_simulated(seed, TEST_STORE_BUFFER);
    test_store_fill(t, 0, 5);
    sim_disk_fail(t->disk, call, err);
    assert_int_equal(test_store_put(t, 5, TEST_ROW_SIZE, true), err);
    assert_int_equal(test_store_get(t, 5), ERR_NOT_FOUND); /* Not for readers of this process. */
    assert_int_equal(test_store_put(t, 5, TEST_ROW_SIZE, true), err);
    assert_int_equal(test_store_put(t, 6, TEST_ROW_SIZE, false), err);
    assert_non_null(
        strstr(store_last_error(t->store), err == ERR_IO ? "Input/output error" : "No space left"));
    assert_int_equal(test_store_get(t, 4), OK);
    test_store_close(t);
    const struct sim_wal *w = sim_files_wal(&sim_disk_db(t->disk, SCENARIO_FILE_STATE)->files);
    assert_int_equal(sim_wal_torn(w) && call == SCENARIO_CALL_WRITE,
                     t->disk->counts.partial_appends == 1);
    int rows = test_store_rows(t);
    assert_true(rows == 5 || rows == 6);
    assert_true(rows == 5 || err == ERR_IO || call == SCENARIO_CALL_SYNC);
    *ret_lost = *ret_lost || rows == 5;
    *ret_kept = *ret_kept || rows == 6;
    test_store_fill(t, 5, 2);
    sim_disk_crash(t->disk);
    assert_int_equal(test_store_rows(t), 7);
    assert_int_equal(t->disk->counts.failed_writes, call == SCENARIO_CALL_WRITE ? 1 : 0);
    assert_int_equal(t->disk->counts.failed_syncs, call == SCENARIO_CALL_SYNC ? 1 : 0);
    assert_int_equal(t->disk->counts.no_space_writes, err == ERR_NO_SPACE ? 1 : 0);
    assert_true(err == ERR_IO || call == SCENARIO_CALL_SYNC ||
                t->disk->counts.partial_appends == 1);
    test_store_free(t);
}

TEST(test_disk_failed_write_is_final_and_proves_nothing)
{
    bool lost[3] = {false};
    bool kept[3] = {false};
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        failed_write(SCENARIO_CALL_WRITE, ERR_IO, &lost[0], &kept[0], seed);
        failed_write(SCENARIO_CALL_SYNC, ERR_IO, &lost[1], &kept[1], seed);
        failed_write(SCENARIO_CALL_WRITE, ERR_NO_SPACE, &lost[2], &kept[2], seed);
    }
    for (uint32_t i = 0; i < 3; i++) {
        assert_true(lost[i]);
        assert_int_equal(kept[i], i < 2);
    }
}

TEST(test_disk_failed_sync_spares_unsynced_write)
{
    struct test_store *t = test_store_simulated(1, TEST_STORE_BUFFER);
    sim_disk_fail(t->disk, SCENARIO_CALL_SYNC, ERR_IO);
    assert_int_equal(test_store_put(t, 0, TEST_ROW_SIZE, false), OK); /* It makes no such call. */
    assert_int_equal(test_store_put(t, 1, TEST_ROW_SIZE, true), ERR_IO);
    test_store_free(t);
}

TEST(test_disk_fault_meets_open_and_create)
{
    for (uint32_t i = 0; i < 2; i++) {
        struct test_store *t = test_store_new(&sim_store_ops);
        enum scenario_disk_call call = i == 0 ? SCENARIO_CALL_WRITE : SCENARIO_CALL_SYNC;
        sim_disk_fail(t->disk, call, ERR_NO_SPACE);
        assert_int_equal(test_store_try_open(t, true), ERR_NO_SPACE);
        assert_true(test_store_says(t, "free space"));
        assert_true(test_store_says(t, t->path));
        assert_int_equal(test_store_try_open(t, false), ERR_NOT_FOUND);
        test_store_open(t, true);
        test_store_fill(t, 0, 3);
        sim_disk_fail(t->disk, call, ERR_IO);
        assert_int_equal(test_store_rows(t), ERR_IO);
        assert_int_equal(test_store_rows(t), 3);
        test_store_free(t);
    }
}

/* ---- whole disks (D3, D9) ---- */

TEST(test_disk_wipe_leaves_nothing)
{
    static const char *const paths[] = {log_path, state_path};
    struct test_store *t = test_store_new(&sim_store_ops);
    for (size_t i = 0; i < ARRAY_SIZE(paths); i++) {
        t->path = paths[i];
        test_store_open(t, true);
        test_store_fill(t, 0, 3);
    }
    sim_disk_crash(t->disk);
    sim_disk_wipe(t->disk);
    for (size_t i = 0; i < ARRAY_SIZE(paths); i++) {
        t->path = paths[i];
        assert_int_equal(test_store_try_open(t, false), ERR_NOT_FOUND);
        assert_true(test_store_says(t, "check the path"));
    }
    test_store_open(t, true);
    assert_int_equal(test_store_get(t, 0), ERR_NOT_FOUND);
    assert_int_equal(t->disk->counts.wipes, 1);
    test_store_free(t);
}

TEST(test_disk_restore_brings_synced_image_back)
{
    struct test_store *t = test_store_simulated(1, 1 << 20);
    test_store_fill(t, 0, 3);
    test_store_open(t, false);
    test_store_fill(t, 3, 3);
    assert_int_equal(test_store_put(t, 6, TEST_ROW_SIZE, false), OK);
    struct sim_disk_image *image = sim_disk_save(t->disk); /* The store is open. */
    test_store_fill(t, 7, 3);
    t->path = log_path;
    test_store_open(t, true);
    test_store_close(t);
    assert_true(sim_db_lose(sim_disk_db(t->disk, SCENARIO_FILE_STATE), SIM_CLASS_CURRENT));
    for (int again = 0; again < 2; again++) {
        sim_disk_restore(t->disk, image);
        t->path = state_path;
        assert_int_equal(test_store_rows(t), 6);
        test_store_fill(t, 6, 1); /* The image does not change with it. */
        t->path = log_path;
        assert_int_equal(test_store_try_open(t, false), ERR_NOT_FOUND);
    }
    assert_int_equal(t->disk->counts.restores, 2);
    sim_disk_image_free(image);
    image = sim_disk_save(t->disk);
    test_store_free(t);
    sim_disk_image_free(image); /* It lives longer than the disk. */
}

/* The time of a table is not part of what is saved: an image of two write-ahead files opens. */
TEST(test_disk_image_is_what_a_crash_leaves)
{
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct test_store *t = test_store_simulated(seed, TEST_STORE_BUFFER);
        test_store_fill(t, 0, (uint32_t) (10 + seed));
        struct sim_disk_image *image = sim_disk_save(t->disk);
        test_store_fill(t, (uint32_t) (10 + seed), 50);
        test_store_close(t);
        sim_disk_restore(t->disk, image);
        assert_int_equal(test_store_rows(t), 10 + seed);
        sim_disk_image_free(image);
        test_store_free(t);
    }
}
