/*
 * mvcc_txn.c - transactions: first which way, then whether it may, then doing it.
 *
 * All compares, those of nested transactions too, see the state before the transaction. The way is
 * a list with one byte for each transaction entered, in order; checks and execution follow it.
 * Nothing is changed before everything is known to succeed.
 *
 * Compares of ranges and deletes of ranges may take several steps (task.h). struct guards and
 * struct txn_frame say how far they have come.
 *
 * The recursion is as deep as transactions nest, which mvcc_check_txn bounds.
 */

#include <protobuf-c/protobuf-c.h>

#include "base/assert.h"
#include "kv/state/mvcc/mvcc.h"
#include "kv/state/put.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum outcome { OUTCOME_FALSE, OUTCOME_TRUE, OUTCOME_UNKNOWN };

enum {
    COMPARE_BATCH = 32,      /* keys that are looked up together */
    VALUE_UNIT_BYTES = 1024, /* to compare or to want this much of a value is one unit of work */
};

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

/* The compare for one key. Errors: ERR_CORRUPT. */
static int key_outcome(struct state *s, const Api__Compare *c, const struct index_item *item,
                       enum outcome *ret_outcome)
{
    struct row_record record;
    if (c->target != API__COMPARE__COMPARE_TARGET__VALUE) {
        *ret_outcome = number_matches(c, item) ? OUTCOME_TRUE : OUTCOME_FALSE;
        return OK;
    }
    if (s->mvcc->wanted_count > 0 && task_budget(&s->task) == 0) {
        s->task.worth_keeping = true; /* all wanted values are in memory at once, so want no more */
        *ret_outcome = OUTCOME_UNKNOWN;
        return OK;
    }
    int err = mvcc_record(s->mvcc, item->mod, &record);
    if (err == ERR_AGAIN) {
        s->task.work += item->weight / VALUE_UNIT_BYTES;
        *ret_outcome = OUTCOME_UNKNOWN;
        return OK;
    }
    if (err == OK) {
        bool given = c->target_union_case == API__COMPARE__TARGET_UNION_VALUE;
        struct bytes value = given ? PB_BYTES(c->value) : bytes_of(NULL, 0);
        bool matches = order_matches(c, bytes_compare(record.value, value));
        s->task.work += u64_min(record.value.size, value.size) / VALUE_UNIT_BYTES;
        *ret_outcome = matches ? OUTCOME_TRUE : OUTCOME_FALSE;
    }
    return err;
}

/* The compare where there is no key: no value matches anything, and every number is 0. */
static enum outcome no_key_outcome(const Api__Compare *c)
{
    static const struct index_item none = {.known = true};
    bool matches = c->target != API__COMPARE__COMPARE_TARGET__VALUE && number_matches(c, &none);
    return matches ? OUTCOME_TRUE : OUTCOME_FALSE;
}

/* The compare holds for all keys of its range before this one. */
static void guards_move(struct guards *g, struct bytes key)
{
    buf_clear(&g->cursor);
    put(&g->cursor, key.data, key.size);
}

/* Adds some keys of a range to the outcome of the keys before them. Errors: ERR_CORRUPT. */
static int keys_outcome(struct state *s, const Api__Compare *c, const struct index_item *items,
                        const struct index_item *end, enum outcome *all)
{
    struct mvcc *m = s->mvcc;
    for (const struct index_item *item = items; item < end && *all != OUTCOME_FALSE; item++) {
        enum outcome one = OUTCOME_TRUE;
        m->guards.any_key = true;
        int err = key_outcome(s, c, item, &one);
        if (err == OK && one == OUTCOME_UNKNOWN && *all == OUTCOME_TRUE) {
            /* The next step begins at this key, so the values that came before it can go. */
            guards_move(&m->guards, item->key);
            mvcc_provided_clear(m);
            err = key_outcome(s, c, item, &one);
        }
        if (err != OK) {
            return err;
        }
        *all = one == OUTCOME_TRUE ? *all : one;
    }
    return OK;
}

/* The first compare that is not settled, over its range. Errors: ERR_BUSY, ERR_CORRUPT. */
static int range_outcome(struct state *s, const Api__Compare *c, enum outcome *ret_outcome)
{
    struct mvcc *m = s->mvcc;
    struct guards *g = &m->guards;
    struct index_item found[COMPARE_BATCH];
    struct index_scan scan = {
        .range = {g->cursor.size > 0 ? buf_bytes(&g->cursor) : PB_BYTES(c->key),
                  PB_BYTES(c->range_end)},
        .before = {INT64_MAX, 0},
    };
    enum outcome all = OUTCOME_TRUE;
    bool ended = false;
    if (task_budget(&s->task) == 0) {
        return ERR_BUSY;
    }
    s->task.worth_keeping = true;
    do {
        const uint64_t budget = task_budget(&s->task);
        scan.take = COMPARE_BATCH;
        scan.items = found;
        scan.budget = budget;
        ended = index_scan(m->index, &scan);
        s->task.work += 1 + budget - scan.budget;
        int err = keys_outcome(s, c, found, scan.items, &all);
        if (err != OK) {
            return err;
        }
    } while (!ended && all != OUTCOME_FALSE && task_budget(&s->task) > 0);
    if (!ended && all == OUTCOME_TRUE) {
        guards_move(g, scan.range.key);
        return ERR_BUSY;
    }
    *ret_outcome = g->any_key ? all : no_key_outcome(c);
    return OK;
}

/* One compare over its key or every key of its range. `first`: all before it are settled.
 * Errors: ERR_BUSY, ERR_CORRUPT. */
static int compare_outcome(struct state *s, const Api__Compare *c, bool first,
                           enum outcome *ret_outcome)
{
    struct index_item item;
    if (c->range_end.len > 0) {
        *ret_outcome = OUTCOME_UNKNOWN; /* only one range is walked at a time */
        return first ? range_outcome(s, c, ret_outcome) : OK;
    }
    if (index_get(s->mvcc->index, PB_BYTES(c->key), INDEX_LATEST, &item)) {
        int err = key_outcome(s, c, &item, ret_outcome);
        if (err == OK && *ret_outcome == OUTCOME_UNKNOWN && first && s->task.worth_keeping) {
            mvcc_provided_clear(s->mvcc); /* the next step begins at this compare */
            err = key_outcome(s, c, &item, ret_outcome);
        }
        return err;
    }
    *ret_outcome = no_key_outcome(c);
    return OK;
}

/* Makes the compare with this number the first that is not settled. */
static void guards_begin(struct guards *g, size_t compare)
{
    g->compare = compare;
    g->any_key = false;
    buf_clear(&g->cursor);
}

/* The outcome of the next transaction on the path. Errors: ERR_BUSY, ERR_CORRUPT. */
static int compares_outcome(struct state *s, const Api__TxnRequest *txn, enum outcome *ret_outcome)
{
    struct mvcc *m = s->mvcc;
    struct guards *g = &m->guards;
    const uint32_t wanted = m->wanted_count;
    const bool first = wanted == 0; /* the transactions before this one are settled */
    enum outcome all = OUTCOME_TRUE;
    for (size_t i = first ? g->compare : 0; i < txn->n_compare && all != OUTCOME_FALSE; i++) {
        enum outcome one = OUTCOME_TRUE;
        int err = compare_outcome(s, txn->compare[i], first && all == OUTCOME_TRUE, &one);
        if (err != OK) {
            return err;
        }
        all = one == OUTCOME_TRUE ? all : one;
        if (first && all == OUTCOME_TRUE) {
            guards_begin(g, i + 1);
        }
    }
    if (all == OUTCOME_FALSE) {
        m->wanted_count = wanted; /* whatever those values are */
    }
    if (first && all != OUTCOME_UNKNOWN) {
        g->settled++;
        guards_begin(g, 0);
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

/* Follows m->path from *at, and extends it where it ends. A Txn whose outcome waits for values ends
 * the way; the caller sees that rows are wanted. Errors: ERR_BUSY, ERR_CORRUPT. */
static int plan_path(struct state *s, const Api__TxnRequest *txn, size_t *at)
{
    struct mvcc *m = s->mvcc;
    int err = OK;
    if (*at == m->path.size) {
        enum outcome outcome;
        err = compares_outcome(s, txn, &outcome);
        if (err != OK || outcome == OUTCOME_UNKNOWN) {
            return err;
        }
        put_u8(&m->path, outcome == OUTCOME_TRUE); /* a request is far smaller than the limit */
    }
    struct way way = way_of(txn, m->path.data[(*at)++] != 0);
    for (size_t i = 0; i < way.count && err == OK; i++) {
        if (way.ops[i]->request_case == API__REQUEST_OP__REQUEST_REQUEST_TXN) {
            err = plan_path(s, way.ops[i]->request_txn, at);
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
    if (!task_resumes(&s->task)) {
        m->guards.settled = 0;
        guards_begin(&m->guards, 0);
    }
    buf_truncate(&m->path, m->guards.settled);
    size_t at = 0;
    int err = plan_path(s, txn, &at);
    if (err != OK || m->wanted_count > 0) {
        return err;
    }
    at = 0;
    return plan_ops(s, txn, &at);
}

/* Makes the next transaction on the path the innermost one that runs. Returns its response. */
static Api__TxnResponse *txn_enter(struct run *run, const Api__TxnRequest *txn)
{
    struct mvcc *m = run->state->mvcc;
    struct way way = path_next(m, txn, &m->path_at);
    Api__TxnResponse *response = run_response(run, &api__txn_response__descriptor);
    ASSERT(m->frames_count < TXN_DEPTH_MAX);
    m->frames[m->frames_count++] =
        (struct txn_frame){.ops = way.ops, .count = way.count, .response = response};
    if (response != NULL) {
        Api__ResponseOp *ops = arena_alloc(&run->res->arena, way.count * sizeof ops[0]);
        response->succeeded = way.success;
        response->responses =
            arena_alloc(&run->res->arena, way.count * sizeof response->responses[0]);
        response->n_responses = way.count;
        response->header->revision = 0; /* a nested answer's header stays empty, as in etcd */
        for (size_t i = 0; i < way.count; i++) {
            response->responses[i] = &ops[i];
        }
    }
    return response;
}

/* Runs an op, or enters it if it is a transaction. */
static Api__ResponseOp run_op(struct run *run, const Api__RequestOp *op)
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
        answer.response_txn = txn_enter(run, op->request_txn);
        break;
    default:
        UNREACHABLE(); /* mvcc_check_txn lets in none with nothing set */
    }
    return answer;
}

struct ProtobufCMessage *mvcc_txn(struct run *run, const struct ProtobufCMessage *message)
{
    struct mvcc *m = run->state->mvcc;
    if (m->frames_count == 0) {
        m->path_at = 0;
        mvcc_revision_begin(run);
        (void) txn_enter(run, (const Api__TxnRequest *) message);
    }
    while (m->frames_count > 0) {
        struct txn_frame *frame = &m->frames[m->frames_count - 1];
        if (frame->done == frame->count) {
            m->frames_count--;
            continue;
        }
        const Api__ResponseOp answer = run_op(run, frame->ops[frame->done]);
        if (run->paused) {
            return NULL;
        }
        if (frame->response != NULL) {
            *frame->response->responses[frame->done] = answer;
        }
        frame->done++;
    }
    ASSERT(m->path_at == m->path.size);
    Api__TxnResponse *response = m->frames[0].response;
    if (response == NULL) {
        return NULL;
    }
    response->header->revision = m->revision; /* what is now */
    return &response->base;
}
