/*
 * mvcc_check.c - the rules of requests for keys that need no state, with etcd's errors.
 *
 * A transaction has at most txn_ops_max compares, and as many ops in each of its two ways; one
 * inside it at most what the largest of the three leaves. In a way no key is put by two ops, nor
 * put by one and deleted by another, where a transaction counts as one op with both its ways. (etcd
 * 3.4 misses some of the latter: see tests/unit/kv/state/test_request.c.)
 *
 * The recursion is as deep as transactions nest: TXN_DEPTH_MAX at most, checked here.
 */

#include <protobuf-c/protobuf-c.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/state/mvcc/mvcc.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

STATIC_ASSERT(2 * TXN_DEPTH_MAX + 2 <= PB_DEPTH_MAX, "what may be asked for can be decoded");

static int check_range(const Api__RangeRequest *r)
{
    if (r->key.len == 0) {
        return ERR_KEY_EMPTY;
    }
    bool order = protobuf_c_enum_descriptor_get_value(&api__range_request__sort_order__descriptor,
                                                      (int) r->sort_order) != NULL;
    bool target = protobuf_c_enum_descriptor_get_value(&api__range_request__sort_target__descriptor,
                                                       (int) r->sort_target) != NULL;
    return order && target ? OK : ERR_SORT_OPTION;
}

static int check_put(const Api__PutRequest *r)
{
    if (r->key.len == 0) {
        return ERR_KEY_EMPTY;
    }
    if (r->ignore_value && r->value.len > 0) {
        return ERR_VALUE_PROVIDED;
    }
    return r->ignore_lease && r->lease != 0 ? ERR_LEASE_PROVIDED : OK;
}

static int check_delete(const Api__DeleteRangeRequest *r)
{
    return r->key.len == 0 ? ERR_KEY_EMPTY : OK;
}

int mvcc_check_range(struct request *request, uint32_t txn_ops_max)
{
    const Api__RangeRequest *r = (const Api__RangeRequest *) request->message;
    (void) txn_ops_max;
    request->serializable = r->serializable;
    return check_range(r);
}

int mvcc_check_put(struct request *request, uint32_t txn_ops_max)
{
    (void) txn_ops_max;
    return check_put((const Api__PutRequest *) request->message);
}

int mvcc_check_delete(struct request *request, uint32_t txn_ops_max)
{
    (void) txn_ops_max;
    return check_delete((const Api__DeleteRangeRequest *) request->message);
}

/* ---- transactions ---- */

/* What a transaction is, as far as its ops tell. */
struct txn_kind {
    bool read;         /* no op can change anything */
    bool serializable; /* every op is a serializable range; nested ones are not looked into */
};

static int check_parts(const Api__TxnRequest *txn, uint32_t ops_max, uint32_t depth,
                       struct txn_kind *kind);

static int check_op(const Api__RequestOp *op, uint32_t ops_max, uint32_t depth,
                    struct txn_kind *kind)
{
    bool serializable = false;
    int err = OK;
    switch (op->request_case) {
    case API__REQUEST_OP__REQUEST_REQUEST_RANGE:
        serializable = op->request_range->serializable;
        err = check_range(op->request_range);
        break;
    case API__REQUEST_OP__REQUEST_REQUEST_PUT:
        kind->read = false;
        err = check_put(op->request_put);
        break;
    case API__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
        kind->read = false;
        err = check_delete(op->request_delete_range);
        break;
    case API__REQUEST_OP__REQUEST_REQUEST_TXN:
        err = check_parts(op->request_txn, ops_max, depth + 1, kind);
        break;
    default:
        err = ERR_KEY_NOT_FOUND; /* etcd's answer to an op with nothing set */
        break;
    }
    kind->serializable = kind->serializable && serializable;
    return err;
}

/* Everything but duplicate keys. A nested transaction may use what this one leaves of ops_max. */
static int check_parts(const Api__TxnRequest *txn, uint32_t ops_max, uint32_t depth,
                       struct txn_kind *kind)
{
    size_t most = txn->n_compare;
    most = txn->n_success > most ? txn->n_success : most;
    most = txn->n_failure > most ? txn->n_failure : most;
    if (most > ops_max || depth > TXN_DEPTH_MAX) {
        return ERR_TOO_MANY_OPS;
    }
    for (size_t i = 0; i < txn->n_compare; i++) {
        if (txn->compare[i]->key.len == 0) {
            return ERR_KEY_EMPTY;
        }
    }
    uint32_t left = ops_max - (uint32_t) most;
    int err = OK;
    for (size_t i = 0; i < txn->n_success && err == OK; i++) {
        err = check_op(txn->success[i], left, depth, kind);
    }
    for (size_t i = 0; i < txn->n_failure && err == OK; i++) {
        err = check_op(txn->failure[i], left, depth, kind);
    }
    return err;
}

/* ---- duplicate keys ---- */

/* A put key or a deleted range, and which op of the branch in view it is or is in. */
struct change {
    struct bytes key;
    struct bytes end; /* as range_end; of a delete */
    uint32_t op;
};

struct changes {
    struct change *list;
    uint32_t count;
    uint32_t capacity;
};

/* The puts and deletes of a branch and of all below it. */
struct writes {
    struct changes puts;
    struct changes deletes;
};

static void changes_add(struct changes *c, struct change change)
{
    ARRAY_GROW(c->list, c->count, c->capacity);
    c->list[c->count++] = change;
}

static int compare_changes(const void *a, const void *b)
{
    const struct change *x = a;
    const struct change *y = b;
    int order = bytes_compare(x->key, y->key);
    return order != 0 ? order : (x->op < y->op ? -1 : x->op > y->op);
}

/* The first of the ordered puts whose key is not below `key`. */
static uint32_t puts_lower(const struct change *puts, uint32_t count, struct bytes key)
{
    uint32_t at;
    LOWER_BOUND(at, count, bytes_compare(puts[at].key, key) < 0);
    return at;
}

/* Whether the delete covers a put of another op. other[i]: the first put behind i of another op. */
static bool delete_covers(const struct change *d, const struct change *puts, uint32_t count,
                          const uint32_t *other)
{
    uint32_t low = puts_lower(puts, count, d->key);
    uint32_t high = count;
    if (bytes_empty(d->end)) {
        high = low;
        while (high < count && bytes_equal(puts[high].key, d->key)) {
            high = other[high]; /* equal keys are of one op here: one step */
        }
    } else if (d->end.size != 1 || d->end.data[0] != 0) {
        high = puts_lower(puts, count, d->end);
    }
    return low < high && (puts[low].op != d->op || other[low] < high);
}

/* Judges what one branch holds, from the given positions on: no key is put by two ops, and none
 * that one puts is deleted by another. The two ways of a nested transaction are one op: only one is
 * gone. */
static int judge(struct writes *w, uint32_t puts_from, uint32_t deletes_from)
{
    uint32_t count = w->puts.count - puts_from;
    int err = OK;
    if (count == 0 || (count == 1 && w->deletes.count == deletes_from)) {
        return OK;
    }
    struct change *puts = w->puts.list + puts_from;
    qsort(puts, count, sizeof puts[0], compare_changes);
    uint32_t *other = xmalloc(count * sizeof other[0]);
    other[count - 1] = count;
    for (uint32_t i = count - 1; i-- > 0;) {
        other[i] = puts[i].op == puts[i + 1].op ? other[i + 1] : i + 1;
        if (puts[i].op != puts[i + 1].op && bytes_equal(puts[i].key, puts[i + 1].key)) {
            err = ERR_DUPLICATE_KEY;
        }
    }
    for (uint32_t i = deletes_from; i < w->deletes.count && err == OK; i++) {
        if (delete_covers(&w->deletes.list[i], puts, count, other)) {
            err = ERR_DUPLICATE_KEY;
        }
    }
    free(other);
    return err;
}

/* Adds the writes of a branch and those below it; each branch is judged by itself first. */
static int collect(struct writes *w, Api__RequestOp *const *ops, size_t count)
{
    uint32_t puts_from = w->puts.count;
    uint32_t deletes_from = w->deletes.count;
    for (size_t i = 0; i < count; i++) {
        uint32_t puts_of_op = w->puts.count;
        uint32_t deletes_of_op = w->deletes.count;
        if (ops[i]->request_case == API__REQUEST_OP__REQUEST_REQUEST_PUT) {
            changes_add(&w->puts, (struct change){.key = PB_BYTES(ops[i]->request_put->key)});
        } else if (ops[i]->request_case == API__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE) {
            const Api__DeleteRangeRequest *r = ops[i]->request_delete_range;
            struct change d = {.key = PB_BYTES(r->key), .end = PB_BYTES(r->range_end)};
            changes_add(&w->deletes, d);
        } else if (ops[i]->request_case == API__REQUEST_OP__REQUEST_REQUEST_TXN) {
            const Api__TxnRequest *txn = ops[i]->request_txn;
            int err = collect(w, txn->success, txn->n_success);
            err = err == OK ? collect(w, txn->failure, txn->n_failure) : err;
            if (err != OK) {
                return err;
            }
        }
        for (uint32_t j = puts_of_op; j < w->puts.count; j++) {
            w->puts.list[j].op = (uint32_t) i;
        }
        for (uint32_t j = deletes_of_op; j < w->deletes.count; j++) {
            w->deletes.list[j].op = (uint32_t) i;
        }
    }
    return judge(w, puts_from, deletes_from);
}

int mvcc_check_txn(struct request *request, uint32_t txn_ops_max)
{
    const Api__TxnRequest *txn = (const Api__TxnRequest *) request->message;
    struct txn_kind kind = {true, true};
    struct writes w = {{NULL, 0, 0}, {NULL, 0, 0}};
    int err = check_parts(txn, txn_ops_max, 1, &kind);
    request->read = kind.read;
    request->serializable = kind.read && kind.serializable;
    if (err != OK || kind.read) {
        return err;
    }
    err = collect(&w, txn->success, txn->n_success);
    if (err == OK) {
        w.puts.count = 0;
        w.deletes.count = 0;
        err = collect(&w, txn->failure, txn->n_failure);
    }
    free(w.puts.list);
    free(w.deletes.list);
    return err;
}
