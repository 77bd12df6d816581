/*
 * cmd_explore.c - synod-sim explore: all runs of a small cluster, within budgets. See explore.h.
 */
#include <string.h>

#include "base/mem.h"
#include "lab/cmd/cmd.h"
#include "lab/cmd/cmd_random.h"
#include "lab/explore/explore.h"
#include "lab/support/own_engine.h"

enum { MILLION = 1000000, ENGINES_MAX = 8 };

static const char *const starts[] = {
#define X(name, word) word,
    EXPLORE_START_MAP(X)
#undef X
        NULL};

static const struct cmd_flag flags[] = {
    {"engine", 'e', FLAG_TEXT, "ENGINE", .help = "raft, multipaxos, paxos or all (default)"},
    {"change", 0, FLAG_TEXT, "ENGINE",
     .help = "allow one reconfiguration at any moment: to raft, multipaxos, paxos or all in turn; "
             "renew keeps the engine"},
    CMD_NUMBER("callers", 0, 1, EXPLORE_BUDGET_MAX,
               "competing proposals of that change, from any nodes: 1 to 15 (" HELP_NUMBER(
                   EXPLORE_DEFAULT_CALLERS) ")"),
    CMD_NUMBER("remove", 0, 1, EXPLORE_NODES_MAX, "that change removes node N; node 1 leads first"),
    CMD_NUMBER("standbys", 0, 0, EXPLORE_NODES_MAX - 1,
               "the last N nodes start as observers; that change promotes those that are eligible "
               "(0)"),
    {"start", 0, FLAG_CHOICE, "START",
     .help = "the initial state. empty; quiet: the startup messages have been delivered; led: "
             "there is a leader and nothing is in flight (default); split: two nodes campaign or "
             "propose at the same moment",
     .choices = starts},
    CMD_NUMBER("nodes", 'n', 1, EXPLORE_NODES_MAX,
               "1 to 5 nodes (" HELP_NUMBER(EXPLORE_DEFAULT_NODES) ")"),
    CMD_NUMBER("commands", 0, 0, EXPLORE_COMMANDS_MAX,
               "total proposals, at any node that accepts them: 0 to 4 (" HELP_NUMBER(
                   EXPLORE_DEFAULT_COMMANDS) ")"),
    CMD_NUMBER("proposers", 0, 1, EXPLORE_NODES_MAX,
               "only nodes 1 to N get commands and changes (all); searches deeper"),
    CMD_NUMBER("reads", 0, 0, EXPLORE_READS_MAX,
               "total linearizable reads, at any node: 0 to 2 (0)"),
    CMD_NUMBER("timeouts", 0, 0, EXPLORE_BUDGET_MAX,
               "total timeouts, across all nodes: 0 to 15 (" HELP_NUMBER(
                   EXPLORE_DEFAULT_TIMEOUTS) ")"),
    CMD_NUMBER("crashes", 0, 0, EXPLORE_BUDGET_MAX,
               "power losses with restart: 0 to 15 (" HELP_NUMBER(EXPLORE_DEFAULT_CRASHES) ")"),
    CMD_NUMBER("duplicates", 0, 0, EXPLORE_BUDGET_MAX, "duplicated messages: 0 to 15 (0)"),
    {"product",
     .help = "enable pre-vote, check-quorum and quorum-connected election, as in production; by "
             "default they are off, so the same budgets search deeper"},
    {"reserve-promises", .help = "Basic Paxos reserves promises in blocks, as in production"},
    {"fifo", .help = "links deliver in order, but may still lose messages; searches deeper"},
    {"instant-disk", .help = "writes are durable immediately; searches deeper"},
    {"small-messages", .help = "at most one entry in each message"},
    CMD_NUMBER("depth", 0, 0, UINT32_MAX, "at most N steps (0: until the budgets are used up)"),
    CMD_NUMBER("states-max", 0, 1, UINT32_MAX,
               "at most N states (" HELP_NUMBER(
                   EXPLORE_DEFAULT_STATES_MAX) "); each takes about 100 bytes"),
    CMD_NUMBER("observe", 0, 0, UINT32_MAX,
               "rerun N of the paths under the simulator's invariant checker (" HELP_NUMBER(
                   EXPLORE_DEFAULT_OBSERVE) ")"),
    CMD_NUMBER("seconds", 0, 0, 1u << 30, "at most N seconds per engine"),
    {"unreduced", .help = "also visit redundant states, to check the state-space reductions"},
    {"histories",
     .help = "identify a node's state by its input history; works with any engine, but searches "
             "less deeply"},
    {"replay", 0, FLAG_TEXT, "PATH",
     .help = "show the steps and states of a path that a violation printed"},
    {"random", .help = "try many random runs instead; also works with your own engine"},
    {"seed", 0, FLAG_NUMBER, "N", "with --random: the seed of the first run (1)",
     .most = INT64_MAX},
    CMD_NUMBER("runs", 0, 1, INT64_MAX,
               "with --random: at most N runs per engine (as many as fit into " HELP_NUMBER(
                   RANDOM_DEFAULT_SECONDS) " seconds)"),
    {"steps", 0, FLAG_SWITCH,
     .help = "with --random: print every step of a red run instead of its story"},
    {"clock-faults", .help = "with --random: let clocks jump even if an engine trusts them"},
    {0},
};

static bool should_stop(void *ctx)
{
    const uint64_t *end_us = ctx;
    return cmd_interrupts() > 0 || cmd_now_us() >= *end_us;
}

static unsigned long long llu(uint64_t v)
{
    return v;
}

static void print_text(const struct buf *text)
{
    ERR_IGNORE(
        (int) fwrite(text->data, 1, text->size, stdout)); /* a closed stdout is no violation */
}

static void print_red(const struct explore_result *r)
{
    printf("\nVIOLATION %s: %s\n\n", r->property, r->text);
    print_text(&r->path);
    printf("\n%s explore --replay ", cmd_program());
    print_text(&r->code);
    printf("\n");
}

static void print_change(const struct explore_result *r)
{
    printf("  all nodes run the next configuration in %llu states, and its voters have committed a "
           "command there in %llu\n",
           llu(r->changed), llu(r->served));
    printf("  single nodes: %llu pulls, %llu stop-signs from peers, %llu cuts, %llu early "
           "messages, %llu lost appointments\n",
           llu(r->marks[MARK_BORDER_PULLED]), llu(r->marks[MARK_BORDER_TOLD]),
           llu(r->marks[MARK_BORDER_CUT]), llu(r->marks[MARK_BORDER_EARLY]),
           llu(r->marks[MARK_BORDER_APPOINTMENT_LOST]));
}

/* One engine; true: green. */
static bool explore_one(struct explore_options o, uint64_t limit_us)
{
    struct explore_result r;
    uint64_t begin_us = cmd_now_us();
    uint64_t end_us = limit_us == UINT64_MAX ? UINT64_MAX : begin_us + limit_us;
    o.stop = should_stop;
    o.ctx = &end_us;
    printf("%s from %s%s%s%s%s: %u nodes, %u commands, %u reads, %u timeouts, %u crashes, %u "
           "duplicates\n",
           engine_name(o.engine), explore_start_name(o.start), o.product ? ", product" : "",
           o.fifo ? ", fifo" : "", o.instant_disk ? ", instant disk" : "",
           o.small_messages ? ", small messages" : "", o.nodes, o.commands, o.reads, o.timeouts,
           o.crashes, o.duplicates);
    if (o.reserves) {
        printf("  Basic Paxos reserves promises\n");
    }
    if (o.next != NULL) {
        printf("  one change to %s, %u callers\n", engine_name(o.next), o.callers);
    }
    if (o.removed != 0) {
        printf("  it removes node %u\n", o.removed);
    }
    if (o.standbys != 0) {
        printf("  only nodes 1 to %u vote before it\n", o.nodes - o.standbys);
    }
    if (o.proposers != 0) {
        printf("  only nodes 1 to %u propose\n", o.proposers);
    }
    (void) fflush(stdout); /* it takes a while */
    explore_run(&o, &r);
    uint64_t us = u64_max(cmd_now_us() - begin_us, 1);
    printf("  %llu states, %llu transitions, %.1f s, %.0f states/s\n", llu(r.states),
           llu(r.transitions), (double) us / MILLION, (double) r.states * MILLION / (double) us);
    printf("  depth %u complete, %u reached; ended by %s\n", r.depth_complete, r.depth_reached,
           r.bound);
    printf("  single nodes: %llu states, %llu inputs run, %llu repeated; %llu different messages\n",
           llu(r.local_states), llu(r.local_steps), llu(r.replayed), llu(r.messages));
    printf("  at most %llu slots chosen and %llu epochs led; %llu states after a crash; %llu "
           "choices beyond the tables; %llu paths observed\n",
           llu(r.chosen_max), llu(r.led_max), llu(r.crashed), llu(r.beyond), llu(r.observed));
    if (o.next != NULL) {
        print_change(&r);
    }
    bool red = r.red;
    if (red) {
        print_red(&r);
    }
    explore_result_release(&r);
    return !red;
}

static int replay(const char *code, struct buf *error)
{
    struct explore_result r;
    int err = explore_replay(code, &r, error);
    if (err != OK) {
        return err;
    }
    bool red = r.red;
    print_text(&r.path);
    if (red) {
        printf("VIOLATION %s: %s\n", r.property, r.text);
    } else {
        printf("no violation on this path of %u steps\n", r.depth_reached);
    }
    explore_result_release(&r);
    return red ? CMD_RED : CMD_GREEN;
}

static int run_exhaustive(const struct cmd_args *args, struct buf *error)
{
    const struct engine_ops *engines[ENGINES_MAX];
    uint32_t count = 0;
    const struct engine_ops *nexts[ENGINES_MAX] = {NULL};
    uint32_t nexts_count = 1;
    const char *change = cmd_text(args, "change");
    bool renew = change != NULL && strcmp(change, "renew") == 0;
    struct explore_options o;
    const struct {
        const char *flag;
        uint32_t *at;
    } numbers[] = {{"nodes", &o.nodes},     {"commands", &o.commands},
                   {"reads", &o.reads},     {"timeouts", &o.timeouts},
                   {"crashes", &o.crashes}, {"duplicates", &o.duplicates},
                   {"depth", &o.depth},     {"observe", &o.observe},
                   {"callers", &o.callers}, {"proposers", &o.proposers},
                   {"remove", &o.removed},  {"standbys", &o.standbys}};
    uint64_t limit_us =
        cmd_given(args, "seconds") ? cmd_number(args, "seconds", 0) * MILLION : UINT64_MAX;
    if (cmd_given(args, "replay")) {
        return replay(cmd_text(args, "replay"), error);
    }
    int result = cmd_engines(cmd_text(args, "engine"), engines, ENGINES_MAX, &count, error);
    if (result == OK && change != NULL && !renew) {
        result = cmd_engines(change, nexts, ENGINES_MAX, &nexts_count, error);
    }
    if (result != OK) {
        return result;
    }
    explore_options_init(&o, NULL);
    o.start = (uint8_t) cmd_number(args, "start", o.start);
    for (uint32_t i = 0; i < ARRAY_SIZE(numbers); i++) {
        *numbers[i].at = (uint32_t) cmd_number(args, numbers[i].flag, *numbers[i].at);
    }
    o.states_max = cmd_number(args, "states-max", o.states_max);
    o.product = cmd_given(args, "product");
    o.reserves = cmd_given(args, "reserve-promises");
    o.fifo = cmd_given(args, "fifo");
    o.instant_disk = cmd_given(args, "instant-disk");
    o.small_messages = cmd_given(args, "small-messages");
    o.unreduced = cmd_given(args, "unreduced");
    o.histories = cmd_given(args, "histories");
    if (o.nodes < 2 + o.standbys && o.start == EXPLORE_SPLIT) {
        return cmd_wrong(error, "--nodes %u: at least %u with --start split", o.nodes,
                         2 + o.standbys);
    }
    if (change == NULL && cmd_given(args, "callers")) {
        return cmd_wrong(error, "--callers needs --change");
    }
    for (uint32_t i = 0; i < count + nexts_count; i++) {
        const struct engine_ops *engine = i < count ? engines[i] : nexts[i - count];
        if (own_engine_is(engine)) {
            return cmd_wrong(error, "the explorer cannot read the state of %s; add --random, or "
                                    "run: make contract ENGINE=%s",
                             engine_name(engine), engine_name(engine));
        }
    }
    o.next = renew ? engines[0] : nexts[0];
    if (!explore_change_valid(&o)) {
        return cmd_wrong(
            error,
            "--remove and --standbys need --change, and a voter before and after it; remove "
            "one of the %u nodes, or let standbys make the number of voters odd",
            o.nodes);
    }
    cmd_catch_interrupts();
    for (uint32_t i = 0; i < count * nexts_count && cmd_interrupts() == 0; i++) {
        o.engine = engines[i / nexts_count];
        o.next = renew ? o.engine : nexts[i % nexts_count];
        result = explore_one(o, limit_us) ? result : CMD_RED;
    }
    return result == CMD_GREEN && cmd_interrupts() > 0 ? CMD_INTERRUPTED : result;
}

static int run_random(const struct cmd_args *args, struct buf *error)
{
    const struct engine_ops *engines[ENGINES_MAX];
    uint32_t count = 0;
    int result = cmd_engines(cmd_text(args, "engine"), engines, ENGINES_MAX, &count, error);
    cmd_catch_interrupts();
    for (uint32_t i = 0; i < count && result == CMD_GREEN && cmd_interrupts() == 0; i++) {
        result = cmd_random(args, engines[i], error);
    }
    return result == CMD_GREEN && cmd_interrupts() > 0 ? CMD_INTERRUPTED : result;
}

static int run(const struct cmd_args *args, struct buf *error)
{
    bool at_random = cmd_given(args, "random");
    bool for_random = false; /* The flags of the random search end the table. */
    for (const struct cmd_flag *f = flags; f->name != NULL; f++) {
        bool for_both = strcmp(f->name, "engine") == 0 || strcmp(f->name, "seconds") == 0;
        for_random = for_random || strcmp(f->name, "random") == 0;
        if (cmd_given(args, f->name) && !for_both && for_random != at_random) {
            return cmd_wrong(error, "--%s %s", f->name,
                             at_random ? "does not go with --random, where the seed draws the run"
                                       : "needs --random");
        }
    }
    return at_random ? run_random(args, error) : run_exhaustive(args, error);
}

const struct cmd cmd_explore = {
    .name = "explore",
    .about = "model-check every order of events in a very small cluster",
    .usage = "[--engine ENGINE|all] [--random | --replay PATH]",
    .description =
        "Model-checks a small cluster of real engines. Within the budgets, it tries\n"
        "every order of deliveries, losses, disk completions, timeouts, proposals and\n"
        "crashes, and checks the properties in each state. The search is breadth-first,\n"
        "so the first violation has a shortest path.\n"
        "\n"
        "With --random, it tries hundreds of long runs a second instead, with held\n"
        "links and disks, crashes, reconfigurations and snapshots. It stops at the first\n"
        "violation, shrinks that run, and tells it in a few steps.\n",
    .notes = "Exit codes: 0 no violation; 1 a violation; 2 usage error, or a random run that\n"
             "did not finish; 130 interrupted.\n",
    .flags = {flags},
    .run = run,
};
