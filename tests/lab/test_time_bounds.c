/*
 * test_time_bounds.c - claims about time, checked in virtual time: a change of the configuration
 * needs no election (C4), writes resume soon after a fault (R11), and the end of a run waits for a
 * node that is still catching up.
 */
#include <stdio.h>

#include "base/mem.h"
#include "lab/sim/sim.h"
#include "tests/support/test.h"

struct outcome {
    struct run_result result;
    uint32_t candidates; /* how often a node stood for election after the first change */
};

static void count_candidates(void *ctx, const struct trace_event *event)
{
    struct outcome *outcome = ctx;
    if (event->kind == TRACE_BECAME_CANDIDATE && event->configuration > 0) {
        outcome->candidates++;
    }
}

static void run_green(const char *engine, const char *lines, struct outcome *ret_outcome)
{
    char text[1024];
    struct scenario scenario;
    const struct run_hooks hooks = {.trace = {.emit = count_candidates, .ctx = ret_outcome}};
    (void) snprintf(text, sizeof text, "scenario 2\nengine %s\n%s", engine, lines);
    assert_int_equal(scenario_parse(bytes_str(text), &scenario, NULL), OK);
    assert_int_equal(scenario_check(&scenario, NULL), OK);
    ret_outcome->candidates = 0;
    sim_execute(&scenario, &hooks, &ret_outcome->result);
    scenario_release(&scenario);
    if (ret_outcome->result.red) {
        fail_msg("%s: %s %s", engine, ret_outcome->result.property, ret_outcome->result.text);
    }
}

/* Node 1 is appointed, but it enters the new configuration half an election timeout after the
 * others, because its syncs are slow. They must wait for it. */
TEST(test_time_bounds_slow_first_leader_causes_no_election)
{
    static const char *const engines[] = {"multipaxos", "raft"};
    for (size_t i = 0; i < ARRAY_SIZE(engines); i++) {
        char lines[256];
        struct outcome outcome;
        (void) snprintf(lines, sizeof lines,
                        "nodes 3\nlength 6s\noption election 2s\nclients 1 think 1s\n"
                        "at 1s change 1 to %s\nat 1s disk 1 slow 500ms\n",
                        engines[i]);
        run_green("paxos", lines, &outcome);
        assert_int_equal(outcome.result.counts[COUNT_CHANGES], 1);
        assert_int_equal(outcome.candidates, 0);
    }
}

/* The removed leader cannot be appointed. The others see that as soon as all of them have entered
 * the new configuration, and do not wait for a timeout. */
TEST(test_time_bounds_removed_leader_is_replaced_within_a_timeout)
{
    static const char *const engines[] = {"multipaxos", "raft"};
    for (size_t i = 0; i < ARRAY_SIZE(engines); i++) {
        struct outcome outcome;
        run_green(engines[i],
                  "nodes 4\nlength 8s\noption election 2s\nclients 4 think 20ms timeout 200ms\n"
                  "mix put 1\nat 4s remove leader rules force\n"
                  "expect available within 1 election-timeouts\n",
                  &outcome);
        assert_int_equal(outcome.result.counts[COUNT_REMOVED], 1);
    }
}

/* The faults that tests/real/test_real.c puts real processes through, one after another. */
TEST(test_time_bounds_writes_resume_within_four_timeouts)
{
    static const char *const engines[] = {"paxos", "multipaxos", "raft"};
    for (size_t i = 0; i < ARRAY_SIZE(engines); i++) {
        for (uint32_t nodes = 3; nodes <= 5; nodes += 2) {
            char lines[512];
            struct outcome outcome;
            (void) snprintf(lines, sizeof lines,
                            "nodes %u\nlength 13s\nclients 6 think 20ms timeout 500ms retry 50%%\n"
                            "at 1s crash leader for 3s\n%sat 5s crash all for 100ms\n"
                            "at 9s pause leader for 3s\n"
                            "expect available within 4 election-timeouts\n",
                            nodes, nodes == 5 ? "at 1s crash 5 for 3s\n" : "");
            run_green(engines[i], lines, &outcome);
            assert_true(outcome.result.counts[COUNT_CRASHES] > nodes);
            assert_int_equal(outcome.result.counts[COUNT_PAUSES], 1);
        }
    }
}

/* Node 3 misses all writes, and its limits make it catch up slowly: from the log, or by a snapshot.
 * That takes longer than the 100 election timeouts which a run grants without progress. */
TEST(test_time_bounds_run_waits_for_a_node_that_catches_up)
{
    enum { ELECTION_US = 20000 };
    static const struct {
        const char *lines;
        uint64_t snapshots;
    } cases[] = {
        {"clients 2 think 1ms timeout 20ms\ndisk log 100us state 500us read 20ms\n"
         "option log-memory 4\noption message-bytes 500\n",
         0},
        {"clients 2 keys 32 value 512 think 1ms timeout 20ms\noption trim-keep 10\n"
         "option message-bytes 1KiB\noption snapshot-rate 64KiB\n",
         1},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        char lines[512];
        struct outcome outcome;
        (void) snprintf(lines, sizeof lines,
                        "nodes 3\nlength 3s\noption election 20ms\noption retry 20ms\n"
                        "option heartbeat 4ms\noption resend 10ms\nmix put 1\nat 100ms crash 3\n%s",
                        cases[i].lines);
        run_green("multipaxos", lines, &outcome);
        assert_true(outcome.result.settle_us > UINT64_C(110) * ELECTION_US);
        assert_int_equal(outcome.result.counts[COUNT_SNAPSHOTS], cases[i].snapshots);
    }
}
