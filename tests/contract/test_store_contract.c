/*
 * test_store_contract.c - what every store promises (kv/disk/store.h), for each one in the table
 * and for the model disk of the simulator.
 *
 * run-tests: also in tsan-test and long and soak
 */

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/hash/hash.h"
#include "base/mem.h"
#include "base/rng.h"
#include "kv/disk/store.h"
#include "kv/disk/store_kind.h"
#include "lab/sim/disk.h"
#include "tests/support/seed.h"
#include "tests/support/test.h"
#include "tests/support/test_store.h"

static const struct store_ops *current_ops;

static uint8_t current_series;

/* LevelDB with a series, those of the table, then the model disk of the simulator, which no node
 * can be configured with. */
static const char *choose(uint32_t i)
{
    current_series = i == 0 ? 3 : 0;
    if (i-- == 0) {
        current_ops = store_by_name("leveldb");
        return "leveldb with a series and value files";
    }
    bool model = i > 0 && store_at(i - 1) != NULL && store_at(i) == NULL;
    current_ops = model ? &sim_store_ops : store_at(i);
    return current_ops == NULL ? NULL : current_ops->name;
}

/* With a series every write is synced. */
static uint32_t writes_count(void)
{
    return current_series != 0 ? 500 : 3000;
}

static struct store_batch *batch;

static int setup(void **state)
{
    struct test_store *t = test_store_new(current_ops);
    t->series = current_series;
    t->value_files = current_series != 0;
    *state = t;
    batch = store_batch_new();
    return 0;
}

static int teardown(void **state)
{
    test_store_free(*state);
    store_batch_free(batch);
    return 0;
}

/* Whether its rows are there when it is opened again. */
static bool keeps_rows(const struct test_store *t)
{
    return store_persists(t->ops);
}

static int write_batch(struct test_store *t)
{
    return store_write(t->store, batch, true);
}

static void put(struct test_store *t, const char *key, const char *value)
{
    store_batch_clear(batch);
    store_batch_put(batch, bytes_str(key), bytes_str(value));
    int rc = write_batch(t);
    ASSERT(rc == OK);
}

/* "" when the key is not there, else "=" and its value; valid until the next call. */
static const char *get(struct test_store *t, const char *key)
{
    static char text[256];
    int rc = store_get(t->store, bytes_str(key), &t->value);
    ASSERT(rc == OK || rc == ERR_NOT_FOUND);
    if (rc == ERR_NOT_FOUND) {
        return "";
    }
    ASSERT(t->value.size < sizeof text - 1);
    text[0] = '=';
    if (t->value.size > 0) {
        memcpy(text + 1, t->value.data, t->value.size);
    }
    text[t->value.size + 1] = '\0';
    return text;
}

TEST_FIXTURE(setup, teardown)
TEST_VARIANTS(choose)

TEST(test_store_missing_is_not_found)
{
    struct test_store *t = *state;
    assert_int_equal(test_store_try_open(t, false), ERR_NOT_FOUND);
    assert_true(test_store_says(t, t->path));
    assert_true(test_store_says(t, "check the path"));
    /* Asking did not make one. */
    assert_int_equal(test_store_try_open(t, false), ERR_NOT_FOUND);
    test_store_open(t, true);
}

static bool has_files(const struct test_store *t)
{
    return keeps_rows(t) && t->ops != &sim_store_ops && t->series == 0;
}

TEST(test_store_names_all_its_files)
{
    struct test_store *t = *state;
    if (!has_files(t)) {
        return;
    }
    test_store_open(t, true);
    test_store_fill(t, 0, 3);
    test_store_open(t, false);
    assert_ptr_equal(store_found_at(t->path), t->ops);
    assert_false(store_has_other_files(t->path));
}

static uint64_t files_hash(const char *dir)
{
    char path[TEMPDIR_PATH_MAX];
    uint64_t hash = 0;
    for (unsigned i = 0; tempdir_find(dir, NULL, "", i, path); i++) {
        uint8_t block[4096];
        FILE *f = fopen(path, "r");
        hash = hash64_bytes(hash, bytes_str(path));
        for (size_t size; (size = fread(block, 1, sizeof block, f)) > 0;) {
            hash = hash64_bytes(hash, bytes_of(block, size));
        }
        fclose(f);
    }
    return hash;
}

TEST(test_store_read_only_is_shared_and_changes_no_file)
{
    struct test_store *t = *state;
    const struct store_options options = {.read_only = true};
    struct store *second = NULL;
    if (!has_files(t)) {
        return;
    }
    test_store_open(t, true);
    put(t, "k", "v");
    test_store_close(t);
    const uint64_t before = files_hash(t->path);
    assert_ok(store_open(t->ops, t->path, &options, &t->store, NULL));
    assert_ok(store_open(t->ops, t->path, &options, &second, NULL));
    assert_string_equal(get(t, "k"), "=v");
    assert_int_equal(test_store_try_open(t, false), ERR_LOCKED);
    store_close(second);
    assert_int_equal(files_hash(t->path), before);
    test_store_open(t, false);
    test_store_close(t);
    assert_true(t->ops->open_rewrites_files || files_hash(t->path) == before);
}

TEST(test_store_create_over_existing_is_refused)
{
    struct test_store *t = *state;
    if (!keeps_rows(t)) {
        return;
    }
    test_store_open(t, true);
    put(t, "k", "v");
    assert_int_equal(test_store_try_open(t, true), ERR_EXISTS);
    assert_true(test_store_says(t, t->path));
    test_store_open(t, false);
    assert_string_equal(get(t, "k"), "=v");
}

TEST(test_store_initial_rows_are_there)
{
    struct test_store *t = *state;
    struct store_batch *initial = store_batch_new();
    store_batch_put(initial, bytes_str("version"), bytes_str("1"));
    const struct store_options options = {.create = true, .initial = initial, .device = t->disk};
    assert_int_equal(store_open(t->ops, t->path, &options, &t->store, NULL), OK);
    store_batch_free(initial);
    assert_string_equal(get(t, "version"), "=1");
    if (keeps_rows(t)) {
        test_store_open(t, false);
        assert_string_equal(get(t, "version"), "=1");
    }
}

TEST(test_store_second_open_is_locked)
{
    struct test_store *t = *state;
    const struct store_options options = {.device = t->disk};
    struct store *second = NULL;
    if (!keeps_rows(t)) {
        return;
    }
    test_store_open(t, true);
    /* Twice: a refused attempt must not take the lock away. */
    for (int i = 0; i < 2; i++) {
        assert_int_equal(store_open(t->ops, t->path, &options, &second, &t->error), ERR_LOCKED);
        assert_null(second);
        assert_true(test_store_says(t, t->path));
    }
    put(t, "k", "v");
    assert_string_equal(get(t, "k"), "=v");
    test_store_open(t, false);
}

TEST(test_store_reopened_has_synced_rows)
{
    struct test_store *t = *state;
    test_store_open(t, true);
    if (!keeps_rows(t)) {
        assert_int_equal(test_store_try_open(t, false), ERR_NOT_FOUND);
        return;
    }
    for (int i = 0; i < 5; i++) {
        char value[16];
        (void) snprintf(value, sizeof value, "%d", i);
        put(t, "same", value);
        put(t, value, "x");
        test_store_open(t, false);
        assert_string_equal(get(t, "same") + 1, value);
    }
    assert_string_equal(get(t, "0"), "=x");
    assert_string_equal(get(t, "4"), "=x");
    assert_string_equal(get(t, "5"), "");
}

TEST(test_store_get_missing_leaves_value)
{
    struct test_store *t = *state;
    test_store_open(t, true);
    put(t, "k", "a longer value");
    assert_int_equal(buf_append(&t->value, "old", 3), OK);
    assert_int_equal(store_get(t->store, bytes_str("none"), &t->value), ERR_NOT_FOUND);
    assert_true(bytes_equal(buf_bytes(&t->value), bytes_str("old")));
    struct buf small;
    buf_init(&small, 4);
    assert_int_equal(buf_append(&small, "old", 3), OK);
    assert_int_equal(store_get(t->store, bytes_str("k"), &small), ERR_LIMIT);
    assert_true(bytes_equal(buf_bytes(&small), bytes_str("old")));
    buf_release(&small);
}

TEST(test_store_values_of_any_bytes_come_back)
{
    struct test_store *t = *state;
    test_store_open(t, true);
    const size_t sizes[] = {0, 1, 4095, 4096, 40000, (size_t) 5 << 20};
    uint8_t *bytes = xmalloc((size_t) 5 << 20);
    for (size_t i = 0; i < (size_t) 5 << 20; i++) {
        bytes[i] = (uint8_t) (i * 7 + i / 251);
    }
    for (size_t i = 0; i < ARRAY_SIZE(sizes); i++) {
        const uint8_t key[3] = {0, 0xff, (uint8_t) i};
        store_batch_clear(batch);
        store_batch_put_parts(batch, bytes_of(key, i % 2 == 0 ? 3 : 2), bytes_of(bytes, 0),
                              bytes_of(bytes, sizes[i]));
        assert_int_equal(write_batch(t), OK);
        assert_int_equal(store_get(t->store, bytes_of(key, i % 2 == 0 ? 3 : 2), &t->value), OK);
        assert_true(bytes_equal(buf_bytes(&t->value), bytes_of(bytes, sizes[i])));
    }
    free(bytes);
}

TEST(test_store_batch_applies_in_order)
{
    struct test_store *t = *state;
    test_store_open(t, true);
    put(t, "d", "old");
    store_batch_clear(batch);
    store_batch_put(batch, bytes_str("a"), bytes_str("1"));
    store_batch_put(batch, bytes_str("a"), bytes_str("2"));
    store_batch_put(batch, bytes_str("b"), bytes_str("1"));
    store_batch_delete(batch, bytes_str("b"));
    store_batch_delete(batch, bytes_str("c"));
    store_batch_put(batch, bytes_str("c"), bytes_str("3"));
    store_batch_delete(batch, bytes_str("d"));
    store_batch_delete(batch, bytes_str("never"));
    assert_int_equal(write_batch(t), OK);
    assert_string_equal(get(t, "a"), "=2");
    assert_string_equal(get(t, "b"), "");
    assert_string_equal(get(t, "c"), "=3");
    assert_string_equal(get(t, "d"), "");
    store_batch_clear(batch);
    assert_int_equal(write_batch(t), OK); /* An empty one is legal. */
}

TEST(test_store_batch_walk_gives_what_was_put)
{
    store_batch_put(batch, bytes_str("key"), bytes_str("value"));
    store_batch_delete(batch, bytes_str("gone"));
    store_batch_put_parts(batch, bytes_str(""), bytes_str("he"), bytes_str("ad"));
    assert_int_equal(store_batch_count(batch), 3);
    assert_int_equal(store_batch_size(batch), 3 + 5 + 4 + 4);
    size_t cursor = 0;
    struct bytes key;
    struct bytes value;
    bool is_delete = true;
    assert_true(store_batch_next(batch, &cursor, &key, &value, &is_delete));
    assert_true(bytes_equal(key, bytes_str("key")));
    assert_true(bytes_equal(value, bytes_str("value")));
    assert_false(is_delete);
    assert_true(store_batch_next(batch, &cursor, &key, &value, &is_delete));
    assert_true(bytes_equal(key, bytes_str("gone")));
    assert_true(bytes_empty(value));
    assert_true(is_delete);
    assert_true(store_batch_next(batch, &cursor, &key, &value, &is_delete));
    assert_true(bytes_empty(key));
    assert_true(bytes_equal(value, bytes_str("head")));
    assert_false(is_delete);
    assert_false(store_batch_next(batch, &cursor, &key, &value, &is_delete));
    store_batch_clear(batch);
    assert_int_equal(store_batch_count(batch), 0);
    assert_int_equal(store_batch_size(batch), 0);
}

TEST(test_store_that_was_destroyed_can_be_made_anew)
{
    struct test_store *t = *state;
    assert_int_equal(store_destroy(t->ops, t->path, t->disk, NULL), OK);
    test_store_open(t, true);
    put(t, "a", "1");
    test_store_close(t);
    assert_int_equal(store_destroy(t->ops, t->path, t->disk, NULL), OK);
    assert_int_equal(test_store_try_open(t, false), ERR_NOT_FOUND);
    test_store_open(t, true);
    assert_string_equal(get(t, "a"), "");
}

TEST(test_store_iterator_goes_in_key_order)
{
    struct test_store *t = *state;
    test_store_open(t, true);
    static const char *const keys[] = {"b", "a\xff", "a", "ab", "\x01", "\xff\xff", "\x80"};
    static const char *const sorted[] = {"\x01", "a", "ab", "a\xff", "b", "\x80", "\xff\xff"};
    for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
        put(t, keys[i], keys[i]);
    }
    struct store_iter *it = NULL;
    assert_int_equal(store_iter_new(t->store, &it), OK);
    assert_false(store_iter_valid(it));
    store_iter_seek(it, bytes_str(""));
    for (size_t i = 0; i < ARRAY_SIZE(sorted); i++) {
        assert_true(store_iter_valid(it));
        assert_true(bytes_equal(store_iter_key(it), bytes_str(sorted[i])));
        assert_true(bytes_equal(store_iter_value(it), bytes_str(sorted[i])));
        store_iter_next(it);
    }
    assert_false(store_iter_valid(it));
    assert_int_equal(store_iter_error(it), OK);
    store_iter_seek(it, bytes_str("aa"));
    assert_true(bytes_equal(store_iter_key(it), bytes_str("ab")));
    store_iter_seek(it, bytes_str("ab"));
    assert_true(bytes_equal(store_iter_key(it), bytes_str("ab")));
    store_iter_seek(it, bytes_str("\xff\xff\xff"));
    assert_false(store_iter_valid(it));
    store_iter_free(it);
}

TEST(test_store_iterator_sees_its_own_moment)
{
    struct test_store *t = *state;
    test_store_open(t, true);
    put(t, "a", "1");
    put(t, "b", "1");
    for (int paused = 0; paused < 2; paused++) {
        struct store_iter *it = NULL;
        assert_int_equal(store_iter_new(t->store, &it), OK);
        store_batch_clear(batch);
        store_batch_delete(batch, bytes_str("a"));
        store_batch_put(batch, bytes_str("b"), bytes_str("2"));
        store_batch_put(batch, bytes_str("c"), bytes_str("2"));
        assert_int_equal(write_batch(t), OK);
        store_iter_seek(it, bytes_str(""));
        if (paused) {
            store_iter_pause(it);
            assert_false(store_iter_valid(it));
            store_iter_seek(it, bytes_str(""));
        }
        assert_true(bytes_equal(store_iter_key(it), bytes_str("a")));
        store_iter_next(it);
        assert_true(bytes_equal(store_iter_key(it), bytes_str("b")));
        assert_true(bytes_equal(store_iter_value(it), bytes_str("1")));
        store_iter_next(it);
        assert_false(store_iter_valid(it));
        store_iter_free(it);
        assert_string_equal(get(t, "a"), "");
        store_batch_clear(batch);
        store_batch_delete(batch, bytes_str("c"));
        assert_int_equal(write_batch(t), OK);
        put(t, "a", "1");
        put(t, "b", "1");
    }
}

TEST(test_store_disk_size_grows_with_rows)
{
    struct test_store *t = *state;
    test_store_open(t, true);
    uint64_t before = store_disk_size(t->store);
    uint8_t *bytes = xcalloc(1, 100000);
    store_batch_clear(batch);
    store_batch_put(batch, bytes_str("k"), bytes_of(bytes, 100000));
    assert_int_equal(write_batch(t), OK);
    assert_true(store_disk_size(t->store) >= before + 100000);
    free(bytes);
}

TEST(test_store_table_finds_by_name)
{
    struct test_store *t = *state;
    if (t->ops != &sim_store_ops) {
        assert_ptr_equal(store_by_name(t->ops->name), t->ops);
    }
    assert_null(store_by_name("punched-tape"));
    test_store_open(t, true);
    assert_string_equal(store_last_error(t->store), "");
    test_store_close(t);
    store_close(NULL);
    store_batch_free(NULL);
    store_iter_free(NULL);
}

/* ---- against a model: an array of values by small key ---- */

enum { MODEL_KEYS = 300 };

static struct bytes model_key(uint32_t k, uint8_t key[2])
{
    enc_put_u8(key, (uint8_t) (k % 7));
    enc_put_u8(key + 1, (uint8_t) (k / 7));
    return bytes_of(key, k % 7 == 0 && k / 7 == 0 ? 1 : 2);
}

/* Some values are large enough for a value file. */
static size_t model_size(uint64_t number)
{
    return 8 + number % (current_series != 0 ? 5000 : 500);
}

static void model_check(struct test_store *t, const uint64_t *model)
{
    uint32_t rows = 0;
    uint32_t expected = 0;
    struct store_iter *it = NULL;
    assert_int_equal(store_iter_new(t->store, &it), OK);
    for (store_iter_seek(it, bytes_of(NULL, 0)); store_iter_valid(it); store_iter_next(it)) {
        struct bytes key = store_iter_key(it);
        uint32_t k = key.data[0] + (key.size == 2 ? key.data[1] * 7u : 0);
        assert_true(k < MODEL_KEYS);
        assert_int_equal(store_iter_value(it).size, model_size(model[k]));
        assert_int_equal(enc_get_u64(store_iter_value(it).data), model[k]);
        rows++;
    }
    assert_int_equal(store_iter_error(it), OK);
    store_iter_free(it);
    for (uint32_t k = 0; k < MODEL_KEYS; k++) {
        expected += model[k] != 0 ? 1 : 0;
    }
    assert_int_equal(rows, expected);
}

static void model_step(struct rng *rng, uint64_t *model)
{
    uint32_t count = (uint32_t) rng_between(rng, 1, 20);
    uint8_t value[8 + 5000] = {0};
    store_batch_clear(batch);
    for (uint32_t i = 0; i < count; i++) {
        uint8_t key[2];
        uint32_t k = (uint32_t) rng_below(rng, MODEL_KEYS);
        if (rng_chance(rng, 1, 3)) {
            store_batch_delete(batch, model_key(k, key));
            model[k] = 0;
        } else {
            model[k] = rng_u64(rng) | 1;
            enc_put_u64(value, model[k]);
            store_batch_put(batch, model_key(k, key), bytes_of(value, model_size(model[k])));
        }
    }
}

TEST(test_store_random_batches_equal_model)
{
    struct test_store *t = *state;
    struct rng rng;
    rng_init(&rng, 1 + seed_offset());
    uint64_t *model = xcalloc(MODEL_KEYS, sizeof model[0]);
    test_store_open(t, true);
    for (uint32_t step = 0; step < writes_count(); step++) {
        model_step(&rng, model);
        assert_int_equal(store_write(t->store, batch, step % 50 == 0), OK);
        if (step % 100 == 99) {
            model_check(t, model);
        }
        if (step % 500 == 499 && keeps_rows(t)) {
            test_store_open(t, false);
            model_check(t, model);
        }
    }
    free(model);
}

/* ---- readers beside the writer ---- */

struct reading {
    struct store *store;
    atomic_bool stop;
    uint32_t rounds;
    uint32_t wrong;
};

/* All rows of a batch carry one number, so a view with two numbers is a torn batch. */
static void *read_along(void *arg)
{
    struct reading *r = arg;
    struct buf value;
    buf_init(&value, 3000);
    while (!atomic_load(&r->stop) || r->rounds == 0) {
        struct store_iter *it = NULL;
        uint64_t number = 0;
        uint32_t rows = 0;
        if (store_iter_new(r->store, &it) != OK) {
            r->wrong++;
            break;
        }
        for (store_iter_seek(it, bytes_str("")); store_iter_valid(it); store_iter_next(it)) {
            uint64_t row = enc_get_u64(store_iter_value(it).data);
            r->wrong += rows > 0 && row != number ? 1 : 0;
            number = row;
            rows++;
        }
        r->wrong += store_iter_error(it) != OK || rows != 10 ? 1 : 0;
        store_iter_free(it);
        r->wrong += store_get(r->store, bytes_str("\3x"), &value) != OK ? 1 : 0;
        (void) store_disk_size(r->store);
        r->rounds++;
    }
    buf_release(&value);
    return NULL;
}

TEST(test_store_readers_see_whole_batches)
{
    struct test_store *t = *state;
    if (t->ops == &sim_store_ops) {
        return; /* the model disk is for one thread */
    }
    test_store_open(t, true);
    struct reading reading = {.store = t->store};
    pthread_t threads[2];
    for (uint64_t n = 1; n <= writes_count(); n++) {
        uint8_t value[3000] = {0};
        enc_put_u64(value, n);
        store_batch_clear(batch);
        for (uint8_t key[2] = {0, 'x'}; key[0] < 10; key[0]++) {
            const size_t size = t->value_files && key[0] == t->series ? sizeof value : 8;
            store_batch_put(batch, bytes_of(key, sizeof key), bytes_of(value, size));
        }
        assert_int_equal(store_write(t->store, batch, false), OK);
        if (n == 1) {
            assert_int_equal(pthread_create(&threads[0], NULL, read_along, &reading), 0);
        }
    }
    atomic_store(&reading.stop, true);
    pthread_join(threads[0], NULL);
    assert_int_equal(reading.wrong, 0);
    assert_true(reading.rounds > 0);
}
