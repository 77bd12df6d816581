/*
 * test_api_stream.c - streams of the client API as a gRPC client sees them: Watch, LeaseKeepAlive,
 * RangeStream and Health/Watch.
 */
#include <string.h>

#include "tools/client/client.h"
#include "kv/watch/watch.h"
#include "lab/support/api_make.h"
#include "proto/health.pb-c.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"
#include "tests/support/test_api.h"

enum { MS = 1000, SECOND = 1000 * MS, LARGE = 500000 };

#define assert_ended(call, code, message)                                                          \
    do {                                                                                           \
        assert_int_equal((call)->status, (code));                                                  \
        assert_string_equal((call)->text, (message));                                              \
    } while (0)

static int setup(void **state)
{
    (void) state;
    front_make(1);
    return 0;
}

TEST_FIXTURE(setup, front_teardown)

static const Api__WatchResponse *take(struct front_call *call)
{
    front_settle();
    const Api__WatchResponse *r = front_take(call, &api__watch_response__descriptor);
    assert_non_null(r);
    return r;
}

static struct front_call *watch(const char *key)
{
    struct front_call *call = front_open(CLIENT_WATCH);
    front_send(call, API_WATCH(key));
    assert_true(take(call)->created);
    return call;
}

static struct bytes value_of(size_t size)
{
    static uint8_t data[LARGE];
    for (size_t i = 0; i < size; i++) {
        data[i] = (uint8_t) (i % 251);
    }
    return bytes_of(data, size);
}

static struct front_call *put(const char *key, size_t size)
{
    const struct bytes value = value_of(size);
    struct front_call *call = front_unary(CLIENT_PUT, API_PUT(key, value));
    front_settle();
    return call;
}

/* Its client reads 64 KiB at most. */
static struct front_call *deaf_watch(const char *key)
{
    struct front_call *call = watch(key);
    grpc_hold(front.client, call->id, true);
    return call;
}

TEST(test_api_watch_outlives_half_close_and_request_timeout)
{
    front_start();
    struct front_call *w = watch("a");
    front_send(w, API_NEW(WatchRequest, watch_request)); /* of no known kind */
    front_send(w, NULL);
    front_pass(60 * SECOND);
    assert_int_equal(api_connection_use(&front.connection), API_CONNECTION_STREAMS);
    put("a", 1);
    const Api__WatchResponse *r = take(w);
    assert_int_equal(r->header->member_id, NODE_SELF);
    assert_int_equal(r->header->revision, 2);
    assert_int_equal(r->events[0]->kv->mod_revision, 2);

    grpc_cancel(front.client, w->id);
    front_settle();
    assert_int_equal(api_connection_use(&front.connection), API_CONNECTION_IDLE);
    assert_int_equal(watch_hub_figures(replica_watch_hub(node.replica)).watchers, 0);
}

TEST(test_api_watch_events_come_with_all_fields)
{
    node.options.watch.fragment_bytes = 1;
    front_start();
    struct front_call *w = front_open(CLIENT_WATCH);
    front_send(w, API_WATCH("a", API_TO("c"), .watch_id = -5, .fragment = true));
    const Api__ResponseHeader *created = take(w)->header;
    front_unary(CLIENT_TXN, API_TXN(API_THEN(API_OP(API_PUT("a", "")), API_OP(API_PUT("b", "")))));
    const Api__WatchResponse *r = take(w);
    assert_int_equal(r->header->cluster_id, created->cluster_id);
    assert_int_equal(r->header->raft_term, created->raft_term);
    assert_int_equal(r->watch_id, -5);
    assert_true(r->fragment);
    assert_false(take(w)->fragment);
}

TEST(test_api_watch_refusals_have_the_texts_of_etcd)
{
    node.options.watch.watchers_max = 2;
    front_start();
    struct front_call *w = front_open(CLIENT_WATCH);
    front_send(w, API_WATCH("a", .watch_id = 7));
    assert_int_equal(take(w)->watch_id, 7);
    front_send(w, API_WATCH("a", .watch_id = 7));
    assert_string_equal(take(w)->cancel_reason,
                        "mvcc: duplicate watch ID provided on the WatchStream");
    front_send(w, API_WATCH("b", API_TO("a")));
    assert_string_equal(take(w)->cancel_reason, "mvcc: watcher range is empty");
    front_send(w, API_WATCH("a", .start_revision = -1));
    assert_string_equal(take(w)->cancel_reason,
                        "etcdserver: mvcc: required revision has been compacted");
    watch("a");
    front_send(w, API_WATCH("a"));
    const Api__WatchResponse *r = take(w);
    assert_true(r->created && r->canceled && r->watch_id == -1);
    assert_string_equal(r->cancel_reason, "etcdserver: too many requests");

    front_send(w, API_WATCH_PROGRESS);
    assert_int_equal(take(w)->watch_id, -1);
    front_send(w, API_WATCH_CANCEL(7));
    r = take(w);
    assert_true(!r->created && r->canceled && r->watch_id == 7);
}

TEST(test_api_unread_streams_cost_little_and_get_everything_later)
{
    enum { PUTS = 8 };
    front_start();
    struct front_call *deaf = NULL;
    for (uint32_t i = 0; i < 100; i++) {
        deaf = deaf_watch("a");
    }
    struct front_call *neighbour = watch("a");
    for (uint32_t i = 0; i < PUTS; i++) {
        assert_int_equal(put("a", LARGE)->status, GRPC_OK);
        assert_int_equal(take(neighbour)->n_events, 1);
    }
    assert_int_equal(deaf->count, 1);
    assert_in_range(front.connection.bytes, 0, LARGE);

    grpc_hold(front.client, deaf->id, false);
    for (int64_t next = 2; next < 2 + PUTS;) {
        const Api__WatchResponse *r = take(deaf);
        for (size_t i = 0; i < r->n_events; i++) {
            assert_int_equal(r->events[i]->kv->mod_revision, next++);
            assert_memory_equal(r->events[i]->kv->value.data, value_of(LARGE).data, LARGE);
        }
    }
}

TEST(test_api_unread_streams_that_share_nothing_end_oldest_first)
{
    struct front_call *deaf[8];
    node.options.watch.bytes_max = LARGE;
    front_start();
    struct front_call *reader = watch("a");
    put("a", LARGE);
    for (uint32_t i = 0; i < ARRAY_SIZE(deaf); i++) {
        deaf[i] = deaf_watch("b");
        front_send(deaf[i], API_WATCH("a", .start_revision = 2));
    }
    front_settle();
    for (uint32_t i = 0; i < ARRAY_SIZE(deaf); i++) {
        grpc_hold(front.client, deaf[i]->id, false);
        front_settle();
        assert_int_equal(deaf[i]->status, i < 4 ? GRPC_UNAVAILABLE : FRONT_OPEN);
    }
    assert_int_equal(reader->status, FRONT_OPEN);
}

TEST(test_api_revision_beyond_all_limits_ends_no_stream)
{
    node.options.watch.bytes_max = 1000;
    front_start();
    struct front_call *first = watch("a"), *second = watch("a");
    put("a", LARGE);
    assert_int_equal(take(first)->n_events + take(second)->n_events, 2);
}

TEST(test_api_stop_ends_streams_between_messages_and_waits_for_none)
{
    front_start();
    struct front_call *deaf = deaf_watch("a");
    struct front_call *quiet = watch("b");
    put("a", LARGE);
    struct front_call *late = front_open(CLIENT_LEASE_KEEP_ALIVE);
    api_shutdown(front.api);
    front_settle();
    assert_ended(quiet, GRPC_UNAVAILABLE, "etcdserver: server stopped");
    assert_ended(late, GRPC_UNAVAILABLE, "etcdserver: server stopped");
    assert_false(api_calls_open(front.api));

    grpc_hold(front.client, deaf->id, false);
    assert_int_equal(take(deaf)->n_events, 1);
    assert_ended(deaf, GRPC_UNAVAILABLE, "etcdserver: server stopped");
}

TEST(test_api_range_stream_keeps_its_revision_and_outlasts_a_stop)
{
    front_start();
    for (char key[] = "a"; key[0] < 'f'; key[0]++) {
        put(key, LARGE);
    }
    struct front_call *call =
        front_unary("/etcdserverpb.KV/RangeStream", API_RANGE("a", API_TO("z")));
    grpc_hold(front.client, call->id, true);
    front_settle();
    put("f", 1);
    api_shutdown(front.api);
    front_settle();
    assert_true(api_calls_open(front.api));

    grpc_hold(front.client, call->id, false);
    front_settle();
    assert_int_equal(call->status, GRPC_OK);
    assert_false(api_calls_open(front.api));
    const Api__RangeStreamResponse *page =
        front_take(call, &api__range_stream_response__descriptor);
    assert_int_equal(page->range_response->n_kvs, 2);
    assert_non_null(front_take(call, &api__range_stream_response__descriptor));
    page = front_take(call, &api__range_stream_response__descriptor);
    assert_int_equal(page->range_response->n_kvs, 1);
    assert_int_equal(page->range_response->count, 5);
}

TEST(test_api_stream_ends_at_its_timeout_and_not_before)
{
    front_start();
    front.timeout_us = 20 * SECOND;
    node.now_us += SECOND; /* the loop slept until the call came */
    struct front_call *quiet = watch("b");
    struct front_call *deaf = deaf_watch("a");
    put("a", LARGE);
    front_pass(20 * SECOND - 1);
    assert_int_equal(quiet->status, FRONT_OPEN);
    assert_in_range(api_deadline(front.api), node.now_us, node.now_us + 5 * MS);
    front_pass(5 * MS);
    assert_int_equal(quiet->status, GRPC_DEADLINE_EXCEEDED);
    assert_int_equal(deaf->status, GRPC_CANCELED);
}

TEST(test_api_request_timeout_begins_when_the_request_is_whole)
{
    front_start();
    struct front_call *late = front_open(CLIENT_PUT);
    front_settle();
    front_pass(2 * front.options.request_timeout_us);
    front.stalled = true;
    front_send(late, API_PUT("a", "1"));
    front_send(late, NULL);
    front_settle();
    front_pass(front.options.request_timeout_us / 2);
    front.stalled = false;
    front_settle();
    assert_int_equal(late->status, GRPC_OK);
}

TEST(test_api_stream_beyond_the_limit_is_refused)
{
    front.options.streams_max = 1;
    front_start();
    struct front_call *first = watch("a");
    struct front_call *second = front_open(CLIENT_WATCH);
    assert_int_equal(put("a", 1)->status, GRPC_OK);
    assert_ended(second, GRPC_RESOURCE_EXHAUSTED, "etcdserver: too many requests");
    front_send(first, API_NEW(PutRequest, put_request, .key = API_DATA("\xff")));
    front_settle();
    assert_int_equal(first->status, GRPC_INTERNAL);
    watch("a");
}

TEST(test_api_keep_alive_streams_have_a_reserve)
{
    front.options.streams_max = 1;
    front_start();
    watch("a");
    struct front_call *first = front_open(CLIENT_LEASE_KEEP_ALIVE);
    struct front_call *second = front_open(CLIENT_LEASE_KEEP_ALIVE);
    front_settle();
    assert_int_not_equal(first->status, GRPC_RESOURCE_EXHAUSTED);
    assert_ended(second, GRPC_RESOURCE_EXHAUSTED, "etcdserver: too many requests");
}

TEST(test_api_many_canceled_streams_are_no_attack)
{
    front_start();
    for (uint32_t i = 0; i < 2000; i++) {
        grpc_cancel(front.client, watch("a")->id);
    }
}

TEST(test_api_client_version_must_be_utf8)
{
    front_start();
    front.metadata =
        (struct grpc_metadata){bytes_str("client-api-version"), bytes_str("3.\xff"), false};
    struct front_call *w = front_open(CLIENT_WATCH);
    assert_int_equal(put("a", 1)->status, GRPC_INVALID_ARGUMENT);
    assert_ended(w, GRPC_INVALID_ARGUMENT, "etcdserver: invalid client api version");
    front.metadata.value = bytes_str("3.\xc3\xa4");
    watch("a");
}

TEST(test_api_hasleader_waits_for_a_hand_over_then_refuses_then_ends_streams)
{
    front_start();
    struct front_call *patient = watch("a");
    front.metadata = (struct grpc_metadata){bytes_str("hasleader"), bytes_str("true"), false};
    struct front_call *w = watch("a");
    node_lead(0);
    front_pass(400 * MS);
    watch("a");
    node_lead(NODE_SELF);
    front_pass(SECOND);
    node_lead(0);
    front_pass(SECOND);
    assert_int_equal(w->status, FRONT_OPEN);
    struct front_call *late = front_open(CLIENT_WATCH);
    assert_string_equal(put("a", 1)->text, "etcdserver: no leader");
    assert_ended(late, GRPC_UNAVAILABLE, "etcdserver: no leader");
    front_pass(SECOND / 2);
    assert_ended(w, GRPC_UNAVAILABLE, "etcdserver: no leader");
    assert_int_equal(patient->status, FRONT_OPEN);
}

static int health(struct front_call *call)
{
    front_settle();
    const Api__HealthCheckResponse *r = front_take(call, &api__health_check_response__descriptor);
    return r == NULL ? ERR_AGAIN : (int) r->status;
}

TEST(test_api_health_watch_tells_each_change)
{
    const char *path = "/grpc.health.v1.Health/Watch";
    Api__HealthCheckRequest request = API__HEALTH_CHECK_REQUEST__INIT;
    front_start();
    struct front_call *all = front_unary(path, &request);
    request.service = "other";
    struct front_call *other = front_unary(path, &request);
    assert_int_equal(health(all), API__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVING);
    assert_int_equal(health(other), API__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVICE_UNKNOWN);
    node_lead(0);
    assert_int_equal(health(all), API__HEALTH_CHECK_RESPONSE__SERVING_STATUS__NOT_SERVING);
    assert_int_equal(health(other), ERR_AGAIN);
}

TEST(test_api_lease_errors_have_the_texts_of_etcd)
{
    node.options.leases_max = 2;
    front_start();
    front_unary(CLIENT_LEASE_GRANT, API_GRANT(1, 60));
    struct front_call *taken = front_unary(CLIENT_LEASE_GRANT, API_GRANT(1, 60));
    struct front_call *ttl = front_unary(CLIENT_LEASE_GRANT, API_GRANT(2, 9000000001));
    front_unary(CLIENT_LEASE_GRANT, API_GRANT(2, 60));
    struct front_call *many = front_unary(CLIENT_LEASE_GRANT, API_GRANT(3, 60));
    struct front_call *none = front_unary(CLIENT_LEASE_REVOKE, API_REVOKE(3));
    front_settle();
    assert_ended(taken, GRPC_FAILED_PRECONDITION, "etcdserver: lease already exists");
    assert_ended(ttl, GRPC_OUT_OF_RANGE, "etcdserver: too large lease TTL");
    assert_ended(many, GRPC_RESOURCE_EXHAUSTED, "etcdserver: too many requests");
    assert_ended(none, GRPC_NOT_FOUND, "etcdserver: requested lease not found");
}

/* Of the leases 0 to count - 1, and a half-close. */
static struct front_call *keep_alive(uint32_t count)
{
    struct front_call *call = front_open(CLIENT_LEASE_KEEP_ALIVE);
    for (uint32_t i = 0; i < count; i++) {
        front_send(call, API_KEEP_ALIVE(i));
    }
    front_send(call, NULL);
    front_settle();
    return call;
}

static void await_end(const struct front_call *call)
{
    for (uint32_t i = 0; i < 200 && call->status == FRONT_OPEN; i++) {
        front_pass(110 * MS);
    }
}

TEST(test_api_keep_alive_burst_is_slowed_and_answered_in_order)
{
    enum { COUNT = 100000 };
    front.options.grpc.window = 65535;
    node.options.calls_max = 5000;
    front_start();
    front_unary(CLIENT_LEASE_GRANT, API_GRANT(70000, 600));
    front_settle();
    front.stalled = true;
    struct front_call *k = keep_alive(COUNT);
    assert_true(grpc_queued(front.client) > 0);
    watch("the connection goes on");
    front.stalled = false;
    await_end(k);
    assert_ended(k, GRPC_OK, "");
    assert_int_equal(k->count, COUNT);
    for (uint32_t i = 0; i < COUNT; i++) {
        const Api__LeaseKeepAliveResponse *r =
            front_take(k, &api__lease_keep_alive_response__descriptor);
        assert_int_equal(r->id, i);
        assert_int_equal(r->ttl, i == 70000 ? 600 : 0);
    }
}

TEST(test_api_keep_alives_leave_room_for_writes_and_other_streams)
{
    node.options.calls_max = 20;
    front.options.renewals_max = 10;
    front_start();
    front.stalled = true;
    struct front_call *many = keep_alive(500);
    struct front_call *one = keep_alive(1);
    assert_int_equal(put("a", 1)->status, FRONT_OPEN);
    while (one->status == FRONT_OPEN && node.engine.chosen < node.engine.proposed_count) {
        node_choose_next();
        front_pass(110 * MS);
    }
    assert_int_equal(one->count, 1);
    assert_in_range(many->count, 1, 100);
}

TEST(test_api_keep_alive_that_overtakes_is_answered_in_its_turn)
{
    front_start();
    front_unary(CLIENT_LEASE_GRANT, API_GRANT(1, 100));
    front_unary(CLIENT_LEASE_GRANT, API_GRANT(2, 200));
    front_settle();
    front.stalled = true;
    struct front_call *k = front_open(CLIENT_LEASE_KEEP_ALIVE);
    for (int64_t lease = 1; lease <= 2; lease++) {
        front_send(k, API_KEEP_ALIVE(lease));
        front_pass(110 * MS); /* so that the two renewals overlap */
    }
    node_choose(node.engine.proposed[node.engine.chosen + 1]);
    front_settle();
    assert_int_equal(node_status().calls, 1);
    assert_int_equal(k->count, 0);
    node_choose_next();
    front_settle();
    for (int64_t lease = 1; lease <= 2; lease++) {
        const Api__LeaseKeepAliveResponse *r =
            front_take(k, &api__lease_keep_alive_response__descriptor);
        assert_int_equal(r->id, lease);
        assert_int_equal(r->ttl, 100 * lease);
    }
}

TEST(test_api_keep_alive_without_a_quorum_ends_the_stream)
{
    front_start();
    front.stalled = true;
    struct front_call *k = keep_alive(3);
    await_end(k);
    assert_int_equal(k->count, 0);
    assert_ended(k, GRPC_UNAVAILABLE, "etcdserver: request timed out");
}
