/*
 * test_replica_abandoned.c - writes whose callers have gone: what their node sends in their place,
 * how long other nodes keep them, and how a minority refuses them.
 */
#include "kv/replica/calls/forward_queue.h"
#include "kv/state/session/session.h"
#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"
#include "tests/support/test_replica.h"

TEST_FIXTURE(node_setup, node_teardown)

enum { TICK_US = 4096, DEADLINE_US = 100 * 1000 };

#define CLIENT (SESSION_CLIENT_BIT | 9)

static void start_as_follower(void)
{
    node_start();
    node_lead(2);
    node_turn();
}

static void start_leaderless(void)
{
    node.options.engine = &scripted_leaderless_ops;
    node_start();
    node_lead(0);
    node_turn();
}

static void put_with_deadline(uint64_t call, const char *key)
{
    assert_ok(node_put_until(call, key, node.now_us + DEADLINE_US));
}

static void put_in_session(uint64_t call)
{
    const struct replica_write_args args = {.call = call, .session = CLIENT, .sequence = 1};
    assert_ok(node_write(args, API_PUT("a", "v")));
}

static void pass_deadline(void)
{
    node_pass(DEADLINE_US + TICK_US);
}

/* Runs a turn, and returns the next value that was forwarded. */
static struct value *forwarded(void)
{
    node_turn();
    const struct message *m = node_sent(MSG_REPLICA_FORWARD);
    assert_non_null(m);
    return m->entries[0].value;
}

/* Asserts that the node has used up exactly this many sequences, and has nothing left to send. */
static void expect_finished(uint64_t sequences)
{
    const uint64_t session = session_of_node(NODE_SELF, node.options.incarnation);
    for (uint64_t i = 1; i <= sequences + 1; i++) {
        assert_int_equal(state_has_applied(replica_state(node.replica), session, i),
                         i <= sequences);
    }
    node_forget_sent();
    node_lead(2);
    node_turn();
    assert_null(node_sent(MSG_REPLICA_FORWARD));
}

/* The origin. */

TEST(test_abandoned_batch_of_a_deposed_leader_leaves_no_key_and_no_hole)
{
    node_start_leading();
    put_with_deadline(1, "a");
    assert_ok(node_put(2, "b", "v"));
    node_turn();
    replica_cancel(node.replica, 2);
    pass_deadline();
    assert_string_equal(node_answer(1), "ERR_TIMEOUT");
    node_lead(3);
    node_choose(forwarded());
    node_choose(node.engine.proposed[0]); /* after the blank, the original is a duplicate */
    assert_int_equal(node_status().revision, 1);
    expect_finished(2);
}

TEST(test_abandoned_batch_that_is_chosen_before_its_blank_is_applied_once)
{
    start_as_follower();
    put_with_deadline(1, "a");
    struct value *original = forwarded();
    pass_deadline();
    node_lead(3);
    struct value *blank = forwarded();
    assert_false(value_same(blank, original));
    node_choose(original);
    node_choose(blank);
    assert_int_equal(node_status().revision, 2);
    assert_int_equal(node.replies_count, 1);
    expect_finished(1);
}

TEST(test_abandoned_batch_that_is_not_lost_needs_no_blank)
{
    start_as_follower();
    put_with_deadline(1, "a");
    struct value *original = forwarded();
    pass_deadline();
    node_choose(original);
    expect_finished(1);
    assert_int_equal(node_status().retries, 0);
}

TEST(test_abandoned_batch_follows_a_leader_hint_as_a_blank)
{
    start_as_follower();
    put_with_deadline(1, "a");
    node_turn();
    uint64_t id = node_sent(MSG_REPLICA_FORWARD)->ctx;
    pass_deadline();
    assert_ok(node_hear(2, REPLICA_FORWARD_REPLY, .reject = true, .ctx = id, .hint.index = 3));
    node_choose(forwarded());
    assert_int_equal(node_status().keys, 0);
    expect_finished(1);
}

TEST(test_abandoned_by_only_one_caller_the_batch_is_sent_again_unchanged)
{
    start_as_follower();
    put_with_deadline(1, "a");
    assert_ok(node_put(2, "b", "v"));
    struct value *original = forwarded();
    pass_deadline();
    node_lead(3);
    assert_ptr_equal(forwarded(), original);
    node_choose(original);
    assert_string_equal(node_answer(2), "put rev=3");
}

/* K2 */
TEST(test_abandoned_command_of_a_client_session_is_applied_once_by_its_retry)
{
    start_as_follower();
    put_in_session(1);
    put_with_deadline(2, "b");
    struct value *original = forwarded();
    replica_cancel(node.replica, 1);
    pass_deadline();
    node_lead(3);
    node_choose(forwarded());
    assert_int_equal(node_status().keys, 0);
    put_in_session(3);
    node_choose(forwarded());
    assert_string_equal(node_answer(3), "put rev=2");
    node_choose(original);
    assert_int_equal(node_status().revision, 2);
    expect_finished(1);
}

TEST(test_abandoned_renewal_is_sent_again)
{
    start_as_follower();
    const struct replica_keep_alive_args args = {.call = 1,
                                                 .deadline_us = node.now_us + DEADLINE_US,
                                                 .lease = 7};
    assert_ok(replica_keep_alive(node.replica, &args));
    const struct value *renewal = forwarded();
    node_pass(60 * node.options.retry_us);
    assert_non_null(node_answer(1));
    node_forget_sent();
    node_lead(3);
    assert_ptr_equal(forwarded(), renewal);
}

TEST(test_abandoned_persistent_write_is_sent_again_without_its_neighbors)
{
    const struct replica_write_args cleanup = {.call = 2, .persistent = true};
    node_start_leading();
    put_with_deadline(1, "a");
    assert_ok(node_write(cleanup, API_PUT("b", "v")));
    put_with_deadline(3, "c");
    node_turn();
    replica_cancel(node.replica, 2);
    pass_deadline();
    node_lead(3);
    for (uint32_t i = 0; i < 3; i++) {
        node_choose(forwarded());
        assert_int_equal(node_status().keys, i == 0 ? 0 : 1);
    }
    expect_finished(3);
}

TEST(test_abandoned_batch_is_withdrawn_from_a_leaderless_engine_at_once)
{
    start_leaderless();
    assert_ok(node_put(1, "a", "v"));
    assert_ok(node_put(2, "b", "v"));
    node_turn();
    replica_cancel(node.replica, 1);
    assert_int_equal(node.engine.withdrawn, 0);
    replica_cancel(node.replica, 2);
    assert_int_equal(node.engine.withdrawn, 1);
    node_turn();
    assert_int_equal(node.engine.proposed_count, 2);
    node_choose(node.engine.proposed[1]);
    assert_int_equal(node_status().keys, 0);
    expect_finished(2);
}

/* Two attempts of one command make equal batches, and only one of them is left in the engine. */
TEST(test_abandoned_batch_does_not_take_the_answer_of_an_equal_one)
{
    start_leaderless();
    for (uint64_t call = 1; call <= 2; call++) {
        put_in_session(call);
        node_turn();
    }
    node.engine.full = true;
    replica_cancel(node.replica, 2);
    node_choose_next();
    assert_non_null(node_answer(1));
    assert_string_equal(node_answer(1), "put rev=2");
}

/* K2: a copy that stayed in the engine could be proposed after its session was evicted. */
TEST(test_batch_is_withdrawn_from_a_leaderless_engine_when_it_is_forwarded)
{
    start_leaderless();
    put_in_session(1);
    node_turn();
    node_lead(2);
    assert_ptr_equal(forwarded(), node.engine.proposed[0]);
    assert_int_equal(node.engine.withdrawn, 1);
}

TEST(test_batch_is_withdrawn_from_a_leaderless_engine_before_it_is_proposed_again)
{
    start_leaderless();
    put_in_session(1);
    node_turn();
    node.engine.cut_off = true;
    node_turn();
    node_pass(node.options.retry_us + TICK_US);
    node.engine.cut_off = false;
    node_turn();
    assert_int_equal(node.engine.proposed_count, 2);
    assert_int_equal(node.engine.withdrawn, 1);
}

/* The chosen value may end either batch, so the other one needs the copy that is left. */
TEST(test_batch_that_is_applied_leaves_an_equal_one_in_the_engine)
{
    start_leaderless();
    for (uint64_t call = 1; call <= 2; call++) {
        put_in_session(call);
        node_turn();
    }
    node_choose_next();
    assert_int_equal(node.engine.withdrawn, 0);
    node_choose_next();
    assert_string_equal(node_answer(1), "put rev=2");
    assert_string_equal(node_answer(2), "put rev=2");
}

/* Leaders and relays. */

static uint64_t expiry_us(void)
{
    return FORWARD_TIMEOUTS * node.options.consensus.election_us;
}

/* Node 2 forwards a batch with this id to this node. */
static void hear_forward(uint64_t id)
{
    struct value_builder builder;
    const struct command command = {.tag = TAG_PUT,
                                    .session = session_of_node(2, 1),
                                    .sequence = id};
    value_builder_init(&builder, 1, 1);
    assert_ok(value_builder_add(&builder, &command));
    struct entry entry = {.index = 1, .epoch = 1, .value = value_builder_detach(&builder)};
    assert_ok(node_hear(2, REPLICA_FORWARD, .ctx = id, .entries = &entry, .entries_count = 1));
    value_unref(entry.value);
    value_builder_release(&builder);
    node_turn();
}

TEST(test_forward_expires_at_a_leader_before_it_could_be_proposed)
{
    node_start_leading();
    node.engine.full = true;
    hear_forward(1);
    node_pass(expiry_us() - 1);
    hear_forward(2);
    assert_null(node_sent(MSG_REPLICA_FORWARD_REPLY));
    node.engine.full = false;
    node_pass(TICK_US);
    assert_int_equal(node.engine.proposed_count, 1);
    const struct message *m = node_sent(MSG_REPLICA_FORWARD_REPLY);
    assert_true(m->reject);
    assert_int_equal(m->ctx, 1);
    assert_int_equal(m->hint.index, NODE_SELF);
    node_pass(2 * expiry_us());
    assert_null(node_sent(MSG_REPLICA_FORWARD_REPLY));
}

TEST(test_forward_is_withdrawn_by_a_relay_when_it_is_applied_or_expires)
{
    start_leaderless();
    hear_forward(1);
    hear_forward(2);
    node_choose(node.engine.proposed[1]);
    node_pass(expiry_us() - 1);
    assert_int_equal(node.engine.withdrawn, 1);
    node_pass(TICK_US);
    assert_int_equal(node.engine.withdrawn, 2);
}

TEST(test_forward_that_has_expired_is_sent_again_while_its_caller_waits)
{
    start_as_follower();
    assert_ok(node_put(1, "a", "v"));
    node_turn();
    const struct message *m = node_sent(MSG_REPLICA_FORWARD);
    assert_ok(node_hear(2, REPLICA_FORWARD_REPLY, .reject = true, .ctx = m->ctx, .hint.index = 2));
    node_pass(node.options.retry_us + TICK_US);
    assert_ptr_equal(forwarded(), m->entries[0].value);
}

/* A minority under Basic Paxos. */

/* K3 */
TEST(test_minority_refuses_a_write_at_its_deadline_and_holds_the_others)
{
    start_leaderless();
    node.engine.cut_off = true;
    put_with_deadline(1, "a");
    assert_ok(node_put(2, "b", "v"));
    node_turn();
    pass_deadline();
    assert_string_equal(node_answer(1), "ERR_NO_LEADER");
    assert_int_equal(node.engine.proposed_count, 0);
    node.engine.cut_off = false;
    node_turn();
    node_choose_next();
    assert_string_equal(node_answer(2), "put rev=2");
    expect_finished(1);
}

TEST(test_minority_node_serves_through_a_relay)
{
    start_leaderless();
    node.engine.cut_off = true;
    put_with_deadline(1, "a");
    node_turn();
    assert_int_equal(node.engine.proposed_count, 0);
    node_lead(2);
    node_choose(forwarded());
    assert_string_equal(node_answer(1), "put rev=2");
}
