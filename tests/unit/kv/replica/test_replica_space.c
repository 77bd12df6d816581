/*
 * test_replica_space.c - when a node raises NOSPACE, refuses, and compacts, over a scripted engine.
 */
#include <string.h>

#include "kv/replica/core/members.h"
#include "kv/replica/core/replica_messages.h"
#include "kv/state/session/session.h"
#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"
#include "tests/support/test_replica.h"

TEST_FIXTURE(node_setup, node_teardown)

enum { VALUE_SIZE = 1000, LOG_BYTES = 50000, CALL_BYTES = 10000 };

static void choose_all(void)
{
    node_settle();
    while (node.engine.chosen < node.engine.proposed_count) {
        node_choose_next();
        node_settle();
    }
}

/* Time passes while node 2 is heard, and the engine chooses everything. */
static void pass_ms(uint32_t ms)
{
    for (uint32_t i = 0; i < ms; i += 100) {
        assert_ok(node_hear(2, REPLICA_GOSSIP, .hash_index = UINT32_MAX));
        node_pass(100000);
        choose_all();
        node_forget_sent();
    }
}

static void start(void)
{
    node.options.gossip_us = 100000;
    node.options.flush_us = 1000;
    node.options.call_bytes_max = CALL_BYTES;
    node_start();
    node_lead(engine_has_leader(node.options.engine) ? NODE_SELF : 0);
    pass_ms(100);
}

static void restart(void)
{
    assert_ok(node_restart());
    node_lead(engine_has_leader(node.options.engine) ? NODE_SELF : 0);
    pass_ms(100);
}

/* Gives it to the node as the next call. */
static int offer(const void *message, uint64_t session)
{
    static uint64_t call;
    return node_write((struct replica_write_args){.call = ++call,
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

static int offer_put(const char *key, uint64_t session)
{
    static const uint8_t value[VALUE_SIZE];
    return offer(API_PUT(key, bytes_of(value, sizeof value)), session);
}

/* Offers puts of the keys a, b, ... until one is refused, and only then lets them be chosen. */
static uint32_t fill(void)
{
    char key[] = "a";
    while (offer_put(key, 0) == OK) {
        key[0]++;
    }
    assert_int_equal(offer_put(key, 0), ERR_NO_SPACE_QUOTA);
    choose_all();
    return (uint32_t) (key[0] - 'a');
}

static uint8_t causes(void)
{
    const struct replica_status status = node_status();
    return status.alarms_count == 0 ? 0 : status.alarms[0].causes;
}

static int last_answer(void)
{
    return node.replies[node.replies_count - 1].err;
}

static void measure(uint64_t free, uint64_t log, uint64_t state)
{
    replica_disk_measured(node.replica,
                          &(struct disk_measure){.free = free,
                                                 .log = log,
                                                 .state = state,
                                                 .flushed = replica_flushed_bytes(node.replica)});
    choose_all();
}

static void choose_causes(uint32_t member, uint8_t bits)
{
    struct blob *payload = alarm_causes_new(member, bits);
    struct value_builder builder;
    value_builder_init(&builder, 100, 1);
    assert_ok(value_builder_add(&builder, &(struct command){.tag = TAG_ALARM_CAUSES,
                                                            .payload = blob_bytes(payload)}));
    struct value *value = value_builder_detach(&builder);
    node_choose(value);
    value_unref(value);
    value_builder_release(&builder);
    blob_unref(payload);
    choose_all();
}

static void raise_for(uint32_t member)
{
    choose_causes(member, ALARM_BY_DISK);
}

TEST(test_replica_space_quota_counts_what_is_under_way_and_clears_below_90_percent)
{
    node.options.space.quota_bytes = 4500;
    start();
    assert_int_equal(fill(), 5);
    assert_int_equal(causes(), ALARM_BY_QUOTA);
    write_now(API_ALARM(DEACTIVATE, NOSPACE, NODE_SELF));
    assert_int_equal(causes(), ALARM_BY_QUOTA);
    write_now(API_DELETE("a"));
    write_now(API_COMPACT(node_status().revision));
    assert_in_range(node_status().space.quota_percent, 91, 99);
    assert_int_equal(causes(), ALARM_BY_QUOTA);
    write_now(API_DELETE("b"));
    write_now(API_COMPACT(node_status().revision));
    assert_int_equal(causes(), 0);
    assert_ok(offer_put("a", 0));
}

TEST(test_replica_space_refusal_in_a_session_is_final_and_small)
{
    node.options.space.quota_bytes = VALUE_SIZE;
    start();
    assert_ok(offer_put("a", SESSION_CLIENT_BIT | 1));
    choose_all();
    assert_ok(offer_put("a", SESSION_CLIENT_BIT | 1));
    choose_all();
    assert_ok(last_answer()); /* K2 */
    assert_ok(offer_put("b", SESSION_CLIENT_BIT | 2));
    choose_all();
    assert_int_equal(last_answer(), ERR_NO_SPACE_QUOTA);
    assert_true(node.engine.proposed[node.engine.chosen - 1]->bytes.size < 100);
    write_now(API_DELETE("a"));
    write_now(API_COMPACT(3));
    assert_int_equal(causes(), 0);
    assert_ok(offer_put("b", SESSION_CLIENT_BIT | 2)); /* a late copy */
    choose_all();
    assert_int_equal(last_answer(), ERR_NO_SPACE_QUOTA); /* K3 */
}

TEST(test_replica_space_disk_counts_rows_since_it_was_measured)
{
    node.options.space = (struct space_options){.log_bytes = LOG_BYTES};
    start();
    measure(LOG_BYTES + 3 * CALL_BYTES + 2900, 0, 0);
    for (uint32_t i = 0; i < 3; i++) {
        assert_ok(offer_put("a", 0));
        choose_all();
        pass_ms(100);
    }
    assert_int_equal(offer_put("a", 0), ERR_NO_SPACE_QUOTA);
    assert_int_equal(causes(), ALARM_BY_DISK);
    restart(); /* it does not know its disk yet */
    assert_int_equal(causes(), ALARM_BY_DISK);
    measure(4 * CALL_BYTES - 5000, LOG_BYTES, 0);
    assert_int_equal(causes(), ALARM_BY_DISK);
    measure(4 * CALL_BYTES, LOG_BYTES, 0);
    assert_int_equal(causes(), 0);
}

TEST(test_replica_space_disk_keeps_a_reserve_for_each_neighbour)
{
    node.options.space = (struct space_options){.log_bytes = LOG_BYTES, .neighbours = 2};
    start();
    measure(3 * (LOG_BYTES + 3 * CALL_BYTES + 1900), 0, 0);
    for (uint32_t i = 0; i < 2; i++) {
        assert_ok(offer_put("a", 0));
        choose_all();
        pass_ms(100);
    }
    assert_int_equal(offer_put("a", 0), ERR_NO_SPACE_QUOTA);
}

enum peer_kind { ROOMY, SHORT, GONE, LOG_DAMAGED, HANGING };

static void hear_for_a_while(const enum peer_kind peers[2])
{
    static const uint8_t flaws[] = {[LOG_DAMAGED] = DAMAGE_LOG, [HANGING] = DISK_DEGRADED};
    for (uint32_t round = 0; round < 20; round++) {
        for (uint32_t i = 0; i < 2; i++) {
            const struct gossip_message said = {
                .hash_index = UINT32_MAX,
                .disk_short = peers[i] == SHORT,
                .disk_flaws = flaws[peers[i]],
            };
            struct message m = {.from = 2 + i, .type = MSG_REPLICA_GOSSIP};
            gossip_message_pack(said, &m);
            if (peers[i] != GONE) {
                assert_ok(node_hear_in((struct envelope){.from_incarnation = 1}, &m));
            }
        }
        node_pass(100000);
        choose_all();
        node_forget_sent();
    }
}

/* Each row follows from the one before. The reserve is 80,000 bytes. */
TEST(test_replica_space_crowded_disk_raises_the_alarm_only_if_the_cluster_needs_it)
{
    enum { MB = 1000000 };
    const struct {
        struct disk_measure disk;
        enum peer_kind peers[2];
        bool crowded;
        bool alarm;
    } rows[] = {
        {{.capacity = MB}, {ROOMY, ROOMY}, true, false},
        {{.capacity = MB}, {GONE, GONE}, true, false},
        {{.capacity = MB}, {ROOMY, SHORT}, true, true},
        {{.capacity = MB}, {GONE, GONE}, true, true},
        {{.capacity = MB}, {ROOMY, GONE}, true, true},
        {{.capacity = MB}, {ROOMY, LOG_DAMAGED}, true, true},
        {{.capacity = MB, .state = 600000}, {ROOMY, ROOMY}, true, false},
        {{.capacity = MB, .state = 700000}, {ROOMY, ROOMY}, false, true},
        {{.capacity = 0}, {ROOMY, ROOMY}, false, true},
        {{.free = MB, .log_apart = true, .log_capacity = 5 * MB}, {ROOMY, ROOMY}, false, true},
        {{.free = MB, .log_apart = true, .log_capacity = 50 * MB}, {ROOMY, ROOMY}, true, false},
        {{.capacity = MB, .free = 81000}, {ROOMY, ROOMY}, true, false},
        {{.capacity = MB, .free = MB}, {ROOMY, GONE}, false, false},
    };
    node.options.space = (struct space_options){.log_bytes = LOG_BYTES};
    start();
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct disk_measure disk = rows[i].disk;
        disk.flushed = replica_flushed_bytes(node.replica);
        replica_disk_measured(node.replica, &disk);
        hear_for_a_while(rows[i].peers);
        if (node_status().space.crowded != rows[i].crowded || (causes() != 0) != rows[i].alarm) {
            fail_msg("row %zu has the causes %u", i, causes());
        }
        node_pass(100000);
        assert_int_equal(gossip_message_of(node_sent(MSG_REPLICA_GOSSIP)).disk_short,
                         rows[i].crowded || rows[i].alarm);
    }
}

/* The node's files and the free space, in percent of a disk of 100 MB. */
struct disk_use {
    uint64_t own;
    double free;
};

/* Reports that use of the data's disk or of the log's own, and returns the node's verdict. The
 * reserve is about 4.2 % on either. */
static const char *verdict_on(struct disk_use use, bool log_apart)
{
    enum { MB = 1000000 };
    const uint64_t free = (uint64_t) (use.free * MB);
    struct disk_measure disk = {.capacity = 100 * MB, .state = use.own * MB, .free = free};
    if (log_apart) {
        disk = (struct disk_measure) {.capacity = 1000 * MB,
                                      .free = 1000 * MB,
                                      .log_apart = true,
                                      .log_capacity = 100 * MB,
                                      .log = use.own * MB,
                                      .log_free = free};
    }
    disk.flushed = replica_flushed_bytes(node.replica);
    replica_disk_measured(node.replica, &disk);
    hear_for_a_while((enum peer_kind[]) {ROOMY, ROOMY});
    if (node_status().space.crowded) {
        assert_int_equal(causes(), 0);
        return "crowded";
    }
    return causes() == ALARM_BY_DISK ? "outgrown" : "roomy";
}

static void start_on_a_large_disk(bool log_apart)
{
    node_make(&scripted_leader_ops, 3);
    node.options.space = (struct space_options) {.log_bytes = log_apart ? 200000000 : 4200000};
    start();
}

TEST(test_replica_space_disk_is_crowded_only_if_others_took_what_the_node_once_had)
{
    for (uint32_t apart = 0; apart < 2; apart++) {
        start_on_a_large_disk(apart);
        assert_string_equal(verdict_on((struct disk_use) {0, 30}, apart), "roomy");
        assert_string_equal(verdict_on((struct disk_use) {27, 3}, apart), "outgrown");
        assert_string_equal(verdict_on((struct disk_use) {29, 1}, apart), "outgrown");
        assert_string_equal(verdict_on((struct disk_use) {5, 25}, apart), "roomy");
        assert_string_equal(verdict_on((struct disk_use) {5, 3}, apart), "crowded");
        assert_string_equal(verdict_on((struct disk_use) {25, 3}, apart), "outgrown");
    }
}

TEST(test_replica_space_short_start_is_outgrown_only_with_an_alarm_and_half_the_reserve)
{
    const struct {
        bool alarm;
        double free;
        const char *verdict;
    } rows[] = {{true, 2.3, "outgrown"}, {true, 2, "crowded"}, {false, 4, "crowded"}};
    for (uint32_t apart = 0; apart < 2; apart++) {
        for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
            start_on_a_large_disk(apart);
            if (rows[i].alarm) {
                raise_for(NODE_SELF);
                pass_ms(100);
            }
            restart();
            assert_string_equal(verdict_on((struct disk_use) {27, rows[i].free}, apart),
                                rows[i].verdict);
        }
    }
}

TEST(test_replica_space_node_that_began_crowded_learns_its_space_only_with_its_reserve)
{
    for (uint32_t apart = 0; apart < 2; apart++) {
        start_on_a_large_disk(apart);
        assert_string_equal(verdict_on((struct disk_use) {5, 4}, apart), "crowded");
        hear_for_a_while((enum peer_kind[]) {ROOMY, GONE});
        assert_int_equal(causes(), ALARM_BY_DISK);
        assert_string_equal(verdict_on((struct disk_use) {5, 4}, apart), "crowded");
        assert_string_equal(verdict_on((struct disk_use) {5, 25}, apart), "roomy");
        assert_string_equal(verdict_on((struct disk_use) {27, 3}, apart), "outgrown");
    }
}

TEST(test_replica_space_alarm_counts_even_if_it_is_dropped_before_the_first_measurement)
{
    start_on_a_large_disk(false);
    raise_for(NODE_SELF);
    pass_ms(100);
    restart();
    choose_causes(NODE_SELF, 0);
    assert_int_equal(causes(), 0);
    assert_string_equal(verdict_on((struct disk_use) {27, 4}, false), "outgrown");
}

TEST(test_replica_space_alarm_counts_even_if_it_is_replayed_after_the_first_measurement)
{
    for (uint32_t apart = 0; apart < 2; apart++) {
        start_on_a_large_disk(apart);
        assert_string_equal(verdict_on((struct disk_use) {27, 4}, apart), "crowded");
        raise_for(NODE_SELF);
        assert_string_equal(verdict_on((struct disk_use) {27, 4}, apart), "outgrown");
    }
}

static bool engine_gets_an_entry(uint8_t type)
{
    const uint32_t before = node.engine.stepped_count;
    struct entry entry = {.index = 1, .epoch = 1, .value = value_new_noop()};
    const struct message m = {.from = 2, .type = type, .entries = &entry, .entries_count = 1};
    assert_ok(node_hear_in((struct envelope) {.from_incarnation = 1}, &m));
    value_unref(entry.value);
    return node.engine.stepped_count > before;
}

/* A node that applies nothing trims nothing, so its log would soon raise the alarm for all. */
TEST(test_replica_space_node_that_hangs_takes_entries_only_with_room_or_if_it_is_needed)
{
    enum { MB = 1000000 };
    const struct disk_measure roomy = {.free = MB / 2, .state = MB, .log = MB / 10};
    const struct disk_measure tight = {.free = MB / 10, .log = MB};
    const struct {
        struct disk_measure disk;
        enum peer_kind peers[2];
        bool hangs;
        bool takes;
    } rows[] = {
        {tight, {ROOMY, ROOMY}, false, true},
        {roomy, {ROOMY, ROOMY}, true, true},
        {tight, {ROOMY, ROOMY}, true, false},
        /* A log beyond its usual size can take as much space again when it is applied. */
        {{.free = 115000, .state = 450000, .log = LOG_BYTES}, {ROOMY, ROOMY}, true, true},
        {{.free = MB + MB / 2, .log = MB}, {ROOMY, ROOMY}, true, true},
        {{.free = MB, .log = MB}, {ROOMY, ROOMY}, true, false},
        {tight, {ROOMY, GONE}, true, true},
        {tight, {ROOMY, SHORT}, true, true},
        {tight, {ROOMY, HANGING}, true, true},
        {{.free = MB / 10, .state = MB}, {ROOMY, ROOMY}, true, true}, /* The log is in memory. */
        {tight, {ROOMY, ROOMY}, true, false},
        {tight, {ROOMY, ROOMY}, false, true},
    };
    node.options.space = (struct space_options) {.log_bytes = LOG_BYTES};
    start();
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct disk_measure disk = rows[i].disk;
        disk.flushed = replica_flushed_bytes(node.replica);
        replica_disk_measured(node.replica, &disk);
        const uint64_t stalled_us = rows[i].hangs ? 100 * node.options.consensus.disk_stuck_us : 0;
        replica_reads_measured(node.replica, (struct read_progress) {.stalled_us = stalled_us});
        hear_for_a_while(rows[i].peers);
        assert_int_equal(node_status().disk.refusing, rows[i].hangs);
        if (engine_gets_an_entry(MSG_PAXOS_ACCEPT) != rows[i].takes) {
            fail_msg("row %zu has the wrong result", i);
        }
        assert_true(engine_gets_an_entry(MSG_PAXOS_PROMISE));
    }
}

TEST(test_replica_space_garbage_is_removed_when_the_disk_needs_it)
{
    node.options.space = (struct space_options){.log_bytes = LOG_BYTES, .copy_bytes = 100000000};
    start();
    write_now(API_PUT("a", "1"));
    write_now(API_COMPACT(2));
    measure(1000000000, 0, 10000000);
    assert_false(node_status().defragmenting);
    measure(1000000, 0, 10000000);
    assert_true(node_status().defragmenting);
}

TEST(test_replica_space_alarm_of_a_member_that_is_gone_is_dropped)
{
    start();
    raise_for(9);
    assert_int_equal(causes(), 0);
    raise_for(2);
    raise_for(3);
    pass_ms(23000);
    assert_int_equal(node_status().alarms_count, 2);
    assert_int_equal(offer_put("a", 0), ERR_NO_SPACE_QUOTA);
    pass_ms(30000);
    assert_int_equal(node_status().alarms_count, 1);
    assert_int_equal(node_status().alarms[0].member, 2);
}

TEST(test_replica_compact_by_time_adds_up_short_lives)
{
    node_make(&scripted_leaderless_ops, 3);
    node.options.compaction.keep_us = 5000000;
    start();
    write_now(API_PUT("a", "1"));
    for (uint32_t ms = 0; ms < 7000; ms += 700) {
        assert_true(ms > 5000 || node_status().compact_revision < 0);
        pass_ms(600);
        restart();
    }
    pass_ms(2000);
    assert_int_equal(node_status().compact_revision, 2);
    uint64_t applied = node_status().applied;
    pass_ms(3000);
    assert_int_equal(node_status().applied, applied);
}

TEST(test_replica_compact_by_time_counts_a_tick_of_two_nodes_once)
{
    node.options.compaction.keep_us = 5000000;
    start();
    write_now(API_PUT("a", "1"));
    pass_ms(1000);
    for (uint32_t i = 0; i < 2; i++) {
        write_now(API_NEW(Tick, tick, .number = 3, .passed_ms = 2500));
    }
    pass_ms(200);
    assert_int_equal(node_status().compact_revision, -1);
    pass_ms(2500);
    assert_int_equal(node_status().compact_revision, 2);
}

TEST(test_replica_compact_by_revisions_pauses_but_not_after_a_start)
{
    node.options.compaction.keep_revisions = 2;
    start();
    for (int64_t revision = 2; revision <= 6; revision++) {
        write_now(API_PUT("a", "1"));
        pass_ms(1000);
    }
    assert_int_equal(node_status().compact_revision, 2);
    restart();
    pass_ms(200);
    assert_int_equal(node_status().compact_revision, 4);
}
