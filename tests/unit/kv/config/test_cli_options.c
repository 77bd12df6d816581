/*
 * test_cli_options.c - flags and values of the command line.
 */
#include <string.h>

#include "base/mem.h"
#include "kv/config/cli_options.h"
#include "tests/support/test.h"

enum { PREFIX, LIMIT, ORDER, TIMEOUT, FILE_NAME, FLAGS_COUNT };

static const char *const orders[] = {"ascend", "descend", NULL};

static const struct cli_flag flags[] = {
    [PREFIX] = {"prefix", 'p', FLAG_SWITCH, NULL, "", NULL},
    [LIMIT] = {"limit", 'l', FLAG_NUMBER, "N", "", NULL},
    [ORDER] = {"order", 0, FLAG_CHOICE, "ORDER", "", orders},
    [TIMEOUT] = {"timeout", 0, FLAG_DURATION, "TIME", "", NULL},
    [FILE_NAME] = {"file", 'f', FLAG_TEXT, "FILE", "", NULL},
};

enum { WORDS_MAX = 16, ERROR_MAX = 1024 };

/* Words for a parse, and what came of it. */
struct parsed {
    char *argv[WORDS_MAX];
    struct cli_args args;
    char error[ERROR_MAX];
    int err;
};

/* Splits at blanks; the first word stands for the command. */
static void parse(struct parsed *p, char *line)
{
    struct buf error;
    char *rest = NULL;
    int argc = 0;
    memset(p, 0, sizeof *p);
    for (char *word = strtok_r(line, " ", &rest); word != NULL && argc < WORDS_MAX - 1;
         word = strtok_r(NULL, " ", &rest)) {
        p->argv[argc++] = word;
    }
    buf_init(&error, ERROR_MAX - 1);
    p->err = cli_parse("synod x", flags, FLAGS_COUNT, argc, p->argv, &p->args, &error);
    if (error.size > 0) {
        memcpy(p->error, error.data, error.size);
    }
    buf_release(&error);
}

TEST(test_cli_options_flags_and_words_in_any_order_are_taken)
{
    char line[] = "x a --limit 7 b -p --order=DESCEND -ffile --timeout 250ms -- --c";
    struct parsed p;
    parse(&p, line);
    assert_int_equal(p.err, OK);
    assert_true(p.args.values[PREFIX].set);
    assert_int_equal(p.args.values[LIMIT].number, 7);
    assert_int_equal(p.args.values[ORDER].number, 1);
    assert_int_equal(p.args.values[TIMEOUT].number, 250);
    assert_string_equal(p.args.values[FILE_NAME].text, "file");
    assert_int_equal(p.args.words_count, 3);
    assert_string_equal(p.args.words[0], "a");
    assert_string_equal(p.args.words[1], "b");
    assert_string_equal(p.args.words[2], "--c");
}

TEST(test_cli_options_lone_dash_is_a_word)
{
    char line[] = "x key -";
    struct parsed p;
    parse(&p, line);
    assert_int_equal(p.err, OK);
    assert_int_equal(p.args.words_count, 2);
    assert_string_equal(p.args.words[1], "-");
}

TEST(test_cli_options_wrong_flags_are_explained)
{
    static const char *const cases[][2] = {
        {"x --prefxi",
         "synod x: unknown flag --prefxi; did you mean --prefix? see 'synod x --help'"},
        {"x --nothing=3", "synod x: unknown flag --nothing; see 'synod x --help'"},
        {"x -pq", "synod x: unknown flag -q; see 'synod x --help'"},
        {"x --limit", "synod x: --limit needs a value: --limit N; see 'synod x --help'"},
        {"x -l", "synod x: --limit needs a value: --limit N; see 'synod x --help'"},
        {"x --prefix=k",
         "synod x: --prefix takes no value other than true or false; see 'synod x --help'"},
        {"x --limit 1x",
         "synod x: --limit 1x: expected a non-negative number; see 'synod x --help'"},
        {"x --limit=-3",
         "synod x: --limit -3: expected a non-negative number; see 'synod x --help'"},
        {"x --order up", "synod x: --order up: one of ascend, descend; see 'synod x --help'"},
        {"x --timeout 0",
         "synod x: --timeout 0: expected a duration, like 5s, 250ms or 2m; see 'synod x --help'"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        char line[64] = "";
        struct parsed p;
        memcpy(line, cases[i][0], strlen(cases[i][0]));
        parse(&p, line);
        assert_int_equal(p.err, ERR_INVALID);
        assert_string_equal(p.error, cases[i][1]);
    }
}

TEST(test_cli_options_values_have_the_unit_of_their_kind)
{
    static const struct {
        enum cli_flag_kind kind;
        const char *text;
        int64_t number; /* -1: it is refused */
    } cases[] = {
        {FLAG_DURATION, "5s", 5000},    {FLAG_DURATION, "1.5s", 1500},
        {FLAG_DURATION, "3", 3000},     {FLAG_DURATION, "2m", 120000},
        {FLAG_DURATION, "1h", 3600000}, {FLAG_DURATION, "1d", 86400000},
        {FLAG_DURATION, "", -1},        {FLAG_DURATION, "-1s", -1},
        {FLAG_DURATION, "1e300s", -1},  {FLAG_DURATION, "0.1ms", -1},
        {FLAG_DELAY, "0s", 0},          {FLAG_SECONDS, "60", 60},
        {FLAG_SECONDS, "1m0.5s", 61},   {FLAG_SECONDS, "0", -1},
        {FLAG_SIZE, "4KiB", 4096},      {FLAG_NUMBER, "1e6", 1000000},
        {FLAG_NUMBER, "1e19", -1},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        int64_t number = -1;
        assert_int_equal(cli_parse_value("x", cases[i].kind, cases[i].text, &number, NULL),
                         cases[i].number < 0 ? ERR_INVALID : OK);
        assert_int_equal(number, cases[i].number);
    }
}

TEST(test_cli_options_switch_takes_a_boolean_and_a_choice_any_case)
{
    char on[] = "x --prefix=True word --order DESCEND";
    char off[] = "x --prefix=false";
    struct parsed p;
    parse(&p, on);
    assert_true(p.err == OK && p.args.values[PREFIX].set && p.args.words_count == 1);
    assert_string_equal(p.args.values[ORDER].text, "descend");
    parse(&p, off);
    assert_true(p.err == OK && !p.args.values[PREFIX].set);
}

TEST(test_cli_options_numbers)
{
    int64_t n = 5;
    assert_int_equal(cli_parse_number("9223372036854775807", &n), OK);
    assert_true(n == INT64_MAX);
    assert_int_equal(cli_parse_number("9223372036854775808", &n), ERR_INVALID);
    assert_int_equal(cli_parse_number("", &n), ERR_INVALID);
    assert_int_equal(cli_parse_number(" 1", &n), ERR_INVALID);
    assert_int_equal(cli_parse_number("+1", &n), ERR_INVALID);
    assert_int_equal(cli_parse_number("1 ", &n), ERR_INVALID);
    assert_true(n == INT64_MAX);
}
