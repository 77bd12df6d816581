/*
 * test_table.c - the two forms of a table, and numbers as people read them.
 */
#include "lab/page/table.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "tests/support/test.h"

/* A table that each test fills, and what came of it last. */
static struct table t;
static char *text;

static int setup(void **state)
{
    (void) state;
    table_init(&t, NULL);
    return 0;
}

static int teardown(void **state)
{
    (void) state;
    table_release(&t);
    free(text);
    text = NULL;
    return 0;
}

TEST_FIXTURE(setup, teardown)

enum form { TEXT, COLOURED, JSON };

static const char *write_as(enum form form, uint32_t width)
{
    size_t size;
    free(text);
    FILE *out = open_memstream(&text, &size);
    assert_non_null(out);
    if (form == JSON) {
        struct buf json;
        buf_init(&json, SIZE_MAX);
        table_json(&t, &(struct json){.out = &json}, NULL);
        assert_int_equal(fwrite(json.data, 1, json.size, out), json.size);
        buf_release(&json);
    } else {
        table_text(&t, out, width, form == COLOURED);
    }
    assert_int_equal(fclose(out), 0);
    return text;
}

/* Columns by their titles, one with numbers begins with '#'; then a row from these texts. */
static void columns(const char *const *titles)
{
    for (; *titles != NULL; titles++) {
        table_column(&t, *titles + (**titles == '#'), **titles == '#');
    }
}

static void row(const char *const *texts)
{
    table_row(&t);
    for (uint32_t c = 0; texts[c] != NULL; c++) {
        (void) table_set(&t, c, "%s", texts[c]);
    }
}

#define COLUMNS(...) columns((const char *const[]){__VA_ARGS__, NULL})
#define ROW(...) row((const char *const[]){__VA_ARGS__, NULL})

static void make_elections(void)
{
    t.title = xstrdup("Elections");
    COLUMNS("engine", "#median", "verdict of the checker");
    ROW("raft", "287 ms", "green");
    t.cells[1].value = 287000;
    t.cells[2].tone = TONE_GOOD;
    table_replay(&t.cells[1], "synod-sim figures e1 --seed %d", 7);
    table_details(&t.cells[1], "n = 1000, 95 %% in 280 to 290 ms");
    ROW("paxos", "-", "a \"b\", c");
    t.cells[5].tone = TONE_BAD;
}

TEST(test_table_time_has_three_digits)
{
    static const struct {
        double us;
        const char *text;
    } cases[] = {{0, "0 s"},           {35, "35 µs"},     {0.5, "0.50 µs"},   {999, "999 µs"},
                 {999.6, "1.00 ms"},   {1000, "1.00 ms"}, {12345, "12.3 ms"}, {287000, "287 ms"},
                 {9996, "10.0 ms"},    {99960, "100 ms"}, {999499, "999 ms"}, {999500, "1.00 s"},
                 {1240000, "1.24 s"},  {60e6, "60.0 s"},  {287e6, "287 s"},   {1.2e9, "1,200 s"},
                 {-35000, "-35.0 ms"}, {INFINITY, "∞"},   {NAN, "-"}};
    char number[TABLE_NUMBER_MAX];

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        table_time(cases[i].us, number);
        assert_string_equal(number, cases[i].text);
    }
}

TEST(test_table_number_has_three_digits)
{
    static const struct {
        double value;
        const char *text;
    } cases[] = {{0, "0"},
                 {-0.0, "0"},
                 {2, "2"},
                 {1.98, "1.98"},
                 {0.13, "0.13"},
                 {0.0996, "0.10"},
                 {0.052, "0.052"},
                 {0.00041, "0.00041"},
                 {1.25e-7, "1.2e-07"},
                 {9.996, "10.0"},
                 {12.34, "12.3"},
                 {123.4, "123"},
                 {999.7, "1,000"},
                 {1234, "1,234"},
                 {1234567.8, "1,234,568"},
                 {-1234, "-1,234"},
                 {1e15, "1,000,000,000,000,000"},
                 {1e18, "1.0e+18"},
                 {-INFINITY, "-∞"},
                 {NAN, "-"}};
    char number[TABLE_NUMBER_MAX];

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        table_number(cases[i].value, number);
        assert_string_equal(number, cases[i].text);
    }
}

TEST(test_table_decimals_are_as_many_as_asked)
{
    char number[TABLE_NUMBER_MAX];
    table_decimals(2, 2, number);
    assert_string_equal(number, "2.00");
    table_decimals(1234.5, 1, number);
    assert_string_equal(number, "1,234.5");
    table_decimals(-0.001, 2, number);
    assert_string_equal(number, "0.00");
    table_decimals(0.999, 2, number);
    assert_string_equal(number, "1.00");
    table_decimals(-99999.123456789, 9, number);
    assert_string_equal(number, "-99,999.123456789");
    table_decimals(1e17, 0, number);
    assert_string_equal(number, "1.0e+17");
}

/* ------------------------------------------------------------------------------------------- */

TEST(test_table_text_is_aligned)
{
    make_elections();
    table_note(&t, "%s", "seeds 1 to 1000, all of them green but one");
    assert_string_equal(write_as(TEXT, 30), "Elections\n"
                                            "                verdict of\n"
                                            "engine  median  the checker\n"
                                            "------  ------  -----------\n"
                                            "raft    287 ms  green\n"
                                            "paxos        -  a \"b\", c\n"
                                            "seeds 1 to 1000, all of them\n"
                                            "green but one\n");
}

TEST(test_table_text_counts_characters_not_bytes)
{
    COLUMNS("a", "#b");
    ROW("3–5 ×", "35 µs");
    ROW("12345", "9 ms");
    assert_string_equal(write_as(TEXT, 0), "a          b\n"
                                           "-----  -----\n"
                                           "3–5 ×  35 µs\n"
                                           "12345   9 ms\n");
}

TEST(test_table_text_too_wide_is_cut_into_blocks)
{
    COLUMNS("row", "#col 1", "#col 2", "#col 3", "#col 4", "#col 5");
    ROW("one", "1", "2", "3", "100000000", "5");
    assert_string_equal(write_as(TEXT, 18), "row  col 1  col 2\n"
                                            "---  -----  -----\n"
                                            "one      1      2\n"
                                            "\n"
                                            "row  col 3\n"
                                            "---  -----\n"
                                            "one      3\n"
                                            "\n"
                                            "row      col 4\n"
                                            "---  ---------\n"
                                            "one  100000000\n"
                                            "\n"
                                            "row  col 5\n"
                                            "---  -----\n"
                                            "one      5\n");
    /* A third column would need 24. */
    assert_non_null(strstr(write_as(TEXT, 23), "row  col 1  col 2\n"));
    assert_non_null(strstr(write_as(TEXT, 24), "row  col 1  col 2  col 3\n"));
    /* Narrower than a column: each column in a block, none lost. */
    assert_non_null(strstr(write_as(TEXT, 1), "one      5\n"));
}

TEST(test_table_text_repeats_as_many_columns_as_name_a_row)
{
    COLUMNS("fault", "engine", "#ok", "#lost");
    ROW("cut", "raft", "0", "0");
    ROW("cut", "paxos", "1", "0");
    assert_string_equal(write_as(TEXT, 17), "fault  engine  ok\n"
                                            "-----  ------  --\n"
                                            "cut    raft     0\n"
                                            "cut    paxos    1\n"
                                            "\n"
                                            "fault  engine  lost\n"
                                            "-----  ------  ----\n"
                                            "cut    raft       0\n"
                                            "cut    paxos      0\n");
}

TEST(test_table_text_has_colours_only_when_asked)
{
    make_elections();
    assert_null(strchr(write_as(TEXT, 80), '\033'));
    assert_non_null(strstr(write_as(COLOURED, 80), "287 ms  \033[32mgreen\033[0m\n"));
    assert_non_null(strstr(text, "-  \033[1;31ma \"b\", c\033[0m\n"));
}

TEST(test_table_text_shows_no_control_characters)
{
    t.title = xstrdup("a\033[2Jb");
    COLUMNS("c");
    ROW("d\ne\tf");
    assert_string_equal(write_as(TEXT, 80), "a [2Jb\nc\n-----\nd e f\n");
}

TEST(test_table_without_rows_or_columns_is_whole)
{
    assert_string_equal(write_as(TEXT, 80), "");
    COLUMNS("#only");
    assert_string_equal(write_as(TEXT, 80), "only\n----\n");
    assert_non_null(strstr(write_as(JSON, 0), "\"rows\":[]}"));
}

TEST(test_table_json_has_numbers_and_commands)
{
    make_elections();
    assert_string_equal(
        write_as(JSON, 0),
        "{\"kind\":\"table\",\"title\":\"Elections\",\"columns\":["
        "{\"title\":\"engine\",\"numbers\":false},{\"title\":\"median\",\"numbers\":true},"
        "{\"title\":\"verdict of the checker\",\"numbers\":false}],\"rows\":["
        "[{\"text\":\"raft\"},{\"text\":\"287 ms\",\"value\":287000,"
        "\"details\":\"n = 1000, 95 % in 280 to 290 ms\","
        "\"replay\":\"synod-sim figures e1 --seed 7\"},{\"text\":\"green\",\"tone\":\"good\"}],"
        "[{\"text\":\"paxos\"},{\"text\":\"-\"},{\"text\":\"a \\\"b\\\", c\",\"tone\":\"bad\"}]]}");
}

TEST(test_table_cells_are_replaced)
{
    COLUMNS("a");
    for (uint32_t i = 0; i < 100; i++) {
        ROW("first");
        table_replay(&t.cells[i], "one");
        (void) table_set(&t, 0, "row %u", i);
        table_replay(&t.cells[i], "two");
    }
    assert_int_equal(t.rows, 100);
    assert_string_equal(t.cells[99].text, "row 99");
    assert_string_equal(t.cells[0].replay, "two");
    assert_true(isnan(t.cells[0].value));
}
