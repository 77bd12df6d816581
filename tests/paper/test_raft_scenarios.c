/*
 * test_raft_scenarios.c - whole clusters of Raft in the situations that are known by name.
 */

#include "tests/support/one_cluster.h"

enum { SEEDS = 10 };

/* Filters. */

/* Only the node with this id may stand for election. */
static bool only_candidate(void *ctx, const struct message *m)
{
    return (m->type != MSG_RAFT_PREVOTE && m->type != MSG_RAFT_VOTE) ||
           m->from == *(const uint32_t *) ctx;
}

static bool not_first_appends(void *ctx, const struct message *m)
{
    uint32_t *left = ctx;
    if (m->type != MSG_RAFT_APPEND || m->entries_count == 0 || *left == 0) {
        return true;
    }
    (*left)--;
    return false;
}

static bool not_type(void *ctx, const struct message *m)
{
    return m->type != *(const uint8_t *) ctx;
}

/* Makes `node` leader by letting nobody else stand. */
static void lead(uint32_t node)
{
    filter(only_candidate, &node);
    for (uint32_t i = 0; i < 100 && leader() != node; i++) {
        run(ELECTION_US / 5);
    }
    filter(NULL, NULL);
    assert_int_equal(leader(), node);
}

static void expect_equal_logs(void)
{
    const struct log *log = t->nodes[1].engine.log;
    for (uint32_t n = 2; n <= t->options.nodes; n++) {
        assert_int_equal(log_last(t->nodes[n].engine.log), log_last(log));
        for (uint64_t i = 1; i <= log_last(log); i++) {
            uint64_t epochs[2];
            assert_ok(log_epoch_at(log, i, &epochs[0]));
            assert_ok(log_epoch_at(t->nodes[n].engine.log, i, &epochs[1]));
            assert_int_equal(epochs[0], epochs[1]);
        }
    }
}

/* Starts nodes that have logs of these terms, given as digits, of which the first so many entries
 * are committed. */
static void start_from(uint64_t seed, struct hard_state hard, const char *const *logs,
                       uint32_t nodes)
{
    choose("raft", nodes, seed);
    make();
    for (uint32_t i = 0; i < nodes; i++) {
        uint64_t terms[16];
        uint32_t count = 0;
        for (; logs[i][count] != '\0'; count++) {
            terms[count] = (uint64_t) (logs[i][count] - '0');
        }
        test_cluster_preload(t, i + 1, &hard, terms, count);
    }
    test_cluster_start(t);
}

/* Raft figure 7: all six follower logs at once are brought to the leader's. R3, R4. */
TEST(test_raft_figure_7)
{
    static const char *const logs[] = {
        "1114455666", /* the leader of 8 */
        "111445566",  "1114", "11144556666", "111445566677", "1114444", "11122233333", /* a to f */
    };
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        start_from(seed, (struct hard_state){.epoch = 7, .commit = 3}, logs, 7);
        lead(1);
        assert_ok(submit(77));
        assert_true(applied(77, 7));
        expect_equal_logs();
        assert_int_equal(applied_on(10006), 7);
    }
}

/* Raft figure 8 (c): term 2 is on a majority, uncommitted. */
static void start_figure_8(uint64_t seed)
{
    static const char *const logs[] = {"12", "12", "12", "1", "13"};
    start_from(seed, (struct hard_state){.epoch = 4, .commit = 1}, logs, 5);
}

/* Raft figure 8 (d): S5 may still overwrite the entry of term 2 although a majority has it. */
TEST(test_raft_figure_8_old_entry_may_be_overwritten)
{
    start_figure_8(1);
    lead(5);
    assert_ok(submit(77));
    assert_true(applied(77, 5));
    assert_int_equal(applied_on(2003), 5);
    assert_int_equal(applied_on(2002), 0);
    expect_equal_logs();
}

/* Raft figure 8 (e): S1 commits it, by an entry of its own term; S5 can never win again. */
TEST(test_raft_figure_8_old_entry_commits_by_a_new_one)
{
    start_figure_8(2);
    lead(1);
    assert_true(applied(2002, 3));
    test_cluster_crash(t, 1);
    run(10 * ELECTION_US);
    assert_int_not_equal(leader(), 0);
    assert_int_equal(applied_on(2003), 0);
}

/* Lost appends are repaired within a few resend times, under the same leader. */
TEST(test_raft_lost_appends_need_no_election)
{
    uint32_t first = start_led("raft", 3, 3);
    uint32_t left = 4;
    filter(not_first_appends, &left);
    for (uint64_t command = 1; command <= 5; command++) {
        assert_ok(propose(first, command));
        run(1000);
    }
    assert_true(applied_within(90000, 5, 3)); /* 3 resend times */
    assert_int_equal(left, 0);
    /* No success at all comes through: heartbeat answers tell what is durable. */
    uint8_t replies = MSG_RAFT_APPEND_REPLY;
    filter(not_type, &replies);
    assert_ok(propose(first, 6));
    assert_true(applied_within(60000, 6, 3));
    assert_int_equal(leader(), first);
}

/* Any loss and duplication: one leader stays useful. */
TEST(test_raft_lossy_network_makes_progress)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        choose("raft", 5, seed);
        o.group_us = seed % 2 == 0 ? 2000 : 0;
        o.loss = 25;
        o.duplicate = 25;
        o.delay_min_us = 100;
        o.delay_max_us = 8000;
        make();
        test_cluster_start(t);
        for (uint64_t command = 1; command <= 30; command++) {
            assert_ok(submit(command));
            run(3000);
        }
        run(5 * ELECTION_US);
        assert_true(t->committed >= 25);
    }
}

TEST(test_raft_transfer_to_a_dead_node_is_given_up)
{
    uint32_t first = start_led("raft", 3, 4);
    test_cluster_crash(t, next(first));
    assert_ok(propose(first, 1));
    assert_ok(test_cluster_transfer(t, first, next(first)));
    assert_int_equal(propose(first, 2), ERR_BUSY);
    run(2 * ELECTION_US);
    assert_int_equal(leader(), first);
    assert_ok(propose(first, 3));
    assert_true(applied_within(ELECTION_US, 3, 2));
}

/* R9: an old leader that is cut off with a minority serves no read, while a new one commits. */
TEST(test_raft_cut_off_leader_serves_no_read)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        uint64_t reads[40];
        int errs[40];
        uint32_t old = start_serving("raft", 5, seed);
        for (uint32_t i = next(next(old)); i != old; i = next(i)) {
            test_cluster_cut(t, old, i);
            test_cluster_cut(t, next(old), i);
        }
        for (uint32_t i = 0; i < 40; i++) {
            errs[i] = test_cluster_read(t, i % 2 == 0 ? old : next(old), &reads[i]);
            if (leader() != old && leader() != 0) {
                assert_ok(propose(leader(), 100 + i));
            }
            run(ELECTION_US / 5);
        }
        assert_int_equal(applied_on(139), 3);
        for (uint32_t i = 0; i < 40; i++) {
            uint64_t index;
            assert_true(errs[i] != OK || test_cluster_read_result(t, reads[i], &index) != OK);
        }
    }
}

/* R9: the leader still holds a read request of a follower's earlier life; its answer is not taken
 * for one to a request of this life. (Found by random weather, seed 10368171.) */
TEST(test_raft_read_of_an_earlier_life_answers_nothing)
{
    uint32_t first = start_serving("raft", 5, 8);
    uint8_t replies = MSG_RAFT_HEARTBEAT_REPLY;
    uint64_t ctx;
    uint64_t index;
    filter(not_type, &replies);
    assert_ok(test_cluster_read(t, next(first), &ctx));
    run(4000); /* the leader has it, and waits for a quorum */
    test_cluster_restart(t, next(first));
    for (uint64_t command = 2; command <= 6; command++) {
        assert_ok(propose(first, command));
        run(10000);
    }
    assert_int_equal(leader(), first);
    assert_ok(test_cluster_read(t, next(first), &ctx));
    filter(NULL, NULL);
    run(ELECTION_US);
    assert_ok(test_cluster_read_result(t, ctx, &index));
}

/* A follower says that appends have arrived, and loses them in a crash before its disk has them.
 * The leader must notice without a new proposal. (Found by random weather, seed 143792917.) */
TEST(test_raft_entries_lost_in_a_crash_are_sent_again)
{
    uint32_t first = start_serving("raft", 3, 12);
    struct test_engine *follower = &t->nodes[next(first)].engine;
    uint32_t left = 2; /* to both: the leader falls back to probing */
    run(ELECTION_US);
    filter(not_first_appends, &left);
    follower->held = true;
    for (uint64_t command = 2; command <= 9; command++) {
        assert_ok(propose(first, command));
    }
    run(ELECTION_US);
    follower->held = false;
    test_cluster_restart(t, next(first));
    assert_true(applied_within(ELECTION_US, 9, 3));
    assert_int_equal(leader(), first);
}
