/* footprint.c - see footprint.h. */
#include "kv/state/footprint.h"

#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/state/lease/lease_internal.h"
#include "kv/state/mvcc/mvcc.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum {
    LEASE_BYTES = sizeof(struct lease) + 96, /* includes its slots in a map that may double */
    LEASE_KEY_BYTES = 48,
    UNWRITTEN_ROW_BYTES = 72, /* a row's place in the ring of records and in the store's batch */
    TOMBSTONE_BYTES = UNWRITTEN_ROW_BYTES + ROW_RECORD_KEY_SIZE + 8, /* the key comes on top */
    SAMPLES = 64,       /* the size of a range's keys is estimated from at most this many */
    REWRITE_COPIES = 3, /* the old row, the new one, and the store's copy */
    PUT_FLAGS_BYTES = 4,
    KEYS_PER_SAMPLE = 16,
    DECODE_CHUNK = 4096,
    DECODE_MAX = 1 << 30,
    PUT_BYTES_MIN = 8, /* what a put with a lease takes in a transaction, beside its key */
    /* The parts of a result: its call while it is being sent; an operation that returns records,
     * and any other one; a record without its value. */
    RESULT_BYTES = 2048,
    SPAN_BYTES = 768,
    OPERATION_BYTES = 160,
    RECORD_BYTES = 160,
    /* A longer range in key order keeps no records (state_collect.c). Other long ranges wait for
     * memory themselves (result_queue.h). */
    RECORDS_MAX = 512,
    SORTED_RECORDS_MAX = 2048,
};

uint64_t footprint_of_state(const struct state *s)
{
    return index_memory(s->mvcc->index) + s->mvcc->wide_count * sizeof s->mvcc->wide[0] +
           leases_count(s) * LEASE_BYTES + s->leases->keys_count * LEASE_KEY_BYTES;
}

uint64_t footprint_of_restored_rows(const struct state *s)
{
    ASSERT(s->leases->keys_count == 0); /* the leases get their keys after the last row */
    return footprint_of_state(s) + s->mvcc->restore_leased * LEASE_KEY_BYTES;
}

uint64_t footprint_of_unwritten(const struct state *s)
{
    const struct records *r = &s->mvcc->records;
    return state_unwritten(s) + (r->end - r->durable) * UNWRITTEN_ROW_BYTES;
}

uint64_t footprint_of_backlog(const struct state *s)
{
    const struct mvcc *m = s->mvcc;
    const uint64_t tombstones = m->tombstone_rows_pending + m->tombstone_rows_flushing;
    const uint64_t rows = m->records.end - m->records.durable - tombstones;
    return state_backlog(s) + rows * UNWRITTEN_ROW_BYTES;
}

uint64_t footprint_of_deleting_all(const struct state *s)
{
    return s->mvcc->keys_bytes + index_live(s->mvcc->index) * TOMBSTONE_BYTES;
}

static uint64_t of_range(const struct state *s, const Api__DeleteRangeRequest *r)
{
    if (r->range_end.len == 0) {
        return 0; /* one tombstone is about as large as the request */
    }
    struct index_scan scan = {.range = {PB_BYTES(r->key), PB_BYTES(r->range_end)},
                              .before = {INT64_MAX, 0},
                              .skip = UINT64_MAX,
                              .budget = UINT64_MAX};
    (void) index_scan(s->mvcc->index, &scan); /* it only counts, up to the end */
    const uint64_t count = UINT64_MAX - scan.skip;
    const uint64_t stride = count / SAMPLES + KEYS_PER_SAMPLE;
    uint64_t bytes = 0;
    for (uint64_t done = 0; done < count; done += stride) {
        struct index_item sample = {0};
        const uint64_t keys = u64_min(stride, count - done);
        scan.range.key = PB_BYTES(r->key);
        scan.skip = done + hash64_mix(count, done) % keys; /* sizes may repeat in a pattern */
        scan.take = 1;
        scan.items = &sample;
        (void) index_scan(s->mvcc->index, &scan);
        bytes += keys * (TOMBSTONE_BYTES + sample.key.size);
    }
    return bytes;
}

bool footprint_may_rewrite(uint8_t tag, struct bytes request)
{
    static const uint8_t ignore_value[] = {5 << 3, 1}; /* field 5 of a PutRequest, set to true */
    /* In a put, only ignore_lease follows that field, so a large value needs no search. */
    const size_t size = tag == TAG_TXN ? request.size : u64_min(request.size, PUT_FLAGS_BYTES);
    return (tag == TAG_TXN || tag == TAG_PUT) && size > 0 &&
           memmem(request.data + request.size - size, size, ignore_value, sizeof ignore_value) !=
               NULL;
}

static uint64_t of_put(const struct state *s, const Api__PutRequest *r)
{
    struct index_item old;
    bool rewrites =
        r->ignore_value && index_get(s->mvcc->index, PB_BYTES(r->key), INDEX_LATEST, &old);
    return rewrites ? (uint64_t) old.weight * REWRITE_COPIES : 0;
}

/* The recursion is as deep as transactions nest, which mvcc_check_txn bounds. */
static uint64_t of_txn(const struct state *s, const Api__TxnRequest *txn)
{
    uint64_t branches[2] = {0, 0};
    for (size_t i = 0; i < txn->n_success + txn->n_failure; i++) {
        const bool success = i < txn->n_success;
        const Api__RequestOp *op = success ? txn->success[i] : txn->failure[i - txn->n_success];
        if (op->request_case == API__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE) {
            branches[success] += of_range(s, op->request_delete_range);
        } else if (op->request_case == API__REQUEST_OP__REQUEST_REQUEST_PUT) {
            branches[success] += of_put(s, op->request_put);
        } else if (op->request_case == API__REQUEST_OP__REQUEST_REQUEST_TXN) {
            branches[success] += of_txn(s, op->request_txn);
        }
    }
    return u64_max(branches[0], branches[1]);
}

static uint64_t of_expiry(const struct lease *lease)
{
    return lease == NULL ? 0 : lease->keys.bytes + (uint64_t) lease->keys.count * TOMBSTONE_BYTES;
}

static uint64_t of_revoke(const struct state *s, const Api__LeaseRevokeRequest *r)
{
    return of_expiry(lease_find(s->leases, r->id));
}

uint64_t footprint_of_command(const struct state *s, uint8_t tag, struct bytes request)
{
    if (tag != TAG_PUT && tag != TAG_DELETE && tag != TAG_TXN && tag != TAG_LEASE_REVOKE) {
        return 0;
    }
    struct arena arena;
    struct request decoded;
    uint64_t bytes = 0;
    arena_init(&arena, DECODE_CHUNK, DECODE_MAX);
    if (request_decode(tag, request, UINT32_MAX, &arena, &decoded) == OK) {
        const void *message = decoded.message;
        bytes = tag == TAG_DELETE ? of_range(s, message)
                : tag == TAG_PUT  ? of_put(s, message)
                : tag == TAG_TXN  ? of_txn(s, message)
                                  : of_revoke(s, message);
    }
    arena_release(&arena);
    return footprint_may_rewrite(tag, request) ? bytes
                                               : u64_min(bytes, footprint_of_deleting_all(s));
}

/* Leases that grow. */

/* The largest lease that gains keys, and what those add to its expiry. */
struct growth {
    const struct lease *lease; /* NULL if this node has not applied the grant yet */
    uint64_t bytes;
    uint64_t added; /* to the expiries of all leases */
};

static uint64_t growth_total(struct growth g)
{
    return of_expiry(g.lease) + g.bytes;
}

static struct growth growth_of_put(const struct state *s, const Api__PutRequest *r)
{
    struct index_item old;
    if (r->lease == 0 || (index_get(s->mvcc->index, PB_BYTES(r->key), INDEX_LATEST, &old) &&
                          old.lease == r->lease)) {
        return (struct growth) {};
    }
    const uint64_t bytes = TOMBSTONE_BYTES + r->key.len;
    return (struct growth) {lease_find(s->leases, r->lease), bytes, bytes};
}

/* The recursion is as deep as transactions nest, which mvcc_check_txn bounds. */
static struct growth growth_of_txn(const struct state *s, const Api__TxnRequest *txn)
{
    struct growth branches[2] = {};
    uint64_t added[2] = {};
    for (size_t i = 0; i < txn->n_success + txn->n_failure; i++) {
        const bool success = i < txn->n_success;
        const Api__RequestOp *op = success ? txn->success[i] : txn->failure[i - txn->n_success];
        struct growth *all = &branches[success];
        struct growth one = {};
        if (op->request_case == API__REQUEST_OP__REQUEST_REQUEST_PUT) {
            one = growth_of_put(s, op->request_put);
        } else if (op->request_case == API__REQUEST_OP__REQUEST_REQUEST_TXN) {
            one = growth_of_txn(s, op->request_txn);
        }
        added[success] += one.added;
        if (one.lease == all->lease) {
            all->bytes += one.bytes;
        } else if (growth_total(one) > growth_total(*all)) {
            *all = one;
        }
    }
    struct growth larger = branches[growth_total(branches[1]) > growth_total(branches[0])];
    larger.added = u64_max(added[0], added[1]);
    return larger;
}

struct lease_growth footprint_of_growth(const struct state *s, uint8_t tag, struct bytes request,
                                        uint64_t room)
{
    if (tag != TAG_PUT && tag != TAG_TXN) {
        return (struct lease_growth) {};
    }
    const struct leases *t = s->leases;
    const uint64_t largest =
        t->peak_bytes + u64_min(t->keys_count, t->peak_count) * TOMBSTONE_BYTES;
    const uint64_t keys = 1 + (tag == TAG_TXN ? request.size / PUT_BYTES_MIN : 0);
    const uint64_t bound = request.size + keys * TOMBSTONE_BYTES;
    if (largest + 2 * bound <= room) { /* the usual case, which needs no decoding */
        return (struct lease_growth) {.expiry = largest + bound, .added = bound};
    }
    struct arena arena;
    struct request decoded;
    struct growth growth = {};
    arena_init(&arena, DECODE_CHUNK, DECODE_MAX);
    if (request_decode(tag, request, UINT32_MAX, &arena, &decoded) == OK) {
        const void *message = decoded.message;
        growth = tag == TAG_PUT ? growth_of_put(s, message) : growth_of_txn(s, message);
    }
    arena_release(&arena);
    return (struct lease_growth) {.expiry = growth_total(growth), .added = growth.added};
}

/* The results of writes. */

static uint64_t result_of_range(const Api__RangeRequest *r)
{
    if (r->range_end.len == 0 || r->count_only) {
        return SPAN_BYTES;
    }
    const bool filters = (r->min_mod_revision | r->max_mod_revision | r->min_create_revision |
                          r->max_create_revision) != 0;
    const bool sorts = r->sort_target != API__RANGE_REQUEST__SORT_TARGET__KEY ||
                       r->sort_order == API__RANGE_REQUEST__SORT_ORDER__DESCEND;
    const uint64_t max = filters || sorts ? SORTED_RECORDS_MAX : RECORDS_MAX;
    return SPAN_BYTES + RECORD_BYTES * (r->limit > 0 ? u64_min((uint64_t) r->limit, max) : max);
}

static uint64_t result_of_put(const Api__PutRequest *r)
{
    return r->prev_kv ? SPAN_BYTES : 0;
}

static uint64_t result_of_delete(const Api__DeleteRangeRequest *r)
{
    const uint64_t records = r->range_end.len > 0 ? RECORDS_MAX : 0;
    return r->prev_kv ? SPAN_BYTES + RECORD_BYTES * records : 0;
}

/* The recursion is as deep as transactions nest, which mvcc_check_txn bounds. */
static uint64_t result_of_operations(Api__RequestOp *const *ops, size_t count)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < count; i++) {
        const Api__RequestOp *op = ops[i];
        if (op->request_case == API__REQUEST_OP__REQUEST_REQUEST_PUT) {
            bytes += result_of_put(op->request_put);
        } else if (op->request_case == API__REQUEST_OP__REQUEST_REQUEST_RANGE) {
            bytes += result_of_range(op->request_range);
        } else if (op->request_case == API__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE) {
            bytes += result_of_delete(op->request_delete_range);
        } else {
            const Api__TxnRequest *txn = op->request_txn;
            bytes += u64_max(result_of_operations(txn->success, txn->n_success),
                             result_of_operations(txn->failure, txn->n_failure));
        }
    }
    return bytes == 0 ? 0 : bytes + count * OPERATION_BYTES;
}

uint64_t footprint_of_result(uint8_t tag, const void *message)
{
    const Api__TxnRequest *txn = message;
    uint64_t bytes = 0;
    if (tag == TAG_PUT) {
        bytes = result_of_put(message);
    } else if (tag == TAG_DELETE) {
        bytes = result_of_delete(message);
    } else if (tag == TAG_TXN) {
        bytes = u64_max(result_of_operations(txn->success, txn->n_success),
                        result_of_operations(txn->failure, txn->n_failure));
    }
    return bytes == 0 ? 0 : RESULT_BYTES + bytes;
}

/* The value cache. */

void footprint_limit_cache(struct state *s, uint64_t bytes)
{
    records_resize(&s->mvcc->records, u64_min(bytes, s->options.cache_bytes_max));
}

bool footprint_cache_overflows(const struct state *s)
{
    return s->mvcc->records.clean_bytes > s->mvcc->records.clean_bytes_max;
}

void footprint_expect_rows(struct state *s, uint64_t bytes)
{
    ASSERT(!s->restored);
    s->mvcc->restore_bytes = bytes;
}
