/*
 * test_paxos_scenarios.c - stories of several nodes for the two Paxos engines.
 *
 * Each run ends with the checks of the cluster: agreement (P1), write before send (P14), reads
 * (R9), order (test_cluster.h). What a story is about is asserted besides.
 */

#include <string.h>

#include "lab/support/entries.h"
#include "tests/support/one_cluster.h"

/* Drops messages of `type` from `from`, but for those to `to`. */
struct only {
    enum message_type type;
    uint32_t from;
    uint32_t to;
    uint32_t dropped;
};

static bool only_to(void *ctx, const struct message *m)
{
    struct only *only = ctx;
    bool drop = m->type == (uint8_t) only->type && m->from == only->from && m->to != only->to;
    only->dropped += drop ? 1 : 0;
    return !drop;
}

/* Proposes at a node whose accepts come to `to` only (itself: to nobody else). */
static void propose_to(uint32_t node, uint32_t to, uint64_t command, uint64_t us)
{
    struct only only = {MSG_PAXOS_ACCEPT, node, to, 0};
    filter(only_to, &only);
    assert_ok(propose(node, command));
    run(us);
    assert_true(only.dropped > 0);
    filter(NULL, NULL);
}

/* P1, P6: two values accepted in one slot, each by a minority, under different ballots. Whatever is
 * chosen in the end, all agree, and both values are applied once. */
TEST(test_paxos_two_partial_accepts_one_is_chosen)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        start_led("paxos", 5, seed);
        propose_to(1, 2, 101, 15000);
        for (uint32_t i = 3; i <= 5; i++) {
            test_cluster_cut(t, 1, i);
            test_cluster_cut(t, 2, i);
        }
        propose_to(3, 4, 103, 15000);
        test_cluster_heal(t);
        assert_ok(submit(105));
        expect_applied_once(105, 105);
        expect_applied_once(101, 101);
        expect_applied_once(103, 103);
    }
}

/* The proposer of a slot is cut off after its own accept; others fill the slot. When it is back its
 * value has lost the slot, gets another one, and is applied once. */
TEST(test_paxos_displaced_value_is_proposed_again)
{
    start_led("paxos", 3, 5);
    propose_to(1, 1, 101, 12000); /* promised by all, accepted by itself */
    test_cluster_isolate(t, 1);
    assert_ok(propose(2, 102));
    assert_true(applied(102, 2));
    assert_int_equal(applied_on(101), 0);
    test_cluster_heal(t);
    expect_applied_once(101, 102);
    assert_int_equal(status(1).displaced, 1);
}

/* P12: all nodes propose all the time, at the same moments. */
TEST(test_paxos_duelling_proposers_make_progress)
{
    for (uint32_t nodes = 3; nodes <= 5; nodes += 2) {
        uint64_t last = 0;
        uint64_t displaced = 0;
        uint64_t rounds = 0;
        start_led("paxos", nodes, nodes);
        uint64_t begun_us = t->now_us;
        for (uint32_t i = 0; i < 40; i++) {
            for (uint32_t n = 1; n <= nodes; n++) {
                assert_ok(propose(n, ++last));
            }
            run(10000);
        }
        expect_applied_once(1, last);
        assert_true(t->now_us - begun_us < 10 * ELECTION_US);
        for (uint32_t n = 1; n <= nodes; n++) {
            displaced += status(n).displaced;
            rounds += status(n).elections;
        }
        assert_true(displaced > 0); /* they did meet */
        assert_true(rounds < 3 * last);
    }
}

/* R9: a read that sees a slot in use waits for it and, the proposer being dead, finishes it. */
TEST(test_paxos_read_finishes_a_half_finished_slot)
{
    for (uint32_t reached = 2; reached <= 3; reached++) {
        uint64_t ctx;
        uint64_t index;
        start_led("paxos", 3, 9);
        propose_to(1, reached, 101, 12500); /* accepted there; the answer is under way */
        test_cluster_crash(t, 1);
        run(10000);
        assert_ok(test_cluster_read(t, 2, &ctx));
        run(4 * ELECTION_US);
        assert_ok(test_cluster_read_result(t, ctx, &index));
        assert_true(index > 0);
        assert_true(status(2).applied >= index);
        assert_int_equal(applied_on(101), 2); /* accepted, so it must be what the slot got */
        test_cluster_restart(t, 1);
        run(4 * ELECTION_US);
    }
}

/* A slot that only its dead proposer knew, below one that is chosen, gets a no-op (P8). */
TEST(test_paxos_gap_of_a_dead_proposer_is_filled)
{
    start_led("paxos", 3, 3);
    propose_to(1, 1, 101, 12000);
    test_cluster_crash(t, 1);
    assert_ok(propose(2, 102));
    assert_true(applied_within(4 * ELECTION_US, 102, 2));
    assert_int_equal(applied_on(101), 0);
}

/* The last heartbeat of the dead proposer has said that its accept is on the way. */
TEST(test_paxos_repair_does_not_wait_an_election_timeout_for_a_dead_proposer)
{
    choose("paxos", 3, 3);
    o.consensus.election_us *= 10;
    make();
    test_cluster_start(t);
    run(o.consensus.election_us);
    propose_to(1, 1, 101, 2 * o.consensus.heartbeat_us);
    test_cluster_crash(t, 1);
    assert_ok(propose(2, 102));
    assert_true(applied_within(o.consensus.election_us / 2, 102, 2));
}

/* Node 1's accepts reach only nodes 2 and 3, and it gets no answers to them. Counts what is dropped
 * on the way to the others. */
static bool accepted_unawares(void *ctx, const struct message *m)
{
    bool drop = m->type == MSG_PAXOS_ACCEPT && m->from == 1 && m->to > 3;
    *(uint32_t *) ctx += drop ? 1 : 0;
    return !drop && (m->type != MSG_PAXOS_ACCEPTED || m->to != 1);
}

/* P12: a slot left unfinished, in a network and on disks so slow that both phases take longer than
 * the time after which the others step in. All of them try; one must get through in the end. */
TEST(test_paxos_repair_ends_where_rounds_are_slow)
{
    for (uint64_t seed = 1; seed <= 10; seed++) {
        choose("paxos", 5, seed);
        const uint64_t resend_us = o.consensus.resend_us;
        o.delay_min_us = resend_us;
        o.delay_max_us = 2 * resend_us;
        o.disk_us = resend_us;
        o.consensus.election_us *= 10;
        o.consensus.backoff_max_us = 40 * resend_us;
        make();
        test_cluster_start(t);
        run(o.consensus.election_us / 2);
        uint32_t dropped = 0;
        filter(accepted_unawares, &dropped);
        assert_ok(propose(1, 101));
        while (dropped == 0) {
            run(1000);
        }
        run(4 * resend_us); /* it is durable at nodes 2 and 3, so every quorum finds it */
        test_cluster_crash(t, 1);
        filter(NULL, NULL);
        for (uint32_t node = 2; node <= 5; node++) {
            uint64_t ctx;
            assert_ok(test_cluster_read(t, node, &ctx));
        }
        assert_true(applied_within(200 * resend_us, 101, 4));
    }
}

/* The steady state of Multi-Paxos: per command one accept and one answer a peer, one notice a peer
 * at most, and one write a node. Basic Paxos: twice that. */
TEST(test_paxos_cost_of_a_command)
{
    static const struct {
        const char *engine;
        uint64_t writes, prepares, accepts;
    } costs[] = {{"multipaxos", 100, 0, 200}, {"paxos", 200, 300, 300}};
    for (size_t i = 0; i < ARRAY_SIZE(costs); i++) {
        uint32_t first = start_serving(costs[i].engine, 3, 12);
        run(ELECTION_US);
        uint64_t writes = status(first).writes;
        memset(t->traffic, 0, sizeof t->traffic);
        for (uint64_t command = 2; command <= 101; command++) {
            assert_ok(propose(first, command));
            run(25000);
        }
        expect_applied_once(2, 101);
        assert_int_equal(status(first).writes - writes, costs[i].writes);
        assert_true(t->traffic[MSG_PAXOS_PREPARE].sent <= costs[i].prepares);
        assert_true(t->traffic[MSG_PAXOS_ACCEPT].sent <= costs[i].accepts);
        assert_true(t->traffic[MSG_PAXOS_CHOSEN].sent <= 200);
    }
}

/* Drops accepts that contain this slot. */
static bool not_slot(void *ctx, const struct message *m)
{
    const uint64_t *index = ctx;
    for (uint32_t i = 0; m->type == MSG_PAXOS_ACCEPT && i < m->entries_count; i++) {
        if (m->entries[i].index == *index) {
            return false;
        }
    }
    return true;
}

/* P8: the old leader's accepts reached the others with a hole. The new leader keeps what it finds
 * in each slot and puts a no-op into the hole; nothing behind it is applied before. */
TEST(test_multipaxos_new_leader_fills_the_gap)
{
    uint32_t old = start_serving("multipaxos", 3, 4);
    uint64_t hole = status(old).commit + 2;
    filter(not_slot, &hole);
    for (uint64_t command = 102; command <= 105; command++) {
        assert_ok(propose(old, command));
    }
    run(15000);
    assert_int_equal(applied_on(102), 3);
    assert_int_equal(applied_on(104), 0); /* chosen, but not in order */
    test_cluster_crash(t, old);
    filter(NULL, NULL);
    assert_true(test_cluster_run_to_leader(t, 10 * ELECTION_US));
    run(ELECTION_US);
    assert_int_equal(applied_on(103), 0); /* its slot has a no-op */
    assert_int_equal(applied_on(104), 2);
    assert_int_equal(applied_on(105), 2);
    test_cluster_restart(t, old);
    run(4 * ELECTION_US);
    assert_int_equal(applied_on(103), 0);
    assert_int_equal(applied_on(105), 3);
}

/* The old leader comes back with proposals that nobody chose: its ballot is refused, it follows,
 * and what was chosen meanwhile stands. */
TEST(test_multipaxos_old_leader_returns)
{
    uint32_t old = start_led("multipaxos", 3, 6);
    uint64_t ballot = status(old).epoch;
    test_cluster_isolate(t, old);
    assert_ok(propose(old, 201));
    assert_ok(propose(old, 202));
    run(4 * ELECTION_US);
    uint32_t fresh = leader();
    assert_int_not_equal(fresh, old);
    assert_ok(propose(fresh, 301));
    assert_true(applied_within(ELECTION_US, 301, 2));
    test_cluster_heal(t);
    run(4 * ELECTION_US);
    assert_int_equal(status(old).role, ROLE_FOLLOWER);
    assert_int_equal(status(old).leader, fresh);
    assert_true(status(old).epoch > ballot);
    assert_int_equal(applied_on(301), 3);
    assert_int_equal(applied_on(201), 0);
}

static bool not_type(void *ctx, const struct message *m)
{
    return m->type != *(const uint8_t *) ctx;
}

/* P8, R11: 40 slots are in flight when the leader dies, accepted everywhere and not known to be
 * chosen. The promises that bring them come in many pages, which may take several election
 * time-outs: nobody stands against a phase 1 that moves. All slots are adopted. */
TEST(test_multipaxos_leader_change_covers_all_slots)
{
    static const struct {
        uint64_t delay_min_us, delay_max_us;
        uint32_t message_bytes_max;
    } cases[] = {{3000, 3000, 100}, {8000, 12000, 1}}; /* some three entries a page; one */
    uint8_t accepted = MSG_PAXOS_ACCEPTED;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        choose("multipaxos", 3, seed);
        o.delay_min_us = cases[seed % 2].delay_min_us;
        o.delay_max_us = cases[seed % 2].delay_max_us;
        o.consensus.message_bytes_max = cases[seed % 2].message_bytes_max;
        o.consensus.inflight_max = 40;
        make();
        test_cluster_start(t);
        assert_true(test_cluster_run_to_leader(t, 10 * ELECTION_US));
        run(ELECTION_US);
        uint32_t old = leader();
        filter(not_type, &accepted);
        for (uint64_t command = 1; command <= 40; command++) {
            assert_ok(propose(old, command));
        }
        run(ELECTION_US / 2);
        assert_int_equal(applied_on(1), 0);
        uint64_t promises = t->traffic[MSG_PAXOS_PROMISE].sent;
        test_cluster_crash(t, old);
        filter(NULL, NULL);
        assert_true(applied_within(30 * ELECTION_US, 40, 2));
        for (uint64_t command = 1; command <= 40; command++) {
            assert_int_equal(applied_on(command), 2);
        }
        assert_true(t->traffic[MSG_PAXOS_PROMISE].sent - promises > 8); /* in pages */
    }
}

/* A follower that asked the leader for a read is told to take over: the read fails, and is not
 * asked of a leader that is no more (cluster simulation, seed 43). */
TEST(test_multipaxos_transfer_fails_reads_of_the_successor)
{
    uint32_t first = start_led("multipaxos", 3, 7);
    uint8_t reads = MSG_PAXOS_READ;
    uint64_t ctx;
    uint64_t index;
    filter(not_type, &reads);
    assert_ok(test_cluster_read(t, next(first), &ctx));
    run(1000);
    assert_int_equal(test_cluster_read_result(t, ctx, &index), ERR_AGAIN);
    assert_ok(test_cluster_transfer(t, first, next(first)));
    run(4 * ELECTION_US);
    assert_int_equal(test_cluster_read_result(t, ctx, &index), ERR_NO_LEADER);
    assert_int_equal(leader(), next(first));
}

/* A new leader with much to bring up again. */

enum { TAIL = 600, PAYLOAD = 2048 };

/* The disk of a node holds the same value in these slots, accepted under the ballot of node 5. */
static void preload(uint32_t node, uint64_t first, uint64_t count)
{
    struct test_engine *e = &t->nodes[node].engine;
    struct value *value = value_numbered(7, PAYLOAD);
    e->hard.epoch = ballot_make(1, 5);
    for (uint64_t i = first; i < first + count; i++) {
        test_engine_put(e, &(struct entry){i, e->hard.epoch, value});
    }
    value_unref(value);
}

static void choose_long(uint64_t seed)
{
    choose("multipaxos", 5, seed);
    o.memory_max = 64u << 20;
    o.consensus.message_bytes_max = 16384;
}

static bool is_committed(struct test_cluster *cluster, void *ctx)
{
    return cluster->committed >= *(const uint64_t *) ctx;
}

/* Nodes 1 and 2 have a long tail that is not chosen; node 5 is dead. */
static void commit_tail(uint64_t within_us)
{
    uint64_t index = TAIL;
    make();
    preload(1, 1, TAIL);
    preload(2, 1, TAIL);
    for (uint32_t i = 1; i <= 4; i++) {
        test_cluster_start_node(t, i);
    }
    assert_true(test_cluster_run_to_leader(t, within_us));
    assert_true(test_cluster_run_until(t, within_us, is_committed, &index));
}

/* P8, R11: more than a window of slots was left open. They are sent as fast as they are accepted,
 * not when somebody asks why they did not come. */
TEST(test_multipaxos_long_tail_does_not_wait_for_resend)
{
    for (uint64_t seed = 1; seed <= 10; seed++) {
        choose_long(seed);
        o.consensus.resend_us = 5000000;
        commit_tail(1000000);
    }
}

/* The links are slow: it takes ten times resend_us to send the tail. Nothing is sent twice because
 * of that, and followers go on to hear their leader. */
TEST(test_multipaxos_long_tail_is_sent_once)
{
    for (uint64_t seed = 1; seed <= 10; seed++) {
        const uint64_t tail_bytes = (uint64_t) TAIL * PAYLOAD;
        choose_long(seed);
        o.link_rate = 4000000;
        o.disk_rate = 100000000;
        commit_tail(20000000);
        assert_in_range(t->traffic[MSG_PAXOS_ACCEPT].bytes, 2 * tail_bytes,
                        3 * tail_bytes * 13 / 10); /* three peers */
    }
}

/* Loss, on top: what is lost is repeated although its receiver goes on to accept other slots. */
TEST(test_multipaxos_lost_accepts_of_a_tail_are_repeated)
{
    for (uint64_t seed = 1; seed <= 10; seed++) {
        choose_long(seed);
        o.loss = 20;
        commit_tail(20000000);
    }
}

/* P6, P8: slots of its own lie between those that the promises bring. */
TEST(test_multipaxos_own_slots_between_others_are_kept)
{
    for (uint64_t seed = 1; seed <= 10; seed++) {
        uint64_t index = 100;
        choose_long(seed);
        make();
        for (uint32_t i = 1; i <= 100; i++) {
            preload(i % 3 + 1, i, 1);
        }
        for (uint32_t i = 1; i <= 3; i++) {
            test_cluster_start_node(t, i);
        }
        assert_true(test_cluster_run_until(t, 2000000, is_committed, &index));
        run(1000000);
        for (uint64_t i = 1; i <= 100; i++) {
            for (uint32_t n = 1; n <= 3; n++) { /* no no-op */
                const struct entry entry = test_engine_slot(&t->nodes[n].engine, i).entry;
                assert_non_null(entry.value);
                assert_int_equal(value_number(entry.value), 7);
            }
        }
    }
}

/* P12, R11: answers come when the next question has already been asked. They count. */
TEST(test_multipaxos_leader_where_a_round_trip_is_a_time_out)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        choose_long(seed);
        o.delay_min_us = 35000;
        o.delay_max_us = 45000; /* there and back: most of a time-out of 100 ms */
        make();
        test_cluster_start(t);
        assert_true(test_cluster_run_to_leader(t, 5000000));
    }
}
