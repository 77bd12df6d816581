/*
 * test_timer_policy.c - how long timers run: what is drawn, and that both leader-based engines draw
 * it where they say they do.
 */

#include <string.h>

#include "consensus/timer_policy.h"
#include "tests/support/one_engine.h"

enum { DRAWS = 2000, ELECTION_US = 100000 };

static const char *engine;

static const char *choose_engine(uint32_t i)
{
    static const char *const engines[] = {"raft", "multipaxos", NULL};
    engine = engines[i];
    return engine;
}
TEST_VARIANTS(choose_engine)

struct extent {
    uint64_t least, most;
};

/* Of many draws: follower's time-outs, or a candidate's after so many failures. */
enum { FOLLOWER = -1 };
static struct extent draw(const struct consensus_options *o, int32_t failed)
{
    const struct timer_range usual = {.base_us = 500, .spread_us = 10};
    struct extent x = {UINT64_MAX, 0};
    struct rng rng;
    rng_init(&rng, 1);
    for (uint32_t i = 0; i < DRAWS; i++) {
        uint64_t us = failed == FOLLOWER ? timer_election(o, &rng)
                                         : timer_candidate(o, &rng, usual, (uint32_t) failed);
        x = (struct extent){u64_min(x.least, us), u64_max(x.most, us)};
    }
    return x;
}

TEST(test_timer_policy_draws_from_its_ranges)
{
    static const struct {
        const char *name;
        uint64_t election_us, election_spread_us, candidate_us, candidate_spread_us;
        int32_t failed;
        struct extent expected;
    } cases[] = {
        {"raft 9.3: [T, 2T) unless the spread is set", 100, 0, 0, 0, FOLLOWER, {100, 199}},
        {"the spread bounds the draw", 150000, 5, 0, 0, FOLLOWER, {150000, 150004}},
        {"spread 1: all alike", 150000, 1, 0, 0, FOLLOWER, {150000, 150000}},
        {"candidate as the engine does by itself", 100, 0, 0, 0, 5, {500, 509}},
        {"candidate with a range of its own", 100, 0, 23, 0, 0, {23, 45}},
        {"without back-off failures change nothing", 100, 0, 23, 4, 3, {23, 26}},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct consensus_options o;
        consensus_options_init(&o);
        o.election_us = cases[i].election_us;
        o.election_spread_us = cases[i].election_spread_us;
        o.candidate_us = cases[i].candidate_us;
        o.candidate_spread_us = cases[i].candidate_spread_us;
        struct extent x = draw(&o, cases[i].failed);
        if (x.least != cases[i].expected.least || x.most != cases[i].expected.most) {
            fail_msg("%s: %d to %d", cases[i].name, (int) x.least, (int) x.most);
        }
    }
}

TEST(test_timer_policy_backoff_doubles_the_spread)
{
    struct consensus_options o;
    consensus_options_init(&o);
    o.candidate_us = 20;
    o.candidate_spread_us = 3;
    o.candidate_backoff = true;
    for (int32_t failed = 0; failed <= TIMER_DOUBLINGS_MAX + 2; failed++) {
        int32_t doublings = failed < TIMER_DOUBLINGS_MAX ? failed : TIMER_DOUBLINGS_MAX;
        struct extent x = draw(&o, failed);
        assert_int_equal(x.least, 20);
        assert_in_range(x.most, 20 + (3u << doublings) / 2, 20 + (3u << doublings) - 1);
    }
}

TEST(test_timer_policy_checks_its_settings)
{
    struct consensus_options o;
    consensus_options_init(&o);
    assert_true(timer_policy_valid(&o));
    o.candidate_spread_us = 1; /* of what? */
    assert_false(timer_policy_valid(&o));
    o.candidate_us = 1;
    assert_true(timer_policy_valid(&o));
    o.candidate_us = UINT64_MAX;
    assert_false(timer_policy_valid(&o));
    consensus_options_init(&o);
    o.election_spread_us = UINT64_MAX;
    assert_false(timer_policy_valid(&o));
}

/* A lone node of three, whose followers all wait ELECTION_US. */
static void start_with(uint64_t candidate_us, uint64_t candidate_spread_us, bool backoff)
{
    make(engine, 3);
    e.options.pre_vote = false;
    e.options.check_quorum = false;
    e.options.quorum_connected = false;
    e.options.election_spread_us = 1;
    e.options.candidate_us = candidate_us;
    e.options.candidate_spread_us = candidate_spread_us;
    e.options.candidate_backoff = backoff;
    begin();
}

/* Runs until the node begins its next attempt; how long that took. */
static uint64_t attempt(void)
{
    uint64_t begun_us = e.now_us;
    uint64_t elections = status().elections;
    while (status().elections == elections) {
        pass(u64_max(consensus_deadline(e.consensus), e.now_us + 1) - e.now_us);
    }
    forget_sent();
    return e.now_us - begun_us;
}

static void hear_a_leader(void)
{
    const uint64_t ballot = ballot_make(99, 2);
    if (strcmp(engine, "raft") == 0) {
        hear(2, RAFT_HEARTBEAT, .epoch = status().epoch, .seen = UINT64_MAX);
    } else {
        hear(2, PAXOS_HEARTBEAT, .epoch = ballot, .hint.epoch = ballot, .seen = UINT64_MAX);
    }
}

TEST(test_engine_follower_waits_base_and_spread)
{
    start_with(0, 0, false);
    assert_int_equal(attempt(), ELECTION_US);
    if (strcmp(engine, "raft") == 0) {
        assert_int_equal(attempt(), ELECTION_US); /* and so does a candidate */
    } else {
        /* By itself a candidate waits for promises, then a while: less than two time-outs. */
        assert_in_range(attempt(), 75000, 151000);
    }
}

TEST(test_engine_candidate_waits_its_own_time)
{
    start_with(7000, 1, false);
    assert_int_equal(attempt(), ELECTION_US);
    assert_int_equal(attempt(), 7000);
    assert_int_equal(attempt(), 7000);
    hear_a_leader(); /* it is a follower again, and waits as one */
    assert_int_equal(attempt(), ELECTION_US);
}

TEST(test_engine_backoff_ends_when_a_leader_is_heard)
{
    start_with(5000, 1000, true);
    (void) attempt(); /* as a follower */
    assert_in_range(attempt(), 5000, 5999);
    uint64_t longest_us = 0;
    for (uint32_t i = 0; i < 20; i++) {
        longest_us = u64_max(longest_us, attempt());
    }
    assert_in_range(longest_us, 5000 + 16000, 5000 + 64000 - 1);
    hear_a_leader();
    assert_int_equal(attempt(), ELECTION_US);
    assert_in_range(attempt(), 5000, 5999);
}

/* A pre-vote is an attempt too. */
TEST(test_raft_precandidate_waits_its_own_time)
{
    uint64_t at_us[2];
    make("raft", 3);
    e.options.quorum_connected = false;
    e.options.candidate_us = 7000;
    e.options.candidate_spread_us = 1;
    begin();
    for (uint32_t i = 0; i < 2; i++) {
        while (sent(RAFT_PREVOTE, 2) == NULL) {
            pass(1000);
        }
        at_us[i] = e.now_us;
    }
    assert_in_range(at_us[1] - at_us[0], 6000, 8000);
}

/* A duel: another's higher ballot is known, the candidate steps back and waits its own time. */
TEST(test_multipaxos_loser_of_a_duel_waits_its_own_time)
{
    engine = "multipaxos";
    start_with(7000, 1, false);
    (void) attempt();
    pass(2000);
    hear(2, PAXOS_NACK, .epoch = status().epoch, .hint.epoch = ballot_make(9, 2));
    assert_int_equal(attempt(), 7000);
}
