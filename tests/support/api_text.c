/*
 * api_text.c - see api_text.h.
 */
#include "tests/support/api_text.h"

#include <string.h>

#include "base/assert.h"
#include "proto/rpc.pb-c.h"

static void print(struct buf *out, const char *name, int64_t number)
{
    int err = buf_printf(out, "%s%lld", name, (long long) number);
    ASSERT(err == OK);
}

static void print_bytes(struct buf *out, ProtobufCBinaryData b)
{
    for (size_t i = 0; i < b.len; i++) {
        bool plain = b.data[i] > ' ' && b.data[i] < 127;
        int err = buf_printf(out, plain ? "%c" : "\\%02x", b.data[i]);
        ASSERT(err == OK);
    }
}

static void print_text(struct buf *out, const char *text)
{
    int err = buf_append(out, text, strlen(text));
    ASSERT(err == OK);
}

void api_print_record(const struct Api__KeyValue *kv, struct buf *out)
{
    print_text(out, " [");
    print_bytes(out, kv->key);
    print_text(out, "=");
    print_bytes(out, kv->value);
    print(out, " c=", kv->create_revision);
    print(out, " m=", kv->mod_revision);
    print(out, " v=", kv->version);
    print(out, " l=", kv->lease);
    print_text(out, "]");
}

static void print_records(Api__KeyValue *const *kvs, size_t count, struct buf *out)
{
    for (size_t i = 0; i < count; i++) {
        api_print_record(kvs[i], out);
    }
}

static const Api__ResponseHeader *print_lease(const ProtobufCMessage *response, struct buf *out)
{
    if (response->descriptor == &api__lease_grant_response__descriptor) {
        const Api__LeaseGrantResponse *r = (const Api__LeaseGrantResponse *) response;
        print(out, "grant id=", r->id);
        print(out, " ttl=", r->ttl);
        return r->header;
    }
    if (response->descriptor == &api__lease_time_to_live_response__descriptor) {
        const Api__LeaseTimeToLiveResponse *r = (const Api__LeaseTimeToLiveResponse *) response;
        print(out, "ttl=", r->ttl);
        print(out, " of ", r->grantedttl);
        for (size_t i = 0; i < r->n_keys; i++) {
            print_text(out, " ");
            print_bytes(out, r->keys[i]);
        }
        return r->header;
    }
    if (response->descriptor == &api__lease_leases_response__descriptor) {
        const Api__LeaseLeasesResponse *r = (const Api__LeaseLeasesResponse *) response;
        print_text(out, "leases");
        for (size_t i = 0; i < r->n_leases; i++) {
            print(out, " ", r->leases[i]->id);
        }
        return r->header;
    }
    if (response->descriptor == &api__lease_batch_response__descriptor) {
        print_text(out, "batch");
        return ((const Api__LeaseBatchResponse *) response)->header;
    }
    ASSERT(response->descriptor == &api__lease_revoke_response__descriptor);
    print_text(out, "revoke");
    return ((const Api__LeaseRevokeResponse *) response)->header;
}

/* Transactions in transactions: as deep as they nest. */
static void print_response(const ProtobufCMessage *response, struct buf *out)
{
    const Api__ResponseHeader *header = NULL;
    if (response->descriptor == &api__range_response__descriptor) {
        const Api__RangeResponse *r = (const Api__RangeResponse *) response;
        print(out, "range count=", r->count);
        print(out, " more=", r->more);
        print_records(r->kvs, r->n_kvs, out);
        header = r->header;
    } else if (response->descriptor == &api__put_response__descriptor) {
        const Api__PutResponse *r = (const Api__PutResponse *) response;
        print_text(out, "put");
        print_records(&r->prev_kv, r->prev_kv != NULL, out);
        header = r->header;
    } else if (response->descriptor == &api__delete_range_response__descriptor) {
        const Api__DeleteRangeResponse *r = (const Api__DeleteRangeResponse *) response;
        print(out, "delete deleted=", r->deleted);
        print_records(r->prev_kvs, r->n_prev_kvs, out);
        header = r->header;
    } else if (response->descriptor == &api__txn_response__descriptor) {
        const Api__TxnResponse *r = (const Api__TxnResponse *) response;
        print_text(out, r->succeeded ? "txn then {\n" : "txn else {\n");
        for (size_t i = 0; i < r->n_responses; i++) {
            print_response(&r->responses[i]->response_txn->base, out); /* or another kind */
        }
        print_text(out, "}");
        header = r->header;
    } else if (response->descriptor == &api__compaction_response__descriptor) {
        print_text(out, "compact");
        header = ((const Api__CompactionResponse *) response)->header;
    } else if (response->descriptor == &api__alarm_response__descriptor) {
        const Api__AlarmResponse *r = (const Api__AlarmResponse *) response;
        print_text(out, "alarms");
        for (size_t i = 0; i < r->n_alarms; i++) {
            print(out, " ", (int64_t) r->alarms[i]->memberid);
            print(out, ":", r->alarms[i]->alarm);
        }
        header = r->header;
    } else {
        header = print_lease(response, out);
    }
    print(out, " rev=", header->revision);
    print_text(out, "\n");
}

const char *api_text(const void *response, struct arena *a)
{
    struct buf text;
    buf_init(&text, SIZE_MAX / 2);
    print_response(response, &text);
    int err = buf_append(&text, "", 1);
    ASSERT(err == OK);
    const char *copy = (const char *) arena_copy(a, buf_bytes(&text)).data;
    buf_release(&text);
    return copy;
}
