/*
 * test_cut_run.c - the run of figure E10 tells what is available from what is not, and who answers.
 *
 * run-tests: long, also in asan-test
 */
#include <math.h>

#include "lab/compare/cut_run.h"
#include "lab/compare/figures/figure.h"
#include "tests/support/test.h"

static const char *const engines[] = {"raft", "multipaxos", "paxos"};

struct result {
    double v[CUT_VALUES];
};

static struct result run(const char *engine, uint32_t nodes, uint32_t cuts)
{
    const struct cut_run one = {.engine = engine_by_name(engine),
                                .nodes = nodes,
                                .class = {cuts, 1}};
    struct result r;
    struct outcome o = {.seed = 1, .values = r.v};
    for (uint32_t i = 0; i < CUT_VALUES; i++) {
        r.v[i] = NAN;
    }
    cut_kind.run(&one, &o);
    assert_false(o.misplaced);
    if (o.failure[0] != '\0' || r.v[CUT_UNRECOVERED] != 0) {
        fail_msg("%s, cuts 0x%x: %s", engine, (unsigned) cuts, o.failure);
    }
    return r;
}

/* Both ways between a node and all others. */
static uint32_t isolated(uint32_t nodes, uint32_t node)
{
    uint32_t cuts = 0;
    for (uint32_t other = 1; other <= nodes; other++) {
        if (other != node) {
            cuts |= UINT32_C(1) << cut_space_bit(nodes, node, other);
            cuts |= UINT32_C(1) << cut_space_bit(nodes, other, node);
        }
    }
    return cuts;
}

TEST(test_cut_run_without_cuts_everybody_answers)
{
    for (uint32_t e = 0; e < 3; e++) {
        struct result r = run(engines[e], 5, 0);
        assert_true(r.v[CUT_CORE_FIRST] < CUT_ELECTION_US);
        assert_true(r.v[CUT_OTHER_UP] == 1 && !(r.v[CUT_LEADER_UP] < 1));
        assert_true(r.v[CUT_LEADERS] == 0);
    }
}

/* R11: the majority goes on, whoever was cut off, and whoever was cut off does not answer (R9). */
TEST(test_cut_run_isolated_leader_is_replaced)
{
    for (uint32_t e = 0; e < 3; e++) {
        bool leads = engine_has_leader(engine_by_name(engines[e]));
        struct result r = run(engines[e], 3, isolated(3, 1));
        assert_true(r.v[CUT_CORE_DOWN] == 0 && r.v[CUT_CORE_PART] == 0);
        assert_true(leads ? r.v[CUT_LEADER_UP] == 0 && r.v[CUT_OTHER_UP] == 1
                          : r.v[CUT_OTHER_UP] * 3 == 2);
        assert_true(r.v[CUT_LEADERS] <= 2);
        r = run(engines[e], 5, isolated(5, 4));
        assert_true(r.v[CUT_CORE_PART] == 0);
        assert_true(r.v[CUT_OTHER_UP] * (leads ? 4 : 5) == (leads ? 3 : 4));
    }
}

TEST(test_cut_run_with_all_links_cut_nobody_answers)
{
    for (uint32_t e = 0; e < 3; e++) {
        struct result r = run(engines[e], 3, 63);
        assert_true(r.v[CUT_UP] == 0 && r.v[CUT_WONDER] == 0 && r.v[CUT_OTHER_UP] == 0);
        assert_true(r.v[CUT_HEAL] < 4 * CUT_ELECTION_US);
    }
}

/* Three nodes in full, five by a sample; what is so of the sets themselves is of all of them. */
TEST(test_cut_run_figure_tries_all_classes)
{
    static const struct number up = {CUT_UP, .stat = STAT_MEAN};
    static const struct number runs = {CUT_UP, .stat = STAT_COUNT};
    const struct experiment_options options = {.seed = 3,
                                               .trials = 10,
                                               .workers = 2,
                                               .program = "synod-sim"};
    struct figure f;
    assert_int_equal(figure_make(&f, figure_by_name("e10"), &options), OK);
    assert_int_equal(f.failed, 0);
    assert_true(experiment_value(&f.e, "paxos", "3 nodes", runs) == 16);
    assert_true(experiment_value(&f.e, "raft", "3 nodes", runs) == 36);
    assert_true(experiment_value(&f.e, "raft", "5 nodes", runs) == 10);
    /* Of 3 pairs at least one: 64 - 3^3. */
    assert_true(experiment_value(&f.e, "*", "3 nodes", up) * 64 == 37);
    assert_true(experiment_value(&f.e, "any: a majority*", "5 nodes", up) <
                experiment_value(&f.e, "any: a node*", "5 nodes", up));
    figure_release(&f);
}
