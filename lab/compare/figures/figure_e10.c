/*
 * figure_e10.c - E10: every set of directed cuts of three and of five nodes, on every engine.
 *
 * Exhaustive up to symmetry (cut_space.h). Quick: three nodes as ever, five by a sample of classes.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "lab/compare/cut_run.h"
#include "lab/compare/figures/figure.h"

enum { SAMPLE_QUICK = 300 };

static const char MAJORITY[] = "any: a majority is fully connected";
static const char HUB[] = "any: a node reaches a majority both ways";

/* All classes as trials like `run`; of five nodes `most` of them, 0: all. An engine with a leader
 * is tried on the classes that keep the leader's node. */
static void add(struct experiment *e, struct cut_run run, uint32_t most, const char *row)
{
    struct cut_class *classes;
    bool leads = run.engine != NULL && engine_has_leader(run.engine);
    uint32_t count = cut_space_classes(run.nodes, leads, &classes);
    uint32_t trials = run.nodes < CUT_NODES_MAX || most == 0 || most > count ? count : most;
    struct cut_run *runs = xcalloc(trials, sizeof *runs);
    for (uint32_t i = 0; i < trials; i++) {
        runs[i] = run;
        /* One from each of as many equal parts; which one, the seed decides. */
        runs[i].class = classes[((uint64_t) i * count + e->options->seed % count) / trials];
    }
    experiment_add(e, runs, trials, row, "%u nodes", run.nodes);
    free(runs);
    free(classes);
}

static void plan(struct experiment *e)
{
    uint32_t most = experiment_trials(e, 0, SAMPLE_QUICK);
    most = e->options->trials != 0 ? e->options->trials : most;
    for (uint32_t nodes = 3; nodes <= CUT_NODES_MAX; nodes += 2) {
        for (uint32_t i = 0; engine_at(i) != NULL; i++) {
            const struct cut_run run = {.engine = engine_at(i), .nodes = nodes};
            add(e, run, most, engine_name(engine_at(i)));
        }
        add(e, (struct cut_run){.core = true, .nodes = nodes}, 0, MAJORITY);
        add(e, (struct cut_run){.core = false, .nodes = nodes}, 0, HUB);
    }
}

#define ENGINES "[!a]*"
#define NONE(measure_) .number = {.measure = measure_, .stat = STAT_SUM}

static const struct claim CLAIMS[] = {
    {ENGINES, "3 nodes", NULL, NULL, NONE(CUT_UNRECOVERED)},
    {ENGINES, "5 nodes", NULL, NULL, NONE(CUT_UNRECOVERED)},
    {ENGINES, "3 nodes", NULL, NULL, NONE(CUT_CORE_DOWN)},
    {ENGINES, "5 nodes", NULL, NULL, NONE(CUT_CORE_DOWN)},
    /* More than is promised: it is enough that one node can gather a quorum. */
    {"multipaxos|raft", "*", NULL, NULL, NONE(CUT_HUB_DOWN)},
    /* A leaderless engine serves there only who asks that very node: short runs can end before. */
    {"paxos", "*", NULL, NULL, .number = {.measure = CUT_HUB_DOWN, .stat = STAT_MEAN},
     .high = 0.03},
    {ENGINES, "*", NULL, NULL, NONE(CUT_WONDER)},
};

static void show(struct figure *f)
{
    static const struct number numbers[] = {
        {CUT_UP, .stat = STAT_COUNT, .title = "classes run"},
        {CUT_UP, .stat = STAT_MEAN},
        {CUT_UNRECOVERED, .stat = STAT_SUM},
        {CUT_CORE_DOWN, .stat = STAT_COUNT, .title = "with majority"},
        {CUT_CORE_DOWN, .stat = STAT_SUM, .title = "of it down"},
        {CUT_CORE_FIRST, .stat = STAT_MAX, .title = "slowest write"},
        {CUT_CORE_PART, .stat = STAT_SUM, .title = "in part"},
        {CUT_HUB_DOWN, .stat = STAT_COUNT, .title = "with hub"},
        {CUT_HUB_DOWN, .stat = STAT_SUM, .title = "of it down"},
        {CUT_LEADER_UP, .stat = STAT_MEAN},
        {CUT_OTHER_UP, .stat = STAT_MEAN},
        {CUT_UNDECIDED, .stat = STAT_SUM},
        {CUT_HEAL, .stat = STAT_MAX},
    };
    const struct experiment *e = &f->e;
    experiment_list(
        e, "*", "*", numbers, ARRAY_SIZE(numbers),
        figure_table(f, "All sets of directed cuts",
                     "Majority: a majority whose members all reach each other in both directions. "
                     "Hub: a node that reaches a majority in both directions; without one, no node "
                     "can gather a quorum. Available: the sets in which a write issued during the "
                     "cut was answered before the links healed. Slowest write: the longest time "
                     "from the cut to the first such answer, among the sets with a majority. In "
                     "part: a node in the majority got no answer, because the leader is in another "
                     "majority that it only partly reaches, and messages are not relayed."));
    for (uint32_t nodes = 3; nodes <= CUT_NODES_MAX; nodes += 2) {
        struct number by_cuts[CUT_LINKS_MAX + 1];
        char titles[CUT_LINKS_MAX + 1][16], columns[16], title[64];
        const uint32_t links = cut_space_links(nodes);
        for (uint32_t k = 0; k <= links; k++) {
            (void) snprintf(titles[k], sizeof titles[k], "%u cuts", k);
            by_cuts[k] =
                (struct number){.measure = CUT_UP_AT + k, .stat = STAT_MEAN, .title = titles[k]};
        }
        (void) snprintf(columns, sizeof columns, "%u nodes", nodes);
        (void) snprintf(title, sizeof title, "Share of sets that are available, %u nodes", nodes);
        experiment_list(e, "*", columns, by_cuts, links + 1, figure_table(f, title, NULL));
        const struct profile p = {.title = title,
                                  .x_title = "directed cuts",
                                  .y_title = "share of sets",
                                  .first = CUT_UP_AT,
                                  .count = links + 1,
                                  .x_step = 1};
        experiment_plot_profile(e, "*", columns, &p, &f->plots);
    }
    const struct number up = numbers[1];
    figure_finding(f,
                   "Every engine stayed safe and recovered under every set of cuts tried. Engines "
                   "with a leader answer writes if and only if some node reaches a majority in "
                   "both directions; the members of that majority need not reach each other. With "
                   "five nodes, %.1f %% of all sets of cuts have such a node, and %.1f %% have a "
                   "fully connected majority.",
                   100 * experiment_value(e, HUB, "5 nodes", up),
                   100 * experiment_value(e, MAJORITY, "5 nodes", up));
}

const struct figure_ops figure_e10 = {
    .name = "e10",
    .title = "Every set of cuts of three and five nodes",
    .source =
        "Alquraan, Takruri, Alfatafta, Al-Kiswany: An Analysis of Network-Partitioning Failures in "
        "Cloud Systems, OSDI 2018: 136 failures in 25 systems, 27 % with data loss, 83 % "
        "reproducible on 3 nodes; and 32 more found by cutting links in 7 systems (NEAT)",
    .setup =
        "Simulator. Write, cut, write, heal, write, read all: 8 clients write and read through any "
        "node, and node 1 is the leader when the links are cut. The election timeout is 100 ms, "
        "and the cut lasts 8 timeouts. Histories are checked for linearizability. A quick run only "
        "samples the cuts of five nodes.",
    .kind = &cut_kind,
    .plan = plan,
    .claims = CLAIMS,
    .claims_count = ARRAY_SIZE(CLAIMS),
    .show = show,
};
