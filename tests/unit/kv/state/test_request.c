/*
 * test_request.c - the rules of a request that need no state; what real etcd 3.4.23 answered is
 * marked (obs).
 */

#include "kv/state/request.h"

#include "base/rng.h"
#include "kv/state/state_internal.h"
#include "lab/support/api_make.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"

#define PUT(key) API_OP(API_PUT(key, ""))
#define RANGE(...) API_OP(API_RANGE(__VA_ARGS__))
#define DELETE(...) API_OP(API_DELETE(__VA_ARGS__))
#define TXN(...) API_OP(API_TXN(__VA_ARGS__))

enum { OPS_MAX = 128 };

/* What the decoder says of the message; *ret_request only with OK, and without the message. */
static int decode(const void *message, struct request *ret_request)
{
    struct arena a;
    arena_init(&a, 65536, SIZE_MAX);
    struct bytes in = api_bytes(message, &a);
    int err = request_decode(api_tag(message), in, OPS_MAX, &a, ret_request);
    arena_release(&a);
    return err;
}

static int check(const void *message)
{
    struct request request;
    return decode(message, &request);
}

/* Both ways of a transaction have the same rules. */
static int check_ops(Api__RequestOp **ops, size_t count)
{
    int err = check(API_TXN(.success = ops, .n_success = count));
    assert_int_equal(check(API_TXN(.failure = ops, .n_failure = count)), err);
    return err;
}

#define CHECK(...)                                                                                 \
    check_ops((Api__RequestOp *[]){__VA_ARGS__}, ARRAY_SIZE(((Api__RequestOp *[]){__VA_ARGS__})))

TEST(test_request_unknown_tag_is_version)
{
    struct request request;
    struct arena a;
    arena_init(&a, 4096, 4096);
    assert_true(request_is_command(TAG_PUT));
    assert_false(request_is_command(TAG_RANGE));
    assert_false(request_is_command(0));
    assert_false(request_is_command(TAG_DATED - 1));
    assert_int_equal(request_decode(TAG_DATED - 1, bytes_str(""), OPS_MAX, &a, &request),
                     ERR_VERSION);
    arena_release(&a);
}

/* Two parts with one letter would read each other's rows, with one tag answer each other's
 * requests: seen at the next start only, or not at all. */
TEST(test_request_parts_share_no_letter_and_no_tag)
{
    bool letters[256] = {[ROW_META] = true};
    bool tags[256] = {[0] = true};
    for (uint32_t i = 0; i < PARTS_COUNT; i++) {
        const struct part *part = state_parts[i];
        assert_false(letters[part->letter]);
        letters[part->letter] = true;
        for (uint32_t k = 0; k < part->requests_count; k++) {
            assert_false(tags[part->requests[k].tag]);
            tags[part->requests[k].tag] = true;
        }
    }
}

TEST(test_request_range_rules)
{
    assert_int_equal(check(API_RANGE("")), ERR_KEY_EMPTY);
    assert_int_equal(check(API_RANGE("", .sort_order = 7)), ERR_KEY_EMPTY); /* the key first */
    for (uint32_t order = 0; order <= 4; order++) {
        for (uint32_t target = 0; target <= 6; target++) {
            Api__RangeRequest *r = API_RANGE("a", .sort_order = order - 1, /* from -1 on */
                                             .sort_target = target - 1);
            bool valid = order >= 1 && order <= 3 && target >= 1 && target <= 5;
            assert_int_equal(check(r), valid ? OK : ERR_SORT_OPTION);
        }
    }
}

TEST(test_request_put_rules)
{
    Api__PutRequest *r = API_PUT("a", "v", .lease = 3, .ignore_lease = true);
    assert_int_equal(check(API_PUT("", "v")), ERR_KEY_EMPTY);
    assert_int_equal(check(API_PUT("a", "v", .lease = 3)), OK);
    assert_int_equal(check(r), ERR_LEASE_PROVIDED);
    r->ignore_value = true; /* the value is looked at first (obs) */
    assert_int_equal(check(r), ERR_VALUE_PROVIDED);
    r->value.len = 0;
    assert_int_equal(check(r), ERR_LEASE_PROVIDED);
    r->lease = 0;
    assert_int_equal(check(r), OK);
}

TEST(test_request_delete_and_compact_rules)
{
    assert_int_equal(check(API_DELETE("", API_TO("z"))), ERR_KEY_EMPTY);
    assert_int_equal(check(API_DELETE("a")), OK);
    assert_int_equal(check(API_COMPACT(-1)), OK); /* the state judges the revision */
}

/* ---- transactions ---- */

TEST(test_request_txn_parts)
{
    Api__Compare *no_key = API_COMPARE("", VERSION, EQUAL, 0);
    assert_int_equal(check(API_TXN()), OK);
    assert_int_equal(CHECK(API_NEW(RequestOp, request_op)), ERR_KEY_NOT_FOUND);
    assert_int_equal(CHECK(RANGE("a", .sort_target = 9)), ERR_SORT_OPTION);
    assert_int_equal(CHECK(PUT("")), ERR_KEY_EMPTY);
    assert_int_equal(CHECK(DELETE("")), ERR_KEY_EMPTY);
    assert_int_equal(CHECK(TXN(API_IF(no_key))), ERR_KEY_EMPTY);
    assert_int_equal(check(API_TXN(API_IF(no_key))), ERR_KEY_EMPTY);
    assert_int_equal(check(API_TXN(API_IF(API_COMPARE("a", VERSION, EQUAL, 0)))), OK);
}

TEST(test_request_txn_budget)
{
    Api__Compare *compare = API_COMPARE("a", VERSION, EQUAL, 0);
    Api__RequestOp *range = RANGE("a");
    Api__Compare *compares[OPS_MAX + 1];
    Api__RequestOp *ops[OPS_MAX + 1];
    for (uint32_t i = 0; i <= OPS_MAX; i++) {
        compares[i] = compare;
        ops[i] = range;
    }
    for (uint32_t count = OPS_MAX - 1; count <= OPS_MAX + 1; count++) {
        int want = count <= OPS_MAX ? OK : ERR_TOO_MANY_OPS;
        assert_int_equal(check(API_TXN(.compare = compares, .n_compare = count)), want);
        assert_int_equal(check_ops(ops, count), want);
    }
    /* 101 here leave 27 there (obs: 28 are refused). */
    for (uint32_t count = 27; count <= 28; count++) {
        ops[100] = TXN(.failure = ops, .n_failure = count);
        assert_int_equal(check_ops(ops, 101), count == 27 ? OK : ERR_TOO_MANY_OPS);
    }
}

/* 16 may nest; 17 can still be decoded. */
TEST(test_request_txn_depth)
{
    struct arena a;
    arena_init(&a, 4096, SIZE_MAX);
    Api__TxnRequest *txn = api_keep(API_TXN(), &a);
    for (uint32_t depth = 1; depth <= 18; depth++) {
        int want = depth <= 16 ? OK : depth == 17 ? ERR_TOO_MANY_OPS : ERR_LIMIT;
        assert_int_equal(check(txn), want);
        Api__RequestOp **ops = arena_alloc(&a, sizeof ops[0]);
        ops[0] = api_keep(API_OP(txn), &a);
        txn = api_keep(API_TXN(.success = ops, .n_success = 1), &a);
    }
    arena_release(&a);
}

TEST(test_request_txn_duplicate_keys)
{
    assert_int_equal(CHECK(PUT("a"), PUT("b")), OK);
    assert_int_equal(CHECK(PUT("a"), PUT("a")), ERR_DUPLICATE_KEY);
    assert_int_equal(CHECK(PUT("b"), DELETE("a", API_TO("c"))), ERR_DUPLICATE_KEY);
    assert_int_equal(CHECK(DELETE("a", API_TO("c")), PUT("b")), ERR_DUPLICATE_KEY);
    assert_int_equal(CHECK(DELETE("a"), PUT("a")), ERR_DUPLICATE_KEY);
    assert_int_equal(CHECK(DELETE("a"), PUT("ab")), OK);
    assert_int_equal(CHECK(DELETE("a", API_TO("c")), PUT("c")), OK);
    assert_int_equal(CHECK(DELETE("c", API_TO("a")), PUT("b")), OK); /* covers nothing (obs) */
    assert_int_equal(CHECK(DELETE("a", API_TO("c")), DELETE("b", API_TO("d"))), OK);
    assert_int_equal(CHECK(DELETE("b", API_TO_LAST), PUT("a")), OK);
    /* etcd 3.4 lets this one in, and then the put is deleted (obs). */
    assert_int_equal(CHECK(DELETE("b", API_TO_LAST), PUT("c")), ERR_DUPLICATE_KEY);
}

TEST(test_request_txn_duplicate_keys_of_nested)
{
    Api__RequestOp *puts = TXN(API_THEN(PUT("a")));
    Api__RequestOp *deletes = TXN(API_THEN(DELETE("a")));
    Api__RequestOp *both = TXN(API_THEN(PUT("a")), API_ELSE(PUT("a")));
    assert_int_equal(CHECK(both), OK); /* one way or the other (obs) */
    assert_int_equal(CHECK(TXN(API_THEN(DELETE("a")), API_ELSE(PUT("a")))), OK);
    assert_int_equal(CHECK(puts, PUT("a")), ERR_DUPLICATE_KEY);
    assert_int_equal(CHECK(both, puts), ERR_DUPLICATE_KEY);
    assert_int_equal(CHECK(puts, DELETE("a")), ERR_DUPLICATE_KEY);
    assert_int_equal(CHECK(deletes, PUT("a")), ERR_DUPLICATE_KEY);
    assert_int_equal(CHECK(deletes, puts), ERR_DUPLICATE_KEY);
    assert_int_equal(CHECK(deletes, deletes), OK);
    /* etcd 3.4 lets this order in, though not the other (obs). */
    assert_int_equal(CHECK(puts, deletes), ERR_DUPLICATE_KEY);
}

/* ---- what only reads ---- */

/* 0: a write, 1: a read, 2: one that any node may answer. */
static int reads(const void *message)
{
    struct request r;
    assert_int_equal(decode(message, &r), OK);
    assert_true(r.read || !r.serializable);
    return r.read + r.serializable;
}

TEST(test_request_tells_what_only_reads)
{
    Api__RequestOp *read = RANGE("a");
    Api__RequestOp *local = RANGE("a", .serializable = true);
    assert_int_equal(reads(API_RANGE("a")), 1);
    assert_int_equal(reads(API_RANGE("a", .serializable = true)), 2);
    assert_int_equal(reads(API_PUT("a", "")), 0);
    assert_int_equal(reads(API_DELETE("a")), 0);
    assert_int_equal(reads(API_COMPACT(1)), 0);
    assert_int_equal(reads(API_TXN()), 2);
    assert_int_equal(reads(API_TXN(API_THEN(local), API_ELSE(local))), 2);
    assert_int_equal(reads(API_TXN(API_THEN(local), API_ELSE(read))), 1);
    assert_int_equal(reads(API_TXN(API_THEN(TXN(API_THEN(local))))), 1); /* not looked into */
    /* A write on any way, however deep, whatever the compares say. */
    Api__RequestOp *const writes[] = {PUT("a"), DELETE("a")};
    for (size_t i = 0; i < ARRAY_SIZE(writes); i++) {
        assert_int_equal(reads(API_TXN(API_THEN(local), API_ELSE(writes[i]))), 0);
        assert_int_equal(reads(API_TXN(API_THEN(TXN(API_ELSE(writes[i]), API_THEN(read))))), 0);
    }
}

/* ---- duplicate keys against every pair looked at ---- */

static const char *random_key(struct rng *r)
{
    static const char *const keys[] = {"a", "b", "c", "d", "e", "f", "g", "h"};
    return keys[rng_below(r, ARRAY_SIZE(keys))];
}

static Api__RequestOp **random_ops(struct rng *r, struct arena *a, size_t count, uint32_t depth)
{
    Api__RequestOp **ops = arena_alloc(a, count * sizeof ops[0]);
    for (size_t i = 0; i < count; i++) {
        uint64_t what = rng_below(r, 10);
        const char *key = random_key(r);
        const char *end = rng_chance(r, 1, 2) ? "" : random_key(r);
        void *message;
        if (what < 3 && depth < 3) {
            Api__TxnRequest *t = message = api_keep(API_TXN(), a);
            t->n_success = rng_below(r, 4);
            t->n_failure = rng_below(r, 4);
            t->success = random_ops(r, a, t->n_success, depth + 1);
            t->failure = random_ops(r, a, t->n_failure, depth + 1);
        } else if (what < 7) {
            message = api_keep(API_PUT(key, ""), a);
        } else if (what < 9) {
            message = api_keep(API_DELETE(key, API_TO(end)), a);
        } else {
            message =
                api_keep(rng_chance(r, 1, 10) ? API_DELETE(key, API_TO_LAST) : API_DELETE(key), a);
        }
        ops[i] = api_keep(API_OP(message), a);
    }
    return ops;
}

static bool covers(const Api__DeleteRangeRequest *d, const Api__PutRequest *put)
{
    struct bytes key = PB_BYTES(put->key);
    struct bytes from = PB_BYTES(d->key);
    struct bytes end = PB_BYTES(d->range_end);
    if (bytes_empty(end)) {
        return bytes_equal(from, key);
    }
    return bytes_compare(from, key) <= 0 &&
           (bytes_equal(end, bytes_of("", 1)) || bytes_compare(key, end) < 0);
}

static bool any_clash(Api__RequestOp *const *ops, size_t count, const Api__RequestOp *other);

/* Whether any write in `a` clashes with any in `b`. */
static bool clash(const Api__RequestOp *a, const Api__RequestOp *b)
{
    if (b->request_case > a->request_case) {
        return clash(b, a);
    }
    if (a->request_case == API__REQUEST_OP__REQUEST_REQUEST_TXN) {
        return any_clash(a->request_txn->success, a->request_txn->n_success, b) ||
               any_clash(a->request_txn->failure, a->request_txn->n_failure, b);
    }
    if (b->request_case == API__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE) {
        return false; /* both delete */
    }
    return a->request_case == API__REQUEST_OP__REQUEST_REQUEST_PUT
               ? bytes_equal(PB_BYTES(a->request_put->key), PB_BYTES(b->request_put->key))
               : covers(a->request_delete_range, b->request_put);
}

static bool any_clash(Api__RequestOp *const *ops, size_t count, const Api__RequestOp *other)
{
    for (size_t i = 0; i < count; i++) {
        if (clash(ops[i], other)) {
            return true;
        }
    }
    return false;
}

static bool way_clashes(Api__RequestOp *const *ops, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const Api__TxnRequest *t = ops[i]->request_txn;
        if (any_clash(ops, i, ops[i]) ||
            (ops[i]->request_case == API__REQUEST_OP__REQUEST_REQUEST_TXN &&
             (way_clashes(t->success, t->n_success) || way_clashes(t->failure, t->n_failure)))) {
            return true;
        }
    }
    return false;
}

TEST(test_request_txn_random_duplicates_match_pairs)
{
    struct rng r;
    struct arena a;
    uint32_t refused = 0;
    rng_init(&r, 5);
    arena_init(&a, 65536, SIZE_MAX);
    for (uint32_t i = 0; i < 20000; i++) {
        size_t count = rng_below(&r, 6);
        Api__RequestOp **ops = random_ops(&r, &a, count, 0);
        bool want = way_clashes(ops, count);
        assert_int_equal(check_ops(ops, count), want ? ERR_DUPLICATE_KEY : OK);
        refused += want;
        arena_reset(&a);
    }
    assert_in_range(refused, 4000, 16000);
    arena_release(&a);
}
