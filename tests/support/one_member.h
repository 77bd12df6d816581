/*
 * one_member.h - one_engine.h for tests of reconfiguration: the members have keys, and the engine
 * checks signatures. The test plays node 2, which tells it of entries and stop-signs.
 */
#ifndef SYNOD_TESTS_SUPPORT_ONE_MEMBER_H
#define SYNOD_TESTS_SUPPORT_ONE_MEMBER_H

#include "lab/support/test_signer.h"
#include "tests/support/one_engine.h"
#include "tests/support/stop_signs.h"
#include "tests/support/test_replica.h"

static struct configuration founders;

/* Makes the node `self` of a cluster that three_founders() began. begin() starts it. */
static inline void make_member(uint32_t self)
{
    static struct node_key key;
    key = node_key_of(self);
    founders = three_founders();
    test_engine_release(&e);
    test_engine_init(&e, engine_by_id(ENGINE_RAFT), self, 3);
    e.options.signer = test_signer(&key);
    e.options.lineage.founders = &founders;
    e.options.pre_vote = false;
}

/* Starts node 1 with two chosen entries of term 1. */
static inline void start_member(void)
{
    make_member(1);
    test_engine_put(&e, &(struct entry) {1, 1, command(1)});
    test_engine_put(&e, &(struct entry) {2, 1, command(2)});
    e.hard = (struct hard_state) {.epoch = 1, .commit = 2};
    begin();
}

/* Node 2, which is in a later configuration, sends this stop-sign. */
static inline void tell(struct stop_sign sign)
{
    hear(2, STOP_SIGN, .stamp.number = status().configuration + 1, WITH(stop_sign_entry(&sign)));
}

/* Node 2 tells truthfully that the next slot ends the configuration, and that the members stay. */
static inline void tell_of_renewal(void)
{
    struct configuration now;
    (void) consensus_configuration(e.consensus, status().configuration, &now);
    const struct configuration next = successor_of(&now);
    tell(signed_by(2, &next, status().commit + 1));
}

/* The node wins the next election of configuration 0, with the vote of node 2. */
static inline void win_election(void)
{
    while (status().role != ROLE_CANDIDATE) {
        pass(e.options.heartbeat_us);
    }
    hear(2, RAFT_VOTE_REPLY, .epoch = status().epoch);
    assert_int_equal(status().role, ROLE_LEADER);
}

/* Errors: those of consensus_propose_change. */
static inline int propose_change(struct configuration next)
{
    int err = consensus_propose_change(e.consensus, &next);
    test_engine_settle(&e);
    return err;
}

#endif
