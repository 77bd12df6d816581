/*
 * test_disk_watch.c - what the engines of the server do when disks are slow or hang.
 */
#include "tests/support/one_cluster.h"

static const char *engine;

static const char *choose_engine(uint32_t i)
{
    engine = engine_at(i) == NULL ? NULL : engine_name(engine_at(i));
    return engine;
}
TEST_VARIANTS(choose_engine)

/* D10: of two nodes that are left, the one whose disk hangs must never stand for election. */
TEST(test_disk_watch_node_with_a_stuck_disk_never_stands)
{
    for (uint64_t seed = 1; seed <= 10 && engine_has_leader(engine_by_name(engine)); seed++) {
        uint32_t old = start_serving(engine, 3, seed);
        uint32_t stuck = next(old);
        const struct disk_report hanging = {.own_us = 100 * ELECTION_US};
        assert_true(consensus_disks(t->nodes[stuck].engine.consensus, hanging).aside);
        test_cluster_crash(t, old);
        for (uint32_t ms = 0; ms < 10 * ELECTION_US / 1000; ms++) {
            run(1000);
            assert_int_equal(status(stuck).role, ROLE_FOLLOWER);
        }
        assert_int_equal(leader(), next(stuck));
    }
}

/* R11: every write takes longer than the timeouts. The timers must wait for the disks, however high
 * the operator has set disk_stuck_us. */
TEST(test_disk_watch_slow_disks_progress_with_a_high_stuck_limit)
{
    for (uint64_t seed = 1; seed <= 10; seed++) {
        choose(engine, 3, seed);
        o.disk_us = 5 * ELECTION_US;
        o.disk_rate = 1000000000; /* one write at a time, as in a node */
        o.consensus.disk_stuck_us = 600 * ELECTION_US;
        make();
        test_cluster_start(t);
        for (uint64_t command = 1; command <= 3; command++) {
            assert_ok(test_cluster_submit(t, 100 * ELECTION_US, command));
            assert_true(applied_within(100 * ELECTION_US, command, 3));
        }
    }
}
