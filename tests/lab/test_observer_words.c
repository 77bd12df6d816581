/*
 * test_observer_words.c - the observer names the mistake, and the nodes that a quorum had so far.
 */
#include "tests/support/observer_steps.h"
#include "tests/support/test.h"

static void expect(const char *engine, const char *property, const char *steps, const char *words)
{
    observer_case_says(&(struct observer_case) {words, engine, 5, property, "", steps}, words);
}

TEST(test_observer_names_the_voters_of_a_leader_without_a_quorum)
{
    expect("raft", "R1", "elect 1 epoch=1 by=14",
           "a quorum is 3 of 5, and only nodes 1 4 have voted for it");
    expect("multipaxos", "P6", "promises 13 1@1.1; became_leader 1 epoch=1.1",
           "only nodes 1 3 have given a complete promise");
}

TEST(test_observer_names_the_acceptors_of_a_value_without_a_quorum)
{
    expect("paxos", "P6", "promises 12 1@1.1; propose 1 1@1.1=7",
           "only nodes 1 2 have durably promised this ballot");
    expect("paxos", "P3",
           "promises 123 1@1.1; propose 1 1@1.1=7; accepts 3 1@1.1=7; chosen 1 1@1.1=7",
           "only node 3 has durably accepted it");
    expect("raft", "R7", "elect 1 epoch=1 by=123; write 13 1@1=7; commit 1 1",
           "only nodes 1 3 have stored it");
}

TEST(test_observer_blames_no_other_node_if_one_has_led_twice)
{
    expect("multipaxos", "R1",
           "promises 123 1@1.1; became_leader 1 epoch=1.1; step_down 1 transfer;"
           "became_leader 1 epoch=1.1",
           "became leader for the second time");
}
