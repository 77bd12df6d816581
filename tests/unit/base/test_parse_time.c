/*
 * test_parse_time.c - dates and times as people write them.
 */
#include "tests/support/test.h"

#include "base/mem.h"
#include "base/text/parse_time.h"

#define SOME_MINUTE_US UINT64_C(1773480360000000) /* 2026-03-14T09:26Z */

TEST(test_parse_time_usual_forms_are_read)
{
    static const struct {
        const char *text;
        uint64_t more_us;
    } cases[] = {
        {"2026-03-14T09:26Z", 0},
        {"2026-03-14t09:26:53z", 53000000},
        {" 2026-03-14 09:26:53.5 UTC\r", 53500000},
        {"2026-03-14T10:26:00,123456789+01:00", 123456},
        {"2026-03-14 14:56:00 +0530", 0},
        {"2026-03-14 01:26:00-08", 0},
        {"@1773480361.25", 1250000},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        uint64_t us = 0;
        assert_ok(parse_time(bytes_str(cases[i].text), &us));
        assert_int_equal(us, SOME_MINUTE_US + cases[i].more_us);
    }
}

TEST(test_parse_time_impossible_or_ambiguous_forms_are_refused)
{
    static const char *const texts[] = {
        "",
        "@",
        "@0",
        "@1773480360000",
        "1773480360",
        "09:26",
        "2026-03-14",
        "03/14/2026 09:26",
        "2026-02-30T09:26Z",
        "2026-03-14T24:00Z",
        "2026-03-14T09:26:61Z",
        "1969-12-31T23:59Z",
        "2026-03-14T09:26 CET",
        "2026-03-14T09:26+1",
        "2026-03-14T09:26+25:00",
        "2026-03-14T09:26Zx",
    };
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        uint64_t us = 0;
        assert_int_equal(parse_time(bytes_str(texts[i]), &us), ERR_INVALID);
    }
}
