/*
 * test_replica_defragment.c - when a node defragments, and whom it answers.
 */
#include <string.h>

#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"
#include "tests/support/test_replica.h"

TEST_FIXTURE(node_setup, node_teardown)

enum { UNANSWERED = 1 };

static int answers[4];

static void on_reply(const struct replica_reply *reply)
{
    answers[reply->call] = reply->err;
    state_result_free(reply->result);
}

static void ask(uint64_t call)
{
    node.on_reply = on_reply;
    answers[call] = UNANSWERED;
    assert_ok(replica_defragment(node.replica, call));
    node_turn();
}

/* Returns how many slices came before it in its run. */
static uint8_t slice_done(bool last)
{
    assert_false(list_empty(&node.jobs));
    struct snapshot_job *job = list_entry(list_pop_front(&node.jobs), struct snapshot_job, node);
    assert_int_equal(job->kind, SNAPSHOT_DEFRAGMENT);
    assert_true(list_empty(&node.jobs));
    uint8_t before = job->place.key[0]++;
    job->last = last;
    replica_snapshot_done(node.replica, job);
    node_turn();
    return before;
}

TEST(test_replica_defragment_waits_until_the_compacted_rows_are_deleted)
{
    node_start_leading();
    node_put_now(1, "a", "1");
    node_put_now(2, "a", "2");
    assert_ok(node_write((struct replica_write_args){.call = 3}, API_COMPACT(3)));
    node_turn();
    node_choose_next();
    ask(1);
    assert_true(list_empty(&node.jobs));
    node_pass(node.options.flush_us);
    node_settle();
    slice_done(true);
    assert_ok(answers[1]);
}

TEST(test_replica_defragment_answers_a_call_after_a_whole_run_of_its_own)
{
    node_start();
    ask(1);
    ask(2);
    assert_int_equal(slice_done(false), 0);
    assert_int_equal(slice_done(true), 1);
    assert_ok(answers[1]);
    assert_int_equal(answers[2], UNANSWERED);
    assert_int_equal(slice_done(true), 0);
    assert_ok(answers[2]);
    assert_false(node_status().defragmenting);
}

TEST(test_replica_defragment_ends_with_a_stop)
{
    node_start();
    ask(1);
    replica_stop(node.replica);
    slice_done(false);
    assert_int_equal(answers[1], ERR_STOPPED);
    assert_true(list_empty(&node.jobs));
}

/* Reports a state of value files that are nearly all garbage. */
static void measure(uint64_t free_bytes)
{
    const struct disk_measure disk = {.free = free_bytes,
                                      .state = 1 << 30,
                                      .value_files = 1 << 30,
                                      .flushed = replica_flushed_bytes(node.replica)};
    replica_disk_measured(node.replica, &disk);
    node_turn();
}

static bool run_is_quick(void)
{
    assert_false(list_empty(&node.jobs));
    const bool quick = list_entry(list_first(&node.jobs), struct snapshot_job, node)->place.quick;
    slice_done(true);
    return quick;
}

TEST(test_replica_defragment_of_value_files_is_quick_unless_asked_for_or_short_of_space)
{
    node.options.space.log_bytes = 1 << 20;
    node.options.call_bytes_max = 1 << 20;
    node_start_leading();
    node_put_now(1, "a", "1");
    assert_ok(node_write((struct replica_write_args){.call = 3}, API_COMPACT(2)));
    node_turn();
    node_choose_next();
    node_pass(node.options.flush_us);
    node_settle();
    measure(1 << 30);
    assert_true(run_is_quick());
    measure(1 << 30);
    assert_true(list_empty(&node.jobs));
    measure(100 << 20);
    assert_false(run_is_quick());
    ask(1);
    assert_false(run_is_quick());
}

TEST(test_replica_defragment_is_lazy_only_while_the_quota_has_room)
{
    static char value[5000];
    node.options.space.log_bytes = 1 << 20;
    node.options.space.quota_bytes = 2 * sizeof value;
    node.options.call_bytes_max = 1 << 20;
    node_start_leading();
    for (uint32_t round = 0; round < 2; round++) {
        memset(value, 'v', round * (sizeof value - 1));
        node_put_now(1, "a", value);
        assert_ok(node_write((struct replica_write_args) {.call = 3}, API_COMPACT(2 + round)));
        node_turn();
        node_choose_next();
        node_pass(node.options.flush_us);
        node_settle();
        measure(1 << 30);
        assert_int_equal(list_entry(list_first(&node.jobs), struct snapshot_job, node)->place.lazy,
                         round == 0);
        assert_true(run_is_quick());
    }
}
