/*
 * test_api_large.c - answers that take several turns, from the request to the last byte.
 */
#include <stdio.h>
#include <string.h>

#include "tools/client/client.h"
#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"
#include "tests/support/test_api.h"

#define BY_VALUE .sort_target = API__RANGE_REQUEST__SORT_TARGET__VALUE

enum { KEYS = 300, VALUE = 4000, SECOND = 1000000 };

#define EVERY(...) API_RANGE("k", API_TO("l"), __VA_ARGS__)

static int setup(void **state)
{
    (void) state;
    front_make(1);
    node.options.state.step = 256;
    return 0;
}

TEST_FIXTURE(setup, front_teardown)

static void start(void)
{
    static char value[VALUE + 1];
    char key[16];
    front_start();
    memset(value, 'v', VALUE);
    for (int i = 0; i < KEYS; i++) {
        (void) snprintf(key, sizeof key, "k%03d", i);
        front_unary(CLIENT_PUT, API_PUT(key, value));
        front_settle();
    }
}

static void assert_all(struct front_call *call)
{
    assert_int_equal(call->status, GRPC_OK);
    const Api__RangeResponse *r = front_take(call, &api__range_response__descriptor);
    assert_int_equal(r->n_kvs, KEYS);
    assert_int_equal(r->header->member_id, NODE_SELF);
    assert_int_equal(r->kvs[KEYS - 1]->value.len, VALUE);
}

TEST(test_api_large_answer_lets_others_pass_and_keeps_its_revision)
{
    start();
    struct front_call *large = front_unary(CLIENT_RANGE, EVERY());
    front_turn();
    struct front_call *others[] = {
        front_unary(CLIENT_RANGE, EVERY(.limit = 10)),
        front_unary(CLIENT_DELETE, API_DELETE("k", API_TO("l"))),
        front_unary(CLIENT_COMPACT, API_COMPACT(KEYS + 2)),
    };
    for (int i = 0; i < 10; i++) {
        front_turn();
    }
    for (int i = 0; i < 3; i++) {
        assert_int_equal(others[i]->status, GRPC_OK);
    }
    while (large->status == FRONT_OPEN) {
        node.now_us += SECOND / 2; /* far beyond the request time-out */
        front_turn();
    }
    assert_all(large);
}

/* Returns in how many turns the node answers this call. */
static int turns_of(const char *path, const void *request)
{
    const struct front_call *call = front_unary(path, request);
    int turns = 0;
    for (; call->status == FRONT_OPEN && turns < 10000; turns++) {
        front_turn();
    }
    assert_int_equal(call->status, GRPC_OK);
    return turns;
}

/* Each read looks at half of the keys or more, at one unit a key, and a turn has up to three steps.
 * The answers are small, so sending them adds no turns. */
TEST(test_api_large_every_kind_of_read_is_made_in_steps)
{
    enum { STEP = 8, TURNS_MIN = KEYS / 2 / (3 * STEP) };
    char key[16];
    node.options.state.step = STEP;
    front_start();
    for (int i = 0; i < KEYS; i++) {
        (void) snprintf(key, sizeof key, "k%03d", i);
        front_unary(CLIENT_LEASE_GRANT, API_GRANT(i + 1, 600));
        front_unary(CLIENT_PUT, API_PUT(key, key, .lease = 1));
        front_settle();
    }
    front_unary(CLIENT_PUT, API_PUT("z", ""));
    front_settle();
    const struct {
        const char *path;
        const void *request;
    } reads[] = {
        {CLIENT_RANGE, EVERY()},
        {CLIENT_RANGE, EVERY(.keys_only = true)},
        {CLIENT_RANGE, EVERY(.revision = KEYS / 2, .count_only = true)},
        {CLIENT_RANGE, EVERY(.revision = KEYS / 2, .limit = 10)},
        {CLIENT_RANGE, EVERY(.min_mod_revision = KEYS, .limit = 10)},
        {CLIENT_RANGE, EVERY(.sort_target = API__RANGE_REQUEST__SORT_TARGET__MOD)},
        {CLIENT_RANGE, EVERY(.sort_target = API__RANGE_REQUEST__SORT_TARGET__VALUE, .limit = 10)},
        {CLIENT_TXN, API_TXN(API_THEN(API_OP(EVERY())))},
        {CLIENT_TXN, API_TXN(API_THEN(API_OP(API_PUT("z", "")), API_OP(EVERY())))},
        {"/etcdserverpb.KV/RangeStream", EVERY()},
        {CLIENT_LEASE_TTL, API_TTL(1, .keys = true)},
        {CLIENT_LEASE_LIST, API_NEW(LeaseLeasesRequest, lease_leases_request)},
    };
    assert_in_range(turns_of(CLIENT_RANGE, API_RANGE("k001")), 1, TURNS_MIN / 2);
    for (size_t i = 0; i < sizeof reads / sizeof *reads; i++) {
        int turns = turns_of(reads[i].path, reads[i].request);
        if (turns < TURNS_MIN) {
            fail_msg("read %zu took only %d turns", i, turns);
        }
    }
}

TEST(test_api_large_answer_that_is_not_read_costs_little_and_is_waited_for)
{
    start();
    struct front_call *deaf = front_unary(CLIENT_RANGE, EVERY());
    struct front_call *gone = front_unary(CLIENT_RANGE, EVERY());
    grpc_hold(front.client, deaf->id, true);
    grpc_hold(front.client, gone->id, true);
    front_settle();
    const uint64_t both = front.connection.bytes + front.connection.large_bytes;
    assert_in_range(both, 1, KEYS * VALUE / 4);
    grpc_cancel(front.client, gone->id);
    api_shutdown(front.api);
    front_settle();
    assert_in_range(front.connection.bytes + front.connection.large_bytes, 1, both - 1);
    assert_true(api_calls_open(front.api));
    grpc_hold(front.client, deaf->id, false);
    front_settle();
    assert_all(deaf);
    assert_false(api_calls_open(front.api));
}

/* A proxy may shorten the deadline, and etcd's client would repeat a write that it ends. */
TEST(test_api_large_answer_of_an_applied_write_outlives_the_deadline)
{
    start();
    front.timeout_us = SECOND;
    struct front_call *read = front_unary(CLIENT_RANGE, EVERY());
    struct front_call *wrote =
        front_unary(CLIENT_TXN, API_TXN(API_THEN(API_OP(API_PUT("a", "1")), API_OP(EVERY()))));
    grpc_hold(front.client, read->id, true);
    grpc_hold(front.client, wrote->id, true);
    front_settle();
    node.now_us += 2 * SECOND;
    front_settle();
    assert_int_equal(read->status, GRPC_CANCELED);
    grpc_hold(front.client, wrote->id, false);
    front_settle();
    assert_int_equal(wrote->status, GRPC_OK);
    assert_non_null(front_take(wrote, &api__txn_response__descriptor));
}

/* Else all would hold nearly their whole size at once. */
TEST(test_api_large_answers_beyond_their_memory_go_one_by_one)
{
    struct front_call *calls[3];
    node.options.results_bytes_max = KEYS * VALUE / 4;
    start();
    for (int i = 0; i < 3; i++) {
        calls[i] = front_unary(CLIENT_RANGE, EVERY(BY_VALUE));
        grpc_hold(front.client, calls[i]->id, true);
    }
    for (size_t done = 0; done < 3; done++) {
        int turns = 0;
        for (; front.connection.streams == done && turns <= 200; turns++) {
            front_turn();
        }
        assert_in_range(turns, 20, 200);
    }
}

TEST(test_api_large_sorts_far_beyond_their_memory_are_refused)
{
    node.options.results_bytes_max = 1;
    start();
    struct front_call *first = front_unary(CLIENT_RANGE, EVERY(BY_VALUE));
    struct front_call *second = front_unary(CLIENT_RANGE, EVERY(BY_VALUE));
    struct front_call *small = front_unary(CLIENT_RANGE, API_RANGE("k001"));
    front_settle();
    assert_all(first);
    assert_string_equal(second->text, "etcdserver: too many requests");
    assert_int_equal(small->status, GRPC_OK);
}

/* The state machine gives up early, and only the encoding knows the exact size. */
TEST(test_api_answer_beyond_the_limit_names_size_and_limit)
{
    node.options.state.answer_bytes_max = 1100000;
    front.options.response_bytes_max = 1000000;
    start();
    struct front_call *early = front_unary(CLIENT_RANGE, EVERY());
    struct front_call *late = front_unary(CLIENT_RANGE, EVERY(.limit = 260));
    front_settle();
    assert_non_null(strstr(early->text, "larger than max (120"));
    assert_non_null(strstr(early->text, " vs. 1000000)"));
    assert_non_null(strstr(late->text, "larger than max (104"));
    assert_int_equal(late->status, GRPC_RESOURCE_EXHAUSTED);
}

TEST(test_api_answer_beyond_the_limit_invites_no_retry_of_an_applied_write)
{
    node.options.state.answer_bytes_max = 1100000;
    front.options.response_bytes_max = 1000000;
    start();
    for (int64_t limit = 260; limit <= KEYS; limit += KEYS - 260) {
        const struct front_call *wrote = front_unary(
            CLIENT_TXN,
            API_TXN(API_THEN(API_OP(API_PUT("a", "1")), API_OP(EVERY(.limit = limit)))));
        const struct front_call *idle = front_unary(
            CLIENT_TXN,
            API_TXN(API_THEN(API_OP(API_DELETE("none")), API_OP(EVERY(.limit = limit)))));
        front_settle();
        assert_int_equal(wrote->status, GRPC_FAILED_PRECONDITION);
        assert_non_null(strstr(wrote->text, "larger than max"));
        assert_non_null(strstr(wrote->text, "have been applied"));
        assert_int_equal(idle->status, GRPC_RESOURCE_EXHAUSTED);
        assert_null(strstr(idle->text, "have been applied"));
    }
}
