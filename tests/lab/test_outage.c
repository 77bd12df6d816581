/*
 * test_outage.c - outages: the graphs are what they say, runs repeat, and what is known of each
 * elector from the papers shows in short ones (R11).
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "lab/compare/outage.h"
#include "tests/support/test.h"

enum { T = 100000, LASTS = 20 * T };

static const struct outage_system CLASSIC_RAFT = {"Raft", "raft", false, false, false};
static const struct outage_system CLASSIC_PAXOS = {"MP", "multipaxos", false, false, false};
static const struct outage_system BOTH = {"Raft, PV+CQ", "raft", true, true, false};

static struct outage_system full(const struct engine_ops *engine)
{
    return (struct outage_system){engine_name(engine), engine_name(engine), true, true, true};
}

static struct outage outage(struct outage_system system, enum outage_graph graph)
{
    return (struct outage){.system = system, .graph = graph, .election_us = T, .lasts_us = LASTS};
}

struct result {
    double v[OUTAGE_VALUES];
};

static struct result run(struct outage_system system, enum outage_graph graph)
{
    struct result r;
    struct outcome outcome = {.seed = 1, .values = r.v};
    struct outage o = outage(system, graph);
    outage_kind.run(&o, &outcome);
    assert_false(outcome.misplaced);
    if (outcome.failure[0] != '\0') {
        fail_msg("%s", outcome.failure);
    }
    return r;
}

TEST(test_outage_every_scenario_is_possible)
{
    const struct outcome first = {.seed = 1};
    for (uint32_t e = 0; engine_at(e) != NULL; e++) {
        for (uint32_t g = 0; g < OUTAGE_GRAPHS; g++) {
            for (uint64_t t = 50000; t <= 5000000; t *= 10) {
                struct outage o = outage(full(engine_at(e)), g);
                struct scenario s;
                struct buf error;
                o.election_us = t;
                o.lasts_us = 60000000;
                assert_true(outage_kind.scenario(&o, &first, &s));
                buf_init(&error, 256);
                if (scenario_check(&s, &error) != OK) {
                    fail_msg("%s: %.*s", outage_title(g), (int) error.size,
                             (const char *) error.data);
                }
                buf_release(&error);
                scenario_release(&s);
            }
        }
    }
}

/* Which links are cut right after the links break, from the steps alone. */
static uint32_t cut_links(const struct scenario *s, uint64_t at_us, bool cut[8][8])
{
    uint32_t count = 0;
    memset(cut, 0, sizeof(bool[8][8]));
    for (uint32_t i = 0; i < s->steps_count && s->steps[i].at_us <= at_us; i++) {
        const struct scenario_step *step = &s->steps[i];
        if (step->kind == STEP_CUT) {
            cut[step->a][step->b] = true;
            cut[step->b][step->a] = cut[step->b][step->a] || step->both;
        }
    }
    for (uint32_t a = 1; a <= s->nodes; a++) {
        for (uint32_t b = 1; b <= s->nodes; b++) {
            count += cut[a][b] ? 1 : 0;
        }
    }
    return count;
}

TEST(test_outage_graphs_cut_what_their_papers_say)
{
    static const uint32_t links[OUTAGE_GRAPHS] = {
        [OUTAGE_QUORUM_LOSS] = 12, [OUTAGE_CONSTRAINED] = 14, [OUTAGE_CHAINED] = 2,
        [OUTAGE_TWO_LEAVES] = 10,  [OUTAGE_LEADER_LEAF] = 4,  [OUTAGE_MUTE] = 4,
        [OUTAGE_DEAF] = 4,         [OUTAGE_HALF_MUTE] = 1,    [OUTAGE_HALF_DEAF] = 1,
        [OUTAGE_FLAPPING] = 2,
    };
    const struct outcome first = {.seed = 1};
    for (uint32_t g = 0; g < OUTAGE_GRAPHS; g++) {
        struct outage o = outage(BOTH, g);
        struct scenario s;
        bool cut[8][8];
        assert_true(outage_kind.scenario(&o, &first, &s));
        assert_int_equal(cut_links(&s, outage_cut_us(&o), cut), links[g]);
        /* The hub and the leader of the constrained election do not hear each other either. */
        assert_int_equal(cut[1][3] && cut[3][1], g == OUTAGE_CONSTRAINED || g == OUTAGE_CHAINED);
        assert_int_equal(s.steps[s.steps_count - 1].kind, STEP_HEAL);
        scenario_release(&s);
    }
}

TEST(test_outage_run_is_a_function_of_its_outage)
{
    struct result a = run(CLASSIC_RAFT, OUTAGE_QUORUM_LOSS);
    struct result b = run(CLASSIC_RAFT, OUTAGE_QUORUM_LOSS);
    assert_memory_equal(&a, &b, sizeof a);
    assert_true(a.v[OUTAGE_WRITES] > 0);
}

/* The mirror image of Omni-Paxos, table 1. */
TEST(test_outage_classic_electors_die_where_published)
{
    struct result r = run(CLASSIC_PAXOS, OUTAGE_QUORUM_LOSS);
    assert_true(r.v[OUTAGE_DOWN] > LASTS * 0.9 && r.v[OUTAGE_DEAD] == 1);
    assert_true(r.v[OUTAGE_FIRST] == LASTS && r.v[OUTAGE_LEADERS] == 0);
    assert_true(run(CLASSIC_RAFT, OUTAGE_CONSTRAINED).v[OUTAGE_DOWN] > LASTS * 0.9);
    assert_true(run(BOTH, OUTAGE_CONSTRAINED).v[OUTAGE_DOWN] > LASTS * 0.9);
    assert_true(run(CLASSIC_PAXOS, OUTAGE_CONSTRAINED).v[OUTAGE_ELECTIONS] < 4);
    assert_true(run(BOTH, OUTAGE_QUORUM_LOSS).v[OUTAGE_ELECTIONS] < 4);
}

/* R11: the gate, for every graph that has a majority to go on with. */
TEST(test_outage_quorum_connected_is_down_at_most_four_timeouts)
{
    for (uint32_t e = 0; engine_at(e) != NULL; e++) {
        for (uint32_t g = 0; g < OUTAGE_GRAPHS; g++) {
            struct result r = run(full(engine_at(e)), g);
            if (r.v[OUTAGE_ELECTIONS] > 4) {
                fail_msg("%s, %s: down for %.2f time-outs", engine_name(engine_at(e)),
                         outage_title(g), r.v[OUTAGE_ELECTIONS]);
            }
        }
    }
}

TEST(test_outage_measures_agree_with_each_other)
{
    struct outage o = outage(full(engine_by_name("raft")), OUTAGE_LEADER_LEAF);
    struct result r = run(o.system, OUTAGE_LEADER_LEAF);
    double bucket_us = (double) outage_bucket_us(&o);
    uint32_t first = (uint32_t) (outage_lead_us(&o) / outage_bucket_us(&o));
    uint32_t last = (uint32_t) ((outage_lead_us(&o) + LASTS) / outage_bucket_us(&o));
    double inside = 0;
    for (uint32_t i = first + 1; i < last; i++) {
        inside += r.v[OUTAGE_RATES + i] * bucket_us / 1e6;
    }
    double ends = (r.v[OUTAGE_RATES + first] + r.v[OUTAGE_RATES + last]) * bucket_us / 1e6;
    double writes = r.v[OUTAGE_WRITES] * LASTS / 1e6;
    assert_true(inside <= writes + 0.5 && writes <= inside + ends + 0.5);
    assert_true(r.v[OUTAGE_FIRST] >= T / 2.0 && r.v[OUTAGE_FIRST] <= r.v[OUTAGE_DOWN] + T);
    assert_true(r.v[OUTAGE_LEADERS] >= 1 && r.v[OUTAGE_CAMPAIGNS] >= r.v[OUTAGE_LEADERS]);
    assert_true(r.v[OUTAGE_DEAD] == 0);
}

/* What a page prints is for a shell: it writes the scenario to a file, here it is read back. */
TEST(test_outage_command_is_the_same_scenario)
{
    const struct experiment_options options = {.program = "cat run.fault; rm -r \"$PWD\" #"};
    const struct outcome first = {.seed = 1};
    const struct outage o = outage(BOTH, OUTAGE_CHAINED);
    struct experiment e;
    struct scenario s;
    struct buf expected;
    char text[1 << 14], line[1 << 14];
    experiment_init(&e, &outage_kind, &options);
    experiment_add(&e, &o, 1, "a", "b");
    char *command = experiment_command(&e, e.settings, &first);
    (void) snprintf(line, sizeof line, "cd $(mktemp -d) && %s", command);
    FILE *pipe = popen(line, "r");
    assert_non_null(pipe);
    size_t size = fread(text, 1, sizeof text, pipe);
    assert_int_equal(pclose(pipe), 0);
    buf_init(&expected, sizeof text);
    assert_true(outage_kind.scenario(&o, &first, &s));
    assert_int_equal(scenario_print(&s, &expected), OK);
    assert_int_equal(size, expected.size);
    assert_memory_equal(text, expected.data, size);
    scenario_release(&s);
    buf_release(&expected);
    free(command);
    experiment_release(&e);
}
