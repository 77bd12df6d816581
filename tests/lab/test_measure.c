/*
 * test_measure.c - the numbers of a run from records made by hand: what is lost and duplicated (K1,
 * K2, D1), when a fault was noticed, elected over and committed over, down-time, costs.
 */
#include "lab/run/measure.h"

#include <math.h>
#include <string.h>

#include "base/mem.h"
#include "lab/check/loss.h"
#include "lab/compare/compare.h"
#include "tests/support/test.h"

enum { MS = 1000 };

/* Records by hand. */

static struct scenario *scenario_of(const char *engine)
{
    static struct scenario s;
    scenario_init(&s, engine_by_name(engine), 7);
    s.nodes = 3;
    s.length_us = 10000 * MS;
    s.options[OPTION_ELECTION] = 500 * MS;
    s.options[OPTION_HEARTBEAT] = 50 * MS;
    return &s;
}

static void begin(struct record *r, const char *engine)
{
    struct scenario *s = scenario_of(engine);
    record_init(r, s, false);
    r->faults.warm_up_us = 0;
    scenario_release(s);
}

static struct history_op *add(struct record *r, uint8_t kind, const char *key, const char *value,
                              uint64_t call_ms, uint64_t return_ms)
{
    const struct history_op op = {
        .client = history_count(r->history) + 1, /* each its own: no order but that of times */
        .kind = kind,
        .result = HIST_OK,
        .ok = true,
        .key = history_key(r->history, key),
        .value = value == NULL ? (struct history_value){0}
                               : history_value(r->history, value, strlen(value)),
        .call_ns = call_ms * 1000000,
        .return_ns = return_ms * 1000000,
    };
    return history_at(r->history, history_add(r->history, &op));
}

static void event(struct record *r, uint64_t at_ms, uint8_t kind, uint32_t node, uint64_t epoch,
                  const char *note)
{
    const struct trace_event e = {
        .time_us = at_ms * MS, .kind = kind, .node = node, .epoch = epoch, .note = note};
    record_event(r, &e);
    if (kind == TRACE_FAULT && at_ms > 0 && note != NULL && scenario_note_harms(note)) {
        fault_log_begin(&r->faults,
                        (struct fault_span) {.from_us = e.time_us, .to_us = UINT64_MAX});
    }
}

static struct logged_call *call(struct record *r, uint8_t kind, uint32_t node, uint64_t start_ms,
                                uint64_t end_ms, enum call_outcome outcome)
{
    call_log_add(&r->calls, &(struct logged_call){.start_us = start_ms * MS,
                                                  .end_us = end_ms * MS,
                                                  .node = (uint8_t) node,
                                                  .kind = kind,
                                                  .outcome = (uint8_t) outcome,
                                                  .writes = kind != SCENARIO_OP_GET});
    return call_log_newest(&r->calls, 0);
}

static void put(struct record *r, uint32_t node, uint64_t start_ms, uint64_t end_ms,
                enum call_outcome outcome)
{
    (void) call(r, SCENARIO_OP_PUT, node, start_ms, end_ms, outcome);
}

/* A write to node 1 every 100 ms, which is answered after `latency_ms`. */
static void add_steady(struct record *r, uint64_t from_ms, uint64_t to_ms, uint64_t latency_ms)
{
    for (uint64_t ms = from_ms; ms < to_ms; ms += 100) {
        put(r, 1, ms, ms + latency_ms, CALL_ANSWERED);
    }
}

/* A write every 100 ms for the whole run. Those in the given hole are refused. */
static void add_writes(struct record *r, uint64_t hole_from_ms, uint64_t hole_to_ms)
{
    for (uint64_t ms = 0; ms + 10 < 10000; ms += 100) {
        bool refused = ms >= hole_from_ms && ms < hole_to_ms;
        put(r, 1, ms, ms + 10, refused ? CALL_REFUSED : CALL_ANSWERED);
    }
}

static struct measured *measure(struct record *r)
{
    static struct measured m;
    measure_record(r, &m);
    record_release(r);
    assert_int_not_equal(m.outcome, OUTCOME_SKIPPED);
    return &m;
}

#define assert_near(value, expected) assert_true(fabs((value) - (expected)) < 1e-6)

/* Loss. */

/* K1, D1: an element that was acknowledged before the last read and is not in it. */
TEST(test_loss_missing_list_element_is_lost)
{
    struct record r;
    begin(&r, "raft");
    (void) add(&r, HIST_APPEND, "l", "x", 0, 1);
    (void) add(&r, HIST_APPEND, "l", "y", 2, 3);
    add(&r, HIST_APPEND, "l", "z", 4, 5)->result = HIST_UNKNOWN; /* may be there or not */
    (void) add(&r, HIST_GET, "l", "x,y", 6, 7);                  /* an earlier read had all */
    (void) add(&r, HIST_GET, "l", "y", 100, 101);
    assert_int_equal(loss_lost(r.history), 1);
    assert_int_equal(loss_duplicated(r.history), 0);
    record_release(&r);
}

/* K2: applied twice. */
TEST(test_loss_element_that_is_there_twice_is_duplicated)
{
    struct record r;
    begin(&r, "raft");
    (void) add(&r, HIST_APPEND, "l", "x", 0, 1);
    (void) add(&r, HIST_APPEND, "l", "xx", 2, 3);
    (void) add(&r, HIST_GET, "l", "x,xx,x", 100, 101);
    assert_int_equal(loss_lost(r.history), 0);
    assert_int_equal(loss_duplicated(r.history), 1);
    record_release(&r);
}

/* An append while the last read ran need not be in it. */
TEST(test_loss_overlapping_append_is_not_lost)
{
    struct record r;
    begin(&r, "raft");
    (void) add(&r, HIST_APPEND, "l", "x", 0, 1);
    (void) add(&r, HIST_APPEND, "l", "y", 99, 101);
    (void) add(&r, HIST_GET, "l", "x", 100, 102);
    assert_int_equal(loss_lost(r.history), 0);
    record_release(&r);
}

TEST(test_loss_register_with_replaced_value_is_lost)
{
    struct record r;
    begin(&r, "raft");
    (void) add(&r, HIST_PUT, "a", "1", 0, 1);
    (void) add(&r, HIST_PUT, "a", "2", 2, 3);
    (void) add(&r, HIST_PUT, "b", "3", 0, 5); /* these two overlap: either may be last */
    (void) add(&r, HIST_PUT, "b", "4", 2, 3);
    (void) add(&r, HIST_PUT, "c", "5", 0, 1);
    (void) add(&r, HIST_GET, "a", "1", 10, 11);
    (void) add(&r, HIST_GET, "b", "3", 10, 11);
    (void) add(&r, HIST_GET, "c", NULL, 10, 11)->ok;
    assert_int_equal(loss_lost(r.history), 2);
    record_release(&r);
}

TEST(test_loss_absent_after_a_delete_is_not_lost)
{
    struct record r;
    begin(&r, "raft");
    (void) add(&r, HIST_PUT, "a", "1", 0, 1);
    add(&r, HIST_DEL, "a", NULL, 2, 3)->result = HIST_UNKNOWN;
    (void) add(&r, HIST_GET, "a", NULL, 10, 11);
    (void) add(&r, HIST_APPEND, "l", "x", 0, 1);
    (void) add(&r, HIST_DEL, "l", NULL, 2, 3);
    (void) add(&r, HIST_APPEND, "l", "y", 2, 4); /* before or after */
    (void) add(&r, HIST_GET, "l", NULL, 10, 11);
    assert_int_equal(loss_lost(r.history), 0);
    record_release(&r);
}

TEST(test_loss_absent_although_written_after_the_delete_is_lost)
{
    struct record r;
    begin(&r, "raft");
    (void) add(&r, HIST_DEL, "a", NULL, 0, 1);
    (void) add(&r, HIST_PUT, "a", "1", 2, 3);
    (void) add(&r, HIST_GET, "a", NULL, 10, 11);
    (void) add(&r, HIST_DEL, "l", NULL, 0, 1);
    (void) add(&r, HIST_APPEND, "l", "x", 2, 3);
    (void) add(&r, HIST_GET, "l", NULL, 10, 11);
    assert_int_equal(loss_lost(r.history), 2);
    record_release(&r);
}

/* Measures. */

TEST(test_measure_times_count_from_the_fault)
{
    struct record r;
    begin(&r, "raft");
    event(&r, 100, TRACE_BECAME_CANDIDATE, 1, 1, NULL);
    event(&r, 110, TRACE_BECAME_LEADER, 1, 1, NULL);
    event(&r, 0, TRACE_FAULT, 1, 0, "cut");         /* before the clients begin: the stage */
    event(&r, 2000, TRACE_FAULT, 1, 0, "transfer"); /* moves, harms nothing */
    event(&r, 3000, TRACE_FAULT, 1, 0, "crash");
    event(&r, 3600, TRACE_BECAME_CANDIDATE, 2, 2, NULL);
    event(&r, 3650, TRACE_BECAME_LEADER, 2, 2, NULL);
    event(&r, 5000, TRACE_FAULT, 3, 0, "crash");
    event(&r, 6000, TRACE_BECAME_LEADER, 2, 2, NULL); /* the same epoch: no change */
    add_writes(&r, 3000, 3800);
    const struct measured *m = measure(&r);
    assert_int_equal(m->fault_us, 3000 * MS);
    assert_near(m->values[MEASURE_DETECT], 600.0 * MS);
    assert_near(m->values[MEASURE_ELECT], 650.0 * MS);
    assert_near(m->values[MEASURE_FIRST_COMMIT], 810.0 * MS);
    assert_near(m->values[MEASURE_LEADERS], 1);
    assert_near(m->values[MEASURE_CAMPAIGNS], 2);
    assert_int_equal(m->lead.leader, 1);
}

/* What comes after a violation is no down-time, and nobody looked for what was lost. */
TEST(test_measure_red_run_is_measured_until_then)
{
    struct record r;
    begin(&r, "raft");
    add_writes(&r, 2000, 10000);
    r.result.red = true;
    r.result.at_us = 2100 * MS;
    const struct measured *m = measure(&r);
    assert_near(m->values[MEASURE_DOWN], 100.0 * MS);
    assert_near(m->values[MEASURE_GAP], 190.0 * MS);
    assert_true(m->values[MEASURE_THROUGHPUT] > 9);
    assert_true(isnan(m->values[MEASURE_LOST]));
    assert_true(isnan(m->values[MEASURE_DUPLICATED]));
}

/* Calls that wait for the heal are answered after the faults. */
TEST(test_measure_nothing_answered_before_the_end_is_one_gap)
{
    struct record r;
    begin(&r, "raft");
    put(&r, 1, 0, 11000, CALL_TIMED_OUT);
    put(&r, 1, 10500, 10510, CALL_ANSWERED);
    const struct measured *m = measure(&r);
    assert_near(m->values[MEASURE_GAP], 10000.0 * MS);
    assert_near(m->values[MEASURE_DOWN], 10000.0 * MS);
    assert_near(m->values[MEASURE_WINDOWS], 1);
}

/* Raft asks twice where others ask once; that is no second campaign. */
TEST(test_measure_pre_vote_and_election_are_one_campaign)
{
    struct record r;
    begin(&r, "raft");
    event(&r, 100, TRACE_BECAME_CANDIDATE, 1, 1, "pre-vote");
    event(&r, 110, TRACE_BECAME_CANDIDATE, 1, 1, NULL);
    event(&r, 200, TRACE_BECAME_CANDIDATE, 1, 2, "pre-vote"); /* the vote was split */
    event(&r, 210, TRACE_BECAME_CANDIDATE, 1, 2, NULL);
    event(&r, 220, TRACE_BECAME_CANDIDATE, 2, 2, "pre-vote"); /* another node */
    event(&r, 230, TRACE_BECAME_FOLLOWER, 2, 2, NULL);
    event(&r, 400, TRACE_BECAME_CANDIDATE, 2, 2, "pre-vote");
    assert_near(measure(&r)->values[MEASURE_CAMPAIGNS], 4);
}

/* Of a leaderless engine nothing is elected. */
TEST(test_measure_leaderless_has_no_elections)
{
    struct record r;
    begin(&r, "paxos");
    event(&r, 3000, TRACE_FAULT, 1, 0, "crash");
    add_writes(&r, 0, 0);
    const struct measured *m = measure(&r);
    assert_true(isnan(m->values[MEASURE_ELECT]));
    assert_true(isnan(m->values[MEASURE_LEADERS]));
    assert_near(m->values[MEASURE_FIRST_COMMIT], 10.0 * MS);
}

TEST(test_measure_down_time_counts_from_the_first_write_that_was_tried)
{
    struct record r;
    begin(&r, "raft");
    add_writes(&r, 3000, 3900); /* answers at 2910 and 3910 */
    const struct measured *m = measure(&r);
    assert_near(m->values[MEASURE_GAP], 1000.0 * MS);
    assert_near(m->values[MEASURE_DOWN], 910.0 * MS);
    assert_near(m->values[MEASURE_WINDOWS], 1);
}

/* No call fails: the node holds a write until it can go on. */
TEST(test_measure_outage_shorter_than_an_election_timeout_is_down_time)
{
    struct record r;
    begin(&r, "raft");
    add_steady(&r, 0, 3000, 10);
    put(&r, 1, 3000, 3120, CALL_ANSWERED);
    add_steady(&r, 3200, 10000, 10);
    assert_near(measure(&r)->values[MEASURE_DOWN], 120.0 * MS);
}

TEST(test_measure_slow_cluster_is_not_down_until_it_stalls)
{
    for (uint64_t stall_ms = 0; stall_ms <= 2000; stall_ms += 2000) {
        struct record r;
        begin(&r, "raft");
        add_steady(&r, 0, 1000, 10);
        uint64_t ms = 1000;
        while (ms < 10000) {
            uint64_t end_ms = ms + 700 + (ms == 3800 ? stall_ms : 0);
            put(&r, 1, ms, end_ms, CALL_ANSWERED);
            ms = end_ms;
        }
        const struct measured *m = measure(&r);
        assert_near(m->values[MEASURE_DOWN], stall_ms == 0 ? 0 : 2700.0 * MS);
        assert_true(m->values[MEASURE_GAP] >= 700.0 * MS);
    }
}

TEST(test_measure_gap_without_an_overdue_write_is_no_down_time)
{
    struct record r;
    begin(&r, "raft");
    add_steady(&r, 0, 2000, 10); /* then nobody asks */
    add_steady(&r, 3000, 4000, 10);
    put(&r, 2, 4000, 4000, CALL_REFUSED); /* node 2 is down, and nobody asks another */
    add_steady(&r, 5000, 6000, 10);
    put(&r, 1, 6000, 6001, CALL_ABANDONED);
    add_steady(&r, 7000, 8000, 10);
    put(&r, 3, 8000, 8500, CALL_TIMED_OUT); /* node 3 is cut off */
    add_steady(&r, 8300, 10000, 10);
    const struct measured *m = measure(&r);
    assert_near(m->values[MEASURE_DOWN], 0);
    assert_near(m->values[MEASURE_GAP], 1100.0 * MS);
}

TEST(test_measure_long_wait_is_down_time_only_at_a_majority)
{
    static const struct {
        uint32_t clients;
        uint64_t read_ms; /* how long node 3 takes for a read, while a write waits at node 2 */
        double down_ms;
    } cases[] = {{8, 10, 0}, {8, 50, 0}, {8, 51, 1010}, {1, 10, 1010}};
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct record r;
        begin(&r, "raft");
        struct scenario s = *r.scenario;
        s.clients = cases[i].clients;
        r.scenario = &s;
        add_steady(&r, 0, 3000, 10);
        put(&r, 2, 3000, 4000, CALL_TIMED_OUT);
        (void) call(&r, SCENARIO_OP_GET, 3, 3100, 3100 + cases[i].read_ms, CALL_ANSWERED);
        add_steady(&r, 4000, 10000, 10);
        assert_near(measure(&r)->values[MEASURE_DOWN], cases[i].down_ms * MS);
    }
}

TEST(test_measure_expired_session_does_not_make_a_node_overdue)
{
    for (uint32_t expired = 0; expired <= 1; expired++) {
        struct record r;
        begin(&r, "raft");
        add_steady(&r, 0, 3000, 10);
        put(&r, 2, 3000, 4000, CALL_TIMED_OUT);
        call(&r, SCENARIO_OP_PUT, 3, 3100, 3105, CALL_REFUSED)->expired = expired;
        add_steady(&r, 4000, 10000, 10);
        assert_near(measure(&r)->values[MEASURE_DOWN], expired ? 0 : 1010 * MS);
    }
}

TEST(test_measure_all_clients_at_one_node_are_down_unless_a_fault_explains_it)
{
    for (uint32_t faults = 0; faults <= 1; faults++) {
        struct record r;
        begin(&r, "paxos");
        r.faults.step_measured = faults;
        add_steady(&r, 0, 3000, 10);
        for (uint32_t client = 0; client < r.scenario->clients; client++) {
            call(&r, SCENARIO_OP_PUT, 2, 3000, 3900, CALL_ANSWERED)->client = client;
        }
        add_steady(&r, 4000, 10000, 10);
        assert_near(measure(&r)->values[MEASURE_DOWN], faults == 0 ? 900.0 * MS : 0);
    }
}

TEST(test_measure_down_time_is_the_same_at_any_rate)
{
    static const struct {
        const char *fault;
        double least_ms, most_ms;
    } cases[] = {{"link follower->all delay 200ms", 0, 0},
                 {"isolate follower for 2s", 0, 0},
                 {"pause follower for 2s", 0, 0},
                 {"pause all for 2s", 1600, 2500}};
    static struct measured m;
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        for (uint32_t rate = 10; rate <= 250; rate *= 5) {
            char text[256];
            struct scenario s;
            (void) snprintf(text, sizeof text,
                            "scenario 2\nengine raft\nlength 5s\nmix put 1\n"
                            "clients 64 keys 1000 rate %u\nat 2s %s\n",
                            rate, cases[i].fault);
            assert_int_equal(scenario_parse(bytes_str(text), &s, NULL), OK);
            compare_trial_sim(&s, &m);
            assert_false(outcome_is_red(m.outcome));
            assert_in_range(m.values[MEASURE_DOWN], cases[i].least_ms * MS, cases[i].most_ms * MS);
            scenario_release(&s);
        }
    }
}

/* After 6 s, a third of the writes stay slow, like those of a slow node's own clients. */
TEST(test_measure_slow_period_ends_when_most_writes_are_fast)
{
    struct record r;
    begin(&r, "raft");
    event(&r, 3000, TRACE_FAULT, 1, 0, "link");
    add_steady(&r, 0, 3000, 10);
    for (uint64_t ms = 3000; ms < 10000; ms += 100) {
        bool slow = ms <= 6000 ? ms != 4000 : ms % 300 == 0;
        put(&r, 1, ms, ms + (slow ? 31 : 30), CALL_ANSWERED);
    }
    assert_near(measure(&r)->values[MEASURE_SLOW], 3031.0 * MS);
}

TEST(test_measure_run_without_writes_is_judged_by_its_reads)
{
    struct record r;
    begin(&r, "raft");
    for (uint64_t ms = 0; ms < 10000; ms += 100) {
        (void) call(&r, SCENARIO_OP_GET, 1, ms, ms + 10, ms == 5000 ? CALL_REFUSED : CALL_ANSWERED);
    }
    assert_near(measure(&r)->values[MEASURE_DOWN], 110.0 * MS);
}

TEST(test_measure_warm_up_is_left_out_of_every_number)
{
    struct record r;
    begin(&r, "raft");
    r.faults.warm_up_us = UINT64_C(2000) * MS;
    event(&r, 900, TRACE_BECAME_CANDIDATE, 1, 1, NULL);
    event(&r, 910, TRACE_BECAME_LEADER, 1, 1, NULL);
    event(&r, 1500, TRACE_BECAME_LEADER, 2, 2, NULL);
    put(&r, 1, 0, 1, CALL_REFUSED);
    put(&r, 1, 0, 10, CALL_ANSWERED);
    put(&r, 1, 10, 1600, CALL_ANSWERED);
    add_steady(&r, 1600, 10000, 10);
    record_event(&r, &(struct trace_event){.time_us = 1, .kind = TRACE_SEND});
    record_event(&r, &(struct trace_event){.time_us = 1, .kind = TRACE_COMMIT, .index = 20});
    record_event(&r, &(struct trace_event){.time_us = 9000000, .kind = TRACE_COMMIT, .index = 100});
    r.result.warm_counts[COUNT_LOG_SYNCS] = 1000;
    r.result.length_counts[COUNT_LOG_SYNCS] = 1240;
    const struct measured *m = measure(&r);
    assert_near(m->values[MEASURE_OK], 80);
    assert_near(m->values[MEASURE_THROUGHPUT], 10);
    assert_near(m->values[MEASURE_LATENCY_MAX], 10.0 * MS);
    assert_near(m->values[MEASURE_GAP], 100.0 * MS);
    assert_near(m->values[MEASURE_SYNCS], 3);
    const uint32_t none[] = {MEASURE_FAILED,   MEASURE_UNANSWERED, MEASURE_DOWN,
                             MEASURE_MESSAGES, MEASURE_LEADERS,    MEASURE_CAMPAIGNS};
    for (size_t i = 0; i < ARRAY_SIZE(none); i++) {
        assert_near(m->values[none[i]], 0);
    }
}

TEST(test_measure_warm_up_ends_before_the_first_fault)
{
    static const struct {
        const char *text;
        uint64_t ms;
    } cases[] = {
        {"scenario 2\nlength 20s\nat 0 cut 1->2\nat 5s crash 1\n", 2000},
        {"scenario 2\nlength 4s\n", 1000},
        {"scenario 2\nlength 20s\nat 1500ms crash 1\n", 1500},
        {"scenario 2\nlength 20s\nwhen commit 5 crash 1\n", 2000},
        {"scenario 2\nlength 20s\nexpect answers from 3s\n", 5000},
        {"scenario 2\nlength 20s warm-up 7s\nat 1s crash 1\n", 7000},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct scenario s;
        assert_int_equal(scenario_parse(bytes_str(cases[i].text), &s, NULL), OK);
        assert_int_equal(scenario_warm_up_us(&s), cases[i].ms * MS);
        scenario_release(&s);
    }
}

/* Many clients fight over one list, and the harness abandons calls, on a cluster that is well. */
TEST(test_measure_retries_of_the_harness_are_neither_latency_nor_failures)
{
    static const char text[] = "scenario 2\nengine raft\nlength 4s warm-up 2s\nmix append 1\n"
                               "clients 30 keys 1 think 0 timeout 200ms retry 0%\n"
                               "network delay 5ms\n";
    static struct measured m;
    struct scenario s;
    assert_int_equal(scenario_parse(bytes_str(text), &s, NULL), OK);
    compare_trial_sim(&s, &m);
    assert_false(outcome_is_red(m.outcome));
    assert_true(m.values[MEASURE_CONFLICTS] > 5 * m.values[MEASURE_OK]);
    assert_near(m.values[MEASURE_FAILED] + m.values[MEASURE_UNKNOWN], 0);
    assert_true(m.values[MEASURE_APPEND_P50] >= 10.0 * MS);
    assert_true(m.values[MEASURE_LATENCY_MAX] < 50.0 * MS);
    assert_true(isnan(m.values[MEASURE_GET_P50]));
    scenario_release(&s);
}

/* Nor is a cluster up that takes for ever to begin. */
TEST(test_measure_down_time_begins_when_the_cluster_should_have)
{
    struct record r;
    begin(&r, "raft");
    add_writes(&r, 0, 9000);
    const struct measured *m = measure(&r);
    assert_near(m->values[MEASURE_DOWN], (9010.0 - 8 * 500) * MS);
}

/* What never comes back is down until the end. */
TEST(test_measure_down_time_ends_with_the_run)
{
    struct record r;
    begin(&r, "raft");
    add_writes(&r, 6000, 10000);
    const struct measured *m = measure(&r);
    assert_near(m->values[MEASURE_DOWN], 4000.0 * MS);
    assert_near(m->values[MEASURE_WINDOWS], 1);
    begin(&r, "raft");
    add_writes(&r, 0, 10000); /* nothing was ever answered */
    m = measure(&r);
    assert_near(m->values[MEASURE_DOWN], 10000.0 * MS);
    assert_true(isnan(m->values[MEASURE_LATENCY_P50]));
}

TEST(test_measure_operations_count_by_their_last_call)
{
    struct record r;
    begin(&r, "raft");
    call(&r, SCENARIO_OP_PUT, 1, 0, 500, CALL_TIMED_OUT)->retried = true;
    put(&r, 1, 550, 554, CALL_ANSWERED);
    (void) call(&r, SCENARIO_OP_GET, 1, 600, 602, CALL_ANSWERED);
    (void) call(&r, SCENARIO_OP_CAS, 1, 610, 613, CALL_CONFLICT);
    put(&r, 1, 620, 630, CALL_REFUSED);
    call(&r, SCENARIO_OP_PUT, 1, 620, 1120, CALL_TIMED_OUT)->uncertain = true;
    call(&r, SCENARIO_OP_PUT, 1, 700, 701, CALL_ABANDONED)->uncertain = true;
    (void) call(&r, SCENARIO_OP_GET, 1, 10001, 10002, CALL_ANSWERED); /* after the faults */
    const struct measured *m = measure(&r);
    assert_near(m->values[MEASURE_OK], 3);
    assert_near(m->values[MEASURE_FAILED], 1);
    assert_near(m->values[MEASURE_UNKNOWN], 1);
    assert_near(m->values[MEASURE_UNANSWERED], 3);
    assert_near(m->values[MEASURE_CONFLICTS], 1);
    assert_near(m->values[MEASURE_THROUGHPUT], 0.3);
    assert_near(m->values[MEASURE_LATENCY_MAX], 500.0 * MS); /* Timeouts count. */
    assert_near(m->values[MEASURE_PUT_P50], 500.0 * MS);
    assert_near(m->values[MEASURE_GET_P99], 2.0 * MS);
    assert_near(m->values[MEASURE_CAS_P50], 3.0 * MS);
    uint32_t sum = 0;
    for (uint32_t i = 0; i < m->buckets; i++) {
        sum += m->ok[i];
    }
    assert_int_equal(sum, 3);
}

/* The same request to several peers, and again, is one round; an append without entries is none. */
TEST(test_measure_rounds_count_requests_once)
{
    struct record r;
    begin(&r, "raft");
    for (uint32_t to = 2; to <= 3; to++) {
        for (uint64_t last = 0; last <= 2; last++) {
            const struct trace_event e = {.kind = TRACE_SEND,
                                          .message = MSG_RAFT_APPEND,
                                          .from = 1,
                                          .to = to,
                                          .epoch = 1,
                                          .index = last == 0 ? 5 : last - 1,
                                          .last = last};
            record_event(&r, &e);
            record_event(&r, &e);
        }
    }
    const struct trace_event commit = {.kind = TRACE_COMMIT, .index = 2};
    record_event(&r, &commit);
    assert_int_equal(r.messages, 12);
    const struct measured *m = measure(&r);
    assert_near(m->values[MEASURE_ROUNDS], 1);
}

/* Node 1 can reach a majority, and node 2 cannot. */
static void add_majority_calls(struct record *r, uint32_t answered, uint32_t failed)
{
    add_steady(r, 0, 2000, 5);
    event(r, 2000, TRACE_FAULT, 2, 0, scenario_step_note(STEP_ISOLATE));
    for (uint32_t i = 0; i < answered + failed; i++) {
        uint64_t ms = 3000 + i;
        put(r, 2, ms, ms + 500, CALL_TIMED_OUT);
        call(r, SCENARIO_OP_PUT, 1, ms, ms + (i < answered ? 10 + i : 1),
             i < answered ? CALL_ANSWERED : CALL_REFUSED)
            ->had_majority = true;
    }
}

TEST(test_measure_fault_counts_only_calls_at_the_majority)
{
    struct scenario_step isolate = {.kind = STEP_ISOLATE, .a = 2, .at_us = 2000 * MS};
    for (uint32_t failed = 2; failed <= 7; failed += 5) {
        struct scenario s = *scenario_of("raft");
        struct record r;
        s.steps = &isolate;
        s.steps_count = 1;
        record_init(&r, &s, false);
        add_majority_calls(&r, 3, failed);
        const double *values = measure(&r)->values;
        assert_near(values[MEASURE_MAJORITY_FAILED], failed == 2 ? 40 : 70);
        assert_true(failed == 2 ? values[MEASURE_MAJORITY_PUT] == 12 * MS
                                : isnan(values[MEASURE_MAJORITY_PUT]));
        assert_true(isnan(values[MEASURE_MAJORITY_PUT_P99]));
    }
}

TEST(test_measure_failed_reads_count_although_writes_go_on)
{
    struct record r;
    begin(&r, "raft");
    for (uint64_t ms = 0; ms < 10000; ms += 100) {
        bool stopped = ms >= 3000 && ms < 6000;
        call(&r, SCENARIO_OP_PUT, 1, ms, ms + 5, CALL_ANSWERED)->had_majority = true;
        call(&r, SCENARIO_OP_GET, 1, ms, ms + 5, stopped ? CALL_TIMED_OUT : CALL_ANSWERED)
            ->had_majority = true;
    }
    assert_near(measure(&r)->values[MEASURE_MAJORITY_FAILED], 15);
}

/* The fault lasts from 2 s to 4 s. Of the 100 calls in it, 10 fail. */
static double failed_percent(uint64_t failing_from_ms, uint64_t failing_to_ms)
{
    struct record r;
    begin(&r, "raft");
    fault_log_begin(&r.faults, (struct fault_span) {.from_us = 2000 * MS, .to_us = 4000 * MS});
    for (uint64_t ms = 0; ms < 10000; ms += 20) {
        bool fails = (ms >= 2000 && ms < 2200) || (ms >= failing_from_ms && ms < failing_to_ms);
        call(&r, SCENARIO_OP_PUT, 1, ms, ms + 5, fails ? CALL_TIMED_OUT : CALL_ANSWERED)
            ->had_majority = true;
    }
    const double *values = measure(&r)->values;
    assert_near(values[MEASURE_MAJORITY_PUT], 5.0 * MS);
    return values[MEASURE_MAJORITY_FAILED];
}

TEST(test_measure_failed_calls_are_the_larger_share_of_the_fault_and_its_aftermath)
{
    assert_near(failed_percent(4000, 4060), 10);
    assert_near(failed_percent(4000, 4900), 60);
    assert_near(failed_percent(5200, 9000), 20);
}

TEST(test_measure_throughput_leaves_out_what_the_final_healing_answers)
{
    struct record r;
    begin(&r, "raft");
    add_steady(&r, 0, 2000, 10);
    for (uint64_t ms = 2000; ms < 10000; ms += 100) {
        put(&r, 1, ms, 10050, CALL_ANSWERED);
    }
    assert_near(measure(&r)->values[MEASURE_THROUGHPUT], 2);
}

/* From the fault on, a write is answered every 100 ms, but each has waited for a second. */
TEST(test_measure_trickle_of_old_writes_is_a_pause_but_no_downtime)
{
    struct scenario *s = scenario_of("paxos");
    struct record r;
    s->probes = SWITCH_ON;
    s->downtime_us = 200 * MS;
    record_init(&r, s, false);
    event(&r, 5000, TRACE_FAULT, 1, 0, "crash");
    add_steady(&r, 0, 5000, 10);
    for (uint64_t ms = 5000; ms < 6000; ms += 100) {
        put(&r, 1, 4900, ms, CALL_ANSWERED);
    }
    put(&r, 1, 5000, 6000, CALL_ANSWERED);
    add_steady(&r, 6000, 10000, 10);
    const double *values = measure(&r)->values;
    assert_near(values[MEASURE_PAUSE], 1100.0 * MS);
    assert_near(values[MEASURE_DOWN], 0);
}

TEST(test_measure_overload_needs_real_nodes_that_are_slow_before_the_fault)
{
    static const struct {
        bool real;
        uint64_t usual_ms, slow_from_ms, slow_ms;
        bool overloaded;
    } cases[] = {{true, 2, 4000, 400, true},    {false, 2, 4000, 400, false},
                 {true, 2, 5000, 400, false},   {true, 100, 1000, 400, false},
                 {true, 2, 1000, 50, true},     {true, 2, 4000, 50, false}};
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct record r;
        begin(&r, "raft");
        r.real = cases[i].real;
        add_steady(&r, 0, cases[i].slow_from_ms, cases[i].usual_ms);
        add_steady(&r, cases[i].slow_from_ms, 9000, cases[i].slow_ms);
        event(&r, 5000, TRACE_FAULT, 2, 0, scenario_step_note(STEP_ISOLATE));
        assert_int_equal(measure(&r)->overloaded, cases[i].overloaded);
    }
}

TEST(test_measure_pause_has_no_threshold_and_needs_probes)
{
    for (uint8_t probes = 0; probes < 2; probes++) {
        struct scenario *s = scenario_of("raft");
        struct record r;
        s->probes = probes ? SWITCH_ON : SWITCH_OFF;
        s->downtime_us = 1000 * MS;
        record_init(&r, s, false);
        add_writes(&r, 5000, 5200);
        const double *values = measure(&r)->values;
        assert_near(values[MEASURE_DOWN], 0);
        assert_true(probes ? values[MEASURE_PAUSE] == 310 * MS : isnan(values[MEASURE_PAUSE]));
    }
}

/* The write of 4990 ms is answered in the outage, also if a second fault has begun by then. */
TEST(test_measure_old_write_splits_no_outage)
{
    for (uint64_t second_ms = 5001; second_ms < 5700; second_ms += 230) {
        struct scenario *s = scenario_of("multipaxos");
        struct record r;
        s->probes = SWITCH_ON;
        record_init(&r, s, false);
        event(&r, 5000, TRACE_FAULT, 1, 0, "crash");
        event(&r, second_ms, TRACE_FAULT, 2, 0, "crash");
        add_steady(&r, 0, 5000, 10);
        put(&r, 2, 4990, 5350, CALL_ANSWERED);
        put(&r, 2, 5010, 5720, CALL_ANSWERED);
        add_steady(&r, 5700, 10000, 10);
        const double *values = measure(&r)->values;
        assert_near(values[MEASURE_PAUSE], 720.0 * MS);
        assert_near(values[MEASURE_GAP], 800.0 * MS);
    }
}

TEST(test_measure_lucky_write_is_no_recovery)
{
    for (uint64_t hole_ms = 1100; hole_ms <= 5100; hole_ms += 4000) {
        struct record r;
        begin(&r, "raft");
        event(&r, 1000, TRACE_FAULT, 1, 0, "crash");
        add_writes(&r, hole_ms, hole_ms + 3000);
        double expected_ms = hole_ms == 1100 ? 3110 : 10;
        assert_near(measure(&r)->values[MEASURE_FIRST_COMMIT], expected_ms * MS);
    }
}

/* S4: what a script says and what did not happen is told. */
TEST(test_measure_missing_names_the_step_that_never_happened)
{
    struct record r;
    begin(&r, "raft");
    add_writes(&r, 0, 0);
    assert_false(measure(&r)->missing);
    begin(&r, "raft");
    add_writes(&r, 0, 0);
    (void) strcpy(r.result.skipped, "at 1s crash leader");
    assert_string_equal(measure(&r)->missing_step, "at 1s crash leader");
    begin(&r, "raft");
    assert_string_equal(measure(&r)->missing_step, "an answered operation");
}

/* Each latency is in the bucket whose edges hold it. */
TEST(test_measure_latency_buckets_hold_what_they_count)
{
    for (uint64_t us = 1; us < UINT64_C(600) * 1000000; us = us * 9 / 8 + 1) {
        struct record r;
        begin(&r, "raft");
        call(&r, SCENARIO_OP_PUT, 1, 0, 0, CALL_ANSWERED)->end_us = us;
        const struct measured *m = measure(&r);
        uint32_t bucket = 0;
        while (m->latencies[bucket] == 0) {
            bucket++;
        }
        assert_true(measured_latency_us(bucket) <= (double) us);
        assert_true(bucket == MEASURED_LATENCIES - 1 ||
                    measured_latency_us(bucket + 1) > (double) us);
        assert_true(us < 16 ||
                    measured_latency_us(bucket + 1) < 1.07 * measured_latency_us(bucket));
    }
}

/* Traces of processes come a little out of order. */
TEST(test_record_events_are_kept_in_the_order_of_time)
{
    struct record r;
    begin(&r, "raft");
    event(&r, 30, TRACE_START, 1, 0, NULL);
    event(&r, 10, TRACE_START, 2, 0, NULL);
    event(&r, 20, TRACE_START, 3, 0, NULL);
    event(&r, 11000, TRACE_START, 3, 0, NULL); /* behind the end */
    assert_int_equal(r.events_count, 3);
    assert_int_equal(r.events[0].node, 2);
    assert_int_equal(r.events[1].node, 3);
    assert_int_equal(r.events[2].node, 1);
    record_release(&r);
}

TEST(test_measure_change_has_its_pause_and_each_bucket_its_latencies)
{
    struct record r;
    struct trace_event e = {.kind = TRACE_BEGIN, .configuration = 1, .engine = ENGINE_RAFT};
    begin(&r, "paxos");
    add_steady(&r, 0, 4000, 10);
    put(&r, 1, 4000, 4350, CALL_ANSWERED);
    add_steady(&r, 4300, 4400, 10);
    put(&r, 1, 4360, 4362, CALL_ANSWERED);
    add_steady(&r, 4400, 10000, 10);
    for (e.node = 1; e.node <= 3; e.node++) {
        e.time_us = (4000 + e.node) * MS;
        record_event(&r, &e);
    }
    const struct measured *m = measure(&r);
    assert_int_equal(m->configurations_count, 2);
    assert_int_equal(m->configurations[1].engine, ENGINE_RAFT);
    assert_int_equal(m->configurations[1].at_us, 4001 * MS);
    assert_int_equal(m->configurations[1].pause_us, 400 * MS);
    assert_true(isnan(m->spreads[42].median_us));
    assert_near(m->spreads[43].min_us, 2.0 * MS);
    assert_near(m->spreads[43].median_us, 10.0 * MS);
    assert_near(m->spreads[43].max_us, 350.0 * MS);
}

/* Answers come every 150 ms and take 100 ms, and the last one comes 170 ms before the end. */
static bool ends_in_an_open_pause(uint64_t fault_ms, uint64_t mended_us)
{
    struct record r;
    begin(&r, "raft");
    struct scenario probed = *r.scenario;
    probed.probes = SWITCH_ON;
    r.scenario = &probed;
    fault_log_begin(&r.faults, (struct fault_span) {.from_us = fault_ms * MS, .to_us = mended_us});
    for (uint64_t ms = 130; ms <= 9730; ms += 150) {
        put(&r, 1, ms, ms + 100, CALL_ANSWERED);
    }
    r.faults.warm_up_us = 1000 * MS;
    const struct measured *m = measure(&r);
    assert_near(m->values[MEASURE_PAUSE], 270.0 * MS);
    return (m->unfinished & MEASURE_BIT(MEASURE_PAUSE)) != 0;
}

TEST(test_measure_an_ordinary_last_gap_is_no_open_outage)
{
    assert_false(ends_in_an_open_pause(5000, 6000 * MS));
    assert_false(ends_in_an_open_pause(5000, UINT64_MAX));
    assert_true(ends_in_an_open_pause(9800, UINT64_MAX)); /* No later write was answered. */
}
