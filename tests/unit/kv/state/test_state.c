/*
 * test_state.c - the state machine: revisions, exactly-once, kept answers, waiting for rows, flush
 * and restore. K2, K4, D5.
 */

#include "kv/state/state.h"

#include <stdio.h>
#include <string.h>

#include "kv/state/rows.h"
#include "kv/state/session/session.h"
#include "proto/rpc.pb-c.h"
#include "lab/support/api_make.h"
#include "tests/support/test_state.h"
#include "tests/support/test.h"

#define CLIENT (SESSION_CLIENT_BIT | 42)

#define expect_write(message, want) assert_string_equal(answer(message), (want))
#define expect_read(message, want) assert_string_equal(found(message), (want))

TEST_FIXTURE(test_state_setup, test_state_teardown)

TEST(test_state_new_store_is_at_revision_one)
{
    assert_int_equal(state_revision(test.s), 1);
    assert_int_equal(state_compact_revision(test.s), -1);
    assert_int_equal(state_applied(test.s), 0);
    assert_int_equal(state_keys(test.s), 0);
    assert_null(state_flush_begin(test.s));
    assert_int_equal(state_pending(test.s).operations, 0);
    assert_ok(state_restore_done(test.s)); /* an empty database */
    assert_int_equal(put("a", "1"), 2);
}

TEST(test_state_create_version_and_revision_follow_etcd)
{
    assert_int_equal(put("a", "1"), 2);
    assert_int_equal(put("b", "1"), 3);
    assert_int_equal(put("a", "2"), 4);
    assert_int_equal(del("zz", ""), 4); /* nothing matched: the revision stays */
    assert_int_equal(del("a", ""), 5);
    assert_int_equal(del("a", ""), 5);
    assert_int_equal(put("a", "3"), 6);
    settle();
    const char *newest = "range count=1 more=0 [a=3 c=6 m=6 v=1 l=0] rev=6\n";
    expect_read(API_RANGE("a", .revision = 2),
                "range count=1 more=0 [a=1 c=2 m=2 v=1 l=0] rev=6\n");
    expect_read(API_RANGE("a", .revision = 4),
                "range count=1 more=0 [a=2 c=2 m=4 v=2 l=0] rev=6\n");
    expect_read(API_RANGE("a", .revision = 5), "range count=0 more=0 rev=6\n");
    expect_read(API_RANGE("a"), newest);
    expect_read(API_RANGE("a", .revision = -7), newest);
    expect_read(API_RANGE("a", .revision = 7), "ERR_FUTURE_REVISION");
    assert_int_equal(state_keys(test.s), 2);
}

TEST(test_state_put_flags)
{
    put("a", "1");
    settle();
    expect_write(API_PUT("a", "2", .prev_kv = true), "put [a=1 c=2 m=2 v=1 l=0] rev=3\n");
    expect_write(API_PUT("n", "2", .prev_kv = true), "put rev=4\n");
    settle();
    uint64_t again = test.again;
    expect_write(API_PUT("a", "", .ignore_value = true, .ignore_lease = true), "put rev=5\n");
    assert_int_equal(test.again, again + 1);
    expect_read(API_RANGE("a"), "range count=1 more=0 [a=2 c=2 m=5 v=3 l=0] rev=5\n");
    uint64_t hash = state_hash(test.s);
    expect_write(API_PUT("x", "", .ignore_value = true), "ERR_KEY_NOT_FOUND");
    expect_write(API_PUT("x", "", .ignore_lease = true), "ERR_KEY_NOT_FOUND");
    expect_write(API_PUT("a", "", .lease = 9), "ERR_LEASE_NOT_FOUND");
    /* (obs) alone the lease is looked at first */
    expect_write(API_PUT("x", "", .ignore_value = true, .lease = 9), "ERR_LEASE_NOT_FOUND");
    assert_true(state_hash(test.s) == hash);
}

TEST(test_state_delete_range_answers_in_key_order)
{
    put("c", "3");
    put("a", "1");
    put("b", "2");
    settle();
    expect_write(API_DELETE("b", API_TO_LAST, .prev_kv = true),
                 "delete deleted=2 [b=2 c=4 m=4 v=1 l=0] [c=3 c=2 m=2 v=1 l=0] rev=5\n");
    assert_int_equal(state_keys(test.s), 1);
}

/* ---- commands that no border lets in ---- */

/* They fail on every node alike, with an answer or without one, and change nothing. */
TEST(test_state_foreign_command_fails_and_changes_nothing)
{
    Api__RequestOp *one = API_OP(API_PUT("a", "1"));
    const struct {
        struct command command;
        const char *want;
    } foreign[] = {
        {{.tag = TAG_PUT, .payload = bytes_str("\xff\xff")}, "ERR_MALFORMED"},
        {command_of(API_PUT("", "1")), "ERR_KEY_EMPTY"},
        {command_of(API_TXN(API_THEN(one, one))), "ERR_DUPLICATE_KEY"},
        {command_of(API_TXN(API_THEN(one, API_NEW(RequestOp, request_op)))), "ERR_KEY_NOT_FOUND"},
    };
    put("a", "1");
    uint64_t hash = state_hash(test.s);
    for (size_t i = 0; i < ARRAY_SIZE(foreign); i++) {
        struct command c = foreign[i].command;
        assert_string_equal(text_of(apply(&c)), foreign[i].want);
        c.session = CLIENT; /* its error is kept as any other */
        c.sequence = i + 1;
        apply_quiet(&c);
        assert_string_equal(text_of(apply(&c)), foreign[i].want);
        assert_true(state_hash(test.s) == hash);
    }
    assert_int_equal(put("a", "2"), 3);
    hash = state_hash(test.s);
    restart(); /* a node that begins anew */
    assert_true(state_hash(test.s) == hash);
}

/* A newer program wrote it: to leave it out would lose it. */
TEST(test_state_unknown_tag_is_version_and_changes_nothing)
{
    struct state_result *res = NULL;
    struct command c = command_of(API_PUT("a", "1"));
    uint64_t hash = state_hash(test.s);
    c.tag = TAG_DATED - 1;
    assert_int_equal(state_apply(test.s, 1, &c, true, &res), ERR_VERSION);
    assert_null(res);
    assert_true(state_hash(test.s) == hash);
    assert_int_equal(state_applied(test.s), 0);
    assert_int_equal(state_pending(test.s).operations, 0);
    c.tag = TAG_PUT;
    assert_string_equal(text_of(apply(&c)), "put rev=2\n"); /* no duplicate */
}

TEST(test_state_read_checks_the_request)
{
    struct state_result *res = NULL;
    expect_read(API_RANGE(""), "ERR_KEY_EMPTY");
    expect_read(API_RANGE("a", .sort_target = 9), "ERR_SORT_OPTION");
    expect_read(API_TXN(API_THEN(API_OP(API_RANGE("")))), "ERR_KEY_EMPTY");
    assert_ok(state_read(test.s, (struct caller){0}, TAG_RANGE, bytes_str("\x0a"), &res));
    assert_string_equal(text_of(res), "ERR_MALFORMED");
}

/* ---- exactly once (K2) ---- */

TEST(test_state_node_command_is_applied_once)
{
    struct command c = command_of(API_PUT("a", "1"));
    apply_quiet(&c);
    uint64_t hash = state_hash(test.s);
    assert_string_equal(text_of(apply(&c)), "ERR_SESSION_EXPIRED");
    assert_true(state_hash(test.s) == hash);
    /* A newer life of the node, then the old one again. */
    c.session++;
    c.sequence = 1;
    apply_quiet(&c);
    assert_int_equal(state_revision(test.s), 3);
    c.session--;
    c.sequence = 2;
    apply_quiet(&c);
    assert_int_equal(state_revision(test.s), 3);
    /* Without a session nothing is remembered. */
    c.session = 0;
    apply_quiet(&c);
    apply_quiet(&c);
    assert_int_equal(state_revision(test.s), 5);
}

/* The command of a client session, with the next sequence. */
static struct command client_command(const void *message)
{
    struct command c = command_of(message);
    c.session = CLIENT;
    return c;
}

enum { KEPT = 8, KEPT_RECORDS = 4 }; /* answers; the first of them have records */

/* Each is answered as it was the first time. */
static void expect_kept(const struct command *commands, const struct bytes *want)
{
    int64_t revision = state_revision(test.s);
    for (uint32_t i = 0; i < KEPT; i++) {
        struct state_result *res = apply(&commands[i]);
        assert_ok(res->err);
        assert_true(bytes_equal(api_bytes(res->response, &test.arena), want[i]));
        assert_int_equal(res->released, i == KEPT - 1 ? 2 : 0);
        assert_ptr_equal(res->header, ((const Api__PutResponse *) res->response)->header);
        state_result_free(res);
    }
    assert_int_equal(state_revision(test.s), revision);
}

TEST(test_state_client_retry_gets_the_same_bytes)
{
    struct bytes want[KEPT];
    struct command commands[KEPT];
    put("a", "1");
    put("b", "0");
    put("b", "2");
    test.sequence = 0;
    /* By value: not the order of keys. At an old revision with a filter of what rows alone know. */
    Api__RequestOp *sorted =
        API_OP(API_RANGE("a", API_TO("z"), .limit = 2, .sort_target = 4, .sort_order = 1));
    Api__RequestOp *old =
        API_OP(API_RANGE("a", API_TO("z"), .revision = 3, .min_create_revision = 3));
    Api__RequestOp *nested =
        API_OP(API_TXN(API_THEN(API_OP(API_PUT("c", "3", .prev_kv = true)), sorted,
                                API_OP(API_DELETE("b", API_TO("c"), .prev_kv = true)))));
    const void *const messages[KEPT] = {
        API_PUT("a", "4", .prev_kv = true),
        API_TXN(API_THEN(API_OP(API_PUT("a", "5", .prev_kv = true)), sorted, nested,
                         API_OP(API_RANGE("a", API_TO("z"), .count_only = true)), old,
                         API_OP(API_RANGE("a", API_TO("z"), .keys_only = true)))),
        API_TXN(API_IF(API_COMPARE("a", MOD, EQUAL, 0)), API_ELSE(old, API_OP(API_PUT("n", "")))),
        API_DELETE("a", API_TO("d"), .prev_kv = true),
        API_PUT("a", "6", .prev_kv = true),
        API_DELETE("none", .prev_kv = true),
        API_COMPACT(1),
        API_COMPACT(2, .physical = true),
    };
    for (uint32_t i = 0; i < KEPT; i++) {
        commands[i] = client_command(messages[i]);
        struct state_result *res = apply(&commands[i]);
        assert_ok(res->err);
        want[i] = api_bytes(res->response, &test.arena);
        state_result_free(res);
    }
    assert_true(want[1].size > 150);
    expect_kept(commands, want);
    settle();
    expect_kept(commands, want);
    put("a", "later");
    del("a", "z");
    settle();
    restart();
    expect_kept(commands, want);
    /* The rows behind the answers are compacted: they are not known any more; that is no "failed".
     */
    assert_ok(compact(state_revision(test.s)));
    settle();
    for (uint32_t i = 0; i < KEPT; i++) {
        struct state_result *res = apply(&commands[i]);
        assert_int_equal(res->err, i < KEPT_RECORDS ? ERR_SESSION_EXPIRED : OK);
        state_result_free(res);
    }
}

TEST(test_state_client_errors_are_kept_too)
{
    struct command c = client_command(API_PUT("x", "", .ignore_value = true));
    assert_string_equal(text_of(apply(&c)), "ERR_KEY_NOT_FOUND");
    test.sequence = 0;
    put("x", "now there");
    assert_string_equal(text_of(apply(&c)), "ERR_KEY_NOT_FOUND");
    c.session++;
    c.sequence = 2; /* unknown sessions begin at 1 */
    assert_string_equal(text_of(apply(&c)), "ERR_SESSION_EXPIRED");
}

/* A retry counts as use: another session goes when there is one too many (there is room for four).
 */
TEST(test_state_client_retry_keeps_the_session)
{
    struct command c = command_of(API_PUT("x", ""));
    static const uint64_t uses[] = {1, 2, 3, 4, 1, 5};
    for (size_t i = 0; i < ARRAY_SIZE(uses); i++) {
        c.session = SESSION_CLIENT_BIT | uses[i];
        apply_quiet(&c);
    }
    assert_int_equal(state_revision(test.s), 6);
    c.sequence = 2;
    c.session = SESSION_CLIENT_BIT | 1;
    apply_quiet(&c);
    assert_int_equal(state_revision(test.s), 7);
    c.session = SESSION_CLIENT_BIT | 2;
    assert_string_equal(text_of(apply(&c)), "ERR_SESSION_EXPIRED");
}

/* An answer with more records than a session keeps. */
TEST(test_state_client_large_answer_is_kept_until_a_compaction)
{
    for (int i = 0; i < 3000; i++) {
        char key[16];
        (void) snprintf(key, sizeof key, "k%d", i);
        put(key, "v");
    }
    test.sequence = 0;
    struct command c = client_command(API_DELETE("k", API_TO("l"), .prev_kv = true));
    const char *first = text_of(apply(&c));
    assert_non_null(strstr(first, "[k999=v"));
    test.sequence = 3000;
    put("k1", "new");
    assert_ok(compact(3001));
    settle();
    assert_string_equal(text_of(apply(&c)), first);
    assert_ok(compact(3002));
    uint64_t hash = state_hash(test.s);
    assert_string_equal(text_of(apply(&c)), "ERR_SESSION_EXPIRED");
    assert_true(state_hash(test.s) == hash);
}

/* ---- rows that must be brought ---- */

TEST(test_state_missing_rows_are_asked_for_and_checked)
{
    const struct revision revision = {2, 0};
    put("a", "1");
    struct state_result *res = look(API_RANGE("a"));
    assert_int_equal(res->missing, 0); /* not written yet */
    state_result_free(res);
    settle();
    struct blob *row = row_of(revision);
    row->data[row->size - 1] ^= 1;
    struct blob *const wrong[] = {row, NULL}; /* not there, though nothing was compacted */
    for (size_t i = 0; i < ARRAY_SIZE(wrong); i++) {
        res = look(API_RANGE("a"));
        assert_int_equal(res->missing, 1);
        assert_int_equal(revision_compare(state_result_missing(res, 0), revision), 0);
        state_result_provide(res, 0, wrong[i]);
        state_result_step(test.s, res);
        assert_string_equal(text_of(res), "ERR_CORRUPT");
        assert_int_equal(state_provide(test.s, revision, wrong[i]), ERR_CORRUPT);
    }
    blob_unref(row);
}

/* A range in between takes nothing from it; what is half applied is not flushed. */
TEST(test_state_command_waits_while_ranges_are_read)
{
    struct state_result *res = NULL;
    put("a", "1");
    settle();
    struct command c = command_of(API_PUT("a", "", .ignore_value = true));
    assert_int_equal(state_apply(test.s, 2, &c, true, &res), ERR_AGAIN);
    assert_int_equal(provide(), 1);
    expect_read(API_RANGE("a"), "range count=1 more=0 [a=1 c=2 m=2 v=1 l=0] rev=2\n");
    assert_ok(state_apply(test.s, 2, &c, true, &res));
    assert_string_equal(text_of(res), "put rev=3\n");
    assert_int_equal(state_pending(test.s).operations, 0);
    state_apply_done(test.s, 2);
    assert_int_equal(state_pending(test.s).operations, 3);
}

TEST(test_state_keys_only_and_count_need_no_rows)
{
    put("a", "1");
    put("b", "1");
    put("a", "2");
    settle();
    uint64_t fetched = test.fetched;
    expect_read(API_RANGE("a", API_TO("z"), .keys_only = true),
                "range count=2 more=0 [a= c=2 m=4 v=2 l=0] [b= c=3 m=3 v=1 l=0] rev=4\n");
    expect_read(API_RANGE("a", API_TO("z"), .count_only = true), "range count=2 more=0 rev=4\n");
    assert_int_equal(test.fetched, fetched);
    /* Newest first, one of many: one row. */
    expect_read(API_RANGE("a", API_TO("z"), .limit = 1,
                          .sort_target = API__RANGE_REQUEST__SORT_TARGET__MOD,
                          .sort_order = API__RANGE_REQUEST__SORT_ORDER__DESCEND),
                "range count=2 more=1 [a=2 c=2 m=4 v=2 l=0] rev=4\n");
    assert_int_equal(test.fetched, fetched + 1);
}

TEST(test_state_result_outlives_the_state_machine)
{
    put("a", "1");
    settle();
    struct state_result *res = look(API_RANGE("a"));
    state_free(test.s);
    test.s = NULL;
    state_result_free(res);
}

/* ---- flush and restore ---- */

TEST(test_state_flush_carries_what_was_applied_before_it)
{
    put("a", "1");
    size_t unwritten = state_unwritten(test.s);
    assert_true(unwritten > 0);
    assert_int_equal(state_pending(test.s).operations, 3); /* meta, record, session */
    assert_true(state_pending(test.s).bytes >= unwritten);
    struct state_flush *f = state_flush_begin(test.s);
    assert_int_equal(state_flush_index(f), 1);
    assert_null(state_flush_begin(test.s));
    put("a", "2"); /* while it is being written */
    struct state_result *res = look(API_RANGE("a", .revision = 2));
    assert_int_equal(res->missing, 0); /* still in memory: not durable */
    state_result_free(res);
    write_flush(f);
    assert_int_equal(state_durable(test.s), 0);
    state_flush_done(test.s, f);
    assert_int_equal(state_durable(test.s), 1);
    assert_int_equal(state_applied(test.s), 2);
    struct state *s = NULL;
    assert_ok(restore(&s));
    assert_int_equal(state_applied(s), 1);
    assert_int_equal(state_revision(s), 2);
    state_free(s);
    restart();
    expect_read(API_RANGE("a"), "range count=1 more=0 [a=2 c=2 m=3 v=2 l=0] rev=3\n");
}

TEST(test_state_entry_without_commands_is_durable_too)
{
    state_apply_done(test.s, 1);
    assert_int_equal(state_pending(test.s).operations, 1);
    assert_true(flush());
    assert_int_equal(state_durable(test.s), 1);
    assert_false(flush());
}

/* Nodes compare it, and not all may run the same version: a change needs more than a new number
 * here. */
TEST(test_state_hash_is_that_of_every_version)
{
    put("a", "1");
    put("b", "2");
    put("a", "3");
    expect_write(API_TXN(API_THEN(API_OP(API_PUT("c", "4")), API_OP(API_DELETE("a", API_TO("c"))))),
                 "txn then {\nput rev=5\ndelete deleted=2 rev=5\n} rev=5\n");
    assert_ok(compact(3));
    assert_true(state_hash(test.s) == UINT64_C(0x97cfd86e18044741));
}

TEST(test_state_hash_depends_on_every_change)
{
    static const char *const changes[][3] = {
        {"a", "1", "a"}, {"a", "2", "a"}, {"b", "1", "b"}, {"a", "1", "b"}, {"a", "", "a"}};
    uint64_t hashes[ARRAY_SIZE(changes) + 1];
    for (size_t i = 0; i <= ARRAY_SIZE(changes); i++) {
        test_state_begin(0);
        put("b", "0");
        put("a", "0");
        if (i < ARRAY_SIZE(changes)) {
            put(changes[i][0], changes[i][1]);
            del(changes[i][2], "");
        } else {
            assert_ok(compact(2));
        }
        hashes[i] = state_hash(test.s);
        for (size_t j = 0; j < i; j++) {
            assert_true(hashes[i] != hashes[j]);
        }
    }
}

/* A disk with a little of everything. */
static void fill_disk(void)
{
    struct command c = client_command(API_PUT("c", "client"));
    put("z", "alone: no other row tells of this one");
    put("a", "1");
    put("b", "1");
    put("a", "2");
    del("a", "c");
    put("b", "2");
    put("b", "3");
    assert_ok(compact(4));
    apply_quiet(&c);
    settle();
}

/* A start after each flipped bit fails. */
static void expect_bits_matter(struct bytes b)
{
    uint8_t *data = (uint8_t *) (uintptr_t) b.data;
    struct state *s = NULL;
    for (size_t bit = 0; bit < b.size * 8; bit++) {
        data[bit / 8] ^= (uint8_t) (1 << bit % 8);
        assert_int_equal(restore(&s), ERR_CORRUPT);
        data[bit / 8] ^= (uint8_t) (1 << bit % 8);
    }
}

/* D5: damage to any row, anywhere, is found at the start. */
TEST(test_state_restore_finds_any_flipped_bit)
{
    struct state *s = NULL;
    fill_disk();
    for (uint32_t i = 0; i < test.rows_count; i++) {
        expect_bits_matter(test.rows[i].key);
        expect_bits_matter(test.rows[i].value);
    }
    assert_ok(restore(&s));
    state_free(s);
}

/* D5: so is any row that lacks. */
TEST(test_state_restore_finds_a_missing_row)
{
    struct state *s = NULL;
    fill_disk();
    assert_true(test.rows_count > 8);
    struct test_row *lacking = &test.rows[--test.rows_count];
    assert_int_equal(restore(&s), ERR_CORRUPT);
    for (uint32_t i = test.rows_count; i-- > 0;) {
        struct test_row row = test.rows[i];
        test.rows[i] = *lacking;
        *lacking = row;
        assert_int_equal(restore(&s), ERR_CORRUPT);
    }
    test.rows_count++;
}

/* D5: the records have files of their own. Older ones may be as many as the meta row says. */
TEST(test_state_restore_finds_records_that_are_older_than_the_rest)
{
    struct state *s = NULL;
    const struct revision old = {put("a", "old"), 0};
    uint8_t key[ROW_RECORD_KEY_SIZE];
    settle();
    struct blob *row = row_of(old);
    assert_ok(compact(put("a", "new")));
    settle();
    row_record_key(old, key);
    set_row(bytes_of(key, sizeof key), blob_bytes(row));
    blob_unref(row);
    row_record_key((struct revision){old.main + 1, 0}, key);
    remove_row(bytes_of(key, sizeof key));
    assert_int_equal(records(), 1);
    assert_int_equal(restore(&s), ERR_CORRUPT);
}

TEST(test_state_restore_refuses_foreign_and_unordered_rows)
{
    static const uint32_t orders[][3] = {{1}, {0, 0}, {0, 1, 1}}; /* each up to the first wrong */
    struct state *s = NULL;
    fill_disk();
    for (size_t i = 0; i < ARRAY_SIZE(orders); i++) {
        s = state_new(&test.options);
        for (size_t j = 0; j <= i; j++) {
            const struct test_row *row = &test.rows[orders[i][j]];
            assert_int_equal(state_restore_row(s, row->key, row->value), j < i ? OK : ERR_CORRUPT);
        }
        state_free(s);
    }
    set_row(bytes_str("x"), bytes_str("?"));
    assert_int_equal(restore(&s), ERR_CORRUPT);
    uint8_t whole[ROW_CHECK_SIZE + 1] = {0};
    row_seal(bytes_str("x"), whole, sizeof whole); /* of a part that a newer program has */
    set_row(bytes_str("x"), bytes_of(whole, sizeof whole));
    assert_int_equal(restore(&s), ERR_VERSION);
}
