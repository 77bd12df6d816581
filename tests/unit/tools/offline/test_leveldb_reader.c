/*
 * test_leveldb_reader.c - our reader of LevelDB's files shows what LevelDB itself shows.
 *
 * tests/crash/test_damage.c compares their verdicts on damaged files.
 */

#include <stdio.h>
#include <string.h>

#include "base/enc.h"
#include "base/rng.h"
#include "tools/offline/dump.h"
#include "tests/support/test.h"
#include "tests/support/test_store.h"

enum { KEYS = 3000, VALUE_SIZE_MAX = 2000 };

static int setup(void **state)
{
    *state = test_store_new(store_by_name("leveldb"));
    return 0;
}

static int teardown(void **state)
{
    test_store_free(*state);
    return 0;
}

TEST_FIXTURE(setup, teardown)

static struct bytes key_of(uint64_t n)
{
    static uint8_t key[4];
    enc_put_be32(key, (uint32_t) n);
    return bytes_of(key, sizeof key);
}

static void change_rows(struct store *s, struct rng *rng, uint32_t count)
{
    static uint8_t value[VALUE_SIZE_MAX];
    struct store_batch *batch = store_batch_new();
    for (uint32_t i = 0; i < count; i++) {
        enc_put_u64(value, rng_u64(rng));
        if (rng_chance(rng, 1, 3)) {
            store_batch_delete(batch, key_of(rng_below(rng, KEYS)));
        } else {
            const struct bytes some = bytes_of(value, rng_below(rng, sizeof value));
            store_batch_put(batch, key_of(rng_below(rng, KEYS)), some);
        }
    }
    assert_ok(store_write(s, batch, false));
    store_batch_free(batch);
}

/* So many rows from `key` on are the same. */
static void assert_same(struct store_iter *a, struct store_iter *b, struct bytes key,
                        uint32_t count)
{
    store_iter_seek(a, key);
    store_iter_seek(b, key);
    for (; count > 0 && store_iter_valid(a); count--) {
        assert_true(store_iter_valid(b));
        assert_true(bytes_equal(store_iter_key(a), store_iter_key(b)));
        assert_true(bytes_equal(store_iter_value(a), store_iter_value(b)));
        store_iter_next(a);
        store_iter_next(b);
    }
    assert_int_equal(store_iter_valid(a), store_iter_valid(b));
    assert_ok(store_iter_error(b));
}

/* Each open leaves a table, and every fourth brings a compaction. */
TEST(test_leveldb_reader_on_many_levels_shows_the_rows_of_leveldb)
{
    struct test_store *t = *state;
    char copy[TEMPDIR_PATH_MAX];
    struct rng rng;
    rng_init(&rng, 1);
    (void) snprintf(copy, sizeof copy, "%.400s/copy", t->dir);
    test_store_open(t, true);
    for (uint32_t turn = 0; turn < 10; turn++) {
        struct store *reader = NULL;
        struct store_iter *its[2];
        change_rows(t->store, &rng, turn == 0 ? 3 * KEYS : KEYS / 3);
        (void) store_reclaim(t->store, bytes_str(""), bytes_str("\xff"),
                             turn == 1 ? 0 : UINT64_MAX);
        test_store_close(t);
        tempdir_remove(copy);
        tempdir_copy(t->path, copy);
        test_store_open(t, false);
        assert_ok(
            store_open(t->ops, copy, &(struct store_options){.read_only = true}, &reader, NULL));
        assert_ok(store_iter_new(t->store, &its[0]));
        assert_ok(store_iter_new(reader, &its[1]));
        assert_same(its[0], its[1], bytes_str(""), KEYS);
        for (uint32_t i = 0; i < 300; i++) {
            assert_same(its[0], its[1], key_of(rng_below(&rng, KEYS + 10)), 2);
        }
        store_iter_free(its[0]);
        store_iter_free(its[1]);
        store_close(reader);
    }
}

static bool keep_line(void *ctx, struct bytes line)
{
    return buf_append_bytes(ctx, line) == OK;
}

static bool has(const struct buf *text, const char *part)
{
    return memmem(text->data, text->size, part, strlen(part)) != NULL;
}

TEST(test_leveldb_dump_of_a_table_with_a_filter_names_it)
{
    struct test_store *t = *state;
    struct store_batch *batch = store_batch_new();
    const struct store_options options = {.create = true, .filter_bits = 10};
    test_store_close(t);
    assert_ok(store_open(t->ops, t->path, &options, &t->store, NULL));
    store_batch_put(batch, bytes_str("k"), bytes_str("v"));
    assert_ok(store_write(t->store, batch, true));
    store_batch_free(batch);
    test_store_close(t);
    assert_ok(
        store_open(t->ops, t->path, &(struct store_options){.filter_bits = 10}, &t->store, NULL));
    const struct dump_options dump = {.dir = t->path,
                                      .part = DUMP_LEVELDB,
                                      .write = keep_line,
                                      .ctx = &t->value};
    assert_ok(dump_run(&dump, &t->error));
    assert_true(has(&t->value, "\"kind\":\"filter\",\"offset\":26,\"size\":18,"
                               "\"name\":\"filter.leveldb.BuiltinBloomFilter2\""));
}

/* Bloom's hash takes four bytes at a time, so these keys have 2 to 9. Some lie side by side, and
 * others far enough apart for an index to shorten them. */
static struct bytes odd_key_of(uint32_t n)
{
    static uint8_t key[9];
    memset(key, 0xf0, sizeof key);
    key[0] = (uint8_t) (n / 4 * 2);
    key[1] = (uint8_t) (n % 4);
    return bytes_of(key, 2 + n % 8);
}

/* The turns leave tables with and without filters in levels 0 and 2, and rows in a write-ahead
 * file. The size of a value tells its turn. */
TEST(test_leveldb_drawn_lookup_finds_what_leveldb_finds)
{
    enum { ODD_KEYS = 400, TURNS = 4 };
    static const uint8_t value[300];
    struct test_store *t = *state;
    struct store_batch *batch = store_batch_new();
    struct rng rng;
    rng_init(&rng, 1);
    for (uint32_t turn = 0; turn < TURNS; turn++) {
        const struct store_options options = {.create = turn == 0,
                                              .filter_bits = turn == 1 ? 0 : 10};
        test_store_close(t);
        assert_ok(store_open(t->ops, t->path, &options, &t->store, NULL));
        store_batch_clear(batch);
        for (uint32_t i = 0; i < ODD_KEYS / 2; i++) {
            const struct bytes key = odd_key_of((uint32_t) rng_below(&rng, ODD_KEYS));
            if (rng_chance(&rng, 1, 4)) {
                store_batch_delete(batch, key);
            } else {
                store_batch_put(batch, key, bytes_of(value, sizeof value - turn));
            }
        }
        assert_ok(store_write(t->store, batch, true));
        (void) store_reclaim(t->store, bytes_str(""), bytes_str(""), turn == 0 ? 0 : UINT64_MAX);
    }
    store_batch_free(batch);
    uint32_t refused = 0;
    struct dump_options dump = {.dir = t->path,
                                .part = DUMP_LOOKUP,
                                .write = keep_line,
                                .ctx = &t->value};
    for (uint32_t n = 0; n < ODD_KEYS; n++) {
        char result[32];
        dump.key = odd_key_of(n);
        const bool there = store_get(t->store, dump.key, &t->value) == OK;
        (void) snprintf(result, sizeof result, "put of %zu bytes", t->value.size);
        buf_clear(&t->value);
        assert_ok(dump_run(&dump, &t->error));
        assert_int_equal(has(&t->value, there ? result : "put of"), there);
        refused += has(&t->value, "-> no,");
    }
    assert_true(refused > ODD_KEYS / 4);
}
