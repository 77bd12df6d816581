/* test_lease_keys.c - the ordered keys of a lease, compared with an array of flags. */
#include "base/rng.h"
#include "kv/state/lease/lease_keys.h"
#include "tests/support/test.h"

enum { KEYS = 256 };

static uint8_t names[KEYS];
static bool present[KEYS];

static void assert_first(struct bytes found, uint32_t from)
{
    while (from < KEYS && !present[from]) {
        from++;
    }
    assert_ptr_equal(found.data, from < KEYS ? &names[from] : NULL);
}

TEST(test_lease_keys_random_changes_keep_the_order)
{
    struct lease_keys keys = {0};
    struct rng rng;
    uint32_t count = 0;
    rng_init(&rng, 1);
    for (uint32_t i = 0; i < KEYS; i++) {
        names[i] = (uint8_t) i;
    }
    for (uint32_t round = 0; round < 5000; round++) {
        uint32_t i = (uint32_t) rng_below(&rng, KEYS);
        (present[i] ? lease_keys_remove : lease_keys_add)(&keys, bytes_of(&names[i], 1));
        present[i] = !present[i];
        count = present[i] ? count + 1 : count - 1;
        assert_int_equal(keys.count, count);
        i = (uint32_t) rng_below(&rng, KEYS);
        assert_first(lease_keys_from(&keys, bytes_of(&names[i], 1)), i);
        struct bytes batch[LEASE_KEYS_BATCH];
        const uint32_t found = lease_keys_after(&keys, bytes_of(&names[i], 1), batch);
        for (uint32_t k = 0; k < found; i = batch[k++].data[0]) {
            assert_first(batch[k], i + 1);
        }
        if (found < LEASE_KEYS_BATCH) {
            assert_first(bytes_of(NULL, 0), i + 1);
        }
    }
    for (; count > 0; count--) {
        lease_keys_shed(&keys);
    }
    assert_null(keys.root);
}
