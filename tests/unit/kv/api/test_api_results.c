/*
 * test_api_results.c - writes that may return data wait while their results would not fit.
 */
#include <stdio.h>
#include <string.h>

#include "kv/api/api_internal.h"
#include "kv/state/footprint.h"
#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"
#include "tests/support/test_api.h"
#include "tools/client/client.h"

enum { KEYS = 120, CALLS = 100, SECOND = 1000000, TOTAL = 1 << 21 };

#define LIST API_OP(API_RANGE("k", API_TO("l")))
#define SHORT_LIST API_OP(API_RANGE("k", API_TO("l"), .limit = 40))
#define PUT_AND(value, ...) API_TXN(API_THEN(API_OP(API_PUT("a", value)), __VA_ARGS__))

static struct front_call *calls[CALLS];
static char value[12000];

static const char *value_of(size_t size)
{
    return value + sizeof value - 1 - size;
}

static int setup(void **)
{
    memset(value, 'v', sizeof value - 1);
    front_make(1);
    front.options.bytes_max = TOTAL;
    front.options.grpc.window = 65535;
    front_start();
    for (int i = 0; i < KEYS; i++) {
        char key[16];
        (void) snprintf(key, sizeof key, "k%03d", i);
        front_unary(CLIENT_PUT, API_PUT(key, value_of(2000)));
    }
    front_settle();
    return 0;
}

TEST_FIXTURE(setup, front_teardown)

static void burst(const char *path, const void *request, bool unread)
{
    for (int i = 0; i < CALLS; i++) {
        calls[i] = front_unary(path, request);
        front_turn();
        grpc_hold(front.client, calls[i]->id, unread);
    }
    front_settle();
}

static void assert_all_end(int status)
{
    for (int i = 0; i < CALLS; i++) {
        grpc_hold(front.client, calls[i]->id, false);
    }
    front_settle();
    for (int i = 0; i < CALLS; i++) {
        assert_int_equal(calls[i]->status, status);
    }
}

static void assert_passes(const char *path, const void *request)
{
    const struct front_call *call = front_unary(path, request);
    front_settle();
    assert_int_equal(call->status, GRPC_OK);
}

static bool is_closed_after(int seconds)
{
    bool closed = false;
    for (int i = 0; i < seconds; i++) {
        front_pass(SECOND);
        closed = closed || api_greediest(front.api) != NULL;
    }
    return closed;
}

TEST(test_api_results_unread_responses_hold_only_writes_that_return_data)
{
    burst(CLIENT_TXN, PUT_AND("", LIST), true);
    assert_in_range(node_status().revision - KEYS - 1, 1, 5);
    const struct front_call *swap = front_unary(CLIENT_PUT, API_PUT("b", "", .prev_kv = true));
    const struct front_call *take = front_unary(CLIENT_DELETE, API_DELETE("b", .prev_kv = true));
    assert_passes(CLIENT_LEASE_GRANT, API_GRANT(1, 100));
    assert_passes(CLIENT_PUT, API_PUT("c", ""));
    assert_passes(CLIENT_TXN, API_TXN(API_THEN(API_OP(API_PUT("c", "")))));
    assert_passes(CLIENT_DELETE, API_DELETE("c"));
    assert_passes(CLIENT_LEASE_REVOKE, API_REVOKE(1));
    assert_passes(CLIENT_COMPACT, API_COMPACT(2));
    assert_false(is_closed_after(4));
    assert_int_equal(swap->status, FRONT_OPEN);
    assert_int_equal(take->status, FRONT_OPEN);
    assert_all_end(GRPC_OK);
    assert_int_equal(swap->status | take->status, GRPC_OK);
}

TEST(test_api_results_updates_of_kubernetes_do_not_wait_for_each_other)
{
    front.stalled = true;
    burst(CLIENT_TXN,
          API_TXN(API_THEN(API_OP(API_PUT("a", "1"))), API_ELSE(API_OP(API_RANGE("a")))), false);
    assert_in_range(front.connection.submitted, TOTAL / 20 / 3300, CALLS);
    front.stalled = false;
    assert_all_end(GRPC_OK);
}

TEST(test_api_results_held_write_whose_client_has_gone_is_never_applied)
{
    front.timeout_us = SECOND;
    burst(CLIENT_TXN, PUT_AND("", LIST), true);
    const int64_t revision = node_status().revision;
    grpc_cancel(front.client, calls[CALLS - 2]->id);
    front_pass(2 * SECOND);
    for (int i = 0; i < CALLS; i++) {
        grpc_hold(front.client, calls[i]->id, false);
    }
    front_settle();
    assert_int_equal(calls[0]->status, GRPC_OK);
    assert_int_equal(calls[CALLS - 1]->status, GRPC_RESOURCE_EXHAUSTED);
    assert_int_equal(node_status().revision, revision);
}

TEST(test_api_results_held_write_outlasts_the_request_timeout)
{
    burst(CLIENT_TXN, PUT_AND("", LIST), true);
    assert_false(is_closed_after(60)); /* One connection alone makes no memory scarce. */
    assert_int_equal(calls[CALLS - 1]->status, FRONT_OPEN);
    assert_all_end(GRPC_OK);
}

TEST(test_api_results_small_writes_of_others_pass_a_full_pool)
{
    burst(CLIENT_TXN, PUT_AND(value_of(11000), SHORT_LIST), true);
    assert_true(front.api->share.results.reserved > front.api->share.budget.writes / 2);
    const int64_t revision = node_status().revision;
    const char *request =
        "POST /v3/kv/put HTTP/1.1\r\nHost: localhost\r\nContent-Length: 29\r\n\r\n"
        "{\"key\":\"YQ==\",\"prev_kv\":true}";
    struct api_connection other;
    api_connection_init(front.api, &other);
    assert_ok(api_connection_feed(&other, bytes_str(request)));
    assert_int_equal(api_connection_output(&other).size, 0);
    front_settle();
    api_connection_release(&other);
    assert_int_equal(node_status().revision, revision + 1);
}

TEST(test_api_results_held_writes_wait_for_a_leader_only_once)
{
    node_lead(0);
    burst(CLIENT_TXN, PUT_AND("", LIST), false);
    front_pass(6 * SECOND);
    assert_all_end(GRPC_UNAVAILABLE);
}

TEST(test_api_results_flow_control_keeps_only_further_transactions_at_the_client)
{
    assert_passes(CLIENT_LEASE_GRANT, API_GRANT(1, 100));
    struct front_call *renewals = front_open(CLIENT_LEASE_KEEP_ALIVE);
    burst(CLIENT_TXN, PUT_AND(value_of(11000), LIST), true);
    assert_in_range(front.connection.requests, TOTAL / 10, TOTAL / 4);
    for (uint32_t i = 1; i <= CALLS; i++) {
        front_send(renewals, API_KEEP_ALIVE(1));
        front_settle();
        assert_int_equal(renewals->count, i);
    }
    static char huge[100000];
    memset(huge, 'v', sizeof huge - 1);
    assert_passes(CLIENT_PUT, API_PUT("c", ""));
    assert_passes(CLIENT_PUT, API_PUT("c", huge));
    assert_passes(CLIENT_LEASE_REVOKE, API_REVOKE(1));
    assert_passes(CLIENT_COMPACT, API_COMPACT(2));
    assert_in_range(front.connection.requests, TOTAL / 10, TOTAL / 4);
    assert_all_end(GRPC_OK);
}

TEST(test_api_results_flow_control_keeps_puts_at_the_client_if_puts_are_held)
{
    burst(CLIENT_TXN, PUT_AND("", LIST), true);
    struct front_call *lists[CALLS];
    memcpy(lists, calls, sizeof lists);
    assert_false(is_closed_after(2));
    burst(CLIENT_PUT, API_PUT("b", value_of(11000), .prev_kv = true), false);
    assert_in_range(front.connection.requests, TOTAL / 20, TOTAL / 4);
    for (int i = 0; i < CALLS; i++) {
        grpc_hold(front.client, lists[i]->id, false);
    }
    assert_all_end(GRPC_OK);
}

TEST(test_api_results_too_many_small_held_writes_are_refused_and_close_nothing)
{
    for (int i = 0; i < 10; i++) {
        burst(CLIENT_TXN, PUT_AND(value_of(200), LIST), true);
    }
    assert_int_equal(calls[CALLS - 1]->status, GRPC_RESOURCE_EXHAUSTED);
    assert_null(api_greediest(front.api));
}

TEST(test_api_results_client_is_closed_if_it_holds_much_and_reads_nothing_for_30_s)
{
    burst(CLIENT_TXN, PUT_AND(value_of(11000), LIST), true);
    assert_false(is_closed_after(29));
    grpc_hold(front.client, calls[0]->id, false);
    assert_false(is_closed_after(29));
    front_pass(100 * SECOND); /* A node that was paused counts that as one second. */
    assert_null(api_greediest(front.api));
    assert_true(is_closed_after(2));
}

static void assert_estimated(const Api__TxnRequest *txn)
{
    struct front_call *call = front_unary(CLIENT_TXN, txn);
    grpc_hold(front.client, call->id, true);
    front_settle();
    const size_t bytes = front.connection.large_bytes;
    assert_in_range(footprint_of_result(TAG_TXN, txn), bytes, 2 * bytes);
    grpc_hold(front.client, call->id, false);
    front_settle();
}

TEST(test_api_results_estimate_covers_the_result)
{
    static char keys[KEYS][8];
    Api__RequestOp *ops[KEYS + 1] = {API_OP(API_PUT("a", ""))};
    for (int i = 0; i < KEYS; i++) {
        (void) snprintf(keys[i], sizeof keys[i], "k%03d", i);
        ops[i + 1] = api_keep(API_OP(api_keep(API_RANGE(keys[i]), &node.arena)), &node.arena);
    }
    assert_estimated(API_TXN(.n_success = ARRAY_SIZE(ops), .success = ops));
    assert_estimated(PUT_AND("", API_OP(API_RANGE("k", API_TO("l"), .limit = KEYS))));
}
