/*
 * test_cost_run.c - what a write costs is what the papers say, counted twice: by latency and by
 * messages.
 */
#include <math.h>

#include "lab/compare/cost_run.h"
#include "tests/support/test.h"

struct result {
    double v[COST_MEASURES];
};

/* Means of a write, rounded: one may meet something else once in a while. */
static struct result run(const char *engine, uint32_t nodes, bool leader)
{
    const struct cost c = {.engine = engine_by_name(engine), .nodes = nodes, .leader = leader};
    struct result r;
    struct outcome o = {.seed = 1, .values = r.v};
    cost_kind.run(&c, &o);
    if (o.failure[0] != '\0') {
        fail_msg("%s", o.failure);
    }
    for (uint32_t i = 0; i < COST_LATENCY; i++) {
        r.v[i] = round(r.v[i]);
    }
    return r;
}

static void check(const struct result *r, const double expected[COST_BYTES])
{
    for (uint32_t i = 0; i < COST_BYTES; i++) {
        if (r->v[i] != expected[i]) {
            fail_msg("%s: %.0f instead of %.0f", cost_kind.measures[i].title, r->v[i], expected[i]);
        }
    }
}

/* Paxos Made Simple 2.2: two phases of a round trip each. Reserved promises need no write. */
TEST(test_cost_run_paxos_needs_both_phases)
{
    for (uint32_t nodes = 3; nodes <= 5; nodes += 2) {
        struct result r = run("paxos", nodes, false);
        /* Messages: prepare, promise, accept, accepted, chosen: to or from each of the others. */
        const double expected[] = {2, 2, 1, nodes, 5 * (nodes - 1)};
        check(&r, expected);
    }
}

/* A stable leader: one round trip and one durable write; through another node one more of each way
 * to the leader and back. */
TEST(test_cost_run_leaders_need_one_round_trip)
{
    static const char *const engines[] = {"multipaxos", "raft"};
    for (uint32_t e = 0; e < 2; e++) {
        for (uint32_t nodes = 3; nodes <= 5; nodes += 2) {
            /* Messages: append, answer, notice of the commit; and the forward. */
            const double leader[] = {1, 1, 1, nodes, 3 * (nodes - 1)};
            const double other[] = {2, 1, 1, nodes, 3 * (nodes - 1) + 1};
            struct result r = run(engines[e], nodes, true);
            check(&r, leader);
            assert_true(r.v[COST_DIFFERS] <= 0.05);
            assert_true(r.v[COST_BYTES] > 100);
            r = run(engines[e], nodes, false);
            check(&r, other);
        }
    }
}
