/*
 * test_join.c - which join requests a member refuses, and which responses a joining node refuses
 * (docs/internals/membership.md, "Joining").
 */
#include "kv/membership/join.h"

#include "lab/support/test_signer.h"
#include "tests/support/stop_signs.h"
#include "tests/support/test.h"
#include "tests/support/test_replica.h"

TEST_FIXTURE(node_setup, node_teardown)

/* Returns the verdict of the member on this hello, which comes from a node with the key `key`. */
static enum claim_verdict verdict_on(const struct peer_hello *hello, uint32_t key)
{
    const struct node_key presented = node_key_of(key);
    struct peer_hello response;
    struct buf why;
    buf_init(&why, sizeof node.why);
    assert_int_equal(replica_greet(node.replica, &presented, hello, 0, false, &why), ERR_AGAIN);
    buf_release(&why);
    replica_hello(node.replica, 0, &response);
    node_turn();
    return response.verdict;
}

/* Returns the request in which the node with key 9 proves that it had the key `old`. */
static struct peer_hello request_with_proof(uint32_t old)
{
    struct applicant a = {.key = node_key_of(9),
                          .proof = node_key_of(old),
                          .format_max = node.options.format_max};
    struct peer_hello hello;
    a.signer = test_signer(&a.proof);
    join_hello(&a, &hello);
    return hello;
}

/* The node with the key `key` asks to join without a proof, as after `etcdctl member add`. */
static enum claim_verdict verdict_by_address(uint32_t key, struct member_attributes attributes)
{
    const struct applicant a = {.attributes = attributes, .format_max = node.options.format_max};
    struct peer_hello hello;
    join_hello(&a, &hello);
    return verdict_on(&hello, key);
}

/* The member learns that node 4 is invited at the address d:1, with this join token or none. */
static void start_with_invitation(struct node_key token)
{
    node_start();
    struct configuration next = successor_of(replica_members(node.replica));
    member_append(&next, 4, SUFFRAGE_STAGING);
    next.keys[3] = token;
    next.attributes[3].invited = true;
    next.attributes[3].peer = "d:1";
    const struct stop_sign sign = signed_by(2, &next, 5);
    struct peer_hello hello = node_hello(2);
    assert_true(wire_chain_add(&hello, &sign));
    assert_ok(node_greet(&hello, 0));
}

TEST(test_join_without_a_proof_needs_the_invited_address_and_a_plain_name)
{
    start_with_invitation((struct node_key) {0});
    assert_int_equal(verdict_by_address(9, (struct member_attributes) {.name = "d", .peer = "e:1"}),
                     CLAIM_UNKNOWN);
    assert_int_equal(verdict_by_address(9,
                                        (struct member_attributes) {.name = "d;", .peer = "d:1"}),
                     CLAIM_IN_USE);
    assert_int_equal(verdict_by_address(9, (struct member_attributes) {.name = "d", .peer = "d:1"}),
                     CLAIM_PENDING);
}

TEST(test_join_with_a_token_cannot_be_taken_by_its_address_or_by_a_copied_signature)
{
    start_with_invitation(node_key_of(4));
    assert_int_equal(verdict_by_address(9, (struct member_attributes) {.name = "d", .peer = "d:1"}),
                     CLAIM_UNKNOWN);
    const struct peer_hello hello = request_with_proof(4);
    assert_int_equal(verdict_on(&hello, 8), CLAIM_UNKNOWN);
    assert_int_equal(verdict_on(&hello, 9), CLAIM_PENDING);
}

/* C12: a voter has had a disk, even if this member has not heard it since its own start. */
TEST(test_join_with_the_key_of_a_voter_is_refused)
{
    node.peers_silent = true;
    node_start();
    assert_int_equal(verdict_by_address(3, (struct member_attributes) {0}), CLAIM_IN_USE);
}

/* C6: without node 3, only node 2 would be ready. */
TEST(test_join_replaces_no_member_while_the_leader_has_lost_its_state)
{
    node_start();
    assert_ok(logstore_trim(node.log, (struct log_pos) {10, 1}));
    assert_ok(node_restart());
    node_lead(NODE_SELF);
    node_pass(node.options.gossip_us + 2 * node.options.consensus.election_us);
    assert_ok(node_hear(2, REPLICA_GOSSIP, .applied = 10, .hash_index = 10));
    const struct peer_hello hello = request_with_proof(3);
    assert_int_equal(verdict_on(&hello, 9), CLAIM_PENDING);
    assert_int_equal(node.engine.proposed_count, 0);
}

/* The node with the key `key` is welcomed into `newest`. Errors: those of join_hear. */
static int hear_welcome(uint32_t key, const struct configuration *founders,
                        const struct configuration *newest)
{
    const struct applicant a = {.key = node_key_of(key), .format_max = node.options.format_max};
    const struct stop_sign sign = signed_by(2, newest, 5);
    struct peer_hello response = {.name = NODE_CLUSTER,
                                  .configuration = *founders,
                                  .verdict = CLAIM_WELCOME};
    struct welcome welcome = {0};
    assert_true(wire_chain_add(&response, &sign));
    int err = join_hear(&a, &response, &welcome);
    value_unref(welcome.sign.value);
    return err;
}

TEST(test_join_response_must_give_the_node_a_new_id_in_the_cluster_that_it_describes)
{
    struct configuration founders = three_founders();
    struct configuration newest = successor_of(&founders);
    member_append(&newest, 4, SUFFRAGE_STAGING);
    assert_ok(hear_welcome(4, &founders, &newest));
    assert_int_equal(hear_welcome(9, &founders, &newest), ERR_MALFORMED);
    assert_int_equal(hear_welcome(3, &founders, &newest), ERR_MALFORMED);
    newest.cluster_id++;
    assert_int_equal(hear_welcome(4, &founders, &newest), ERR_MALFORMED);
    founders.cluster_id++;
    assert_int_equal(hear_welcome(4, &founders, &newest), ERR_MALFORMED);
}
