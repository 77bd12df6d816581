/*
 * figure_e1.c - E1: election time against the spread of time-outs (Raft Figure 16).
 *
 * First the thesis' formula of split votes against the simulated elections, in the formula's own
 * setting: if that did not hold, nothing else here would mean anything. Then the lines of the
 * figure for each engine, and what the thesis leaves open: loss, links, clocks, terms, and the way
 * from a candidate's time-out to the ears of the others.
 */
#include <math.h>

#include "base/mem.h"
#include "lab/compare/election.h"
#include "lab/compare/figures/figure.h"

enum {
    TRIALS_FORMULA = 20000,
    TRIALS_LINE = 1000,
    TRIALS_STUCK = 100, /* of 150-150 */
    TRIALS_WAN = 10000,
    TRIALS_SURE = 300, /* below, the worst of a line says nothing */
    QUICK_SHARE = 5,
};

/*
 * Two numbers are fitted, to two published ones: the way out (a candidate's write, and its request
 * on its way) to the median at 150-155, the whole round to the mean at 12-24. All else follows.
 */
static const struct election_delays DELAYS = {.way_us = 2000, .disk_us = 500, .round_us = 10000};

struct span {
    uint32_t min_ms;
    uint32_t max_ms;
    bool rounds; /* also with each of ROUNDS */
};

static const struct span SPANS[] = {
    {150, 150, false}, {150, 151, false}, {150, 155, true}, {150, 175, false}, {150, 200, true},
    {150, 300, true},  {12, 24, true},    {25, 50, false},  {50, 100, false},  {100, 200, false},
};
#define SPREADS "150-*"
#define BASES "12-24|25-50|50-100|100-200|150-300"

/* Ways to elect. Check-quorum belongs to pre-vote, or a leader would be held to for ever. */
static const struct {
    const char *name;
    const char *engine;
    bool pre_vote;
    bool connected;
} WAYS[] = {
    {"Raft", "raft", false, false},
    {"Multi-Paxos", "multipaxos", false, false},
    {"Raft, pre-vote", "raft", true, false},
    {"Multi-Paxos, pre-vote", "multipaxos", true, false},
    {"Raft, quorum-connected", "raft", false, true},
    {"Multi-Paxos, quorum-connected", "multipaxos", false, true},
};

/* What the thesis leaves open; the fields are those of struct election_options. */
static const struct {
    const char *name;
    uint32_t loss;
    uint32_t drift;
    bool asymmetric;
    bool one_way;
    bool terms;
    bool equal_logs;
} OPEN[] = {
    {.name = "open: equal logs", .equal_logs = true},
    {.name = "open: loss of 1 %", .loss = 1},
    {.name = "open: loss of 5 %", .loss = 5},
    {.name = "open: loss of 10 %", .loss = 10},
    {.name = "open: each link its own delay", .asymmetric = true},
    {.name = "open: one link one way", .one_way = true},
    {.name = "open: clocks drift by 1 %", .drift = 1},
    {.name = "open: clocks drift by 10 %", .drift = 10},
    {.name = "open: terms 0 to 3 ahead", .terms = true},
};

static const struct {
    const char *name;
    struct election_delays delays;
} ROUNDS[] = {
    {"out 1.5 of 10 ms", {1000, 500, 10000}}, {"out 2.5 of 10 ms", {2000, 500, 10000}},
    {"out 4.5 of 10 ms", {4000, 500, 10000}}, {"out 1.5 of 15 ms", {1000, 500, 15000}},
    {"out 2.5 of 15 ms", {2000, 500, 15000}}, {"out 7.5 of 15 ms", {7000, 500, 15000}},
};

static const double SHARES[] = {0.01, 0.05, 0.1, 0.2, 0.3};

/* ---- What is run ---- */

static void add(struct experiment *e, const struct election_options *o, uint32_t trials,
                const char *row, const char *column)
{
    experiment_add(e, o, experiment_trials(e, trials, trials / QUICK_SHARE), row, "%s", column);
}

static struct election_options options_of(uint32_t way, struct span span)
{
    struct election_options o;
    election_options_init(&o, engine_by_name(WAYS[way].engine));
    election_network(&o, &DELAYS);
    election_timeouts(&o, span.min_ms * 1000u, (span.max_ms - span.min_ms) * 1000u);
    if (WAYS[way].connected) {
        election_connected(&o);
    }
    o.consensus.pre_vote |= WAYS[way].pre_vote;
    o.consensus.check_quorum |= WAYS[way].pre_vote;
    return o;
}

static void add_formula(struct experiment *e)
{
    for (uint32_t i = 0; i < ARRAY_SIZE(SHARES); i++) {
        char column[EXPERIMENT_NAME_MAX];
        struct election_options o;
        election_options_init(&o, engine_by_name("raft"));
        election_timeouts(&o, 1000000, 100000);
        o.disk_us = 200;
        o.way_min_us = (uint64_t) (SHARES[i] * 100000 + 0.5) - o.disk_us;
        o.way_max_us = o.way_min_us;
        o.long_nodes = 0;
        o.one_shot = true;
        (void) snprintf(column, sizeof column, "way out %.2f of the range", SHARES[i]);
        add(e, &o, TRIALS_FORMULA, "Raft, one vote", column);
    }
}

static void add_lines(struct experiment *e)
{
    for (uint32_t w = 0; w < ARRAY_SIZE(WAYS); w++) {
        for (uint32_t s = 0; s < ARRAY_SIZE(SPANS); s++) {
            char column[EXPERIMENT_NAME_MAX];
            struct election_options o = options_of(w, SPANS[s]);
            (void) snprintf(column, sizeof column, "%u-%u", SPANS[s].min_ms, SPANS[s].max_ms);
            add(e, &o, s == 0 ? TRIALS_STUCK : TRIALS_LINE, WAYS[w].name, column);
            for (uint32_t r = 0; w == 0 && SPANS[s].rounds && r < ARRAY_SIZE(ROUNDS); r++) {
                election_network(&o, &ROUNDS[r].delays);
                add(e, &o, TRIALS_LINE, ROUNDS[r].name, column);
            }
        }
        for (uint32_t i = 0; i < ARRAY_SIZE(OPEN); i++) {
            struct election_options o = options_of(w, (struct span){150, 300, false});
            o.loss = OPEN[i].loss;
            o.asymmetric = OPEN[i].asymmetric;
            o.one_way = OPEN[i].one_way;
            o.drift_percent = OPEN[i].drift;
            o.unequal_terms = OPEN[i].terms;
            o.long_nodes = OPEN[i].equal_logs ? 0 : o.long_nodes;
            add(e, &o, TRIALS_LINE, WAYS[w].name, OPEN[i].name);
        }
    }
}

/* Nine servers; the thesis' wide area network; and no leader at all. */
static void add_others(struct experiment *e)
{
    struct election_options o = options_of(0, (struct span){150, 300, false});
    o.nodes = 9;
    o.long_nodes = 4;
    add(e, &o, TRIALS_LINE, "Raft", "nine servers");
    for (uint32_t i = 0; i < 2; i++) {
        o = options_of(0, (struct span){300, 600, false});
        o.way_min_us = 30000;
        o.way_max_us = 40000;
        o.disk_us = 0;
        o.answer_us = 0;
        o.long_nodes = 0;
        o.down = i;
        o.consensus.resend_us = 150000;
        add(e, &o, TRIALS_WAN, "Raft", i == 0 ? "WAN, one of five down" : "WAN, two of five down");
        election_options_init(&o, engine_by_name("paxos"));
        election_network(&o, &DELAYS);
        o.tail = 0;
        o.long_nodes = 0;
        o.clients = i == 0 ? 1 : 4;
        add(e, &o, TRIALS_LINE, "Paxos", i == 0 ? "one survivor proposes" : "all four propose");
    }
}

static void plan(struct experiment *e)
{
    add_formula(e);
    add_lines(e);
    add_others(e);
}

/* ---- What was published ---- */

#define ELECTED(stat_) .number = {.measure = ELECTION_ELECTED, .stat = stat_}
#define WITHIN(us) .number = {.measure = ELECTION_ELECTED, .stat = STAT_WITHIN, .limit = us}

static const struct claim CLAIMS[] = {
    {"Raft", "150-150", "elected within 10 s", "\"consistently took longer than 10 seconds\"",
     WITHIN(10e6), .high = 0.5},
    {"Raft", "150-155", "median (fitted)", "287 ms", ELECTED(STAT_MEDIAN), .low = 215e3,
     .high = 360e3},
    {"Raft", "150-200", "worst", "513 ms", ELECTED(STAT_MAX), .low = 350e3, .high = 770e3,
     .trials = TRIALS_SURE},
    {"Raft", "12-24", "mean (fitted)", "35 ms", ELECTED(STAT_MEAN), .low = 26e3, .high = 44e3},
    {"Raft", "12-24", "worst", "152 ms", ELECTED(STAT_MAX), .low = 75e3, .high = 300e3,
     .trials = TRIALS_SURE},
    {"Raft", "nine servers", "median over that of five", "\"similar results\" (thesis)",
     ELECTED(STAT_MEDIAN), .over_column = "150-300", .low = 0.7, .high = 1.3},
    {"Raft", "WAN, one of five down", "mean", "about 475 ms (thesis)", ELECTED(STAT_MEAN),
     .low = 332.5e3, .high = 617.5e3},
    {"Raft", "WAN, two of five down", "mean", "about 650 ms (thesis)", ELECTED(STAT_MEAN),
     .low = 455e3, .high = 845e3},
    {"Raft", "WAN, one of five down", "within 1.5 s", "99.9 % (thesis)", WITHIN(1.5e6),
     .low = 0.995, .high = 1, .trials = TRIALS_SURE},
    {"Raft", "WAN, two of five down", "within 3 s", "99.9 % (thesis)", WITHIN(3e6), .low = 0.995,
     .high = 1, .trials = TRIALS_SURE},
};

/* In 99.9 % of all binomials, and one trial for small numbers. */
static void check_formula(struct figure *f)
{
    for (uint32_t i = 0; i < ARRAY_SIZE(SHARES); i++) {
        char column[EXPERIMENT_NAME_MAX], published[64];
        struct claim c = {"Raft, one vote", column, NULL, published,
                          .number = {.measure = ELECTION_SPLIT, .stat = STAT_MEAN}};
        (void) snprintf(column, sizeof column, "way out %.2f of the range", SHARES[i]);
        struct number trials = {.measure = ELECTION_SPLIT, .stat = STAT_COUNT};
        double n = experiment_value(&f->e, c.rows, column, trials);
        double expected = election_split_chance(5, 4, SHARES[i]);
        double band = 3.3 * sqrt(expected * (1 - expected) / n) + 1 / n;
        (void) snprintf(published, sizeof published, "%.2f %% (formula, thesis 9.2)",
                        100 * expected);
        c.low = fmax(expected - band, 0);
        c.high = expected + band;
        figure_check(f, &c);
    }
}

/* ---- What is shown ---- */

static const struct number NUMBERS[] = {
    {ELECTION_ELECTED, .stat = STAT_MEDIAN, .title = "median"},
    {ELECTION_ELECTED, .stat = STAT_MEAN, .title = "mean"},
    {ELECTION_ELECTED, .stat = STAT_P95, .title = "p95"},
    {ELECTION_ELECTED, .stat = STAT_P99, .title = "p99"},
    {ELECTION_ELECTED, .stat = STAT_MAX, .title = "worst"},
    {ELECTION_ELECTED, .stat = STAT_MISSING, .title = "never"},
    {ELECTION_COMMITTED, .stat = STAT_MEDIAN, .title = "first commit: median"},
    {ELECTION_COMMITTED, .stat = STAT_P99, .title = "first commit: p99"},
    {ELECTION_ATTEMPTS, .stat = STAT_MEAN},
    {ELECTION_PACKETS, .stat = STAT_MEAN},
};
enum { OF_ELECTIONS = 6 }; /* the first of them */

static void tables(struct figure *f)
{
    const uint32_t count = ARRAY_SIZE(NUMBERS);
    for (uint32_t w = 0; w < ARRAY_SIZE(WAYS); w++) {
        experiment_list(&f->e, WAYS[w].name, "[0-9]*", NUMBERS, count,
                        figure_table(f, "Death of the leader until all have heard the new one",
                                     "Timeouts are in milliseconds."));
    }
    experiment_list(&f->e, "Paxos", "*", &NUMBERS[OF_ELECTIONS], count - OF_ELECTIONS,
                    figure_table(f, "Without a leader: until a new command is committed", NULL));
    experiment_list(&f->e, "Raft", "nine*|WAN*", NUMBERS, count,
                    figure_table(f, "More servers, longer ways", NULL));
    experiment_grid(&f->e, "out*", "*", NUMBERS[0],
                    figure_table(f, "What splits votes is the way out, not the round trip", NULL));
    experiment_list(
        &f->e, "*", "open*", NUMBERS, count,
        figure_table(f, "What the thesis leaves open, time-outs of 150 to 300 ms",
                     "Loss applies to all messages. A link's own delay is up to 3 times longer or "
                     "shorter than the default. One way: one direction between two survivors is "
                     "down, and the trial does not wait for a server that cannot hear the leader. "
                     "Terms: three survivors reject the old leader, so their timers are at "
                     "arbitrary points when it crashes."));
}

static void plots(struct figure *f)
{
    static const struct plot_mark spreads[] = {{287e3, 287e3, "published: median 150-155"},
                                               {513e3, 513e3, "published: worst 150-200"}};
    static const struct plot_mark bases[] = {{35e3, 35e3, "published: mean 12-24"},
                                             {152e3, 152e3, "published: worst 12-24"}};
    const struct experiment *e = &f->e;
    experiment_plot_cdf(e, "Raft, top of Figure 16: the spread", "Raft", SPREADS, ELECTION_ELECTED,
                        spreads, 2, &f->plots);
    experiment_plot_cdf(e, "Raft, bottom of Figure 16: the base", "Raft", BASES, ELECTION_ELECTED,
                        bases, 2, &f->plots);
    experiment_plot_cdf(e, "Multi-Paxos: the spread", "Multi-Paxos", SPREADS, ELECTION_ELECTED,
                        NULL, 0, &f->plots);
    experiment_plot_cdf(e, "Multi-Paxos: the base", "Multi-Paxos", BASES, ELECTION_ELECTED, NULL, 0,
                        &f->plots);
    experiment_plot_cdf(e, "All know the leader, 150-155 ms", "Raft*|Multi-Paxos*", "150-155",
                        ELECTION_ELECTED, NULL, 0, &f->plots);
    experiment_plot_cdf(e, "First command committed, 150-300 ms, and Paxos without a leader",
                        "Raft*|Multi-Paxos*|Paxos", "150-300|*propose*", ELECTION_COMMITTED, NULL,
                        0, &f->plots);
}

static void show(struct figure *f)
{
    const struct experiment *e = &f->e;
    check_formula(f);
    tables(f);
    plots(f);
    figure_finding(
        f,
        "The split-vote formula holds in the simulator. Raft needs randomized timeouts: at 150-155 "
        "ms, 99 %% of its elections finish within %.0f ms. In Multi-Paxos, where the higher ballot "
        "wins regardless of its log, they finish within %.0f ms. Leaderless Paxos is unaffected by "
        "the crash: %.1f ms. Split votes depend on the delay from a candidate's timeout until the "
        "others hear it, including its disk write, and not on the round trip.",
        experiment_value(e, "Raft", "150-155", NUMBERS[3]) / 1000,
        experiment_value(e, "Multi-Paxos", "150-155", NUMBERS[3]) / 1000,
        experiment_value(e, "Paxos", "one*", NUMBERS[OF_ELECTIONS]) / 1000);
}

const struct figure_ops figure_e1 = {
    .name = "e1",
    .title = "Raft Figure 16: election time against the spread of time-outs",
    .source = "Ongaro and Ousterhout, In Search of an Understandable Consensus Algorithm, 9.3 and "
              "Figure 16; Ongaro's dissertation, chapter 9",
    .setup = "Five servers under virtual time. The leader sends heartbeats at half the minimum "
             "timeout and crashes at a random moment between two of them; two of the four "
             "survivors are missing an entry. Trials stop after 60 s. A message takes 2 ms (plus "
             "or minus 20 %) and a disk write 0.5 ms, so a candidate is heard 2.5 ms after its "
             "timeout; a round of votes takes 10 ms. The paper gives \"a broadcast time of roughly "
             "15 ms\" for its cluster, but not how much of that is outbound delay. We fitted both "
             "to two published numbers (marked), and a table shows other values.",
    .kind = &election_kind,
    .plan = plan,
    .claims = CLAIMS,
    .claims_count = ARRAY_SIZE(CLAIMS),
    .show = show,
};
