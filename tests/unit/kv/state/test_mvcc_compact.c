/*
 * test_mvcc_compact.c - compaction: the rule, the sweep behind it, and crashes in the middle. K5,
 * D4.
 */

#include "kv/state/state.h"

#include <stdio.h>
#include <string.h>

#include "base/rng.h"
#include "proto/rpc.pb-c.h"
#include "lab/support/api_make.h"
#include "tests/support/test_state.h"
#include "tests/support/test.h"

/* One step of the sweep and one flush, if there is anything to do. */
static void step(uint32_t keys)
{
    (void) state_work(test.s, keys);
    (void) flush();
}

static int read_at(int64_t revision)
{
    struct state_result *res = complete(look(API_RANGE("a", API_TO("z"), .revision = revision)));
    int err = res->err;
    state_result_free(res);
    return err;
}

TEST_FIXTURE(test_state_setup, test_state_teardown)

TEST(test_compact_revision_rules)
{
    assert_int_equal(compact(-1), ERR_COMPACTED); /* (obs) */
    assert_ok(compact(0));                        /* (obs) on an empty store */
    assert_int_equal(compact(0), ERR_COMPACTED);
    for (int i = 0; i < 5; i++) {
        put("a", "1"); /* 2 to 6 */
    }
    assert_int_equal(compact(7), ERR_FUTURE_REVISION);
    assert_ok(compact(4));
    assert_int_equal(state_compact_revision(test.s), 4);
    assert_int_equal(compact(4), ERR_COMPACTED);
    assert_int_equal(compact(3), ERR_COMPACTED);
    assert_int_equal(read_at(3), ERR_COMPACTED);
    assert_ok(read_at(4)); /* (obs) */
    assert_ok(read_at(6));
    assert_ok(compact(6));
    assert_int_equal(state_revision(test.s), 6);
    settle();
    assert_ok(read_at(6));
}

TEST(test_compact_leaves_the_size_that_a_restart_counts)
{
    static const uint8_t large[70000]; /* the index keeps such a size elsewhere */
    answer(API_PUT("large", bytes_of(large, sizeof large)));
    put("gone", "1");
    put("kept", "1");
    settle();
    restart(); /* so that some sizes come from the disk */
    answer(API_PUT("large", bytes_of(large, sizeof large - 1)));
    assert_ok(compact(put("kept", "2")));
    settle();
    put("large", "1");
    del("gone", "");
    assert_ok(compact(put("kept", "22")));
    settle();
    uint64_t size = state_size_in_use(test.s);
    uint64_t to_delete = state_size_to_delete(test.s);
    assert_int_equal(state_size_of_puts(test.s), size);
    restart();
    assert_int_equal(state_size_in_use(test.s), size);
    assert_int_equal(state_size_to_delete(test.s), to_delete);
}

TEST(test_compact_is_finished_when_deletes_are_durable)
{
    for (int i = 0; i < 5; i++) {
        put("a", "1");
    }
    del("a", "");
    settle();
    assert_int_equal(records(), 6);
    uint64_t size = state_size_in_use(test.s);
    assert_ok(compact(7));
    assert_false(state_released(test.s, 7));
    while (state_work(test.s, 1)) {
    }
    assert_false(state_released(test.s, 7));
    struct state_flush *f = state_flush_begin(test.s);
    write_flush(f);
    assert_false(state_released(test.s, 7));
    state_flush_done(test.s, f);
    assert_true(state_released(test.s, 7));
    assert_false(state_released(test.s, 8));
    assert_int_equal(records(), 1); /* a watcher may start at the delete */
    assert_in_range(state_size_in_use(test.s), 1, size / 5);
    assert_int_equal(state_size_of_puts(test.s), 0);
    restart();
    assert_int_equal(state_size_of_puts(test.s), 0);
    assert_true(state_released(test.s, 7));
    assert_false(state_work(test.s, 100));
    assert_int_equal(put("a", "new"), 8);
}

/* A compaction that removes nothing is finished too, and says so on disk. */
TEST(test_compact_without_garbage_is_finished)
{
    put("a", "1");
    assert_ok(compact(2));
    settle();
    assert_true(state_released(test.s, 2));
    restart();
    assert_true(state_released(test.s, 2));
}

/* Rows that an answer waits for stay on disk until it has them. */
TEST(test_compact_keeps_rows_that_a_result_waits_for)
{
    struct state_result *prev = NULL;
    put("a", "1");
    put("a", "2");
    settle();
    struct state_result *old = look(API_RANGE("a", .revision = 2));
    assert_int_equal(old->missing, 1);
    struct command c = command_of(API_PUT("a", "3", .prev_kv = true));
    uint64_t index = state_applied(test.s) + 1;
    assert_ok(state_apply(test.s, index, &c, true, &prev));
    state_apply_done(test.s, index);
    assert_int_equal(prev->missing, 1);
    c = command_of(API_COMPACT(4));
    struct state_result *res = NULL;
    assert_ok(state_apply(test.s, index + 1, &c, true, &res));
    state_apply_done(test.s, index + 1);
    assert_string_equal(text_of(res), "compact rev=4\n");
    for (int i = 0; i < 5; i++) {
        step(10);
    }
    assert_int_equal(records(), 3);
    assert_false(state_released(test.s, 4));
    complete(old);
    assert_string_equal(text_of(old), "range count=1 more=0 [a=1 c=2 m=2 v=1 l=0] rev=3\n");
    step(10);
    assert_int_equal(records(), 3); /* the other still waits */
    complete(prev);
    assert_string_equal(text_of(prev), "put [a=2 c=2 m=3 v=2 l=0] rev=4\n");
    settle();
    assert_int_equal(records(), 1);
    assert_true(state_released(test.s, 4));
}

/* What readers may see: every key at every revision that is not compacted. */
static void dump(struct buf *out)
{
    buf_clear(out);
    for (int64_t at = state_compact_revision(test.s); at <= state_revision(test.s); at++) {
        const char *text = found(API_RANGE("a", API_TO_LAST, .revision = at));
        assert_ok(buf_append(out, text, strlen(text)));
    }
    arena_reset(&test.arena);
}

/* D4: a crash after each step of the sweep and each flush leaves the same to read, and nothing dead
 * comes back to life. */
TEST(test_compact_survives_a_crash_at_each_step)
{
    for (uint64_t seed = 0; seed < 10; seed++) {
        struct rng rng;
        struct buf want;
        struct buf got;
        rng_init(&rng, seed);
        test_state_begin(0);
        buf_init(&want, 1 << 24);
        buf_init(&got, 1 << 24);
        for (int i = 0; i < 120; i++) {
            char key[16];
            (void) snprintf(key, sizeof key, "k%d", (int) rng_below(&rng, 20));
            if (rng_chance(&rng, 1, 3)) {
                del(key, "");
            } else {
                put(key, "value");
            }
            if (rng_chance(&rng, 1, 10)) {
                (void) flush();
            }
        }
        int64_t last = state_revision(test.s) - (int64_t) rng_below(&rng, 30);
        assert_ok(compact(last));
        dump(&want);
        bool released = false;
        for (uint32_t steps = 0; !released; steps++) {
            assert_true(steps < 10000);
            released = state_released(test.s, last);
            (void) state_work(test.s, 1 + (uint32_t) rng_below(&rng, 4));
            if (rng_chance(&rng, 1, 2)) {
                (void) flush();
            }
            if (released || rng_chance(&rng, 1, 6)) {
                restart();
            }
            dump(&got);
            assert_true(bytes_equal(buf_bytes(&want), buf_bytes(&got)));
        }
        buf_release(&want);
        buf_release(&got);
    }
}

/* Compactions that come faster than a sweep ends do not keep it from ending. */
TEST(test_compact_again_and_again_still_finishes)
{
    for (int i = 0; i < 100; i++) {
        char key[16];
        (void) snprintf(key, sizeof key, "k%d", i);
        put(key, "1");
    }
    int64_t first = state_revision(test.s);
    assert_ok(compact(first));
    for (int i = 0; i < 60; i++) {
        int64_t revision = put("k5", "again");
        assert_ok(compact(revision));
        step(2);
    }
    assert_true(state_released(test.s, first));
    settle();
    assert_int_equal(records(), 100);
    assert_true(state_released(test.s, state_revision(test.s)));
}
