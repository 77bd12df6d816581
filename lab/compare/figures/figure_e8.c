/*
 * figure_e8.c - E8: Omni-Paxos, table 1: who survives which partial partition.
 *
 * Three graphs of links and three election time-outs. Raft and Multi-Paxos each run with the
 * classic elector, with pre-vote and check-quorum, and with the product's elector.
 */
#include <math.h>

#include "base/mem.h"
#include "lab/compare/figures/figure.h"
#include "lab/compare/outage.h"

enum { MINUTE_US = 60000000, TRIALS = 5, TRIALS_QUICK = 3, GRAPHS = OUTAGE_CHAINED + 1 };

static const struct outage_system SYSTEMS[] = {
    {"Raft, classic", "raft", false, false, false},
    {"Raft, PV+CQ", "raft", true, true, false},
    {"Raft, quorum-connected", "raft", true, true, true},
    {"Multi-Paxos, classic", "multipaxos", false, false, false},
    {"Multi-Paxos, PV+CQ", "multipaxos", true, true, false},
    {"Multi-Paxos, quorum-connected", "multipaxos", true, true, true},
    {"Paxos, quorum-connected", "paxos", true, true, true},
};

static const struct {
    const char *name;
    uint64_t election_us;
    uint32_t minutes;
    bool quick;
} PARTITIONS[] = {
    {"50 ms", 50000, 1, false},
    {"500 ms", 500000, 1, true},
    {"5000 ms", 5000000, 1, false},
    {"500 ms, 2 minutes", 500000, 2, false},
    {"500 ms, 4 minutes", 500000, 4, false},
};
enum { PUBLISHED_PARTITIONS = 3 };

/* Down-time in ms of a partition of one minute, Omni-Paxos (EuroSys 2023), table 1. */
static const struct {
    const char *title;
    double down_ms[OUTAGE_CONSTRAINED + 1][PUBLISHED_PARTITIONS];
} PUBLISHED[] = {
    {"published: Omni-Paxos", {{288, 2047, 18501}, {302, 1438, 13530}}},
    {"published: Raft", {{364, 1824, 19503}, {59993, 59946, 59701}}},
    {"published: Raft PV+CQ", {{228, 1548, 15408}, {59993, 59946, 59701}}},
    {"published: VR", {{60000, 60000, 60000}, {60000, 60000, 60000}}},
    {"published: Multi-Paxos", {{60000, 60000, 60000}, {255, 1255, 13547}}},
};

static void plan(struct experiment *e)
{
    for (uint32_t g = 0; g < GRAPHS; g++) {
        for (uint32_t p = 0; p < ARRAY_SIZE(PARTITIONS); p++) {
            uint32_t trials = PARTITIONS[p].minutes == 1 ? TRIALS : 1;
            for (uint32_t s = 0; s < ARRAY_SIZE(SYSTEMS); s++) {
                const struct outage o = {.system = SYSTEMS[s],
                                         .graph = g,
                                         .election_us = PARTITIONS[p].election_us,
                                         .lasts_us = PARTITIONS[p].minutes * (uint64_t) MINUTE_US};
                experiment_add(e, &o,
                               experiment_trials(e, trials, PARTITIONS[p].quick ? TRIALS_QUICK : 0),
                               SYSTEMS[s].title, "%s, %s", outage_title(g), PARTITIONS[p].name);
            }
            for (uint32_t i = 0;
                 g <= OUTAGE_CONSTRAINED && p < PUBLISHED_PARTITIONS && i < ARRAY_SIZE(PUBLISHED);
                 i++) {
                experiment_publish(e, OUTAGE_DOWN, PUBLISHED[i].down_ms[g][p] * 1000,
                                   PUBLISHED[i].title, "%s, %s", outage_title(g),
                                   PARTITIONS[p].name);
            }
        }
    }
}

#define DEAD .number = {.measure = OUTAGE_DEAD, .stat = STAT_MEAN}, .low = 0.9, .high = 1
#define ALIVE .number = {.measure = OUTAGE_DEAD, .stat = STAT_MEAN}, .high = 0.1
#define LONGEST .number = {.measure = OUTAGE_ELECTIONS, .stat = STAT_MAX}, .high = 4

static const struct claim CLAIMS[] = {
    {"Raft, classic", "quorum loss*", NULL, "no: 1824 ms at 500 ms", ALIVE},
    {"Raft, PV+CQ", "quorum loss*", NULL, "no: 1548 ms at 500 ms", ALIVE},
    {"Multi-Paxos, classic", "quorum loss*", NULL, "down all the time", DEAD},
    {"Raft, classic|Raft, PV+CQ", "constrained election*", NULL, "59,946 ms of 60,000", DEAD},
    {"Multi-Paxos, classic", "constrained election*", NULL, "no: 1255 ms at 500 ms", ALIVE},
    {"Multi-Paxos, classic", "chained, 500 ms*", "writes, of a stable leader's",
     "73 % (16.05 of 21.95 million)", .number = {.measure = OUTAGE_WRITES},
     .over_row = "Multi-Paxos, quorum-connected", .high = 0.95},
    {"Multi-Paxos, classic", "chained, 500 ms*", NULL, "the ends depose each other",
     .number = {.measure = OUTAGE_LEADERS}, .low = 30, .high = INFINITY},
    {"Multi-Paxos, PV+CQ", "quorum loss*", NULL, NULL, ALIVE},
    {"Multi-Paxos, PV+CQ", "constrained election*", NULL, NULL, ALIVE},
    {"*quorum-connected", "quorum loss*", NULL, NULL, LONGEST},
    {"*quorum-connected", "constrained election*", NULL, NULL, LONGEST},
    {"*quorum-connected", "chained*", NULL, NULL, LONGEST},
};

static void show(struct figure *f)
{
    static const struct number chained[] = {{.measure = OUTAGE_WRITES},
                                            {.measure = OUTAGE_LEADERS},
                                            {.measure = OUTAGE_CAMPAIGNS}};
    const struct number down = {.measure = OUTAGE_DOWN};
    const struct experiment *e = &f->e;
    for (uint32_t g = 0; g < GRAPHS; g++) {
        char columns[EXPERIMENT_NAME_MAX], column[EXPERIMENT_NAME_MAX], title[128];
        const struct outage o = {.graph = g, .election_us = 500000, .lasts_us = MINUTE_US};
        (void) snprintf(columns, sizeof columns, "%s*", outage_title(g));
        (void) snprintf(column, sizeof column, "%s, 500 ms", outage_title(g));
        (void) snprintf(title, sizeof title, "Longest gap by election time-out, %s",
                        outage_title(g));
        experiment_grid(e, "*", columns, down,
                        figure_table(f, title,
                                     "The longest time without an answered write, median of the "
                                     "trials. Partitions last a minute unless stated otherwise."));
        outage_plot_rates(e, "[!p]*", column, &o, &f->plots);
    }
    experiment_list(
        e, "*", "chained, 500 ms*", chained, ARRAY_SIZE(chained),
        figure_table(f, "Chained: writes and leader changes",
                     "Published decisions in 4 minutes, in millions: Omni-Paxos 21.8-22.1, Raft "
                     "20.1-21.8, Raft PV+CQ 21.0-21.5, VR 21.3-22.1, Multi-Paxos 15.8-16.3. Our "
                     "clients call any node and wait: if the leader stays at one end of the chain, "
                     "clients at the other end time out, which costs more than leader changes "
                     "do."));
    experiment_plot(e, PLOT_BARS, "Longest gap, election time-out 500 ms", "*", "*, 500 ms", down,
                    &f->plots);
    figure_finding(f, "The two protocols mirror each other: classic Raft never recovers from the "
                      "constrained election but survives the quorum loss, and classic Multi-Paxos "
                      "does the opposite. With pre-vote and check-quorum, Multi-Paxos survives "
                      "both, while Raft is still down in the constrained election. With the "
                      "quorum-connected elector every engine recovers within 4 election timeouts "
                      "in all three scenarios.");
}

const struct figure_ops figure_e8 = {
    .name = "e8",
    .title = "Omni-Paxos, table 1: partial partitions",
    .source = "Ng, Haridi, Carbone: Omni-Paxos, EuroSys 2023, table 1",
    .setup = "Simulator. 5 nodes (chained: 3), one-way delay 0.1 to 1 ms, a durable write 0.1 to "
             "1.5 ms, 40 clients that write through any node. Classic: pre-vote, check-quorum and "
             "quorum-connected off; PV+CQ has the first two. In the constrained election the hub "
             "is cut off from the leader for half a timeout before everything else breaks. "
             "Published: 5 cloud servers, in-memory storage, and one client with many proposals in "
             "flight.",
    .kind = &outage_kind,
    .plan = plan,
    .claims = CLAIMS,
    .claims_count = ARRAY_SIZE(CLAIMS),
    .show = show,
};
