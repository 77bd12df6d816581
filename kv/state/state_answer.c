/*
 * state_answer.c - the answers that client sessions keep (kv/state/session/session.h): a single
 * record by its revision, a range by what was asked. So keeping one costs little, however large it
 * is. A retry reads the history again; if a compaction has taken that, the retry is answered as
 * expired.
 *
 *     released varint | size varint, the response without its records |
 *     for each range, put and delete in it, in order:
 *         flags u8 (1 a record, 2 keys only, 4 a range, 8 count only)
 *         a record: its revision: main varint, sub varint
 *         a range: the revision that it was read before | key and end, each behind its size |
 *                  the numbers of struct range_shape (varints)
 *
 * The recursion is as deep as transactions nest: PB_DEPTH_MAX at most.
 */

#include <protobuf-c/protobuf-c.h>
#include <string.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/mem.h"
#include "kv/state/put.h"
#include "kv/state/state_internal.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { FLAG_RECORD = 1, FLAG_KEYS_ONLY = 2, FLAG_RANGE = 4, FLAG_COUNT_ONLY = 8 };
enum { SHAPE_NUMBERS = sizeof(struct range_shape) / sizeof(int64_t) };

/* A walk over a response, writing (`from`) or reading. */
struct walk {
    const struct result *from;
    uint32_t spans; /* written */
    struct buf *out;
    struct result *to;
    struct reader *in;
};

static struct bytes get_sized(struct reader *r)
{
    uint64_t size = reader_varint(r);
    return reader_bytes(r, (size_t) u64_min(size, reader_left(r) + 1));
}

static void put_span(struct walk *w, const ProtobufCMessage *response)
{
    if (w->spans == w->from->spans_count || w->from->spans[w->spans].response != response) {
        put_u8(w->out, 0);
        return;
    }
    const struct span *span = &w->from->spans[w->spans++];
    bool range = span->source == SOURCE_RANGE;
    struct revision revision = range ? span->before : span_record(span);
    put_u8(w->out,
           (uint8_t) ((range ? FLAG_RANGE : FLAG_RECORD) | (span->keys_only ? FLAG_KEYS_ONLY : 0) |
                      (span->count_only ? FLAG_COUNT_ONLY : 0)));
    put_varint(w->out, (uint64_t) revision.main);
    put_varint(w->out, (uint64_t) revision.sub);
    if (range) {
        int64_t numbers[SHAPE_NUMBERS];
        memcpy(numbers, &span->shape, sizeof numbers);
        put_sized(w->out, span->range.key);
        put_sized(w->out, span->range.end);
        for (uint32_t i = 0; i < SHAPE_NUMBERS; i++) {
            put_varint(w->out, (uint64_t) numbers[i]);
        }
    }
}

static void get_span(struct walk *w, ProtobufCMessage *response)
{
    struct reader *r = w->in;
    struct revision revision;
    uint8_t flags = reader_u8(r);
    if (flags == 0) {
        return;
    }
    revision.main = (int64_t) reader_varint(r);
    revision.sub = (int64_t) reader_varint(r);
    r->failed = r->failed || revision.main <= 0 || (uint64_t) revision.sub > UINT32_MAX;
    bool single = (flags & FLAG_RANGE) == 0;
    struct span *span =
        result_span(w->to, response, single ? (struct revision){INT64_MAX, 0} : revision);
    span->keys_only = (flags & FLAG_KEYS_ONLY) != 0;
    span->count_only = (flags & FLAG_COUNT_ONLY) != 0;
    if (single) {
        result_record(w->to, span, &(struct index_item){.mod = revision});
        return;
    }
    int64_t numbers[SHAPE_NUMBERS];
    struct index_range range = {.key = get_sized(r)};
    range.end = get_sized(r);
    for (uint32_t i = 0; i < SHAPE_NUMBERS; i++) {
        numbers[i] = (int64_t) reader_varint(r);
    }
    memcpy(&span->shape, numbers, sizeof numbers);
    r->failed = r->failed || bytes_empty(range.key) || (uint64_t) span->shape.descend > 1;
    if (!r->failed) {
        result_range(w->to, span, &range);
    }
}

static void walk(struct walk *w, ProtobufCMessage *response)
{
    const ProtobufCMessageDescriptor *type = response->descriptor;
    if (type == &api__txn_response__descriptor) {
        const Api__TxnResponse *txn = (const Api__TxnResponse *) response;
        for (size_t i = 0; i < txn->n_responses; i++) {
            if (txn->responses[i]->response_case != API__RESPONSE_OP__RESPONSE__NOT_SET) {
                walk(w, &txn->responses[i]->response_txn->base); /* or another: all are pointers */
            }
        }
    } else if (type == &api__range_response__descriptor || type == &api__put_response__descriptor ||
               type == &api__delete_range_response__descriptor) {
        if (w->from != NULL) {
            put_span(w, response);
        } else {
            get_span(w, response);
        }
    }
}

void answer_encode(const struct result *res, struct buf *out)
{
    struct walk w = {.from = res, .out = out};
    size_t size = protobuf_c_message_get_packed_size(res->pub.response);
    put_varint(out, (uint64_t) res->pub.released);
    put_varint(out, size);
    int err = buf_reserve(out, size);
    ASSERT(err == OK);
    buf_advance(out, protobuf_c_message_pack(res->pub.response, out->data + out->size));
    walk(&w, (ProtobufCMessage *) (uintptr_t) res->pub.response);
    ASSERT(w.spans == res->spans_count);
}

int answer_decode(struct bytes in, const struct ProtobufCMessageDescriptor *type,
                  struct result *res)
{
    ProtobufCMessage *response;
    struct reader r;
    struct walk w = {.to = res, .in = &r};
    reader_init(&r, in);
    res->pub.released = (int64_t) reader_varint(&r);
    uint64_t size = reader_varint(&r);
    int err = size > reader_left(&r)
                  ? ERR_CORRUPT
                  : pb_unpack(type, reader_bytes(&r, (size_t) size), &res->arena, &response);
    if (err == OK) {
        result_respond(res, response);
        walk(&w, response);
    }
    if (err != OK || r.failed || reader_left(&r) != 0 || res->pub.header == NULL) {
        res->spans_count = 0;
        return ERR_CORRUPT;
    }
    return OK;
}
