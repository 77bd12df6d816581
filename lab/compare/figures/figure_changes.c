/*
 * figure_changes.c - two figures on what clients notice while the cluster moves its state around:
 * `reconfiguration` changes the members, and in `snapshots` a follower catches up.
 */
#include <string.h>

#include "base/mem.h"
#include "lab/compare/script_run.h"

/* The clients preload until 12 s, the warm-up lasts until 14 s, and the change is at 18 s. */
enum { KEYS = 2000, KEYS_QUICK = 300, CHANGE_US = 18000000, BUCKET_US = 200000 };

struct change_case {
    const char *name;
    const char *lines;
};

/* The sites keep the clients away from nodes that catch up, as a load balancer would. Otherwise all
 * clients would soon be waiting at such a node, and the others would have no load. */
#define SITES(serving, others)                                                                     \
    "site serving nodes " serving " clients 64 delays 0 1us\nsite others nodes " others            \
    " delays 1us 0\n"
#define SHORT_LOGS "option trim-keep-bytes 512KiB\n"

static const struct change_case RECONFIGURATIONS[] = {
    {"no change", "nodes 3\n" SHORT_LOGS "require leader stays from 14s\n"},
    {"same members", "nodes 3\n" SHORT_LOGS "at 18s change leader to same\n"
                     "require configuration is 1\n"},
    {"three to five", "nodes 5 spare 2\n" SITES("1 2 3", "4 5") SHORT_LOGS
     "at 18s add 4 as standby via 1\n"
     "when configuration is 2 add 5 as standby via 1\n"
     "require snapshot installs from 18s times 2\nexpect voters 5\n"},
    {"replace a follower", "nodes 4 spare 1\n" SITES("1 2 3", "4") SHORT_LOGS
     "at 18s add 4 as standby via 1\n"
     "when snapshot installs from 18s after 500ms retire follower\n"
     "require configuration is 3\nexpect voters 3\n"},
    {"replace the leader", "nodes 4 spare 1\n" SITES("1 2 3", "4") SHORT_LOGS
     "at 18s add 4 as standby via 1\n"
     "when snapshot installs from 18s after 500ms retire leader\n"
     "require configuration is 3\nexpect voters 3\n"},
};

/* Node 3 crashes in the warm-up, and the priorities keep it from being the leader then. */
#define AWAY SITES("1 2", "3") "priorities 1 1 0\nat 13s crash 3\nrequire leader stays from 12s\n"

static const struct change_case CATCH_UPS[] = {
    {"stays down", AWAY},
    {"by log", AWAY "at 18s restart 3\n"},
    {"by snapshot", AWAY SHORT_LOGS "at 18s restart 3\nrequire snapshot installs from 18s\n"},
};

static void add_cases(struct experiment *e, const struct change_case *cases, uint32_t count)
{
    for (const struct change_case *c = cases; c < cases + count; c++) {
        struct script_run run = {.library = NULL};
        script_write(&run,
                     "scenario 2\nlength 26s warm-up 14s\noption disk-free 8GiB\n"
                     "network delay 5ms rate 12500000\n"
                     "clients 64 keys %u preload 12s rate %u value 4KiB timeout 5s retry 100%%\n"
                     "mix put 1\n%s%s",
                     experiment_trials(e, KEYS, KEYS_QUICK), experiment_trials(e, 200, 50),
                     c->lines, strstr(c->lines, "\nat ") != NULL ? "require faults\n" : "");
        script_add(e, run, c->name);
    }
}

/* The first case is the control, in which nothing happens at CHANGE_US. */
static void show_cases(struct figure *f, const struct change_case *cases, uint32_t count)
{
    static const uint32_t measures[] = {SCRIPT_COMPLETED,    MEASURE_GAP,
                                        MEASURE_THROUGHPUT,  MEASURE_LATENCY_P50,
                                        MEASURE_LATENCY_P99, MEASURE_LATENCY_MAX,
                                        MEASURE_UNANSWERED};
    uint32_t differences = script_table_of(f, f->ops->title, "*", measures, ARRAY_SIZE(measures));
    for (const struct change_case *c = cases + 1; c < cases + count; c++) {
        const struct plot_mark mark = {CHANGE_US, CHANGE_US, "begins"};
        const struct profile profile = {.title = c->name,
                                        .x_title = "time",
                                        .y_title = "writes a second",
                                        .first = SCRIPT_RATES,
                                        .count = SCRIPT_RATES_COUNT,
                                        .x_first = BUCKET_US / 2.0,
                                        .x_step = BUCKET_US,
                                        .x_time = true,
                                        .marks = &mark,
                                        .marks_count = 1};
        experiment_plot_profile(&f->e, "*", c->name, &profile, &f->plots);
        figure_check(f, &(struct claim) {.rows = "*",
                                         .columns = c->name,
                                         .what = "trials in which it was not completed",
                                         .number = {SCRIPT_COMPLETED, .stat = STAT_MISSING}});
    }
    script_finding(f, "Each change was completed under load.", differences);
}

static void plan_reconfiguration(struct experiment *e)
{
    add_cases(e, RECONFIGURATIONS, ARRAY_SIZE(RECONFIGURATIONS));
}

static void show_reconfiguration(struct figure *f)
{
    show_cases(f, RECONFIGURATIONS, ARRAY_SIZE(RECONFIGURATIONS));
}

static void plan_snapshots(struct experiment *e)
{
    add_cases(e, CATCH_UPS, ARRAY_SIZE(CATCH_UPS));
}

static void show_snapshots(struct figure *f)
{
    show_cases(f, CATCH_UPS, ARRAY_SIZE(CATCH_UPS));
}

#define SETUP                                                                                      \
    "Simulator, links of 100 Mbit/s with a round trip of 10 ms. 2,000 keys of 4 KiB are "          \
    "preloaded, and clients then write 200 values a second (quick: 300 keys, 50 a second). They "  \
    "do not call a node that joins or returns. "

const struct figure_ops figure_reconfiguration = {
    .name = "reconfiguration",
    .title = "Reconfiguration under load",
    .source = "Our own experiment. All engines change membership with stop-signs, so this says "
              "nothing about Raft's joint consensus.",
    .setup = SETUP "A new member needs a snapshot. The old member is removed 0.5 s after the "
                   "snapshot arrives. Basic Paxos has no leader, so its first member stands in for "
                   "one.",
    .kind = &script_kind,
    .plan = plan_reconfiguration,
    .show = show_reconfiguration,
};

const struct figure_ops figure_snapshots = {
    .name = "snapshots",
    .title = "Catching up under load",
    .source = "Our own experiment. All engines share the code that sends snapshots.",
    .setup = SETUP "One of three nodes returns after 5 s. It needs a snapshot if the others keep "
                   "only 512 KiB of log.",
    .kind = &script_kind,
    .plan = plan_snapshots,
    .show = show_snapshots,
};
