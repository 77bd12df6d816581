/*
 * test_replica_result.c - the memory of answers whose rows are on disk.
 */
#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"
#include "tests/support/test_replica.h"

TEST_FIXTURE(node_setup, node_teardown)

enum { KEYS = 20, VALUE = 20000, READS = 10 };

TEST(test_replica_results_that_look_small_get_no_rows_far_beyond_their_memory)
{
    static const uint8_t value[VALUE];
    const void *range = API_RANGE("a", API_TO("z"), .serializable = true);
    node.options.state.step = 256;
    node.options.state.cache_bytes_max = 0;
    node.options.fetch_rows_max = 5 * KEYS / 2;
    node.options.results_bytes_max = 3 * VALUE;
    node_start_leading();
    node_put_now(100, "0", "small");
    for (char key[] = "a"; key[0] < 'a' + KEYS; key[0]++) {
        assert_ok(node_write((struct replica_write_args){.call = 100},
                             API_PUT(key, bytes_of(value, VALUE))));
        node_turn();
        node_choose_next();
    }
    node_settle();
    node_pass(node.options.flush_us);
    node_settle();
    for (uint64_t call = 1; call <= READS; call++) {
        const struct replica_read_args args = {.call = call,
                                               .deadline_us = UINT64_MAX,
                                               .tag = TAG_RANGE,
                                               .serializable = true,
                                               .request = api_bytes(range, &node.arena)};
        assert_ok(replica_read(node.replica, &args));
    }
    node_turn();
    uint32_t fetches = 0;
    for (; node.fetches_count > 0; fetches++) {
        node_fetch_done();
    }
    assert_in_range(fetches, 2, READS / 2);

    assert_ok(node_get(READS + 1, "0", true));
    node_turn();
    node_fetch_done();
    assert_non_null(node_answer(READS + 1));
    assert_null(node_answer(2));

    while (replica_has_output(node.replica)) {
        node_settle();
    }
    assert_int_equal(node.replies_count, 1 + KEYS + READS + 1);
    for (uint32_t i = 0; i < node.replies_count; i++) {
        assert_ok(node.replies[i].err);
    }
}
