/*
 * test_replica_stale.c - an old copy of a node's disk is found out by those who knew more (D9).
 */

#include "tests/support/test.h"
#include "tests/support/test_replica.h"

/* A message of node 2 to the engine. */
static int receive(struct envelope envelope)
{
    return node_hear_in(envelope, &(struct message){.type = MSG_RAFT_ALIVE, .from = 2});
}

static uint64_t told(void)
{
    return replica_envelope(node.replica, 2).from_written;
}

TEST_FIXTURE(node_setup, node_teardown)

/* R6: what is told is durable. */
TEST(test_replica_tells_writes_only_when_they_are_durable)
{
    node_start_leading();
    uint64_t first = told();
    node_put_now(1, "a", "1");
    assert_string_equal(node_answer(1), "put rev=2");
    assert_int_equal(told(), first);
    assert_true(node_store_write() != 0);
    assert_int_equal(told(), first + 1);
}

/* A life that lost nothing is not behind of all that the lives before it told. */
TEST(test_replica_restart_tells_more_than_before)
{
    node_start_leading();
    node_put_now(1, "a", "1");
    assert_true(node_store_write() != 0);
    uint64_t before = told();
    assert_ok(node_restart());
    assert_true(told() >= before);
    assert_ok(receive((struct envelope){.to_seen = before}));
    assert_int_equal(node.engine.stepped_count, 1);
}

/* What it writes before a peer speaks does not make up for what it forgot. */
TEST(test_replica_own_writes_do_not_hide_forgotten_ones)
{
    node_start_leading();
    node_put_now(1, "a", "1");
    assert_true(node_store_write() != 0);
    uint64_t recovered = told();
    node.peers_silent = true;
    assert_ok(node_restart());
    node_lead(NODE_SELF);
    node_turn();
    for (uint64_t call = 2; call < 6; call++) {
        assert_ok(node_put(call, "a", "1"));
        node_turn();
        node_choose_next();
        assert_true(node_store_write() != 0);
    }
    assert_int_equal(told(), recovered);
    assert_int_equal(receive((struct envelope){.to_seen = recovered + 1}), ERR_STALE);
}

TEST(test_replica_that_forgot_writes_is_stale)
{
    struct replica_output out;
    node_start_leading();
    assert_ok(receive((struct envelope){.to_seen = told()}));
    assert_int_equal(node.engine.stepped_count, 1);
    assert_int_equal(receive((struct envelope){.to_seen = told() + 1}), ERR_STALE);
    assert_int_equal(node.engine.stepped_count, 1); /* it was not even looked at */
    assert_int_equal(replica_take(node.replica, &out), ERR_STALE);
    assert_int_equal(node_put(1, "a", "1"), ERR_STOPPED);
}

/* Also by what is addressed to the life that was forgotten. */
TEST(test_replica_that_forgot_a_start_is_stale)
{
    node_start_leading();
    assert_ok(receive((struct envelope){.to_incarnation = NODE_INCARNATION}));
    assert_int_equal(receive((struct envelope){.to_incarnation = NODE_INCARNATION + 1}), ERR_STALE);
}

/* What is said of this node's past counts only behind the key of who says it. */
TEST(test_replica_strangers_do_not_make_it_stale)
{
    node_start_leading();
    const struct envelope envelope = {.from_key = node_key_of(3), .to_seen = UINT64_MAX};
    assert_ok(receive(envelope));
    assert_int_equal(node_status().strays, 1);
}

TEST(test_replica_remembers_the_most_that_a_peer_told)
{
    node_start_leading();
    assert_int_equal(replica_envelope(node.replica, 2).to_seen, 0);
    assert_ok(receive((struct envelope){.from_incarnation = 4, .from_written = 9}));
    assert_ok(receive((struct envelope){.from_incarnation = 4, .from_written = 8}));
    assert_int_equal(replica_envelope(node.replica, 2).to_seen, 9);
    assert_int_equal(replica_envelope(node.replica, 3).to_seen, 0);
    /* A late one of an earlier life is not acted on, but what it tells was true. */
    assert_ok(receive((struct envelope){.from_incarnation = 3, .from_written = 11}));
    assert_int_equal(node.engine.stepped_count, 2);
    assert_int_equal(replica_envelope(node.replica, 2).to_seen, 11);
}

TEST(test_replica_says_only_gossip_to_who_did_not_speak)
{
    node.peers_silent = true;
    node_start_leading();
    assert_non_null(node_sent(MSG_REPLICA_GOSSIP));
    node_forget_sent();
    node_engine_send(2, 10, true, false);
    assert_null(node_sent(MSG_RAFT_ALIVE));
    assert_ok(receive((struct envelope){.from_incarnation = 1}));
    node_engine_send(3, 11, true, false);
    node_engine_send(2, 12, true, false);
    const struct message *m = node_sent(MSG_RAFT_ALIVE);
    assert_non_null(m);
    assert_int_equal(m->to, 2);
    assert_int_equal(m->ctx, 12);
    assert_null(node_sent(MSG_RAFT_ALIVE));
}

TEST(test_replica_speaks_at_once_when_a_connection_is_up)
{
    node.peers_silent = true;
    node_start_leading();
    node_forget_sent();
    node_turn();
    assert_null(node_sent(MSG_REPLICA_GOSSIP));
    const struct peer_hello hello = node_hello(3);
    assert_ok(node_greet(&hello, 3));
    node_turn();
    assert_non_null(node_sent(MSG_REPLICA_GOSSIP));
}
