/*
 * test_flow.c - the window, the round time and the probe timer of one sender.
 */
#include "consensus/flow.h"

#include "base/mem.h"
#include "tests/support/test.h"

enum { TIMEOUT_US = 150000, MESSAGES_MAX = 1024, MESSAGE_BYTES = 65536 };

static struct flow flow_new(void)
{
    struct flow f;
    flow_init(&f,
              (struct flow_limits) {.messages_max = MESSAGES_MAX, .timeout_min_us = TIMEOUT_US});
    return f;
}

struct link {
    uint64_t rate; /* bytes a second */
    uint64_t round_trip_us;
};

/* Sends as fast as the window allows for 30 s. In the last 10 s the link must be full, and its
 * queue must hold less than a round trip and twice FLOW_QUEUE_US, beside the last two messages. */
static void saturate(struct link link)
{
    const uint64_t wire_us = MESSAGE_BYTES * UINT64_C(1000000) / link.rate;
    uint64_t answer_us[MESSAGES_MAX] = {0};
    uint64_t now_us = 0;
    uint64_t free_us = 0;
    uint64_t sent = 0;
    uint64_t bytes = 0;
    struct flow f = flow_new();
    for (uint64_t acked = 1; now_us < 30000000; acked++) {
        while (flow_room(&f) > 0) {
            free_us = u64_max(free_us, now_us) + wire_us;
            answer_us[++sent % MESSAGES_MAX] = free_us + link.round_trip_us;
            flow_sent(&f, now_us, (struct flow_message) {sent, MESSAGE_BYTES});
        }
        if (now_us > 20000000) {
            bytes += MESSAGE_BYTES;
            assert_true(free_us - now_us < link.round_trip_us + 2 * (FLOW_QUEUE_US + wire_us));
        }
        now_us = answer_us[acked % MESSAGES_MAX];
        flow_acked(&f, (struct flow_ack) {.position = acked, .now_us = now_us});
    }
    assert_true(bytes >= 9 * link.rate);
    flow_release(&f);
}

TEST(test_flow_fills_each_link_and_keeps_its_queue_short)
{
    static const uint64_t round_trips_us[] = {200, 20000, 200000};
    for (uint64_t rate = 1250000; rate <= 125000000; rate *= 10) {
        for (size_t i = 0; i < ARRAY_SIZE(round_trips_us); i++) {
            saturate((struct link) {.rate = rate, .round_trip_us = round_trips_us[i]});
        }
    }
}

TEST(test_flow_probe_is_due_after_a_timeout_or_a_reported_loss)
{
    struct flow f = flow_new();
    assert_int_equal(flow_deadline(&f), UINT64_MAX);
    flow_sent(&f, 0, (struct flow_message) {1, MESSAGE_BYTES});
    assert_false(flow_probe(&f, TIMEOUT_US - 1));
    assert_true(flow_probe(&f, TIMEOUT_US));
    assert_false(flow_probe(&f, TIMEOUT_US + 1));
    flow_suspect(&f);
    assert_true(flow_probe(&f, TIMEOUT_US + 1));
    assert_int_equal(f.bytes, MESSAGE_BYTES);
    flow_acked(&f, (struct flow_ack) {.position = 1, .now_us = 300000});
    assert_int_equal(flow_deadline(&f), UINT64_MAX);
    assert_int_equal(flow_timeout_us(&f), 600000);
    flow_release(&f);
}

TEST(test_flow_loss_halves_the_window_and_a_copy_is_not_timed)
{
    struct flow f = flow_new();
    flow_sent(&f, 0, (struct flow_message) {1, MESSAGE_BYTES});
    flow_sent(&f, 0, (struct flow_message) {2, MESSAGE_BYTES});
    flow_lost_to(&f, 1);
    assert_int_equal(flow_room(&f), FLOW_WINDOW_FIRST / 2 - MESSAGE_BYTES);
    flow_reset(&f);
    flow_sent(&f, 1000, (struct flow_message) {2, MESSAGE_BYTES});
    flow_acked(&f, (struct flow_ack) {.position = 2, .now_us = 2000});
    assert_int_equal(f.count, 0);
    assert_int_equal(f.round_us, 0);
    flow_release(&f);
}

/* Sends four messages at once, which are answered together. Returns the time of the answer. */
static uint64_t round_of(struct flow *f, uint64_t now_us, uint64_t took_us)
{
    for (uint32_t i = 0; i < 4; i++) {
        flow_sent(f, now_us, (struct flow_message) {f->highest + 1, FLOW_WINDOW_FIRST / 4});
    }
    flow_acked(f, (struct flow_ack) {.position = f->highest, .now_us = now_us + took_us});
    return now_us + took_us;
}

TEST(test_flow_window_of_a_long_link_shrinks_only_if_rounds_stay_slow)
{
    struct flow f = flow_new();
    uint64_t now_us = round_of(&f, 0, 200000);
    uint64_t window = f.window;
    now_us = round_of(&f, now_us, 500000);
    assert_int_equal(f.window, window);
    for (uint32_t round = 0; round < 3; round++) {
        now_us = round_of(&f, now_us, 500000);
    }
    assert_true(f.window < window);
    flow_release(&f);
}

/* After a pause, TCP takes several round trips for a large message although the link is empty. */
TEST(test_flow_slow_start_does_not_raise_the_shortest_round)
{
    struct flow f = flow_new();
    flow_sent(&f, 0, (struct flow_message) {1, 100});
    flow_acked(&f, (struct flow_ack) {.position = 1, .now_us = 300000});
    flow_sent(&f, 1000000, (struct flow_message) {2, FLOW_WINDOW_FIRST / 4});
    flow_acked(&f, (struct flow_ack) {.position = 2, .now_us = 2500000});
    assert_int_equal(f.shortest_us, 300000);
    flow_release(&f);
}

TEST(test_flow_window_of_a_fast_link_stays_within_its_limit)
{
    struct flow f = flow_new();
    f.limits.window_max = 1 << 20;
    flow_sent(&f, 0, (struct flow_message) {1, MESSAGE_BYTES});
    flow_acked(&f, (struct flow_ack) {.position = 1, .now_us = 100});
    assert_int_equal(flow_room(&f), 1 << 20);
    flow_release(&f);
}
