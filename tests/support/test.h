/*
 * test.h - a program of tests: TEST(test_unit_condition_expectation) { ... } registers itself, in
 * the order of the file, and main is here.
 *
 *     TEST_FIXTURE(setup, teardown)   functions of cmocka around each test of the file, or NULL
 *     TEST_GROUP(setup, teardown)     before the first test, after the last; or NULL
 *     TEST_VARIANTS(choose)           all tests run once for each variant
 *
 * `const char *choose(uint32_t i)` makes the i-th variant current and returns its name, or NULL
 * past the last one. With an argument, the program runs only the tests that have it in their names.
 */
#ifndef SYNOD_TESTS_SUPPORT_TEST_H
#define SYNOD_TESTS_SUPPORT_TEST_H

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

/* cmocka 2 deprecates assert_in_range, which has no replacement in cmocka 1. Version 2.0.1 knows
 * only the misspelled switch. cmocka 2 also takes the name stop, which tests use. */
#define CMOCKA_DISABLE_DEPRECATION_WARNINGS
#define CMOCKA_DISABLE_DEPRECTATION_WARNINGS
#include <cmocka.h>
#undef stop

#include "base/assert.h"
#include "base/err.h"

/* The call returns OK. */
#define assert_ok(call) assert_int_equal((call), OK)

enum { TESTS_MAX = 64, TEST_NAME_MAX = 160 };

static struct CMUnitTest tests[TESTS_MAX];
static size_t tests_count;
static size_t tests_chosen;

static struct {
    CMFixtureFunction setup, teardown, group_setup, group_teardown;
    const char *(*variant)(uint32_t i);
} tests_use;

static void test_register(const char *name, CMUnitTestFunction run)
{
    ASSERT(tests_count < TESTS_MAX);
    tests[tests_count++] = (struct CMUnitTest){.name = name, .test_func = run};
}

static int tests_run(const char *variant, const char *wanted)
{
    struct CMUnitTest now[TESTS_MAX];
    char names[TESTS_MAX][TEST_NAME_MAX];
    size_t count = 0;
    for (size_t i = 0; i < tests_count; i++) {
        (void) snprintf(names[i], TEST_NAME_MAX, variant == NULL ? "%s" : "%s[%s]", tests[i].name,
                        variant);
        now[count] = tests[i];
        now[count].name = names[i];
        now[count].setup_func = tests_use.setup;
        now[count].teardown_func = tests_use.teardown;
        count += strstr(names[i], wanted) != NULL ? 1 : 0;
    }
    tests_chosen += count;
    return count == 0 ? 0
                      : _cmocka_run_group_tests("tests", now, count, tests_use.group_setup,
                                                tests_use.group_teardown);
}

int main(int argc, char **argv)
{
    const char *wanted = argc > 1 ? argv[1] : "";
    const char *variant;
    int failed = 0;
    (void) signal(SIGPIPE, SIG_IGN); /* as the programs do */
    if (tests_use.variant == NULL) {
        failed = tests_run(NULL, wanted);
    }
    for (uint32_t i = 0; tests_use.variant != NULL && (variant = tests_use.variant(i)) != NULL;
         i++) {
        failed += tests_run(variant, wanted);
    }
    if (tests_chosen == 0) {
        (void) fprintf(stderr, "%s: no test has \"%s\" in its name\n", argv[0], wanted);
        return 1;
    }
    return failed;
}

#define TEST(name)                                                                                 \
    static void name(void **state);                                                                \
    __attribute__((constructor)) static void name##_registers(void)                                \
    {                                                                                              \
        test_register(#name, name);                                                                \
    }                                                                                              \
    static void name(void **state __attribute__((unused)))

#define TEST_FIXTURE(setup_function, teardown_function)                                            \
    __attribute__((constructor)) static void tests_use_fixture(void)                               \
    {                                                                                              \
        tests_use.setup = setup_function;                                                          \
        tests_use.teardown = teardown_function;                                                    \
    }

#define TEST_GROUP(setup_function, teardown_function)                                              \
    __attribute__((constructor)) static void tests_use_group(void)                                 \
    {                                                                                              \
        tests_use.group_setup = setup_function;                                                    \
        tests_use.group_teardown = teardown_function;                                              \
    }

#define TEST_VARIANTS(choose)                                                                      \
    __attribute__((constructor)) static void tests_use_variants(void)                              \
    {                                                                                              \
        tests_use.variant = choose;                                                                \
    }

#endif
