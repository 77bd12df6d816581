/*
 * test_paxos_pace.c - when a proposer of Basic Paxos forwards its commands, and when it does not.
 */
#include "base/mem.h"
#include "consensus/facade/consensus_internal.h"
#include "consensus/paxos/paxos_pace.h"
#include "tests/support/test.h"

enum { ELECTION_US = 500000, BEAT_US = 100000, VALUE_BYTES = 4096 };

static const struct pace_cost FAST = {2000, VALUE_BYTES};
static const struct pace_cost SLOW = {BEAT_US, VALUE_BYTES};
static const struct pace_cost NONE = {0, 0};

static struct output out;
static struct engine e;
static struct pace pace;
static struct basic_heartbeat peer; /* the heartbeat of node 2 */

static void start(struct pace_cost of_peer)
{
    e = (struct engine) {.now_us = 10000000, .out = &out};
    list_init(&out.outstanding);
    e.options.members = (struct membership) {3, {1, 2, 3}};
    e.options.election_us = ELECTION_US;
    e.options.heartbeat_us = BEAT_US;
    e.options.quorum_connected = true;
    pace = (struct pace) {0};
    peer = (struct basic_heartbeat) {.report.seen = UINT64_MAX,
                                     .pace = PACE_PROPOSES,
                                     .accept_us = of_peer.us,
                                     .accept_bytes = of_peer.bytes};
}

static void beat(struct pace_cost open)
{
    e.now_us += BEAT_US;
    e.heard_us[1] = e.now_us;
    pace_on_heartbeat(&pace, &e, 2, peer);
    pace_heartbeat(&pace, &e, open, true, &(struct basic_heartbeat) {0});
}

/* Finishes one such accept after each heartbeat, for two seconds at most. Returns the proxy. */
static uint32_t proxy_after(struct pace_cost cost)
{
    for (uint32_t i = 0; i < 20 && pace.proxy == 0; i++) {
        beat(NONE);
        pace_accepted(&pace, &e, cost);
    }
    return pace.proxy;
}

/* Runs a prepare that a quorum answers after `cost.us`. */
static void prepare(struct pace_cost cost)
{
    pace_prepared(&pace, &e, (struct log_pos) {1, ballot_make(1, 1)}, cost.bytes);
    e.now_us += cost.us;
    for (uint32_t node = 1; node <= 2; node++) {
        pace_on_answer(&pace, &e, node, (struct log_pos) {1, ballot_make(1, 1)});
    }
}

/* Runs both phases at this cost for 40 seconds at most. Returns the proxy. */
static uint32_t proxy_after_both_phases(struct pace_cost cost)
{
    uint64_t end_us = e.now_us + 40000000;
    while (e.now_us < end_us && pace.proxy == 0) {
        beat(NONE);
        prepare(cost);
        pace_accepted(&pace, &e, cost);
    }
    return pace.proxy;
}

TEST(test_pace_node_leaves_a_proxy_that_has_missed_a_heartbeat)
{
    start(FAST);
    assert_int_equal(proxy_after(SLOW), 2);
    e.now_us += BEAT_US - 1;
    pace_heartbeat(&pace, &e, NONE, true, &(struct basic_heartbeat) {0});
    assert_int_equal(pace.proxy, 2);
    e.now_us += BEAT_US + flow_timeout_us(&e.flows[1]);
    assert_true(e.now_us - e.heard_us[1] < ELECTION_US);
    pace_heartbeat(&pace, &e, NONE, true, &(struct basic_heartbeat) {0});
    assert_int_equal(pace.proxy, 0);
}

TEST(test_pace_slow_node_forwards_for_doubling_pauses)
{
    static const uint64_t timeouts[] = {16, 32, 64, 128, 128};
    start(FAST);
    for (uint32_t i = 0; i < ARRAY_SIZE(timeouts); i++) {
        assert_int_equal(proxy_after(SLOW), 2);
        uint64_t end_us = e.now_us + timeouts[i] * ELECTION_US;
        while (e.now_us < end_us) {
            assert_int_equal(pace.proxy, 2);
            beat(NONE);
        }
        assert_int_equal(pace.proxy, 0);
    }
    assert_int_equal(proxy_after(FAST), 0);
}

TEST(test_pace_equally_slow_or_busier_node_proposes)
{
    start((struct pace_cost) {BEAT_US / 3, VALUE_BYTES});
    assert_int_equal(proxy_after(SLOW), 0);
    start(FAST);
    assert_int_equal(proxy_after((struct pace_cost) {BEAT_US, 50 * FAST.bytes}), 0);
}

/* Under an equal load, a node whose phases take n times as long has n times the bytes in flight. */
TEST(test_pace_far_node_is_not_excused_by_its_bytes_in_flight)
{
    for (uint64_t us = 4000; us <= 400000; us += 2000) {
        start(FAST);
        beat(NONE);
        prepare(FAST);
        prepare((struct pace_cost) {us, VALUE_BYTES}); /* The link has just become long. */
        struct pace_cost far = {us, us / FAST.us * VALUE_BYTES};
        assert_int_equal(proxy_after_both_phases(far), 2);
    }
}

TEST(test_pace_node_that_is_near_or_as_far_as_its_peer_proposes)
{
    start((struct pace_cost) {100, VALUE_BYTES});
    assert_int_equal(proxy_after_both_phases((struct pace_cost) {1900, VALUE_BYTES}), 0);
    for (uint64_t us = 2000; us <= 6000; us += 1000) { /* three zones */
        start((struct pace_cost) {us, VALUE_BYTES});
        const struct pace_cost own = {us * 19 / 10, VALUE_BYTES};
        assert_int_equal(proxy_after_both_phases(own), 0);
    }
    start((struct pace_cost) {80000, VALUE_BYTES});
    assert_int_equal(proxy_after_both_phases((struct pace_cost) {150000, VALUE_BYTES}), 0);
}

TEST(test_pace_prepares_that_wait_behind_large_values_are_no_distance)
{
    start(FAST);
    assert_int_equal(proxy_after_both_phases((struct pace_cost) {BEAT_US, 50 * VALUE_BYTES}), 0);
}

TEST(test_pace_one_quick_prepare_ends_the_distance)
{
    start(FAST);
    beat(NONE);
    prepare(SLOW);
    prepare((struct pace_cost) {FAST.us, 50 * VALUE_BYTES});
    assert_int_equal(proxy_after((struct pace_cost) {BEAT_US, 50 * VALUE_BYTES}), 0);
}

TEST(test_pace_one_hiccup_is_not_slowness)
{
    start(FAST);
    beat(NONE);
    for (uint32_t i = 0; i < 64; i++) {
        pace_accepted(&pace, &e, (struct pace_cost) {3000000, VALUE_BYTES});
    }
    assert_int_equal(proxy_after(FAST), 0);
}

TEST(test_pace_stuck_accept_of_any_size_is_slow)
{
    start(FAST);
    for (uint64_t us = 0; us <= 3000000; us += BEAT_US) {
        beat((struct pace_cost) {us, 8 << 20});
    }
    assert_int_equal(pace.proxy, 2);
}

TEST(test_pace_node_whose_prepares_are_all_too_late_forwards)
{
    start(FAST);
    for (uint64_t slot = 1; slot <= 11; slot++) {
        pace_prepared(&pace, &e, (struct log_pos) {slot, ballot_make(1, 1)}, 0);
        beat(NONE);
        for (uint32_t node = 2; node <= 3; node++) {
            pace_on_answer(&pace, &e, node, (struct log_pos) {.index = slot});
        }
    }
    assert_int_equal(pace.proxy, 2);
}

TEST(test_pace_proxy_that_forwards_or_is_deaf_or_slow_is_left)
{
    for (uint32_t reason = 0; reason < 3; reason++) {
        start(FAST);
        assert_int_equal(proxy_after(SLOW), 2);
        peer.pace = reason == 0 ? PACE_FORWARDS : PACE_PROPOSES;
        peer.report.seen = reason == 1 ? 6 : 7;
        peer.accept_us = reason == 2 ? SLOW.us : FAST.us;
        beat(NONE);
        assert_int_equal(proxy_after(SLOW), 0);
    }
}
