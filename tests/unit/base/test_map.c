/*
 * test_map.c - the hash map, against a model.
 */

#include "base/map.h"

#include <string.h>

#include "base/mem.h"
#include "base/rng.h"
#include "tests/support/death.h"
#include "tests/support/test.h"

static void put_null(void *ctx)
{
    ERR_IGNORE(map_put(ctx, 1, NULL)); /* does not return */
}

TEST(test_map_empty_finds_and_removes_nothing)
{
    struct map m;
    map_init(&m, 10);
    size_t cursor = 0;
    assert_int_equal(map_size(&m), 0);
    assert_null(map_get(&m, 0));
    assert_null(map_remove(&m, 0));
    assert_false(map_next(&m, &cursor, NULL, NULL));
    assert_true(death_aborts(put_null, &m));
    map_release(&m);
}

TEST(test_map_existing_key_keeps_its_value)
{
    struct map m;
    map_init(&m, 10);
    int first;
    int second;
    assert_int_equal(map_put(&m, 0, &first), OK);
    assert_int_equal(map_put(&m, 0, &second), ERR_EXISTS);
    assert_ptr_equal(map_get(&m, 0), &first);
    assert_int_equal(map_put(&m, UINT64_MAX, &second), OK);
    assert_ptr_equal(map_get(&m, UINT64_MAX), &second);
    assert_int_equal(map_size(&m), 2);
    assert_ptr_equal(map_remove(&m, 0), &first);
    assert_null(map_get(&m, 0));
    assert_null(map_remove(&m, 0));
    assert_int_equal(map_size(&m), 1);
    map_release(&m);
    assert_int_equal(map_size(&m), 0);
    assert_null(map_get(&m, UINT64_MAX));
}

TEST(test_map_full_refuses_new_keys_until_one_is_removed)
{
    struct map m;
    int value;
    for (size_t capacity = 0; capacity < 40; capacity++) {
        map_init(&m, capacity);
        for (uint64_t key = 0; key < capacity; key++) {
            assert_int_equal(map_put(&m, key, &value), OK);
        }
        assert_int_equal(map_put(&m, 1000, &value), ERR_LIMIT);
        assert_int_equal(map_size(&m), capacity);
        if (capacity > 0) {
            assert_int_equal(map_put(&m, 0, &value), ERR_EXISTS);
            assert_ptr_equal(map_remove(&m, capacity - 1), &value);
            assert_int_equal(map_put(&m, 1000, &value), OK);
        }
        map_release(&m);
    }
}

TEST(test_map_iteration_visits_each_entry_once)
{
    struct map m;
    map_init(&m, 1000);
    int values[1000];
    bool seen[1000] = {false};
    for (uint64_t key = 0; key < 1000; key++) {
        assert_int_equal(map_put(&m, key * key, &values[key]), OK);
    }
    size_t cursor = 0;
    size_t count = 0;
    uint64_t key;
    void *value;
    while (map_next(&m, &cursor, &key, &value)) {
        size_t i = (size_t) ((int *) value - values);
        assert_true(key == (uint64_t) i * i);
        assert_false(seen[i]);
        seen[i] = true;
        count++;
    }
    assert_int_equal(count, 1000);
    assert_false(map_next(&m, &cursor, NULL, NULL));
    map_release(&m);
}

TEST(test_map_same_operations_give_the_same_order)
{
    struct map a;
    struct map b;
    map_init(&a, 100);
    map_init(&b, 100);
    int value;
    for (uint64_t key = 0; key < 100; key++) {
        assert_int_equal(map_put(&a, key * 77, &value), OK);
        assert_int_equal(map_put(&b, key * 77, &value), OK);
    }
    size_t cursor_a = 0;
    size_t cursor_b = 0;
    uint64_t key_a = 0;
    uint64_t key_b = 0;
    while (map_next(&a, &cursor_a, &key_a, NULL)) {
        assert_true(map_next(&b, &cursor_b, &key_b, NULL));
        assert_true(key_a == key_b);
    }
    map_release(&a);
    map_release(&b);
}

/* Few keys and many removals, so that runs of slots form, wrap round the end of the table and are
 * shifted back. The model is an array indexed by the key. */
TEST(test_map_random_operations_match_a_model)
{
    enum { KEYS = 300, CAPACITY = 200 };
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct rng rng;
        rng_init(&rng, seed);
        struct map m;
        map_init(&m, CAPACITY);
        int *model[KEYS] = {NULL};
        int values[64];
        size_t size = 0;
        for (int i = 0; i < 5000; i++) {
            size_t k = (size_t) rng_below(&rng, KEYS);
            uint64_t key = k * UINT64_C(0x100000001); /* both halves of the key matter */
            int *value = &values[rng_below(&rng, ARRAY_SIZE(values))];
            if (rng_chance(&rng, 1 + seed % 3, 4)) {
                int expected = model[k] != NULL ? ERR_EXISTS : size == CAPACITY ? ERR_LIMIT : OK;
                assert_int_equal(map_put(&m, key, value), expected);
                if (expected == OK) {
                    model[k] = value;
                    size++;
                }
            } else {
                assert_ptr_equal(map_remove(&m, key), model[k]);
                size -= model[k] != NULL ? 1 : 0;
                model[k] = NULL;
            }
            assert_int_equal(map_size(&m), size);
            if (i % 16 == 0) {
                for (size_t j = 0; j < KEYS; j++) {
                    assert_ptr_equal(map_get(&m, j * UINT64_C(0x100000001)), model[j]);
                }
            }
        }
        map_release(&m);
    }
}

/* Each Watch stream has a map, and only the watchers that it has now are limited. */
TEST(test_map_gives_memory_back_as_it_empties)
{
    enum { MOST = 100000, LEFT = 3 };
    struct map m;
    map_init(&m, MOST);
    for (uint64_t key = 0; key < MOST; key++) {
        assert_ok(map_put(&m, key, &m));
    }
    for (uint64_t key = LEFT; key < MOST; key++) {
        assert_non_null(map_remove(&m, key));
    }
    assert_in_range(m.slot_count, LEFT, 256);
    for (uint64_t key = 0; key < LEFT; key++) {
        assert_non_null(map_get(&m, key));
    }
    map_release(&m);
}

/* Keys are also addresses in a slab, and ids that clients choose. A search walks along a run of
 * used slots, so a hash of one multiplication would make these strides slow. */
TEST(test_map_spreads_keys_that_come_in_strides)
{
    static const uint64_t strides[] = {1, 144, 368, 552, 46368, 100000000, UINT64_C(1) << 34};
    for (size_t i = 0; i < ARRAY_SIZE(strides); i++) {
        enum { KEYS = 4096, RUN_MAX = 100 };
        struct map m;
        map_init(&m, KEYS);
        for (uint64_t k = 0; k < KEYS; k++) {
            assert_ok(map_put(&m, k * strides[i], &m));
        }
        for (size_t cursor = 0, last = 0, run = 0; map_next(&m, &cursor, NULL, NULL);) {
            run = cursor == last + 1 ? run + 1 : 1;
            last = cursor;
            assert_in_range(run, 1, RUN_MAX);
        }
        map_release(&m);
    }
}

/* Returns how many entries a visit finds in the newest table, which it looks at first. */
static size_t entries_moved(const struct map *m)
{
    size_t count = 0;
    for (size_t cursor = 0; map_next(m, &cursor, NULL, NULL) && cursor <= m->slot_count;) {
        count++;
    }
    return count;
}

TEST(test_map_large_table_is_resized_in_steps_and_loses_nothing)
{
    enum { FULL = 8192 / 4 * 3 };
    static char value;
    struct map m;
    map_init(&m, FULL + 1);
    for (uint64_t key = 0; key <= FULL; key++) {
        assert_ok(map_put(&m, key, &value));
    }
    assert_in_range(entries_moved(&m), 1, FULL / 8);
    size_t visited = 0;
    for (size_t cursor = 0; map_next(&m, &cursor, NULL, NULL);) {
        visited++;
    }
    assert_int_equal(visited, FULL + 1);
    for (uint64_t key = 0; key <= FULL; key++) {
        assert_int_equal(map_put(&m, key, &value), ERR_EXISTS);
    }
    for (uint64_t key = 0; key <= FULL; key++) {
        assert_ptr_equal(map_get(&m, FULL), &value);
        assert_ptr_equal(map_remove(&m, key), &value);
        assert_null(map_get(&m, key));
    }
    map_release(&m);
}
