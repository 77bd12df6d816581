/*
 * figure_e2.c - E2: how long candidates should wait (Raft Refloated: Howard, Schwarzkopf,
 * Madhavapeddy and Crowcroft, 2015).
 *
 * Four policies for a candidate that has not won, three spreads of the followers' time-outs. The
 * same policies for duels of Multi-Paxos candidates.
 */
#include <math.h>

#include "base/mem.h"
#include "lab/compare/election.h"
#include "lab/compare/figures/figure.h"

enum { TRIALS = 10000, TRIALS_QUICK = 500, TRIALS_SURE = 200 };

/* The way out is fitted to one published number, the packets of the original at 150-155. */
static const struct election_delays DELAYS = {.way_us = 2900, .disk_us = 100, .round_us = 6000};

enum { SPREADS = 3 };
static const struct {
    const char *name;
    uint32_t us;
} SPREAD[SPREADS] = {{"150-300", 150000}, {"150-200", 50000}, {"150-155", 5000}};

static const struct {
    const char *name;
    bool own; /* a timer of 23 to 46 ms */
    bool backoff;
    double packets[SPREADS]; /* published, for each spread */
} POLICIES[] = {
    {"original", false, false, {10.8, 14.6, 108.2}},
    {"fixed 23-46", true, false, {10.9, 15.0, 53.0}},
    {"back-off", false, true, {11.1, 13.9, 87.9}},
    {"combined", true, true, {11.7, 14.1, 48.6}},
};

static void add(struct experiment *e, const char *engine, const char *row)
{
    for (uint32_t s = 0; s < SPREADS; s++) {
        for (uint32_t p = 0; p < ARRAY_SIZE(POLICIES); p++) {
            struct election_options o;
            election_options_init(&o, engine_by_name(engine));
            election_network(&o, &DELAYS);
            election_timeouts(&o, 150000, SPREAD[s].us);
            o.consensus.candidate_us = POLICIES[p].own ? 23000 : 0;
            o.consensus.candidate_spread_us = POLICIES[p].own ? 23000 : 0;
            o.consensus.candidate_backoff = POLICIES[p].backoff;
            experiment_add(e, &o, experiment_trials(e, TRIALS, TRIALS_QUICK), row, "%s, %s",
                           SPREAD[s].name, POLICIES[p].name);
        }
    }
}

static void plan(struct experiment *e)
{
    add(e, "raft", "Raft");
    add(e, "multipaxos", "Multi-Paxos");
}

#define PACKETS .number = {.measure = ELECTION_PACKETS, .stat = STAT_MEAN}

/* Signs and sizes that do not depend on the network of the original. */
static const struct claim CLAIMS[] = {
    {"Raft", "*", "fewest packets", "6", .number = {.measure = ELECTION_PACKETS, .stat = STAT_MIN},
     .low = 6, .high = 6, .trials = 12 * TRIALS_SURE / 2},
    {"Raft", "150-155, original", "p95 over that of combined", "1330 ms / 281 ms: 4.7 times",
     .number = {.measure = ELECTION_ELECTED, .stat = STAT_P95}, .over_column = "150-155, combined",
     .low = 3, .high = 8, .trials = TRIALS_SURE},
    {"Raft", "150-155, combined", "packets over fixed", "0.92 times", PACKETS,
     .over_column = "150-155, fixed 23-46", .high = 1.02, .trials = TRIALS_SURE},
    {"Raft", "150-155, fixed 23-46", "packets over back-off", "0.60 times", PACKETS,
     .over_column = "150-155, back-off", .high = 1, .trials = TRIALS_SURE},
    {"Raft", "150-155, back-off", "packets over original", "0.81 times", PACKETS,
     .over_column = "150-155, original", .high = 1, .trials = TRIALS_SURE},
};

static void check_packets(struct figure *f)
{
    for (uint32_t p = 0; p < ARRAY_SIZE(POLICIES); p++) {
        for (uint32_t s = 0; s < SPREADS; s++) {
            char column[EXPERIMENT_NAME_MAX], published[TABLE_NUMBER_MAX];
            double packets = POLICIES[p].packets[s];
            const char *what = p == 0 && s == SPREADS - 1 ? "packets (fitted)" : NULL;
            const struct claim c = {"Raft",
                                    column,
                                    what,
                                    published,
                                    PACKETS,
                                    .low = 0.6 * packets,
                                    .high = 1.5 * packets};
            (void) snprintf(column, sizeof column, "%s, %s", SPREAD[s].name, POLICIES[p].name);
            (void) snprintf(published, sizeof published, "%.1f", packets);
            figure_check(f, &c);
        }
    }
}

static void show(struct figure *f)
{
    static const struct number numbers[] = {
        {ELECTION_ELECTED, .stat = STAT_WITHIN, .limit = 200e3, .title = "within 200 ms"},
        {ELECTION_ELECTED, .stat = STAT_WITHIN, .limit = 300e3, .title = "within 300 ms"},
        {ELECTION_ELECTED, .stat = STAT_WITHIN, .limit = 500e3, .title = "within 500 ms"},
        {ELECTION_ELECTED, .stat = STAT_WITHIN, .limit = 1000e3, .title = "within 1 s"},
        {ELECTION_ELECTED, .stat = STAT_MEDIAN, .title = "median"},
        {ELECTION_ELECTED, .stat = STAT_P95, .title = "p95"},
        {ELECTION_ELECTED, .stat = STAT_MAX, .title = "worst"},
        {ELECTION_COMMITTED, .stat = STAT_MEDIAN, .title = "first commit: median"},
        {ELECTION_ATTEMPTS, .stat = STAT_MEAN},
        {ELECTION_PACKETS, .stat = STAT_MEAN},
    };
    static const struct plot_mark marks[] = {{281e3, 281e3, "published: 95 %, combined"},
                                             {1330e3, 1330e3, "published: 95 %, original"}};
    const struct experiment *e = &f->e;
    const struct number p95 = numbers[5], packets = numbers[9];
    check_packets(f);
    experiment_list(e, "*", "*", numbers, ARRAY_SIZE(numbers),
                    figure_table(f, "Elections by what candidates wait",
                                 "Packets counts the vote (or prepare) requests sent, including "
                                 "one to the dead leader, and the replies received. The minimum is "
                                 "6."));
    experiment_plot_cdf(e, "Raft, time-outs of 150-155 ms", "Raft", "150-155*", ELECTION_ELECTED,
                        marks, 2, &f->plots);
    experiment_plot_cdf(e, "Multi-Paxos, time-outs of 150-155 ms", "Multi-Paxos", "150-155*",
                        ELECTION_ELECTED, NULL, 0, &f->plots);
    figure_finding(
        f,
        "A separate candidate timeout of 23 to 46 ms takes Raft's 95th percentile at 150-155 ms "
        "from %.0f to %.0f ms and its packets from %.0f to %.0f; backoff alone takes it to %.0f "
        "ms. At 150-300 ms the policy makes no difference. Multi-Paxos gains nothing: among "
        "duelling candidates the highest ballot wins, in %.0f packets at 150-155 ms however long "
        "the losers wait.",
        experiment_value(e, "Raft", "150-155, original", p95) / 1000,
        experiment_value(e, "Raft", "150-155, fixed*", p95) / 1000,
        experiment_value(e, "Raft", "150-155, original", packets),
        experiment_value(e, "Raft", "150-155, fixed*", packets),
        experiment_value(e, "Raft", "150-155, back-off", p95) / 1000,
        experiment_value(e, "Multi-Paxos", "150-155, original", packets));
}

const struct figure_ops figure_e2 = {
    .name = "e2",
    .title = "Raft Refloated: what candidates wait, packets and time of an election",
    .source = "Howard, Schwarzkopf, Madhavapeddy, Crowcroft, Raft Refloated: Do We Have Consensus? "
              "OSR 49(1), 2015",
    .setup = "The setup is that of E1, with follower timeouts from 150 ms. A message takes 2.9 ms "
             "(plus or minus 20 %) and a disk write 0.1 ms. This outbound delay is fitted to the "
             "published packet count of the original policy at 150-155 ms; no other cell is "
             "fitted. Backoff doubles the range of a candidate's timeout after each failed "
             "attempt.",
    .kind = &election_kind,
    .plan = plan,
    .claims = CLAIMS,
    .claims_count = ARRAY_SIZE(CLAIMS),
    .show = show,
};
