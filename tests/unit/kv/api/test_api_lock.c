/*
 * test_api_lock.c - races of the Lock and Election services (K6). tests/clients has their answers.
 */
#include "tools/client/client.h"
#include "kv/watch/watch.h"
#include "lab/support/api_make.h"
#include "proto/election.pb-c.h"
#include "proto/lock.pb-c.h"
#include "tests/support/test.h"
#include "tests/support/test_api.h"

static struct front_call *ask(const char *path, const void *request)
{
    struct front_call *call = front_unary(path, request);
    front_settle();
    return call;
}

static struct front_call *lock(int64_t lease)
{
    return ask(CLIENT_LOCK,
               API_NEW(LockRequest, lock_request, .name = API_DATA("l"), .lease = lease));
}

static void cancel(const struct front_call *call)
{
    grpc_cancel(front.client, call->id);
    front_settle();
}

static void resume(void)
{
    front.stalled = false;
    front_settle();
}

static const Api__RangeResponse *queue(void)
{
    return front_take(ask(CLIENT_RANGE, API_RANGE("l/", API_TO("l0"))),
                      &api__range_response__descriptor);
}

/* Leases -1 to 3; lease 1 holds the lock. */
static int setup(void **state)
{
    (void) state;
    front_make(1);
    front_start();
    for (int64_t lease = -1; lease <= 3; lease++) {
        ask(CLIENT_LEASE_GRANT, API_GRANT(lease, 600));
    }
    return lock(1)->status;
}

TEST_FIXTURE(setup, front_teardown)

TEST(test_api_lock_goes_to_the_oldest_key_that_is_left)
{
    struct front_call *expired = lock(3), *gone = lock(2), *next = lock(-1), *last = lock(0);
    cancel(gone);
    assert_int_equal(watch_hub_figures(replica_watch_hub(node.replica)).watchers, 3);
    ask(CLIENT_LEASE_REVOKE, API_REVOKE(3));
    assert_int_equal(next->status, FRONT_OPEN);
    ask(CLIENT_DELETE, API_DELETE("l/1"));
    assert_string_equal(expired->text, "mutex: session is expired");
    assert_int_equal(next->status, GRPC_OK);
    assert_int_equal(last->status, FRONT_OPEN);
    ask(CLIENT_DELETE, API_DELETE("l/-1"));
    assert_int_equal(last->status, GRPC_OK);
}

TEST(test_api_lock_waiter_without_a_key_does_not_take_the_holders_for_its_own)
{
    struct front_call *ahead = lock(2), *expired = lock(3);
    ask(CLIENT_LEASE_REVOKE, API_REVOKE(3));
    cancel(ahead);
    assert_string_equal(expired->text, "mutex: session is expired");
}

TEST(test_api_lock_waits_for_a_quorum_beyond_the_request_timeout)
{
    struct front_call *next = lock(2);
    front.reads_stalled = true;
    ask(CLIENT_DELETE, API_DELETE("l/1"));
    front_pass(2 * front.options.request_timeout_us);
    assert_int_equal(next->status, FRONT_OPEN);
    front.reads_stalled = false;
    front_settle();
    assert_int_equal(next->status, GRPC_OK);
}

TEST(test_api_lock_cancelled_during_its_put_leaves_no_key)
{
    const int64_t before = queue()->header->revision;
    front.stalled = true;
    cancel(lock(2));
    resume();
    assert_int_equal(queue()->header->revision, before + 2);
    assert_int_equal(queue()->count, 1);
    front.stalled = true;
    lock(2); /* nor memory, if the node ends */
}

/* The cleanup has no deadline, so it would keep a write in its batch alive forever. */
TEST(test_api_lock_clean_up_shares_no_batch_with_a_write)
{
    const struct front_call *waiter = lock(2);
    const uint32_t before = node.engine.proposed_count;
    node.engine.full = true;
    cancel(waiter);
    ask(CLIENT_PUT, API_PUT("a", "v"));
    node.engine.full = false;
    front_pass(1);
    assert_int_equal(queue()->count, 1);
    assert_int_equal(node.engine.proposed_count, before + 2);
}

TEST(test_api_lock_late_clean_up_spares_the_retry)
{
    struct front_call *first = lock(2), *retry = lock(2);
    cancel(first);
    ask(CLIENT_DELETE, API_DELETE("l/1"));
    assert_int_equal(retry->status, GRPC_OK);
}

TEST(test_api_lock_late_put_and_clean_up_spare_a_holder_only)
{
    lock(2);
    front.stalled = true;
    cancel(lock(1));
    cancel(lock(2));
    resume();
    assert_int_equal(queue()->count, 1);
    assert_int_equal(queue()->kvs[0]->lease, 1);
    assert_int_equal(queue()->kvs[0]->version, 2);
}

TEST(test_api_lock_waiter_holds_up_no_read_of_its_connection)
{
    front.connection.reads_max = 1; /* as on a new one */
    front.reads_stalled = true;
    lock(2);
    struct front_call *read = ask(CLIENT_RANGE, API_RANGE("a"));
    front.reads_stalled = false;
    front_settle();
    assert_int_equal(read->status, GRPC_OK);
}

TEST(test_api_lock_waiters_leave_room_for_the_unlock)
{
    front_end();
    front_make(1);
    front.options.grpc.streams_max = 2;
    front_start();
    ask(CLIENT_PUT, API_PUT("l/1", ""));
    struct front_call *next = lock(0);
    for (uint32_t i = 0; i < 20; i++) {
        assert_int_equal(lock(0)->status, FRONT_OPEN);
    }
    ask("/v3lockpb.Lock/Unlock", API_NEW(UnlockRequest, unlock_request, .key = API_DATA("l/1")));
    assert_int_equal(next->status, GRPC_OK);
}

/* The look is answered, and its watcher finds the holder's delete compacted. */
TEST(test_api_lock_waiter_looks_again_after_a_compaction)
{
    front.reads_stalled = true;
    struct front_call *next = lock(2);
    front.stalled = true;
    front_unary(CLIENT_DELETE, API_DELETE("l/1"));
    front_unary(CLIENT_PUT, API_PUT("a", ""));
    ask(CLIENT_COMPACT, API_COMPACT(node_status().revision + 2));
    node_read_done((struct read_state){.ctx = node.engine.reads[--node.engine.reads_count]});
    node_choose_next();
    front.reads_stalled = false;
    front_settle();
    assert_int_equal(next->status, GRPC_OK);
    assert_int_equal(watch_hub_figures(replica_watch_hub(node.replica)).events, 0);
}

TEST(test_api_lock_looks_at_a_long_queue_take_several_turns)
{
    enum { WAITERS = 500 };
    front.connection.reads_max = WAITERS;
    front.reads_stalled = true;
    for (uint32_t i = 0; i < WAITERS; i++) {
        front_unary(CLIENT_LOCK, API_NEW(LockRequest, lock_request, .name = API_DATA("l")));
    }
    front_settle();
    node_read_done((struct read_state){.ctx = node.engine.reads[--node.engine.reads_count]});
    assert_in_range(watch_hub_figures(replica_watch_hub(node.replica)).watchers, 1, WAITERS / 2);
    front_settle();
    assert_int_equal(watch_hub_figures(replica_watch_hub(node.replica)).watchers, WAITERS);
}

TEST(test_api_observer_that_lags_gets_each_leader)
{
    static const uint8_t large[200000];
    struct front_call *seen =
        ask(CLIENT_OBSERVE, API_NEW(LeaderRequest, leader_request, .name = API_DATA("l")));
    grpc_hold(front.client, seen->id, true);
    ask(CLIENT_PUT, API_PUT("l/1", bytes_of(large, sizeof large), .lease = 1));
    for (int64_t lease = 2; lease <= 3; lease++) {
        lock(lease);
        ask(CLIENT_LEASE_REVOKE, API_REVOKE(lease - 1));
    }
    assert_int_equal(seen->count, 1);
    grpc_hold(front.client, seen->id, false);
    front_settle();
    assert_int_equal(seen->count, 4);
}
