/*
 * test_old_writes.c - on slow links, where writes from before a fault are answered long after it,
 * they split no outage, and a harmless fault makes none.
 */
#include <stdio.h>

#include "lab/run/downtime.h"
#include "lab/run/measure.h"
#include "lab/sim/sim.h"
#include "tests/support/test.h"

enum { SEEDS = 3, LATENCY_US = 400000 }; /* A follower's put takes four hops of up to 100 ms. */

static const char *const CLIENTS[] = {"20 think 0..20ms sticky on", "2"};

static void for_each_run(const char *fault, void (*check)(struct record *r))
{
    for (uint32_t i = 0; i < 3 * ARRAY_SIZE(CLIENTS) * SEEDS; i++) {
        char text[512];
        struct scenario s;
        struct record r;
        (void) snprintf(text, sizeof text,
                        "engine %s\nnodes 5\nseed %u\nnetwork delay 60ms..100ms\n"
                        "length 10s warm-up 4s\nclients %s keys 1000 probes on\nmix put 1\n"
                        "at 4500ms %s\nexpect available within 9s\n",
                        engine_name(engine_at(i % 3)), 1 + (i / 6), CLIENTS[i % 2], fault);
        assert_ok(scenario_parse(bytes_str(text), &s, NULL));
        record_init(&r, &s, false);
        const struct run_hooks hooks = record_hooks(&r);
        sim_execute(&s, &hooks, &r.result);
        assert_false(r.result.red);
        check(&r);
        record_release(&r);
        scenario_release(&s);
    }
}

static void expect_whole_outage(struct record *r)
{
    static struct measured m;
    measure_record(r, &m);
    double outage_us = m.values[MEASURE_FIRST_COMMIT];
    assert_false(outage_us < m.values[MEASURE_ELECT]); /* It is NAN without an election. */
    assert_in_range(m.values[MEASURE_PAUSE], outage_us, outage_us + 2 * LATENCY_US);
    assert_true(m.values[MEASURE_GAP] >= outage_us);
    assert_true((double) r->result.judged_gap_us >= outage_us);
}

/* Basic Paxos has no leader to lose, so it loses its majority. */
static void expect_whole_failover(struct record *r)
{
    if (engine_has_leader(r->scenario->engine)) {
        expect_whole_outage(r);
    }
}

TEST(test_old_writes_split_no_outage)
{
    for_each_run("power-loss leader", expect_whole_failover);
    for_each_run("pause leader follower1 follower2 for 2s", expect_whole_outage);
}

static void expect_same_pause_without_the_fault(struct record *r)
{
    uint64_t pause_us = downtime_measure(r).longest_gap_us;
    assert_int_equal(r->faults.count, 1);
    r->faults.count = 0;
    assert_int_equal(pause_us, downtime_measure(r).longest_gap_us);
}

TEST(test_old_writes_count_after_a_harmless_or_slowing_fault)
{
    for_each_run("clock 1 jump 1ms", expect_same_pause_without_the_fault);
    for_each_run("link all<->all delay 150ms", expect_same_pause_without_the_fault);
}
