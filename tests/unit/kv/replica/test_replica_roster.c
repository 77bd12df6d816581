/*
 * test_replica_roster.c - what hellos can tell a replica about its members, and what they cannot.
 */
#include "kv/membership/join.h"
#include "lab/support/test_signer.h"
#include "tests/support/test.h"
#include "tests/support/test_replica.h"

TEST_FIXTURE(node_setup, node_teardown)

/* Key 4 claims the place of node 3. Errors: those of join_hear. */
static int claim(struct node_key signed_with)
{
    const struct applicant a = {.key = node_key_of(4),
                                .proof = node_key_of(3),
                                .signer = test_signer(&signed_with),
                                .format_max = node.options.format_max};
    struct peer_hello hello;
    struct welcome welcome = {0};
    struct buf why;
    buf_init(&why, 1024);
    join_hello(&a, &hello);
    assert_int_equal(replica_greet(node.replica, &a.key, &hello, 0, false, &why), ERR_AGAIN);
    buf_release(&why);
    replica_hello(node.replica, 0, &hello);
    int err = join_hear(&a, &hello, &welcome);
    value_unref(welcome.sign.value);
    node_turn();
    return err;
}

/* C10. */
TEST(test_replica_unknown_member_needs_the_signature_of_a_voter)
{
    node_start();
    struct peer_hello hello = node_hello_of_heir(3, node_key_of(4));
    assert_int_equal(node_greet(&hello, 0), ERR_MISMATCH);
    assert_int_equal(replica_members(node.replica)->number, 0);
    hello = node_hello_of_heir(3, node_key_of(2));
    assert_ok(node_greet(&hello, 0));
}

/* C7. */
TEST(test_replica_is_removed_only_when_a_quorum_has_gone_on)
{
    node_start();
    struct peer_hello hello = node_hello_of_heir(NODE_SELF, node_key_of(2));
    assert_ok(node_greet(&hello, 0));
    for (uint32_t from = 4; from > 1; from--) {
        assert_false(node_status().removed);
        assert_ok(node_hear(from, REPLICA_GOSSIP, .stamp = {.number = 1}, .applied = 9,
                            .hash_index = 9));
        node_pass(node.options.gossip_us);
    }
    assert_true(node_status().removed);
}

TEST(test_replica_claim_needs_the_key_of_a_silent_member_and_a_quorum)
{
    node_start_leading();
    assert_int_equal(claim(node_key_of(3)), ERR_EXISTS);
    node_pass(node.options.gossip_us + 2 * node.options.consensus.election_us);
    assert_int_equal(claim(node_key_of(4)), ERR_MEMBER_UNKNOWN);
    /* C6: if node 3 came back with its data, it would help to choose voters 1 and 2. */
    assert_int_equal(claim(node_key_of(3)), ERR_AGAIN);
    assert_int_equal(node.engine.proposed_count, 0);
    assert_ok(node_hear(2, REPLICA_GOSSIP, .hash_index = 9));
    assert_int_equal(claim(node_key_of(3)), ERR_AGAIN);
    assert_int_equal(node.engine.proposed_count, 1);
}

/* C12. */
TEST(test_replica_key_that_has_served_gets_no_second_welcome)
{
    node_start();
    struct peer_hello hello = node_hello_of_heir(3, node_key_of(2));
    assert_ok(node_greet(&hello, 0));
    assert_ok(claim(node_key_of(3)));
    assert_ok(node_hear(4, REPLICA_GOSSIP, .hash_index = 9));
    assert_int_equal(claim(node_key_of(3)), ERR_EXISTS);
}
