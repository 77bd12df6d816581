/*
 * test_spare.c - freed blocks that a thread keeps.
 */

#include "base/spare.h"

#include <malloc.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "tests/support/test.h"

TEST(test_spare_kept_block_is_large_enough_and_zeroed)
{
    static const uint8_t zeros[2 * SPARE_BLOCK_MAX];
    spare_start();
    for (size_t size = 0; size < sizeof zeros; size++) {
        spare_free(memset(xmalloc(size), 0xff, size));
    }
    for (size_t size = 0; size < sizeof zeros; size++) {
        void *block = spare_zalloc(size);
        assert_true(malloc_usable_size(block) >= size);
        assert_memory_equal(block, zeros, size);
        spare_free(memset(block, 0xff, size));
    }
    spare_free(NULL);
}

/* The malloc of musl has no statistics, and mallinfo2 came with glibc 2.33. */
#if defined __GLIBC__ && __GLIBC_MINOR__ >= 33
TEST(test_spare_keeps_blocks_up_to_its_limit)
{
    enum { SIZE = 1000, COUNT = 10 * SPARE_KEPT_BYTES / SIZE };
    static void *blocks[COUNT];
    if (!spare_start()) {
        return; /* AddressSanitizer's malloc has no figures */
    }
    for (int round = 0; round < 2; round++) {
        size_t before = mallinfo2().uordblks;
        for (size_t i = 0; i < COUNT; i++) {
            blocks[i] = spare_alloc(SIZE);
        }
        size_t most = mallinfo2().uordblks;
        for (size_t i = 0; i < COUNT; i++) {
            spare_free(blocks[i]);
        }
        assert_in_range(most - mallinfo2().uordblks, 8 * SPARE_KEPT_BYTES,
                        19 * SPARE_KEPT_BYTES / 2);
        assert_true(round == 0 || most - before < 19 * SPARE_KEPT_BYTES / 2);
    }
}
#endif
