/*
 * test_replica_bootstrap.c - what keeps a founder from beginning a cluster by accident (C13), and a
 * node with weaker security from joining one (C14).
 */
#include <string.h>

#include "kv/membership/join.h"
#include "tests/support/test.h"
#include "tests/support/test_replica.h"

enum { LISTEN_US = 2000000 };

static void start_founder(uint32_t founders, struct formation_gate gate)
{
    node_make(&scripted_leader_ops, founders);
    node.options.gate = gate;
    node.new_cluster = true;
    node.peers_silent = true;
    node_start();
    node_turn();
}

static bool writes_table(void)
{
    node_turn();
    return node.configuration.members.count > 0;
}

/* A founder answers, and shows this table. */
static void answer(uint32_t from, struct configuration table)
{
    struct peer_hello hello = node_hello(from);
    hello.configuration = table;
    assert_ok(node_greet(&hello, from));
}

/* Returns a table in which this node's id has the key of another disk. */
static struct configuration table_of_another_disk(bool begun)
{
    struct configuration table = node_table(begun);
    table.keys[0].bytes[0]++;
    table.cluster_id = configuration_id(&table, NODE_CLUSTER);
    return table;
}

TEST_FIXTURE(node_setup, node_teardown)

TEST(test_bootstrap_founders_of_any_number_listen_first)
{
    for (uint32_t founders = 1; founders <= 3; founders++) {
        start_founder(founders, (struct formation_gate) {.listen_us = LISTEN_US});
        for (uint32_t peer = 2; peer <= founders; peer++) {
            answer(peer, (struct configuration) {0});
        }
        uint64_t end_us = replica_deadline(node.replica);
        assert_in_range(end_us, node.now_us + LISTEN_US / 2, node.now_us + LISTEN_US);
        node_pass(end_us - node.now_us - 1);
        assert_int_equal(replica_phase(node.replica), FORMATION_LISTENING);
        assert_false(writes_table());
        node_pass(1);
        assert_true(writes_table());
    }
}

TEST(test_bootstrap_member_that_dials_in_is_believed)
{
    for (uint32_t founders = 1; founders <= 3; founders += 2) {
        start_founder(founders, (struct formation_gate) {.listen_us = LISTEN_US});
        struct peer_hello hello = node_hello(7);
        hello.to = 9; /* the founder's successor at its address */
        hello.known = 3;
        hello.configuration = table_of_another_disk(false);
        assert_int_equal(node_greet(&hello, 0), ERR_MISMATCH);
        hello.configuration.begun = true;
        struct peer_hello stranger = hello;
        memcpy(stranger.name, "other", sizeof "other");
        stranger.configuration.cluster_id = configuration_id(&hello.configuration, "other");
        assert_int_equal(node_greet(&stranger, 0), ERR_MISMATCH);
        assert_int_equal(node_greet(&hello, 0), ERR_EMPTY);
        node_pass(LISTEN_US);
        assert_int_equal(node.take_err, ERR_EMPTY);
        assert_int_equal(node.configuration.members.count, 0);
    }
}

TEST(test_bootstrap_order_that_comes_early_is_not_kept)
{
    start_founder(2, (struct formation_gate) {.listen_us = LISTEN_US, .waits = true});
    node_pass(LISTEN_US);
    assert_int_equal(replica_order_begin(node.replica), ERR_AGAIN); /* node 2 is silent */
    answer(2, (struct configuration) {0});
    assert_false(writes_table());

    start_founder(1, (struct formation_gate) {.listen_us = LISTEN_US, .waits = true});
    assert_int_equal(replica_order_begin(node.replica), ERR_AGAIN); /* it listens */
    node_pass(LISTEN_US);
    assert_false(writes_table());
    assert_int_equal(replica_phase(node.replica), FORMATION_WAITING);
    assert_ok(replica_order_begin(node.replica));
    while (writes_table()) {
        node_configured();
    }
    assert_int_equal(replica_phase(node.replica), FORMATION_BEGUN);
    assert_int_equal(replica_order_begin(node.replica), ERR_EXISTS);
}

TEST(test_bootstrap_order_spreads_only_to_the_disks_that_it_was_given_for)
{
    start_founder(2, (struct formation_gate) {.waits = true});
    answer(2, table_of_another_disk(false));
    assert_false(writes_table());

    struct peer_hello hello = node_hello(2);
    hello.configuration = node_table(false);
    node.greeted = false;
    assert_ok(node_greet(&hello, 0));
    assert_false(writes_table());
    assert_true(node.greeted); /* it asks for an answer */
    answer(2, node_table(false));
    assert_true(writes_table());
}

TEST(test_bootstrap_joiner_with_weaker_security_is_not_judged)
{
    node.options.client_security = CLIENT_SECURITY_CERTIFICATES;
    node_start();
    for (int level = CLIENT_SECURITY_UNKNOWN; level <= CLIENT_SECURITY_CERTIFICATES; level++) {
        const struct applicant applicant = {.format_max = node.options.format_max,
                                            .client_security = (uint8_t) level};
        bool weaker = level == CLIENT_SECURITY_PLAIN || level == CLIENT_SECURITY_TLS;
        struct peer_hello hello;
        struct welcome welcome;
        join_hello(&applicant, &hello);
        assert_int_equal(node_greet(&hello, 0), ERR_AGAIN);
        replica_hello(node.replica, 0, &hello);
        assert_int_equal(hello.verdict, weaker ? CLAIM_PENDING : CLAIM_UNKNOWN);
        assert_int_equal(join_hear(&applicant, &hello, &welcome),
                         weaker ? ERR_INVALID : ERR_MEMBER_UNKNOWN);
    }
}
