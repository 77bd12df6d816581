/*
 * test_slow_links.c - in simulated clusters with default timers: while bytes arrive, no transfer
 * begins again, and real faults are noticed all the same.
 *
 * run-tests: long
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "lab/sim/sim_internal.h"
#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"

#define SECOND UINT64_C(1000000)
#define THIN "at 9s link 3<->all rate 20000\n"
#define THIN_LEADER "at 9s link 1<->all rate 20000\n"
#define ALL_THIN "at 9s link all<->all rate 20000\n"
#define AWAY "at 3s crash 3 for 7s\n"
#define TRIMS "option trim-keep 1\n"

enum { BYTES = 1536 << 10, RATE = 20000, BEGIN_S = 10, STEP_US = 100000, LONGEST_S = 400 };

static const char *const ENGINES[] = {"raft", "multipaxos", "paxos"};

/* Node 1 leads. A client puts BYTES in all, and another one a few bytes each second. */
struct transfer {
    const char *lines;
    uint32_t node;                    /* where the client puts; 0: at node 1 */
    uint32_t pieces;                  /* how many values share the bytes; 0: one */
    uint32_t until_s;                 /* The run goes on at least until this time. */
    bool early;                       /* The client puts after 5 s, instead of at BEGIN_S. */
    void (*disturb)(struct sim *sim); /* It runs after each STEP_US from BEGIN_S on, or is NULL. */
};

/* What happens from BEGIN_S on. */
struct outcome {
    uint64_t took_s; /* until every node has the bytes */
    uint32_t leaders;
    uint64_t led_us; /* when the last of those leaders was elected */
    struct run_result result;
};

static void on_event(void *ctx, const struct trace_event *event)
{
    struct outcome *o = ctx;
    if (event->kind == TRACE_BECAME_LEADER && event->time_us > BEGIN_S * SECOND) {
        o->leaders++;
        o->led_us = event->time_us - BEGIN_S * SECOND;
    }
}

static void put(struct sim *sim, struct node *n, uint32_t number, size_t size)
{
    char key[16];
    (void) snprintf(key, sizeof key, "large%u", number);
    char *value = xcalloc(1, size + 1);
    memset(value, 'v', size);
    struct arena arena;
    arena_init(&arena, 4096, SIZE_MAX);
    const uint64_t deadline_us = sim_node_local(sim, n) + LONGEST_S * SECOND;
    const struct replica_write_args args = {.call = ++sim->call_number,
                                            .deadline_us = deadline_us,
                                            .tag = TAG_PUT,
                                            .request = api_bytes(API_PUT(key, value), &arena)};
    (void) observer_submit(sim->observer, TAG_PUT, args.request);
    sim_node_enter(sim, n);
    assert_ok(replica_write(n->replica, &args));
    sim_node_leave(sim, n);
    arena_release(&arena);
    free(value);
}

static bool all_have_the_bytes(const struct sim *sim)
{
    for (uint32_t i = 1; i <= sim->scenario->nodes; i++) {
        const struct replica *r = sim->nodes[i].replica;
        if (r == NULL || state_size_in_use(replica_state(r)) < BYTES) {
            return false;
        }
    }
    return true;
}

static struct outcome simulate(const char *engine, struct transfer t)
{
    char text[1024];
    struct scenario s;
    struct outcome o = {0};
    const struct run_hooks hooks = {.trace = {.emit = on_event, .ctx = &o}};
    (void) snprintf(text, sizeof text,
                    "engine %s\nlength %us\nnetwork delay 5ms\nat 2s transfer 1\nmix put 1\n"
                    "clients 1 keys 4 think 1s value 16 timeout 5s\n%s",
                    engine, LONGEST_S, t.lines);
    assert_ok(scenario_parse(bytes_str(text), &s, NULL));
    assert_ok(scenario_check(&s, NULL));
    struct sim *sim = sim_new(&s, &hooks, &o.result);
    sim_run_until(sim, (t.early ? 5 : BEGIN_S) * SECOND);
    const uint32_t pieces = t.pieces == 0 ? 1 : t.pieces;
    for (uint32_t i = 0; i < pieces; i++) {
        put(sim, &sim->nodes[t.node == 0 ? 1 : t.node], i, BYTES / pieces);
    }
    uint64_t at_us = BEGIN_S * SECOND;
    for (; at_us < s.length_us && !all_have_the_bytes(sim); at_us += STEP_US) {
        sim_run_until(sim, at_us);
        if (t.disturb != NULL) {
            t.disturb(sim);
        }
    }
    o.took_s = at_us / SECOND - BEGIN_S;
    sim_run_until(sim, u64_max(at_us, t.until_s * SECOND));
    sim_free(sim);
    scenario_release(&s);
    assert_string_equal(o.result.text, "");
    return o;
}

/* The bytes have to cross thin links this many times in a row, and get a fifth more and 20 s. */
static struct outcome expect_crossings(const char *engine, struct transfer t, uint64_t crossings)
{
    const struct outcome o = simulate(engine, t);
    if (o.took_s > crossings * BYTES / RATE * 6 / 5 + 20) {
        fail_msg("%s needs %" PRIu64 " s:\n%s", engine, o.took_s, t.lines);
    }
    return o;
}

TEST(test_slow_links_value_reaches_a_follower_at_the_speed_of_its_link)
{
    static const struct transfer cases[] = {
        {.lines = THIN},
        {.lines = THIN, .node = 2},
        {.lines = THIN AWAY, .early = true},
        {.lines = THIN AWAY, .early = true, .pieces = 96},
        {.lines = THIN AWAY "option log-memory 64KiB", .early = true},
        {.lines = ALL_THIN "nodes 2"},
    };
    for (size_t i = 0; i < 3 * ARRAY_SIZE(cases); i++) {
        assert_int_equal(expect_crossings(ENGINES[i % 3], cases[i / 3], 1).leaders, 0);
    }
}

/* A forwarded value has to come back, so it crosses twice. That leaves no time for a third copy. */
TEST(test_slow_links_value_arrives_in_twice_its_time_wherever_they_are)
{
    static const struct transfer cases[] = {
        {.lines = THIN, .node = 1},           {.lines = THIN, .node = 3},
        {.lines = THIN "nodes 5", .node = 3}, {.lines = THIN_LEADER, .node = 1},
        {.lines = THIN_LEADER, .node = 2},    {.lines = ALL_THIN, .node = 1},
        {.lines = ALL_THIN, .node = 2},       {.lines = ALL_THIN "nodes 5", .node = 3},
    };
    for (size_t i = 0; i < 3 * ARRAY_SIZE(cases); i++) {
        const struct transfer t = cases[i / 3];
        const uint64_t took_s = simulate(ENGINES[i % 3], t).took_s;
        if (took_s > 2 * BYTES / RATE + 20) {
            fail_msg("%s needs %" PRIu64 " s from node %u:\n%s", ENGINES[i % 3], took_s, t.node,
                     t.lines);
        }
    }
}

TEST(test_slow_links_value_of_a_slow_proposer_is_chosen_from_its_accept_or_else_forwarded)
{
    struct transfer t = {.lines = THIN, .node = 3, .until_s = 300};
    struct outcome o = simulate("paxos", t);
    assert_int_equal(o.result.marks[MARK_PAXOS_ACCEPT_SALVAGED], 1);
    /* Two nodes propose it to two peers each, and the promise for the lost slot may report it. */
    assert_in_range(o.result.counts[COUNT_BYTES] / BYTES, 4, 6);
    t.lines = THIN "at 20s isolate 3 for 10ms";
    o = expect_crossings("paxos", t, 2);
    assert_int_equal(o.result.marks[MARK_PAXOS_ACCEPT_SALVAGED], 0);
}

TEST(test_slow_links_snapshot_stays_with_the_second_sender)
{
    static const struct transfer cases[] = {
        {.lines = THIN AWAY TRIMS, .early = true},
        {.lines = THIN AWAY TRIMS, .early = true, .pieces = 96},
        {.lines = ALL_THIN AWAY TRIMS, .early = true, .pieces = 96},
    };
    for (size_t i = 0; i < 3 * ARRAY_SIZE(cases); i++) {
        const struct outcome o = expect_crossings(ENGINES[i % 3], cases[i / 3], 1);
        assert_int_equal(o.result.marks[MARK_SNAPSHOT_WITHIN], 1);
        assert_int_equal(o.result.marks[MARK_SNAPSHOT_SENDER_LOST], 1);
    }
}

TEST(test_slow_links_snapshot_stays_with_the_fourth_of_many_slow_senders)
{
    const struct transfer t = {.lines = ALL_THIN AWAY TRIMS "nodes 7", .early = true};
    assert_int_equal(expect_crossings("raft", t, 1).result.marks[MARK_SNAPSHOT_SENDER_LOST], 3);
}

TEST(test_slow_links_snapshot_comes_from_the_peer_with_the_fast_link)
{
    for (size_t i = 0; i < 2 * ARRAY_SIZE(ENGINES); i++) {
        const struct transfer t = {.lines = i < 3 ? AWAY TRIMS "at 9s link 1->3 rate 20000"
                                                  : AWAY TRIMS "at 9s link 2->3 rate 20000",
                                   .pieces = 96,
                                   .early = true};
        assert_in_range(simulate(ENGINES[i % 3], t).took_s, 0, 10);
    }
}

/* In Basic Paxos, the sender of the snapshot also sends these entries to node 3. */
static void keep_putting(struct sim *sim)
{
    for (uint32_t i = 1; i <= 2 && sim->now_us < (BEGIN_S + 30) * SECOND; i++) {
        put(sim, &sim->nodes[i], 0, 4000);
    }
}

/* Either peer may be asked first, so each one fails in a run of its own. */
TEST(test_slow_links_sender_that_fails_is_replaced_although_it_sends_entries)
{
    static const char *const faults[][2] = {
        {"disk 1 hang-state for 60s", "disk 2 hang-state for 60s"},
        {"link 1->3 mtu 1500", "link 2->3 mtu 1500"},
        {"cut 3->1", "cut 3->2"},
        /* The first sender is back when the second one has failed. */
        {"disk 1 hang-state for 60s\nwhen chunk leaves disk 2 hang-state for 4s",
         "disk 2 hang-state for 60s\nwhen chunk leaves disk 1 hang-state for 4s"},
    };
    for (size_t i = 0; i < 3 * ARRAY_SIZE(faults); i++) {
        uint64_t lost = 0;
        for (size_t peer = 0; peer < 2; peer++) {
            char lines[256];
            (void) snprintf(lines, sizeof lines,
                            AWAY TRIMS "option disk-stuck 60s\nat 9s link 3<->all rate 500000\n"
                                       "when chunk leaves %s",
                            faults[i / 3][peer]);
            const struct transfer t = {.lines = lines,
                                       .pieces = 96,
                                       .early = true,
                                       .disturb = keep_putting};
            const struct outcome o = simulate(ENGINES[i % 3], t);
            if (o.took_s > (i < 9 ? 12 : 18)) {
                fail_msg("%s needs %" PRIu64 " s:\n%s", ENGINES[i % 3], o.took_s, lines);
            }
            lost += o.result.marks[MARK_SNAPSHOT_SENDER_LOST];
        }
        assert_int_equal(lost, i < 9 ? 1 : 3);
    }
}

/* A proxy has one queue for both lanes, and forwards 64 KiB at a time. */
static void forward_in_bursts(struct sim *sim)
{
    for (uint32_t from = 1; from <= sim->scenario->nodes; from++) {
        struct link *link = &sim->links[from][3];
        if (link_backlog(link, LANE_BULK, sim->now_us) > 65536 &&
            sim->now_us >= link->state.clog_until_us + STEP_US) {
            link->state.clog_until_us = sim->now_us + 65536 * SECOND / RATE;
        }
    }
}

TEST(test_slow_links_value_that_delays_heartbeats_moves_the_leader_once_at_most)
{
    for (size_t i = 0; i < 2 * ARRAY_SIZE(ENGINES); i++) {
        const struct transfer t = {.lines = i < 3 ? THIN : THIN "nodes 5",
                                   .disturb = forward_in_bursts};
        assert_in_range(expect_crossings(ENGINES[i % 3], t, 1).leaders, 0, 1);
    }
}

TEST(test_slow_links_leader_that_a_member_cannot_hear_gives_way)
{
    for (size_t i = 0; i < 2; i++) {
        struct outcome o =
            simulate(ENGINES[i], (struct transfer) {.lines = THIN "at 11s cut 1->3"});
        assert_int_equal(o.leaders, 1);
        assert_true(o.led_us < 3 * SECOND);
        /* A member that has restarted or paused makes nobody patient. */
        o = simulate(ENGINES[i],
                     (struct transfer) {.lines = THIN "at 4s crash 3 for 1s\nat 7s pause 3 for 1s\n"
                                                      "at 9s transfer 2\nat 11s cut 2->3"});
        assert_int_equal(o.leaders, 1);
        assert_true(o.led_us < 3 * SECOND);
        /* The member has caught up with the successor, so no load can be the second cut's cause. */
        o = simulate(ENGINES[i], (struct transfer) {.lines = "at 11s cut 1->3 for 3s\n"
                                                             "at 14s cut 2->3",
                                                    .until_s = 30});
        assert_int_equal(o.leaders, 2);
        assert_in_range(o.led_us, 4 * SECOND, 6 * SECOND);
        /* A member that still lacks the value may be behind a proxy that forwards in bursts. */
        o = simulate(ENGINES[i],
                     (struct transfer) {.lines = THIN "at 11s cut 1->3 for 3s\nat 14s cut 2->3"});
        assert_int_equal(o.leaders, 2);
        assert_true(o.led_us < 14 * SECOND);
    }
}
