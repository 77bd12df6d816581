/*
 * test_equal_engines.c - Raft and Multi-Paxos must be alike in what is not part of either protocol:
 * how they detect a failed leader, confirm reads and begin a catch-up. Otherwise a comparison
 * of the two would measure their implementations.
 */
#include "base/mem.h"
#include "tests/support/one_cluster.h"

enum { SEEDS = 10, WAY_US = 3000 /* of a message in a test cluster */ };

static const char *engine;

static const char *choose_engine(uint32_t i)
{
    static const char *const names[] = {"raft", "multipaxos"};
    engine = i < ARRAY_SIZE(names) ? names[i] : NULL;
    return engine;
}
TEST_VARIANTS(choose_engine)

static bool drop_heartbeats_to(void *ctx, const struct message *m)
{
    const uint32_t *link = ctx; /* from, to */
    return m->from != link[0] || m->to != link[1] ||
           (m->type != MSG_RAFT_HEARTBEAT && m->type != MSG_PAXOS_HEARTBEAT);
}

static uint64_t pre_votes_sent(void)
{
    return t->traffic[MSG_RAFT_PREVOTE].sent + t->traffic[MSG_PAXOS_PREPREPARE].sent;
}

TEST(test_entries_restart_the_election_timer)
{
    uint32_t first = start_serving(engine, 3, 1);
    uint32_t link[] = {first, next(first)};
    run(ELECTION_US);
    uint64_t before = pre_votes_sent();
    filter(drop_heartbeats_to, link);
    for (uint64_t command = 2; command <= 12; command++) {
        assert_ok(propose(first, command));
        run(ELECTION_US / 4);
    }
    assert_int_equal(pre_votes_sent(), before);
}

static bool has_resigned(struct test_cluster *cluster, void *ctx)
{
    return test_cluster_status(cluster, *(const uint32_t *) ctx).role != ROLE_LEADER;
}

static bool stands(struct test_cluster *cluster, void *ctx)
{
    return test_cluster_status(cluster, *(const uint32_t *) ctx).role == ROLE_CANDIDATE;
}

/* The leader of five nodes reaches only the hub, so it steps down and tells the hub. */
TEST(test_follower_stands_soon_after_its_leader_has_resigned)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        choose(engine, 5, seed);
        o.consensus.quorum_connected = false; /* the hub's timer is restarted until then */
        make();
        test_cluster_start(t);
        assert_ok(submit(1));
        assert_true(applied(1, 5));
        uint32_t first = leader();
        uint32_t hub = next(first);
        for (uint32_t node = next(hub); node != first; node = next(node)) {
            test_cluster_isolate(t, node);
        }
        assert_true(test_cluster_run_until(t, 2 * ELECTION_US, has_resigned, &first));
        assert_false(test_cluster_run_until(t, ELECTION_US / 4, stands, &hub));
        assert_true(test_cluster_run_until(t, ELECTION_US / 4 + WAY_US, stands, &hub));
    }
}

/* One node of three cannot hear the leader. The third refuses its pre-votes. */
TEST(test_refused_candidate_asks_again_within_half_a_timeout)
{
    choose(engine, 3, 1);
    o.consensus.quorum_connected = false; /* the leader does not hand over to the third node */
    o.consensus.resend_us = ELECTION_US;  /* no request is repeated within a round */
    make();
    test_cluster_start(t);
    assert_ok(submit(1));
    assert_true(applied(1, 3));
    test_cluster_cut(t, leader(), next(leader()));
    run(2 * ELECTION_US);
    uint64_t before = pre_votes_sent();
    run(10 * ELECTION_US);
    assert_in_range((pre_votes_sent() - before) / 2, 20, 40);
}

TEST(test_read_does_not_wait_for_earlier_rounds)
{
    enum { READS = 5, APART_US = WAY_US / READS };
    uint64_t reads[READS];
    uint32_t first = start_serving(engine, 3, 1);
    for (uint32_t i = 0; i < READS; i++) {
        assert_ok(test_cluster_read(t, first, &reads[i]));
        run(APART_US);
    }
    run(2 * WAY_US);
    for (uint32_t i = 0; i < READS; i++) {
        uint64_t index = 0;
        assert_ok(test_cluster_read_result(t, reads[i], &index));
    }
}

TEST(test_follower_reads_in_one_round_trip_if_two_are_a_quorum)
{
    for (uint32_t nodes = 2; nodes <= 5; nodes++) {
        uint64_t read = 0;
        uint64_t index = 0;
        uint32_t first = start_serving(engine, nodes, 1);
        assert_ok(test_cluster_read(t, next(first), &read));
        run(2 * WAY_US);
        assert_int_equal(test_cluster_read_result(t, read, &index), nodes <= 3 ? OK : ERR_AGAIN);
        run(2 * WAY_US);
        assert_ok(test_cluster_read_result(t, read, &index));
    }
}

static bool drop_commit_news(void *ctx, const struct message *m)
{
    return m->type != MSG_RAFT_COMMIT && m->type != MSG_PAXOS_CHOSEN && drop_heartbeats_to(ctx, m);
}

TEST(test_read_index_brings_the_commit_index)
{
    uint64_t read = 0;
    uint32_t first = start_serving(engine, 3, 1);
    uint32_t link[] = {first, next(first)};
    filter(drop_commit_news, link);
    assert_ok(propose(first, 2));
    run(4 * WAY_US);
    assert_int_equal(test_cluster_applied_times(t, next(first), 2), 0);
    assert_ok(test_cluster_read(t, next(first), &read));
    run(2 * WAY_US);
    assert_int_equal(test_cluster_applied_times(t, next(first), 2), 1);
}

/* The resend timer is too long to help here. */
TEST(test_returning_follower_catches_up_after_the_first_heartbeat)
{
    choose(engine, 3, 1);
    o.consensus.resend_us = 10 * (uint64_t) ELECTION_US;
    o.consensus.inflight_max = 4; /* Multi-Paxos asks at once if more slots than this are missing */
    make();
    test_cluster_start(t);
    assert_ok(submit(1));
    assert_true(applied(1, 3));
    uint32_t away = next(leader());
    test_cluster_crash(t, away);
    for (uint64_t command = 2; command <= 9; command++) {
        assert_ok(submit(command));
        run(ELECTION_US / 4);
    }
    test_cluster_start_node(t, away);
    assert_true(applied_within(ELECTION_US, 9, 3));
}

TEST(test_leader_holds_four_open_values_for_each_message_in_flight)
{
    choose(engine, 3, 1);
    o.consensus.inflight_max = 3;
    make();
    test_cluster_start(t);
    assert_ok(submit(1));
    assert_true(applied(1, 3));
    for (uint64_t command = 2; command <= 13; command++) {
        assert_ok(propose(leader(), command));
    }
    assert_int_equal(propose(leader(), 14), ERR_BUSY);
    assert_true(applied(13, 3));
}
