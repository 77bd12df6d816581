/*
 * mvcc_range.c - reading ranges.
 *
 * What the index knows decides as early as possible which records are in the answer, so that rows
 * are brought for those only: at the newest revision everything but the values, at older ones
 * the mod revision.
 */

#include <protobuf-c/protobuf-c.h>
#include <stdlib.h>

#include "base/assert.h"
#include "kv/state/mvcc.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum {
    ORDER_NONE = API__RANGE_REQUEST__SORT_ORDER__NONE,
    ORDER_ASCEND = API__RANGE_REQUEST__SORT_ORDER__ASCEND,
    ORDER_DESCEND = API__RANGE_REQUEST__SORT_ORDER__DESCEND,
    TARGET_KEY = API__RANGE_REQUEST__SORT_TARGET__KEY,
    TARGET_VERSION = API__RANGE_REQUEST__SORT_TARGET__VERSION,
    TARGET_CREATE = API__RANGE_REQUEST__SORT_TARGET__CREATE,
    TARGET_MOD = API__RANGE_REQUEST__SORT_TARGET__MOD,
    TARGET_VALUE = API__RANGE_REQUEST__SORT_TARGET__VALUE,
};

int mvcc_plan_range(struct state *s, const struct ProtobufCMessage *message, bool in_txn)
{
    const struct mvcc *m = s->mvcc;
    const Api__RangeRequest *r = (const Api__RangeRequest *) message;
    if (r->revision > m->revision) {
        return ERR_FUTURE_REVISION;
    }
    /* A negative revision is the newest one, but compacted inside a Txn: as etcd 3.4 answers. */
    bool asked = in_txn ? r->revision != 0 : r->revision > 0;
    return asked && r->revision < m->compact ? ERR_COMPACTED : OK;
}

static void shape_init(struct range_shape *s, const Api__RangeRequest *r)
{
    s->limit = r->limit > 0 ? r->limit : 0;
    s->order = (int64_t) r->sort_order;
    s->target = (int64_t) r->sort_target;
    if (s->order == ORDER_NONE && s->target != TARGET_KEY) {
        s->order = ORDER_ASCEND;
    }
    s->min_mod = r->min_mod_revision;
    s->max_mod = r->max_mod_revision;
    s->min_create = r->min_create_revision;
    s->max_create = r->max_create_revision;
}

static bool in_key_order(const struct range_shape *s)
{
    return s->target == TARGET_KEY && s->min_mod == 0 && s->max_mod == 0 && s->min_create == 0 &&
           s->max_create == 0;
}

/* Whether the index alone can filter and order. */
static bool is_early(const struct range_shape *s, int64_t at)
{
    if (s->target == TARGET_VALUE) {
        return false;
    }
    return at == INDEX_LATEST || (s->min_create == 0 && s->max_create == 0 &&
                                  (s->target == TARGET_KEY || s->target == TARGET_MOD));
}

/* The key stays the index's until the span is settled. */
static void item_take(struct result *res, const struct index_item *from)
{
    struct item *item = result_item(res);
    item->mod = from->mod;
    item->key = from->key;
    item->row_needed = !from->latest;
    item->create = from->create;
    item->version = from->version;
    item->lease = from->lease;
}

static void items_reverse(struct item *items, uint32_t count)
{
    for (uint32_t i = 0; i < count / 2; i++) {
        struct item other = items[i];
        items[i] = items[count - 1 - i];
        items[count - 1 - i] = other;
    }
}

static int compare_int64(const int64_t pair[2])
{
    return pair[0] < pair[1] ? -1 : pair[0] > pair[1];
}

static int compare_items(const void *a, const void *b, void *shape)
{
    const struct range_shape *s = shape;
    const struct item *x = a;
    const struct item *y = b;
    int order = 0;
    switch (s->target) {
    case TARGET_VERSION:
        order = compare_int64((const int64_t[2]){x->version, y->version});
        break;
    case TARGET_CREATE:
        order = compare_int64((const int64_t[2]){x->create, y->create});
        break;
    case TARGET_MOD:
        order = compare_int64((const int64_t[2]){x->mod.main, y->mod.main});
        break;
    case TARGET_VALUE:
        order = bytes_compare(x->value, y->value);
        break;
    default:
        order = bytes_compare(x->key, y->key);
        break;
    }
    if (order != 0) {
        return s->order == ORDER_DESCEND ? (order < 0 ? 1 : -1) : order;
    }
    return bytes_compare(x->key, y->key); /* one order for all nodes */
}

static bool shape_passes(const struct range_shape *s, int64_t mod, int64_t create)
{
    return (s->min_mod == 0 || mod >= s->min_mod) && (s->max_mod == 0 || mod <= s->max_mod) &&
           (s->min_create == 0 || create >= s->min_create) &&
           (s->max_create == 0 || create <= s->max_create);
}

bool range_shape_late(const struct range_shape *shape, struct item *items, uint32_t *count)
{
    struct range_shape s = *shape;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < *count; i++) {
        if (shape_passes(&s, items[i].mod.main, items[i].create)) {
            struct item other = items[kept];
            items[kept++] = items[i];
            items[i] = other; /* its row is still the result's */
        }
    }
    if (s.order != ORDER_NONE && kept > 1) {
        qsort_r(items, kept, sizeof items[0], compare_items, &s);
    }
    bool more = s.limit > 0 && (int64_t) kept > s.limit;
    *count = more ? (uint32_t) s.limit : kept;
    return more;
}

/* The newest state in key order: the tree counts, so only what is answered is looked at. */
static uint64_t collect_newest(const struct mvcc *m, struct result *res,
                               const struct index_range *range, const struct range_shape *s)
{
    struct index_cursor c;
    struct index_item item;
    uint64_t count = index_count(m->index, range, INDEX_LATEST);
    uint64_t take = s->limit > 0 && (uint64_t) s->limit < count ? (uint64_t) s->limit : count;
    uint64_t skip = s->order == ORDER_DESCEND ? count - take : 0;
    index_seek_skip(m->index, range, skip, &c);
    for (uint64_t i = 0; i < take; i++) {
        bool more = index_next(&c, &item);
        ASSERT(more);
        item_take(res, &item);
    }
    return count;
}

/* Everything that passes the filters (unless they are late); counts what does not, too. */
static uint64_t collect_all(const struct mvcc *m, struct result *res,
                            const struct index_range *range, const struct range_shape *s,
                            int64_t at)
{
    struct index_cursor c;
    struct index_item item;
    uint64_t count = 0;
    bool early = is_early(s, at);
    /* In key order from the front the rest is only counted. */
    bool cut = early && in_key_order(s) && s->order != ORDER_DESCEND && s->limit > 0;
    index_seek(m->index, range, at, &c);
    while (index_next(&c, &item)) {
        count++;
        if ((cut && count > (uint64_t) s->limit) ||
            (early && !shape_passes(s, item.mod.main, item.create))) {
            continue;
        }
        item_take(res, &item);
    }
    res->pub.walked += count;
    return count;
}

/* Orders and cuts the newest span by what the index knows. Returns whether something was cut. */
static bool span_shape(struct result *res, const struct range_shape *s, uint64_t count)
{
    struct span *span = &res->spans[res->spans_count - 1];
    struct item *items = res->items + span->first;
    if (s->target == TARGET_KEY && s->order == ORDER_DESCEND) {
        items_reverse(items, span->count);
    } else if (s->target != TARGET_KEY && span->count > 1) {
        struct range_shape shape = *s;
        qsort_r(items, span->count, sizeof items[0], compare_items, &shape);
    }
    uint64_t passed = in_key_order(s) ? count : span->count;
    if (s->limit > 0 && span->count > (uint64_t) s->limit) {
        res->items_count -= span->count - (uint32_t) s->limit;
        span->count = (uint32_t) s->limit;
    }
    return s->limit > 0 && passed > (uint64_t) s->limit;
}

/* Borrows nothing from the index any more; keys alone need no rows where the index knows the
 * rest. */
static void span_settle(struct result *res)
{
    const struct span *span = &res->spans[res->spans_count - 1];
    for (uint32_t i = 0; i < span->count; i++) {
        struct item *item = &res->items[span->first + i];
        if (span->keys_only && !span->late && !item->row_needed) {
            item->key = arena_copy(&res->arena, item->key);
        } else {
            item->row_needed = true;
        }
    }
}

struct ProtobufCMessage *mvcc_range(struct run *run, const struct ProtobufCMessage *message)
{
    const struct mvcc *m = run->state->mvcc;
    const Api__RangeRequest *r = (const Api__RangeRequest *) message;
    struct index_range range = {PB_BYTES(r->key), PB_BYTES(r->range_end)};
    Api__RangeResponse *response = run_response(run, &api__range_response__descriptor);
    if (response == NULL) {
        return NULL;
    }
    /* At the current revision the newest state is what is asked for. */
    bool newest = r->revision <= 0 || r->revision == m->revision;
    int64_t at = newest ? INDEX_LATEST : r->revision;
    if (r->count_only) {
        response->count = (int64_t) index_count(m->index, &range, at);
        return &response->base;
    }
    struct span *span = result_span(run->res, &response->base);
    struct range_shape shape;
    shape_init(&shape, r);
    span->keys_only = r->keys_only;
    span->late = !is_early(&shape, at);
    span->shape = shape;
    uint64_t count = newest && in_key_order(&shape) ? collect_newest(m, run->res, &range, &shape)
                                                    : collect_all(m, run->res, &range, &shape, at);
    response->count = (int64_t) count;
    if (!span->late) {
        response->more = span_shape(run->res, &shape, count);
    }
    span_settle(run->res);
    return &response->base;
}
