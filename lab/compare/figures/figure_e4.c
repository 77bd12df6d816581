/*
 * figure_e4.c - E4: what a write costs, counted; and throughput with fsync on, Paxos Made Live.
 *
 * Round trips, messages, bytes and durable writes of one write, in the simulator without faults,
 * where the latency confirms the count. With --real also clients against five processes.
 */
#include "base/mem.h"
#include "lab/compare/cost_run.h"
#include "lab/compare/figures/figure.h"

static const struct {
    const char *name;
    uint32_t bytes;
    uint32_t clients;
    bool quick;
} LOADS[] = {
    {"5 B, 1 client", 5, 1, true},
    {"5 B, 4 clients", 5, 4, false},
    {"5 B, 10 clients", 5, 10, false},
    {"5 B, 20 clients", 5, 20, true},
    {"8 KiB, 1 client", 8192, 1, false},
    {"8 KiB, 4 clients", 8192, 4, true},
    {"8 KiB, 10 clients", 8192, 10, false},
    {"8 KiB, 20 clients", 8192, 20, false},
    {"32 KiB, 1 client", 32768, 1, true},
    {"32 KiB, 4 clients", 32768, 4, false},
    {"32 KiB, 10 clients", 32768, 10, false},
    {"32 KiB, 20 clients", 32768, 20, false},
};

static void add_engine(struct experiment *e, const struct engine_ops *engine)
{
    bool leads = engine_has_leader(engine);
    for (uint32_t nodes = 3; nodes <= 5; nodes += 2) {
        struct cost c = {.engine = engine, .nodes = nodes, .writes_promises = true};
        experiment_add(e, &c, 1, engine_name(engine), "%u nodes, asked %s", nodes,
                       leads ? "another node" : "any node");
        c.leader = true;
        if (leads) {
            experiment_add(e, &c, 1, engine_name(engine), "%u nodes, asked the leader", nodes);
        }
    }
    for (uint32_t i = 0; i < ARRAY_SIZE(LOADS) && e->options->real; i++) {
        const struct cost c = {.engine = engine,
                               .nodes = 5,
                               .writes_promises = true,
                               .load_clients = LOADS[i].clients,
                               .load_bytes = LOADS[i].bytes,
                               .evidence = e->options->evidence};
        experiment_add(e, &c, experiment_trials(e, 1, LOADS[i].quick ? 1 : 0), engine_name(engine),
                       "%s", LOADS[i].name);
    }
}

static void plan(struct experiment *e)
{
    for (uint32_t i = 0; engine_at(i) != NULL; i++) {
        add_engine(e, engine_at(i));
    }
}

#define LEADERS "multipaxos|raft"
#define MEAN(measure_) .number = {.measure = measure_, .stat = STAT_MEAN}

static const struct claim CLAIMS[] = {
    {"paxos", "3 nodes*", NULL, "2", MEAN(COST_TRIPS), .low = 1.95, .high = 2.05},
    {"paxos", "5 nodes*", NULL, "2", MEAN(COST_TRIPS), .low = 1.95, .high = 2.05},
    {LEADERS, "3 nodes, asked the leader", NULL, "1", MEAN(COST_TRIPS), .low = 0.95, .high = 1.05},
    {LEADERS, "5 nodes, asked the leader", NULL, "1", MEAN(COST_TRIPS), .low = 0.95, .high = 1.05},
    {"paxos", "3 nodes*", NULL, NULL, MEAN(COST_SYNCS), .low = 1.95, .high = 2.05},
    {"paxos", "5 nodes*", NULL, NULL, MEAN(COST_SYNCS), .low = 1.95, .high = 2.05},
    {"paxos", "5 nodes*", NULL, "5: not reproduced", MEAN(COST_SYNCS), .informal = true},
    {LEADERS, "3 nodes, asked the leader", NULL, "1", MEAN(COST_SYNCS), .low = 0.95, .high = 1.05},
    {LEADERS, "5 nodes, asked the leader", NULL, "1", MEAN(COST_SYNCS), .low = 0.95, .high = 1.05},
    {"paxos", "* nodes, asked any node", NULL, NULL, MEAN(COST_DIFFERS), .high = 0.05},
    {LEADERS, "* nodes, asked the leader", NULL, NULL, MEAN(COST_DIFFERS), .high = 0.05},
    {"*", "5 B, 1 client", NULL, "91 on other hardware", MEAN(COST_RATE), .informal = true},
};

static void show(struct figure *f)
{
    static const struct number numbers[] = {
        {COST_TRIPS, .stat = STAT_MEAN},    {COST_REQUESTS, .stat = STAT_MEAN},
        {COST_SYNCS, .stat = STAT_MEAN},    {COST_WRITTEN, .stat = STAT_MEAN},
        {COST_MESSAGES, .stat = STAT_MEAN}, {COST_BYTES, .stat = STAT_MEAN},
        {COST_LATENCY, .stat = STAT_MEAN},
    };
    experiment_list(
        &f->e, "*", "* nodes*", numbers, ARRAY_SIZE(numbers),
        figure_table(f, "What one write costs",
                     "Latency consists of round trips and sequential durable writes: a message "
                     "takes 10 ms, a durable write 700 us, and everything else no time. Message "
                     "counts exclude heartbeats and gossip; bytes are frame sizes, with a value of "
                     "about 100 bytes. A follower forwards the write and waits to hear that it was "
                     "chosen, which adds a round trip."));
    if (f->e.options->real) {
        static const char published[] =
            "Published for five replicas on 2006 hardware (3DB in brackets): 5 B with 1, 10 and 20 "
            "clients 91 (75), 490 (134) and 640 (178) writes a second; 8 KB with 1 and 4 clients "
            "345 (172) and 777-949 (217) KB/s; 32 KB with 1 client 672-822 (338) KB/s. Here the "
            "replicas and the clients share one machine and its disk.";
        experiment_grid(&f->e, "*", "*client*", (struct number){COST_RATE, .stat = STAT_MEAN},
                        figure_table(f, "Five processes: writes a second", published));
        experiment_grid(&f->e, "*", "*client*", (struct number){COST_KB, .stat = STAT_MEAN},
                        figure_table(f, "Five processes: KB/s", published));
        experiment_grid(&f->e, "*", "*client*", (struct number){COST_P99, .stat = STAT_MEAN},
                        figure_table(f, "Five processes: latency p99", NULL));
    }
    figure_finding(f, "With one proposer at a time, Basic Paxos needs two round trips and two "
                      "sequential durable writes. Multi-Paxos and Raft need one of each when the "
                      "client calls the leader, and both send the same number of messages. The "
                      "paper counts five durable writes for Basic Paxos, and we do not reproduce "
                      "that: here the proposer writes at the same time as the acceptors, and the "
                      "choice is not written before the answer. Here each promise is written, as "
                      "in the paper. By default, Synod reserves promises, which saves one write.");
}

const struct figure_ops figure_e4 = {
    .name = "e4",
    .title = "Paxos Made Live: what a write costs",
    .source = "Chandra, Griesemer, Redstone: Paxos Made Live, PODC 2007, table 1",
    .setup = "Simulator, one client, one write at a time through a random node, 60 writes, "
             "constant delays. With --real, throughput is also measured: five synod processes on "
             "loopback, fsync on, and one call in flight per client.",
    .kind = &cost_kind,
    .plan = plan,
    .claims = CLAIMS,
    .claims_count = ARRAY_SIZE(CLAIMS),
    .show = show,
};
