/*
 * test_versions.c - in what the versions of the fault language differ: the default clients, faults
 * that overlap, and lost packets.
 */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "lab/compare/compare.h"
#include "lab/run/tcp_loss.h"
#include "lab/sim/sim.h"
#include "tests/support/test.h"

enum { TEXT_MAX = 4096, MS = 1000 };

static void parse(const char *text, struct scenario *ret_scenario)
{
    if (scenario_parse(bytes_str(text), ret_scenario, NULL) != OK ||
        scenario_check(ret_scenario, NULL) != OK) {
        fail_msg("this script is invalid:\n%s", text);
    }
    if (ret_scenario->engine == NULL) {
        ret_scenario->engine = engine_by_name("raft");
    }
}

static void print(const char *text, char printed[TEXT_MAX])
{
    struct scenario s;
    struct buf out;
    buf_init(&out, TEXT_MAX - 1);
    parse(text, &s);
    assert_int_equal(scenario_print(&s, &out), OK);
    (void) snprintf(printed, TEXT_MAX, "%.*s", (int) out.size, (const char *) out.data);
    buf_release(&out);
    scenario_release(&s);
}

static __attribute__((format(printf, 1, 2))) struct run_result run(const char *format, ...)
{
    char text[TEXT_MAX];
    struct scenario s;
    struct run_result result;
    va_list args;
    va_start(args, format);
    (void) vsnprintf(text, sizeof text, format, args);
    va_end(args);
    parse(text, &s);
    sim_execute(&s, NULL, &result);
    scenario_release(&s);
    if (result.red) {
        fail_msg("%s\n%s", result.text, text);
    }
    return result;
}

static double measure(enum measure what, const char *text)
{
    static struct measured m;
    struct scenario s;
    parse(text, &s);
    compare_trial_sim(&s, &m);
    scenario_release(&s);
    return m.values[what];
}

/* ---- Clients ---- */

TEST(test_versions_default_clients_follow_the_version_and_the_script)
{
    static const char *const cases[][2] = {
        {"scenario 2", "clients 4 keys 5 think 50ms..250ms timeout 5s retry"},
        {"scenario 2\nclients 64", "clients 64 keys 5 think 50ms..250ms timeout 5s retry"},
        {"length 9s", "scenario 3\n"},
        {"scenario 3", "clients 16 keys 5 think 0..60ms timeout 5s early-timeout 300ms retry"},
        {"clients 4", "clients 4 keys 5 think 0..60ms timeout 5s early-timeout 300ms retry"},
        {"clients 64", "clients 64 keys 5 think 0..240ms timeout"},
        {"clients 64 think 1ms", "clients 64 keys 5 think 1ms timeout"},
        {"clients 16 timeout 5s", "timeout 5s retry"},
        {"clients 16 early-timeout 0", "timeout 5s retry"},
        {"expect answers from 2s", "timeout 5s retry"},
        {"clients 16 timeout 2s early-timeout 1s", "timeout 2s early-timeout 1s retry"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        char printed[TEXT_MAX];
        print(cases[i][0], printed);
        if (strstr(printed, cases[i][1]) == NULL) {
            fail_msg("%s gives:\n%s", cases[i][0], printed);
        }
    }
}

TEST(test_versions_printed_script_has_the_same_trace)
{
    const char *text = "length 4s\nat 1s isolate leader for 2s\nat 1s link 1->2 loss 5% for 2s\n"
                       "at 2s link 1->2 delay 9ms for 1s";
    char printed[TEXT_MAX];
    print(text, printed);
    assert_true(run("%s", text).trace_hash == run("%s", printed).trace_hash);
}

TEST(test_versions_clients_give_up_early_only_at_a_cut_off_node)
{
    const char *cut = "length 5s\nat 1s isolate follower";
    const char *slow = "length 5s\nnetwork delay 150ms";
    struct run_result early = run("%s", cut);
    struct run_result patient = run("%s\nclients 16 early-timeout 0", cut);
    assert_true(
        early.length_counts[COUNT_WRITES_OK] - early.warm_counts[COUNT_WRITES_OK] >
        4 * (patient.length_counts[COUNT_WRITES_OK] - patient.warm_counts[COUNT_WRITES_OK]));
    assert_true(run("%s", slow).trace_hash ==
                run("%s\nclients 16 early-timeout 0", slow).trace_hash);
}

TEST(test_versions_checker_keeps_up_with_many_default_clients)
{
    struct run_result r = run("length 6s\nclients 256\nat 2s isolate leader for 2s");
    assert_int_equal(r.counts[COUNT_UNDECIDED], 0);
}

/* ---- Faults that overlap ---- */

static bool same_traffic(const struct run_result *a, const struct run_result *b)
{
    return a->counts[COUNT_MESSAGES] == b->counts[COUNT_MESSAGES] &&
           a->counts[COUNT_BYTES] == b->counts[COUNT_BYTES] &&
           a->counts[COUNT_LOG_SYNCS] == b->counts[COUNT_LOG_SYNCS] &&
           a->counts[COUNT_FLUSHES] == b->counts[COUNT_FLUSHES];
}

/* A short copy of a fault within the fault changes nothing in version 3. */
TEST(test_versions_short_fault_ends_a_long_one_only_in_version_2_which_says_so)
{
    static const char *const faults[] = {
        "crash 1",        "power-loss 1",
        "pause 1",        "slow 1 turn 20ms",
        "cut 1->2",       "link 1->2 delay 50ms",
        "isolate 1",      "partition 1 | rest",
        "disk 1 slow 50", "disk 1 delay 50ms",
        "disk 1 hang",    "disk 1 hang-state",
        "clock 1 stop",   "clock 1 drift 500000ppm",
    };
    const char *head = "length 5s\nclients 4 think 50ms timeout 200ms";
    for (size_t i = 0; i < ARRAY_SIZE(faults); i++) {
        for (unsigned version = 2; version <= 3; version++) {
            struct run_result alone =
                run("scenario %u\n%s\nat 1s %s for 3s", version, head, faults[i]);
            struct run_result both = run("scenario %u\n%s\nat 1s %s for 3s\nat 1s %s for 1s",
                                         version, head, faults[i], faults[i]);
            bool says_so = strstr(both.undone, "at 2s, the end of another fault undid `") != NULL;
            if (same_traffic(&alone, &both) != (version == 3) || says_so != (version == 2)) {
                fail_msg("%s in version %u: %s", faults[i], version, both.undone);
            }
            assert_string_equal(alone.undone, "");
        }
    }
}

TEST(test_versions_long_fault_gets_its_own_amount_back)
{
    static const char *const faults[][2] = {{"link all<->all delay", "20ms"},
                                            {"disk all slow", "20ms"},
                                            {"slow all turn", "5ms"}};
    for (size_t i = 0; i < ARRAY_SIZE(faults); i++) {
        char text[TEXT_MAX];
        int used = snprintf(text, sizeof text,
                            "length 9s warm-up 5s\nclients 1\nmix put 1\nat 2s %s %s for 7s\n",
                            faults[i][0], faults[i][1]);
        double alone_us = measure(MEASURE_PUT_P50, text);
        (void) snprintf(text + used, sizeof text - (size_t) used, "at 3s %s 1us for 1s",
                        faults[i][0]);
        assert_true(alone_us > 15 * MS);
        assert_in_range(measure(MEASURE_PUT_P50, text), alone_us * 2 / 3, alone_us * 3 / 2);
    }
}

TEST(test_versions_step_that_mends_restores_all_that_it_names)
{
    static const char *const cases[] = {
        "at 1s isolate all for 9s\nat 1s cut all->all\nat 2s heal",
        "at 1s isolate all for 9s\nat 1s clog all->all for 9s\nat 2s join all<->all",
        "at 1s partition 1 | 2 | 3 for 9s\nat 1s link all->all loss 100%\nat 2s rejoin all",
        "at 1s crash all for 9s\nat 2s restart\nat 2.5s crash all for 1ms",
        "at 1s disk all slow 500ms\nat 2s disk all slow 1\nat 2s disk all slow 2 for 1ms",
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        char text[TEXT_MAX];
        (void) snprintf(text, sizeof text, "length 7s warm-up 5s\nclients 2 timeout 1s\n%s",
                        cases[i]);
        if (!(measure(MEASURE_PUT_P50, text) < 20 * MS)) {
            fail_msg("the cluster has not recovered:\n%s", text);
        }
    }
}

TEST(test_versions_link_faults_keep_the_parts_that_later_ones_leave_out)
{
    const char *lossy = "length 3s\nat 1s link all<->all loss 5%\nat 1s link all<->all";
    assert_true(run("%s delay 2ms", lossy).counts[COUNT_DROPPED] > 10);
    assert_int_equal(run("%s loss 0", lossy).counts[COUNT_DROPPED], 0);
    assert_int_equal(run("scenario 2\n%s delay 2ms", lossy).counts[COUNT_DROPPED], 0);
}

TEST(test_versions_fault_follows_another_without_a_gap)
{
    for (unsigned version = 2; version <= 3; version++) {
        struct run_result r = run("scenario %u\nlength 5s\nat 2s crash follower for 1s\n"
                                  "at 3s crash follower1 follower2 for 1s",
                                  version);
        assert_int_equal(r.counts[COUNT_CRASHES], 3);
        assert_string_equal(r.undone, "");
    }
}

/* ---- Lost packets ---- */

TEST(test_versions_loss_reorders_only_in_version_2_or_if_the_script_says)
{
    static const struct {
        const char *lines;
        bool reorders;
    } cases[] = {
        {"scenario 2\nnetwork loss 2%", true},  {"network loss 2%", false},
        {"at 1s link 1<->2 loss 2%", false},    {"network loss 2% reorder on", true},
        {"network loss 2% duplicate 1%", true}, {"at 1s link 1<->2 loss 2% delay 1ms..9ms", true},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct run_result r = run("%s\nlength 3s\nclients 8 think 10ms", cases[i].lines);
        assert_true(r.counts[COUNT_DROPPED] > 0);
        assert_int_equal(r.counts[COUNT_REORDERED] > 0, cases[i].reorders);
    }
}

TEST(test_tcp_loss_costs_a_round_trip_only_if_a_packet_follows)
{
    struct tcp_sender sender = {0};
    struct tcp_fate fate = {0};
    struct rng rng;
    uint64_t now_us = 0;
    rng_init(&rng, 1);
    while (!fate.is_tail) {
        now_us += 10000 * MS;
        fate = tcp_send(&sender, &rng, (struct tcp_packet) {now_us, 4 * MS, 1000});
    }
    assert_int_equal(fate.delay_us, TCP_TIMEOUT_US + 4 * MS);
    struct tcp_sender idle = sender;
    struct tcp_packet next = {now_us + MS, 4 * MS, 0};
    assert_int_equal(fate.delay_us - tcp_send(&sender, &rng, next).saved_us, 5 * MS);
    assert_int_equal(tcp_send(&sender, &rng, next).saved_us, 0);
    next.left_us = now_us + TCP_TIMEOUT_US;
    assert_int_equal(tcp_send(&idle, &rng, next).saved_us, 0);
}

TEST(test_tcp_loss_that_ends_lets_the_next_retransmission_through)
{
    struct tcp_sender sender = {0};
    struct rng rng;
    rng_init(&rng, 1);
    struct tcp_fate fate = tcp_send(&sender, &rng, (struct tcp_packet) {MS, 4 * MS, 10000});
    assert_true(fate.breaks);
    assert_int_equal(tcp_loss_ends(&sender, &fate, MS, 300 * MS), 2400 * MS);
    assert_int_equal(fate.delay_us, 604 * MS);
    assert_false(fate.breaks);
    assert_int_equal(sender.silent_until_us, 605 * MS);
}

TEST(test_tcp_loss_does_not_outlast_its_fault_by_more_than_a_timeout)
{
    for (unsigned seed = 1; seed <= 5; seed++) {
        (void) run("seed %u\nlength 4s\nclients 8 probes on\nexpect available within 450ms\n"
                   "at 2s link all<->all loss 60%% for 150ms",
                   seed);
    }
}

TEST(test_tcp_loss_of_everything_breaks_the_connection_and_is_reported)
{
    const char *head = "length 5s\nclients 2";
    assert_true(run("%s\nat 1s link 1->2 loss 100%% for 3s", head).counts[COUNT_LOSS_REPORTS] >
                run("%s", head).counts[COUNT_LOSS_REPORTS]);
}

TEST(test_tcp_loss_of_everything_does_not_multiply_the_hellos)
{
    const char *head = "length 4s\nclients 1\nat 2s crash 1 for 1ms\nat 2s";
    assert_true(run("%s link 1->all loss 100%% for 800ms", head).counts[COUNT_EVENTS] <
                2 * run("%s cut 1->all for 800ms", head).counts[COUNT_EVENTS]);
}

/* The bounds are a third of and three times what Linux gave on loopback under this load. */
TEST(test_tcp_loss_costs_about_what_it_does_in_the_kernel)
{
    static const struct {
        const char *engine, *loss;
        enum measure what;
        double kernel_us;
    } cases[] = {
        {"raft", "0.1%", MEASURE_GAP, 20 * MS},
        {"raft", "1%", MEASURE_PUT_P50, 700},
        {"paxos", "1%", MEASURE_PUT_P50, 1400},
        {"paxos", "5%", MEASURE_PUT_P50, 81 * MS},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        char text[TEXT_MAX];
        (void) snprintf(text, sizeof text,
                        "engine %s\nlength 12s warm-up 2s\nmix put 1 get 1\n"
                        "clients 600 keys 1000 rate 1000 value 256 timeout 500ms retry 0%% "
                        "sticky on probes on\n"
                        "network delay 20us..80us\ndisk log 200us..400us\n"
                        "at 2s link all<->all loss %s",
                        cases[i].engine, cases[i].loss);
        assert_in_range(measure(cases[i].what, text), cases[i].kernel_us / 3,
                        cases[i].kernel_us * 3);
    }
}
