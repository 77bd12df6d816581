/*
 * test_option_extremes.c - simulated nodes start with all options that a script may have.
 */
#include "base/mem.h"
#include "lab/sim/sim.h"
#include "tests/support/test.h"

static const struct {
    const char *word;
    uint64_t ends[2];
} OPTIONS[] = {
#define X(name, word, unit, least, most, member) {word, {least, most}},
    SCENARIO_OPTION_MAP(X)
#undef X
};

TEST(test_options_at_their_limits_are_refused_or_start_a_node)
{
    uint32_t started = 0;
    for (uint32_t a = 0; a < 2 * SCENARIO_OPTIONS; a++) {
        for (uint32_t b = a; b < 2 * SCENARIO_OPTIONS; b++) {
            struct scenario s;
            struct run_result result = {0};
            scenario_init(&s, engine_at((a + b) % 3), 1);
            s.nodes = 1;
            s.options[a / 2] = OPTIONS[a / 2].ends[a % 2];
            s.options[b / 2] = OPTIONS[b / 2].ends[b % 2];
            if (scenario_check(&s, NULL) == OK) {
                sim_execute(&s, &(struct run_hooks) {.stop_us = 1}, &result);
                started++;
            }
            scenario_release(&s);
            if (result.red) {
                fail_msg("%s and %s: %s", OPTIONS[a / 2].word, OPTIONS[b / 2].word, result.text);
            }
        }
    }
    assert_true(started > SCENARIO_OPTIONS * SCENARIO_OPTIONS);
}
