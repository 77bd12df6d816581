/*
 * test_node_snapshot.c - the chunks that a node makes of its rows, and those that it refuses.
 */
#include "base/mem.h"
#include "kv/datadir/node_data.h"
#include "kv/state/footprint.h"
#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"
#include "tests/support/test_state.h"

static struct node_data data;
static struct snapshot_job job; /* the last one */

static int run(struct snapshot_job next)
{
    value_unref(job.chunk);
    state_free(job.state);
    job = next;
    node_snapshot_run(&data, &job, NULL);
    return job.err;
}

static int write_chunk(struct value *chunk, bool last)
{
    return run((struct snapshot_job){.kind = SNAPSHOT_WRITE, .chunk = chunk, .last = last});
}

static void discard(void)
{
    assert_int_equal(run((struct snapshot_job){.kind = SNAPSHOT_DISCARD}), OK);
}

static int setup(void **state)
{
    (void) test_state_setup(state);
    for (int i = 0; i < 6; i++) {
        (void) put("key", "value");
    }
    settle();
    data = (struct node_data){.state_store = store_by_name("memory"),
                              .machine_options = test.options,
                              .state_path = xstrdup("state"),
                              .spare_path = xstrdup("state2")};
    return 0;
}

static int teardown(void **state)
{
    discard();
    node_data_close(&data);
    return test_state_teardown(state);
}

TEST_FIXTURE(setup, teardown)

static void expect_read(uint32_t peer, uint32_t bytes_max, struct value *chunk, bool last)
{
    const struct snapshot_job read = {.kind = SNAPSHOT_READ, .peer = peer, .bytes_max = bytes_max};
    assert_int_equal(run(read), OK);
    assert_true(value_same(job.chunk, chunk));
    assert_int_equal(job.last, last);
    value_unref(chunk);
}

TEST(test_node_snapshot_gives_each_peer_the_rows_that_came)
{
    assert_int_equal(write_chunk(chunk_of(0, 3), false), OK);
    assert_int_equal(write_chunk(chunk_of(3, test.rows_count), true), OK);
    assert_int_equal(state_hash(job.state), state_hash(test.s));
    node_snapshot_abandon(&data); /* it is complete, and stays */
    assert_int_equal(run((struct snapshot_job){.kind = SNAPSHOT_SWITCH}), OK);
    assert_int_equal(run((struct snapshot_job){.kind = SNAPSHOT_OPEN, .peer = 7}), OK);
    assert_int_equal(run((struct snapshot_job){.kind = SNAPSHOT_OPEN, .peer = 9}), OK);
    expect_read(9, 1, chunk_of(0, 1), false);
    for (uint32_t i = 0; i < test.rows_count; i++) {
        expect_read(7, 1, chunk_of(i, i + 1), i + 1 == test.rows_count);
    }
    assert_int_equal(run((struct snapshot_job){.kind = SNAPSHOT_CLOSE, .peer = 7}), OK);
    expect_read(9, 4096, chunk_of(1, test.rows_count), true);
}

TEST(test_node_snapshot_of_a_database_that_has_lost_a_delete_reports_damage)
{
    const struct snapshot_job read = {.kind = SNAPSHOT_READ, .peer = 7, .bytes_max = 4096};
    uint8_t key[STATE_ROW_KEY_SIZE];
    struct store_batch *batch = store_batch_new();
    assert_int_equal(write_chunk(chunk_of(0, test.rows_count), true), OK);
    assert_int_equal(run((struct snapshot_job){.kind = SNAPSHOT_SWITCH}), OK);
    state_row_key((struct revision){1, 0}, key);
    store_batch_put(batch, bytes_of(key, sizeof key), bytes_str("old"));
    assert_ok(store_write(data.state, batch, true));
    store_batch_free(batch);
    assert_int_equal(run((struct snapshot_job){.kind = SNAPSHOT_OPEN, .peer = 7}), OK);
    assert_int_equal(run(read), ERR_UNREADABLE);
}

TEST(test_node_snapshot_that_is_cut_or_changed_at_any_byte_is_refused)
{
    struct value *whole = chunk_of(0, test.rows_count);
    uint8_t *bytes = (uint8_t *) (uintptr_t) whole->bytes.data;
    for (size_t i = 1; i < whole->bytes.size; i++) {
        assert_int_equal(write_chunk(value_new_chunk(bytes_of(bytes, i)), true), ERR_MALFORMED);
        discard();
        bytes[i] ^= 0x81;
        assert_int_equal(write_chunk(value_new_chunk(whole->bytes), true), ERR_MALFORMED);
        discard();
        bytes[i] ^= 0x81;
    }
    assert_int_equal(write_chunk(whole, true), OK);
}

/* The session before the records: each part of the state finds its own rows in order. */
TEST(test_node_snapshot_whose_keys_do_not_ascend_is_refused)
{
    assert_int_equal(write_chunk(chunk_of(0, 1), false), OK);
    assert_int_equal(write_chunk(chunk_of(test.rows_count - 1, test.rows_count), false), OK);
    assert_int_equal(write_chunk(chunk_of(1, test.rows_count - 1), true), ERR_MALFORMED);
}

TEST(test_node_snapshot_measures_the_memory_of_the_rows_so_far)
{
    (void) answer(API_GRANT(7, 60));
    for (const char *key = "abcdef"; *key != 0; key++) {
        (void) answer(API_PUT(key, "1", .lease = 7));
        (void) answer(API_PUT(key, "2", .lease = 7));
    }
    (void) put("ef", "without its lease");
    (void) del("f", "");
    settle();
    assert_int_equal(write_chunk(chunk_of(0, 3), false), OK);
    const uint64_t first = job.footprint;
    assert_int_equal(write_chunk(chunk_of(3, test.rows_count), false), OK);
    assert_true(job.footprint > first);
    restart();
    assert_int_equal(job.footprint, footprint_of_state(test.s));
}
