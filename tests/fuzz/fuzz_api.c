/*
 * fuzz_api.c - a client that opens streams, sends anything on them, stops reading and breaks them
 * off at any moment, while the node writes, loses its leader and stops. The input is a program.
 *
 * Every answer must decode, the loop must come to rest, and nothing may be left behind.
 *
 * run-tests: 4000 inputs
 */
#include "tests/fuzz/fuzz.h"

#include "tools/client/client.h"
#include "lab/support/api_make.h"
#include "proto/election.pb-c.h"
#include "proto/lock.pb-c.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test_api.h"

enum { STEPS_MAX = 64 };
enum { WATCH, KEEP_ALIVE = 2, LOCK = 4, CAMPAIGN, OBSERVE, RANGE_STREAM, SLOTS };

static const struct {
    const char *path;
    const ProtobufCMessageDescriptor *answer;
} slots[SLOTS] = {
    {CLIENT_WATCH, &api__watch_response__descriptor},
    {CLIENT_WATCH, &api__watch_response__descriptor},
    {CLIENT_LEASE_KEEP_ALIVE, &api__lease_keep_alive_response__descriptor},
    {CLIENT_LEASE_KEEP_ALIVE, &api__lease_keep_alive_response__descriptor},
    {CLIENT_LOCK, &api__lock_response__descriptor},
    {CLIENT_CAMPAIGN, &api__campaign_response__descriptor},
    {CLIENT_OBSERVE, &api__leader_response__descriptor},
    {"/etcdserverpb.KV/RangeStream", &api__range_stream_response__descriptor},
};

/* Those that the leases 1 to 3 have in the queue of the lock. */
static const char *const keys[] = {"a/1", "a/2", "a/3"};

static void send_unary(uint8_t n)
{
    Api__LeaderKey *leader =
        API_NEW(LeaderKey, leader_key, .key = API_DATA(keys[n % 3]), .rev = n / 32);
    if (n % 4 == 0) {
        front_unary("/v3lockpb.Lock/Unlock",
                    API_NEW(UnlockRequest, unlock_request, .key = leader->key));
    } else if (n % 4 == 1) {
        front_unary("/v3electionpb.Election/Leader",
                    API_NEW(LeaderRequest, leader_request, .name = API_DATA("a")));
    } else {
        front_unary(n & 1 ? "/v3electionpb.Election/Proclaim" : "/v3electionpb.Election/Resign",
                    API_NEW(ResignRequest, resign_request, .leader = n < 250 ? leader : NULL));
    }
}

static void send_request(struct front_call *call, uint8_t slot, uint8_t n)
{
    if (slot == RANGE_STREAM) {
        front_send(call, API_RANGE("a", API_TO("b"), .limit = n % 3, .revision = n % 5,
                                   .count_only = n > 240));
    } else if (slot >= LOCK) { /* their requests begin alike */
        front_send(call, API_NEW(LockRequest, lock_request, .name = API_DATA("a"), .lease = n % 4));
    } else if (slot >= KEEP_ALIVE) {
        front_send(call, API_KEEP_ALIVE(n % 4));
    } else if (n < 200) {
        front_send(call, API_WATCH("a", API_TO("b"), .start_revision = n % 7 - 1, .watch_id = n % 3,
                                   .prev_kv = n & 1, .fragment = n & 2));
    } else {
        front_send(call, n < 240 ? API_WATCH_CANCEL(n % 3) : API_WATCH_PROGRESS);
    }
    if (slot >= LOCK) {
        front_send(call, NULL);
    }
}

static void step(struct fuzz_input *in, struct front_call **calls)
{
    static const uint8_t zeros[70000];
    uint8_t op = fuzz_next(in);
    uint8_t n = fuzz_next(in);
    uint8_t slot = op % SLOTS;
    if (calls[slot] == NULL || calls[slot]->status != FRONT_OPEN) {
        front.timeout_us = n & 1 ? UINT64_MAX : n * UINT64_C(10000);
        front.metadata =
            (struct grpc_metadata){bytes_str("hasleader"), bytes_of("true", n & 4), false};
        calls[slot] = front_open(slots[slot].path);
    }
    struct front_call *call = calls[slot];
    switch (op / SLOTS % 16) {
    case 0:
        grpc_cancel(front.client, call->id);
        calls[slot] = NULL;
        break;
    case 1: /* any bytes, and perhaps a half-close */
    {
        struct blob *any = blob_copy(bytes_of(in->at, u64_min(in->left, n / 8)));
        ERR_IGNORE(grpc_call_send(front.client, call->id, any, n & 1)); /* it may be closed */
        blob_unref(any);
        break;
    }
    case 2:
        grpc_hold(front.client, call->id, n & 3);
        break;
    case 3:
    case 4:
        front_unary(CLIENT_PUT, API_PUT(keys[n % 3], bytes_of(zeros, n > 220 ? sizeof zeros : n),
                                        .lease = n == 1));
        break;
    case 5:
        front_unary(CLIENT_COMPACT, API_COMPACT(n % 8));
        front_unary(CLIENT_LEASE_GRANT, API_GRANT(n % 4, 2));
        break;
    case 6:
        node.now_us += n * UINT64_C(10000);
        break;
    case 7:
        node_lead(n & 3 ? NODE_SELF : 0);
        front.stalled = n < 64;
        front.reads_stalled = n % 5 == 0;
        if (n > 240) {
            api_shutdown(front.api);
        }
        break;
    case 8:
        send_unary(n);
        break;
    default:
        send_request(call, slot, n);
    }
    if (op < 128 || n % 3 == 0) {
        front_turn();
    }
    while (front_take(call, slots[slot].answer) != NULL) {
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct fuzz_input in = {data, size};
    struct front_call *calls[SLOTS] = {0};
    front_make(1);
    front.options.renewals_max = 3;
    node.options.watch.stream_bytes_max = 4096;
    node.options.watch.bytes_max = 16384;
    front_start();
    front_unary(CLIENT_LEASE_GRANT, API_GRANT(2, 5));
    for (uint32_t i = 0; i < STEPS_MAX && in.left > 0 && node.engine.proposed_count < NODE_MAX / 2;
         i++) {
        step(&in, calls);
    }
    if (size % 2 == 0) {
        front_settle();
        ASSERT(front.connection.reads > 0 || grpc_queued(front.connection.grpc) > 0 ||
               list_empty(&front.connection.reads_waiting));
    }
    front_end();
    return 0;
}
