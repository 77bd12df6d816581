/* test_random_policy.c - Basic Paxos stays safe under a policy that decides at random. */
#include "consensus/paxos/paxos.h"
#include "lab/random/random_run.h"
#include "tests/support/test.h"

enum { RUNS = 300 };

static void step_and_meddle(struct engine *e, const struct message *m)
{
    struct proposals *p = &((struct paxos *) e)->proposals;
    uint64_t slot = log_commit(e->log) + rng_below(&e->rng, 4);
    uint64_t round = rng_below(&e->rng, ballots_winning_round(p->ballots) + 1);
    uint64_t action = rng_below(&e->rng, 40);
    struct attempt *a = proposals_at(p, slot);
    if (action < 4) {
        proposals_start(p, slot, round, action == 0 ? ATTEMPT_FINISH : ATTEMPT_QUEUED_VALUE);
    } else if (a != NULL && action < 7) {
        proposals_give_up(p, a);
    } else if (a != NULL && action < 9) {
        proposals_retry(p, a, round);
    } else if (a != NULL && action < 10) {
        proposals_repeat(p, a);
    }
    engine_paxos_ops.step(e, m);
}

TEST(test_random_policy_breaks_no_safety_property)
{
    struct engine_ops meddler = engine_paxos_ops;
    struct random_result r = {0};
    meddler.step = step_and_meddle;
    while (r.runs < RUNS) {
        if (!random_run((struct random_options) {.engine = &meddler}, r.runs, NULL, &r)) {
            fail_msg("%s", r.violation);
        }
    }
    assert_true(r.commits > 5 * RUNS);
    assert_true(r.events[TRACE_DISPLACED] > 5 * RUNS);
}
