/*
 * test_pool.c - freed blocks that a thread keeps.
 */

#include "base/pool.h"

#include <malloc.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "tests/support/test.h"

TEST(test_pool_kept_block_is_large_enough_and_zeroed)
{
    static const uint8_t zeros[2 * POOL_BLOCK_MAX];
    pool_start();
    for (size_t size = 0; size < sizeof zeros; size++) {
        pool_free(memset(xmalloc(size), 0xff, size));
    }
    for (size_t size = 0; size < sizeof zeros; size++) {
        void *block = pool_zalloc(size);
        assert_true(malloc_usable_size(block) >= size);
        assert_memory_equal(block, zeros, size);
        pool_free(memset(block, 0xff, size));
    }
    pool_free(NULL);
}

#ifndef __SANITIZE_ADDRESS__
TEST(test_pool_keeps_blocks_up_to_its_limit)
{
    enum { SIZE = 1000, COUNT = 10 * POOL_KEPT_BYTES / SIZE };
    static void *blocks[COUNT];
    pool_start();
    for (int round = 0; round < 2; round++) {
        size_t before = mallinfo2().uordblks;
        for (size_t i = 0; i < COUNT; i++) {
            blocks[i] = pool_alloc(SIZE);
        }
        size_t most = mallinfo2().uordblks;
        for (size_t i = 0; i < COUNT; i++) {
            pool_free(blocks[i]);
        }
        assert_in_range(most - mallinfo2().uordblks, 8 * POOL_KEPT_BYTES, 19 * POOL_KEPT_BYTES / 2);
        assert_true(round == 0 || most - before < 19 * POOL_KEPT_BYTES / 2);
    }
}
#endif
