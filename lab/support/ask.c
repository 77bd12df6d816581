/*
 * ask.c - requests of clients, and what answers say.
 */
#include "lab/support/ask.h"

#include <protobuf-c/protobuf-c.h>

#include "base/assert.h"
#include "lab/support/api_make.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

static void pack(const void *message, struct buf *out)
{
    int err = pb_pack(message, out);
    ASSERT(err == OK); /* no limit */
}

void ask_get(struct buf *out, struct bytes key, bool serializable)
{
    pack(API_RANGE(key, .serializable = serializable), out);
}

void ask_put(struct buf *out, struct bytes key, struct bytes value)
{
    pack(API_PUT(key, value), out);
}

void ask_delete(struct buf *out, struct bytes key)
{
    pack(API_DELETE(key), out);
}

void ask_compact(struct buf *out, int64_t revision, bool physical)
{
    pack(API_COMPACT(revision, .physical = physical), out);
}

void ask_pair(struct buf *out, const struct ask_pair *ask)
{
    Api__RequestOp *ops[] = {
        API_OP(API_RANGE(ask->keys[0])),
        API_OP(API_RANGE(ask->keys[1])),
        API_OP(API_PUT(ask->keys[0], ask->values[0])),
        API_OP(API_PUT(ask->keys[1], ask->values[1])),
    };
    uint32_t count = (ask->reads ? 2U : 0U) + (ask->writes ? 2U : 0U);
    pack(API_TXN(.success = ask->reads ? ops : ops + 2, .n_success = count), out);
}

void ask_put_if(struct buf *out, const struct ask_put_if *ask)
{
    Api__Compare *compare = ask->expected.size > 0
                                ? API_COMPARE_VALUE(ask->key, EQUAL, ask->expected)
                                : API_COMPARE(ask->key, MOD, EQUAL, ask->mod);
    pack(API_TXN(API_IF(compare), API_THEN(API_OP(API_PUT(ask->key, ask->value))),
                 API_ELSE(API_OP(API_RANGE(ask->key)))),
         out);
}

static void tell_range(const Api__RangeResponse *range, struct told *told)
{
    if (told->reads < 2 && range->n_kvs > 0) {
        const Api__KeyValue *kv = range->kvs[0];
        told->keys[told->reads] =
            (struct told_key){true, PB_BYTES(kv->value), kv->mod_revision, kv};
    }
    if (range->n_kvs > 1 || range->count != (int64_t) range->n_kvs || range->more) {
        told->miscounted = range;
    }
    told->reads++;
}

static int64_t revision_of(const Api__ResponseHeader *header)
{
    return header == NULL ? 0 : header->revision;
}

void told_of(const struct ProtobufCMessage *response, struct told *ret_told)
{
    const ProtobufCMessageDescriptor *type = response->descriptor;
    struct told told = {0};
    if (type == &api__range_response__descriptor) {
        const Api__RangeResponse *range = (const Api__RangeResponse *) response;
        told.revision = revision_of(range->header);
        tell_range(range, &told);
    } else if (type == &api__put_response__descriptor) {
        told.revision = revision_of(((const Api__PutResponse *) response)->header);
    } else if (type == &api__delete_range_response__descriptor) {
        const Api__DeleteRangeResponse *del = (const Api__DeleteRangeResponse *) response;
        told.revision = revision_of(del->header);
        told.deleted = del->deleted;
    } else if (type == &api__compaction_response__descriptor) {
        told.revision = revision_of(((const Api__CompactionResponse *) response)->header);
    } else if (type == &api__txn_response__descriptor) {
        const Api__TxnResponse *txn = (const Api__TxnResponse *) response;
        told.revision = revision_of(txn->header);
        told.succeeded = txn->succeeded;
        told.parts = (uint32_t) txn->n_responses;
        for (size_t i = 0; i < txn->n_responses; i++) {
            if (txn->responses[i]->response_case == API__RESPONSE_OP__RESPONSE_RESPONSE_RANGE) {
                tell_range(txn->responses[i]->response_range, &told);
            }
        }
    }
    *ret_told = told;
}
