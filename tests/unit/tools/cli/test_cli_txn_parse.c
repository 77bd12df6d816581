/*
 * test_cli_txn_parse.c - etcdctl's text format of a transaction.
 */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/rng.h"
#include "base/text/json.h"
#include "tools/cli/keys/cli_txn_parse.h"
#include "proto/pb_json.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/guard.h"
#include "tests/support/test.h"

enum { ERROR_MAX = 1024, ARENA_CHUNK = 4096 };

struct parsed {
    struct arena arena;
    struct Api__TxnRequest txn;
    char error[ERROR_MAX];
    int err;
};

static void parse_bytes(struct parsed *p, struct bytes text)
{
    struct buf error;
    memset(p, 0, sizeof *p);
    arena_init(&p->arena, ARENA_CHUNK, SIZE_MAX / 2);
    buf_init(&error, ERROR_MAX - 1);
    p->err = cli_txn_parse(text, &p->arena, &p->txn, &error);
    if (error.size > 0) {
        memcpy(p->error, error.data, error.size);
    }
    buf_release(&error);
}

static void parse(struct parsed *p, const char *text)
{
    parse_bytes(p, bytes_str(text));
}

static void assert_bytes(ProtobufCBinaryData have, const char *want)
{
    assert_int_equal(have.len, strlen(want));
    assert_memory_equal(have.data, want, have.len);
}

TEST(test_cli_txn_three_parts_are_told_apart)
{
    struct parsed p;
    parse(&p, "mod(\"k\") > \"3\"\nvalue(\"k\") = \"v\"\n\nput a 1\nget a\n\ndel a\n\n");
    assert_int_equal(p.err, OK);
    assert_int_equal(p.txn.n_compare, 2);
    assert_int_equal(p.txn.compare[0]->target, API__COMPARE__COMPARE_TARGET__MOD);
    assert_int_equal(p.txn.compare[0]->result, API__COMPARE__COMPARE_RESULT__GREATER);
    assert_int_equal(p.txn.compare[0]->mod_revision, 3);
    assert_bytes(p.txn.compare[0]->key, "k");
    assert_int_equal(p.txn.compare[1]->target, API__COMPARE__COMPARE_TARGET__VALUE);
    assert_int_equal(p.txn.compare[1]->target_union_case, API__COMPARE__TARGET_UNION_VALUE);
    assert_bytes(p.txn.compare[1]->value, "v");
    assert_int_equal(p.txn.n_success, 2);
    assert_int_equal(p.txn.success[0]->request_case, API__REQUEST_OP__REQUEST_REQUEST_PUT);
    assert_bytes(p.txn.success[0]->request_put->key, "a");
    assert_bytes(p.txn.success[0]->request_put->value, "1");
    assert_int_equal(p.txn.success[1]->request_case, API__REQUEST_OP__REQUEST_REQUEST_RANGE);
    assert_int_equal(p.txn.n_failure, 1);
    assert_int_equal(p.txn.failure[0]->request_case, API__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE);
    arena_release(&p.arena);
}

TEST(test_cli_txn_parts_may_be_empty_or_missing)
{
    static const char *const texts[] = {"", "\n", "\n\n", "\n\n\n", "\n\n\n\n \n\t\n", "\r\n\r\n"};
    struct parsed p;
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        parse(&p, texts[i]);
        assert_int_equal(p.err, OK);
        assert_int_equal(p.txn.n_compare + p.txn.n_success + p.txn.n_failure, 0);
        arena_release(&p.arena);
    }
    parse(&p, "\nput a b"); /* no newline at the end */
    assert_int_equal(p.err, OK);
    assert_int_equal(p.txn.n_success, 1);
    arena_release(&p.arena);
}

TEST(test_cli_txn_compares_of_every_kind)
{
    static const struct {
        const char *line;
        const char *json; /* of the compare */
    } cases[] = {
        {"mod(\"k\") = \"1\"", "\"target\":2,\"key\":\"aw==\",\"Mod\":{\"ModRevision\":1}"},
        {"m(k) != 2", "\"result\":3,\"target\":2,\"key\":\"aw==\",\"Mod\":{\"ModRevision\":2}"},
        {"create(\"k\") < 3",
         "\"result\":2,\"target\":1,\"key\":\"aw==\",\"Create\":{\"CreateRevision\":3}"},
        {"c('k') > 4",
         "\"result\":1,\"target\":1,\"key\":\"aw==\",\"Create\":{\"CreateRevision\":4}"},
        {"version(\"k\") = \"-5\"", "\"key\":\"aw==\",\"Version\":{\"Version\":-5}"},
        {"ver ( \"k\" ) = 6", "\"key\":\"aw==\",\"Version\":{\"Version\":6}"},
        {"val(k) = 6", "\"target\":3,\"key\":\"aw==\",\"Value\":{\"Value\":\"Ng==\"}"},
        {"lease(\"k\") = \"1f\"", "\"target\":4,\"key\":\"aw==\",\"Lease\":{\"Lease\":31}"},
        {"mod(\"k\") = 9223372036854775807",
         "\"target\":2,\"key\":\"aw==\",\"Mod\":{\"ModRevision\":9223372036854775807}"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct parsed p;
        struct buf text;
        struct json j = {.out = &text};
        char want[256];
        parse(&p, cases[i].line);
        assert_int_equal(p.err, OK);
        assert_int_equal(p.txn.n_compare, 1);
        buf_init(&text, sizeof want);
        pb_json_write(&j, NULL, &p.txn.compare[0]->base);
        assert_int_equal(buf_append(&text, "", 1), OK);
        (void) snprintf(want, sizeof want, "{%s}", cases[i].json);
        assert_string_equal((const char *) text.data, want);
        buf_release(&text);
        arena_release(&p.arena);
    }
}

TEST(test_cli_txn_quotes_and_escapes)
{
    static const char value[] = "a\tb\"\\\0\xc3\xa9\xe2\x82\xac";
    struct parsed p;
    parse(&p, "\nput \"a key\" \"a\\tb\\\"\\\\\\x00\\u00e9\\u20ac\"\n"
              "put 'as \\n is' \"\"\nput a\\b c\"d\n");
    assert_int_equal(p.err, OK);
    assert_int_equal(p.txn.n_success, 3);
    assert_bytes(p.txn.success[0]->request_put->key, "a key");
    assert_int_equal(p.txn.success[0]->request_put->value.len, sizeof value - 1);
    assert_memory_equal(p.txn.success[0]->request_put->value.data, value, sizeof value - 1);
    assert_bytes(p.txn.success[1]->request_put->key, "as \\n is");
    assert_int_equal(p.txn.success[1]->request_put->value.len, 0);
    assert_bytes(p.txn.success[2]->request_put->key, "a\\b");
    assert_bytes(p.txn.success[2]->request_put->value, "c\"d");
    arena_release(&p.arena);
}

TEST(test_cli_txn_flags_of_operations)
{
    struct parsed p;
    parse(&p, "\nget a --prefix --limit=3 --keys-only\nget b c\ndel --from-key d --prev-kv\n"
              "put --prev-kv -- --k v\nput \"--k\" v\nget --rev=7 e --count-only\n");
    assert_int_equal(p.err, OK);
    assert_int_equal(p.txn.n_success, 6);
    assert_bytes(p.txn.success[0]->request_range->range_end, "b");
    assert_int_equal(p.txn.success[0]->request_range->limit, 3);
    assert_true(p.txn.success[0]->request_range->keys_only);
    assert_bytes(p.txn.success[1]->request_range->range_end, "c");
    assert_int_equal(p.txn.success[2]->request_delete_range->range_end.len, 1);
    assert_true(p.txn.success[2]->request_delete_range->prev_kv);
    assert_true(p.txn.success[3]->request_put->prev_kv);
    assert_bytes(p.txn.success[3]->request_put->key, "--k");
    assert_bytes(p.txn.success[4]->request_put->key, "--k");
    assert_int_equal(p.txn.success[5]->request_range->revision, 7);
    assert_true(p.txn.success[5]->request_range->count_only);
    arena_release(&p.arena);
}

TEST(test_cli_txn_errors_name_line_and_remedy)
{
    static const char *const cases[][2] = {
        {"mod \"k\" = \"1\"",
         "line 1: malformed compare; expected something like mod(\"key\") = \"3\""},
        {"mod(\"k\") = \"1\"\nfoo(\"k\") = \"1\"", "line 2: unknown compare"},
        {"mod(\"k\") == \"1\"", "line 1: unknown operator"},
        {"mod(k)!=2", "line 1: malformed compare"}, /* as for etcdctl */
        {"mod(\"k\") = \"x\"", "line 1: this compare needs a number"},
        {"mod(\"k\") = \"\"", "line 1: this compare needs a number"},
        {"mod(\"k\") = \"99999999999999999999\"", "line 1: this compare needs a number"},
        {"value(\"k\" = \"v\"", "line 1: malformed compare"},
        {"\nput a", "line 2: malformed; expected put KEY VALUE"},
        {"\nput a b c", "line 2: malformed; expected put KEY VALUE"},
        {"\nwatch a", "line 2: unknown operation"},
        {"\nget", "line 2: malformed; expected get KEY"},
        {"\nget a b --prefix", "line 2: malformed; expected get KEY"},
        {"\nget a --prefix --from-key", "line 2: malformed; expected get KEY"},
        {"\nput a --b", "line 2: unknown flag; quote it"},
        {"\nget a --limit=x", "line 2: a number is needed"},
        {"\nput a \"b", "line 2: a quote is not closed"},
        {"\nput a \"\\q\"", "line 2: unknown escape"},
        {"\nput a \"\\x0\"", "line 2: unknown escape"},
        {"\nput a \"\\ud800\"", "line 2: unknown escape"},
        {"\nput a \"\\", "line 2: unknown escape"},
        {"\n\n\nput a b", "line 4: unexpected fourth part"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct parsed p;
        parse(&p, cases[i][0]);
        assert_int_equal(p.err, ERR_INVALID);
        if (strncmp(p.error, cases[i][1], strlen(cases[i][1])) != 0) {
            fail_msg("'%s' does not begin with '%s'", p.error, cases[i][1]);
        }
        arena_release(&p.arena);
    }
}

TEST(test_cli_txn_many_operations)
{
    enum { COUNT = 1000 };
    struct parsed p;
    struct buf text;
    buf_init(&text, 1 << 20);
    assert_int_equal(buf_printf(&text, "\n"), OK);
    for (int i = 0; i < COUNT; i++) {
        assert_int_equal(buf_printf(&text, "put k%d v%d\n", i, i), OK);
    }
    parse_bytes(&p, buf_bytes(&text));
    assert_int_equal(p.err, OK);
    assert_int_equal(p.txn.n_success, COUNT);
    assert_bytes(p.txn.success[0]->request_put->key, "k0");
    assert_bytes(p.txn.success[COUNT - 1]->request_put->value, "v999");
    arena_release(&p.arena);
    buf_release(&text);
}

/* Every cut and many small changes of a good text end at a guard page and give an answer. */
TEST(test_cli_txn_cut_or_changed_input_is_harmless)
{
    static const char good[] = "mod(\"k\") > \"3\"\nlease(\"l\") = \"1f\"\n\nput \"a\\x00\" 'b'\n"
                               "get a --prefix --limit=3\n\ndel a b\n";
    struct rng rng;
    struct guard g;

    rng_init(&rng, 1);
    guard_init(&g, sizeof good);
    for (size_t size = 0; size < sizeof good; size++) {
        for (int change = 0; change < 40; change++) {
            struct parsed p;
            char text[sizeof good];
            memcpy(text, good, size);
            if (change > 0 && size > 0) {
                text[rng_below(&rng, size)] = (char) rng_u64(&rng);
            }
            parse_bytes(&p, guard_place(&g, bytes_of(text, size)));
            arena_release(&p.arena);
        }
    }
    guard_release(&g);
}

TEST(test_cli_txn_saved_text_gives_the_same_transaction)
{
    static const char *const texts[] = {
        "\xef\xbb\xbfvalue(k) = v\r\n\r\nget a --limit 1 --rev 2\r\n\r\nput b c --lease 1e3\r\n",
        "value(k) = v\r\rget a --limit=1 --rev=2\r\rput b c --lease=0x1e3\r",
        "value(k) = v\n\nget a --limit 1 --rev 2\n\nput b c --lease 1E3",
    };
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        struct parsed p;
        parse_bytes(&p, bytes_str(texts[i]));
        assert_string_equal(p.error, "");
        assert_true(p.txn.n_compare == 1 && p.txn.n_success == 1 && p.txn.n_failure == 1);
        assert_bytes(p.txn.compare[0]->value, "v");
        assert_int_equal(p.txn.success[0]->request_range->limit, 1);
        assert_int_equal(p.txn.success[0]->request_range->revision, 2);
        assert_int_equal(p.txn.failure[0]->request_put->lease, 0x1e3);
        arena_release(&p.arena);
    }
}

TEST(test_cli_txn_curly_quotes_and_odd_spaces_are_never_silent)
{
    static const struct {
        const char *text;
        int err;
        const char *words; /* of the error or warning */
    } cases[] = {
        {"value(\"k\") = \u201cv\u201d", ERR_INVALID, "curly"},
        {"value(\u2018k\u2019) = v", ERR_INVALID, "curly"},
        {"value(k) = \"v\u201d", ERR_INVALID, "curly"},
        {"value(k) = \"caf\xe9\"", ERR_INVALID, "not UTF-8"},
        {"\xff\xfev", ERR_INVALID, "iconv"},
        {"value(k) = \"caf\\xe9\"\n\nget k", OK, ""},
        {"value(k) = v\u00a0", ERR_INVALID, "no-break"},
        {"\nput\u00a0k v", ERR_INVALID, "no-break"},
        {"\nput k \u201cv\u201d", OK, "line 2: curly"},
        {"\nput k \u201cv\u201d\nput k \uff07v\uff07", OK, "\nline 3: curly"},
        {"value(k) = \uff02v\uff02", ERR_INVALID, "curly"},
        {"\ndel k \u2013prefix", ERR_INVALID, "typographic dash"},
        {"\nget k \u2212\u2212limit=1", OK, "typographic dash"},
        {"\nput k -- \u2014prefix\nput k '\u2014prefix'\nput k \u2014z", OK, ""},
        {"value(k) = \"\u201cv\u201d\"\n\nput k it\u2019s", OK, ""},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct parsed p;
        parse(&p, cases[i].text);
        assert_int_equal(p.err, cases[i].err);
        assert_non_null(strstr(p.error, cases[i].words));
        assert_int_equal(p.error[0] == '\0', cases[i].words[0] == '\0');
        arena_release(&p.arena);
    }
}
