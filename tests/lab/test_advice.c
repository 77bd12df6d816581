/*
 * test_advice.c - the advice follows the results, whichever side they favour.
 */
#include "base/mem.h"
#include "lab/compare/advice.h"
#include "tests/support/test.h"

enum { HEALTHY, CUT, CUT_PUT, SLOW_DOWN, SLOW_PUT, BUSY, DIRECT, HASTY, ROWS };

static const struct advice_row RESULTS[ROWS] = {
    {{"", 0, MEASURE_PUT_P50, SITUATION_HEALTHY, "no fault"}, true, {9, 6}, {false, true}},
    {{"", 1, MEASURE_DOWN, SITUATION_ELECTION, "a cut"}, true, {1, 6}, {true, false}},
    {{"", 1, MEASURE_FAULT_PUT, SITUATION_ELECTION, "a cut"}, true, {9, 6}, {false, true}},
    {{"", 2, MEASURE_DOWN, SITUATION_FAULT, "a slow node"}, true, {8, 0}, {false, true}},
    {{"", 2, MEASURE_FAULT_PUT, SITUATION_FAULT, "a slow node"}, true, {1, 9}, {true, false}},
    {{"", 3, MEASURE_THROUGHPUT, SITUATION_BUSY, NULL}, true, {1, 3}, {false, true}},
    {{"", 4, MEASURE_PUT_P50, SITUATION_AT_LEADER, NULL}, true, {8, 4}, {false, true}},
    {{"", 5, MEASURE_DOWN, SITUATION_SHORT_TIMEOUT, NULL}, true, {1, 2}, {false, false}},
};

static void expect_advice(const struct advice_row *rows, uint32_t side, const char *expected)
{
    struct buf out;
    buf_init(&out, 1000);
    advice_reasons(side, rows, ROWS, &out);
    assert_int_equal(buf_printf(&out, "%c", 0), OK);
    assert_string_equal((const char *) out.data, expected);
    buf_release(&out);
}

TEST(test_advice_names_conditions_and_prices)
{
    expect_advice(
        RESULTS, 1,
        "3.0 times the throughput and puts 1.5 times as fast (2.0 if clients call the leader)");
    expect_advice(RESULTS, 0,
                  "less downtime with a cut (no clear gain at a 150 ms election timeout), and for "
                  "faster puts with a slow node (but more downtime)");
}

TEST(test_advice_changes_with_the_results)
{
    struct advice_row rows[ROWS];
    memcpy(rows, RESULTS, sizeof rows);
    rows[HASTY].wins[0] = true;
    rows[SLOW_PUT].wins[0] = rows[BUSY].wins[1] = rows[DIRECT].judged = false;
    expect_advice(rows, 0, "less downtime with a cut (even at a 150 ms election timeout)");
    expect_advice(rows, 1, "puts 1.5 times as fast, and for less downtime with a slow node");
    rows[CUT].wins[0] = false;
    expect_advice(rows, 0, "");
}
