/*
 * test_parse.c - counts, sizes, durations, booleans and addresses as people write them.
 */
#include "base/text/parse.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/rng.h"
#include "tests/support/guard.h"
#include "tests/support/test.h"

enum kind { COUNT, SIZE, SETTING, FLAG, SIM_FLAG, SCRIPT };

static int parse(enum kind kind, struct bytes text, uint64_t *number, const char **cause)
{
    static const struct duration_format formats[] = {
        [SETTING] = {1000, 1000, PARSE_EXACT},
        [FLAG] = {1000000, 1000, PARSE_DOWN},
        [SIM_FLAG] = {1000000, 1, PARSE_NEAREST},
        [SCRIPT] = {0, 1, PARSE_EXACT},
    };
    if (kind == COUNT || kind == SIZE) {
        return (kind == COUNT ? parse_count : parse_size)(text, number, cause);
    }
    return parse_duration(text, formats[kind], number, cause);
}

TEST(test_parse_clear_values_have_their_number)
{
    static const struct {
        enum kind kind;
        const char *text;
        uint64_t number;
    } cases[] = {
        {COUNT, "010", 10},
        {COUNT, " +5\r", 5},
        {COUNT, "5.0", 5},
        {COUNT, "1_000_000", 1000000},
        {COUNT, "1e6", 1000000},
        {COUNT, "1.048576e+06", 1048576},
        {COUNT, "1.234E3", 1234},
        {COUNT, "0xfF", 255},
        {COUNT, "18446744073709551615", UINT64_MAX},
        {SIZE, "8.589934592e+09", UINT64_C(8) << 30},
        {SIZE, "1.5GiB", UINT64_C(3) << 29},
        {SIZE, "8Gi", UINT64_C(8) << 30},
        {SIZE, "64\u00a0mib", 64 << 20},
        {SIZE, "2TiB", UINT64_C(2) << 40},
        {SIZE, "1.5kB", 1500},
        {SIZE, "8gb", 8000000000},
        {SIZE, "1.1KiB", 1126},
        {SIZE, "0.125GiB", 128 << 20},
        {SETTING, "250", 250},
        {SETTING, "3.6e+06", 3600000},
        {SETTING, "7d", 604800000},
        {SETTING, "2w", 1209600000},
        {SETTING, "1h30m", 5400000},
        {SETTING, "1h0m0.5s", 3600500},
        {SETTING, "1 Hour 30 min", 5400000},
        {SETTING, "1.234s", 1234},
        {SETTING, "2000\u00b5s", 2},
        {FLAG, "5", 5000},
        {FLAG, "1.", 1000},
        {FLAG, "1.9ms", 1},
        {FLAG, "0.29999999999999993", 299},
        {FLAG, "1e-3", 1},
        {FLAG, "0x1.8p1s", 3000},
        {SIM_FLAG, "1.4us", 1},
        {SIM_FLAG, "1.5us", 2},
        {SCRIPT, "0", 0},
        {SCRIPT, "1.500ms", 1500},
        {SCRIPT, "18446744073709551615us", UINT64_MAX},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        uint64_t number = 77;
        const char *cause = NULL;
        if (parse(cases[i].kind, bytes_str(cases[i].text), &number, &cause) != OK ||
            number != cases[i].number || cause[0] != '\0') {
            fail_msg("%s gives %" PRIu64 " (%s)", cases[i].text, number, cause);
        }
    }
}

TEST(test_parse_unclear_values_are_refused_with_their_cause)
{
    static const struct {
        enum kind kind;
        const char *text;
        const char *cause;
    } cases[] = {
        {COUNT, "", ""},
        {COUNT, "-1", ""},
        {COUNT, "1_", ""},
        {COUNT, "0x", ""},
        {COUNT, "5s", ""},
        {COUNT, "1.000", "thousands"},
        {COUNT, "1,000", "comma"},
        {COUNT, "1 000", "separators"},
        {COUNT, "1.000.000", "separators"},
        {COUNT, "1'000", "separators"},
        {COUNT, "1.5", "whole"},
        {COUNT, "18446744073709551616", "too large"},
        {COUNT, "1e99999999999", "too large"},
        {SIZE, "1,5GiB", "comma"},
        {SIZE, "1.000", "thousands"},
        {SIZE, "1.500GB", "thousands"},
        {SIZE, "500m", "one-letter"},
        {SIZE, "8G", "one-letter"},
        {SIZE, "100Mb", "bits"},
        {SIZE, "1.5", "needs a unit"},
        {SIZE, "5ms", "the units are"},
        {SIZE, "17179869184GiB", "too large"},
        {SETTING, "1.000", "thousands"},
        {SETTING, "1.000ms", "thousands"},
        {SETTING, "0.5", "milliseconds"},
        {SETTING, "5us", "milliseconds"},
        {SETTING, "1M", "months"},
        {SETTING, "1y", "the units are"},
        {SETTING, "1h30", "each part"},
        {SETTING, "1m1h", "each part"},
        {SETTING, "1:30", ""},
        {SCRIPT, "5", ""},
        {SCRIPT, "1.5us", "microseconds"},
        {SCRIPT, "1s18446744073709551615us", "too large"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        uint64_t number = 77;
        const char *cause = NULL;
        if (parse(cases[i].kind, bytes_str(cases[i].text), &number, &cause) != ERR_INVALID ||
            number != 77 || strstr(cause, cases[i].cause) == NULL) {
            fail_msg("%s gives %" PRIu64 " (%s)", cases[i].text, number, cause);
        }
    }
}

TEST(test_parse_flag_that_was_always_seconds_keeps_its_value_and_warns)
{
    uint64_t ms = 0;
    const char *cause;
    assert_int_equal(parse(FLAG, bytes_str("1.500"), &ms, &cause), OK);
    assert_int_equal(ms, 1500);
    assert_non_null(strstr(cause, "thousands"));
}

/* Flags were read by strtod up to 1.0.0. The texts end at a guard page. */
TEST(test_parse_flags_take_all_that_strtod_takes)
{
    static const char letters[] = "0011223456789..eExXp+-af";
    struct rng rng;
    struct guard guard;
    uint32_t compared = 0;
    rng_init(&rng, 1);
    guard_init(&guard, 64);
    for (int round = 0; round < 50000; round++) {
        char text[12] = {(char) ('0' + rng_below(&rng, 3))};
        for (uint64_t i = 1, size = rng_below(&rng, 9); i < size; i++) {
            text[i] = letters[rng_below(&rng, sizeof letters - 1)];
        }
        char *end;
        double us = strtod(text, &end) * 1e6;
        uint64_t number = 0;
        const char *cause;
        int err = parse(SIM_FLAG, guard_place(&guard, bytes_str(text)), &number, &cause);
        if (*end == '\0' && us <= 1e15) {
            compared++;
            if (err != OK || (double) number < us - 0.6 || (double) number > us + 0.6) {
                fail_msg("%s gives %" PRIu64, text, number);
            }
        }
    }
    guard_release(&guard);
    assert_true(compared > 10000);
}

TEST(test_parse_digits_takes_no_name_for_a_number)
{
    static const char *const names[] = {"", "1e3", "0x1", "1_0", "1.0", "+1", "1 "};
    uint64_t number = 0;
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        assert_int_equal(parse_digits(bytes_str(names[i]), &number), ERR_INVALID);
    }
    assert_int_equal(parse_digits(bytes_str("0042"), &number), OK);
    assert_int_equal(number, 42);
}

TEST(test_parse_bool_knows_the_words_of_yaml)
{
    static const char *const words[] = {"False", "True", "no", "YES", "Off",
                                        "on",    "n",    "y",  "0",   "1"};
    bool value = true;
    for (size_t i = 0; i < ARRAY_SIZE(words); i++) {
        assert_int_equal(parse_bool(bytes_str(words[i]), &value), OK);
        assert_int_equal(value, i % 2);
    }
    assert_int_equal(parse_bool(bytes_str(""), &value), ERR_INVALID);
    assert_int_equal(parse_bool(bytes_str("ye"), &value), ERR_INVALID);
    assert_int_equal(parse_bool(bytes_str("yes y"), &value), ERR_INVALID);
}

TEST(test_parse_address_names_the_true_cause)
{
    static const char *const cases[][2] = {
        {"::1:2379", "IPv6"},         {"[::1]", "IPv6"},
        {"fe80::1:2379", "IPv6"},     {"10.0.0.1:2379:2380", "more than one colon"},
        {"host", "host:port"},        {"tcp://host:1", "scheme"},
        {"host:2379\r", "invisible"}, {"host:65536", "port must be a number"},
    };
    struct bytes host;
    uint16_t port = 0;
    const char *cause;
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        assert_int_equal(parse_address(bytes_str(cases[i][0]), &host, &port, &cause), ERR_INVALID);
        assert_non_null(strstr(cause, cases[i][1]));
    }
    assert_int_equal(parse_address(bytes_str("[::1]:2379"), &host, &port, &cause), OK);
    assert_true(bytes_equal(host, bytes_str("::1")));
    assert_int_equal(port, 2379);
}
