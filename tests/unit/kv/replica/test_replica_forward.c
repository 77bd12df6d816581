/*
 * test_replica_forward.c - flow control of writes: the window of forwarded batches, when a batch is
 * sent again, and how lease renewals and reads get through beside a flood of writes.
 */
#include <string.h>

#include "consensus/flow.h"
#include "kv/replica/replica_internal.h"
#include "kv/replica/replica_link.h"
#include "kv/state/session/session.h"
#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"
#include "tests/support/test_replica.h"

TEST_FIXTURE(node_setup, node_teardown)

enum { TICK_US = 4096, LEADER = 2, LARGE = 100 * 1000, PROBE_BYTES_MAX = 32 };

static void start_as_follower(void)
{
    node_start();
    node_lead(LEADER);
    node_turn();
}

static int put_large(uint64_t call)
{
    static char value[LARGE + 1];
    memset(value, 'v', LARGE);
    int err = node_put(call, "a", value);
    node_turn();
    return err;
}

static void keep_alive(uint64_t call)
{
    const struct replica_keep_alive_args args = {.call = call,
                                                 .deadline_us = UINT64_MAX,
                                                 .lease = 7};
    assert_ok(replica_keep_alive(node.replica, &args));
    node_turn();
}

/* Returns the next value that was forwarded, or NULL. */
static struct value *forwarded(void)
{
    const struct message *m = node_sent(MSG_REPLICA_FORWARD);
    return m == NULL ? NULL : m->entries[0].value;
}

/* Asserts that a probe was forwarded and nothing else, and returns it. */
static struct value *only_a_probe(void)
{
    struct value *probe = forwarded();
    assert_non_null(probe);
    assert_in_range(probe->bytes.size, 1, PROBE_BYTES_MAX);
    assert_null(forwarded());
    return probe;
}

static uint8_t first_tag(const struct value *value)
{
    struct command command;
    size_t cursor = 0;
    assert_true(value_next(value, &cursor, &command));
    return command.tag;
}

/* Sending again. */

TEST(test_forward_timer_sends_only_probes_and_ever_more_rarely)
{
    start_as_follower();
    assert_ok(put_large(1));
    assert_non_null(forwarded());
    uint64_t interval_us = node.options.retry_us;
    for (uint32_t i = 0; i < 4; i++) {
        node_pass(interval_us - TICK_US);
        assert_null(forwarded());
        node_pass(UINT64_C(2) * TICK_US);
        (void) only_a_probe();
        interval_us *= 2;
    }
    assert_int_equal(node_status().retries, 0);
}

TEST(test_forward_wait_only_doubles_with_each_loss)
{
    start_as_follower();
    assert_ok(put_large(1));
    struct value *batch = forwarded();
    for (uint32_t i = 0; i < 4; i++) {
        node_pass((node.options.retry_us << i) - TICK_US);
        assert_null(forwarded());
        node_pass(UINT64_C(2) * TICK_US);
        node_choose(only_a_probe());
        assert_ptr_equal(forwarded(), batch);
    }
}

/* K2: the same value is sent again, and the probe changes nothing. */
TEST(test_forward_that_a_probe_has_overtaken_is_sent_again_and_applied_once)
{
    start_as_follower();
    assert_ok(put_large(1));
    struct value *batch = forwarded();
    node_pass(node.options.retry_us + TICK_US);
    struct value *probe = only_a_probe();
    node_choose(probe);
    assert_ptr_equal(forwarded(), batch);
    node_choose(probe); /* a duplicate says nothing about the second copy */
    node_pass(5 * node.options.retry_us);
    node_choose(probe);
    (void) only_a_probe();
    node_choose(batch);
    node_choose(batch);
    assert_string_equal(node_answer(1), "put rev=2");
    assert_int_equal(node_status().revision, 2);
}

TEST(test_forward_that_a_later_batch_has_overtaken_needs_no_probe)
{
    start_as_follower();
    assert_ok(put_large(1));
    assert_ok(put_large(2));
    const struct value *first = forwarded();
    node_choose(forwarded());
    assert_null(forwarded()); /* Basic Paxos may choose them in any order */
    node_pass(node.options.retry_us + TICK_US);
    assert_ptr_equal(forwarded(), first);
    assert_null(forwarded());
}

/* The client may have sent the same command to another node, whose batch has the same bytes. */
TEST(test_forward_that_only_a_client_session_has_overtaken_needs_a_probe)
{
    const struct replica_write_args named = {.call = 2,
                                             .session = SESSION_CLIENT_BIT | 9,
                                             .sequence = 1};
    start_as_follower();
    assert_ok(put_large(1));
    assert_ok(node_write(named, API_PUT("a", "v")));
    node_turn();
    assert_non_null(forwarded());
    node_choose(forwarded());
    node_pass(node.options.retry_us + TICK_US);
    (void) only_a_probe();
}

TEST(test_forward_to_a_leader_that_was_only_silent_needs_a_probe)
{
    start_as_follower();
    assert_ok(put_large(1));
    const struct value *batch = forwarded();
    node.engine.leader = 0;
    node_pass(TICK_US);
    node_pass(node.options.retry_us); /* its timer fires meanwhile */
    node.engine.leader = LEADER;
    node_pass(TICK_US);
    node_choose(only_a_probe());
    assert_ptr_equal(forwarded(), batch);
}

TEST(test_forward_after_a_reported_loss_only_the_lost_batches_are_sent_again)
{
    start_as_follower();
    assert_ok(put_large(1));
    assert_ok(put_large(2));
    struct value *arrived = forwarded();
    const struct value *lost = forwarded();
    replica_link_lost(node.replica, 3);
    node_turn();
    assert_null(forwarded());
    replica_link_lost(node.replica, LEADER);
    node_turn();
    struct value *probe = only_a_probe();
    node_choose(arrived);
    assert_null(forwarded());
    node_choose(probe);
    assert_ptr_equal(forwarded(), lost);
    assert_null(forwarded());
}

TEST(test_forward_lost_batch_is_sent_again_at_once_although_a_newer_one_is_not_overdue)
{
    start_as_follower();
    assert_ok(put_large(1));
    assert_ok(put_large(2));
    struct value *arrived = forwarded();
    const struct value *lost = forwarded();
    replica_link_lost(node.replica, LEADER);
    node_turn();
    struct value *probe = only_a_probe();
    assert_ok(put_large(3));
    assert_non_null(forwarded());
    node_choose(arrived);
    node_choose(probe);
    assert_ptr_equal(forwarded(), lost);
    assert_null(forwarded());
}

TEST(test_forward_after_a_reported_loss_a_renewal_waits_for_no_probe)
{
    start_as_follower();
    keep_alive(1);
    const struct value *renewal = forwarded();
    assert_non_null(renewal);
    replica_link_lost(node.replica, LEADER);
    node_turn();
    assert_ptr_equal(forwarded(), renewal);
    assert_null(forwarded());
}

TEST(test_forward_follows_the_hint_in_the_refusal_of_a_probe)
{
    start_as_follower();
    assert_ok(put_large(1));
    const struct value *batch = forwarded();
    node_pass(node.options.retry_us + TICK_US);
    uint64_t ctx = node_sent(MSG_REPLICA_FORWARD)->ctx;
    for (uint64_t leader = LEADER; leader <= 3; leader++) { /* first its queue is only full */
        assert_ok(node_hear(LEADER, REPLICA_FORWARD_REPLY, .reject = true, .ctx = ctx,
                            .hint.index = leader));
        node_turn();
        assert_ptr_equal(forwarded(), leader == LEADER ? NULL : batch);
    }
}

/* The receiver of this forward refuses it, and names a leader. Returns the next forward or NULL. */
static const struct message *refuse(const struct message *forward, uint32_t leader)
{
    assert_non_null(forward);
    assert_ok(node_hear(forward->to, REPLICA_FORWARD_REPLY, .reject = true, .ctx = forward->ctx,
                        .hint.index = leader));
    node_turn();
    return node_sent(MSG_REPLICA_FORWARD);
}

TEST(test_forward_follows_one_hint_again_after_each_retry)
{
    start_as_follower();
    assert_ok(put_large(1));
    const struct message *forward = node_sent(MSG_REPLICA_FORWARD);
    for (uint32_t retry = 0; retry < 2; retry++) {
        assert_non_null(forward);
        assert_int_equal(forward->to, LEADER);
        const struct message *hinted = refuse(forward, 3);
        assert_non_null(hinted);
        assert_int_equal(hinted->to, 3);
        assert_null(refuse(refuse(hinted, LEADER), 3)); /* The batch does not bounce forever. */
        node_pass(100 * node.options.retry_us);
        forward = node_sent(MSG_REPLICA_FORWARD);
    }
}

TEST(test_forward_leaderless_engine_gets_a_batch_only_once)
{
    node.options.engine = &scripted_leaderless_ops;
    node_start();
    node_lead(0);
    assert_ok(put_large(1));
    node_pass(10 * node.options.retry_us);
    assert_int_equal(node.engine.proposed_count, 1);
}

TEST(test_forward_large_batch_goes_to_a_new_proxy_unless_bytes_are_arriving_there)
{
    for (int receiving = 0; receiving <= 1; receiving++) {
        node_make(&scripted_leaderless_ops, 3);
        node_start();
        node_lead(0);
        assert_ok(put_large(1));
        members_peer(&node.replica->members, LEADER)->receiving = receiving;
        node.engine.full = true;
        node_lead(LEADER);
        node_turn();
        assert_int_equal(node.engine.withdrawn, 1);
        assert_int_equal(forwarded() == NULL, receiving);
    }
}

/* Back-pressure. */

TEST(test_forward_window_counts_bytes_and_shrinks_on_a_slow_link)
{
    struct value *values[NODE_MAX];
    uint32_t sent = 0;
    start_as_follower();
    for (uint64_t call = 1; call <= 60; call++) {
        assert_ok(put_large(call));
    }
    uint64_t in_flight = 0;
    for (uint32_t applied = 0; applied < 20; applied++) {
        while ((values[sent] = forwarded()) != NULL) {
            in_flight += values[sent++]->bytes.size;
        }
        assert_in_range(in_flight, 1, (applied < 15 ? FLOW_WINDOW_FIRST : 3 * LARGE) + (3 * LARGE));
        node_pass(values[applied]->bytes.size / 2); /* 2 MB/s */
        node_choose(values[applied]);
        in_flight -= values[applied]->bytes.size;
    }
    assert_int_equal(node_status().retries, 0);
}

TEST(test_forward_renewal_passes_a_full_window_and_a_full_queue)
{
    uint64_t call = 1;
    node.options.call_bytes_max = UINT64_C(2) * FLOW_WINDOW_FIRST;
    node.options.calls_max = 40;
    start_as_follower();
    while (put_large(call) == OK) {
        call++;
    }
    while (node_put(call, "b", "") == OK) {
        call++;
    }
    node_turn();
    node_forget_sent();
    node.options.call_bytes_max = 1;
    replica_reload(node.replica, &node.options);
    keep_alive(call);
    const struct message *m = node_sent(MSG_REPLICA_FORWARD);
    assert_non_null(m);
    assert_int_equal(message_lane(m), LANE_URGENT);
    assert_int_equal(first_tag(m->entries[0].value), TAG_LEASE_RENEW);
    node_choose(m->entries[0].value);
    assert_int_equal(node.replies_count, 1);
    assert_int_equal(node.replies[0].call, call);
    assert_ok(node.replies[0].err);
}

/* Node 2 forwards one command to this node. */
static void hear_forward(uint8_t tag, uint64_t sequence)
{
    struct value_builder builder;
    const struct command command = {.tag = tag,
                                    .session = (UINT64_C(2) << 32) | 1,
                                    .sequence = sequence};
    value_builder_init(&builder, 1, 1);
    assert_ok(value_builder_add(&builder, &command));
    struct entry entry = {.index = 1, .epoch = 1, .value = value_builder_detach(&builder)};
    assert_ok(node_hear(2, REPLICA_FORWARD, .ctx = sequence, .commit = tag == TAG_LEASE_RENEW,
                        .entries = &entry, .entries_count = 1));
    value_unref(entry.value);
    value_builder_release(&builder);
}

TEST(test_forward_leader_proposes_renewals_first_but_does_not_starve_writes)
{
    node_start_leading();
    node.engine.full = true;
    assert_ok(put_large(1));
    hear_forward(TAG_PUT, 1);
    keep_alive(2);
    for (uint64_t sequence = 2; sequence <= 20; sequence++) {
        hear_forward(TAG_LEASE_RENEW, sequence);
    }
    node.engine.full = false;
    node_turn();
    assert_int_equal(node.engine.proposed_count, 22);
    for (uint32_t i = 0; i < node.engine.proposed_count; i++) {
        assert_int_equal(first_tag(node.engine.proposed[i]),
                         i == 8 || i == 17 ? TAG_PUT : TAG_LEASE_RENEW);
    }
}

/* Reads. */

TEST(test_forward_read_waits_longer_for_its_read_point_on_a_long_link)
{
    enum { ROUND_US = 600 * 1000, STEP_US = 10 * 1000 };
    uint64_t asked_us[NODE_MAX];
    uint32_t asked = 0;
    uint32_t answered = 0;
    start_as_follower();
    for (uint64_t call = 1; call <= 3; call++) {
        uint32_t before = asked;
        assert_ok(node_get(call, "a", false));
        while (node_answer(call) == NULL) {
            node_pass(STEP_US);
            while (asked < node.engine.reads_count) {
                asked_us[asked++] = node.now_us;
            }
            if (answered < asked && node.now_us >= asked_us[answered] + ROUND_US) {
                node_read_done((struct read_state) {.ctx = node.engine.reads[answered++]});
            }
        }
        assert_int_equal(asked - before, call == 1 ? 3 : 1);
    }
}
