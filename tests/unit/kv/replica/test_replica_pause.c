/*
 * test_replica_pause.c - what a node does while one command or read takes many turns.
 */
#include <stdio.h>
#include <string.h>

#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"
#include "tests/support/test_replica.h"

enum { STEP = 4, KEYS = 200, TURN_WORK_MAX = 8 * STEP, FIRST = KEYS + 10 };

#define ALL_KEYS API_TO("k0")

TEST_FIXTURE(node_setup, node_teardown)

static void propose(uint64_t call, uint64_t deadline_us, const void *message)
{
    assert_ok(node_write((struct replica_write_args) {.call = call, .deadline_us = deadline_us},
                         message));
    node_turn();
}

static void read_local(uint64_t call, const void *message)
{
    const struct replica_read_args args = {.call = call,
                                           .tag = api_tag(message),
                                           .request = api_bytes(message, &node.arena),
                                           .serializable = true,
                                           .deadline_us = UINT64_MAX};
    assert_ok(replica_read(node.replica, &args));
}

/* The node leads, and has KEYS keys at revision KEYS + 1, and lease 7 for 2 s. */
static void start(void)
{
    node.options.state.step = STEP;
    node.options.gossip_us = 200000;
    node.options.retry_us = 1000000;
    node_start_leading();
    for (uint32_t i = 0; i < KEYS; i++) {
        char key[16];
        (void) snprintf(key, sizeof key, "k/%04u", (unsigned) i);
        node_put_now(1 + i, key, "v");
        node_settle();
    }
    propose(KEYS + 1, UINT64_MAX, API_GRANT(7, 2));
    node_choose_next();
    node_settle();
}

/* One turn after this much time, in which node 2 is heard. Its work must be limited. */
static void turn_after(uint64_t us)
{
    const uint64_t work = state_work_done(replica_state(node.replica));
    assert_ok(node_hear(2, REPLICA_GOSSIP, .hash_index = UINT32_MAX));
    node_pass(us);
    assert_in_range(state_work_done(replica_state(node.replica)) - work, 0, TURN_WORK_MAX);
}

TEST(test_replica_pause_later_commands_wait_and_nobody_sees_a_part)
{
    start();
    propose(FIRST, UINT64_MAX, API_DELETE("k/", ALL_KEYS));
    propose(FIRST + 1, UINT64_MAX, API_PUT("a", "1"));
    node_choose_next();
    node_choose_next();
    read_local(FIRST + 2, API_TXN(API_IF(API_COMPARE("k/0000", VERSION, EQUAL, 0))));
    assert_ok(node_get(FIRST + 3, "k/0000", true));
    uint32_t turns = 0;
    for (; node_answer(FIRST) == NULL; turns++) {
        assert_null(node_answer(FIRST + 1));
        assert_null(node_answer(FIRST + 2));
        assert_null(node.flush);
        assert_int_equal(node_status().revision, KEYS + 1);
        assert_int_equal(node_status().keys, KEYS);
        assert_true(replica_busy(node.replica));
        (void) node_store_write();
        turn_after(0);
    }
    assert_true(turns > KEYS / TURN_WORK_MAX);
    node_settle();
    assert_string_equal(node_answer(FIRST + 1), "put rev=203");
    assert_non_null(strstr(node_answer(FIRST + 2), "rev=202"));
    assert_non_null(strstr(node_answer(FIRST + 3), "k/0000=v"));
}

TEST(test_replica_pause_many_small_deletes_share_the_limit_of_a_turn)
{
    start();
    for (uint32_t i = 0; i < KEYS; i++) {
        char key[16];
        (void) snprintf(key, sizeof key, "k/%04u", (unsigned) i);
        const struct replica_write_args args = {.call = FIRST + i, .deadline_us = UINT64_MAX};
        assert_ok(node_write(args, API_DELETE(key)));
    }
    node_turn();
    node_choose_next();
    assert_in_range(node_status().keys, KEYS - TURN_WORK_MAX, KEYS - 1);
    while (replica_busy(node.replica)) {
        turn_after(0);
    }
    assert_int_equal(node_status().keys, 0);
}

TEST(test_replica_pause_costs_no_lease_and_not_the_deadline_of_its_call)
{
    start();
    const uint64_t began_us = node.now_us;
    propose(FIRST, node.now_us + 1000000, API_DELETE("k/", ALL_KEYS));
    node_choose_next();
    while (node_answer(FIRST) == NULL) {
        (void) node_store_write();
        turn_after(250000);
    }
    assert_string_equal(node_answer(FIRST), "delete deleted=200 rev=202");
    assert_in_range(node.now_us - began_us, 5000000, UINT32_MAX);
    for (uint32_t i = 0; i < 15; i++) {
        turn_after(100000);
    }
    assert_int_equal(node.engine.proposed_count, node.engine.chosen);
    for (uint32_t i = 0; i < 30; i++) {
        turn_after(100000);
    }
    assert_int_equal(node.engine.proposed_count, node.engine.chosen + 1); /* the expiry */
}

static void keep_alive(uint64_t call, int64_t lease)
{
    const struct replica_keep_alive_args args = {call, UINT64_MAX, .lease = lease};
    assert_ok(replica_keep_alive(node.replica, &args));
}

/* Returns the TTL that a keep-alive was answered with, or -1 if it has no answer yet. */
static int64_t renewed(uint64_t call)
{
    for (uint32_t i = 0; i < node.replies_count; i++) {
        if (node.replies[i].call == call) {
            assert_ok(node.replies[i].err);
            return node.replies[i].renewed.ttl;
        }
    }
    return -1;
}

TEST(test_replica_pause_committed_renewal_is_answered_unless_its_lease_may_end_first)
{
    start();
    propose(FIRST - 1, UINT64_MAX, API_GRANT(8, 5));
    node_choose_next();
    propose(FIRST, UINT64_MAX, API_DELETE("k/", ALL_KEYS));
    propose(FIRST + 1, UINT64_MAX, API_REVOKE(8));
    propose(FIRST + 2, UINT64_MAX, API_GRANT(9, 6));
    for (int64_t lease = 7; lease <= 9; lease++) {
        keep_alive(FIRST + (uint64_t) lease, lease);
    }
    node_turn();
    for (uint32_t i = 0; i < 4; i++) {
        assert_int_equal(renewed(FIRST + 7), -1);
        node_choose_next();
        turn_after(0);
    }
    assert_null(node_answer(FIRST));
    assert_int_equal(renewed(FIRST + 7), 2);
    assert_int_equal(renewed(FIRST + 8), -1);
    assert_int_equal(renewed(FIRST + 9), -1);
    while (replica_busy(node.replica)) {
        turn_after(0);
    }
    node_settle();
    assert_int_equal(renewed(FIRST + 8), 0);
    assert_int_equal(renewed(FIRST + 9), 6);
}

TEST(test_replica_pause_renewal_is_answered_behind_entries_that_have_left_memory)
{
    node.options.log_memory_max = 1;
    start();
    propose(FIRST, UINT64_MAX, API_DELETE("k/", API_TO("k/01")));
    propose(FIRST + 1, UINT64_MAX, API_DELETE("k/", ALL_KEYS));
    node_choose_next();
    node_choose_next();
    while (node_answer(FIRST) == NULL) {
        (void) node_store_write();
        turn_after(0);
    }
    assert_int_equal(log_memory(replica_log(node.replica)), 0);
    turn_after(0);
    assert_ok(node_load_done());
    keep_alive(FIRST + 2, 7);
    node_turn();
    node_choose_next();
    assert_int_equal(renewed(FIRST + 2), -1);

    /* A load that fails does not stop the node, and is repeated after a pause. */
    struct entry_list none = {0};
    assert_int_equal(node.loads_count, 1);
    node.loads_count = 0;
    assert_ok(replica_log_loaded(node.replica, node.loads[0].id, ERR_IO, &none));
    turn_after(0);
    assert_int_equal(node.loads_count, 0);
    turn_after(node.options.gossip_us);

    assert_ok(node_load_done());
    turn_after(0);
    assert_null(node_answer(FIRST + 1));
    assert_int_equal(renewed(FIRST + 2), 2);
}

TEST(test_replica_pause_renewals_take_few_places_in_the_window)
{
    start();
    propose(FIRST, UINT64_MAX, API_DELETE("k/", ALL_KEYS));
    node_choose_next();
    for (uint64_t call = FIRST + 1; call <= FIRST + 20; call++) {
        keep_alive(call, 7);
        turn_after(100000);
    }
    assert_null(node_answer(FIRST));
    assert_in_range(node.engine.proposed_count - node.engine.chosen, 5, 8);
}

TEST(test_replica_pause_flush_of_many_tombstones_gets_time_before_the_disk_hangs)
{
    static char key[100000]; /* 80 of these may take 2 s */
    memset(key, 'k', sizeof key - 1);
    node.options.consensus.disk_stuck_us = 1000000;
    node.options.gossip_us = 200000;
    node_start_leading();
    for (uint32_t i = 0; i < 80; i++) {
        key[1] = (char) ('!' + i);
        node_put_now(1 + i, key, "");
        node_settle();
    }
    propose(FIRST, UINT64_MAX, API_DELETE("k", API_TO("l")));
    node_choose_next();
    while (node.flush == NULL) {
        (void) node_store_write();
        node_pass(1000);
    }
    for (uint32_t ms = 100; ms <= 4000; ms += 100) {
        turn_after(100000);
        assert_true(ms > 2900 || node_status().disk.hangs == NULL);
    }
    assert_string_equal(node_status().disk.hangs, "state");
    node_flush_done();
}

TEST(test_replica_pause_commands_wait_for_a_read_only_while_its_client_does)
{
    const void *guard = API_TXN(API_IF(API_COMPARE("k/", VERSION, EQUAL, 1, ALL_KEYS)));
    start();
    for (uint64_t call = FIRST; call <= FIRST + 2; call += 2) {
        read_local(call, guard);
        propose(call + 1, UINT64_MAX, API_PUT("a", "1"));
        node_choose_next();
        turn_after(0);
        assert_null(node_answer(call + 1));
        if (call > FIRST) {
            (void) replica_cancel(node.replica, call);
        }
        for (turn_after(0); replica_busy(node.replica);) {
            turn_after(0);
        }
        assert_non_null(node_answer(call + 1));
    }
    assert_non_null(strstr(node_answer(FIRST), "rev=201"));
}
