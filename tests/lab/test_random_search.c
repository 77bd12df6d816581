/* test_random_search.c - fixed seeds of `synod-sim explore --random`, for each engine. */
/* run-tests: quick, also in long and soak */
#include <inttypes.h>
#include <stdlib.h>

#include "consensus/engine.h"
#include "lab/random/random_run.h"
#include "tests/support/seed.h"
#include "tests/support/test.h"

enum { RUNS = 2000 };

static const struct engine_ops *engine;

static const char *choose(uint32_t i)
{
    engine = engine_at(i);
    return engine == NULL ? NULL : engine_name(engine);
}
TEST_VARIANTS(choose)

TEST(test_random_search_finds_no_violation)
{
    struct random_result r = {0};
    for (uint64_t seed = seed_offset() + 1; r.runs < RUNS; seed++) {
        if (!random_run((struct random_options) {.engine = engine}, seed, NULL, &r)) {
            fail_msg("%s\nbuild/synod-sim explore --random --engine %s --seed %" PRIu64 " --runs 1",
                     r.violation, engine_name(engine), seed);
        }
    }
    /* Runs in which little happens would be green too. */
    assert_true(r.commits > 5 * RUNS);
    assert_true(r.events[TRACE_READ_READY] > 5 * RUNS);
    assert_true(r.events[TRACE_BEGIN] > RUNS);
    assert_true(r.events[TRACE_INSTALL] > RUNS / 10);
}

TEST(test_random_search_printing_does_not_change_a_run)
{
    struct random_result silent = {0};
    struct random_result printed = {0};
    char *text = NULL;
    size_t size = 0;
    FILE *steps = open_memstream(&text, &size);
    for (uint64_t seed = 1; seed <= 10; seed++) {
        assert_true(random_run((struct random_options) {.engine = engine}, seed, NULL, &silent));
        assert_true(random_run((struct random_options) {.engine = engine}, seed, steps, &printed));
    }
    assert_int_equal(fclose(steps), 0);
    assert_memory_equal(&silent, &printed, sizeof silent);
    assert_non_null(strstr(text, "deliver 1->2 "));
    free(text);
}

static int read_locally(struct engine *e, uint64_t ctx)
{
    engine_read_done(e, (struct read_state) {ctx, log_commit(e->log), OK});
    return OK;
}

static int never_answer(struct engine *e, uint64_t ctx)
{
    (void) e, (void) ctx;
    return OK;
}

TEST(test_random_search_notices_stale_and_stuck_reads)
{
    for (uint32_t stuck = 0; stuck < 2; stuck++) {
        struct engine_ops broken = *engine;
        struct random_result r = {0};
        broken.read = stuck ? never_answer : read_locally;
        while (random_run((struct random_options) {.engine = &broken}, r.runs, NULL, &r)) {
            assert_true(r.runs < 100);
        }
        assert_memory_equal(r.violation, stuck ? "R11:" : "R9: ", 4);
    }
}

/* R9: such an engine's reads need no confirmation, but they still may not be stale. */
TEST(test_random_search_asks_no_quorum_of_an_engine_that_trusts_clocks)
{
    uint32_t unconfirmed[2] = {0};
    uint32_t stale[2] = {0};
    for (uint64_t seed = 0; seed < 200; seed++) {
        struct engine_ops broken = *engine;
        struct random_result r = {0};
        broken.read = read_locally;
        broken.trusts_clocks = seed % 2 == 1;
        (void) random_run((struct random_options) {.engine = &broken}, seed, NULL, &r);
        unconfirmed[seed % 2] += strstr(r.violation, "an unconfirmed read") != NULL ? 1 : 0;
        stale[seed % 2] += strstr(r.violation, "knew the chosen value") != NULL ? 1 : 0;
    }
    assert_true(unconfirmed[0] > 0);
    assert_int_equal(unconfirmed[1], 0);
    assert_true(stale[1] > 0);
}

TEST(test_random_search_lets_trusted_clocks_jump_only_on_request)
{
    struct engine_ops trusting = *engine;
    trusting.trusts_clocks = true;
    for (uint32_t asked = 0; asked < 2; asked++) {
        char *text = NULL;
        size_t size = 0;
        FILE *steps = open_memstream(&text, &size);
        for (uint64_t seed = 1; seed <= 20; seed++) {
            const struct random_options options = {.engine = &trusting, .clock_faults = asked == 1};
            assert_true(random_run(options, seed, steps, &(struct random_result) {0}));
        }
        assert_int_equal(fclose(steps), 0);
        assert_int_equal(strstr(text, " jumps by ") != NULL, asked);
        free(text);
    }
}

/* Only a replay can hand a node the same message before and after the node's restart. */
TEST(test_random_search_delivers_old_messages_again_after_a_restart)
{
    bool repeated = false;
    for (uint64_t seed = 1; seed <= 100 && !repeated; seed++) {
        char *text = NULL;
        size_t size = 0;
        FILE *steps = open_memstream(&text, &size);
        assert_true(random_run((struct random_options) {.engine = engine}, seed, steps,
                               &(struct random_result) {0}));
        assert_int_equal(fclose(steps), 0);
        char *restart = strstr(text, "node 1 loses power");
        char *copies = restart == NULL ? NULL : strstr(restart, "node 1 gets copies");
        char *delivery = copies == NULL ? NULL : strstr(copies, "deliver ");
        if (delivery != NULL) {
            *restart = '\0';
            delivery[strcspn(delivery, "\n")] = '\0';
            repeated = strstr(delivery, "->1 ") != NULL && strstr(text, delivery) != NULL;
        }
        free(text);
    }
    assert_true(repeated);
}
