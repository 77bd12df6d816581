/*
 * test_leader_review.c - in simulated clusters with default settings: which leaders are replaced
 * and how soon, which ones stay, and when nodes say that their writes are stuck.
 */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "kv/replica/replica_link.h"
#include "lab/sim/sim_internal.h"
#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"

#define MS UINT64_C(1000)
#define CLIENTS "clients 30 keys 1000 rate 30 value 4KiB timeout 3s\n"
#define FROM_LEADER(quality)                                                                       \
    "at 4s link leader->follower1 " quality "\nat 4s link leader->follower2 " quality "\n"
#define TO_LEADER(quality)                                                                         \
    "at 4s link follower1->leader " quality "\nat 4s link follower2->leader " quality "\n"
#define EVERYWHERE(quality)                                                                        \
    "at 4s link 1<->2 " quality "\nat 4s link 1<->3 " quality "\nat 4s link 2<->3 " quality "\n"

enum { FAULT_MS = 4000, LEADERS_MAX = 64 };

static const char *const ENGINES[] = {"raft", "multipaxos"};

/* What happens between the fault and the end of the script. */
struct outcome {
    uint32_t changes;
    uint64_t changed_ms[LEADERS_MAX]; /* counted from the fault */
    uint32_t leader;                  /* the last one */
    uint32_t ever_stuck;              /* a bit for each node that has reported stuck writes */
    uint32_t stuck;                   /* a bit for each node that does so at the end */
    uint32_t ever_reconnected;        /* a bit for each node that has blamed a past outage */
    uint32_t reconnected;             /* a bit for each node that does so at the end */
};

static void on_event(void *ctx, const struct trace_event *event)
{
    struct outcome *o = ctx;
    if (event->kind == TRACE_BECAME_LEADER && event->time_us > FAULT_MS * MS) {
        o->changed_ms[o->changes++ % LEADERS_MAX] = event->time_us / MS - FAULT_MS;
        o->leader = event->node;
    }
}

static void observe(const struct sim *sim, struct outcome *o)
{
    o->stuck = o->reconnected = 0;
    for (uint32_t i = 1; i <= sim->scenario->nodes; i++) {
        struct replica_status status;
        if (sim->nodes[i].replica != NULL) {
            replica_status(sim->nodes[i].replica, &status);
            o->stuck |= status.stuck_us != 0 ? 1U << i : 0;
            o->reconnected |= status.reconnected ? 1U << i : 0;
        }
    }
    o->ever_stuck |= o->stuck;
    o->ever_reconnected |= o->reconnected;
}

static struct outcome simulate(const char *engine, uint32_t seconds, const char *lines)
{
    char text[1024];
    struct scenario s;
    struct run_result result;
    struct outcome o = {0};
    const struct run_hooks hooks = {.trace = {.emit = on_event, .ctx = &o}};
    (void) snprintf(text, sizeof text, "scenario 2\nengine %s\nlength %us\nmix put 1\n%s", engine,
                    seconds, lines);
    assert_ok(scenario_parse(bytes_str(text), &s, NULL));
    assert_ok(scenario_check(&s, NULL));
    struct sim *sim = sim_new(&s, &hooks, &result);
    for (uint64_t at_us = 100 * MS; at_us < s.length_us; at_us += 100 * MS) {
        sim_run_until(sim, at_us);
        observe(sim, &o);
    }
    sim_free(sim);
    scenario_release(&s);
    assert_string_equal(result.text, "");
    return o;
}

TEST(test_leader_review_sick_leader_is_replaced_once_and_in_time)
{
    static const struct {
        const char *lines;
        uint64_t within_ms;
    } cases[] = {
        {CLIENTS FROM_LEADER("mtu 1500"), 3000},
        {CLIENTS FROM_LEADER("mtu 1500") "option replace-slow-leader off", 3000},
        {CLIENTS FROM_LEADER("mtu 1500") "priorities 1 0 0", 3000},
        {CLIENTS TO_LEADER("mtu 1500") "option replace-slow-leader off", 3000},
        {CLIENTS FROM_LEADER("delay 200ms"), 10000},
        {CLIENTS FROM_LEADER("delay 200ms") "priorities 1 0 0", 10000},
        {CLIENTS TO_LEADER("delay 100ms"), 10000},
        {CLIENTS FROM_LEADER("rate 80000"), 10000},
        {CLIENTS FROM_LEADER("rate 80000") "priorities 1 0 0", 10000},
        {CLIENTS TO_LEADER("rate 30000"), 10000},
        {CLIENTS FROM_LEADER("loss 30%"), 15000},
        {CLIENTS TO_LEADER("loss 30%"), 15000},
    };
    for (size_t i = 0; i < 2 * ARRAY_SIZE(cases); i++) {
        const struct outcome o = simulate(ENGINES[i % 2], 35, cases[i / 2].lines);
        if (o.changes != 1 || o.changed_ms[0] > cases[i / 2].within_ms) {
            fail_msg("%s: %u changes, the first after %u ms:\n%s", ENGINES[i % 2], o.changes,
                     (uint32_t) o.changed_ms[0], cases[i / 2].lines);
        }
    }
}

TEST(test_leader_review_leader_stays_and_is_healthy_if_nobody_can_do_better)
{
    static const char *const cases[] = {
        CLIENTS EVERYWHERE("rate 100000"),
        CLIENTS EVERYWHERE("delay 100ms"),
        CLIENTS EVERYWHERE("loss 5%"),
        CLIENTS "at 4s disk all slow 800ms",
        CLIENTS "at 4s slow all turn 8ms for 25s",
        CLIENTS "at 4s link leader<->follower delay 200ms",
        CLIENTS FROM_LEADER("delay 200ms") "option replace-slow-leader off",
        CLIENTS "priorities 1 0 0\nat 0 link 1<->2 delay 60ms\nat 0 link 1<->3 delay 60ms",
        CLIENTS "option quota 64KiB",
        CLIENTS FROM_LEADER("delay 100ms") "at 4s slow leader turn 3ms for 26s",
        "clients 1 keys 1 think 1s value 1MiB timeout 20s\n" EVERYWHERE("rate 200000"),
    };
    for (size_t i = 0; i < 2 * ARRAY_SIZE(cases); i++) {
        const struct outcome o = simulate(ENGINES[i % 2], 30, cases[i / 2]);
        if (o.changes != 0 || o.ever_stuck != 0) {
            fail_msg("%s: %u changes, stuck nodes %x:\n%s", ENGINES[i % 2], o.changes, o.ever_stuck,
                     cases[i / 2]);
        }
    }
}

/* Sooner or later, a ping leaves just before a value, and returns long before it has arrived. */
TEST(test_leader_review_leader_stays_while_large_values_cross_equally_thin_links)
{
    static const char lines[] = "network delay 5ms rate 20000\n"
                                "clients 1 keys 1 think 1s value 1MiB timeout 400s sticky on";
    for (size_t i = 0; i < ARRAY_SIZE(ENGINES); i++) {
        assert_int_equal(simulate(ENGINES[i], 420, lines).changes, 0);
    }
}

TEST(test_leader_review_preferred_node_returns_once_it_is_well)
{
    for (size_t i = 0; i < ARRAY_SIZE(ENGINES); i++) {
        const struct outcome o =
            simulate(ENGINES[i], 50,
                     CLIENTS "priorities 1 0 0\n" FROM_LEADER("delay 200ms for 25s"));
        assert_int_equal(o.changes, 2);
        assert_true(o.changed_ms[1] > 25000);
        assert_int_equal(o.leader, 1);
    }
}

/* Of the links of nodes 1 and 2, only those to node 3 stay good. */
#define LINK(when, ends, quality) when " link " ends " " quality "\n"
#define ONLY_NODE_3_IS_NEAR(when, quality)                                                         \
    "nodes 5\n" LINK(when, "1<->2", quality) LINK(when, "1<->4", quality)                          \
        LINK(when, "1<->5", quality) LINK(when, "2<->4", quality) LINK(when, "2<->5", quality)
#define FEW_CLIENTS "clients 5 rate 10 timeout 3s\n"

TEST(test_leader_review_preferred_node_waits_while_its_quorum_is_slow)
{
    static const char lines[] =
        FEW_CLIENTS "priorities 2 2 1 0 0\n" ONLY_NODE_3_IS_NEAR("at 4s", "delay 100ms for 50s");
    for (size_t i = 0; i < ARRAY_SIZE(ENGINES); i++) {
        const struct outcome o = simulate(ENGINES[i], 70, lines);
        assert_in_range(o.changes, 2, 3); /* node 3 may get the lead through node 4 or 5 */
        assert_true(o.changed_ms[o.changes - 2] < 10000);
        assert_in_range(o.changed_ms[o.changes - 1], 50000, 55000);
        assert_in_range(o.leader, 1, 2);
    }
}

TEST(test_leader_review_preferred_node_returns_if_its_slow_quorum_is_no_reason_to_give_way)
{
    static const char *const cases[] = {
        "priorities 2 0 1 0 0\n" ONLY_NODE_3_IS_NEAR("at 0", "delay 100ms"),
        "priorities 2 0 1 0 0\n"
        "option replace-slow-leader off\n" ONLY_NODE_3_IS_NEAR("at 4s", "delay 100ms"),
        "priorities 1 0 0\n" EVERYWHERE("delay 100ms"),
    };
    for (size_t i = 0; i < 2 * ARRAY_SIZE(cases); i++) {
        char lines[512];
        (void) snprintf(lines, sizeof lines, FEW_CLIENTS "%sat 10s pause 1 for 5s", cases[i / 2]);
        const struct outcome o = simulate(ENGINES[i % 2], 40, lines);
        assert_true(o.changes >= 2);
        assert_int_equal(o.leader, 1);
    }
}

/* Thin links are fast while they are idle, so each preferred node gets the lead on trial. */
TEST(test_leader_review_preferred_nodes_that_fail_in_turn_get_no_longer_stays)
{
    static const char lines[] =
        "clients 8 rate 10 value 16KiB timeout 5s\n"
        "priorities 2 2 1 0 0\n" ONLY_NODE_3_IS_NEAR("at 4s", "rate 150000");
    for (size_t i = 0; i < ARRAY_SIZE(ENGINES); i++) {
        const struct outcome o = simulate(ENGINES[i], 70, lines);
        assert_in_range(o.changes, 3, 12);
        for (uint32_t k = 1; k < o.changes; k++) {
            assert_true(o.changed_ms[k] - o.changed_ms[k - 1] < 12000);
        }
        assert_int_equal(o.leader, 3);
    }
}

#define DELAY_FOLLOWS_THE_LEADER                                                                   \
    FROM_LEADER("delay 100ms") /* and then of each new one: */                                     \
    "when leader changes from 4s times 30 heal\n"                                                  \
    "when leader changes from 4s after 1ms times 30 link leader->follower1 delay 100ms\n"          \
    "when leader changes from 4s after 1ms times 30 link leader->follower2 delay 100ms\n"

TEST(test_leader_review_backs_off_if_the_delay_follows_the_leader)
{
    static const char lines[] = CLIENTS DELAY_FOLLOWS_THE_LEADER;
    for (size_t i = 0; i < ARRAY_SIZE(ENGINES); i++) {
        const struct outcome o = simulate(ENGINES[i], 70, lines);
        assert_int_equal(o.changes, 2);
        assert_true(o.changed_ms[1] - o.changed_ms[0] > 20000);
    }
}

TEST(test_leader_review_backs_off_across_hand_overs_for_priority)
{
    static const char lines[] = FEW_CLIENTS "priorities 2 1 0\n" DELAY_FOLLOWS_THE_LEADER;
    for (size_t i = 0; i < ARRAY_SIZE(ENGINES); i++) {
        const struct outcome o = simulate(ENGINES[i], 300, lines);
        assert_in_range(o.changes, 3, 8);
        assert_true(o.changed_ms[o.changes - 1] < 140000);
    }
}

TEST(test_leader_review_only_electable_log_leads_again)
{
    const struct outcome o = simulate("raft", 20,
                                      CLIENTS "option quorum-connected off\nat 4s crash follower2\n"
                                              "at 4s link leader->follower1 mtu 1500 for 8s");
    assert_true(o.changes > 0);
    assert_true(o.changed_ms[0] > 4000); /* it has abstained */
    assert_int_not_equal(o.ever_stuck, 0);
    assert_int_equal(o.stuck, 0);
}

TEST(test_write_monitor_names_the_nodes_whose_writes_are_stuck)
{
    static const char *const engines[] = {"raft", "multipaxos", "paxos"};
    for (size_t i = 0; i < ARRAY_SIZE(engines); i++) {
        assert_int_equal(simulate(engines[i], 12, CLIENTS EVERYWHERE("mtu 1500")).stuck, 0xe);
        const struct outcome o =
            simulate(engines[i], 15, CLIENTS "at 4s link 3->1 mtu 1500\nat 4s link 3->2 mtu 1500");
        assert_int_equal(o.stuck, 1U << 3);
    }
}

/* The end of an isolation repairs its links, so the script breaks them again. */
TEST(test_write_monitor_blames_an_outage_only_just_after_its_end)
{
    const struct outcome o =
        simulate("paxos", 14,
                 CLIENTS EVERYWHERE("mtu 1500") "at 5s isolate 3 for 4s\n"
                                                "at 9001ms link 1<->3 mtu 1500\n"
                                                "at 9001ms link 2<->3 mtu 1500");
    assert_int_equal(o.ever_reconnected, 1U << 3);
    assert_int_equal(o.reconnected, 0);
    assert_int_equal(o.stuck, 0xe);
}

TEST(test_write_monitor_sees_no_progress_in_batches_whose_clients_have_gone)
{
    const char *const lines = "seed 5\nclients 30 keys 1000 rate 30 value 4KiB timeout 1s\n"
                              "at 4s link 3->1 mtu 1500\nat 4s link 3->2 mtu 1500";
    assert_int_equal(simulate("raft", 25, lines).stuck, 1U << 3);
}

/* Returns whether node 1 was ever stuck while this node got a put every 10 ms. */
static bool put_steadily(struct sim *sim, uint32_t node, struct bytes put, uint64_t until_us)
{
    struct outcome o = {0};
    struct node *n = &sim->nodes[node];
    (void) observer_submit(sim->observer, TAG_PUT, put);
    while (sim->now_us < until_us && !run_over(sim->run)) {
        const struct replica_write_args args = {.call = ++sim->call_number,
                                                .deadline_us = sim_node_local(sim, n) + 1000 * MS,
                                                .tag = TAG_PUT,
                                                .request = put};
        sim_node_enter(sim, n);
        assert_ok(replica_write(n->replica, &args));
        sim_node_leave(sim, n);
        sim_run_until(sim, sim->now_us + 10 * MS);
        observe(sim, &o);
    }
    return (o.ever_stuck & 1U << 1) != 0;
}

TEST(test_write_monitor_forgets_a_lost_write_at_a_leader_without_clients)
{
    static const char text[] = "scenario 2\nengine raft\nlength 90s\npriorities 1 0 0\n"
                               "clients 1 think 100s\nnetwork delay 20ms\n" /* the fault: */
        EVERYWHERE("mtu 1500 for 10s");
    char value[2048] = "";
    memset(value, 'v', sizeof value - 1);
    struct arena arena;
    arena_init(&arena, 4096, SIZE_MAX);
    const struct bytes put = api_bytes(API_PUT("k", value), &arena);
    struct scenario s;
    struct run_result result;
    assert_ok(scenario_parse(bytes_str(text), &s, NULL));
    struct sim *sim = sim_new(&s, NULL, &result);
    sim_run_until(sim, 5000 * MS);
    assert_true(put_steadily(sim, 1, put, 11000 * MS));
    sim_run_until(sim, 80000 * MS);
    assert_int_equal(run_leader(sim->run), 1);
    bool stuck = put_steadily(sim, 2, put, 85000 * MS);
    assert_string_equal(result.text, "");
    assert_false(stuck);
    sim_free(sim);
    scenario_release(&s);
    arena_release(&arena);
}

TEST(test_failover_follows_a_crash_at_once_but_not_a_power_loss)
{
    enum { SEEDS = 10 };
    for (uint32_t i = 0; i < 4; i++) {
        const char *engine = ENGINES[i % 2];
        uint64_t sum_ms = 0;
        for (uint32_t seed = 1; seed <= SEEDS; seed++) {
            char lines[256];
            (void) snprintf(lines, sizeof lines, CLIENTS "nodes %u\nseed %u\nat 4s crash leader",
                            i < 2 ? 3U : 5U, seed);
            const struct outcome o = simulate(engine, 5, lines);
            assert_true(o.changes > 0);
            sum_ms += o.changed_ms[(o.changes - 1) % LEADERS_MAX];
        }
        assert_in_range(sum_ms / SEEDS, 1, 40);
        const char *slow =
            i < 2 ? "at 4s power-loss leader" : "option pre-vote off\nat 4s crash leader";
        assert_true(simulate(engine, 7, slow).changed_ms[0] > 350);
    }
}

TEST(test_failover_wrong_report_of_one_follower_deposes_nobody)
{
    for (size_t i = 0; i < ARRAY_SIZE(ENGINES); i++) {
        struct scenario s;
        struct run_result result;
        struct outcome o = {0};
        const struct run_hooks hooks = {.trace = {.emit = on_event, .ctx = &o}};
        scenario_init(&s, engine_by_name(ENGINES[i]), 1);
        struct sim *sim = sim_new(&s, &hooks, &result);
        sim_run_until(sim, FAULT_MS * MS);
        uint32_t leader = run_leader(sim->run);
        struct node *follower = &sim->nodes[leader % 3 + 1];
        sim_node_enter(sim, follower);
        replica_peer_down(follower->replica, leader);
        sim_node_leave(sim, follower);
        sim_run_until(sim, (FAULT_MS + 2000) * MS);
        sim_free(sim);
        scenario_release(&s);
        assert_int_equal(result.marks[MARK_FAILOVER], 1);
        assert_int_equal(o.changes, 0);
    }
}
