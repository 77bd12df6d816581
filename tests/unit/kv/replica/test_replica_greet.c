/*
 * test_replica_greet.c - hellos: who may connect, what is said to those who may not, and that a
 * replica takes no part before its cluster has begun. How it begins: test_formation.c.
 */
#include <string.h>

#include "tests/support/test.h"
#include "tests/support/test_replica.h"

/* The hello of a node that has nothing on its disk. */
static struct peer_hello empty_hello(uint32_t from)
{
    struct peer_hello hello = node_hello(from);
    hello.configuration = (struct configuration){0};
    return hello;
}

TEST_FIXTURE(node_setup, node_teardown)

TEST(test_replica_takes_no_part_before_the_cluster_has_begun)
{
    node.new_cluster = true;
    node.peers_silent = true;
    node_start();
    node_pass(100000000);
    assert_true(replica_deadline(node.replica) == UINT64_MAX);
    assert_int_equal(node_put(1, "a", "1"), ERR_NOT_BEGUN);
    assert_int_equal(node_get(2, "a", true), ERR_NOT_BEGUN);
    assert_ok(node_hear(2, RAFT_VOTE, .epoch = 1));
    node_turn();
    struct replica_status status = node_status();
    assert_int_equal(status.strays, 1);
    assert_int_equal(node.engine.stepped_count, 0);
    assert_true(list_empty(&node.sent) && list_empty(&node.writes));
    assert_false(status.begun);
    assert_true(status.peers[0].awaited && status.peers[1].awaited);

    for (uint32_t peer = 2; peer <= 3; peer++) {
        const struct peer_hello hello = empty_hello(peer);
        assert_ok(node_greet(&hello, peer));
    }
    node_turn();
    const struct configuration table = node.configuration;
    assert_int_equal(table.members.count, 3);
    assert_int_equal(node_hello(2).configuration.members.count, 0); /* not yet durable */
    node_configured();
    assert_true(node.greeted);
    for (uint32_t peer = 2; peer <= 3; peer++) {
        const struct peer_hello hello = node_hello(peer); /* shows the table */
        assert_true(configuration_equal(&hello.configuration, &table));
        assert_int_equal(node_put(1, "a", "1"), ERR_NOT_BEGUN);
        assert_ok(node_greet(&hello, peer));
    }
    node_turn();
    assert_true(node.configuration.begun);
    assert_int_equal(node_put(1, "a", "1"), ERR_NOT_BEGUN);
    node_configured();
    node_turn();
    assert_ok(node_put(1, "a", "1"));
    status = node_status();
    assert_true(status.begun && !status.peers[0].awaited);
    assert_true(status.cluster_id == table.cluster_id);
}

/* The log of a restored node gives its engine output, which nobody takes before the bootstrap. */
TEST(test_replica_that_waits_for_its_cluster_lets_the_driver_sleep)
{
    node.new_cluster = true;
    node.peers_silent = true;
    node_start();
    node.engine.engine.flush_wanted = true;
    node_turn();
    assert_false(replica_has_output(node.replica));
}

TEST(test_replica_alone_begins_at_once)
{
    node_make(&scripted_leader_ops, 1);
    node.new_cluster = true;
    node_start();
    while (node.configuration.members.count > 0) {
        node_configured();
    }
    node_turn();
    assert_ok(node_put(1, "a", "1"));
}

/* The line has a word of each thing that an operator must know. */
#define assert_refused(err, ...)                                                                   \
    do {                                                                                           \
        static const char *const words_[] = {__VA_ARGS__};                                         \
        assert_int_equal(node_greet(&hello, dialled), (err));                                      \
        for (size_t i_ = 0; i_ < ARRAY_SIZE(words_); i_++) {                                       \
            if (strstr(node.why, words_[i_]) == NULL) {                                            \
                fail_msg("'%s' is not in: %s", words_[i_], node.why);                              \
            }                                                                                      \
        }                                                                                          \
    } while (0)

TEST(test_replica_hello_of_another_cluster_is_refused)
{
    node_start();
    const struct peer_hello good = node_hello(2);
    uint32_t dialled = 0;
    struct peer_hello hello = good;
    assert_ok(node_greet(&hello, dialled));
    hello.format_max = 77; /* a newer program, that keeps to the format of the cluster */
    assert_ok(node_greet(&hello, dialled));
    hello.format = 76; /* anybody can say that, so it is not fatal */
    assert_refused(ERR_MISMATCH, "node 2", "format 76", "formats up to", "upgrade this node");
    hello = good;
    memcpy(hello.name, "other", 6);
    assert_refused(ERR_MISMATCH, "node 2", "'other'", "'test'");
    hello = good;
    hello.members = (struct membership){5, {1, 2, 3, 4, 5}};
    assert_refused(ERR_MISMATCH, "node 2 lists members 1 2 3 4 5, this node lists 1 2 3;");
    hello = good;
    hello.engine = ENGINE_PAXOS;
    assert_refused(ERR_MISMATCH, "node 2", "paxos", "scripted");
    hello = good;
    hello.sessions_max++;
    assert_refused(ERR_MISMATCH, "node 2", "65537", "65536");
    hello = good;
    hello.from = 9;
    assert_refused(ERR_MISMATCH, "node 9", "1 2 3");
    hello.from = NODE_SELF;
    assert_refused(ERR_MISMATCH, "node 1", "its own id");
    hello = good;
    dialled = 3;
    assert_refused(ERR_MISMATCH, "node 2 answers at the address of node 3");
    dialled = 0;
    hello.to = 3;
    assert_refused(ERR_MISMATCH, "node 2 tried to connect to node 3", "node 1");
    hello = good;
    hello.configuration.keys[2] = node_key_of(9);
    hello.configuration.cluster_id = configuration_id(&hello.configuration, NODE_CLUSTER);
    assert_refused(ERR_MISMATCH, "node 2", "another cluster", "'test'");
}

/* D3: whoever greets whom, both learn it, and only the one that lost its data ends. */
TEST(test_replica_that_comes_empty_is_refused)
{
    uint32_t dialled = 0;
    node_start();
    struct peer_hello hello = empty_hello(2);
    const struct node_key key = {{99}};
    struct buf why;
    buf_init(&why, 1000);
    assert_int_equal(replica_greet(node.replica, &key, &hello, 0, false, &why), ERR_MISMATCH);
    assert_ok(buf_append(&why, "", 1));
    assert_non_null(strstr((const char *) why.data, "node 2 has no data, but its cluster does "
                                                    "(node 1 is at index 0)"));
    buf_release(&why);

    hello.configuration = node_table(true);
    hello.configuration.keys[0].bytes[0]++; /* of the disk that node 1 had then */
    hello.configuration.cluster_id = configuration_id(&hello.configuration, NODE_CLUSTER);
    hello.applied = 812;
    node_make(&scripted_leader_ops, 3);
    node.new_cluster = true;
    node.peers_silent = true;
    node_start();
    dialled = 2;
    assert_refused(ERR_EMPTY,
                   "node 1 has no data, but its cluster does (node 2 is at index 812)");
    node_turn();
    assert_int_equal(node.take_err, ERR_EMPTY);
}

/* The answer of node 2, whose cluster has begun with this table. */
static int answer(const struct configuration *table)
{
    struct peer_hello hello = node_hello(2);
    hello.configuration = *table;
    int err = node_greet(&hello, 2);
    node_turn();
    return err;
}

TEST(test_replica_greet_takes_the_table_of_a_member_that_has_begun)
{
    node.new_cluster = true;
    node.peers_silent = true;
    node_start();
    const struct configuration table = node_table(true);
    assert_ok(answer(&table));
    assert_true(configuration_equal(&node.configuration, &table));
    node_configured();
    assert_true(node_status().begun);
}

/* Written down, it would stay, and the next hello or start would find a node without a place. */
TEST(test_replica_greet_refuses_a_table_that_cannot_be_true)
{
    node.new_cluster = true;
    node.peers_silent = true;
    node_start();
    const uint32_t others[] = {1, 2, 4};
    struct configuration table = node_table(true);
    assert_ok(membership_init(&table.members, others, 3));
    table.cluster_id = configuration_id(&table, NODE_CLUSTER);
    assert_int_equal(answer(&table), ERR_MISMATCH);
    table = node_table(true);
    table.cluster_id++;
    assert_int_equal(answer(&table), ERR_MISMATCH);
    table = node_table(true);
    table.keys[1] = node_key_of(9); /* not that of who shows it */
    table.cluster_id = configuration_id(&table, NODE_CLUSTER);
    assert_int_equal(answer(&table), ERR_MISMATCH);
    assert_non_null(strstr(node.why, "node 2"));
    assert_int_equal(node.configuration.members.count, 0);
    assert_ok(node.take_err);
}

TEST(test_replica_knows_only_the_keys_of_a_bootstrapped_cluster)
{
    const struct node_key key = node_key_of(2);
    node_start();
    assert_true(replica_knows_key(node.replica, 2, &key));
    assert_false(replica_knows_key(node.replica, 3, &key));
    assert_false(replica_knows_key(node.replica, 9, &key));

    node_make(&scripted_leader_ops, 3);
    node.new_cluster = true;
    node_start();
    const struct peer_hello hello = node_hello(2);
    assert_ok(node_greet(&hello, 0));
    assert_false(replica_knows_key(node.replica, 2, &key));
}
