/*
 * one_cluster.h - the words of tests about a cluster of engines (test_cluster.h).
 *
 *     for (uint64_t seed = 1; seed <= 10; seed++) {
 *         start("raft", 3, seed);                          no faults, all nodes run
 *         assert_ok(submit(42));                           the leader takes it
 *         assert_true(applied(42, 3));                     it comes to three nodes
 *     }
 *
 * A cluster ends when the next one or the test does, and must not have broken a rule by then
 * (test_cluster.h lists them): no test asks for that. With SYNOD_TRACE in the environment, each
 * cluster tells on stderr what its nodes do, up to the first broken rule.
 */
#ifndef SYNOD_TESTS_SUPPORT_ONE_CLUSTER_H
#define SYNOD_TESTS_SUPPORT_ONE_CLUSTER_H

#include <inttypes.h>
#include <stdlib.h>

#include "lab/small_cluster/test_cluster.h"
#include "tests/support/test.h"

enum { ELECTION_US = 100000 }; /* the election time-out */

static struct test_cluster *t;
static struct test_cluster_options o; /* of the next cluster */
static bool reserves;                 /* the default of o.reserves, for variants to set */

/* Ends the cluster, if there is one. Returns 1 when it broke a rule. */
static inline int end(void)
{
    int broken = t != NULL && t->failure[0] != '\0';
    if (broken) {
        print_error("seed %llu: %s\n", (unsigned long long) t->options.seed, t->failure);
    }
    if (t != NULL) {
        t->options.consensus.trace.emit = NULL; /* these are no crashes */
        test_cluster_free(t);
    }
    t = NULL;
    return broken;
}

static inline int teardown(void **state)
{
    (void) state;
    return end();
}
TEST_FIXTURE(NULL, teardown)

static inline void tell(void *ctx, const struct trace_event *e)
{
    char epoch[32];
    (void) ctx;
    if (t->failure[0] != '\0' || e->kind == TRACE_MARK) {
        return;
    }
    (void) snprintf(epoch, sizeof epoch, "%" PRIu64, e->epoch);
    if (e->engine != ENGINE_RAFT) {
        (void) snprintf(epoch, sizeof epoch, "%" PRIu64 ".%u", ballot_round(e->epoch),
                        ballot_node(e->epoch));
    }
    (void) fprintf(stderr, "%10.3f ms  node %u  %s", (double) e->time_us / 1000, e->node,
                   trace_kind_name(e->kind));
    (void) (e->message != 0 && fprintf(stderr, " %s from %u", message_name(e->message), e->from));
    (void) (e->epoch != 0 && fprintf(stderr, ", epoch %s", epoch));
    (void) (e->index != 0 && fprintf(stderr, ", slot %" PRIu64, e->index));
    (void) (e->hash != 0 && fprintf(stderr, ", value %08" PRIx64, e->hash));
    (void) (e->ctx != 0 && fprintf(stderr, ", number %" PRIu64, e->ctx));
    (void) fputc('\n', stderr);
}

/* Makes a cluster of which no node runs yet, with the options o. */
static inline void make(void)
{
    assert_int_equal(end(), 0);
    if (getenv("SYNOD_TRACE") != NULL) {
        (void) fprintf(stderr, "cluster of %u, seed %" PRIu64 "\n", o.nodes, o.seed);
        o.consensus.trace.emit = tell;
    }
    t = test_cluster_new(&o);
}

/* The defaults in o, to be changed. */
static inline void choose(const char *engine, uint32_t nodes, uint64_t seed)
{
    test_cluster_options_init(&o, engine_by_name(engine), nodes, seed);
    o.reserves = reserves;
}

static inline void start(const char *engine, uint32_t nodes, uint64_t seed)
{
    choose(engine, nodes, seed);
    make();
    test_cluster_start(t);
}

/* From now on only messages for which `keep` is true get through; NULL: all. */
static inline void filter(bool (*keep)(void *ctx, const struct message *m), void *ctx)
{
    t->filter = keep;
    t->filter_ctx = ctx;
}

static inline void run(uint64_t us)
{
    test_cluster_run(t, us);
}

static inline uint32_t leader(void)
{
    return test_cluster_leader(t);
}

/* The node after this one; behind the last comes the first. */
static inline uint32_t next(uint32_t node)
{
    return node % t->options.nodes + 1;
}

static inline struct consensus_status status(uint32_t node)
{
    return test_cluster_status(t, node);
}

static inline int propose(uint32_t node, uint64_t command)
{
    return test_cluster_propose(t, node, command);
}

/* Waits up to 20 election time-outs for a node that takes it. */
static inline int submit(uint64_t command)
{
    return test_cluster_submit(t, 20 * ELECTION_US, command);
}

/* Runs until so many nodes have applied it; false: it takes longer than that, or than five election
 * time-outs. */
static inline bool applied_within(uint64_t us, uint64_t command, uint32_t nodes)
{
    return test_cluster_run_to_applied(t, us, command, nodes);
}

static inline bool applied(uint64_t command, uint32_t nodes)
{
    return applied_within(5 * ELECTION_US, command, nodes);
}

/* How many nodes have applied it by now. */
static inline uint32_t applied_on(uint64_t command)
{
    return test_cluster_applied_on(t, command);
}

/* A cluster without faults that has had its leader for a while; returns the leader. */
static inline uint32_t start_led(const char *engine, uint32_t nodes, uint64_t seed)
{
    start(engine, nodes, seed);
    assert_true(test_cluster_run_to_leader(t, 10 * ELECTION_US));
    run(ELECTION_US / 2);
    return leader();
}

/* The same, and command 1 is applied everywhere. */
static inline uint32_t start_serving(const char *engine, uint32_t nodes, uint64_t seed)
{
    start(engine, nodes, seed);
    assert_ok(submit(1));
    assert_true(applied(1, nodes));
    return leader();
}

/* Every command of [first, last] comes to all nodes, exactly once to each. */
static inline void expect_applied_once(uint64_t first, uint64_t last)
{
    for (uint64_t command = first; command <= last; command++) {
        assert_true(applied_within(20 * ELECTION_US, command, t->options.nodes));
        for (uint32_t i = 1; i <= t->options.nodes; i++) {
            assert_int_equal(test_cluster_applied_times(t, i, command), 1);
        }
    }
}

#endif
