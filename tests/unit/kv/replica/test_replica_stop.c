/*
 * test_replica_stop.c - a graceful stop, and the start after it, over a scripted engine.
 */
#include "kv/replica/replica_shutdown.h"
#include "tests/support/test.h"
#include "tests/support/test_replica.h"

TEST_FIXTURE(node_setup, node_teardown)

static void gossip(uint32_t from, bool stopping)
{
    assert_ok(node_hear(from, REPLICA_GOSSIP, .reject = stopping, .hash_index = UINT32_MAX));
}

/* To whom the next turn hands over; 0: to nobody. */
static uint32_t handed_to(void)
{
    node.engine.transfer_to = 0;
    node_turn();
    return node.engine.transfer_to;
}

static void stop_leader(uint32_t nodes)
{
    node_make(&scripted_leader_ops, nodes);
    node_start_leading();
    assert_int_equal(handed_to(), 0);
    node_forget_sent();
    replica_stop(node.replica);
}

TEST(test_replica_stop_tells_the_peers_and_serves_on)
{
    stop_leader(3);
    assert_ok(node_put(1, "a", "1"));
    node_turn();
    assert_true(node_sent(MSG_REPLICA_GOSSIP)->reject);
    assert_false(replica_idle(node.replica));
    node_choose_next();
    assert_string_equal(node_answer(1), "put rev=2");
    assert_true(replica_idle(node.replica));
}

TEST(test_replica_stop_leader_is_needed_until_another_leads)
{
    stop_leader(3);
    assert_int_equal(handed_to(), 3); /* the most complete log */
    assert_int_equal(handed_to(), 0);
    assert_true(replica_needed(node.replica));
    node_lead(0);
    node_turn();
    assert_true(replica_needed(node.replica));
    node_lead(3);
    node_turn();
    assert_false(replica_needed(node.replica));
}

TEST(test_replica_stop_leading_again_hands_over_again)
{
    stop_leader(3);
    assert_int_equal(handed_to(), 3);
    node_lead(NODE_SELF);
    assert_int_equal(handed_to(), 3);
}

TEST(test_replica_stop_failed_transfer_is_repeated)
{
    stop_leader(3);
    assert_int_equal(handed_to(), 3);
    node_pass(node.options.consensus.election_us - 1);
    gossip(2, false);
    gossip(3, false);
    assert_int_equal(handed_to(), 0);
    node.now_us++;
    assert_int_equal(handed_to(), 3);
}

TEST(test_replica_stop_peer_that_stops_too_is_no_successor)
{
    stop_leader(5);
    assert_int_equal(handed_to(), 3);
    gossip(3, true);
    assert_int_equal(handed_to(), 2);
    node_lead(3);
    node_turn();
    assert_true(replica_needed(node.replica));
    gossip(3, false); /* it has started again */
    assert_false(replica_needed(node.replica));
}

TEST(test_replica_stop_without_a_quorum_that_stays_waits_for_nothing)
{
    stop_leader(3);
    gossip(2, true);
    assert_int_equal(handed_to(), 0);
    assert_false(replica_needed(node.replica));
    stop_leader(3);
    node_pass(2 * node.options.consensus.election_us); /* the peers are silent */
    assert_false(replica_needed(node.replica));
}

TEST(test_replica_stop_leaderless_finishes_its_slots)
{
    node_make(&scripted_leaderless_ops, 3);
    node_start();
    node_lead(0);
    assert_ok(node_put(1, "a", "1"));
    node_turn();
    replica_cancel(node.replica, 1);
    replica_stop(node.replica);
    assert_true(replica_needed(node.replica));
    node_choose_next();
    assert_true(replica_needed(node.replica)); /* the blank for the canceled put has a slot, too */
    node_choose_next();
    assert_false(replica_needed(node.replica));
}

enum { SIGNAL_US = 1000000, GRACE_US = 5000000, GRACE_END_US = SIGNAL_US + GRACE_US };

static const struct shutdown_clients NOBODY = {0};
static const struct shutdown_clients IDLE = {.connected = true};
static const struct shutdown_clients CALLING = {.connected = true, .calling = true};

static struct shutdown signal_leader(uint32_t nodes)
{
    struct shutdown s = {0};
    node_make(&scripted_leader_ops, nodes);
    node_start_leading();
    assert_int_equal(shutdown_deadline(&s, SIGNAL_US), UINT64_MAX);
    shutdown_begin(&s, node.replica, SIGNAL_US, GRACE_US);
    return s;
}

TEST(test_shutdown_waits_for_a_successor_until_the_grace_period_ends)
{
    struct shutdown s = signal_leader(3);
    assert_int_equal(shutdown_turn(&s, node.replica, NOBODY, GRACE_END_US - 1), SHUTDOWN_WAITS);
    assert_int_equal(shutdown_deadline(&s, GRACE_END_US - 1), GRACE_END_US);
    assert_int_equal(shutdown_turn(&s, node.replica, NOBODY, GRACE_END_US), SHUTDOWN_CUTS_PEERS);
    node_lead(3);
    node_turn();
    assert_int_equal(shutdown_turn(&s, node.replica, NOBODY, SIGNAL_US), SHUTDOWN_DONE);
}

TEST(test_shutdown_waits_for_calls_until_the_grace_period_ends)
{
    struct shutdown s = signal_leader(1);
    assert_int_equal(shutdown_turn(&s, node.replica, CALLING, GRACE_END_US - 1), SHUTDOWN_WAITS);
    assert_int_equal(shutdown_turn(&s, node.replica, CALLING, GRACE_END_US), SHUTDOWN_CUTS_CALLS);
    assert_ok(node_put(1, "a", "1"));
    assert_int_equal(shutdown_turn(&s, node.replica, NOBODY, SIGNAL_US), SHUTDOWN_WAITS);
}

TEST(test_shutdown_gives_idle_clients_time_after_the_last_call)
{
    struct shutdown s = signal_leader(1);
    assert_int_equal(shutdown_deadline(&s, SIGNAL_US), SIGNAL_US + SHUTDOWN_GOODBYE_US);
    shutdown_clients_active(&s, SIGNAL_US + 1);
    const uint64_t end_us = SIGNAL_US + 1 + SHUTDOWN_GOODBYE_US;
    assert_int_equal(shutdown_turn(&s, node.replica, IDLE, end_us - 1), SHUTDOWN_WAITS);
    assert_int_equal(shutdown_turn(&s, node.replica, IDLE, end_us), SHUTDOWN_DONE);
    shutdown_clients_active(&s, GRACE_END_US - 1);
    assert_int_equal(shutdown_turn(&s, node.replica, IDLE, GRACE_END_US), SHUTDOWN_DONE);
}

TEST(test_replica_start_catches_up_once)
{
    node.peers_silent = true;
    node_start();
    node_lead(2);
    assert_false(node_status().caught_up);
    assert_ok(node_hear(2, REPLICA_GOSSIP, .applied = 2, .hash_index = UINT32_MAX));
    node_choose_noops(1);
    assert_false(node_status().caught_up);
    node_choose_noops(1);
    assert_true(node_status().caught_up);
    assert_ok(node_hear(2, REPLICA_GOSSIP, .applied = 3, .hash_index = UINT32_MAX));
    node_turn();
    assert_true(node_status().caught_up);
}
