/*
 * test_mvcc_txn.c - transactions; what real etcd 3.4.23 answered is marked (obs). K1, K4.
 */

#include "kv/state/state.h"

#include "proto/rpc.pb-c.h"
#include "lab/support/api_make.h"
#include "tests/support/test_state.h"
#include "tests/support/test.h"

#define PUT(...) API_OP(API_PUT(__VA_ARGS__))
#define GET(key, at) API_OP(API_RANGE(key, .revision = (at)))
#define DELETE(...) API_OP(API_DELETE(__VA_ARGS__))
#define TXN(...) API_OP(API_TXN(__VA_ARGS__))

/* Applies a transaction of these ops and no compare. */
#define EXPECT(want, ...) EXPECT_TXN(want, API_TXN(API_THEN(__VA_ARGS__)))
#define EXPECT_TXN(want, txn) assert_string_equal(answer(txn), (want))

TEST_FIXTURE(test_state_setup, test_state_teardown)

TEST(test_txn_ops_see_earlier_ops_and_share_the_revision)
{
    assert_int_equal(put("a", "x"), 2);
    EXPECT("txn then {\nrange count=1 more=0 [a=x c=2 m=2 v=1 l=0] rev=2\nput rev=3\n"
           "range count=1 more=0 [a=y c=2 m=3 v=2 l=0] rev=3\ndelete deleted=0 rev=3\n"
           "put rev=3\n} rev=3\n",
           GET("a", 0), PUT("a", "y"), GET("a", 0), DELETE("zz"), PUT("b", "1"));
}

/* (obs) the header of a nested answer is empty, those of its ops are not. */
TEST(test_txn_nested_header_is_empty)
{
    EXPECT("txn then {\nput rev=2\ntxn then {\nput rev=2\n"
           "range count=1 more=0 [m=1 c=2 m=2 v=1 l=0] rev=2\n} rev=0\n} rev=2\n",
           PUT("n", "1"), TXN(API_THEN(PUT("m", "1"), GET("m", 0))));
}

TEST(test_txn_without_change_keeps_the_revision)
{
    uint64_t hash = state_hash(test.s);
    EXPECT_TXN("txn then {\n} rev=1\n", API_TXN());
    EXPECT("txn then {\ndelete deleted=0 rev=1\n} rev=1\n", DELETE("a", API_TO("z")));
    EXPECT("txn then {\nrange count=0 more=0 rev=1\n} rev=1\n", GET("a", 0));
    assert_int_equal(state_revision(test.s), 1);
    assert_true(state_hash(test.s) == hash);
}

/* A failing check inside fails all, and nothing is changed. */
TEST(test_txn_failing_check_changes_nothing)
{
    Api__RequestOp *lease = PUT("b", "1", .lease = 77);
    put("a", "1");
    put("a", "2");
    put("a", "3");
    assert_ok(compact(3));
    uint64_t hash = state_hash(test.s);
    EXPECT("ERR_LEASE_NOT_FOUND", PUT("a", "9"), lease);
    EXPECT("ERR_LEASE_NOT_FOUND", PUT("a", "9"), TXN(API_THEN(lease)));
    EXPECT("ERR_KEY_NOT_FOUND", PUT("a", "9"), PUT("b", "", .ignore_value = true));
    /* (obs) etcd 3.7 checks the lease before the key */
    EXPECT("ERR_LEASE_NOT_FOUND", PUT("a", "9"), PUT("b", "", .ignore_value = true, .lease = 77));
    EXPECT("ERR_FUTURE_REVISION", PUT("a", "9"), GET("a", 5));
    EXPECT("ERR_COMPACTED", PUT("a", "9"), GET("a", 2));
    EXPECT("ERR_COMPACTED", PUT("a", "9"), GET("a", -5)); /* (obs) */
    /* etcd 3.7 gives the first error; 3.4 checked the puts first */
    EXPECT("ERR_FUTURE_REVISION", GET("a", 99), lease);
    EXPECT("ERR_LEASE_NOT_FOUND", lease, GET("a", 99));
    assert_true(state_hash(test.s) == hash);
    assert_int_equal(state_revision(test.s), 4);
    /* What is not on the way taken is not checked. */
    EXPECT_TXN("txn else {\nput rev=5\n} rev=5\n",
               API_TXN(API_IF(API_COMPARE("a", VERSION, EQUAL, 99)), API_THEN(lease),
                       API_ELSE(PUT("a", "4"))));
}

/* (obs) a range at the revision that was current before the Txn does not see its puts. */
TEST(test_txn_range_at_a_revision_reads_history)
{
    put("a", "old");
    EXPECT("txn then {\nrange count=1 more=0 [a=old c=2 m=2 v=1 l=0] rev=2\nput rev=3\n"
           "range count=1 more=0 [a=old c=2 m=2 v=1 l=0] rev=3\n} rev=3\n",
           GET("a", 2), PUT("a", "new"), GET("a", 2));
    EXPECT("ERR_FUTURE_REVISION", PUT("a", "x"), GET("a", 4));
}

/* ---- compares ---- */

static bool holds(Api__Compare *c)
{
    struct state_result *res = complete(look(API_TXN(API_IF(c))));
    assert_ok(res->err);
    bool succeeded = ((const Api__TxnResponse *) res->response)->succeeded;
    state_result_free(res);
    return succeeded;
}

/* Every operator, where what the key has is below (-1), equal to or above (1) what is asked for. */
static void expect_order(Api__Compare *c, int order)
{
    const bool want[] = {order == 0, order > 0, order < 0, order != 0};
    for (uint32_t result = 0; result < 4; result++) {
        c->result = result;
        assert_int_equal(holds(c), want[result]);
    }
}

TEST(test_txn_compare_operators)
{
    put("a", "m"); /* 2 */
    put("b", "m"); /* 3 */
    put("b", "n"); /* 4: create 3, version 2 */
    settle();      /* values must be brought */
    for (int d = -1; d <= 1; d++) {
        expect_order(API_COMPARE("b", VERSION, EQUAL, 2 + d), -d);
        expect_order(API_COMPARE("b", CREATE, EQUAL, 3 + d), -d);
        expect_order(API_COMPARE("b", MOD, EQUAL, 4 + d), -d);
        expect_order(API_COMPARE("b", LEASE, EQUAL, 0 + d), -d);
        Api__Compare *unknown = API_COMPARE("b", VERSION, EQUAL, d);
        unknown->result = 7; /* (obs) holds */
        assert_true(holds(unknown));
    }
    expect_order(API_COMPARE_VALUE("b", EQUAL, "mz"), 1);
    expect_order(API_COMPARE_VALUE("b", EQUAL, "n"), 0);
    expect_order(API_COMPARE_VALUE("b", EQUAL, "na"), -1);
    for (int i = 0; i < 2; i++) {
        EXPECT_TXN("txn then {\n} rev=4\n", API_TXN(API_IF(API_COMPARE_VALUE("b", EQUAL, "n"))));
    }
    assert_int_equal(test.again, 3 * 4 + 2); /* a value is brought for one request only */
}

/* Only the member of the union that the target names counts; else it is 0 or empty, as in etcd. */
TEST(test_txn_compare_member_of_another_target_counts_as_zero)
{
    put("a", "");
    Api__Compare *c = API_COMPARE("a", VERSION, EQUAL, 1);
    for (uint32_t target = API__COMPARE__COMPARE_TARGET__VERSION;
         target <= API__COMPARE__COMPARE_TARGET__LEASE; target++) {
        bool zero = target >= API__COMPARE__COMPARE_TARGET__VALUE; /* and no lease */
        c->target = target;
        c->target_union_case = API__COMPARE__TARGET_UNION__NOT_SET;
        expect_order(c, zero ? 0 : 1);
        c->target_union_case = target == API__COMPARE__COMPARE_TARGET__VERSION
                                   ? API__COMPARE__TARGET_UNION_LEASE
                                   : API__COMPARE__TARGET_UNION_VERSION;
        expect_order(c, zero ? 0 : 1);
    }
    c->target = 9; /* nobody knows it */
    expect_order(c, 0);
}

TEST(test_txn_compare_of_missing_keys_and_ranges)
{
    put("a", "m"); /* 2 */
    put("b", "m"); /* 3 */
    put("b", "n"); /* 4 */
    Api__Compare *missing[] = {API_COMPARE_VALUE("x", EQUAL, ""),
                               API_COMPARE_VALUE("x", EQUAL, "", API_TO("z"))};
    for (uint32_t i = 0; i < 8; i++) {
        missing[i % 2]->result = i / 2;
        assert_false(holds(missing[i % 2])); /* (obs) whatever the operator */
    }
    expect_order(API_COMPARE("x", VERSION, EQUAL, 0, API_TO("z")), 0); /* (obs) 0 = 0 */
    assert_true(holds(API_COMPARE("a", MOD, GREATER, 1, API_TO("c"))));
    assert_false(holds(API_COMPARE("a", MOD, GREATER, 2, API_TO("c")))); /* a */
    assert_true(holds(API_COMPARE("b", MOD, GREATER, 2, API_TO("c"))));
    assert_true(holds(API_COMPARE("b", MOD, GREATER, 2, API_TO_LAST)));
    assert_false(holds(API_COMPARE_VALUE("a", EQUAL, "m", API_TO("c"))));
    assert_false(holds(API_COMPARE_VALUE("a", NOT_EQUAL, "m", API_TO("c"))));
    assert_true(holds(API_COMPARE_VALUE("a", LESS, "z", API_TO("c"))));
}

/* Nested compares look at the state before the whole transaction. */
TEST(test_txn_nested_compare_sees_state_before)
{
    put("a", "1");
    Api__RequestOp *inner = TXN(API_IF(API_COMPARE_VALUE("a", EQUAL, "1")),
                                API_THEN(PUT("b", "then")), API_ELSE(PUT("b", "else")));
    EXPECT("txn then {\nput rev=3\ntxn then {\nput rev=3\n} rev=0\n} rev=3\n", PUT("a", "2"),
           inner);
    EXPECT("txn then {\nput rev=4\ntxn else {\nput rev=4\n} rev=0\n} rev=4\n", PUT("a", "1"),
           inner);
}

/* Values are wanted before anything is done, and only while they matter. */
TEST(test_txn_waits_for_values_before_it_changes_anything)
{
    struct state_result *res = NULL;
    const struct revision *wanted;
    put("a", "1");
    put("b", "1");
    settle();
    uint64_t hash = state_hash(test.s);
    uint64_t index = state_applied(test.s) + 1;
    Api__Compare *version = API_COMPARE("a", VERSION, EQUAL, 1);
    Api__TxnRequest *txn =
        API_TXN(API_IF(API_COMPARE_VALUE("a", EQUAL, "1"), API_COMPARE_VALUE("b", EQUAL, "1"),
                       API_COMPARE_VALUE("a", EQUAL, "1", API_TO("c")), version),
                API_THEN(PUT("c", "1"), PUT("a", "", .ignore_value = true)));
    struct command c = command_of(txn);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(state_apply(test.s, index, &c, true, &res), ERR_AGAIN);
        assert_null(res);
        assert_true(state_hash(test.s) == hash);
        assert_int_equal(state_wanted(test.s, &wanted), 2); /* each once */
        assert_int_equal(wanted[0].main, 2);
        assert_int_equal(wanted[1].main, 3);
    }
    /* A compare that is false without values makes them needless. */
    version->version = 2;
    c = command_of(txn);
    assert_ok(state_apply(test.s, index, &c, true, &res));
    assert_string_equal(text_of(res), "txn else {\n} rev=3\n");
}

TEST(test_txn_subs_count_changes_in_order)
{
    put("x", "1");
    put("y", "1");
    EXPECT("txn then {\nput rev=4\ndelete deleted=2 rev=4\nput rev=4\n} rev=4\n", PUT("a", "1"),
           DELETE("x", API_TO("z")), PUT("b", "1"));
    settle();
    for (int64_t sub = 0; sub < 5; sub++) {
        struct blob *row = row_of((struct revision){4, sub});
        assert_int_equal(row != NULL, sub < 4);
        blob_unref(row);
    }
}
