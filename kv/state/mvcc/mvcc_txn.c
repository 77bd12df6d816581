/*
 * mvcc_txn.c - transactions: first which way, then whether it may, then doing it.
 *
 * All compares, those of nested transactions too, see the state before the transaction. The way is
 * a list with one byte for each transaction entered, in order; checks and execution follow it.
 * Nothing is changed before everything is known to succeed.
 *
 * The recursion is as deep as transactions nest, which mvcc_check_txn bounds.
 */

#include <protobuf-c/protobuf-c.h>

#include "base/assert.h"
#include "kv/state/mvcc/mvcc.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum outcome { OUTCOME_FALSE, OUTCOME_TRUE, OUTCOME_UNKNOWN };

static bool order_matches(const Api__Compare *c, int order)
{
    switch (c->result) {
    case API__COMPARE__COMPARE_RESULT__EQUAL:
        return order == 0;
    case API__COMPARE__COMPARE_RESULT__GREATER:
        return order > 0;
    case API__COMPARE__COMPARE_RESULT__LESS:
        return order < 0;
    case API__COMPARE__COMPARE_RESULT__NOT_EQUAL:
        return order != 0;
    default:
        return true; /* as etcd does with an operator it does not know */
    }
}

/* Whether the number that the compare looks at matches. A member of its union that is not the
 * target's counts as 0, and a target that nobody knows compares as equal, as in etcd. */
static bool number_matches(const Api__Compare *c, const struct index_item *item)
{
    int64_t number = 0;
    int64_t wanted = 0;
    switch (c->target) {
    case API__COMPARE__COMPARE_TARGET__VERSION:
        number = item->version;
        wanted = c->target_union_case == API__COMPARE__TARGET_UNION_VERSION ? c->version : 0;
        break;
    case API__COMPARE__COMPARE_TARGET__CREATE:
        number = item->create;
        wanted = c->target_union_case == API__COMPARE__TARGET_UNION_CREATE_REVISION
                     ? c->create_revision
                     : 0;
        break;
    case API__COMPARE__COMPARE_TARGET__MOD:
        number = item->mod.main;
        wanted =
            c->target_union_case == API__COMPARE__TARGET_UNION_MOD_REVISION ? c->mod_revision : 0;
        break;
    case API__COMPARE__COMPARE_TARGET__LEASE:
        number = item->lease;
        wanted = c->target_union_case == API__COMPARE__TARGET_UNION_LEASE ? c->lease : 0;
        break;
    default:
        break;
    }
    return order_matches(c, number < wanted ? -1 : number > wanted);
}

/* Errors: ERR_CORRUPT. */
static int value_outcome(struct mvcc *m, const Api__Compare *c, const struct index_item *item,
                         enum outcome *ret_outcome)
{
    struct row_record record;
    int err = mvcc_record(m, item->mod, &record);
    if (err == ERR_AGAIN) {
        *ret_outcome = OUTCOME_UNKNOWN;
        return OK;
    }
    if (err == OK) {
        bool given = c->target_union_case == API__COMPARE__TARGET_UNION_VALUE;
        struct bytes value = given ? PB_BYTES(c->value) : bytes_of(NULL, 0);
        bool matches = order_matches(c, bytes_compare(record.value, value));
        *ret_outcome = matches ? OUTCOME_TRUE : OUTCOME_FALSE;
    }
    return err;
}

/* One compare over its key or every key of its range. Errors: ERR_CORRUPT. */
static int compare_outcome(struct mvcc *m, const Api__Compare *c, enum outcome *ret_outcome)
{
    struct index_range range = {PB_BYTES(c->key), PB_BYTES(c->range_end)};
    struct index_cursor cursor;
    struct index_item item;
    enum outcome all = OUTCOME_TRUE;
    bool any = false;
    index_seek(m->index, &range, INDEX_LATEST, &cursor);
    while (all != OUTCOME_FALSE && index_next(&cursor, &item)) {
        enum outcome one = OUTCOME_TRUE;
        any = true;
        if (c->target == API__COMPARE__COMPARE_TARGET__VALUE) {
            int err = value_outcome(m, c, &item, &one);
            if (err != OK) {
                return err;
            }
        } else if (!number_matches(c, &item)) {
            one = OUTCOME_FALSE;
        }
        all = one == OUTCOME_TRUE ? all : one;
    }
    if (!any) {
        /* No key: no value matches anything, and every number is 0. */
        static const struct index_item none = {.latest = true};
        bool matches = c->target != API__COMPARE__COMPARE_TARGET__VALUE && number_matches(c, &none);
        all = matches ? OUTCOME_TRUE : OUTCOME_FALSE;
    }
    *ret_outcome = all;
    return OK;
}

/* Errors: ERR_CORRUPT. */
static int compares_outcome(struct mvcc *m, const Api__TxnRequest *txn, enum outcome *ret_outcome)
{
    uint32_t wanted = m->wanted_count;
    enum outcome all = OUTCOME_TRUE;
    for (size_t i = 0; i < txn->n_compare && all != OUTCOME_FALSE; i++) {
        enum outcome one = OUTCOME_TRUE;
        int err = compare_outcome(m, txn->compare[i], &one);
        if (err != OK) {
            return err;
        }
        all = one == OUTCOME_TRUE ? all : one;
    }
    if (all == OUTCOME_FALSE) {
        m->wanted_count = wanted; /* whatever those values are */
    }
    *ret_outcome = all;
    return OK;
}

/* The ops of the way that a transaction goes. */
struct way {
    bool success;
    Api__RequestOp *const *ops;
    size_t count;
};

static struct way way_of(const Api__TxnRequest *txn, bool success)
{
    return success ? (struct way){true, txn->success, txn->n_success}
                   : (struct way){false, txn->failure, txn->n_failure};
}

/* Appends the way to m->path. A Txn whose outcome waits for values ends the way; the caller sees
 * that rows are wanted. Errors: ERR_CORRUPT. */
static int plan_path(struct mvcc *m, const Api__TxnRequest *txn)
{
    enum outcome outcome;
    int err = compares_outcome(m, txn, &outcome);
    if (err != OK || outcome == OUTCOME_UNKNOWN) {
        return err;
    }
    uint8_t step = outcome == OUTCOME_TRUE;
    err = buf_append(&m->path, &step, 1);
    ASSERT(err == OK); /* a request is far smaller */
    struct way way = way_of(txn, step != 0);
    for (size_t i = 0; i < way.count && err == OK; i++) {
        if (way.ops[i]->request_case == API__REQUEST_OP__REQUEST_REQUEST_TXN) {
            err = plan_path(m, way.ops[i]->request_txn);
        }
    }
    return err;
}

/* The way taken by the next transaction on the path. */
static struct way path_next(const struct mvcc *m, const Api__TxnRequest *txn, size_t *at)
{
    ASSERT(*at < m->path.size);
    return way_of(txn, m->path.data[(*at)++] != 0);
}

/* Plans the ops that will run. Errors: that of the first which may not, as in etcd. */
static int plan_ops(struct state *s, const Api__TxnRequest *txn, size_t *at)
{
    struct way way = path_next(s->mvcc, txn, at);
    int err = OK;
    for (size_t i = 0; i < way.count && err == OK; i++) {
        const Api__RequestOp *op = way.ops[i];
        if (op->request_case == API__REQUEST_OP__REQUEST_REQUEST_TXN) {
            err = plan_ops(s, op->request_txn, at);
        } else if (op->request_case == API__REQUEST_OP__REQUEST_REQUEST_PUT) {
            err = mvcc_plan_put(s, &op->request_put->base, true);
        } else if (op->request_case == API__REQUEST_OP__REQUEST_REQUEST_RANGE) {
            err = mvcc_plan_range(s, &op->request_range->base, true);
        }
    }
    return err;
}

int mvcc_plan_txn(struct state *s, const struct ProtobufCMessage *message, bool in_txn)
{
    const Api__TxnRequest *txn = (const Api__TxnRequest *) message;
    struct mvcc *m = s->mvcc;
    (void) in_txn; /* those inside are planned with the outermost one */
    buf_clear(&m->path);
    int err = plan_path(m, txn);
    if (err != OK || m->wanted_count > 0) {
        return err;
    }
    size_t at = 0;
    return plan_ops(s, txn, &at);
}

static struct ProtobufCMessage *run_txn(struct run *run, const Api__TxnRequest *txn, size_t *at);

/* Runs an op and puts its answer into `response`, unless that is NULL. */
static void run_op(struct run *run, const Api__RequestOp *op, Api__ResponseOp *response, size_t *at)
{
    Api__ResponseOp answer = API__RESPONSE_OP__INIT;
    switch (op->request_case) {
    case API__REQUEST_OP__REQUEST_REQUEST_RANGE:
        answer.response_case = API__RESPONSE_OP__RESPONSE_RESPONSE_RANGE;
        answer.response_range = (Api__RangeResponse *) mvcc_range(run, &op->request_range->base);
        break;
    case API__REQUEST_OP__REQUEST_REQUEST_PUT:
        answer.response_case = API__RESPONSE_OP__RESPONSE_RESPONSE_PUT;
        answer.response_put = (Api__PutResponse *) mvcc_put(run, &op->request_put->base);
        break;
    case API__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
        answer.response_case = API__RESPONSE_OP__RESPONSE_RESPONSE_DELETE_RANGE;
        answer.response_delete_range =
            (Api__DeleteRangeResponse *) mvcc_delete(run, &op->request_delete_range->base);
        break;
    case API__REQUEST_OP__REQUEST_REQUEST_TXN:
        answer.response_case = API__RESPONSE_OP__RESPONSE_RESPONSE_TXN;
        answer.response_txn = (Api__TxnResponse *) run_txn(run, op->request_txn, at);
        break;
    default:
        UNREACHABLE(); /* mvcc_check_txn lets in none with nothing set */
    }
    if (response != NULL) {
        *response = answer;
    }
}

static struct ProtobufCMessage *run_txn(struct run *run, const Api__TxnRequest *txn, size_t *at)
{
    struct way way = path_next(run->state->mvcc, txn, at);
    Api__TxnResponse *response = run_response(run, &api__txn_response__descriptor);
    Api__ResponseOp *ops = NULL;
    if (response != NULL) {
        ops = arena_alloc(&run->res->arena, way.count * sizeof ops[0]);
        response->succeeded = way.success;
        response->responses =
            arena_alloc(&run->res->arena, way.count * sizeof response->responses[0]);
        response->n_responses = way.count;
        response->header->revision = 0; /* a nested answer's header stays empty, as in etcd */
    }
    for (size_t i = 0; i < way.count; i++) {
        if (ops != NULL) {
            response->responses[i] = &ops[i];
        }
        run_op(run, way.ops[i], ops == NULL ? NULL : &ops[i], at);
    }
    return response == NULL ? NULL : &response->base;
}

struct ProtobufCMessage *mvcc_txn(struct run *run, const struct ProtobufCMessage *message)
{
    const struct mvcc *m = run->state->mvcc;
    size_t at = 0;
    struct ProtobufCMessage *response = run_txn(run, (const Api__TxnRequest *) message, &at);
    ASSERT(at == m->path.size);
    if (response != NULL) {
        ((Api__TxnResponse *) response)->header->revision = m->revision; /* what is now */
    }
    return response;
}
