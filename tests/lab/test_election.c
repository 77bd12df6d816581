/*
 * test_election.c - the bench of elections: its counting, its settings, that it repeats.
 */
#include <math.h>

#include "base/buf.h"
#include "lab/compare/election.h"
#include "lab/support/entries.h"
#include "lab/small_cluster/test_cluster.h"
#include "proto/wire_peer.h"
#include "tests/support/test.h"

static struct election_options plain(const char *engine)
{
    struct election_options o;
    election_options_init(&o, engine_by_name(engine));
    return o;
}

/* What a trial gives, with the values beside it. */
struct result {
    bool broken;
    double v[ELECTION_MEASURES];
};

static struct result run(struct election_options o, uint64_t seed)
{
    struct result r;
    struct outcome outcome = {.seed = seed, .values = r.v};
    for (uint32_t i = 0; i < ELECTION_MEASURES; i++) {
        r.v[i] = NAN;
    }
    election_kind.run(&o, &outcome);
    r.broken = outcome.failure[0] != '\0';
    if (r.broken) {
        print_error("%s\n", outcome.failure);
    }
    return r;
}

/* All know the leader, and a new command was committed. */
static bool ended(const struct result *r)
{
    return !r->broken && r->v[ELECTION_ELECTED] > 0 && r->v[ELECTION_COMMITTED] > 0;
}

/* Thesis 9.2: 0.06 %, 5.2 %, 18.1 % for five servers of which one is dead. */
TEST(test_election_split_chance_is_that_of_the_thesis)
{
    assert_true(fabs(100 * election_split_chance(5, 4, 0.01) - 0.06) < 0.005);
    assert_true(fabs(100 * election_split_chance(5, 4, 0.1) - 5.2) < 0.05);
    assert_true(fabs(100 * election_split_chance(5, 4, 0.2) - 18.1) < 0.05);
}

/* The oracle of figure E1, small: one shot, all may win, a fifth of the range on the way. */
TEST(test_election_splits_as_the_formula_says)
{
    enum { TRIALS = 2000 };
    struct election_options o = plain("raft");
    election_timeouts(&o, 1000000, 100000);
    o.way_min_us = 19800;
    o.way_max_us = 19800;
    o.disk_us = 200;
    o.long_nodes = 0;
    o.one_shot = true;
    uint32_t splits = 0;
    for (uint64_t seed = 1; seed <= TRIALS; seed++) {
        struct result r = run(o, seed);
        assert_false(r.broken);
        splits += r.v[ELECTION_SPLIT] == 1 ? 1 : 0;
    }
    double expected = TRIALS * election_split_chance(5, 4, 0.2);
    assert_true(fabs(splits - expected) < 3.3 * sqrt(expected));
}

/* S1. */
TEST(test_election_same_seed_same_result)
{
    for (uint32_t i = 0; engine_at(i) != NULL; i++) {
        struct election_options o = plain(engine_name(engine_at(i)));
        o.loss = 5;
        struct result a = run(o, 7);
        struct result b = run(o, 7);
        struct result c = run(o, 8);
        assert_false(a.broken);
        assert_memory_equal(&a, &b, sizeof a);
        assert_memory_not_equal(&a, &c, sizeof a);
    }
}

/* Raft 5.4.1: two of the four lack an entry. Anybody may lead in Multi-Paxos. */
TEST(test_election_only_the_complete_win_in_raft)
{
    enum { TRIALS = 60 };
    uint32_t raft = 0;
    uint32_t paxos = 0;
    for (uint64_t seed = 1; seed <= TRIALS; seed++) {
        struct result r = run(plain("raft"), seed);
        assert_true(ended(&r));
        assert_true(r.v[ELECTION_WON] < r.v[ELECTION_ELECTED]);
        assert_true(r.v[ELECTION_REPAIR] > 0);
        assert_true(r.v[ELECTION_PACKETS] >= 6);
        raft += r.v[ELECTION_LONG_WON] == 1 ? 1 : 0;
        r = run(plain("multipaxos"), seed);
        assert_true(ended(&r));
        paxos += r.v[ELECTION_LONG_WON] == 1 ? 1 : 0;
    }
    assert_int_equal(raft, TRIALS);
    assert_in_range(paxos, TRIALS / 4, TRIALS * 3 / 4);
}

/* The leader dies within one interval of its last heartbeat: half of the least time-out. */
TEST(test_election_death_lies_within_a_heartbeat)
{
    struct election_options o = plain("multipaxos"); /* never splits */
    election_timeouts(&o, 150000, 0);
    o.long_nodes = 0;
    double least = INFINITY;
    double most = 0;
    for (uint64_t seed = 1; seed <= 200; seed++) {
        struct result r = run(o, seed);
        assert_true(ended(&r));
        least = fmin(least, r.v[ELECTION_WON]);
        most = fmax(most, r.v[ELECTION_WON]);
    }
    /* From 150 - 75 + a round of 3 ms to 150 + 3 and a little for the duel. */
    assert_true(least >= 75000 && least <= 85000);
    assert_true(most >= 145000 && most <= 165000);
}

/* With the timers of figure E3, and links so fast that whoever stands first wins. */
TEST(test_election_first_is_who_was_asked_to)
{
    struct election_options o = plain("multipaxos");
    election_timeouts(&o, 150000, 150000);
    election_network(&o, &(struct election_delays) {.way_us = 5, .disk_us = 5, .round_us = 20});
    election_connected(&o);
    o.tail = 50;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        o.first = ELECTION_SHORT_FIRST;
        assert_true(run(o, seed).v[ELECTION_LONG_WON] == 0);
        o.first = ELECTION_LONG_FIRST;
        assert_true(run(o, seed).v[ELECTION_LONG_WON] == 1);
    }
}

/* 64 MB must cross a link of 125 MB/s to make a quorum: half a second, and not many of them. */
TEST(test_election_long_tails_take_the_links_time)
{
    struct election_options o = plain("raft");
    o.tail = 1000;
    o.tail_bytes = 64000;
    o.link_rate = 125000000;
    o.disk_rate = 200000000;
    struct result r = run(o, 3);
    assert_true(ended(&r));
    assert_true(r.v[ELECTION_REPAIR] >= 512000 && r.v[ELECTION_REPAIR] <= 2500000);
    assert_true(r.v[ELECTION_REWRITTEN] == 0);
    o.engine = engine_by_name("multipaxos");
    o.first = ELECTION_SHORT_FIRST;
    election_connected(&o);
    r = run(o, 3);
    assert_true(ended(&r));
    assert_true(r.v[ELECTION_VOTE_BYTES] > (double) (o.tail * o.tail_bytes));
    assert_true(r.v[ELECTION_REWRITTEN] >= (double) o.tail);
}

TEST(test_election_clients_without_a_leader_are_served)
{
    struct election_options o = plain("paxos");
    o.tail = 0;
    o.long_nodes = 0;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        for (o.clients = 1; o.clients <= 4; o.clients += 3) {
            struct result r = run(o, seed);
            assert_false(r.broken);
            /* Two phases, each out, written and back; nobody's time-out is waited for. */
            double most = o.clients == 1 ? 10000 : INFINITY;
            assert_true(r.v[ELECTION_COMMITTED] >= 4000 && r.v[ELECTION_COMMITTED] <= most);
        }
    }
}

/* Each of the open questions ends too. */
TEST(test_election_axes_end)
{
    for (uint64_t seed = 1; seed <= 30; seed++) {
        struct election_options o = plain(seed % 2 == 0 ? "raft" : "multipaxos");
        o.unequal_terms = seed % 5 == 0;
        o.asymmetric = seed % 5 == 1;
        o.one_way = seed % 5 == 2;
        o.drift_percent = seed % 5 == 3 ? 10 : 0;
        o.loss = seed % 5 == 4 ? 10 : 0;
        struct result r = run(o, seed);
        assert_true(ended(&r));
    }
}

/* What test_cluster counts as bytes is about what the wire format makes of it. */
TEST(test_election_message_sizes_are_near_the_wire)
{
    for (uint32_t entries = 0; entries <= 100; entries += 50) {
        struct message *m = message_new(MSG_RAFT_APPEND, 2);
        m->engine = ENGINE_RAFT;
        m->from = 1;
        m->epoch = 7;
        m->pos = (struct log_pos){.index = 100000, .epoch = 6};
        m->commit = 99990;
        m->seen = 31;
        struct value *value = value_numbered(1, 64);
        for (uint32_t i = 0; i < entries; i++) {
            const struct entry entry = {100001 + i, 7, value};
            message_add_entry(m, &entry);
        }
        const struct envelope envelope = {.from_incarnation = 3,
                                          .to_incarnation = 4,
                                          .from_written = 123456,
                                          .to_seen = 123450};
        struct buf head;
        buf_init(&head, 1 << 20);
        assert_int_equal(wire_peer_encode(m, &envelope, &head), OK);
        uint64_t wire = head.size + m->bytes;
        uint64_t counted = test_cluster_message_size(m);
        assert_in_range(counted, wire * 3 / 4, wire * 5 / 4);
        buf_release(&head);
        value_unref(value);
        message_free(m);
    }
}
