/*
 * test_assert.c - assertions abort, and only when they do not hold.
 */

#include "base/assert.h"

#include "tests/support/death.h"
#include "tests/support/test.h"

STATIC_ASSERT(sizeof(uint64_t) == 8, "a static assertion compiles at file scope");

static void assert_on(void *ctx)
{
    const int *value = ctx;
    ASSERT(*value == 1);
}

static void assert_unreachable(void *ctx)
{
    (void) ctx;
    UNREACHABLE();
}

TEST(test_assert_true_condition_continues)
{
    int evaluated = 0;
    ASSERT(++evaluated == 1);
    assert_int_equal(evaluated, 1); /* evaluated once, and not compiled out */
}

TEST(test_assert_false_condition_aborts)
{
    int one = 1;
    int two = 2;
    assert_false(death_aborts(assert_on, &one));
    assert_true(death_aborts(assert_on, &two));
}

TEST(test_assert_unreachable_aborts)
{
    assert_true(death_aborts(assert_unreachable, NULL));
}
