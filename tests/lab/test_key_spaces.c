/*
 * test_key_spaces.c - large key spaces: the Zipf distribution, the preload, the last reads, and
 * that histories over many keys are still judged.
 */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "lab/run/workloads/zipf.h"
#include "lab/sim/sim.h"
#include "tests/support/test.h"

#define SECOND_NS UINT64_C(1000000000)

/* The share of draws below each of several ranks is within five standard deviations of the law. */
TEST(test_zipf_draws_follow_the_law)
{
    enum { DRAWS = 10000 };
    static const struct zipf cases[] = {{1, 99},    {3, 99},     {1000, 0},   {1000, 50},
                                        {1024, 99}, {1000, 100}, {1000, 200}, {100000, 99}};
    struct rng rng;
    rng_init(&rng, 1);
    for (const struct zipf *z = cases; z < cases + ARRAY_SIZE(cases); z++) {
        uint32_t *drawn = xcalloc(z->count, sizeof *drawn);
        double total = 0;
        double weight = 0;
        double seen = 0;
        for (uint32_t i = 0; i < DRAWS; i++) {
            uint32_t rank = zipf_draw(*z, &rng);
            assert_true(rank < z->count);
            drawn[rank]++;
        }
        for (uint32_t k = 1; k <= z->count; k++) {
            total += pow(k, z->hundredths / -100.0);
        }
        for (uint32_t k = 1; k <= z->count; k++) {
            weight += pow(k, z->hundredths / -100.0);
            seen += drawn[k - 1];
            double p = weight / total;
            assert_true(fabs(seen - p * DRAWS) <= 5 * sqrt(DRAWS * p * fabs(1 - p)) + 2);
        }
        free(drawn);
    }
}

/* Runs a script, and returns its history. */
static struct history *run(const char *text, struct run_result *ret_result)
{
    struct scenario s;
    const struct run_hooks hooks = {.history = history_new()};
    assert_int_equal(scenario_parse(bytes_str(text), &s, NULL), OK);
    assert_int_equal(scenario_check(&s, NULL), OK);
    sim_execute(&s, &hooks, ret_result);
    scenario_release(&s);
    return hooks.history;
}

TEST(test_keys_of_a_large_space_are_read_back_if_they_were_called)
{
    struct run_result result;
    struct history *h = run("scenario 2\nengine raft\nlength 2s\n"
                            "clients 8 keys 10000000 zipf 0.99 rate 300\n",
                            &result);
    bool *read_back = xcalloc(history_keys(h), sizeof *read_back);
    uint32_t hottest = 0;
    assert_false(result.red);
    assert_int_equal(result.counts[COUNT_UNDECIDED], 0);
    assert_in_range(history_keys(h), 200, 1000);
    for (uint32_t i = 0; i < history_count(h); i++) {
        const struct history_op *op = history_get(h, i);
        hottest += bytes_equal(history_key_text(h, op->key), bytes_str("r0"));
        read_back[op->key] |=
            op->kind == HIST_GET && op->result == HIST_OK && op->call_ns > 2 * SECOND_NS;
    }
    assert_true(hottest >= 5);
    assert_null(memchr(read_back, false, history_keys(h)));
    free(read_back);
    history_free(h);
}

/* K1: with `reads local`, only the checker of histories can see a stale read. */
TEST(test_keys_stale_read_in_a_large_space_is_found)
{
    struct run_result result;
    history_free(run("scenario 2\nengine raft\nlength 3s\nmix put 1 get 1\nat 1s isolate follower\n"
                     "clients 16 keys 1000000 zipf 0.99 rate 300 timeout 100ms reads local\n",
                     &result));
    assert_true(result.red);
    assert_string_equal(result.property, "K1");
}

TEST(test_keys_preload_writes_every_key_before_the_mix_begins)
{
    static const char *const scripts[] = {
        "scenario 2\nengine raft\nlength 5s\nmix get 1\nat 100ms crash all for 200ms\n"
        "clients 16 keys 300 preload 4s timeout 200ms retry 0% think 10ms\n",
        "scenario 2\nengine multipaxos\nlength 5s\nmix get 1\n"
        "clients 16 keys 30 preload 4s timeout 200ms retry 0% rate 500\n"};
    for (size_t k = 0; k < ARRAY_SIZE(scripts); k++) {
        struct run_result result;
        struct history *h = run(scripts[k], &result);
        assert_false(result.red || run_is_void(&result));
        assert_int_equal(history_keys(h), k == 0 ? 300 : 30 + 15 + 2 * 8); /* or lists and pairs */
        assert_true(result.length_counts[COUNT_READS_OK] > 300);
        for (uint32_t i = 0; i < history_count(h); i++) {
            const struct history_op *op = history_get(h, i);
            assert_int_equal(op->kind, op->call_ns < 4 * SECOND_NS ? HIST_PUT : HIST_GET);
            bool is_register = history_key_text(h, op->key).data[0] == 'r';
            assert_true(op->kind == HIST_PUT || op->result != HIST_OK || op->ok == is_register);
        }
        history_free(h);
    }
}

TEST(test_keys_preload_that_comes_too_late_makes_the_run_void)
{
    struct run_result result;
    history_free(
        run("scenario 2\nengine raft\nlength 2s\nclients 1 keys 100000 preload 1s\n", &result));
    assert_false(result.red);
    assert_non_null(strstr(result.unmet, "of 100000 keys were not written in time"));
}
