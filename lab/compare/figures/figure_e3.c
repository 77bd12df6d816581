/*
 * figure_e3.c - E3: what an election costs when logs have diverged (Howard and Mortier, Paxos vs
 * Raft, 2020; no measurements there).
 *
 * Two of the four survivors hold a tail of entries that nobody knows to be chosen. Raft lets only
 * those two lead and sends the rest what it lacks, once, as it is. Multi-Paxos lets anybody lead,
 * has the tail sent to who leads inside promises, and proposes all of it again to everybody. How
 * long the tail may be before that costs more than Raft's failed candidates is the question.
 */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "lab/compare/election.h"
#include "lab/compare/figures/figure.h"

enum {
    TRIALS_SURE = 40,      /* below, who is faster is chance */
    LEADERLESS_MAX = 1000, /* entries: it finishes slot by slot */
};

/* Longer tails are skipped: five disks of them are to be written and sent. */
#define TAIL_BYTES_MAX (UINT64_C(1) << 30)

static const uint64_t TAILS[] = {0, 1, 10, 100, 1000, 10000, 100000};

static const struct {
    const char *name;
    size_t bytes;
} SIZES[] = {{"16 B", 16}, {"1 KiB", 1024}, {"64 KiB", 65536}};

static const struct {
    const char *name;
    uint64_t way_us;
} NETWORKS[] = {{"0.25 ms", 250}, {"15 ms", 15000}};

static const struct {
    const char *name;
    const char *engine;
    enum election_first first;
} WAYS[] = {
    {"Raft", "raft", ELECTION_ANY},
    {"Raft, long first", "raft", ELECTION_LONG_FIRST},
    {"Multi-Paxos", "multipaxos", ELECTION_ANY},
    {"Multi-Paxos, short first", "multipaxos", ELECTION_SHORT_FIRST},
    {"Multi-Paxos, long first", "multipaxos", ELECTION_LONG_FIRST},
    {"Paxos", "paxos", ELECTION_ANY},
};

/* What long tails show does not depend on chance; 0: skipped. */
static uint32_t trials_of(const struct experiment *e, const struct election_options *o)
{
    bool leaderless = !engine_has_leader(o->engine);
    uint64_t bytes = o->tail * o->tail_bytes;
    uint64_t most = experiment_trials(e, 64, 1) * (TAIL_BYTES_MAX / 64);
    if (bytes > most || (leaderless && o->tail > LEADERLESS_MAX)) {
        return 0;
    }
    uint32_t usual = bytes > TAIL_BYTES_MAX / 4                                    ? 3
                     : o->tail > 10000                                             ? 10
                     : o->tail > 1000 || leaderless || bytes > TAIL_BYTES_MAX / 64 ? 100
                                                                                   : 1000;
    return experiment_trials(e, usual, usual == 1000 ? 50 : usual == 100 ? 20 : usual);
}

static void add(struct experiment *e, uint32_t way, uint32_t network, uint32_t size)
{
    for (uint32_t t = 0; t < ARRAY_SIZE(TAILS); t++) {
        struct election_options o;
        election_options_init(&o, engine_by_name(WAYS[way].engine));
        election_timeouts(&o, 150000, 150000);
        election_connected(&o);
        o.consensus.heartbeat_us = 50000;
        o.consensus.resend_us = 150000;
        o.way_min_us = NETWORKS[network].way_us;
        o.way_max_us = o.way_min_us * 11 / 10;
        o.link_rate = 125000000;
        o.disk_us = 200;
        o.disk_rate = 200000000;
        o.tail = TAILS[t];
        o.tail_bytes = SIZES[size].bytes;
        o.first = WAYS[way].first;
        o.limit_us = 300000000;
        if (trials_of(e, &o) > 0) {
            experiment_add(e, &o, trials_of(e, &o), WAYS[way].name, "%llu x %s, %s",
                           (unsigned long long) TAILS[t], SIZES[size].name, NETWORKS[network].name);
        }
    }
}

static void plan(struct experiment *e)
{
    for (uint32_t n = 0; n < ARRAY_SIZE(NETWORKS); n++) {
        for (uint32_t s = 0; s < ARRAY_SIZE(SIZES); s++) {
            for (uint32_t w = 0; w < ARRAY_SIZE(WAYS); w++) {
                add(e, w, n, s);
            }
        }
    }
}

/* What the paper predicts without numbers; and that a long tail stops no engine. */
static const struct claim CLAIMS[] = {
    {"*", "*", "trials without a new command", NULL,
     .number = {.measure = ELECTION_COMMITTED, .stat = STAT_MISSING}},
    {"Raft", "100 x 1 KiB, 0.25 ms", "bytes in votes over Multi-Paxos",
     "\"lightweight leader election\"", .number = {.measure = ELECTION_VOTE_BYTES},
     .over_row = "Multi-Paxos", .high = 0.1},
    {"Multi-Paxos", "100 x 1 KiB, 0.25 ms", "median over Raft", "faster: anyone may lead",
     .number = {.measure = ELECTION_ELECTED}, .over_row = "Raft", .high = 1, .trials = TRIALS_SURE},
    {"Multi-Paxos", "100 x 1 KiB, 0.25 ms", "p95 over Raft", "steadier: anyone may lead",
     .number = {.measure = ELECTION_ELECTED, .stat = STAT_P95}, .over_row = "Raft", .high = 1,
     .trials = TRIALS_SURE},
    {"Raft", "10* x 16 B, 0.25 ms", NULL, "entries keep their term",
     .number = {.measure = ELECTION_REWRITTEN, .stat = STAT_MAX}},
    {"Multi-Paxos", "10 x 16 B, 0.25 ms", NULL, "the whole tail, once",
     .number = {.measure = ELECTION_REWRITTEN}, .low = 10, .high = INFINITY},
    {"Multi-Paxos", "1000 x 16 B, 0.25 ms", NULL, "the whole tail, once",
     .number = {.measure = ELECTION_REWRITTEN}, .low = 1000, .high = INFINITY},
};

/* Bytes of tail from which Raft has a new command committed sooner, between two tails by the
 * logarithm; NAN: with none of them. */
static double crossover(const struct experiment *e, uint32_t network, uint32_t size,
                        enum election_measure measure)
{
    double before = NAN;
    for (uint32_t t = 1; t < ARRAY_SIZE(TAILS); t++) {
        char column[EXPERIMENT_NAME_MAX];
        const struct number n = {.measure = measure};
        (void) snprintf(column, sizeof column, "%llu x %s, %s", (unsigned long long) TAILS[t],
                        SIZES[size].name, NETWORKS[network].name);
        double lead =
            experiment_value(e, "Multi-Paxos", column, n) - experiment_value(e, "Raft", column, n);
        if (lead > 0) {
            double share = isnan(before) ? 1 : -before / (lead - before);
            double last = t == 1 ? 1 : (double) TAILS[t - 1];
            return last * pow((double) TAILS[t] / last, share) * (double) SIZES[size].bytes;
        }
        before = lead;
    }
    return NAN;
}

static void show_crossover(struct figure *f)
{
    struct table *t = figure_table(
        f, "Tail from which Raft commits a new command sooner than Multi-Paxos, in the median",
        "Payload bytes, interpolated between the tail sizes that were tried.");
    table_column(t, "values, one way", false);
    table_column(t, "since the death", true);
    table_column(t, "since the win", true);
    for (uint32_t n = 0; n < ARRAY_SIZE(NETWORKS); n++) {
        for (uint32_t s = 0; s < ARRAY_SIZE(SIZES); s++) {
            table_row(t);
            (void) table_set(t, 0, "%s, %s", SIZES[s].name, NETWORKS[n].name);
            for (uint32_t i = 0; i < 2; i++) {
                static const struct number bytes = {.measure = ELECTION_BYTES};
                char text[TABLE_NUMBER_MAX];
                double at = crossover(&f->e, n, s, i == 0 ? ELECTION_COMMITTED : ELECTION_REPAIR);
                experiment_text(&f->e, &bytes, at, text);
                table_set(t, 1 + i, "%s", isnan(at) ? "none seen" : text)->value = at;
            }
        }
    }
}

static void show(struct figure *f)
{
    static const struct number numbers[] = {
        {.measure = ELECTION_ELECTED},
        {.measure = ELECTION_REPAIR},
        {.measure = ELECTION_COMMITTED},
        {ELECTION_COMMITTED, .stat = STAT_MAX, .title = "worst"},
        {.measure = ELECTION_VOTE_BYTES},
        {.measure = ELECTION_BYTES},
        {.measure = ELECTION_REWRITTEN},
        {.measure = ELECTION_WRITTEN},
        {ELECTION_COMMITTED, .stat = STAT_MISSING, .title = "never"},
    };
    show_crossover(f);
    for (uint32_t n = 0; n < ARRAY_SIZE(NETWORKS); n++) {
        for (uint32_t s = 0; s < ARRAY_SIZE(SIZES); s++) {
            char columns[EXPERIMENT_NAME_MAX], title[128];
            (void) snprintf(columns, sizeof columns, "* x %s, %s", SIZES[s].name, NETWORKS[n].name);
            (void) snprintf(title, sizeof title, "Values of %s, %s one way", SIZES[s].name,
                            NETWORKS[n].name);
            experiment_list(&f->e, "*", columns, numbers, ARRAY_SIZE(numbers),
                            figure_table(f, title,
                                         "Medians. Rewritten counts entries written again under a "
                                         "new term or ballot, summed over all four disks."));
            experiment_plot(&f->e, PLOT_LINE, title, "*", columns, numbers[2], &f->plots);
            experiment_plot(&f->e, PLOT_LINE, title, "*", columns, numbers[4], &f->plots);
        }
    }
    figure_finding(
        f,
        "Where logs differ by a short tail, Multi-Paxos commits a new command sooner, because no "
        "candidate is rejected for its log. With values of 1 KiB and 0.25 ms one way, Raft is "
        "faster once the tail exceeds about %.2g MB: it sends the missing entries once, while "
        "Paxos sends them to the new leader and from there to every node. At 15 ms the "
        "implementations differ too: a new Raft leader waits one round trip for its first append "
        "before it sends more.",
        crossover(&f->e, 0, 1, ELECTION_COMMITTED) / 1e6);
}

const struct figure_ops figure_e3 = {
    .name = "e3",
    .title = "Paxos vs Raft: what an election costs when logs have diverged",
    .source = "Howard and Mortier, Paxos vs Raft: Have we reached consensus on distributed "
              "consensus? PaPoC 2020 (claims, no measurements)",
    .setup = "Five servers as in E1, timeouts of 150 to 300 ms, heartbeats every 50 ms, and all "
             "options at their production defaults. Two of the four survivors hold a log tail that "
             "is not known to be chosen. Links of 1 Gbit/s in and out of each node, disks of 200 "
             "MB/s and 0.2 ms with group commit. 1000 trials for tails of up to 1000 entries, and "
             "100 or fewer for longer ones. Tails above 1 GiB, or above 1000 entries for the "
             "leaderless engine, are left out.",
    .kind = &election_kind,
    .plan = plan,
    .claims = CLAIMS,
    .claims_count = ARRAY_SIZE(CLAIMS),
    .show = show,
};
