/*
 * test_replica_redial.c - when a node redials a peer whose connections carry nothing.
 */
#include "kv/replica/core/link_meter.h"
#include "kv/replica/core/replica_messages.h"
#include "tests/support/test.h"
#include "tests/support/test_replica.h"

enum { SECOND = 1000000, ROUND_US = 200000 };

/* What node 2 says in each round. Node 3 always says WORKS. */
enum says { WORKS, SLOW, BLOCKED, DEAF, NOTHING };

static void gossip(uint32_t from, enum says says)
{
    const uint8_t arrivals[] = {[WORKS] = ARRIVAL_MESSAGE, [SLOW] = ARRIVAL_FRAGMENT, [DEAF] = 0};
    const uint8_t fields[] = {0, 0, arrivals[says]};
    struct value *report = says == DEAF ? NULL : value_new_chunk(bytes_of(fields, sizeof fields));
    struct message *m = message_new(MSG_REPLICA_GOSSIP, 1);
    m->from = from;
    gossip_message_pack((struct gossip_message) {.link_report = report}, m);
    assert_ok(node_hear_in((struct envelope) {.from_incarnation = 1}, m));
    message_free(m);
    value_unref(report);
}

/* Returns how often node 2 was redialled in this time. */
static uint32_t redials_in(uint32_t seconds, enum says says)
{
    node.redials[2] = 0;
    for (uint32_t round = 0; round < seconds * (SECOND / ROUND_US); round++) {
        if (says != NOTHING) {
            gossip(2, says);
        }
        gossip(3, WORKS);
        node_pass(ROUND_US);
        node_forget_sent();
    }
    assert_int_equal(node.redials[3], 0);
    return node.redials[2];
}

static void start(void)
{
    node.options.gossip_us = ROUND_US;
    node.options.consensus.election_us = SECOND;
    node_start_leading();
    assert_int_equal(redials_in(2, WORKS), 0);
}

static void reconnect(void)
{
    const struct peer_hello hello = node_hello(2);
    assert_ok(node_greet(&hello, 2));
}

TEST_FIXTURE(node_setup, node_teardown)

TEST(test_redial_is_repeated_during_each_kind_of_stall)
{
    start();
    for (enum says says = BLOCKED; says <= NOTHING; says++) {
        assert_int_equal(redials_in(7, says), 0);
        assert_false(node_status().peers[0].stalled);
        assert_int_equal(redials_in(3, says), 1);
        assert_int_equal(redials_in(25, says), 3);
        assert_true(node_status().peers[0].stalled);
        assert_int_equal(redials_in(1, WORKS), 0);
    }
}

TEST(test_redial_spares_a_slow_link_and_a_stall_that_passes)
{
    start();
    assert_int_equal(redials_in(60, SLOW), 0);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(redials_in(7, NOTHING), 0);
        assert_int_equal(redials_in(1, WORKS), 0);
    }
}

TEST(test_redial_that_does_not_help_doubles_the_wait_up_to_a_limit)
{
    const uint32_t waits[] = {16, 32, 64, 128, 256, 256};
    start();
    assert_int_equal(redials_in(10, NOTHING), 1);
    for (size_t i = 0; i < ARRAY_SIZE(waits); i++) {
        reconnect();
        assert_int_equal(redials_in(waits[i], NOTHING), 0);
        assert_int_equal(redials_in(1, NOTHING), 1);
    }
    assert_int_equal(redials_in(256, WORKS), 0);
    assert_int_equal(redials_in(10, NOTHING), 1);
}

TEST(test_redial_waits_for_a_longer_connect_timeout)
{
    node.options.connect_timeout_us = 10 * SECOND;
    start();
    assert_int_equal(redials_in(40, NOTHING), 0);
    assert_int_equal(redials_in(2, NOTHING), 1);
}

TEST(test_redial_reaches_all_silent_peers_but_not_after_an_own_pause)
{
    start();
    node_pass(60 * SECOND);
    assert_int_equal(node.redials[2] + node.redials[3], 0);
    for (int round = 0; round < 10 * SECOND / ROUND_US; round++) {
        node_pass(ROUND_US);
    }
    assert_int_equal(node.redials[2], 1);
    assert_int_equal(node.redials[3], 1);
    assert_int_equal(node.redials[NODE_SELF], 0);
}
