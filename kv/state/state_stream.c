/*
 * state_stream.c - the sizes and the pages of a streamed result.
 *
 * state_collect.c walks the records of such a result once to measure them, and then once more, a
 * page at a time, to encode them.
 */
#include "kv/state/state_stream.h"

#include "base/assert.h"
#include "base/enc.h"
#include "base/mem.h"
#include "kv/state/mvcc/mvcc.h"
#include "proto/pb_packer.h"
#include "proto/rpc.pb-c.h"

enum { NUMBERS_BYTES_MAX = 8 << 20 }; /* This is enough for about a million records. */

void state_stream_above(struct state *s, size_t size)
{
    s->stream_bytes = size;
}

void state_stream_check_rows(struct state *s, bool on)
{
    s->stream_checks = on;
}

uint32_t state_stream_gaps(const struct state_result *res, const struct pb_gap **ret_gaps)
{
    const struct result *r = container_of(res, struct result, pub);
    *ret_gaps = res->streamed ? r->stream->gaps : NULL;
    return res->streamed ? r->spans_count : 0;
}

uint32_t state_page_records(const struct state_result *res, struct bytes *ret_last_key)
{
    const struct result *r = container_of(res, struct result, pub);
    const uint32_t count = r->spans_count == 0 ? 0 : r->spans[0].count;
    *ret_last_key = count == 0 ? bytes_of(NULL, 0) : span_last_key(&r->spans[0]);
    return count;
}

void state_stream_begin_page(struct state_result *res)
{
    struct result *r = container_of(res, struct result, pub);
    struct result_stream *stream = r->stream;
    ASSERT(res->done);
    ASSERT(stream->page.size == 0);
    if (!stream->encoding) {
        stream->encoding = true;
        stream_enter_span(r, 0);
    }
    struct blob *key = blob_copy(r->scan.range.key);
    blob_unref(stream->begin_key);
    stream->begin_key = key;
    stream->begin_span = r->span_at;
    stream->begin_record = r->sorted;
    stream->begin_numbers = stream->numbers_at;
    stream->planned = 0;
    stream->records = 0;
    r->scan.range.key = blob_bytes(key);
    res->done = false;
}

struct bytes state_stream_page(const struct state_result *res)
{
    return buf_bytes(&container_of(res, struct result, pub)->stream->page);
}

void state_stream_drop_page(struct state_result *res, bool again)
{
    struct result *r = container_of(res, struct result, pub);
    struct result_stream *stream = r->stream;
    ASSERT(res->done);
    buf_release(&stream->page);
    /* Its size would not do to find its end again: what a record costs changes with its key. */
    stream->records_max = again ? stream->records : 0;
    if (again) {
        stream_enter_span(r, stream->begin_span);
        r->sorted = stream->begin_record;
        stream->numbers_at = stream->begin_numbers;
        r->scan.range.key = blob_bytes(stream->begin_key);
    }
}

bool state_stream_delays_sweep(const struct state *s, const struct state_result *res)
{
    return res->streamed && container_of(res, struct result, pub)->oldest <= s->mvcc->compact;
}

/* Returns the number of the field that holds the span's records, or 0 if they are no KeyValues. */
static uint32_t records_field(const struct span *span)
{
    const ProtobufCMessageDescriptor *type = span->response->descriptor;
    for (uint32_t i = 0; i < type->n_fields; i++) {
        if (type->fields[i].descriptor == &api__key_value__descriptor) {
            return type->fields[i].id;
        }
    }
    return 0;
}

bool stream_allowed(const struct state *s, const struct result *res)
{
    /* Only a transaction has several spans, and those are all of one kind in this respect. */
    return s->stream_bytes > 0 && records_field(&res->spans[0]) != 0;
}

void stream_open(struct result *res)
{
    struct pb_gap *gaps = arena_alloc(&res->arena, res->spans_count * sizeof *gaps);
    for (uint32_t i = 0; i < res->spans_count; i++) {
        const struct span *span = &res->spans[i];
        gaps[i] = (struct pb_gap) {.message = span->response, .field = records_field(span)};
    }
    res->stream = arena_alloc(&res->arena, sizeof *res->stream);
    *res->stream = (struct result_stream) {.gaps = gaps};
    buf_init(&res->stream->page, SIZE_MAX / 2);
    buf_init(&res->stream->numbers, NUMBERS_BYTES_MAX);
    res->pub.streamed = true;
    stream_enter_span(res, 0);
}

void stream_close(struct result *res)
{
    buf_release(&res->stream->page);
    buf_release(&res->stream->numbers);
    blob_unref(res->stream->begin_key);
    res->stream = NULL;
}

void stream_enter_span(struct result *res, uint32_t at)
{
    res->span_at = at;
    res->sorted = 0;
    res->scan = (struct index_scan) {0};
    if (at < res->spans_count) {
        res->scan.range = res->spans[at].range;
        res->scan.before = res->spans[at].before;
    }
}

size_t stream_value_size(const Api__KeyValue *kv, uint32_t weight)
{
    const struct row_record bare = {.key = PB_BYTES(kv->key),
                                    .create = kv->create_revision,
                                    .version = kv->version,
                                    .lease = kv->lease};
    const size_t overhead = ROW_RECORD_KEY_SIZE + row_record_size(&bare);
    ASSERT(weight >= overhead);
    return weight - overhead;
}

/* The size of a field of bytes, or of a message. All field numbers here take one byte. */
static size_t field_size(size_t size)
{
    return 1 + enc_varint_size(size) + size;
}

size_t stream_measure(struct result *res, const struct span *span, const Api__KeyValue *kv,
                      size_t value_size)
{
    Api__KeyValue bare = *kv;
    bare.value = (ProtobufCBinaryData) {0};
    size_t size = field_size(protobuf_c_message_get_packed_size(&bare.base) +
                             (value_size == 0 ? 0 : field_size(value_size)));
    res->stream->gaps[span - res->spans].size += size;
    return size;
}

void stream_keep_numbers(struct result *res, struct revision mod, const Api__KeyValue *kv)
{
    const int64_t numbers[] = {mod.main, mod.sub, mod.main - kv->create_revision, kv->version,
                               kv->lease};
    uint8_t bytes[ARRAY_SIZE(numbers) * ENC_VARINT_MAX];
    size_t size = 0;
    for (size_t i = 0; i < ARRAY_SIZE(numbers); i++) {
        size += enc_put_varint(bytes + size, (uint64_t) numbers[i]);
    }
    if (buf_append(&res->stream->numbers, bytes, size) == OK) {
        res->held += size;
    }
}

bool stream_recall_numbers(struct result *res, struct revision mod, Api__KeyValue *kv)
{
    struct result_stream *stream = res->stream;
    const size_t left = stream->numbers.size - stream->numbers_at;
    struct reader r;
    if (left == 0) {
        return false;
    }
    reader_init(&r, bytes_of(stream->numbers.data + stream->numbers_at, left));
    if ((int64_t) reader_varint(&r) != mod.main || (int64_t) reader_varint(&r) != mod.sub) {
        return false;
    }
    kv->create_revision = mod.main - (int64_t) reader_varint(&r);
    kv->version = (int64_t) reader_varint(&r);
    kv->lease = (int64_t) reader_varint(&r);
    stream->numbers_at += left - reader_left(&r);
    return true;
}

/* A page that grew record by record would be copied again and again. This estimates its size from
 * the records that are planned, and from those that the current span still has. */
static size_t page_size_expected(const struct result *res)
{
    const struct result_stream *stream = res->stream;
    const uint32_t count = res->span_at < res->spans_count ? res->spans[res->span_at].count : 0;
    const uint64_t rest =
        count == 0 ? 0 : stream->gaps[res->span_at].size / count * (count - res->sorted);
    return u64_max(stream->planned, u64_min(stream->planned + rest, STREAM_PAGE_BYTES));
}

void stream_encode(struct result *res, const struct span *span, const Api__KeyValue *kv)
{
    struct result_stream *stream = res->stream;
    struct buf *page = &stream->page;
    const size_t size = protobuf_c_message_get_packed_size(&kv->base);
    const uint32_t field = stream->gaps[span - res->spans].field;
    const size_t reserve = span->keys_only || page->size > 0 ? 0 : page_size_expected(res);
    int err = buf_reserve(page, u64_max(field_size(size), reserve));
    ASSERT(err == OK); /* it has no limit */
    uint8_t *to = page->data + page->size;
    *to++ = (uint8_t) (field << 3 | PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED);
    to += enc_put_varint(to, size);
    (void) protobuf_c_message_pack(&kv->base, to);
    buf_advance(page, field_size(size));
}
