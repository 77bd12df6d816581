/*
 * test_fair_queue.c - the fair queue and its window, in front of a model of a cluster: it works off
 * calls in order at a fixed rate, and each answer then takes a round trip of a random length.
 */
#include "kv/api/share/fair_queue.h"

#include <string.h>

#include "base/rng.h"
#include "tests/support/test.h"

enum { SECOND_US = 1000 * 1000, UNIT_US = 10, STEP_US = 50, CALLS_MAX = 20000, FLOWS_MAX = 64 };

/* It makes its next call as soon as one has ended. */
struct client {
    struct fair_account flow;
    uint64_t done_cost;
    uint64_t done;
    uint64_t sum_us;
};

struct call {
    struct fair_ticket ticket;
    struct list_node node; /* in model.running */
    uint64_t came_us;
    uint64_t ends_us;
};

static struct {
    struct fair_share share;
    struct fair_queue queue;
    struct rng rng;
    struct client clients[FLOWS_MAX];
    struct call calls[CALLS_MAX];
    uint32_t clients_count, calls_count;
    struct list running;
    uint64_t running_count, running_max;
    uint64_t now_us, free_us, round_trip_us;
} m;

static void start(uint64_t seed, uint64_t round_trip_us)
{
    memset(&m, 0, sizeof m);
    fair_share_init(&m.share);
    fair_queue_init(&m.queue, &m.share);
    rng_init(&m.rng, seed);
    list_init(&m.running);
    m.queue.waiting_max = m.queue.waiting_bytes_max = m.running_max = UINT64_MAX;
    m.now_us = SECOND_US;
    m.round_trip_us = round_trip_us;
}

static void end(void)
{
    for (uint32_t i = 0; i < m.calls_count; i++) {
        fair_queue_leave(&m.queue, &m.calls[i].ticket, m.now_us);
    }
    for (uint32_t i = 0; i < m.clients_count; i++) {
        fair_share_leave(&m.share, &m.clients[i].flow); /* it asserts that nothing is held */
    }
    for (size_t i = 0; i < (size_t) FAIR_LANES * FAIR_TIERS; i++) {
        assert_int_equal(m.queue.lanes[i / FAIR_TIERS].loads[i % FAIR_TIERS], 0);
    }
    fair_share_release(&m.share);
}

static void begin(struct call *call)
{
    if (m.running_count >= m.running_max) {
        fair_queue_put_back(&m.queue, &call->ticket);
        return;
    }
    m.free_us = u64_max(m.free_us, m.now_us) + (uint64_t) call->ticket.cost * UNIT_US;
    call->ends_us = m.free_us + m.round_trip_us + rng_u64(&m.rng) % (m.round_trip_us / 8);
    list_push_back(&m.running, &call->node);
    m.running_count++;
}

static void enter(struct call *call)
{
    call->came_us = m.now_us;
    if (fair_queue_enter(&m.queue, &call->ticket, m.now_us)) {
        begin(call);
    }
}

struct client_options {
    uint64_t party;
    uint32_t calls;
    uint32_t cost;
    uint8_t lane; /* 0 means FAIR_WRITE, unless `control` is set */
    bool control;
};

#define CLIENT(...) client_add((struct client_options) {__VA_ARGS__})

static struct client *client_add(struct client_options o)
{
    struct client *c = &m.clients[m.clients_count++];
    fair_share_join(&m.share, &c->flow, o.party);
    for (uint32_t i = 0; i < o.calls; i++) {
        struct call *call = &m.calls[m.calls_count++];
        call->ticket = (struct fair_ticket) {.flow = &c->flow,
                                             .deadline_us = UINT64_MAX,
                                             .cost = o.cost > 0 ? o.cost : 1,
                                             .bytes = o.cost * FAIR_COST_BYTES,
                                             .lane = o.lane > 0 || o.control ? o.lane : FAIR_WRITE};
        enter(call);
    }
    return c;
}

static void pass(uint64_t us)
{
    for (const uint64_t end_us = m.now_us + us; m.now_us < end_us; m.now_us += STEP_US) {
        static struct call *ended[CALLS_MAX];
        size_t count = 0;
        fair_share_tick(&m.share, m.now_us);
        while (!list_empty(&m.running) &&
               list_entry(list_first(&m.running), struct call, node)->ends_us <= m.now_us) {
            struct call *call = list_entry(list_pop_front(&m.running), struct call, node);
            struct client *c = container_of(call->ticket.flow, struct client, flow);
            c->done++;
            c->done_cost += call->ticket.cost;
            c->sum_us += m.now_us - call->came_us;
            m.running_count--;
            fair_queue_leave(&m.queue, &call->ticket, m.now_us);
            ended[count++] = call;
        }
        fair_queue_resume(&m.queue, m.now_us);
        for (struct fair_ticket *t; (t = fair_queue_next(&m.queue, m.now_us)) != NULL;) {
            begin(container_of(t, struct call, ticket));
        }
        for (size_t i = 0; i < count; i++) {
            enter(ended[i]);
        }
    }
}

/* Lets the window settle for this long, and counts for as long again. */
static void measure(uint64_t us)
{
    pass(us);
    for (struct client *c = m.clients; c < m.clients + m.clients_count; c++) {
        c->done = c->done_cost = c->sum_us = 0;
    }
    pass(us);
}

static uint64_t percent_of_capacity(uint64_t cost, uint64_t us)
{
    return 100 * cost * UNIT_US / us;
}

TEST(test_fair_queue_equal_clients_never_wait)
{
    start(1, 1000);
    for (uint32_t i = 0; i < 16; i++) {
        (void) CLIENT(.party = i % 2, .calls = 100);
    }
    measure(SECOND_US / 2);
    assert_int_equal(m.queue.delayed, 0);
    end();
}

TEST(test_fair_queue_a_flood_hardly_slows_a_modest_client_and_still_gets_most_of_the_node)
{
    static const uint64_t round_trips_us[] = {400, 5000, 40000};
    for (uint64_t seed = 0; seed < 6; seed++) {
        const uint64_t round_trip_us = round_trips_us[seed % 3];
        const uint64_t us = u64_max(SECOND_US, 150 * round_trip_us);
        start(seed, round_trip_us);
        const struct client *flood = CLIENT(.party = 1, .calls = 16000);
        const struct client *polite = CLIENT(.party = 1 + seed / 3, .calls = 1);
        measure(us);
        assert_in_range(polite->sum_us / polite->done, round_trip_us, 5 * round_trip_us / 2);
        assert_in_range(percent_of_capacity(flood->done_cost, us), 70, 100);
        end();
    }
}

TEST(test_fair_queue_a_full_replica_is_shared_by_party_then_connection_and_by_size)
{
    for (uint64_t seed = 1; seed <= 5; seed++) {
        start(seed, 1000);
        m.running_max = 20;
        const struct client *many = CLIENT(.party = 1, .calls = 100);
        for (uint32_t i = 0; i < 9; i++) {
            (void) CLIENT(.party = 1, .calls = 30 + (uint32_t) (rng_u64(&m.rng) % 70));
        }
        const struct client *one = CLIENT(.party = 2, .calls = 500);
        const struct client *large = CLIENT(.party = 3, .calls = 100, .cost = 7);
        measure(SECOND_US / 2);
        assert_in_range(1000 * many->done_cost / one->done_cost, 95, 105);
        assert_in_range(100 * large->done_cost / one->done_cost, 95, 105);
        end();
    }
}

TEST(test_fair_queue_calls_larger_than_the_window_leave_most_of_the_time_to_others)
{
    start(1, 500);
    const struct client *flood = CLIENT(.party = 1, .calls = 32, .cost = 500);
    const struct client *polite = CLIENT(.party = 2, .calls = 1);
    measure(UINT64_C(2) * SECOND_US);
    assert_in_range(percent_of_capacity(flood->done_cost, UINT64_C(2) * SECOND_US), 15, 60);
    assert_in_range(polite->sum_us / polite->done, 500, 1500);
    end();
}

TEST(test_fair_queue_a_call_that_takes_very_long_does_not_block_its_lane)
{
    start(1, UINT64_C(100) * SECOND_US);
    (void) CLIENT(.party = 1, .calls = FAIR_CONTROL_WINDOW, .control = true);
    (void) CLIENT(.party = 2, .calls = 1, .control = true);
    assert_int_equal(m.running_count, FAIR_CONTROL_WINDOW);
    pass(FAIR_STALL_US + STEP_US);
    assert_int_equal(m.running_count, FAIR_CONTROL_WINDOW + 1);
    end();
}

TEST(test_fair_queue_excess_is_the_newest_of_the_greediest_and_deadlines_hold)
{
    start(1, 1000);
    m.running_max = 0;
    m.queue.waiting_max = 60;
    const struct client *flood = CLIENT(.party = 1, .calls = 100);
    const struct client *polite = CLIENT(.party = 1, .calls = 10, .lane = FAIR_GET);
    uint32_t newest = 100;
    for (struct fair_ticket *t; (t = fair_queue_excess(&m.queue)) != NULL;) {
        assert_ptr_equal(t, &m.calls[--newest].ticket);
        fair_queue_leave(&m.queue, t, m.now_us);
    }
    assert_int_equal(flood->flow.held[FAIR_WAITING], 50);
    assert_int_equal(polite->flow.held[FAIR_WAITING], 10);

    m.calls[99].ticket.deadline_us = m.now_us + SECOND_US / 10;
    enter(&m.calls[99]);
    pass(SECOND_US / 11);
    assert_null(fair_queue_expired(&m.queue));
    pass(SECOND_US / 50);
    assert_ptr_equal(fair_queue_expired(&m.queue), &m.calls[99].ticket);
    end();
}
