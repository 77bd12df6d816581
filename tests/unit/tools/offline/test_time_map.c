/*
 * test_time_map.c - which times an archive resolves, across outages and jumps of the clock.
 */
#include "tests/support/test.h"

#include "tools/offline/archive/time_map.h"

/* A list of these ends with the second 0. */
struct step {
    uint64_t second;
    int64_t revision;
    enum { PROMPT, LATE, NEW_SEGMENT } kind;
};

static struct time_map map;

static void assert_between(const struct step *steps, uint64_t second, int64_t low, int64_t high)
{
    map = (struct time_map) {.target_us = second * 1000000};
    for (const struct step *s = steps; s->second != 0; s++) {
        const struct archive_block block = {.time_us = s->second * 1000000,
                                            .revision = s->revision,
                                            .late = s->kind == LATE};
        time_map_add(&map, &block, s->kind == NEW_SEGMENT);
    }
    assert_int_equal(time_map_resolve(&map).from.revision, low);
    assert_int_equal(time_map_resolve(&map).to.revision, high);
}

TEST(test_time_map_outage_is_unresolved_only_if_the_revision_changed)
{
    const struct step steps[] = {{10, 1, PROMPT},
                                 {19, 2, PROMPT},
                                 {22, 0, LATE},
                                 {24, 50, LATE},
                                 {26, 60, LATE},
                                 {900, 60, LATE},
                                 {0}};
    assert_between(steps, 18, 1, 1);
    assert_between(steps, 19, 2, 2);
    assert_between(steps, 20, 2, 50);
    assert_between(steps, 23, 2, 50);
    assert_between(steps, 500, 60, 60);
    assert_between(steps, 901, 60, 0);
    assert_int_equal(map.periods_count, 1);
    assert_int_equal(map.periods[0].from.revision, 2);
    assert_int_equal(map.periods[0].to.revision, 60);
}

TEST(test_time_map_outages_of_1_1_0_show_without_a_mark)
{
    const struct step steps[] = {{10, 1, PROMPT}, {16, 5, NEW_SEGMENT}, {30, 9, PROMPT}, {0}};
    assert_between(steps, 15, 1, 5);
    assert_between(steps, 20, 5, 9);
}

TEST(test_time_map_wrong_clock_affects_only_its_own_period)
{
    for (uint64_t wrong = 10; wrong < 2000; wrong += 1000) {
        const struct step steps[] = {{100, 1, PROMPT},
                                     {105, 2, PROMPT},
                                     {wrong, 2, PROMPT},
                                     {wrong + 2, 3, PROMPT},
                                     {110, 3, PROMPT},
                                     {115, 4, PROMPT},
                                     {0}};
        assert_between(steps, 102, 1, 1);
        assert_between(steps, 108, 2, 3);
        assert_between(steps, 112, 3, 3);
    }
}

TEST(test_time_map_time_that_passed_twice_is_unresolved)
{
    const struct step steps[] = {
        {10, 1, PROMPT}, {20, 2, PROMPT}, {14, 2, PROMPT}, {16, 3, PROMPT}, {0}};
    assert_between(steps, 15, 1, 2);
}
