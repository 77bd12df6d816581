/* test_paxos_gaps.c - how soon Basic Paxos finishes the slots of a dead node, in virtual time. */
#include "tests/support/one_cluster.h"

/* Chooses the timeouts of the product, and links with this delay. */
static void make_distant(uint32_t nodes, uint64_t seed, uint64_t way_us)
{
    choose("paxos", nodes, seed);
    consensus_options_init(&o.consensus);
    o.delay_min_us = way_us;
    o.delay_max_us = way_us;
    make();
}

/* Offers a value to each node every millisecond. */
static void keep_busy(uint64_t us)
{
    for (uint64_t end_us = t->now_us + us; t->now_us < end_us; run(1000)) {
        for (uint32_t node = 1; node <= o.nodes; node++) {
            (void) propose(node, t->now_us + node); /* The node may be full or down. */
        }
    }
}

TEST(test_paxos_gaps_of_a_killed_node_are_filled_while_values_take_all_attempts)
{
    enum { WAY_US = 40000 };
    for (uint32_t seed = 1; seed <= 6; seed++) {
        uint32_t dead = seed % 3 + 1;
        make_distant(3, seed, WAY_US);
        test_cluster_start(t);
        keep_busy((20 + seed) * WAY_US);
        test_cluster_crash(t, dead);
        keep_busy(3 * WAY_US);
        uint64_t last = status(next(dead)).last;
        for (uint32_t node = next(dead); node != dead; node = next(node)) {
            consensus_peer_down(t->nodes[node].engine.consensus, dead);
            test_cluster_wake(t, node);
        }
        keep_busy(8 * WAY_US);
        assert_in_range(status(next(dead)).commit, last, UINT64_MAX);
    }
}

/* Only nodes 3 and 4 hold the tail of node 1. Node 5 alone would take 32 s to get through it. */
TEST(test_paxos_gaps_are_filled_while_a_proposer_creeps_through_them)
{
    enum { TAIL = 1000 };
    const struct hard_state hard = {0};
    uint64_t ballots[TAIL];
    for (uint32_t i = 0; i < TAIL; i++) {
        ballots[i] = ballot_make(1, 1);
    }
    make_distant(5, 1, 15000);
    test_cluster_preload(t, 3, &hard, ballots, TAIL);
    test_cluster_preload(t, 4, &hard, ballots, TAIL);
    for (uint32_t node = 2; node <= 5; node++) {
        test_cluster_start_node(t, node);
    }
    assert_ok(propose(5, 1));
    run(1500000);
    assert_int_equal(applied_on(1), 4);
}
