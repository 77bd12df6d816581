/* test_rivals.c - how long node 1 of Basic Paxos leaves slot 1 to node 2. */
#include "consensus/paxos/rivals.h"

#include "consensus/facade/consensus_internal.h"
#include "tests/support/one_engine.h"

static struct rivals rivals;

/* Moves the clock, at a node that still hears node 2. */
static struct engine *after(uint64_t us)
{
    struct engine *engine = e.consensus->engine;
    engine->now_us += us;
    engine->heard_us[1] = engine->now_us;
    return engine;
}

static void see_ballot(uint64_t round, uint64_t wait_us)
{
    assert_ok(log_promise(e.log, (struct slot_promise) {1, ballot_make(round, 2)}));
    rivals_observe(&rivals, after(wait_us), true);
}

TEST(test_rivals_get_the_time_that_they_report_while_they_are_heard)
{
    start("paxos", 3);
    rivals = (struct rivals) {0};
    uint64_t us = e.options.election_us;
    struct engine *engine = after(0);
    uint64_t since_us = engine->now_us;
    rivals_on_heartbeat(&rivals, engine, 2, us);
    engine->now_us += us / 2;
    assert_false(rivals_need_time(&rivals, engine, since_us, 2));
    assert_true(rivals_need_time(&rivals, after(us), since_us, 2));
    assert_false(rivals_need_time(&rivals, after(us), since_us, 2));
}

TEST(test_rivals_grace_doubles_with_each_ballot_of_an_overdue_slot)
{
    start("paxos", 3);
    rivals = (struct rivals) {0};
    uint64_t us = e.options.election_us;
    see_ballot(1, 0);
    see_ballot(2, us);
    assert_false(rivals_need_time(&rivals, after(0), 0, 0));
    (void) after(us);
    for (uint64_t round = 3; round <= 5; round++) {
        us *= 2;
        see_ballot(round, 0);
        assert_true(rivals_need_time(&rivals, after(us - 1), 0, 0));
        assert_false(rivals_need_time(&rivals, after(1), 0, 0));
    }
    /* An old ballot gets no time just because its slot has become the lowest one. */
    see_ballot(6, 0);
    assert_ok(log_promise(e.log, (struct slot_promise) {2, ballot_make(1, 2)}));
    assert_ok(log_choose(e.log, &(struct entry) {1, ballot_make(6, 2), command(1)}));
    rivals_observe(&rivals, after(0), true);
    assert_false(rivals_need_time(&rivals, after(0), 0, 0));
}
