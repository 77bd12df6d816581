/*
 * mvcc_range.c - reading ranges: which keys, as of when. state_collect.c finds their records.
 */

#include <protobuf-c/protobuf-c.h>
#include <string.h>

#include "base/assert.h"
#include "kv/state/mvcc/mvcc.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

STATIC_ASSERT((int) TARGET_VALUE == (int) API__RANGE_REQUEST__SORT_TARGET__VALUE, "one numbering");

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

static struct range_shape shape_of(const Api__RangeRequest *r)
{
    return (struct range_shape){
        .limit = r->limit,
        .descend = r->sort_order == API__RANGE_REQUEST__SORT_ORDER__DESCEND,
        .target = r->sort_target,
        .min_mod = r->min_mod_revision,
        .max_mod = r->max_mod_revision,
        .min_create = r->min_create_revision,
        .max_create = r->max_create_revision,
    };
}

struct ProtobufCMessage *mvcc_range(struct run *run, const struct ProtobufCMessage *message)
{
    const Api__RangeRequest *r = (const Api__RangeRequest *) message;
    const struct index_range range = {PB_BYTES(r->key), PB_BYTES(r->range_end)};
    const struct revision before =
        r->revision > 0 ? (struct revision){r->revision + 1, 0} : run->next;
    struct index_item item;
    Api__RangeResponse *response = run_response(run, &api__range_response__descriptor);
    if (response == NULL) {
        return NULL;
    }
    if (!bytes_empty(range.end) || (r->min_mod_revision | r->max_mod_revision |
                                    r->min_create_revision | r->max_create_revision) != 0) {
        struct span *span = result_span(run->res, &response->base, before);
        result_range(run->res, span, &range);
        span->shape = shape_of(r);
        span->keys_only = r->keys_only;
        span->count_only = r->count_only;
    } else if (index_get(run->state->mvcc->index, range.key,
                         r->revision > 0 ? r->revision : run->state->mvcc->revision, &item)) {
        response->count = 1;
        if (!r->count_only) {
            struct span *span = result_span(run->res, &response->base, before);
            result_record(run->res, span, &item);
            span->keys_only = r->keys_only;
        }
    }
    return &response->base;
}

struct ProtobufCMessage *mvcc_page(struct run *run, const struct ProtobufCMessage *message)
{
    struct ProtobufCMessage *response = mvcc_range(run, message);
    if (run->res != NULL && run->res->spans_count > 0) {
        run->res->spans[0].page = true;
    }
    return response;
}
