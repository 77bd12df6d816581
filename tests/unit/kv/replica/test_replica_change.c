/*
 * test_replica_change.c - calls that change the configuration, and what else the replica owes at a
 * stop-sign. The scripted engine runs configuration 0, real ones run those that follow.
 */
#include "tests/support/test.h"
#include "tests/support/test_replica.h"

TEST_FIXTURE(node_setup, node_teardown)

static int change(uint64_t call, struct change change)
{
    return replica_change(node.replica,
                          &(struct replica_change_args){call, UINT64_MAX, change, false, 0});
}

/* A node alone whose engine holds the stop-sign of call 1. */
static void start_changing(void)
{
    node_make(&scripted_leaderless_ops, 1);
    node_start();
    node_lead(0);
    assert_ok(change(1, (struct change){.id = 7, .engine = ENGINE_PAXOS}));
    node_turn();
}

TEST(test_replica_change_that_cannot_be_is_refused)
{
    node_start_leading();
    assert_int_equal(change(1, (struct change){.id = 7, .engine = 9}), ERR_INVALID);
    assert_int_equal(change(1, (struct change){.engine = ENGINE_RAFT}), ERR_INVALID);
    assert_int_equal(change(1, (struct change){.id = 7,
                                               .from = CONFIGURATION_NUMBER_MAX,
                                               .engine = ENGINE_RAFT}),
                     ERR_LIMIT);
}

TEST(test_replica_change_is_asked_of_the_leader_again_and_again)
{
    node_start();
    node_lead(2);
    assert_ok(change(1, (struct change){.id = 7, .engine = ENGINE_PAXOS}));
    for (uint32_t i = 0; i < 2; i++) {
        node_pass(node.options.consensus.resend_us);
        const struct message *m = node_sent(MSG_REPLICA_CHANGE);
        assert_non_null(m);
        assert_int_equal(m->to, 2);
    }
}

/* C8, also for a call that comes again after a restart. */
TEST(test_replica_change_first_wins_and_the_other_is_told)
{
    start_changing();
    assert_ok(change(2, (struct change){.id = 8, .engine = ENGINE_RAFT}));
    node_choose_next();
    assert_int_equal(node.replies_count, 0); /* C2: the write is not durable */
    node_settle();
    assert_int_equal(node.replies_count, 2);
    assert_ok(node.replies[0].err);
    assert_int_equal(node.replies[1].err, ERR_SUPERSEDED);
    assert_int_equal(node.replies[1].configuration.engine, ENGINE_PAXOS);
    assert_ok(node_restart());
    node_turn();
    assert_ok(change(3, (struct change){.id = 7, .engine = ENGINE_PAXOS}));
    node_settle();
    assert_int_equal(node.replies[node.replies_count - 1].call, 3);
    assert_ok(node.replies[node.replies_count - 1].err);
    assert_int_equal(node_status().consensus.configuration, 1);
}

/* C1, C5: no time passes, so no timer helps. */
TEST(test_replica_change_asks_again_for_batches_and_read_points)
{
    start_changing();
    assert_ok(node_put(2, "a", "1"));
    assert_ok(node_get(3, "b", false));
    node_turn();
    node_read_done((struct read_state){.ctx = node.engine.reads[0], .index = 9});
    node_turn();
    node_choose_next();
    node_settle();
    assert_non_null(node_answer(2));
    assert_non_null(node_answer(3));
}

TEST(test_replica_change_leader_gives_way_only_to_one_that_answers)
{
    node_start_leading();
    node_pass(2 * (node.options.gossip_us + node.options.consensus.election_us));
    assert_ok(node_hear(2, REPLICA_GOSSIP, .applied = 0));
    assert_ok(node_hear(2, REPLICA_LEAD, .ctx = 3));
    assert_ok(node_hear(2, REPLICA_LEAD, .ctx = 9));
    assert_int_equal(node.engine.transfer_to, 0);
    assert_ok(node_hear(2, REPLICA_LEAD, .ctx = 2));
    assert_int_equal(node.engine.transfer_to, 2);
}

/* K3: member 2 may have got the word to take over before it fell silent. */
TEST(test_replica_change_hand_over_that_has_begun_is_not_refused)
{
    node_start_leading();
    const struct replica_change_args args = {.call = 1, .deadline_us = UINT64_MAX, .leader = 2};
    assert_ok(replica_change(node.replica, &args));
    node_turn();
    node_read_done((struct read_state){.ctx = node.engine.reads[0]});
    for (uint32_t i = 0; i < 100 && node.engine.transfer_to == 0; i++) {
        assert_ok(node_hear(2, REPLICA_GOSSIP, .hash_index = UINT32_MAX));
        assert_ok(node_hear(3, REPLICA_GOSSIP, .hash_index = UINT32_MAX));
        node_pass(node.options.consensus.resend_us);
    }
    assert_int_equal(node.engine.transfer_to, 2);
    node_pass(2 * (node.options.gossip_us + node.options.consensus.election_us));
    assert_string_equal(node_answer(1), "ERR_TIMEOUT");
}
