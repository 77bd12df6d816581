/*
 * state_result.c - results: what a request answers, first by revision, then with rows.
 *
 * A result is made while the index is in the state it describes; the rows behind it may come later,
 * when the state has moved on. So everything it needs from the index is copied, and garbage rows
 * that a waiting result may want are not deleted from the store before it has them (tickets).
 */

#include <protobuf-c/protobuf-c.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/state/mvcc.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

/* The struct and a small response fit; and it is one that malloc keeps at hand, below 1 KiB. */
enum { RESULT_CHUNK = 960 };

struct result *result_new(void)
{
    struct arena arena;
    arena_init(&arena, RESULT_CHUNK, SIZE_MAX);
    struct result *res = arena_alloc(&arena, sizeof *res);
    memset(res, 0, sizeof *res);
    res->arena = arena;
    res->items = &res->item_space;
    res->items_capacity = 1;
    res->spans = &res->span_space;
    res->spans_capacity = 1;
    return res;
}

void state_result_free(struct state_result *pub)
{
    if (pub == NULL) {
        return;
    }
    struct result *res = container_of(pub, struct result, pub);
    if (list_node_linked(&res->waiting)) {
        list_remove(&res->waiting);
    }
    for (uint32_t i = 0; i < res->items_count; i++) {
        blob_unref(res->items[i].row);
    }
    if (res->items != &res->item_space) {
        free(res->items);
    }
    if (res->spans != &res->span_space) {
        free(res->spans);
    }
    free(res->missing);
    struct arena arena = res->arena; /* it holds the result */
    arena_release(&arena);
}

/* Every response begins with a header. */
static Api__ResponseHeader **response_header(ProtobufCMessage *response)
{
    const ProtobufCFieldDescriptor *first = &response->descriptor->fields[0];
    ASSERT(first->descriptor == &api__response_header__descriptor);
    return (Api__ResponseHeader **) (void *) ((uint8_t *) response + first->offset);
}

void result_respond(struct result *res, ProtobufCMessage *response)
{
    res->pub.response = response;
    res->pub.header = *response_header(response);
}

void *run_response(struct run *run, const struct ProtobufCMessageDescriptor *type)
{
    if (run->res == NULL) {
        return NULL;
    }
    struct arena *a = &run->res->arena;
    ProtobufCMessage *response = arena_alloc(a, type->sizeof_message);
    Api__ResponseHeader *header = arena_alloc(a, sizeof *header);
    protobuf_c_message_init(type, response);
    api__response_header__init(header);
    header->revision = run->state->mvcc->revision;
    *response_header(response) = header;
    return response;
}

struct span *result_span(struct result *res, struct ProtobufCMessage *response)
{
    if (res->spans_count == res->spans_capacity) {
        res->spans_capacity *= 2;
        struct span *old = res->spans == &res->span_space ? NULL : res->spans;
        res->spans = xrealloc(old, res->spans_capacity * sizeof res->spans[0]);
        if (old == NULL) {
            res->spans[0] = res->span_space;
        }
    }
    struct span *span = &res->spans[res->spans_count++];
    *span = (struct span){.response = response, .first = res->items_count};
    return span;
}

struct item *result_item(struct result *res)
{
    ASSERT(res->spans_count > 0);
    if (res->items_count == res->items_capacity) {
        res->items_capacity *= 2;
        struct item *old = res->items == &res->item_space ? NULL : res->items;
        res->items = xrealloc(old, res->items_capacity * sizeof res->items[0]);
        if (old == NULL) {
            res->items[0] = res->item_space;
        }
    }
    struct item *item = &res->items[res->items_count++];
    *item = (struct item){.row_needed = true};
    res->spans[res->spans_count - 1].count++;
    return item;
}

/* Looks for the rows in memory and lists those that are not. */
static void result_gather(struct mvcc *m, struct result *res)
{
    uint32_t capacity = 0;
    res->pub.bytes += res->items_count * sizeof res->items[0];
    for (uint32_t i = 0; i < res->items_count; i++) {
        struct item *item = &res->items[i];
        if (!item->row_needed) {
            continue;
        }
        item->row = blob_ref(records_get(&m->records, item->mod));
        if (item->row == NULL) {
            ARRAY_GROW(res->missing, res->missing_count, capacity);
            res->missing[res->missing_count++] = i;
        } else {
            res->pub.bytes += item->row->size;
        }
    }
    res->pub.missing = res->missing_count;
}

void result_finish(struct state *s, struct result *res)
{
    result_gather(s->mvcc, res);
    if (res->missing_count == 0) {
        state_result_complete(s, &res->pub);
        return;
    }
    res->ticket = s->mvcc->ticket++;
    list_push_back(&s->mvcc->waiting, &res->waiting);
}

struct revision state_result_missing(const struct state_result *pub, uint32_t i)
{
    const struct result *res = container_of(pub, struct result, pub);
    ASSERT(i < res->missing_count);
    return res->items[res->missing[i]].mod;
}

void state_result_provide(struct state_result *pub, uint32_t i, struct blob *row)
{
    struct result *res = container_of(pub, struct result, pub);
    ASSERT(i < res->missing_count);
    ASSERT(!res->completed);
    struct item *item = &res->items[res->missing[i]];
    ASSERT(item->row == NULL);
    ASSERT(pub->missing > 0);
    item->row = blob_ref(row);
    pub->missing--;
}

/* Checks the rows that came from the store. Errors: ERR_COMPACTED, ERR_SESSION_EXPIRED,
 * ERR_CORRUPT. */
static int missing_check(struct mvcc *m, struct result *res)
{
    for (uint32_t i = 0; i < res->missing_count; i++) {
        const struct item *item = &res->items[res->missing[i]];
        struct row_record record;
        if (item->row == NULL) {
            /* Tickets keep rows that a fresh result waits for; a kept answer has no such right. */
            if (item->mod.main > m->compact) {
                return ERR_CORRUPT;
            }
            return res->replayed ? ERR_SESSION_EXPIRED : ERR_COMPACTED;
        }
        int err = row_record_check(item->mod, blob_bytes(item->row), &record);
        if (err != OK) {
            return err;
        }
        records_cache(&m->records, item->mod, item->row);
    }
    return OK;
}

/* Fills the item from its row. Errors: ERR_CORRUPT. */
static int item_read(struct item *item)
{
    struct row_record record;
    int err = row_record_parse(blob_bytes(item->row), &record);
    if (err != OK || record.tombstone) {
        return ERR_CORRUPT;
    }
    item->key = record.key;
    item->value = record.value;
    item->create = record.create;
    item->version = record.version;
    item->lease = record.lease;
    return OK;
}

/* The list that a repeated field wants. */
static Api__KeyValue **kvs_new(struct arena *a, const struct item *items, const struct span *span)
{
    Api__KeyValue *kvs = arena_alloc(a, span->count * sizeof kvs[0]);
    Api__KeyValue **list = arena_alloc(a, span->count * sizeof list[0]);
    for (uint32_t i = 0; i < span->count; i++) {
        const struct item *item = &items[i];
        api__key_value__init(&kvs[i]);
        kvs[i].key = PB_DATA(item->key);
        kvs[i].create_revision = item->create;
        kvs[i].mod_revision = item->mod.main;
        kvs[i].version = item->version;
        kvs[i].lease = item->lease;
        if (!span->keys_only) {
            kvs[i].value = PB_DATA(item->value);
        }
        list[i] = &kvs[i];
    }
    return list;
}

/* Puts the records into the response. Errors: ERR_CORRUPT. */
static int span_complete(struct result *res, struct span *span)
{
    struct item *items = res->items + span->first;
    bool more = false;
    for (uint32_t i = 0; i < span->count; i++) {
        int err = items[i].row_needed ? item_read(&items[i]) : OK;
        if (err != OK) {
            return err;
        }
    }
    if (span->late) {
        more = range_shape_late(&span->shape, items, &span->count);
    }
    if (span->count == 0) {
        return OK;
    }
    Api__KeyValue **list = kvs_new(&res->arena, items, span);
    if (span->response->descriptor == &api__range_response__descriptor) {
        Api__RangeResponse *response = (Api__RangeResponse *) span->response;
        response->kvs = list;
        response->n_kvs = span->count;
        response->more = response->more || more;
    } else if (span->response->descriptor == &api__put_response__descriptor) {
        ((Api__PutResponse *) span->response)->prev_kv = list[0];
    } else {
        ASSERT(span->response->descriptor == &api__delete_range_response__descriptor);
        Api__DeleteRangeResponse *response = (Api__DeleteRangeResponse *) span->response;
        response->prev_kvs = list;
        response->n_prev_kvs = span->count;
    }
    return OK;
}

void state_result_complete(struct state *s, struct state_result *pub)
{
    struct result *res = container_of(pub, struct result, pub);
    ASSERT(pub->missing == 0);
    ASSERT(!res->completed);
    res->completed = true;
    if (list_node_linked(&res->waiting)) {
        list_remove(&res->waiting);
    }
    pub->err = pub->err != OK ? pub->err : missing_check(s->mvcc, res);
    for (uint32_t i = 0; i < res->spans_count && pub->err == OK; i++) {
        pub->err = span_complete(res, &res->spans[i]);
    }
}
