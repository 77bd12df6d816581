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
    const uint8_t fields[] = {[2] = arrivals[says], [8] = says == SLOW}; /* arrivals and carrying */
    struct value *report = says == DEAF ? NULL : value_new_chunk(bytes_of(fields, sizeof fields));
    struct message *m = message_new(MSG_REPLICA_GOSSIP, 1);
    m->from = from;
    gossip_message_pack((struct gossip_message) {.link_report = report}, m);
    assert_ok(node_hear_in((struct envelope) {.from_incarnation = 1}, m));
    message_free(m);
    value_unref(report);
}

/* Returns how often node 2 was probed in this time. */
static uint32_t probes_in(uint32_t seconds, enum says says)
{
    node.probes[2] = 0;
    for (uint32_t round = 0; round < seconds * (SECOND / ROUND_US); round++) {
        if (says != NOTHING) {
            gossip(2, says);
        }
        gossip(3, WORKS);
        node_pass(ROUND_US);
        node_forget_sent();
    }
    assert_int_equal(node.probes[3] + node.probes[NODE_SELF], 0);
    return node.probes[2];
}

static void answer_probe(void)
{
    const struct peer_hello hello = node_hello(2);
    node.reached = true;
    assert_ok(node_greet(&hello, 2));
    node.reached = false;
}

static void start(void)
{
    node.options.gossip_us = ROUND_US;
    node.options.consensus.election_us = SECOND;
    node_start_leading();
    assert_int_equal(probes_in(2, WORKS), 0);
}

TEST_FIXTURE(node_setup, node_teardown)

TEST(test_redial_waits_for_an_answer_to_the_probes_of_each_kind_of_stall)
{
    start();
    for (enum says says = BLOCKED; says <= NOTHING; says++) {
        assert_int_equal(probes_in(5, says), 0);
        assert_false(node_status().peers[0].stalled);
        assert_int_equal(probes_in(3, says), 1);
        assert_int_equal(probes_in(19, says), 3);
        assert_true(node_status().peers[0].stalled);
        assert_int_equal(probes_in(1, WORKS), 0);
    }
    assert_int_equal(node.redials[2], 0);
}

TEST(test_redial_spares_a_slow_link_and_a_peer_that_resumes)
{
    start();
    assert_int_equal(probes_in(60, SLOW), 0);
    assert_int_equal(probes_in(11, NOTHING), 1);
    answer_probe();
    assert_int_equal(probes_in(1, DEAF) + probes_in(1, SLOW), 0);
    assert_int_equal(probes_in(2, NOTHING), 0);
    answer_probe(); /* This answer belongs to the earlier stall. */
    assert_int_equal(probes_in(3, NOTHING), 0);
    assert_int_equal(node.redials[2], 0);
}

TEST(test_redial_that_does_not_help_doubles_the_wait_up_to_a_limit)
{
    const uint32_t waits[] = {12, 24, 48, 96, 192, 192};
    start();
    const struct peer_hello hello = node_hello(2);
    assert_int_equal(probes_in(8, NOTHING), 1);
    for (size_t i = 0; i < ARRAY_SIZE(waits); i++) {
        answer_probe();
        assert_int_equal(probes_in(3, NOTHING), 0);
        assert_int_equal(node.redials[2], i + 1);
        assert_ok(node_greet(&hello, 2));
        assert_int_equal(probes_in(waits[i], NOTHING), 0);
        assert_int_equal(probes_in(1, NOTHING), 1);
    }
    assert_int_equal(probes_in(192, WORKS), 0);
    assert_int_equal(probes_in(8, NOTHING), 1);
}

TEST(test_redial_keeps_its_longer_wait_while_a_large_message_arrives)
{
    start();
    assert_int_equal(probes_in(8, NOTHING), 1);
    answer_probe();
    assert_int_equal(probes_in(3, NOTHING), 0);
    assert_int_equal(node.redials[2], 1);
    assert_int_equal(probes_in(60, SLOW) + probes_in(12, NOTHING), 0);
    assert_int_equal(probes_in(7, WORKS), 0);
    assert_int_equal(probes_in(8, NOTHING), 1);
}

TEST(test_redial_waits_for_a_longer_connect_timeout)
{
    node.options.connect_timeout_us = 10 * SECOND;
    start();
    assert_int_equal(probes_in(30, NOTHING), 0);
    assert_int_equal(probes_in(2, NOTHING), 1);
}

TEST(test_redial_probes_all_silent_peers_but_not_after_an_own_pause)
{
    start();
    node_pass(60 * SECOND);
    assert_int_equal(node.probes[2] + node.probes[3], 0);
    for (int round = 0; round < 8 * SECOND / ROUND_US; round++) {
        node_pass(ROUND_US);
    }
    assert_int_equal(node.probes[2], 1);
    assert_int_equal(node.probes[3], 1);
}
