/*
 * test_replica_gossip.c - what nodes say of their states: who is right when two differ (R5, P9).
 */
#include <stdio.h>
#include <string.h>

#include "base/diag.h"
#include "tests/support/test.h"
#include "tests/support/test_replica.h"

enum { MS = 1000, WRONG = 12345 };

static void flush_all(void)
{
    node_pass(2 * node.options.flush_us);
    node_settle();
}

/* What came of what a node said of its state; then a turn. */
static int tell(uint32_t from, uint64_t index, uint64_t hash)
{
    int err = node_hear(from, REPLICA_GOSSIP, .applied = index, .hash_index = index, .hash = hash);
    node_turn();
    return err;
}

TEST_FIXTURE(node_setup, node_teardown)

/* The metrics would show it as far behind. */
TEST(test_replica_peer_that_has_told_nothing_is_not_at_index_0)
{
    node_start_leading();
    node_pass(MS);
    assert_ok(node_hear(2, RAFT_ALIVE, .ctx = 1));
    assert_true(node_status().peers[0].heard_us == 0);
    assert_ok(tell(2, 0, 0));
    assert_true(node_status().peers[0].heard_us != 0);
}

TEST(test_replica_gossip_goes_to_all_peers)
{
    node.options.gossip_us = 10 * MS;
    node_start_leading();
    node_forget_sent();
    node_put_now(1, "a", "1");
    node_pass(10 * MS);
    for (uint32_t to = 2; to <= 3; to++) {
        const struct message *m = node_sent(MSG_REPLICA_GOSSIP);
        assert_non_null(m);
        assert_int_equal(m->to, to);
        assert_int_equal(m->applied, 1);
        assert_int_equal(m->revision, 2);
        assert_int_equal(m->hash_index, 1);
        assert_true(m->hash == node_status().hash);
    }
    assert_null(node_sent(MSG_REPLICA_GOSSIP));
}

/* Or under load each would always wait until it gets there. */
TEST(test_replica_tells_the_hash_that_the_peer_can_compare)
{
    node.options.gossip_us = 10 * MS;
    node_start_leading();
    node_put_now(1, "a", "1");
    uint64_t hash = node_status().hash;
    assert_ok(tell(2, 1, hash));
    node_put_now(2, "a", "1");
    node_forget_sent();
    node_pass(10 * MS);
    const struct message *m = node_sent(MSG_REPLICA_GOSSIP);
    assert_int_equal(m->applied, 2);
    assert_int_equal(m->hash_index, 1);
    assert_true(m->hash == hash);
    assert_int_equal(m->last, 1); /* up to there a majority is known to have it */
}

/* ---- whose state is right ---- */

static char diag_text[1024];

static void on_diag(enum diag_level level, const char *text, void *ctx)
{
    (void) level;
    (void) ctx;
    size_t used = strlen(diag_text);
    (void) snprintf(diag_text + used, sizeof diag_text - used, "%s\n", text);
}

enum outcome { SERVES, CONTESTED, STOPS };

/* The first `differ` peers have another state, the next `agree` have ours, the rest says nothing.
 */
TEST(test_replica_majority_decides_whose_state_is_right)
{
    static const struct {
        uint32_t nodes;
        uint32_t differ;
        uint32_t agree;
        enum outcome outcome;
    } cases[] = {
        {2, 1, 0, CONTESTED}, {3, 1, 0, CONTESTED}, {3, 1, 1, SERVES},    {3, 2, 0, STOPS},
        {4, 1, 1, CONTESTED}, {4, 1, 2, SERVES},    {4, 2, 1, CONTESTED}, {4, 3, 0, STOPS},
        {5, 1, 1, CONTESTED}, {5, 1, 2, SERVES},    {5, 2, 1, CONTESTED}, {5, 2, 2, SERVES},
        {5, 3, 0, STOPS},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        node_make(&scripted_leader_ops, cases[i].nodes);
        node_start_leading();
        node_put_now(1, "a", "1");
        uint64_t hash = node_status().hash;
        int err = OK;
        for (uint32_t k = 0; k < cases[i].differ + cases[i].agree; k++) {
            assert_ok(err);
            err = tell(2 + k, 1, k < cases[i].differ ? WRONG : hash);
        }
        assert_int_equal(err, cases[i].outcome == STOPS ? ERR_DIVERGED : OK);
        assert_int_equal(node.take_err, err);
        assert_int_equal(err == OK && node_status().contested, cases[i].outcome == CONTESTED);
    }
}

TEST(test_replica_that_a_majority_contradicts_says_who)
{
    node_start_leading();
    node_put_now(1, "a", "1");
    assert_ok(tell(2, 1, WRONG));
    diag_text[0] = '\0';
    diag_set_sink(on_diag, NULL);
    assert_int_equal(tell(3, 1, WRONG), ERR_DIVERGED);
    diag_set_sink(NULL, NULL);
    assert_non_null(strstr(diag_text, "node 1: node 2 has another state at index 1"));
    assert_non_null(strstr(diag_text, "node 1: node 3 has another state at index 1"));
    node_turn();
    assert_int_equal(node.take_err, ERR_DIVERGED); /* for ever */
}

TEST(test_replica_calls_wait_while_the_state_is_contested)
{
    node_start_leading();
    node_put_now(1, "a", "1");
    uint64_t hash = node_status().hash;
    assert_ok(tell(3, 1, WRONG));
    assert_ok(node_get(2, "a", true));
    node_put_now(3, "a", "1");
    assert_null(node_answer(2));
    assert_null(node_answer(3));
    assert_ok(tell(2, 1, hash));
    assert_string_equal(node_answer(2), "range count=1 more=0 [a=1 c=2 m=3 v=2 l=0] rev=3");
    assert_string_equal(node_answer(3), "put rev=3");
}

/* One against one while the third is away: no answers, until it comes. */
TEST(test_replica_calls_are_refused_when_nobody_decides)
{
    node.options.gossip_us = 10 * MS;
    node_start_leading();
    node_put_now(1, "a", "1");
    assert_ok(tell(3, 1, WRONG));
    assert_ok(node_get(2, "a", true));
    node_put_now(3, "a", "1");
    for (int i = 0; i < 2; i++) { /* the time of a word and its answer */
        assert_false(node_status().refusing);
        node_pass(10 * MS);
    }
    assert_true(node_status().refusing);
    assert_string_equal(node_answer(2), "ERR_CONTESTED");
    assert_string_equal(node_answer(3), "ERR_TIMEOUT"); /* it was sent: nobody knows */
    assert_int_equal(node_get(4, "a", true), ERR_CONTESTED);
    assert_int_equal(node_put(4, "a", "2"), ERR_CONTESTED);
    assert_int_equal(node_status().applied, 2); /* or it could not be compared further on */
    assert_ok(tell(2, 2, node_status().hash));
    assert_false(node_status().contested);
    assert_ok(node_get(4, "a", true));
    node_turn();
    assert_string_equal(node_answer(4), "range count=1 more=0 [a=1 c=2 m=3 v=2 l=0] rev=3");
}

/* Node 2 agreed and went away. Whoever differs at an index up to there is the odd one; behind it
 * may be this node. */
TEST(test_replica_earlier_agreement_counts_up_to_its_index)
{
    for (uint32_t at = 2; at <= 3; at++) {
        node_make(&scripted_leader_ops, 3);
        node_start_leading();
        node_put_now(1, "a", "1");
        node_put_now(2, "a", "1");
        assert_ok(tell(2, 2, node_status().hash));
        node_put_now(3, "a", "1");
        assert_ok(tell(3, at, WRONG));
        assert_int_equal(node_status().contested, at == 3);
    }
}

TEST(test_replica_states_ahead_are_compared_when_we_get_there)
{
    node_start_leading();
    node_put_now(1, "a", "1");
    assert_ok(tell(2, 2, WRONG));
    assert_ok(tell(2, 9, WRONG)); /* the older one stays */
    assert_ok(tell(3, 3, WRONG));
    assert_false(node_status().contested);
    node_put_now(2, "a", "1");
    assert_true(node_status().contested);
    assert_ok(node.take_err);
    assert_int_equal(tell(3, 2, WRONG), ERR_DIVERGED);
}

/* A node that was stopped and started again may have been mended: it does not stop others before it
 * has told its state. */
TEST(test_replica_another_life_may_have_another_state)
{
    const struct envelope envelope = {.from_key = node_key_of(2), .from_incarnation = 2};
    node_start_leading();
    node_put_now(1, "a", "1");
    assert_ok(tell(2, 1, WRONG));
    struct message m = {.type = MSG_REPLICA_GOSSIP, .from = 2, .applied = 5};
    assert_ok(node_hear_in(envelope, &m)); /* nothing to compare yet */
    assert_ok(tell(3, 1, WRONG));
    assert_true(node_status().contested);
    m.hash_index = 1;
    m.hash = node_status().hash;
    assert_ok(node_hear_in(envelope, &m));
    assert_false(node_status().contested);
}

/* Else each start of a node with a wrong state answers, until the others find out. */
TEST(test_replica_state_of_an_earlier_life_serves_when_a_majority_has_it)
{
    node_start_leading();
    node_put_now(1, "a", "1");
    flush_all();
    node.peers_silent = true;
    assert_ok(node_restart());
    node_lead(NODE_SELF);
    assert_ok(node_put(2, "a", "2"));
    assert_ok(node_get(3, "a", false));
    node_turn();
    assert_int_equal(node.engine.proposed_count, 0);
    assert_int_equal(node.engine.reads_count, 0);
    assert_ok(tell(2, 1, node_status().hash));
    assert_int_equal(node.engine.proposed_count, 1);
    assert_int_equal(node.engine.reads_count, 1);
}

/* The only one that this node hears may be linked with all others. */
TEST(test_replica_state_serves_when_a_peer_that_has_it_knows_a_majority)
{
    node_make(&scripted_leader_ops, 5);
    node_start_leading();
    node_put_now(1, "a", "1");
    flush_all();
    node.peers_silent = true;
    assert_ok(node_restart());
    node_lead(NODE_SELF);
    assert_ok(node_put(2, "a", "2"));
    node_turn();
    const struct {
        uint64_t hash;
        uint64_t confirmed;
        uint32_t proposed;
    } words[] = {{WRONG, 1, 0}, {node_status().hash, 0, 0}, {node_status().hash, 1, 1}};
    for (size_t i = 0; i < ARRAY_SIZE(words); i++) {
        assert_ok(node_hear(2, REPLICA_GOSSIP, .applied = 1, .hash_index = 1, .hash = words[i].hash,
                            .last = words[i].confirmed));
        node_turn();
        assert_int_equal(node.engine.proposed_count, words[i].proposed);
    }
}

TEST(test_replica_hash_of_long_ago_is_not_compared)
{
    node_start_leading();
    node_choose_noops(5000);
    assert_ok(tell(2, 5000 - 4096, WRONG));
    assert_false(node_status().contested);
    assert_ok(tell(2, 5000 - 4095, WRONG));
    assert_true(node_status().contested);
}
