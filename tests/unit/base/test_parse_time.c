/*
 * test_parse_time.c - dates and times as people write them.
 */
#include "tests/support/test.h"

#include "base/mem.h"
#include "base/text/parse_time.h"

#define SOME_MINUTE_US UINT64_C(1773480360000000) /* 2026-03-14T09:26Z */
#define CHANGE_S INT64_C(1792890000)

/* The local time zone changes its offset once, at 2026-10-25T01:00Z. */
static struct zone {
    int32_t old_minutes;
    int32_t new_minutes;
} zone;

static int32_t offset_at(int64_t seconds)
{
    return 60 * (seconds < CHANGE_S ? zone.old_minutes : zone.new_minutes);
}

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
        struct parsed_time time;
        assert_ok(parse_time(bytes_str(cases[i].text), offset_at, &time));
        assert_int_equal(time.us, SOME_MINUTE_US + cases[i].more_us);
        assert_int_equal(time.again_us, 0);
    }
}

TEST(test_parse_time_local_time_has_as_many_moments_as_the_clocks_show_it)
{
    static const struct {
        struct zone zone;
        const char *text;
        int64_t first_s; /* 0 if the clocks skip the time */
        int64_t again_s;
    } cases[] = {
        {{120, 60}, "2026-10-25 01:59:59", CHANGE_S - 3601, 0},
        {{120, 60}, "2026-10-25 02:00", CHANGE_S - 3600, CHANGE_S},
        {{120, 60}, "2026-10-25 02:59:59", CHANGE_S - 1, CHANGE_S + 3599},
        {{120, 60}, "2026-10-25 03:00", CHANGE_S + 3600, 0},
        {{120, 60}, "2026-10-25 02:30+02:00", CHANGE_S - 1800, 0},
        {{-240, -300}, "2026-10-24 20:30", CHANGE_S - 1800, CHANGE_S + 1800},
        {{660, 630}, "2026-10-25 11:45", CHANGE_S - 900, CHANGE_S + 900},
        {{60, 120}, "2026-10-25 02:30", 0, 0},
        {{60, 120}, "2026-10-25 03:00", CHANGE_S, 0},
        {{0, 0}, "2026-10-25 01:00", CHANGE_S, 0},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct parsed_time time = {0};
        zone = cases[i].zone;
        assert_int_equal(parse_time(bytes_str(cases[i].text), offset_at, &time),
                         cases[i].first_s != 0 ? OK : ERR_INVALID);
        assert_int_equal(time.us, cases[i].first_s * 1000000);
        assert_int_equal(time.again_us, cases[i].again_s * 1000000);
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
        struct parsed_time time;
        assert_int_equal(parse_time(bytes_str(texts[i]), offset_at, &time), ERR_INVALID);
    }
}
