/*
 * figure_sites.c - the latency of clients at each site of a wide-area cluster, and how it depends
 * on where the leader runs.
 */
#include <math.h>

#include "base/mem.h"
#include "lab/compare/script_run.h"
#include "lab/scenario/site.h"
#include "lab/support/stats.h"

/* What the links' own delay, the disks and batching may add to the round trips of a write. */
enum { SLACK_US = 10000, ERROR_MAX = 512 };

static const struct placement {
    const char *name;
    uint32_t leader; /* 0: the script does not keep it in one place */
    struct script_run run;
} PLACEMENTS[] = {
    {"five regions, any leader", 0, {.library = "five-regions"}},
    {"five regions, leader in us-east",
     1,
     {.library = "five-regions", .text = "priorities 1 0 0 0 0\nrequire leader 1 at 5s\n"}},
    {"five regions, leader in oceania",
     5,
     {.library = "five-regions", .text = "priorities 0 0 0 0 1\nrequire leader 5 at 5s\n"}},
    {"two data centres, any leader", 0, {.library = "two-data-centres"}},
    {"two data centres, near leader",
     0,
     {.library = "two-data-centres", .text = "priorities 1 1 0\n"}},
};

static void plan(struct experiment *e)
{
    for (uint32_t i = 0; i < ARRAY_SIZE(PLACEMENTS); i++) {
        script_add(e, PLACEMENTS[i].run, PLACEMENTS[i].name);
    }
}

static uint32_t site_value(uint32_t site, enum site_measure measure)
{
    return SCRIPT_SITES + site * SITE_MEASURES + measure;
}

/* The round trip from the leader to its nearest majority. */
static double majority_us(const struct scenario *s, uint32_t leader)
{
    double trips[SCENARIO_NODES_MAX];
    struct stats_summary summary;
    for (uint32_t node = 1; node <= s->nodes; node++) {
        trips[node - 1] =
            (double) sites_round_trip_us(&s->sites, s->sites.of_node[leader] - 1U, node);
    }
    stats_summary(trips, s->nodes, &summary);
    return summary.median; /* the number of nodes is odd */
}

/* A write travels to the leader, to a majority, and back both ways. */
static void check_site(struct figure *f, const struct placement *p, const struct scenario *s,
                       uint32_t site)
{
    char what[64];
    double least_us =
        (double) sites_round_trip_us(&s->sites, site, p->leader) + majority_us(s, p->leader);
    (void) snprintf(what, sizeof what, "writes p50 in %s", s->sites.at[site].name);
    figure_check(f, &(struct claim) {.rows = "multipaxos|raft",
                                     .columns = p->name,
                                     .what = what,
                                     .number = {.measure = site_value(site, SITE_WRITE_P50)},
                                     .low = least_us,
                                     .high = least_us + SLACK_US});
}

static uint32_t show_placement(struct figure *f, const struct placement *p,
                               const struct scenario *s)
{
    static const enum site_measure shown[] = {SITE_WRITE_P50, SITE_WRITE_P99, SITE_READ_P50};
    struct script_row rows[SCENARIO_SITES_MAX * ARRAY_SIZE(shown)];
    uint32_t count = 0;
    for (uint32_t site = 0; site < s->sites.count; site++) {
        if (s->sites.at[site].clients == 0) {
            continue;
        }
        for (uint32_t k = 0; k < ARRAY_SIZE(shown); k++) {
            rows[count++] =
                (struct script_row) {p->name, site_value(site, shown[k]), s->sites.at[site].name};
        }
        if (p->leader != 0) {
            check_site(f, p, s, site);
        }
    }
    return script_table(f, p->name, rows, count);
}

static void show(struct figure *f)
{
    uint32_t differences = 0;
    for (uint32_t i = 0; i < ARRAY_SIZE(PLACEMENTS); i++) {
        struct scenario s;
        struct buf error; /* if the script is missing, its trials have said so */
        buf_init(&error, ERROR_MAX);
        if (script_load(&PLACEMENTS[i].run, &s, &error) == OK) {
            differences += show_placement(f, &PLACEMENTS[i], &s);
        }
        scenario_release(&s);
        buf_release(&error);
    }
    experiment_plot(&f->e, PLOT_BARS, "Median latency of writes, all sites together", "*", "*",
                    (struct number) {.measure = MEASURE_PUT_P50}, &f->plots);
    script_finding(f,
                   "With a leader, a write takes the round trip to the leader and the leader's "
                   "round trip to a majority.",
                   differences);
}

const struct figure_ops figure_sites = {
    .name = "sites",
    .title = "Latency by site in a wide-area cluster",
    .source = "Our own experiment. The ranges that pass are derived from the latency matrix.",
    .setup = "Simulator, the scripts five-regions and two-data-centres: 50 calls per second, half "
             "of them writes, each at the nearest node. Leader priorities place the leader; Basic "
             "Paxos has none and ignores them.",
    .kind = &script_kind,
    .plan = plan,
    .show = show,
};
