/*
 * mvcc_model.c - etcd's data model in the simplest way.
 */

#include "tests/support/mvcc_model.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/err.h"
#include "base/mem.h"
#include "lab/support/api_make.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/api_text.h"

const char *const kv_model_keys[KV_MODEL_KEYS] = {
    "a", "a/", "a/1", "a/10", "a/2", "aa", "ab",  "b",  "bb", "b\x7f",
    "c", "k1", "k10", "k100", "k11", "k2", "k20", "k3", "z",  "zzzzzzzzzzzzzzzzzzzzzzzzzz"};

void kv_model_init(struct kv_model *m)
{
    *m = (struct kv_model){.revision = 1, .compact = -1};
}

void kv_model_release(struct kv_model *m)
{
    for (uint32_t i = 0; i < m->count; i++) {
        free((void *) (uintptr_t) m->changes[i].value.data);
    }
    free(m->changes);
}

const struct kv_change *kv_model_at(const struct kv_model *m, uint32_t key, int64_t at,
                                    uint32_t count)
{
    const struct kv_change *c = NULL;
    for (uint32_t i = 0; i < count; i++) {
        if (m->changes[i].key == key && m->changes[i].main <= at) {
            c = &m->changes[i];
        }
    }
    return c == NULL || c->version == 0 ? NULL : c;
}

/* The newest state of a key. */
static const struct kv_change *newest(const struct kv_model *m, uint32_t key)
{
    return kv_model_at(m, key, INT64_MAX, m->count);
}

static bool covers(ProtobufCBinaryData from, ProtobufCBinaryData to, uint32_t i)
{
    struct bytes k = bytes_str(kv_model_keys[i]);
    struct bytes key = PB_BYTES(from);
    struct bytes end = PB_BYTES(to);
    if (end.size == 0) {
        return bytes_equal(key, k);
    }
    return bytes_compare(key, k) <= 0 &&
           ((end.size == 1 && end.data[0] == 0) || bytes_compare(k, end) < 0);
}

static uint32_t key_number(ProtobufCBinaryData key)
{
    uint32_t i = 0;
    while (!covers(key, (ProtobufCBinaryData){0}, i)) {
        i++;
    }
    return i;
}

/* The revision that a request sees or gives now: changes of the one being run have the next. */
static int64_t now(const struct kv_model *m)
{
    return m->count > 0 && m->changes[m->count - 1].main > m->revision ? m->revision + 1
                                                                       : m->revision;
}

static void change(struct kv_model *m, uint32_t key, const struct bytes *value)
{
    const struct kv_change *old = newest(m, key);
    struct kv_change c = {.main = m->revision + 1, .key = key};
    if (value != NULL) {
        c.value = bytes_of(xmemdup(value->data, value->size), value->size);
        c.create = old == NULL ? c.main : old->create;
        c.version = old == NULL ? 1 : old->version + 1;
    }
    m->changes = xrealloc(m->changes, (m->count + 1) * sizeof m->changes[0]);
    m->changes[m->count++] = c;
}

/* ---- answers ---- */

static void print(struct buf *out, const char *format, int64_t number)
{
    int err = buf_printf(out, format, (long long) number);
    ASSERT(err == OK);
}

static void print_change(const struct kv_change *c, bool keys_only, struct buf *out)
{
    api_print_record(API_NEW(KeyValue, key_value, .key = API_DATA(kv_model_keys[c->key]),
                             .create_revision = c->create, .mod_revision = c->main,
                             .version = c->version,
                             .value = API_DATA(keys_only ? bytes_of(NULL, 0) : c->value)),
                     out);
}

static bool comes_before(const Api__RangeRequest *r, const struct kv_change *a,
                         const struct kv_change *b)
{
    int64_t d = 0;
    switch (r->sort_target) {
    case API__RANGE_REQUEST__SORT_TARGET__VERSION:
        d = a->version - b->version;
        break;
    case API__RANGE_REQUEST__SORT_TARGET__CREATE:
        d = a->create - b->create;
        break;
    case API__RANGE_REQUEST__SORT_TARGET__MOD:
        d = a->main - b->main;
        break;
    case API__RANGE_REQUEST__SORT_TARGET__VALUE:
        d = bytes_compare(a->value, b->value);
        break;
    default:
        d = (int64_t) a->key - b->key;
        break;
    }
    d = r->sort_order == API__RANGE_REQUEST__SORT_ORDER__DESCEND ? -d : d;
    return d != 0 ? d < 0 : a->key < b->key;
}

static void run_range(const struct kv_model *m, const Api__RangeRequest *r, struct buf *out)
{
    const struct kv_change *found[KV_MODEL_KEYS];
    uint32_t n = 0;
    int64_t count = 0;
    for (uint32_t i = 0; i < KV_MODEL_KEYS; i++) {
        const struct kv_change *c =
            kv_model_at(m, i, r->revision > 0 ? r->revision : INT64_MAX, m->count);
        if (c == NULL || !covers(r->key, r->range_end, i)) {
            continue;
        }
        count++;
        if (r->count_only || (r->min_mod_revision != 0 && c->main < r->min_mod_revision) ||
            (r->max_mod_revision != 0 && c->main > r->max_mod_revision) ||
            (r->min_create_revision != 0 && c->create < r->min_create_revision) ||
            (r->max_create_revision != 0 && c->create > r->max_create_revision)) {
            continue;
        }
        uint32_t at = n++; /* into its place */
        for (; at > 0 && comes_before(r, c, found[at - 1]); at--) {
            found[at] = found[at - 1];
        }
        found[at] = c;
    }
    bool more = r->limit > 0 && n > r->limit;
    print(out, "range count=%lld", count);
    print(out, " more=%lld", more);
    for (uint32_t i = 0; i < (more ? r->limit : n); i++) {
        print_change(found[i], r->keys_only, out);
    }
}

static void run_put(struct kv_model *m, const Api__PutRequest *r, struct buf *out)
{
    uint32_t key = key_number(r->key);
    const struct kv_change *old = newest(m, key);
    print(out, "put", 0);
    if (r->prev_kv && old != NULL) {
        print_change(old, false, out);
    }
    struct bytes value = r->ignore_value ? old->value : PB_BYTES(r->value);
    change(m, key, &value);
}

static void run_delete(struct kv_model *m, const Api__DeleteRangeRequest *r, struct buf *out)
{
    uint32_t keys[KV_MODEL_KEYS];
    uint32_t deleted = 0;
    for (uint32_t i = 0; i < KV_MODEL_KEYS; i++) {
        if (newest(m, i) != NULL && covers(r->key, r->range_end, i)) {
            keys[deleted++] = i;
        }
    }
    print(out, "delete deleted=%lld", deleted);
    for (uint32_t i = 0; i < deleted; i++) {
        if (r->prev_kv) {
            print_change(newest(m, keys[i]), false, out);
        }
        change(m, keys[i], NULL);
    }
}

/* ---- transactions ---- */

/* With `count` changes seen: those before the transaction. */
static bool compare_holds(const struct kv_model *m, const Api__Compare *c, uint32_t count)
{
    static const struct kv_change none = {.key = 0};
    bool any = false;
    for (uint32_t i = 0; i <= KV_MODEL_KEYS; i++) {
        const struct kv_change *k =
            i == KV_MODEL_KEYS ? &none : kv_model_at(m, i, INT64_MAX, count);
        if (k == NULL || (i == KV_MODEL_KEYS ? any : !covers(c->key, c->range_end, i))) {
            continue;
        }
        any = true;
        if (k == &none && c->target == API__COMPARE__COMPARE_TARGET__VALUE) {
            return false;
        }
        const int64_t numbers[] = {k->version, k->create, k->main, 0, 0};
        int64_t d = c->target == API__COMPARE__COMPARE_TARGET__VALUE
                        ? bytes_compare(k->value, PB_BYTES(c->value))
                        : numbers[c->target] - c->version; /* or another: all are one */
        const bool holds[] = {d == 0, d > 0, d < 0, d != 0};
        if (!holds[c->result]) {
            return false;
        }
    }
    return true;
}

struct way {
    bool success;
    Api__RequestOp **ops;
    size_t count;
};

static struct way way_of(const struct kv_model *m, const Api__TxnRequest *t, uint32_t count)
{
    for (size_t i = 0; i < t->n_compare; i++) {
        if (!compare_holds(m, t->compare[i], count)) {
            return (struct way){false, t->failure, t->n_failure};
        }
    }
    return (struct way){true, t->success, t->n_success};
}

/* All but the revision of the header. */
static void run(struct kv_model *m, const ProtobufCMessage *message, uint32_t before,
                struct buf *out)
{
    if (message->descriptor == &api__range_request__descriptor) {
        run_range(m, (const Api__RangeRequest *) message, out);
    } else if (message->descriptor == &api__put_request__descriptor) {
        run_put(m, (const Api__PutRequest *) message, out);
    } else if (message->descriptor == &api__delete_range_request__descriptor) {
        run_delete(m, (const Api__DeleteRangeRequest *) message, out);
    } else if (message->descriptor == &api__compaction_request__descriptor) {
        m->compact = ((const Api__CompactionRequest *) message)->revision;
        print(out, "compact", 0);
    } else {
        struct way way = way_of(m, (const Api__TxnRequest *) message, before);
        print(out, way.success ? "txn then {\n" : "txn else {\n", 0);
        for (size_t i = 0; i < way.count; i++) {
            bool txn = way.ops[i]->request_case == API__REQUEST_OP__REQUEST_REQUEST_TXN;
            run(m, &way.ops[i]->request_txn->base, before, out); /* or another kind */
            print(out, " rev=%lld\n", txn ? 0 : now(m));
        }
        print(out, "}", 0);
    }
}

/* ---- what the state says against a request ---- */

static int check_range(const struct kv_model *m, const Api__RangeRequest *r, bool in_txn)
{
    if (r->revision > m->revision) {
        return ERR_FUTURE_REVISION;
    }
    bool asked = r->revision > 0 || (in_txn && r->revision < 0);
    return asked && r->revision < m->compact ? ERR_COMPACTED : OK;
}

static int check_put(const struct kv_model *m, const Api__PutRequest *r)
{
    if (r->lease != 0) {
        return ERR_LEASE_NOT_FOUND;
    }
    if ((r->ignore_value || r->ignore_lease) && newest(m, key_number(r->key)) == NULL) {
        return ERR_KEY_NOT_FOUND;
    }
    return OK;
}

static int check_ops(const struct kv_model *m, const Api__TxnRequest *t)
{
    struct way way = way_of(m, t, m->count);
    int err = OK;
    for (size_t i = 0; i < way.count && err == OK; i++) {
        const Api__RequestOp *op = way.ops[i];
        if (op->request_case == API__REQUEST_OP__REQUEST_REQUEST_TXN) {
            err = check_ops(m, op->request_txn);
        } else if (op->request_case == API__REQUEST_OP__REQUEST_REQUEST_PUT) {
            err = check_put(m, op->request_put);
        } else if (op->request_case == API__REQUEST_OP__REQUEST_REQUEST_RANGE) {
            err = check_range(m, op->request_range, true);
        }
    }
    return err;
}

static int check(const struct kv_model *m, const ProtobufCMessage *message)
{
    if (message->descriptor == &api__range_request__descriptor) {
        return check_range(m, (const Api__RangeRequest *) message, false);
    }
    if (message->descriptor == &api__put_request__descriptor) {
        return check_put(m, (const Api__PutRequest *) message);
    }
    if (message->descriptor == &api__compaction_request__descriptor) {
        int64_t revision = ((const Api__CompactionRequest *) message)->revision;
        return revision <= m->compact   ? ERR_COMPACTED
               : revision > m->revision ? ERR_FUTURE_REVISION
                                        : OK;
    }
    if (message->descriptor == &api__txn_request__descriptor) {
        return check_ops(m, (const Api__TxnRequest *) message);
    }
    return OK;
}

void kv_model_run(struct kv_model *m, const void *message, struct buf *out)
{
    int err = check(m, message);
    if (err != OK) {
        print(out, err_name(err), 0);
        return;
    }
    run(m, message, m->count, out);
    m->revision = now(m);
    print(out, " rev=%lld\n", m->revision);
}
