/*
 * test_replica_memory.c - what a node refuses when its memory fills, over a scripted engine.
 */
#include <stdio.h>

#include "kv/replica/replica_backlog.h"
#include "kv/replica/replica_defaults.h"
#include "kv/state/session/session.h"
#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"
#include "tests/support/test_replica.h"

TEST_FIXTURE(node_setup, node_teardown)

/* Such a node has 2 MiB for its state, and 1 MiB for a delete. */
enum { LIMIT = 8 << 20, KEY_SIZE = 50000, KEYS_MAX = 42, LEASE = 7 };

#define DELETE(from, to) API_DELETE(from, .range_end = API_DATA(to))

static void choose_all(void)
{
    node_settle();
    while (node.engine.chosen < node.engine.proposed_count) {
        node_choose_next();
        node_settle();
    }
}

static int offer(const void *message, uint64_t session)
{
    static uint64_t call;
    return node_write((struct replica_write_args) {.call = ++call,
                                                   .deadline_us = UINT64_MAX,
                                                   .session = session,
                                                   .sequence = session == 0 ? 0 : 1},
                      message);
}

static void write_now(const void *message)
{
    assert_ok(offer(message, 0));
    choose_all();
}

static void gossip_round(void)
{
    assert_ok(node_hear(2, REPLICA_GOSSIP, .hash_index = UINT32_MAX));
    node_pass(node.options.gossip_us);
    choose_all();
}

static struct bytes large_key(int number)
{
    static char keys[KEYS_MAX][KEY_SIZE];
    (void) snprintf(keys[number], KEY_SIZE, "%02d", number);
    return bytes_of(keys[number], KEY_SIZE);
}

static void set_limit(uint64_t limit)
{
    node.options.memory_limit = limit;
    replica_reload(node.replica, &node.options);
    gossip_round();
}

/* The lease gets its keys before the node has a limit, which might refuse them. */
static void start_with_lease(int keys)
{
    node.options.gossip_us = 100000;
    node.options.flush_us = 1000;
    node_start_leading();
    gossip_round();
    write_now(API_GRANT(LEASE, 1000));
    for (int i = 0; i < keys; i++) {
        write_now(API_PUT(large_key(i), "", .lease = LEASE));
    }
    set_limit(LIMIT);
}

static void start_full(void)
{
    start_with_lease(KEYS_MAX);
    assert_int_equal(offer(API_PUT("a", ""), 0), ERR_NO_SPACE_QUOTA);
}

static void compact_now(void)
{
    write_now(API_COMPACT(node_status().revision));
    gossip_round();
}

TEST(test_replica_memory_alarm_has_an_old_cause_and_clears_at_the_revision_of_the_delete)
{
    start_full();
    assert_int_equal(node_status().alarms[0].causes, ALARM_BY_QUOTA);
    write_now(DELETE("00", "01"));
    compact_now();
    assert_true(node_status().space.memory_percent < 100);
    assert_true(node_status().space.memory_full);
    write_now(DELETE("0", "1"));
    assert_int_equal(node_status().alarms_count, 1);
    compact_now();
    assert_int_equal(node_status().alarms_count, 0);
    assert_int_equal(node_status().size_in_use / KEY_SIZE, KEYS_MAX - 1); /* with 9 tombstones */
}

TEST(test_replica_memory_restart_needs_no_more_and_the_next_compaction_takes_the_tombstones)
{
    start_full();
    write_now(DELETE("0", "1"));
    compact_now();
    write_now(DELETE("1", "2"));
    gossip_round();
    const uint64_t before = node_status().space.memory;
    assert_ok(node_restart());
    node_lead(NODE_SELF);
    gossip_round();
    assert_in_range(node_status().space.memory, 1, before);
    write_now(API_PUT("a", ""));
    compact_now();
    assert_int_equal(node_status().size_in_use / KEY_SIZE, KEYS_MAX - 20);
}

TEST(test_replica_memory_large_deletes_of_every_kind_are_refused)
{
    start_full();
    Api__RequestOp *low = API_OP(DELETE("0", "2"));
    Api__RequestOp *high = API_OP(DELETE("2", "4"));
    assert_int_equal(offer(DELETE("0", "3"), 0), ERR_TOO_LARGE);
    assert_int_equal(offer(API_REVOKE(LEASE), 0), ERR_TOO_LARGE);
    assert_int_equal(offer(API_TXN(API_ELSE(low, API_OP(API_TXN(API_THEN(high))))), 0),
                     ERR_TOO_LARGE);
    assert_ok(offer(DELETE("0", "3"), SESSION_CLIENT_BIT | 1));
    choose_all();
    assert_int_equal(node.replies[node.replies_count - 1].err, ERR_TOO_LARGE);
    assert_int_equal(node_status().keys, KEYS_MAX);
    write_now(API_TXN(API_THEN(low), API_ELSE(high)));
    assert_int_equal(node_status().keys, KEYS_MAX - 20);
}

TEST(test_replica_memory_deletes_that_fit_only_one_by_one_wait_for_the_disk)
{
    node.options.flush_bytes = KEY_SIZE;
    start_full();
    assert_ok(offer(DELETE("0", "2"), 0));
    assert_ok(offer(DELETE("2", "4"), 0));
    node_turn();
    node_choose_next();
    while (node_store_write() != 0) {
    }
    node_choose_next();
    assert_non_null(node.flush);
    assert_int_equal(node_status().keys, KEYS_MAX - 20);
    node_settle();
    assert_int_equal(node_status().keys, KEYS_MAX - 40);
}

TEST(test_replica_memory_reload_turns_the_alarm_and_the_refusal_off)
{
    start_full();
    set_limit(0);
    assert_int_equal(node_status().alarms_count, 0);
    write_now(API_PUT("1", "", .lease = LEASE));
    write_now(DELETE("0", "9"));
    assert_int_equal(node_status().keys, 0);
}

#define LEASED(number) API_PUT(large_key(number), "", .lease = LEASE)

TEST(test_replica_memory_only_a_put_that_makes_a_lease_too_large_is_refused)
{
    enum { FITTING = LIMIT / 10 / KEY_SIZE };
    start_with_lease(FITTING - 1);
    write_now(API_GRANT(LEASE + 1, 1000));
    Api__RequestOp *other = API_OP(API_PUT(large_key(30), "", .lease = LEASE + 1));
    Api__RequestOp *nested = API_OP(API_TXN(API_THEN(API_OP(LEASED(31)))));
    assert_int_equal(offer(API_TXN(API_ELSE(other, API_OP(LEASED(32)), nested)), 0), ERR_TOO_LARGE);
    write_now(API_TXN(API_THEN(other, API_OP(LEASED(32))), API_ELSE(nested)));
    assert_int_equal(offer(LEASED(33), 0), ERR_TOO_LARGE);
    assert_int_equal(offer(LEASED(30), 0), ERR_TOO_LARGE); /* it would change its lease */
    assert_ok(offer(LEASED(33), SESSION_CLIENT_BIT | 1));
    choose_all();
    assert_int_equal(node.replies[node.replies_count - 1].err, ERR_TOO_LARGE);
    write_now(LEASED(32));
    write_now(API_PUT(large_key(33), ""));
    gossip_round();
    assert_int_equal(node_status().alarms_count, 0);
    write_now(API_REVOKE(LEASE));
    assert_int_equal(node_status().keys, 2);
}

static int offer_patiently(const void *message)
{
    static uint64_t call = 1 << 20;
    return node_write((struct replica_write_args) {.call = ++call,
                                                   .deadline_us = UINT64_MAX,
                                                   .admission.may_wait = true},
                      message);
}

TEST(test_replica_memory_put_waits_while_writes_in_flight_may_fill_its_lease)
{
    enum { FITTING = LIMIT / 10 / KEY_SIZE };
    start_with_lease(0);
    for (int i = 0; i < FITTING - 1; i++) {
        assert_ok(offer_patiently(LEASED(i)));
    }
    assert_ok(offer_patiently(LEASED(0)));
    assert_int_equal(offer_patiently(LEASED(30)), ERR_AGAIN);
    assert_int_equal(offer(LEASED(30), 0), ERR_TOO_MANY_REQUESTS);
    assert_ok(offer_patiently(API_PUT(large_key(31), "")));
    choose_all();
    assert_ok(offer_patiently(LEASED(30))); /* one put has added no key */
    assert_ok(offer_patiently(LEASED(1)));
    assert_int_equal(offer_patiently(LEASED(32)), ERR_AGAIN);
    choose_all();
    assert_int_equal(offer_patiently(LEASED(32)), ERR_TOO_LARGE);
}

TEST(test_replica_memory_writes_in_flight_count_for_each_lease_even_before_its_grant)
{
    enum { FITTING = LIMIT / 10 / KEY_SIZE };
    start_with_lease(FITTING - 2);
    assert_ok(offer(API_GRANT(LEASE + 1, 1000), 0));
    Api__RequestOp *other = API_OP(API_PUT(large_key(30), "", .lease = LEASE + 1));
    assert_ok(offer_patiently(API_TXN(API_THEN(API_OP(LEASED(31)), other))));
    for (int i = 0; i < FITTING - 2; i++) {
        assert_ok(offer_patiently(API_PUT(large_key(i), "", .lease = LEASE + 1)));
    }
    assert_int_equal(offer_patiently(API_PUT(large_key(32), "", .lease = LEASE + 1)), ERR_AGAIN);
}

TEST(test_replica_memory_plain_writes_in_flight_hold_up_no_small_lease)
{
    start_with_lease(0);
    for (int i = 0; i < 200; i++) {
        const struct bytes value = bytes_of(large_key(0).data, i < 100 ? 2000 : 200);
        assert_ok(offer_patiently(API_TXN(API_THEN(API_OP(API_PUT("a", value))))));
    }
    assert_ok(offer_patiently(LEASED(0)));
}

TEST(test_replica_memory_lease_that_is_too_large_already_keeps_working)
{
    start_with_lease(30);
    assert_ok(node_restart());
    node_lead(NODE_SELF);
    gossip_round();
    assert_int_equal(offer(API_PUT("a", "", .lease = LEASE), 0), ERR_TOO_LARGE);
    write_now(LEASED(0));
    write_now(API_PUT(large_key(1), "", .ignore_lease = true));
}

static void start_planned(uint64_t limit)
{
    node.options.memory =
        (struct memory_request) {.limit = limit, .request_bytes = DEFAULT_REQUEST_BYTES};
    for (enum memory_size i = 0; i < MEMORY_SIZES; i++) {
        node.options.memory.sizes[i].usual = DEFAULT_CALL_BYTES;
    }
    node.options.gossip_us = 100000;
    node.options.flush_us = 1000;
    node_start_leading();
}

static char large[1 << 20];

TEST(test_replica_memory_pools_shrink_and_grow_with_the_state)
{
    start_planned(128 << 20);
    const struct replica_options *o = replica_current_options(node.replica);
    const uint64_t calls = o->call_bytes_max;
    const uint64_t clients = replica_clients_bytes_max(node.replica);
    const uint64_t window = node.engine.engine.flows[1].limits.window_max;
    for (large[0] = 'a'; large[0] < 'i'; large[0]++) {
        write_now(API_PUT(bytes_of(large, sizeof large), ""));
    }
    const uint64_t lowered = o->call_bytes_max;
    assert_in_range(lowered, DEFAULT_REQUEST_BYTES, calls - 1);
    assert_true(replica_clients_bytes_max(node.replica) < clients);
    assert_true(node.engine.engine.flows[1].limits.window_max < window);
    replica_reload(node.replica, &node.options);
    assert_true(o->call_bytes_max < calls);
    write_now(DELETE("a", "z"));
    compact_now();
    assert_true(o->call_bytes_max > lowered);
}

static void hear_durable(uint32_t peer, uint64_t index)
{
    assert_ok(node_hear(peer, REPLICA_GOSSIP, .pos.epoch = index, .applied = index,
                        .hash_index = UINT32_MAX));
    node_turn();
}

TEST(test_replica_memory_short_log_waits_for_a_voter_up_to_its_setting)
{
    enum { PLANNED = 10, SETTING = 100, LAG = 50 };
    start_planned(128 << 20);
    node.options.memory.sizes[MEMORY_LOG_ENTRIES].usual = PLANNED;
    node.options.trim_keep = SETTING;
    replica_reload(node.replica, &node.options);
    const struct replica_options *o = replica_current_options(node.replica);
    node_choose_noops(2 * SETTING);
    const uint64_t applied = node_status().applied;
    hear_durable(2, applied);
    hear_durable(3, 1);
    assert_int_equal(o->trim_keep, SETTING);
    hear_durable(3, applied);
    assert_int_equal(o->trim_keep, PLANNED);
    node_choose_noops(LAG);
    hear_durable(2, applied + LAG);
    assert_in_range(o->trim_keep, LAG, SETTING - 1);
}

TEST(test_replica_memory_slow_log_holds_back_writes_and_the_entries_of_peers)
{
    start_planned(LIMIT);
    assert_ok(offer(API_PUT("a", bytes_of(large, sizeof large)), 0));
    node_turn();
    node_choose_next();
    assert_ok(offer(API_PUT("b", ""), 0));
    node_turn();
    assert_int_equal(node.engine.proposed_count, 1);

    struct entry entry = {.index = 3, .epoch = 1, .value = node.engine.proposed[0]};
    node_choose(entry.value);
    assert_ok(node_hear(2, RAFT_APPEND, .epoch = 1, .entries = &entry, .entries_count = 1));
    assert_int_equal(node.engine.stepped_count, 0);
    node_settle();
    assert_int_equal(node.engine.proposed_count, 2);
    assert_ok(node_hear(2, RAFT_APPEND, .epoch = 1, .entries = &entry, .entries_count = 1));
    assert_int_equal(node.engine.stepped_count, 1);
}

/* Renews a lease while the state's disk works on the write that was just offered. */
static void expect_renewal_during_flush(void)
{
    const struct replica_keep_alive_args renewal = {.call = 999999, .deadline_us = UINT64_MAX};
    node_turn();
    node_choose_next();
    while (node.flush == NULL) {
        (void) node_store_write();
        node_pass(node.options.flush_us);
    }
    assert_ok(replica_keep_alive(node.replica, &renewal));
    node_turn();
    assert_int_equal(node.engine.proposed_count, node.engine.chosen + 1);
    node_choose_next();
    assert_int_equal(node.replies[node.replies_count - 1].call, renewal.call);
    assert_ok(node.replies[node.replies_count - 1].err);
}

TEST(test_replica_memory_renewal_does_not_wait_for_the_flush_of_a_large_put)
{
    start_planned(LIMIT);
    assert_ok(offer(API_PUT("a", bytes_of(large, sizeof large)), 0));
    expect_renewal_during_flush();
}

TEST(test_replica_memory_renewal_does_not_wait_for_the_flush_of_a_large_delete)
{
    start_planned(LIMIT);
    for (large[0] = 'a'; large[0] < 'e'; large[0]++) {
        write_now(API_PUT(bytes_of(large, sizeof large), ""));
        gossip_round();
    }
    assert_ok(offer(DELETE("a", "z"), 0));
    expect_renewal_during_flush();
}

TEST(test_replica_memory_gets_read_only_a_pool_of_rows_at_a_time)
{
    start_planned(LIMIT);
    write_now(API_PUT("a", bytes_of(large, 100000)));
    gossip_round();
    for (uint64_t call = 1000; call < 1050; call++) {
        assert_ok(node_get(call, "a", true));
    }
    node_turn();
    assert_in_range(node.fetches_count, 2, 10);
    node_settle();
    assert_true(replica_idle(node.replica));
}

static bool accept_arrives(struct entry entry, uint64_t commit)
{
    const uint32_t before = node.engine.stepped_count;
    assert_ok(node_hear(2, PAXOS_ACCEPT, .epoch = 1, .commit = commit, .entries = &entry,
                        .entries_count = 1));
    return node.engine.stepped_count > before;
}

TEST(test_replica_memory_entries_after_a_gap_are_dropped_only_if_the_gap_can_be_learned)
{
    node.options.log_memory_max = 1;
    start_planned(LIMIT);
    write_now(API_PUT("a", bytes_of(large, sizeof large)));
    struct entry entry = {.index = 10, .epoch = 1, .value = node.engine.proposed[0]};
    assert_true(accept_arrives(entry, 9));
    for (; entry.index < 15; entry.index++) {
        assert_ok(log_accept(node.engine.engine.log, &entry));
    }
    assert_false(accept_arrives(entry, 9));
    assert_true(accept_arrives(entry, 1));
    entry.index = 2;
    assert_true(accept_arrives(entry, 9));
}
