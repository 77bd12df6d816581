/*
 * test_replica.c - the replica over a scripted engine: writes, messages, leaders, deadlines.
 *
 * Reads, applying, gossip and trimming: test_replica_state.c.
 */
#include <stdio.h>
#include <string.h>

#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"
#include "tests/support/test_replica.h"

enum { TICK_US = 4096, MS = 1000 };

static void start_as_follower(void)
{
    node_start();
    node_lead(2);
    node_turn();
}

static void put(uint64_t call)
{
    assert_ok(node_put(call, "a", "1"));
    node_turn();
}

/* The next value that was forwarded, of which *ret_to is told when it is not NULL; or NULL. */
static struct value *forwarded(uint32_t *ret_to)
{
    const struct message *m = node_sent(MSG_REPLICA_FORWARD);
    if (ret_to != NULL) {
        *ret_to = m == NULL ? 0 : m->to;
    }
    return m == NULL ? NULL : m->entries[0].value;
}

/* To whom; 0: nothing was. */
static uint32_t forwarded_to(void)
{
    uint32_t to;
    (void) forwarded(&to);
    return to;
}

/* How many commands this node has proposed, which must be named from 1 on without a gap. */
static uint64_t dense_sequences(void)
{
    struct command c;
    uint64_t last = 0;
    for (uint32_t i = 0; i < node.engine.proposed_count; i++) {
        for (size_t cursor = 0; value_next(node.engine.proposed[i], &cursor, &c); last++) {
            assert_int_equal(c.tag, TAG_PUT);
            assert_int_equal(c.session, (uint64_t) NODE_SELF << 32 | NODE_INCARNATION);
            assert_int_equal(c.sequence, last + 1);
        }
    }
    return last;
}

TEST_FIXTURE(node_setup, node_teardown)

/* Batches. */

TEST(test_replica_commands_of_a_turn_are_one_value)
{
    node_start_leading();
    assert_ok(node_put(11, "a", "1"));
    assert_ok(node_put(12, "b", "2"));
    assert_ok(node_put(13, "c", "3"));
    assert_int_equal(node.engine.proposed_count, 0);
    node_turn();
    assert_int_equal(node.engine.proposed_count, 1);
    assert_int_equal(dense_sequences(), 3);
    assert_null(node_answer(11)); /* K3: no answer before it is chosen */
    node_choose_next();
    assert_string_equal(node_answer(11), "put rev=2");
    assert_string_equal(node_answer(12), "put rev=3");
    assert_string_equal(node_answer(13), "put rev=4");
    assert_true(replica_idle(node.replica));
}

TEST(test_replica_batch_grows_while_the_window_is_full)
{
    node_start_leading();
    node.engine.full = true;
    for (uint64_t i = 0; i < 5; i++) {
        put(100 + i);
    }
    assert_int_equal(node.engine.proposed_count, 0);
    node.engine.full = false;
    node_turn();
    assert_int_equal(node.engine.proposed_count, 1);
    assert_int_equal(node.engine.proposed[0]->count, 5);
}

TEST(test_replica_batch_limits_cut_values)
{
    node.options.batch_commands_max = 4;
    node_start_leading();
    for (uint64_t i = 0; i < 10; i++) {
        assert_ok(node_put(100 + i, "a", "1"));
    }
    node_turn();
    assert_int_equal(node.engine.proposed_count, 3);
    assert_int_equal(node.engine.proposed[0]->count, 4);
    assert_int_equal(node.engine.proposed[1]->count, 4);
    assert_int_equal(node.engine.proposed[2]->count, 2);
}

/* K2: the same value chosen twice is applied once and answered once. */
TEST(test_replica_value_chosen_twice_is_applied_once)
{
    node_start_leading();
    put(1);
    struct value *v = node.engine.proposed[0];
    node_choose(v);
    int64_t revision = node_status().revision;
    node_choose(v);
    assert_int_equal(node_status().revision, revision);
    assert_int_equal(node_status().applied, 2);
    assert_int_equal(node.replies_count, 1);
}

/* The first command of this session. */
static int put_of(uint64_t call, uint64_t session)
{
    return node_write((struct replica_write_args){.call = call, .session = session, .sequence = 1},
                      API_PUT("a", "v"));
}

/* K2: a client's own session: the retry is answered as the first time was. */
TEST(test_replica_client_session_retry_is_answered_again)
{
    const uint64_t session = UINT64_C(1) << 63 | 9;
    node_start_leading();
    assert_ok(put_of(1, session));
    node_turn();
    node_choose_next();
    assert_ok(node_put(2, "b", "1"));
    assert_ok(put_of(3, session));
    node_turn();
    node_choose_next();
    assert_string_equal(node_answer(1), "put rev=2");
    assert_string_equal(node_answer(2), "put rev=3");
    assert_string_equal(node_answer(3), "put rev=2");
    assert_int_equal(put_of(4, 9), ERR_INVALID); /* a node's */
}

/* Two batches may hold the same bytes: a client's retry through this node. Each is answered. */
TEST(test_replica_equal_batches_are_both_answered)
{
    const uint64_t session = UINT64_C(1) << 63 | 9;
    node_start_leading();
    assert_ok(put_of(1, session));
    node_turn();
    assert_ok(put_of(2, session));
    node_turn();
    assert_int_equal(node.engine.proposed_count, 2);
    node_choose_next();
    node_choose_next();
    assert_string_equal(node_answer(1), "put rev=2");
    assert_string_equal(node_answer(2), "put rev=2");
    assert_true(replica_idle(node.replica));
}

/* Messages. */

/* That of the next message that the engine sent; 0: none has left. */
static uint64_t sent_ctx(void)
{
    const struct message *m = node_sent(MSG_RAFT_ALIVE);
    return m == NULL ? 0 : m->ctx;
}

/* R6, P14. */
TEST(test_replica_message_waits_for_its_write)
{
    node_start_leading();
    node_engine_send(2, 10, false, true);
    assert_int_equal(sent_ctx(), 0);
    node_engine_send(2, 20, true, false); /* promises nothing */
    assert_int_equal(sent_ctx(), 20);
    node_engine_send(2, 11, false, false); /* after what is written so far */
    node_engine_send(2, 12, false, true);
    assert_int_equal(sent_ctx(), 0);
    assert_true(node_store_write() != 0);
    assert_int_equal(sent_ctx(), 10);
    assert_int_equal(sent_ctx(), 11);
    assert_int_equal(sent_ctx(), 0);
    assert_true(node_store_write() != 0);
    assert_int_equal(sent_ctx(), 12);
    node_engine_send(2, 13, false, false); /* nothing is under way */
    assert_int_equal(sent_ctx(), 13);
}

TEST(test_replica_held_messages_keep_order_over_many_writes)
{
    enum { WRITES = 300 }; /* more than the ring holds at first */
    node_start_leading();
    for (uint64_t i = 1; i <= WRITES; i++) {
        node_engine_send(2, i, false, true);
    }
    for (uint64_t i = 1; i <= WRITES; i++) {
        assert_true(node_store_write() != 0);
        assert_int_equal(sent_ctx(), i);
    }
}

/* R6: a node counts itself by the same rule as others. */
TEST(test_replica_message_to_itself_comes_back_when_durable)
{
    node_start_leading();
    node_engine_send(NODE_SELF, 10, false, true);
    assert_int_equal(node.engine.stepped_count, 0);
    node_engine_send(NODE_SELF, 11, true, false);
    assert_int_equal(node.engine.stepped_count, 1);
    assert_int_equal(node.engine.stepped[0], 11);
    assert_true(node_store_write() != 0);
    assert_int_equal(node.engine.stepped_count, 2);
    assert_int_equal(node.engine.stepped[1], 10);
    assert_null(node_sent(MSG_RAFT_ALIVE));
}

TEST(test_replica_strays_are_dropped_and_counted)
{
    const struct message good = {.type = MSG_RAFT_ALIVE, .from = 2};
    const struct {
        const char *name;
        struct envelope envelope;
        struct message message;
        bool stray;
    } cases[] = {
        {"the key of another node",
         {.from_key = node_key_of(3), .from_incarnation = 4},
         good,
         true},
        {"for an earlier life", {.from_incarnation = 4, .to_incarnation = 2}, good, true},
        {"not a member", {.from_incarnation = 4}, {.type = MSG_RAFT_ALIVE, .from = 9}, true},
        {"from itself", {.from_incarnation = 4}, {.type = MSG_RAFT_ALIVE, .from = 1}, true},
        {"for another node",
         {.from_incarnation = 4},
         {.type = MSG_RAFT_ALIVE, .from = 2, .to = 3},
         true},
        {"of another engine",
         {.from_incarnation = 4},
         {.type = MSG_RAFT_ALIVE, .from = 2, .engine = ENGINE_MULTIPAXOS},
         true},
        {"good", {.from_incarnation = 4, .to_incarnation = NODE_INCARNATION}, good, false},
        {"from the life before the one just heard", {.from_incarnation = 3}, good, true},
    };
    uint64_t strays = 0;
    node_start_leading();
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        uint32_t stepped = node.engine.stepped_count;
        strays += cases[i].stray ? 1 : 0;
        assert_ok(node_hear_in(cases[i].envelope, &cases[i].message));
        if (node_status().strays != strays ||
            node.engine.stepped_count != stepped + (cases[i].stray ? 0 : 1)) {
            fail_msg("%s", cases[i].name);
        }
    }
}

TEST(test_replica_envelope_names_the_life_last_known)
{
    node_start_leading();
    assert_true(replica_envelope(node.replica, 2).to_incarnation == 0);
    struct peer_hello hello = node_hello(2);
    hello.incarnation = 6;
    assert_ok(node_greet(&hello, 2));
    assert_true(replica_envelope(node.replica, 2).to_incarnation == 6);
    hello.incarnation = 5; /* an old copy was put back */
    assert_ok(node_greet(&hello, 2));
    assert_true(replica_envelope(node.replica, 2).to_incarnation == 6);
    assert_true(replica_envelope(node.replica, 2).from_incarnation == NODE_INCARNATION);
}

/* It has started more often than the member itself, who must not be told so: it would stop. */
TEST(test_replica_copy_that_is_not_at_the_address_counts_for_nothing)
{
    node_start_leading();
    struct peer_hello hello = node_hello(2);
    assert_false(replica_resides(node.replica, 2, hello.incarnation));
    assert_ok(node_greet(&hello, 2));
    assert_true(replica_resides(node.replica, 2, hello.incarnation));
    uint64_t incarnation = hello.incarnation;
    hello.incarnation += 5;
    hello.start++;
    assert_ok(node_greet(&hello, 0)); /* perhaps the member has just started */
    assert_true(replica_envelope(node.replica, 2).to_incarnation == incarnation);
    assert_false(replica_resides(node.replica, 2, hello.incarnation));
    node.reached = true;
    assert_int_equal(node_greet(&hello, 0), ERR_MISMATCH);
    assert_non_null(strstr(node.why, "node 2 is running twice"));
    assert_ok(node_greet(&hello, 2)); /* it was the member */
    assert_true(replica_resides(node.replica, 2, hello.incarnation));
}

/* Forwarding. */

TEST(test_replica_follower_forwards_and_answers_when_applied)
{
    start_as_follower();
    put(1);
    assert_int_equal(node.engine.proposed_count, 0);
    /* It comes back as another object with the same bytes. */
    uint32_t to;
    const struct value *v = forwarded(&to);
    assert_int_equal(to, 2);
    struct value *copy;
    struct value_head head = {.kind = v->kind, .count = v->count, .crc = v->crc};
    struct blob *blob = blob_copy(v->bytes);
    assert_ok(value_new_adopt(&head, blob_bytes(blob), blob, &copy));
    node_choose(copy);
    value_unref(copy);
    assert_string_equal(node_answer(1), "put rev=2");
    node_pass(100 * node.options.retry_us);
    assert_int_equal(forwarded_to(), 0); /* it is over */
}

TEST(test_replica_new_leader_gets_the_batch_at_once)
{
    start_as_follower();
    put(1);
    assert_int_equal(forwarded_to(), 2);
    node_lead(0);
    node_pass(MS);
    assert_int_equal(forwarded_to(), 0);
    node_lead(3);
    node_pass(MS);
    assert_int_equal(forwarded_to(), 3);
    node_lead(NODE_SELF); /* ourselves */
    node_pass(MS);
    assert_int_equal(node.engine.proposed_count, 1);
}

/* What a leader proposed is in its log as long as it leads. */
TEST(test_replica_leader_does_not_repeat_its_proposal)
{
    node_start_leading();
    put(1);
    node_pass(10 * node.options.retry_us);
    assert_int_equal(node.engine.proposed_count, 1);
    node_lead(NODE_SELF); /* it may have lost it between */
    node_pass(MS);
    assert_int_equal(node.engine.proposed_count, 2);
    assert_ptr_equal(node.engine.proposed[0], node.engine.proposed[1]);
}

static void reject(uint32_t from, uint64_t ctx, uint32_t hint)
{
    assert_ok(
        node_hear(from, REPLICA_FORWARD_REPLY, .reject = true, .ctx = ctx, .hint.index = hint));
    node_turn();
}

TEST(test_replica_rejected_forward_follows_the_hint_once)
{
    start_as_follower();
    put(1);
    uint64_t ctx = node_sent(MSG_REPLICA_FORWARD)->ctx;
    reject(2, ctx, 3);
    assert_int_equal(forwarded_to(), 3);
    reject(2, ctx, 3); /* late, from whom it no longer lies with */
    assert_int_equal(forwarded_to(), 0);
    reject(3, ctx, 4000000);             /* nonsense */
    assert_int_equal(forwarded_to(), 2); /* the engine says that node 2 leads, not 3 */
    reject(2, ctx, 3);                   /* the two name each other: by time now */
    assert_int_equal(forwarded_to(), 0);
    node_pass(40 * node.options.retry_us);
    assert_int_equal(forwarded_to(), 2);
}

/* `from` forwards a command of the node `author`. */
static void forward(uint32_t from, uint32_t author, uint64_t ctx)
{
    struct value_builder b;
    const struct command c = {.tag = TAG_PUT,
                              .session = (uint64_t) author << 32 | 1,
                              .sequence = 1};
    value_builder_init(&b, 1000, 10);
    assert_ok(value_builder_add(&b, &c));
    struct entry e = {.index = 1, .epoch = 1, .value = value_builder_detach(&b)};
    assert_ok(node_hear(from, REPLICA_FORWARD, .ctx = ctx, .entries = &e, .entries_count = 1));
    value_unref(e.value);
    value_builder_release(&b);
    node_turn();
}

TEST(test_replica_leader_proposes_what_is_forwarded)
{
    node_start_leading();
    node.engine.full = true;
    forward(2, 2, 50);
    assert_int_equal(node.engine.proposed_count, 0);
    node.engine.full = false; /* it waited for room */
    node_turn();
    assert_int_equal(node.engine.proposed_count, 1);
    assert_null(node_sent(MSG_REPLICA_FORWARD_REPLY));
}

TEST(test_replica_leader_with_a_lowered_limit_takes_one_forward_of_any_size)
{
    node_start_leading();
    node.options.call_bytes_max = 1;
    replica_reload(node.replica, &node.options);
    node.engine.full = true;
    forward(2, 2, 50);
    forward(3, 3, 51);
    assert_int_equal(node_sent(MSG_REPLICA_FORWARD_REPLY)->ctx, 51);
    node.engine.full = false;
    node_turn();
    assert_int_equal(node.engine.proposed_count, 1);
}

/* K2: nobody gets to make the commands of another node old. */
TEST(test_replica_forward_in_the_name_of_another_node_is_dropped)
{
    node_start_leading();
    forward(2, 3, 50);
    assert_int_equal(node.engine.proposed_count, 0);
    assert_int_equal(node_status().strays, 1);
}

TEST(test_replica_not_leader_rejects_what_is_forwarded)
{
    start_as_follower();
    forward(3, 3, 50);
    const struct message *m = node_sent(MSG_REPLICA_FORWARD_REPLY);
    assert_int_equal(m->to, 3);
    assert_true(m->reject);
    assert_int_equal(m->ctx, 50);
    assert_int_equal(m->hint.index, 2);
    node_lead(NODE_SELF);
    node_turn();
    node.engine.full = true;
    forward(3, 3, 51);
    node_lead(2); /* lost while it waited */
    node_turn();
    assert_int_equal(node_sent(MSG_REPLICA_FORWARD_REPLY)->ctx, 51);
}

TEST(test_replica_forwards_in_flight_are_bounded)
{
    node.options.consensus.inflight_max = 2;
    start_as_follower();
    for (uint64_t i = 0; i < 4; i++) {
        put(i);
    }
    struct value *first = forwarded(NULL);
    assert_int_equal(forwarded_to(), 2);
    assert_int_equal(forwarded_to(), 0);
    node_choose(first);
    assert_int_equal(forwarded(NULL)->count, 2); /* grown meanwhile */
}

/* Deadlines. */

/* K3: ERR_NO_LEADER means never applied; and sequences have no holes (session.h). */
TEST(test_replica_command_that_never_left_is_taken_out)
{
    node_start();
    uint64_t soon = node.now_us + 10 * MS;
    assert_ok(node_put_until(1, "a", soon));
    assert_ok(node_put(2, "b", "2"));
    node_turn();
    assert_ok(node_put_until(3, "c", soon));
    assert_ok(node_put(4, "d", "4"));
    node_turn();
    node_pass(9 * MS);
    assert_int_equal(node.replies_count, 0);
    node_pass(MS + TICK_US);
    assert_string_equal(node_answer(1), "ERR_NO_LEADER");
    assert_string_equal(node_answer(3), "ERR_NO_LEADER");
    node_lead(NODE_SELF);
    node_turn();
    assert_int_equal(dense_sequences(), 2);
    while (node.engine.chosen < node.engine.proposed_count) {
        node_choose_next();
    }
    assert_string_equal(node_answer(2), "put rev=2");
    assert_string_equal(node_answer(4), "put rev=3");
    assert_int_equal(node_status().keys, 2);
}

/* The same over several values, each closed by its size. */
TEST(test_replica_sequences_are_dense_over_queued_batches)
{
    node.options.batch_commands_max = 3;
    node_start();
    uint64_t soon = node.now_us + 10 * MS;
    for (uint64_t i = 0; i < 20; i++) {
        bool dies = i % 3 == 0 || (i >= 9 && i <= 11); /* one whole batch too */
        assert_ok(node_put_until(i, "a", dies ? soon : UINT64_MAX));
    }
    node_pass(20 * MS);
    node_lead(NODE_SELF);
    node_turn();
    assert_int_equal(dense_sequences(), 11);
    put(100);
    assert_int_equal(dense_sequences(), 12);
}

/* K3: unknown, so it is called a time-out; the batch goes on, but as a blank. */
TEST(test_replica_command_that_left_times_out_and_goes_on)
{
    start_as_follower();
    assert_ok(node_put_until(1, "a", node.now_us + 10 * MS));
    node_turn();
    assert_int_equal(forwarded_to(), 2);
    node_pass(20 * MS);
    assert_string_equal(node_answer(1), "ERR_TIMEOUT");
    assert_true(replica_idle(node.replica));
    node_pass(2 * node.options.retry_us);
    node_choose(forwarded(NULL)); /* a probe, which shows that the batch is lost */
    node_choose(forwarded(NULL));
    assert_int_equal(node.replies_count, 1); /* no second answer */
    assert_int_equal(node_status().keys, 0);
}

TEST(test_replica_full_window_until_deadline_is_too_many_requests)
{
    node_start_leading();
    node.engine.full = true;
    assert_ok(node_put_until(1, "a", node.now_us + 10 * MS));
    node_turn();
    node_pass(20 * MS);
    assert_string_equal(node_answer(1), "ERR_TOO_MANY_REQUESTS");
    node.engine.full = false;
    node_turn();
    assert_int_equal(node.engine.proposed_count, 0);
}

TEST(test_replica_leaderless_engine_without_a_quorum_says_no_leader)
{
    node_make(&scripted_leaderless_ops, 3);
    node.options.gossip_us = 200 * MS;
    node_start();
    node_lead(0);
    node.engine.full = true;
    assert_ok(node_put_until(1, "a", node.now_us + 10 * MS));
    assert_ok(node_hear(2, REPLICA_GOSSIP, .hash_index = UINT32_MAX));
    node_turn();
    node_pass(20 * MS);
    assert_string_equal(node_answer(1), "ERR_TOO_MANY_REQUESTS");
    assert_ok(node_put_until(2, "a", node.now_us + 5000 * MS));
    for (uint32_t i = 0; i < 51; i++) {
        node_pass(100 * MS);
    }
    assert_string_equal(node_answer(2), "ERR_NO_LEADER");
}

TEST(test_replica_deadline_covers_calls_and_gossip)
{
    node_start_leading();
    node.engine.full = true;
    uint64_t calm = replica_deadline(node.replica);
    assert_true(calm > node.now_us + 60000 * MS);
    /* Any later, and the others would take this node for silent. */
    assert_true(calm < node.now_us + node.options.gossip_us + node.options.consensus.election_us);
    assert_ok(node_put_until(1, "a", node.now_us + 10 * MS));
    node_turn();
    assert_true(replica_deadline(node.replica) <= node.now_us + 10 * MS + TICK_US);
    assert_true(replica_deadline(node.replica) >= node.now_us + 10 * MS);
}

TEST(test_replica_canceled_call_is_not_answered)
{
    node_start_leading();
    assert_ok(node_put(1, "a", "1"));
    assert_ok(node_put(2, "b", "1"));
    replica_cancel(node.replica, 1); /* before it left: it never will */
    node_turn();
    assert_int_equal(node.engine.proposed[0]->count, 1);
    replica_cancel(node.replica, 2);
    replica_cancel(node.replica, 3); /* unknown */
    node_choose_next();
    assert_int_equal(node.replies_count, 0);
    assert_int_equal(node_status().keys, 1);
    assert_true(replica_idle(node.replica));
}

/* Back-pressure. */

TEST(test_replica_calls_beyond_the_limits_are_refused)
{
    node.options.calls_max = 3;
    node_start_leading();
    node.engine.full = true;
    for (uint64_t i = 0; i < 3; i++) {
        assert_ok(node_put(i, "a", "1"));
    }
    assert_int_equal(node_put(2, "a", "1"), ERR_EXISTS);
    assert_int_equal(node_put(3, "a", "1"), ERR_TOO_MANY_REQUESTS);
    assert_int_equal(node_get(3, "a", true), ERR_TOO_MANY_REQUESTS);
    replica_cancel(node.replica, 0);
    assert_ok(node_get(3, "a", true));
    assert_int_equal(node_status().refused, 3);
}

TEST(test_replica_bytes_under_way_are_bounded)
{
    char big[1000];
    node.options.call_bytes_max = 2500;
    memset(big, 'x', sizeof big - 1);
    big[sizeof big - 1] = '\0';
    start_as_follower();
    assert_ok(node_put(1, "a", big));
    assert_ok(node_put(2, "a", big));
    assert_int_equal(node_put(3, "a", big), ERR_TOO_MANY_REQUESTS);
    node_turn();
    replica_cancel(node.replica, 1);
    replica_cancel(node.replica, 2);
    /* They were sent: they count until they are applied. */
    assert_int_equal(node_put(3, "a", big), ERR_TOO_MANY_REQUESTS);
    node_choose(forwarded(NULL));
    assert_ok(node_put(3, "a", big));
}

/* K2: no unfinished sequence leaves the window in which duplicates are known. */
TEST(test_replica_session_window_is_never_left)
{
    uint64_t taken = 0;
    node.options.calls_max = 1000000;
    start_as_follower();
    put(1000000);
    struct value *first = forwarded(NULL);
    while (node_put(taken, "a", "1") == OK) {
        taken++;
        if (taken % 400 == 0) { /* everything but the first is applied */
            struct value *v;
            node_turn();
            while ((v = forwarded(NULL)) != NULL) {
                node_choose(v);
            }
            node_settle();
            for (uint32_t i = 0; i < node.replies_count; i++) {
                state_result_free(node.replies[i].result);
            }
            node.replies_count = 0;
        }
        assert_true(taken < 65536);
    }
    assert_true(taken > 32768);
    node_choose(first);
    assert_ok(node_put(taken, "a", "1"));
}

/* A leaderless engine proposes at every node, also what others forward. */
TEST(test_replica_leaderless_engine_proposes_here)
{
    node.options.engine = &scripted_leaderless_ops;
    node_start();
    node_lead(0);
    put(1);
    assert_int_equal(node.engine.proposed_count, 1);
    forward(2, 2, 1);
    assert_null(node_sent(MSG_REPLICA_FORWARD_REPLY));
    assert_int_equal(node.engine.proposed_count, 2);
    node_lead(0); /* ballots rise all the time */
    node_turn();
    assert_int_equal(node.engine.proposed_count, 2);
    assert_int_equal(forwarded_to(), 0);
}

/* R11, K1: while a peer stands in for this node, everything goes there, also what is under way;
 * what others forward is refused and not passed on. Later the node proposes itself again. */
TEST(test_replica_leaderless_engine_forwards_to_who_stands_in)
{
    node.options.engine = &scripted_leaderless_ops;
    node_start();
    node_lead(0);
    put(1);
    assert_int_equal(node.engine.proposed_count, 1);
    assert_ok(node_get(3, "a", false));
    node_turn();
    assert_int_equal(node.engine.reads_count, 1);
    node_lead(2);
    node_turn();
    assert_int_equal(node.engine.reads_count, 2); /* asked again at once */
    assert_ok(node_put(2, "b", "1"));
    node_turn();
    assert_int_equal(forwarded_to(), 2);
    assert_int_equal(forwarded_to(), 2);
    forward(3, 3, 50);
    assert_int_equal(forwarded_to(), 0);
    assert_true(node_sent(MSG_REPLICA_FORWARD_REPLY)->reject);
    assert_int_equal(node.engine.proposed_count, 1);
    node_lead(0);
    node_turn();
    assert_int_equal(node.engine.proposed_count, 3);
    for (uint32_t i = 0; i < 3; i++) {
        node_choose_next();
    }
    assert_string_equal(node_answer(1), "put rev=2"); /* once */
    assert_string_equal(node_answer(2), "put rev=3");
}
