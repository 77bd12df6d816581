/*
 * test_revision_leap.c - the revision at which a restored or repaired cluster goes on.
 */
#include "tools/offline/revision_leap.h"
#include "kv/state/request.h"
#include "tests/support/test.h"

#define SECOND_US UINT64_C(1000000)
#define DAY_US (86400 * SECOND_US)
#define NEW_YEAR_2026_US (1767225600 * SECOND_US)
#define NEW_YEAR_2027_US (1798761600 * SECOND_US)
#define NEW_YEAR_2057_US (2745532800 * SECOND_US)

static uint64_t target(uint64_t wall_us, uint64_t revision)
{
    return revision_leap_target((struct revision_leap) {.wall_us = wall_us, .revision = revision});
}

TEST(test_revision_leap_has_14_digits_until_2057)
{
    assert_int_equal(target(NEW_YEAR_2027_US, 5), UINT64_C(3153600000000));
    assert_true(target(NEW_YEAR_2057_US, 5) < REVISION_LEAP_LIMIT);
}

TEST(test_revision_leap_outruns_the_cluster_of_an_earlier_restore)
{
    uint64_t first = target(NEW_YEAR_2027_US, 5);
    uint64_t reached = first + UINT64_C(60) * 99999;
    assert_in_range(target(NEW_YEAR_2027_US + 60 * SECOND_US, 5), reached + 1, reached + 60);
    assert_in_range(target(NEW_YEAR_2027_US + 60 * SECOND_US, reached), reached + 1, reached + 60);
}

TEST(test_revision_leap_stays_short_after_a_repair_or_with_a_slow_clock)
{
    uint64_t restored = target(NEW_YEAR_2027_US, 5);
    uint64_t repaired = restored + RAISE_REVISIONS;
    uint64_t next = target(NEW_YEAR_2027_US + SECOND_US, repaired);
    assert_in_range(next, repaired + RAISE_REVISIONS, REVISION_LEAP_LIMIT - 1);
    assert_true(target(NEW_YEAR_2027_US + 2 * SECOND_US, repaired) > next);
    assert_in_range(target(NEW_YEAR_2027_US + 2 * SECOND_US, next), next + 1,
                    REVISION_LEAP_LIMIT - 1);
    assert_in_range(target(NEW_YEAR_2027_US - DAY_US / 2, restored), restored + 1,
                    REVISION_LEAP_LIMIT - 1);
}

TEST(test_revision_leap_of_a_high_revision_is_the_microseconds_since_1970)
{
    assert_int_equal(target(NEW_YEAR_2027_US, NEW_YEAR_2026_US), NEW_YEAR_2027_US);
    assert_int_equal(target(NEW_YEAR_2027_US, REVISION_LEAP_LIMIT / 2), NEW_YEAR_2027_US);
    assert_int_equal(target(NEW_YEAR_2026_US - 1, REVISION_LEAP_LIMIT), NEW_YEAR_2026_US - 1);
}

TEST(test_revision_leap_by_a_clock_that_cannot_be_right_is_none)
{
    assert_int_equal(target(600 * SECOND_US, 5), 0);
    assert_int_equal(target(NEW_YEAR_2026_US - 1, 5), 0);
    assert_int_equal(target(NEW_YEAR_2027_US, NEW_YEAR_2027_US), 0);
}
