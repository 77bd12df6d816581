/*
 * test_roles.c - steps that name their targets by role, and what a script requires of its run.
 */
#include "lab/scenario/roles.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "lab/real/etcd/etcd.h"
#include "lab/sim/sim.h"
#include "tests/support/test.h"

enum { TEXT_MAX = 1024 };

/* Five nodes with light load for three seconds, and these lines. */
static int load(const char *engine, const char *lines, struct scenario *s, char error[TEXT_MAX])
{
    char text[TEXT_MAX];
    struct buf why;
    (void) snprintf(text, sizeof text,
                    "scenario 2\nengine %s\nnodes 5\nlength 3s\noption election 100ms\n"
                    "option heartbeat 20ms\noption gossip 50ms\n%s",
                    engine, lines);
    buf_init(&why, TEXT_MAX - 1);
    int err = scenario_parse(bytes_str(text), s, &why);
    err = err == OK ? scenario_check(s, &why) : err;
    (void) snprintf(error, TEXT_MAX, "%.*s", (int) why.size, why.size > 0 ? (char *) why.data : "");
    buf_release(&why);
    return err;
}

static void note_crash(void *ctx, const struct trace_event *event)
{
    char *crashed = ctx;
    if (event->kind == TRACE_FAULT && strcmp(event->note, "crash") == 0) {
        size_t size = strlen(crashed);
        (void) snprintf(crashed + size, TEXT_MAX - size, "%u", event->node);
    }
}

/* Returns whether the run is as its script expects. `crashed` gets the nodes that were killed. */
static bool simulate(const char *engine, const char *lines, struct run_result *result,
                     char crashed[TEXT_MAX])
{
    struct scenario s;
    if (load(engine, lines, &s, crashed) != OK) {
        fail_msg("%s", crashed);
    }
    sim_execute(&s, &(struct run_hooks) {.trace = {note_crash, crashed}}, result);
    bool good = run_as_expected(&s, result);
    scenario_release(&s);
    return good;
}

TEST(test_roles_followers_are_the_running_voters_after_the_leader)
{
    const bool voters[SCENARIO_NODES_MAX + 1] = {false, true, false, true, true, true};
    static const struct roles led = {{4, 5, 1, 3}};
    static const struct roles leaderless = {{0, 5, 1, 3}};
    static const struct roles none = {{0}};
    struct roles roles = roles_assign(voters, 4, true);
    assert_memory_equal(&roles, &led, sizeof roles);
    roles = roles_assign(voters, 4, false);
    assert_memory_equal(&roles, &leaderless, sizeof roles);
    roles = roles_assign(voters, 0, false);
    assert_memory_equal(&roles, &none, sizeof roles);
}

TEST(test_roles_resolve_puts_numbers_in_their_place)
{
    static const struct roles roles = {{4, 5, 1, 3}};
    static const char *const cases[][2] = {
        {"at 1s crash follower for 1s", "at 1s crash 5 for 1s"},
        {"at 1s transfer follower3", "at 1s transfer 3"},
        {"at 1s cut follower2->leader", "at 1s cut 1->4"},
        {"at 1s cut 2<->follower1", "at 1s cut 2<->5"},
        {"at 1s partition leader follower2 | rest", "at 1s partition 1 4 | 2 3 5"},
        {"at 1s partition rest | 2", "at 1s partition 1 3 4 5 | 2"},
        {"at 1s partition follower | leader", "at 1s partition 5 | 4"},
        {"at 1s crash n1", "at 1s crash 1"},
        {"at 1s cut n1 -> 2 for 1s", "at 1s cut 1->2 for 1s"},
        {"at 1s cut leader<-> all", "at 1s cut 4<->all"},
        {"at 1s partition 1 2|3 |4", "at 1s partition 1 2 | 3 | 4"},
        {"at 1s crash follower4", NULL},
        {"at 1s partition follower4 | rest", NULL},
        {"at 1s cut leader->4", NULL},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        char error[TEXT_MAX];
        struct scenario s;
        struct scenario_step step;
        struct buf text;
        assert_int_equal(load("raft", cases[i][0], &s, error), OK);
        assert_int_equal(roles_resolve(&roles, &s.steps[0], s.nodes, &step), cases[i][1] != NULL);
        buf_init(&text, TEXT_MAX);
        if (cases[i][1] != NULL) {
            scenario_print_step(&step, &text);
            assert_true(bytes_equal(buf_bytes(&text), bytes_str(cases[i][1])));
        }
        buf_release(&text);
        scenario_release(&s);
    }
}

TEST(test_roles_and_requirements_are_printed_as_they_were_read)
{
    static const char lines[] = "at 1s cut follower2<->leader for 1s\n"
                                "at 2s partition leader follower1 | follower4 rest\n"
                                "at 2s disk follower3 eio sync\n"
                                "require faults\n"
                                "require leader stays from 1s to 2s\n"
                                "require leader 3 at 1s\n"
                                "require leader is 2 from 1s to 2s times 3\n"
                                "require writes 10\n"
                                "require never leader elected from 1s to 2s\n"
                                "require count joins 2\n"
                                "require reached replica_stale\n";
    char error[TEXT_MAX];
    struct scenario s;
    struct buf text;
    assert_int_equal(load("raft", lines, &s, error), OK);
    buf_init(&text, 4 * (size_t) TEXT_MAX);
    assert_int_equal(scenario_print(&s, &text), OK);
    assert_non_null(memmem(text.data, text.size, lines, strlen(lines)));
    buf_release(&text);
    scenario_release(&s);
}

TEST(test_roles_and_requirements_that_cannot_be_are_refused)
{
    static const char *const cases[][2] = {
        {"at 1s crash follower5", "there is no follower5 in a cluster of 5"},
        {"at 1s crash follower follower1", "`follower1`: each node may be named only once"},
        {"at 1s restart follower", "this step takes a node's number"},
        {"at 1s cut leader->leader", "this names one role twice"},
        {"at 1s cut leader->it", "this step takes a role, or a node's number"},
        {"at 1s kill leader", "write `crash`"},
        {"at 1s link all loss 10%", "`all<->all`"},
        {"at 1s cut ->leader", "a link is expected"},
        {"at 1s partition leader | 2", "by number or by role, not both"},
        {"at 1s partition leader | leader", "each node once"},
        {"at 1s partition rest", "no node is named"},
        {"require", "the line ends where a condition is expected"},
        {"require luck", "or faults, leader stays, leader N at, count, reached, never"},
        {"require faults", "the script has no faults"},
        {"require leader 6 at 1s", "there is no such node"},
        {"require leader 2", "the line ends where at is expected"},
        {"require leader stays from 4s", "its time is after `length`"},
        {"require no leader from 2s to 1s", "`to` must be later than `from`"},
        {"require never", "the line ends where a condition is expected"},
        {"require never faults", "unknown condition"},
        {"require never commit 1 times 2", "`never` takes no `times`"},
        {"require never commit 1 from 1s to 9s", "its span must lie within `length`"},
        {"require count sheep 3", "unknown count; one of lost-messages,"},
        {"require reached rome", "unknown path"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        char error[TEXT_MAX];
        struct scenario s;
        if (load("raft", cases[i][0], &s, error) == OK || strstr(error, cases[i][1]) == NULL) {
            fail_msg("%s: %s", cases[i][0], error);
        }
        scenario_release(&s);
    }
}

#define NO_MAJORITY "at 1s partition 1 2 | 3 4 | 5\n"
#define TRANSFER "at 1s transfer follower\n"
#define FOUR_LEADS "at 1s transfer 4\nat 1.2s transfer 4\nrequire leader 4 at 1.5s\n"

/* In Basic Paxos, the first member that runs stands in for the leader. */
TEST(test_roles_stay_the_same_for_steps_of_one_moment)
{
    static const char *const cases[][2] = {{"raft", "1245"},
                                           {"multipaxos", "1245"},
                                           {"paxos", "3412"}};
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        char crashed[TEXT_MAX];
        struct run_result result;
        assert_true(simulate(cases[i][0],
                             FOUR_LEADS "at 1.5s crash follower2 follower3 for 100ms\n"
                                        "at 2s crash leader for 100ms\n"
                                        "at 2s crash follower for 100ms\n"
                                        "require faults\n",
                             &result, crashed));
        assert_string_equal(crashed, cases[i][1]);
    }
}

TEST(test_run_that_misses_a_requirement_is_void_and_not_red)
{
    static const struct {
        const char *engine;
        const char *lines;
        const char *unmet; /* NULL: the run counts */
    } cases[] = {
        {"raft", "at 2s crash follower\nrequire leader stays", NULL},
        {"raft", "at 2s crash leader\nrequire leader stays from 1s to 1.9s", NULL},
        {"raft", "at 2s crash leader\nrequire leader stays from 2s", "lost leadership at 2.000 s"},
        {"raft", "require leader stays from 1ms", "there was no leader at that time"},
        {"raft", FOUR_LEADS "require leader 5 at 2s", "require leader 5 at 2s: node 4 led"},
        {"raft", "at 2s crash leader\nrequire leader changes from 2s", NULL},
        {"raft", "at 2s crash follower\nrequire leader changes from 2s", "never happened"},
        {"raft", "at 2s crash leader\nrequire leader changes from 1s to 2s", "never happened"},
        {"raft", "at 2s crash 1\nrequire stops 1 times 2", "happened only 1 of 2 times"},
        {"raft", "at 0 crash leader\nrequire faults", "`at 0 crash leader` never happened"},
        {"raft", "at 1s crash 1\nat 2s crash 1\nrequire faults", "`at 2s crash 1` never happened"},
        {"raft", "at 1s crash 1\nwhen stops 1 times 2 heal\nrequire faults", "only 1 of 2 times"},
        {"raft", "at 1s disk follower eio\nrequire faults", NULL},
        {"raft",
         "clients 0\nat 1s crash 1 2 3\nat 1s disk 1 wipe\nat 1s disk 2 wipe\n"
         "at 1s disk 3 wipe\nat 2s disk 4 eio\nrequire faults",
         "only 0 of 1 disk errors hit a write"},
        {"raft", "network loss 5%\nrequire count lost-messages 5", NULL},
        {"raft", "require count lost-messages 5", "never happened"},
        {"raft", FOUR_LEADS "at 2s transfer 5\nrequire reached raft_transfer_done", NULL},
        {"raft", "require reached replica_stale", "never happened"},
        {"raft", "require writes 1000\nexpect red", "never happened"},
        {"raft", NO_MAJORITY "require never leader elected from 1.1s", NULL},
        {"raft", "require never leader elected", "it happened at 0."},
        {"raft", "at 2s crash leader\nrequire never leader changes", "it happened at 2."},
        {"raft", "at 2s crash leader\nrequire never leader changes to 1.9s", NULL},
        {"raft", TRANSFER "require never election starts from 1s", "it happened at 1."},
        {"multipaxos", TRANSFER "require never election starts from 1s", "it happened at 1."},
        {"raft", NO_MAJORITY "require never writes 1 from 1.2s", NULL},
        {"raft", "require never writes 1 from 1.2s", "it happened at 1."},
        {"paxos", NO_MAJORITY "require never commit 1 from 1.2s", NULL},
        {"paxos", "require never commit 1 from 1.2s", "it happened at 1."},
        {"paxos", "require reached raft_transfer_done", NULL},
        {"paxos", "when no leader crash 1\nrequire faults\nrequire leader changes", NULL},
        {"paxos", "when stops 2 crash 1\nrequire faults", "never happened"},
        {"paxos", "when no leader crash 1\nwhen stops 2 crash 3\nrequire faults", "`when stops 2"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        char crashed[TEXT_MAX];
        struct run_result result;
        const char *unmet = cases[i].unmet;
        bool good = simulate(cases[i].engine, cases[i].lines, &result, crashed);
        if (result.red || good != (unmet == NULL) || (!good && !strstr(result.unmet, unmet))) {
            fail_msg("case %zu: %s%s", i, result.unmet, result.text);
        }
    }
}

TEST(test_condition_that_a_run_cannot_observe_is_unchecked)
{
    static const char *const cases[][3] = {
        {"paxos", "require never leader elected from 2s", "`require never leader elected from 2s`"},
        {"paxos", "require leader changes", "`require leader changes`"},
        {"paxos", "require never stops 1", ""},
        {"raft", "require never leader elected from 2s", ""},
        {"paxos", "require leader stays from 2s", "`require leader stays from 2s`"},
        {"raft", "require leader stays from 2s", ""},
        {"raft", "at 1s change 1 to paxos\nrequire leader stays", "`require leader stays`"},
        {"paxos", "require leader 3 at 2s", "`require leader 3 at 2s`"},
        {"paxos", "require reached raft_transfer_done", "`require reached raft_transfer_done`"},
        {"raft", TRANSFER "at 2s change 1 to paxos\nrequire reached raft_transfer_done", ""},
        {"paxos", "when no leader crash 1\nrequire faults", "`require faults`"},
        {"paxos", "at 1s crash leader\nrequire faults", ""},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        char crashed[TEXT_MAX];
        struct run_result result;
        assert_true(simulate(cases[i][0], cases[i][1], &result, crashed));
        assert_string_equal(result.unchecked, cases[i][2]);
    }
}

TEST(test_requirement_that_etcd_is_spared_is_unchecked)
{
    char error[TEXT_MAX];
    struct scenario s;
    assert_int_equal(load("raft", "require leader stays\nrequire leader 3 at 2s", &s, error), OK);
    etcd_drop_expectations(&s);
    assert_string_equal(s.unchecked, "`require leader stays`");
    scenario_release(&s);
}

TEST(test_run_that_breaks_a_property_is_red_and_not_void)
{
    char crashed[TEXT_MAX];
    struct run_result result;
    assert_false(simulate("raft", "require stops 1\nexpect writes 1000", &result, crashed));
    assert_true(result.red);
    assert_false(run_is_void(&result));
}

TEST(test_step_counts_only_where_it_acts)
{
    static const struct {
        const char *lines;
        enum run_counter counter;
        uint64_t count;
        const char *skipped;
    } cases[] = {
        {"at 1s disk all hang for 100ms", COUNT_HUNG_DISKS, 4, ""},
        {"at 1s disk 5 hang for 1s", COUNT_HUNG_DISKS, 0, "at 1s disk 5 hang for 1s"},
        {"at 1s disk 1 5 hang-state for 1s", COUNT_HUNG_DISKS, 1, "at 1s disk 5 hang-state for 1s"},
        {"at 1s disk 1 5 lie for 1s", COUNT_LYING_DISKS, 1, "at 1s disk 5 lie for 1s"},
        {"at 1s disk 5 slow 9", COUNT_SLOW_DISKS, 0, "at 1s disk 5 slow 9"},
        {"at 1s disk 5 slow 9\nat 2s restart 5", COUNT_SLOW_DISKS, 1, ""},
        {"at 1s slow 5 turn 1ms for 1s", COUNT_SLOW_NODES, 0, "at 1s slow 5 turn 1ms for 1s"},
        {"at 1s cut 1->5", COUNT_CUTS, 0, "at 1s cut 1->5"},
        {"at 1s cut 1->5\nat 2s restart 5", COUNT_CUTS, 1, ""},
        {"at 1s link all<->all delay 2ms\nexpect available within 1s", COUNT_BAD_LINKS, 1, ""},
        {"at 1s power-loss leader\nat 1.01s power-loss leader", COUNT_POWER_LOSSES, 1,
         "at 1.01s power-loss leader"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        char lines[TEXT_MAX / 2];
        char crashed[TEXT_MAX];
        struct run_result r;
        (void) snprintf(lines, sizeof lines,
                        "clients 4 think 30ms\nat 500ms crash 5\nrequire faults\n%s",
                        cases[i].lines);
        bool good = simulate("raft", lines, &r, crashed);
        assert_string_equal(r.skipped, cases[i].skipped);
        assert_int_equal(r.counts[cases[i].counter], cases[i].count);
        assert_int_equal(good, cases[i].skipped[0] == '\0');
    }
}
