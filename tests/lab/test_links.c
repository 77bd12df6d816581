/*
 * test_links.c - the simulator's links: bandwidth, order and lanes; what a break loses, and who is
 * told; which copies count as waste (N1); and the expectations of scripts about the network.
 */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "lab/check/waste.h"
#include "lab/run/core/availability.h"
#include "lab/run/measure.h"
#include "lab/sim/sim_internal.h"
#include "lab/sim/sim_link.h"
#include "lab/support/entries.h"
#include "tests/support/test.h"

enum { MS = 1000, RATE = 1000000, DELAY_US = 10 * MS }; /* a byte takes a microsecond */

static const struct link_state SLOW = {.rate = RATE};

struct sending {
    enum message_lane lane;
    uint64_t size;
    uint64_t now_us;
    uint64_t delay_us;
};

static void post(struct link *link, struct sending sending)
{
    struct flight *flight = xcalloc(1, sizeof *flight);
    flight->lane = sending.lane;
    flight->size = sending.size;
    flight->delay_us = sending.delay_us;
    link_transmit(link, flight, sending.now_us);
    link_insert_take(link, flight);
}

/* Takes the next flight, which must have this size, and returns when it is due. */
static uint64_t next_due_us(struct link *link, uint64_t size)
{
    uint64_t due_us = link_next_us(link);
    struct flight *flight = link_detach(link);
    assert_int_equal(flight->size, size);
    sim_flight_free(flight);
    return due_us;
}

TEST(test_link_lane_keeps_its_order_whatever_the_delays)
{
    struct link link;
    link_init(&link, &SLOW);
    post(&link, (struct sending) {LANE_BULK, 1000, 0, DELAY_US});
    post(&link, (struct sending) {LANE_BULK, 2000, 0, 1});
    assert_int_equal(link_backlog(&link, LANE_BULK, 0), 3000);
    assert_int_equal(next_due_us(&link, 1000), 1000 + DELAY_US);
    assert_int_equal(next_due_us(&link, 2000), 3001);
    assert_int_equal(link_next_us(&link), UINT64_MAX);
    assert_int_equal(link_backlog(&link, LANE_BULK, 0), 0);
}

TEST(test_link_urgent_message_waits_only_for_the_router_and_delays_the_rest)
{
    struct link link;
    link_init(&link, &SLOW);
    post(&link, (struct sending) {LANE_BULK, 20000, 0, DELAY_US});
    post(&link, (struct sending) {LANE_BULK, 1500000, 0, DELAY_US});
    post(&link, (struct sending) {LANE_URGENT, 100, 5000, DELAY_US});
    assert_int_equal(next_due_us(&link, 20000), 20000 + DELAY_US);
    assert_int_equal(next_due_us(&link, 100), 5000 + 50 * MS + 100 + DELAY_US);
    assert_int_equal(next_due_us(&link, 1500000), 1520100 + DELAY_US);
}

TEST(test_link_break_loses_the_end_of_a_lane)
{
    struct link link;
    link_init(&link, &SLOW);
    post(&link, (struct sending) {LANE_BULK, 1000, 0, 1});
    post(&link, (struct sending) {LANE_BULK, 1001, 0, DELAY_US});
    post(&link, (struct sending) {LANE_BULK, 1002, 0, 1}); /* it is due in time, but behind a gap */
    assert_int_equal(link_break(&link, 5000, 4000), 2);
    assert_int_equal(next_due_us(&link, 1000), 1001);
    post(&link,
         (struct sending) {LANE_BULK, 9000, 4000, 1}); /* it has not left at the next break */
    assert_int_equal(link_break(&link, UINT64_MAX, 5000), 1);
}

TEST(test_link_queue_leaves_at_the_new_rate)
{
    struct link link;
    link_init(&link, &SLOW);
    post(&link, (struct sending) {LANE_BULK, RATE, 0, DELAY_US});
    link_change(&link, &(struct link_state) {.rate = UINT64_C(1000) * RATE}, 7);
    assert_int_equal(next_due_us(&link, RATE), 7 + 1000 + DELAY_US);
}

enum { CARD_NODES = 4 };

/* Node 1 sends over a card of RATE bytes a second. Its link to node 2 has the given rate. */
struct sender {
    struct scenario s;
    struct link links[CARD_NODES + 1];
};

static void sender_init(struct sender *n, uint64_t rate_to_2)
{
    n->s = (struct scenario) {.nodes = CARD_NODES, .card_rate = RATE};
    for (uint32_t to = 1; to <= CARD_NODES; to++) {
        link_init(&n->links[to], &(struct link_state) {.rate = to == 2 ? rate_to_2 : RATE});
    }
}

static void sender_post(struct sender *n, uint32_t to, struct sending sending)
{
    (void) card_divide(&n->s, n->links, &n->links[to], sending.now_us);
    post(&n->links[to], sending);
}

/* Divides the card again whenever a link runs out of data, as the simulator does. */
static void sender_drain(struct sender *n, uint64_t now_us)
{
    while (now_us != UINT64_MAX) {
        now_us = card_divide(&n->s, n->links, NULL, now_us);
    }
}

TEST(test_card_snapshot_halves_the_rate_of_another_link_but_does_not_block_it)
{
    struct sender n;
    sender_init(&n, RATE);
    sender_post(&n, 2, (struct sending) {LANE_BULK, 900000, 0, 0});
    sender_post(&n, 3, (struct sending) {LANE_BULK, 10000, 5000, 0});
    sender_drain(&n, 5000);
    assert_int_equal(next_due_us(&n.links[3], 10000), 5000 + (2 * 10000));
    assert_int_equal(next_due_us(&n.links[2], 900000), 900000 + 10000);
}

TEST(test_card_slow_link_leaves_its_share_to_the_others)
{
    struct sender n;
    sender_init(&n, RATE / 5);
    for (uint32_t to = 2; to <= CARD_NODES; to++) {
        sender_post(&n, to, (struct sending) {LANE_BULK, 40000, 0, 0});
    }
    sender_drain(&n, 0);
    assert_int_equal(next_due_us(&n.links[2], 40000), 200000);
    assert_int_equal(next_due_us(&n.links[3], 40000), 100000);
    assert_int_equal(next_due_us(&n.links[4], 40000), 100000);
}

TEST(test_card_broken_link_gives_up_its_share)
{
    struct sender n;
    sender_init(&n, RATE);
    sender_post(&n, 2, (struct sending) {LANE_BULK, 900000, 0, 0});
    sender_post(&n, 3, (struct sending) {LANE_BULK, 10000, 0, 0});
    assert_int_equal(link_break(&n.links[2], 0, 4000), 1);
    sender_drain(&n, 4000);
    assert_int_equal(next_due_us(&n.links[3], 10000), 4000 + 8000);
}

/* Carries the same large value each time. Returns its size. */
static uint64_t carry(struct waste *w, enum message_type type, struct log_pos pos)
{
    struct message *m = message_new(type, 2);
    struct value *value = value_numbered(1, 50000);
    m->epoch = pos.epoch;
    message_add_entry(m, &(struct entry) {pos.index, pos.epoch, value});
    waste_carry(w, m);
    uint64_t size = m->bytes;
    value_unref(value);
    message_free(m);
    return size;
}

TEST(test_waste_is_a_pull_that_starts_again_without_a_loss)
{
    struct waste w = {0};
    struct message *m = message_new(MSG_PULL_REPLY, 2);
    struct value *value = value_numbered(1, 50000);
    m->hint.index = 1;
    waste_carry(&w, m);
    waste_excuse(&w);
    message_add_entry(m, &(struct entry) {2, 1, value});
    waste_carry(&w, m);
    m->hint.index = 2;
    waste_carry(&w, m);
    assert_int_equal(w.wasted_bytes, 0);
    m->hint.index = 3;
    waste_carry(&w, m);
    assert_int_equal(w.wasted_bytes, m->bytes);
    value_unref(value);
    message_free(m);
    waste_release(&w);
}

TEST(test_waste_is_a_batch_forwarded_again_but_not_a_clients_retry)
{
    struct waste w = {0};
    struct message *m = message_new(MSG_REPLICA_FORWARD, 2);
    struct value *value = value_numbered(1, 50000);
    message_add_entry(m, &(struct entry) {1, 1, value});
    waste_carry(&w, m);
    m->ctx++;
    waste_carry(&w, m);
    assert_int_equal(w.wasted_bytes, 0);
    waste_carry(&w, m);
    assert_int_equal(w.wasted_bytes, m->bytes);
    value_unref(value);
    message_free(m);
    waste_release(&w);
}

TEST(test_waste_is_a_copy_without_an_excuse_or_a_new_proposal)
{
    struct waste w = {0};
    uint64_t size = carry(&w, MSG_PAXOS_ACCEPT, (struct log_pos) {1, 1});
    carry(&w, MSG_PAXOS_ACCEPT, (struct log_pos) {1, 2});
    carry(&w, MSG_PAXOS_ACCEPT, (struct log_pos) {2, 2});
    waste_excuse(&w);
    carry(&w, MSG_PAXOS_ACCEPT, (struct log_pos) {2, 2});
    assert_int_equal(w.first_bytes, size);
    assert_int_equal(w.repeated_bytes, 3 * size);
    assert_int_equal(w.wasted_bytes, 0);
    carry(&w, MSG_PAXOS_ACCEPT, (struct log_pos) {2, 2});
    assert_int_equal(w.wasted_bytes, size);
    carry(&w, MSG_PAXOS_LEARN_REPLY, (struct log_pos) {2, 3});
    assert_int_equal(w.wasted_bytes, 2 * size);
    carry(&w, MSG_PULL_REPLY, (struct log_pos) {3, 3}); /* a log may hold a batch twice */
    assert_int_equal(w.wasted_bytes, 2 * size);
    waste_release(&w);
}

TEST(test_waste_bound_allows_one_copy_of_everything_but_no_storm)
{
    assert_false(waste_exceeds_bound(512 << 10, 64 << 10));
    assert_false(waste_exceeds_bound(8 << 20, 8 << 20));
    assert_true(waste_exceeds_bound(16 << 20, 8 << 20));
}

static void parse_raft(const char *lines, struct scenario *ret_scenario)
{
    char text[512];
    (void) snprintf(text, sizeof text, "scenario 2\nengine raft\nlength 3s\n%s\n", lines);
    assert_int_equal(scenario_parse(bytes_str(text), ret_scenario, NULL), OK);
    assert_int_equal(scenario_check(ret_scenario, NULL), OK);
}

static void run_raft(const char *lines, struct run_result *ret_result)
{
    struct scenario s;
    parse_raft(lines, &s);
    sim_execute(&s, NULL, ret_result);
    scenario_release(&s);
}

TEST(test_links_reorder_and_report_losses_as_the_script_says)
{
    static const struct {
        const char *lines;
        bool reorders;
        bool reports; /* more than the first connections do */
    } cases[] = {
        {"network delay 1ms..40ms", false, false},
        {"network delay 1ms..40ms reorder on", true, false},
        {"network delay 1ms..40ms loss 1%", true, false},
        {"network delay 1ms..40ms loss 1% reorder off", false, false},
        {"at 1s link 1<->2 delay 1ms..90ms", true, false},
        {"at 1s link 1<->2 delay 1ms..90ms reorder off", false, false},
        {"network delay 1ms..40ms\nat 1s link 1<->2 rate 1MiB", false, false},
        {"at 1s cut 1->2 for 500ms", false, true},
        {"at 1s crash 2 for 500ms", false, true},
        {"option peer-queue 200\nat 1s pause 2 for 1s", false, true},
        {"network delay 1ms..40ms reorder on\nat 1s cut 1->2 for 500ms", true, false},
    };
    struct run_result calm;
    run_raft("", &calm);
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct run_result r;
        run_raft(cases[i].lines, &r);
        if (r.red || (r.counts[COUNT_REORDERED] > 0) != cases[i].reorders ||
            (r.counts[COUNT_LOSS_REPORTS] > calm.counts[COUNT_LOSS_REPORTS]) != cases[i].reports) {
            fail_msg("%s: %s", cases[i].lines, r.red ? r.text : "other counts than expected");
        }
    }
}

/* Returns the puts that 3 s of large values complete, after these lines. */
static uint64_t large_puts(const char *lines)
{
    char text[256];
    struct run_result r;
    (void) snprintf(text, sizeof text,
                    "clients 16 keys 100 think 0 value 16KiB sticky leader\nmix put 1\n%s", lines);
    run_raft(text, &r);
    assert_false(r.red);
    return r.length_counts[COUNT_WRITES_OK];
}

TEST(test_links_card_limits_what_a_leader_sends_to_all_followers)
{
    enum { ALLOWED = 3 * 256 }; /* The card sends 256 values a second. */
    assert_in_range(large_puts("network rate 4MiB"), ALLOWED * 3 / 4, ALLOWED);
    assert_in_range(large_puts("network card 4MiB"), ALLOWED * 3 / 8, ALLOWED / 2);
    assert_in_range(large_puts("network card 4MiB reorder on"), ALLOWED * 3 / 8, ALLOWED / 2);
    assert_in_range(large_puts("network card 4MiB\nat 500ms crash follower"), ALLOWED * 3 / 4,
                    ALLOWED);
}

TEST(test_links_card_takes_back_the_share_of_a_link_that_sends_only_heartbeats)
{
    enum { ALLOWED = 3 * 16 }; /* The card sends 16 values a second. */
    struct run_result r;
    run_raft("clients 1 keys 100 think 0 value 64KiB sticky leader\nmix put 1\n"
             "network card 1MiB\nat 100ms pause follower for 5s",
             &r);
    assert_false(r.red);
    assert_in_range(r.length_counts[COUNT_WRITES_OK], ALLOWED * 3 / 4, ALLOWED);
}

TEST(test_links_lost_packet_delays_a_tcp_stream_and_no_engine_sends_it_again)
{
    struct run_result r;
    run_raft("clients 8 think 10ms\nnetwork loss 1% reorder off", &r);
    assert_string_equal(r.text, "");
    assert_true(r.counts[COUNT_DROPPED] > 10);
    assert_int_equal(r.marks[MARK_RAFT_APPEND_REFUSED], 0);
}

TEST(test_links_blackhole_ends_with_a_redial_or_with_the_fault)
{
    static const char *const engines[] = {"paxos", "multipaxos", "raft"};
    static const struct {
        const char *lines;
        bool redials;
    } cases[] = {
        {"at 4s link all<->all blackhole on\nexpect available within 13s", true},
        {"at 4s link all->2 blackhole on\nexpect available within 13s", true},
        {"at 4s link all<->all blackhole on for 3s\nexpect available within 6s", false},
        {"at 4s pause 2 for 15s", false},
    };
    for (size_t e = 0; e < ARRAY_SIZE(engines); e++) {
        for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
            char text[256];
            struct scenario s;
            struct run_result r;
            (void) snprintf(text, sizeof text,
                            "scenario 3\nengine %s\nlength 25s\n"
                            "clients 6 think 100ms probes on\n%s\n",
                            engines[e], cases[i].lines);
            assert_int_equal(scenario_parse(bytes_str(text), &s, NULL), OK);
            sim_execute(&s, NULL, &r);
            scenario_release(&s);
            if (r.red || (r.marks[MARK_MEMBER_REDIAL] > 0) != cases[i].redials) {
                fail_msg("%s: %s", text, r.red ? r.text : "other redials than expected");
            }
        }
    }
}

TEST(test_links_blackhole_hides_a_crash)
{
    struct run_result r;
    run_raft("at 1s crash leader", &r);
    assert_true(r.marks[MARK_FAILOVER] > 0);
    run_raft("at 990ms link all<->all blackhole on\nat 1s crash leader", &r);
    assert_int_equal(r.marks[MARK_FAILOVER], 0);
}

TEST(test_links_expectations_fail_only_if_they_are_missed)
{
    static const struct {
        const char *met;
        const char *missed;
    } cases[] = {
        {"expect writes 10", "expect writes 1000"},
        {"expect leaders 1", "expect leaders 1\nat 1s crash leader"},
        {"expect settled within 1s", "expect settled within 1ms\nat 1s crash 3"},
        {"clients 4 value 64KiB\nexpect overhead 20%", "expect overhead 20%"},
        {"clients 1 holders 2\nexpect renewals within 1s",
         "clients 1 holders 2\nexpect renewals within 100us"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct run_result r;
        run_raft(cases[i].met, &r);
        assert_string_equal(r.text, "");
        run_raft(cases[i].missed, &r);
        assert_non_null(strstr(r.text, "missed `expect"));
    }
}

TEST(test_links_race_of_the_first_leaders_counts_as_one_leader)
{
    struct scenario s;
    struct run_result r;
    parse_raft("nodes 5\nclients 1 think 100ms\nexpect leaders 1", &s);
    s.engine = engine_by_id(ENGINE_MULTIPAXOS);
    s.seed = 0;
    do {
        s.seed++;
        assert_true(s.seed < 200);
        sim_execute(&s, NULL, &r);
        assert_string_equal(r.text, "");
    } while (r.counts[COUNT_LEADERS] == 1);
    scenario_release(&s);
}

/* The clients only read, so the election causes the one sync that hangs. */
static void run_hung_sync(uint32_t at_ms, struct run_result *ret_result)
{
    char lines[256];
    (void) snprintf(lines, sizeof lines,
                    "clients 9 timeout 20s\nmix get 1\nexpect answers from 200ms\n"
                    "at %ums disk 1 slow 6s\nat %ums transfer follower",
                    at_ms, at_ms + 10);
    run_raft(lines, ret_result);
}

TEST(test_links_hung_sync_may_cost_an_answer_only_after_the_faults)
{
    struct run_result r;
    run_hung_sync(2500, &r);
    assert_string_equal(r.text, "");
    assert_true(r.counts[COUNT_RETRIES] > 0);
    run_hung_sync(300, &r);
    assert_non_null(strstr(r.text, "ERR_DISK_HANGS"));
}

/* Returns a bit for each node whose refusal would be excused at this time. */
static uint32_t in_last_sync(struct sim *sim, uint64_t at_ms)
{
    uint32_t nodes = 0;
    sim_run_until(sim, at_ms * MS);
    for (uint32_t node = 1; node <= sim->scenario->nodes; node++) {
        nodes |= availability_in_last_sync(sim->run->availability, node) ? 1U << node : 0;
    }
    return nodes;
}

TEST(test_links_excuse_of_a_slow_disk_ends_one_sync_and_one_timeout_after_the_faults)
{
    struct scenario s;
    struct run_result r;
    parse_raft(
        "clients 9 timeout 20s\nmix put 1\nat 2500ms disk 1 slow 1s\nat 2500ms disk 2 slow 6s", &s);
    struct sim *sim = sim_new(&s, NULL, &r);
    assert_int_equal(in_last_sync(sim, 2900), 0);
    assert_int_equal(in_last_sync(sim, 3100), 1U << 1 | 1U << 2);
    assert_int_equal(in_last_sync(sim, 4400), 1U << 1 | 1U << 2);
    assert_int_equal(in_last_sync(sim, 4600), 1U << 2);
    sim_free(sim);
    scenario_release(&s);
}

TEST(test_links_leaderless_renewals_bind_only_basic_paxos)
{
    for (uint32_t i = 0; engine_at(i) != NULL; i++) {
        struct scenario s;
        struct run_result r;
        parse_raft("clients 1 holders 2\nexpect renewals within 1s\n"
                   "expect leaderless-renewals within 100us",
                   &s);
        s.engine = engine_at(i);
        sim_execute(&s, NULL, &r);
        assert_int_equal(strstr(r.text, "within 100us") != NULL, !engine_has_leader(s.engine));
        scenario_release(&s);
    }
}

/* All nodes propose large values at once, so Basic Paxos loses some duels. */
#define DUELS "network delay 100us rate 3000000\nclients 12 value 16KiB think 0\nmix put 1\n"

TEST(test_links_duel_overhead_takes_only_the_duels_out_of_overhead)
{
    static const char *const cases[][3] = {
        {"paxos", DUELS "expect overhead 10%", "`expect overhead 10%`"},
        {"paxos", DUELS "expect overhead 10%\nexpect duel-overhead 100%", NULL},
        {"paxos", DUELS "expect overhead 10%\nexpect duel-overhead 1%", "duel-overhead 1%`"},
        {"paxos", "expect overhead 20%\nexpect duel-overhead 100%", "`expect overhead 20%`"},
        {"raft", DUELS "at 1s crash leader for 1s\nexpect duel-overhead 1%", NULL},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct scenario s;
        struct run_result r;
        const char *missed = cases[i][2];
        parse_raft(cases[i][1], &s);
        s.engine = engine_by_name(cases[i][0]);
        sim_execute(&s, NULL, &r);
        if (r.red != (missed != NULL) || (r.red && strstr(r.text, missed) == NULL)) {
            fail_msg("case %zu: %s", i, r.text);
        }
        scenario_release(&s);
    }
}

static double raft_round_trips_per_commit(const char *lines)
{
    struct scenario s;
    struct record record;
    struct measured measured;
    parse_raft(lines, &s);
    record_init(&record, &s, false);
    const struct run_hooks hooks = record_hooks(&record);
    sim_execute(&s, &hooks, &record.result);
    assert_false(record.result.red);
    measure_record(&record, &measured);
    record_release(&record);
    scenario_release(&s);
    return measured.values[MEASURE_ROUNDS];
}

/* Where appends overtake each other, followers refuse them and the leader has to send them again.
 */
TEST(test_links_raft_commits_in_one_round_trip_unless_they_reorder)
{
    double in_order = raft_round_trips_per_commit("clients 64 rate 1000");
    assert_true(in_order > 0.995 && in_order < 1.005);
    assert_true(raft_round_trips_per_commit("clients 64 rate 1000\nnetwork reorder on") > 1.05);
}
