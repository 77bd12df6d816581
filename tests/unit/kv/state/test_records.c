/*
 * test_records.c - rows in memory: which are found, which go first, and what a reader holds.
 */

#include <string.h>

#include "base/rng.h"
#include "kv/state/mvcc/records.h"
#include "kv/state/request.h"
#include "kv/state/rows.h"
#include "tests/support/test.h"

enum { ROW = 1000, LIMIT = 100 * ROW };

static struct records records;

static int begin(void **state)
{
    (void) state;
    records_init(&records, LIMIT);
    return 0;
}

static int end(void **state)
{
    (void) state;
    records_release(&records);
    return 0;
}

TEST_FIXTURE(begin, end)

static uint8_t filler(struct revision revision)
{
    return (uint8_t) (revision.main * 7 + revision.sub);
}

static void add(struct revision revision, size_t size)
{
    memset(records_add(&records, revision, size), filler(revision), size);
}

static void flush(void)
{
    struct records_flush rows = records_flush_begin(&records);
    records_flush_done(&records);
    records_flush_release(&rows);
}

static void fetch(struct revision revision)
{
    struct blob *row = blob_new(ROW);
    memset(row->data, filler(revision), ROW);
    records_cache(&records, revision, row);
    blob_unref(row);
}

static bool has(struct revision revision)
{
    struct bytes row = records_get(&records, revision);
    ASSERT(row.size == 0 || row.data[0] == filler(revision));
    ASSERT(row.size == 0 || row.data[row.size - 1] == filler(revision));
    return row.size > 0;
}

TEST(test_records_rows_of_any_size_stay_until_durable_and_the_newest_after_that)
{
    enum { REVISIONS = 600 };
    int64_t changes[REVISIONS];
    int64_t durable = 1;
    struct rng rng;
    rng_init(&rng, 1);
    for (int64_t main = 2; main < REVISIONS; main++) {
        changes[main] = rng_below(&rng, 8) == 0 ? 1 + (int64_t) rng_below(&rng, 30) : 1;
        for (int64_t sub = 0; sub < changes[main]; sub++) {
            add((struct revision){main, sub}, 1 + rng_below(&rng, 3 * ROW));
        }
        if (rng_below(&rng, 40) == 0) {
            flush();
            durable = main;
        }
        bool found = false;
        size_t clean = 0;
        for (struct revision at = {2, 0}; at.main <= main; at = (struct revision){at.main + 1, 0}) {
            for (; at.sub < changes[at.main]; at.sub++) {
                assert_true(has(at) || (!found && at.main <= durable));
                found = has(at);
                clean += at.main <= durable ? records_get(&records, at).size : 0;
            }
            assert_false(has(at));
        }
        assert_in_range(clean, durable > 100 ? LIMIT * 9 / 10 : 0, LIMIT);
    }
}

TEST(test_records_fetched_row_stays_while_it_is_read_and_goes_in_its_turn)
{
    const struct revision hot = {2, 0};
    const struct revision cold = {3, 0};
    fetch(hot);
    fetch(cold);
    fetch(cold);
    for (int64_t main = 10; main < 10 + 2 * LIMIT / ROW; main++) {
        add((struct revision){main, 0}, ROW);
        flush();
        assert_true(has(hot));
    }
    assert_false(has(cold));
    for (int64_t sub = 0; sub < LIMIT / ROW; sub++) {
        fetch((struct revision){4, sub});
    }
    assert_false(has(hot));
    assert_false(has((struct revision){9 + 2 * LIMIT / ROW, 0}));
    assert_true(has((struct revision){4, LIMIT / ROW / 2}));
}

TEST(test_records_reader_holds_its_row_and_no_neighbours)
{
    add((struct revision){2, 0}, 10);
    add((struct revision){3, 0}, 2 * LIMIT);
    struct blob *small = records_get_new(&records, (struct revision){2, 0});
    struct blob *large = records_get_new(&records, (struct revision){3, 0});
    assert_int_equal(small->size, 10);
    assert_ptr_equal(large->data, records_get(&records, (struct revision){3, 0}).data);
    flush();
    assert_null(records_get_new(&records, (struct revision){3, 0}));
    assert_int_equal(large->refs, 1);
    blob_unref(small);
    blob_unref(large);
}

TEST(test_records_are_found_on_both_sides_of_a_raise)
{
    const int64_t mains[] = {2, 3, 4 + RAISE_REVISIONS, 5 + RAISE_REVISIONS};
    for (size_t i = 0; i < 4; i++) {
        add((struct revision){mains[i], 0}, ROW);
    }
    for (size_t i = 0; i < 4; i++) {
        assert_true(has((struct revision){mains[i], 0}));
    }
    assert_false(has((struct revision){4, 0}));
}

TEST(test_records_are_found_beside_a_leap_that_is_shorter_than_the_ring)
{
    add((struct revision) {2, 0}, 8);
    add((struct revision) {3 + LEAP_REVISIONS, 0}, 8);
    for (int64_t sub = 0; sub < LEAP_REVISIONS + 5; sub++) {
        add((struct revision) {4 + LEAP_REVISIONS, sub}, 8);
    }
    assert_true(has((struct revision) {2, 0}));
    assert_true(has((struct revision) {3 + LEAP_REVISIONS, 0}));
    assert_true(has((struct revision) {4 + LEAP_REVISIONS, 0}));
}

TEST(test_records_large_flush_lends_all_rows_and_is_trimmed_in_steps)
{
    enum { ROWS = 50000 };
    add((struct revision){2, 0}, 8);
    flush();
    for (int64_t sub = 0; sub < ROWS; sub++) {
        add((struct revision){3, sub}, 8);
    }
    struct records_flush rows = records_flush_begin(&records);
    assert_int_equal(rows.count, ROWS);
    for (uint32_t i = 0; i < ROWS; i++) {
        struct revision revision;
        add((struct revision){4, i}, 8); /* the ring grows meanwhile */
        const struct bytes row = records_flush_row(&rows, i, &revision);
        assert_int_equal(row.data[7], filler(revision));
        assert_int_equal(revision.sub, i);
    }
    records_flush_done(&records);
    records_flush_release(&rows);
    fetch((struct revision){1, 0});
    assert_true(has((struct revision){3, ROWS / 2}));
    const struct records_stored stored = {.count = ROWS, .bytes = 8 * ROWS};
    assert_false(records_trim(&records, stored));
    assert_true(records_trim(&records, stored));
    assert_false(has((struct revision){3, ROWS / 2}));
}

TEST(test_records_cache_shrinks_with_the_store)
{
    enum { ROWS = 4000 };
    records_release(&records);
    records_init(&records, 2 * ROWS * ROW);
    for (int64_t main = 1; main <= ROWS; main++) {
        fetch((struct revision) {main, 0});
    }
    assert_true(records_trim(&records, (struct records_stored) {ROWS, ROWS * ROW}));
    assert_true(has((struct revision) {1, 0}));
    assert_true(records_trim(&records, (struct records_stored) {1, ROW}));
    assert_false(has((struct revision) {ROWS / 2, 0}));
    assert_true(has((struct revision) {ROWS, 0}));
}

TEST(test_records_full_cache_keeps_a_large_row_only_when_it_comes_again)
{
    struct blob *row = blob_new(LIMIT / 10);
    for (int64_t main = 2; main < 40; main++) {
        records_cache(&records, (struct revision) {main, 0}, row);
    }
    assert_int_equal(records_get(&records, (struct revision) {2, 0}).size, row->size);
    assert_int_equal(records_get(&records, (struct revision) {39, 0}).size, 0);
    records_cache(&records, (struct revision) {39, 0}, row);
    assert_int_equal(records_get(&records, (struct revision) {39, 0}).size, row->size);
    blob_unref(row);
}
