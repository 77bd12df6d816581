/*
 * election.c - the bench of elections. See election.h.
 *
 *     start ... heartbeats of the leader ... | last heartbeat ... death | ... leader ... command
 *               (so that all are in touch)   0                            measured
 */
#include "lab/compare/election.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/rng.h"
#include "lab/support/entries.h"
#include "lab/small_cluster/test_cluster.h"

enum {
    PREFIX = 4,           /* entries that all have */
    WARM_HEARTBEATS = 8,  /* before the last: four time-outs, eligibility is then known */
    ATTEMPTS_MAX = 100,   /* to find a run that counts; see attempt() */
    SLOTS_SPARE = 4096,   /* for no-ops of leaders and new commands */
    COMMAND = 1000000000, /* the first new one */
};

struct trial {
    const struct election_options *o;
    struct test_cluster *net;
    struct rng rng;
    uint32_t survivors;
    bool has_tail[TEST_NODES_MAX + 1];
    uint32_t term_ahead[TEST_NODES_MAX + 1];
    uint64_t start_us[TEST_NODES_MAX + 1];
    uint32_t link_permille[TEST_NODES_MAX + 1][TEST_NODES_MAX + 1];
    uint32_t clock_permille[TEST_NODES_MAX + 1];
    uint32_t first;    /* who has stood first since the death; 0: nobody yet */
    uint32_t cut_from; /* one_way: nothing gets from here */
    uint32_t cut_to;   /* to here */
    uint64_t died_us;
    double *values;                     /* the outcome's */
    double at_death[ELECTION_MEASURES]; /* what is counted */
    double won_packets;
    /* Since the death. */
    uint64_t leader_epoch; /* newest leader seen */
    uint64_t proposed_epoch;
    uint64_t command;
};

/* Options. */

void election_options_init(struct election_options *o, const struct engine_ops *engine)
{
    *o = (struct election_options){
        .engine = engine,
        .nodes = 5,
        .way_min_us = 1000,
        .way_max_us = 1000,
        .disk_us = 500,
        .long_nodes = 2,
        .tail = 1,
        .tail_bytes = 8,
        .clients = 1,
        .limit_us = 60000000,
    };
    consensus_options_init(&o->consensus);
    o->consensus.pre_vote = false;
    o->consensus.check_quorum = false;
    o->consensus.quorum_connected = false;
    o->consensus.disk_stuck_us = UINT64_C(1) << 40;
    o->consensus.resend_us = 50000;
    election_timeouts(o, 150000, 150000);
}

void election_network(struct election_options *o, const struct election_delays *delays)
{
    uint64_t both_us = 2 * (delays->way_us + delays->disk_us);
    o->way_min_us = delays->way_us * 8 / 10;
    o->way_max_us = delays->way_us * 12 / 10;
    o->disk_us = delays->disk_us;
    o->answer_us = delays->round_us - u64_min(delays->round_us, both_us);
}

void election_timeouts(struct election_options *o, uint64_t min_us, uint64_t spread_us)
{
    o->consensus.election_us = min_us;
    o->consensus.election_spread_us = u64_max(spread_us, 1);
    o->consensus.heartbeat_us = min_us / 2;
}

void election_connected(struct election_options *o)
{
    o->consensus.pre_vote = true;
    o->consensus.check_quorum = true;
    o->consensus.quorum_connected = true;
}

double election_split_chance(uint32_t nodes, uint32_t survivors, double share)
{
    uint32_t candidates = survivors - nodes / 2 + 1;
    double chance = 0;
    for (uint32_t k = candidates - 1; k <= survivors; k++) {
        double ways = 1;
        for (uint32_t i = 0; i < k; i++) {
            ways = ways * (survivors - i) / (i + 1);
        }
        chance += ways * pow(share, k) * pow(1 - share, survivors - k);
    }
    return chance;
}

/* The network and the clocks. */

static bool is_answer(uint8_t type)
{
    switch (type) {
    case MSG_RAFT_PREVOTE_REPLY:
    case MSG_RAFT_VOTE_REPLY:
    case MSG_RAFT_APPEND_REPLY:
    case MSG_RAFT_HEARTBEAT_REPLY:
    case MSG_RAFT_FETCH_REPLY:
    case MSG_PAXOS_PREPREPARE_REPLY:
    case MSG_PAXOS_PROMISE:
    case MSG_PAXOS_ACCEPTED:
    case MSG_PAXOS_NACK:
    case MSG_PAXOS_HEARTBEAT_REPLY:
    case MSG_PAXOS_LEARN_REPLY:
        return true;
    default:
        return false;
    }
}

static uint64_t delay(void *ctx, const struct message *m, struct rng *rng)
{
    const struct trial *t = ctx;
    uint64_t us = rng_between(rng, t->o->way_min_us, t->o->way_max_us);
    us = us * t->link_permille[m->from][m->to] / 1000;
    return is_answer(m->type) ? us + t->o->answer_us : us;
}

static void tune(void *ctx, uint32_t node, struct consensus_options *o)
{
    const struct trial *t = ctx;
    uint64_t rate = t->clock_permille[node];
    o->election_us = o->election_us * rate / 1000;
    o->election_spread_us = u64_max(o->election_spread_us * rate / 1000, 1);
    o->candidate_us = o->candidate_us * rate / 1000;
    o->candidate_spread_us = o->candidate_spread_us * rate / 1000;
    o->heartbeat_us = o->heartbeat_us * rate / 1000;
}

static void draw_network(struct trial *t)
{
    const struct election_options *o = t->o;
    for (uint32_t i = 1; i <= o->nodes; i++) {
        for (uint32_t k = 1; k <= o->nodes; k++) {
            t->link_permille[i][k] = 1000;
            if (o->asymmetric) {
                /* As often slower as faster. */
                uint32_t times = (uint32_t) rng_between(&t->rng, 1000, 3000);
                bool slow = rng_chance(&t->rng, 1, 2);
                t->link_permille[i][k] = slow ? times : 1000000 / times;
            }
        }
        uint64_t drift = 10 * o->drift_percent;
        t->clock_permille[i] = (uint32_t) rng_between(&t->rng, 1000 - drift, 1000 + drift);
    }
}

/* Logs. */

static uint64_t old_epoch(const struct trial *t, uint32_t ahead)
{
    return engine_number(t->o->engine) == ENGINE_RAFT ? 1 + ahead
                                                      : ballot_make(1 + ahead, t->o->nodes);
}

static struct hard_state old_hard(const struct trial *t, uint32_t node)
{
    struct hard_state hard = {.epoch = old_epoch(t, t->term_ahead[node]), .commit = PREFIX};
    if (engine_number(t->o->engine) == ENGINE_RAFT) {
        hard.vote = t->o->nodes;
    } else if (engine_number(t->o->engine) == ENGINE_PAXOS) {
        hard.epoch = ballot_make(1, node); /* rounds that it has used itself */
    }
    return hard;
}

/* A random order of the survivors. */
static void shuffle(struct trial *t, uint32_t *ids)
{
    for (uint32_t i = 0; i < t->survivors; i++) {
        uint32_t k = (uint32_t) rng_below(&t->rng, i + 1);
        ids[i] = ids[k];
        ids[k] = i + 1;
    }
}

static void draw_survivors(struct trial *t)
{
    const struct election_options *o = t->o;
    uint32_t ids[TEST_NODES_MAX];
    ASSERT(o->long_nodes <= t->survivors);
    shuffle(t, ids);
    for (uint32_t i = 0; i < o->long_nodes; i++) {
        t->has_tail[ids[i]] = true;
    }
    ASSERT(o->first != ELECTION_LONG_FIRST || o->long_nodes > 0);
    ASSERT(o->first != ELECTION_SHORT_FIRST || o->long_nodes < t->survivors);
    if (!o->unequal_terms) {
        return;
    }
    shuffle(t, ids);
    uint64_t election_us = o->consensus.election_us;
    for (uint32_t i = 1; i < t->survivors; i++) {
        /* It refuses the leader, so what its timer has run is anything. */
        t->term_ahead[ids[i]] = i;
        t->start_us[ids[i]] = rng_between(&t->rng, election_us, 2 * election_us);
    }
}

/* So many slots of the disk hold the same as this one, the first. */
static void put_run(struct test_engine *e, uint64_t count, struct entry entry)
{
    for (uint64_t end = entry.index + count; entry.index < end; entry.index++) {
        test_engine_put(e, &entry);
    }
}

static void preload(struct trial *t)
{
    const struct election_options *o = t->o;
    struct value *prefix = value_numbered(1, 8);
    struct value *tail = value_numbered(2, o->tail_bytes);
    uint64_t epoch = old_epoch(t, 0);
    for (uint32_t i = 1; i <= t->survivors; i++) {
        t->net->nodes[i].engine.hard = old_hard(t, i);
        put_run(&t->net->nodes[i].engine, PREFIX, (struct entry){1, epoch, prefix});
        if (t->has_tail[i]) {
            put_run(&t->net->nodes[i].engine, o->tail, (struct entry){PREFIX + 1, epoch, tail});
        }
    }
    value_unref(prefix);
    value_unref(tail);
}

/* The leader that the bench plays. */

static void heartbeat(struct trial *t)
{
    uint8_t engine = engine_number(t->o->engine);
    for (uint32_t i = 1; i <= t->survivors; i++) {
        struct message *m =
            message_new(engine == ENGINE_RAFT ? MSG_RAFT_HEARTBEAT : MSG_PAXOS_HEARTBEAT, i);
        m->from = t->o->nodes;
        m->seen = UINT64_MAX;
        m->commit = PREFIX;
        if (engine == ENGINE_RAFT) {
            m->epoch = old_epoch(t, 0);
            m->pos = (struct log_pos){.index = PREFIX, .epoch = m->epoch};
        } else {
            m->hint.epoch = old_epoch(t, 0);
            m->epoch = engine == ENGINE_PAXOS ? 0 : m->hint.epoch;
            m->last = PREFIX;
        }
        test_cluster_inject(t->net, m);
    }
}

/* Runs to that time, starting who is to start before it. */
static void run_to(struct trial *t, uint64_t at_us)
{
    for (;;) {
        uint32_t next = 0;
        for (uint32_t i = 1; i <= t->survivors; i++) {
            if (t->net->nodes[i].engine.consensus == NULL && t->start_us[i] <= at_us &&
                (next == 0 || t->start_us[i] < t->start_us[next])) {
                next = i;
            }
        }
        if (next == 0) {
            break;
        }
        test_cluster_run(t->net, t->start_us[next] - t->net->now_us);
        test_cluster_start_node(t->net, next);
    }
    test_cluster_run(t->net, at_us - t->net->now_us);
}

/* Counting. */

static const uint8_t REQUESTS[] = {MSG_RAFT_PREVOTE, MSG_RAFT_VOTE, MSG_PAXOS_PREPREPARE,
                                   MSG_PAXOS_PREPARE};
static const uint8_t ANSWERS[] = {MSG_RAFT_PREVOTE_REPLY, MSG_RAFT_VOTE_REPLY,
                                  MSG_PAXOS_PREPREPARE_REPLY, MSG_PAXOS_PROMISE, MSG_PAXOS_NACK};

/* What so many messages, bytes and writes came to since the start: into values. */
static void count(const struct trial *t, double values[ELECTION_MEASURES])
{
    struct test_written disks = test_cluster_written(t->net);
    double packets = 0, vote_bytes = 0, bytes = 0;
    for (uint32_t type = 0; type < 256; type++) {
        struct test_traffic traffic = t->net->traffic[type];
        bool request = memchr(REQUESTS, (int) type, sizeof REQUESTS) != NULL;
        bool answer = memchr(ANSWERS, (int) type, sizeof ANSWERS) != NULL;
        packets += (double) (request ? traffic.sent : answer ? traffic.delivered : 0);
        vote_bytes += (double) (request || answer ? traffic.bytes : 0);
        bytes += (double) traffic.bytes;
    }
    values[ELECTION_PACKETS] = packets;
    values[ELECTION_VOTE_BYTES] = vote_bytes;
    values[ELECTION_BYTES] = bytes;
    values[ELECTION_REWRITTEN] = (double) disks.rewritten;
    values[ELECTION_WRITTEN] = (double) disks.entries;
}

static uint64_t count_attempts(const struct trial *t)
{
    uint64_t attempts = 0;
    for (uint32_t i = 1; i <= t->survivors; i++) {
        attempts += test_cluster_status(t->net, i).elections;
    }
    return attempts;
}

static double since_death(const struct trial *t)
{
    return (double) (t->net->now_us - t->died_us);
}

/* After each event: who leads, who has heard so, what has been committed. */

struct view {
    uint32_t leader;
    uint64_t epoch;      /* of the leader */
    uint64_t round_most; /* terms or ballot rounds */
    bool all_know;
};

static uint64_t round_of(const struct trial *t, uint64_t epoch)
{
    return engine_number(t->o->engine) == ENGINE_RAFT ? epoch : ballot_round(epoch);
}

static struct view look(const struct trial *t)
{
    struct view v = {0};
    uint32_t known[TEST_NODES_MAX + 1] = {0};
    for (uint32_t i = 1; i <= t->survivors; i++) {
        struct consensus_status status = test_cluster_status(t->net, i);
        v.round_most = u64_max(v.round_most, round_of(t, status.epoch));
        known[i] = status.leader;
        if (status.role == ROLE_LEADER && status.epoch > v.epoch) {
            v.leader = i;
            v.epoch = status.epoch;
        }
    }
    v.all_know = v.leader != 0;
    for (uint32_t i = 1; i <= t->survivors; i++) {
        bool deaf = v.leader == t->cut_from && i == t->cut_to; /* it never will */
        v.all_know = v.all_know && (known[i] == v.leader || deaf);
    }
    return v;
}

static void propose(struct trial *t, const struct view *v)
{
    if (v->epoch == t->proposed_epoch || t->net->watched_us != 0 ||
        !consensus_can_propose(t->net->nodes[v->leader].engine.consensus)) {
        return;
    }
    t->command++;
    t->net->watched = t->command;
    t->net->watched_us = 0;
    if (test_cluster_propose(t->net, v->leader, t->command) == OK) {
        t->proposed_epoch = v->epoch;
    }
}

/* The packets until now, which is when somebody won. */
static void set_won(struct trial *t)
{
    double now[ELECTION_MEASURES];
    count(t, now);
    t->won_packets = now[ELECTION_PACKETS];
    t->values[ELECTION_WON] = since_death(t);
}

static void set_committed(struct trial *t)
{
    if (t->net->watched_us != 0 && isnan(t->values[ELECTION_COMMITTED])) {
        t->values[ELECTION_COMMITTED] = (double) (t->net->watched_us - t->died_us);
    }
}

static bool wrong_node_stood_first(struct trial *t)
{
    if (t->o->first == ELECTION_ANY) {
        return false;
    }
    for (uint32_t i = 1; i <= t->survivors && t->first == 0; i++) {
        t->first = test_cluster_status(t->net, i).role != ROLE_FOLLOWER ? i : 0;
    }
    return t->first != 0 && t->has_tail[t->first] != (t->o->first == ELECTION_LONG_FIRST);
}

static bool finished(struct test_cluster *net, void *ctx)
{
    struct trial *t = ctx;
    (void) net;
    if (wrong_node_stood_first(t)) {
        return true;
    }
    struct view v = look(t);
    if (v.leader != 0 && v.epoch != t->leader_epoch) {
        t->leader_epoch = v.epoch;
        set_won(t);
        t->values[ELECTION_LONG_WON] = t->has_tail[v.leader] ? 1 : 0;
        t->values[ELECTION_ELECTED] = NAN;
    }
    if (v.all_know && isnan(t->values[ELECTION_ELECTED])) {
        t->values[ELECTION_ELECTED] = since_death(t);
    }
    if (t->o->one_shot) {
        return v.leader != 0 || v.round_most > round_of(t, old_epoch(t, 0)) + 1;
    }
    if (v.leader != 0) {
        propose(t, &v);
    }
    set_committed(t);
    return !isnan(t->values[ELECTION_ELECTED]) && !isnan(t->values[ELECTION_COMMITTED]);
}

static bool served(struct test_cluster *net, void *ctx)
{
    struct trial *t = ctx;
    set_committed(t);
    if (net->watched_us != 0) {
        set_won(t);
    }
    return net->watched_us != 0;
}

/* Leaderless: the clients go on. */
static void serve(struct trial *t)
{
    uint32_t ids[TEST_NODES_MAX];
    shuffle(t, ids);
    t->net->watched = t->command + 1;
    t->net->watched_us = 0;
    for (uint32_t i = 0; i < t->o->clients && i < t->survivors; i++) {
        t->command++;
        int err = test_cluster_propose(t->net, ids[i], t->command);
        ASSERT(err == OK);
    }
    (void) test_cluster_run_until(t->net, t->o->limit_us, served, t); /* not: said in the result */
}

/* One attempt. Returns false if it was another experiment than the options ask for: somebody stood
 * before the leader died, or the wrong kind of node stood first. */
static bool attempt(struct trial *t)
{
    const struct election_options *o = t->o;
    bool leaderless = !engine_has_leader(o->engine);
    uint64_t beat_us = o->consensus.heartbeat_us;
    uint64_t beats = o->unequal_terms ? 4 : WARM_HEARTBEATS; /* then 2 time-outs, see start_us */
    if (leaderless) {
        beats = 0; /* else the tail would be finished before the death */
        beat_us = 1;
    }
    for (uint64_t i = 0; i <= beats; i++) {
        run_to(t, i * beat_us);
        heartbeat(t);
    }
    t->died_us = beats * beat_us + rng_below(&t->rng, beat_us);
    run_to(t, t->died_us);
    if (count_attempts(t) > 0) {
        return false;
    }
    count(t, t->at_death);
    if (leaderless) {
        serve(t);
    } else {
        (void) test_cluster_run_until(t->net, o->limit_us, finished, t); /* not: in the result */
    }
    return leaderless || !wrong_node_stood_first(t);
}

static void sum_up(struct trial *t, struct outcome *ret)
{
    double *v = t->values;
    count(t, v);
    v[ELECTION_PACKETS] = t->won_packets;
    for (uint32_t i = ELECTION_PACKETS; i <= ELECTION_WRITTEN; i++) {
        v[i] -= t->at_death[i];
    }
    v[ELECTION_ATTEMPTS] = (double) count_attempts(t);
    v[ELECTION_SPLIT] = isnan(v[ELECTION_WON]) ? 1 : 0;
    v[ELECTION_REPAIR] = v[ELECTION_COMMITTED] - v[ELECTION_WON];
    (void) snprintf(ret->failure, sizeof ret->failure, "%s", t->net->failure);
}

static void net_init(struct trial *t, uint64_t seed)
{
    const struct election_options *o = t->o;
    struct test_cluster_options n;
    test_cluster_options_init(&n, o->engine, o->nodes, seed);
    n.consensus = o->consensus;
    n.loss = o->loss;
    n.disk_us = o->disk_us;
    n.disk_rate = o->disk_rate;
    n.link_rate = o->link_rate;
    n.slots_max = PREFIX + o->tail + SLOTS_SPARE;
    n.memory_max = SIZE_MAX / 4;
    n.delay = delay;
    n.tune = tune;
    n.ctx = t;
    t->net = test_cluster_new(&n);
    if (o->one_way) {
        uint32_t ids[TEST_NODES_MAX];
        shuffle(t, ids);
        t->cut_from = ids[0];
        t->cut_to = ids[1];
        t->net->cut[t->cut_from][t->cut_to] = true;
    }
}

static void run(const void *input, struct outcome *ret)
{
    const struct election_options *o = input;
    struct rng seeds;
    rng_init(&seeds, ret->seed);
    bool done = false;
    for (uint32_t i = 0; i < ATTEMPTS_MAX && !done; i++) {
        struct trial *t = xcalloc(1, sizeof *t);
        t->o = o;
        t->survivors = o->nodes - 1 - o->down;
        t->command = COMMAND;
        t->values = ret->values;
        t->won_packets = NAN;
        rng_init(&t->rng, rng_u64(&seeds));
        draw_network(t);
        draw_survivors(t);
        net_init(t, rng_u64(&t->rng));
        preload(t);
        done = attempt(t);
        if (done) {
            sum_up(t, ret);
        }
        test_cluster_free(t->net);
        free(t);
    }
    ASSERT(done);
}

static const struct measure_of measures[] = {
    [ELECTION_WON] = {"won", UNIT_TIME},
    [ELECTION_ELECTED] = {"all know the leader", UNIT_TIME},
    [ELECTION_COMMITTED] = {"first commit", UNIT_TIME},
    [ELECTION_REPAIR] = {"won until first commit", UNIT_TIME},
    [ELECTION_ATTEMPTS] = {"attempts", UNIT_COUNT},
    [ELECTION_PACKETS] = {"packets", UNIT_COUNT},
    [ELECTION_VOTE_BYTES] = {"bytes in votes", UNIT_BYTES},
    [ELECTION_BYTES] = {"bytes in all", UNIT_BYTES},
    [ELECTION_REWRITTEN] = {"entries rewritten", UNIT_COUNT},
    [ELECTION_WRITTEN] = {"entries written", UNIT_COUNT},
    [ELECTION_LONG_WON] = {"won by one with the tail", UNIT_SHARE},
    [ELECTION_SPLIT] = {"split votes", UNIT_SHARE},
};

const struct experiment_kind election_kind = {
    .measures = measures,
    .measures_count = ARRAY_SIZE(measures),
    .values = ELECTION_MEASURES,
    .input_size = sizeof(struct election_options),
    .run = run,
};
