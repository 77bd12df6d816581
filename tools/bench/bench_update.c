/*
 * bench_update.c - see bench_update.h.
 */
#include "tools/bench/bench_update.h"

#include "tools/client/client.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { CALLS_PER_PAGE = 1000, PAGE_KEYS = 500 };

static struct blob *swap_new(Api__RangeRequest *get, int64_t revision, struct bytes value)
{
    Api__Compare same = API__COMPARE__INIT;
    same.key = get->key;
    same.target = API__COMPARE__COMPARE_TARGET__MOD;
    same.target_union_case = API__COMPARE__TARGET_UNION_MOD_REVISION;
    same.mod_revision = revision;
    Api__PutRequest put = API__PUT_REQUEST__INIT;
    put.key = get->key;
    put.value = PB_DATA(value);
    Api__RequestOp success = API__REQUEST_OP__INIT;
    success.request_case = API__REQUEST_OP__REQUEST_REQUEST_PUT;
    success.request_put = &put;
    Api__RequestOp failure = API__REQUEST_OP__INIT;
    failure.request_case = API__REQUEST_OP__REQUEST_REQUEST_RANGE;
    failure.request_range = get;
    Api__TxnRequest txn = API__TXN_REQUEST__INIT;
    txn.n_compare = txn.n_success = txn.n_failure = 1;
    txn.compare = (Api__Compare *[]) {&same};
    txn.success = (Api__RequestOp *[]) {&success};
    txn.failure = (Api__RequestOp *[]) {&failure};
    return pb_blob(&txn.base);
}

void bench_update_next(struct bench_update *u, const struct bench_turn *turn,
                       struct client_request *request)
{
    const bool lists = turn->call % CALLS_PER_PAGE == CALLS_PER_PAGE - 1;
    const bool swaps = !lists && u->stage == UPDATE_READ;
    uint8_t key[BENCH_KEY_SIZE_MAX];
    u->key = swaps ? u->key : turn->key;
    u->stage = lists || swaps ? UPDATE_IDLE : UPDATE_GETTING;
    bench_key(turn->options, u->key, key);
    Api__RangeRequest get = API__RANGE_REQUEST__INIT;
    get.key = PB_DATA(bytes_of(key, turn->options->key_size));
    if (lists) {
        get.range_end = PB_DATA(bytes_str("l")); /* behind all keys of bench_key */
        get.limit = PAGE_KEYS;
    }
    request->path = swaps ? CLIENT_TXN : CLIENT_RANGE;
    request->message = swaps ? swap_new(&get, u->revision, turn->value) : pb_blob(&get.base);
}

void bench_update_answered(struct bench_update *u, const struct client_result *result,
                           struct arena *arena)
{
    ProtobufCMessage *message = NULL;
    arena_reset(arena);
    const bool read = u->stage == UPDATE_GETTING && result->outcome == CLIENT_OK &&
                      pb_unpack(&api__range_response__descriptor, blob_bytes(result->message),
                                arena, &message) == OK;
    const Api__RangeResponse *response = (const Api__RangeResponse *) message;
    u->stage = read ? UPDATE_READ : UPDATE_IDLE;
    u->revision = read && response->n_kvs > 0 ? response->kvs[0]->mod_revision : 0;
}
