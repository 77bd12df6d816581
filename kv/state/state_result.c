/*
 * state_result.c - results: a response, and spans that say which records belong into it.
 */

#include <protobuf-c/protobuf-c.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/state/mvcc/mvcc.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

/* The struct and a small response fit; and it is one that malloc keeps at hand, below 1 KiB. */
enum { RESULT_CHUNK = 992 };

struct result *result_new(void)
{
    struct arena arena;
    arena_init(&arena, RESULT_CHUNK, SIZE_MAX);
    struct result *res = arena_alloc(&arena, sizeof *res);
    memset(res, 0, sizeof *res);
    res->arena = arena;
    res->oldest = INT64_MAX;
    return res;
}

/* It reads the state no more. */
static void result_close(struct result *res)
{
    if (list_node_linked(&res->open)) {
        list_remove(&res->open);
    }
    if (list_node_linked(&res->listing.node)) {
        list_remove(&res->listing.node);
    }
}

bool state_result_shed(struct state_result *pub, size_t *budget)
{
    struct result *res = container_of(pub, struct result, pub);
    result_close(res);
    if (res->stream != NULL) {
        stream_close(res);
    }
    if (!result_shed_rows(res, budget)) {
        return false;
    }
    for (size_t size; (size = arena_shed(&res->arena)) > 0;) {
        *budget -= u64_min(*budget, size);
        if (*budget == 0) {
            return false;
        }
    }
    blob_unref(res->cursor);
    free(res->missing);
    struct arena arena = res->arena; /* it holds the result */
    arena_release(&arena);
    return true;
}

void state_result_free(struct state_result *pub)
{
    size_t budget = SIZE_MAX;
    if (pub != NULL) {
        (void) state_result_shed(pub, &budget);
    }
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

struct span *result_span(struct result *res, struct ProtobufCMessage *response,
                         struct revision before)
{
    if (res->spans_count == res->spans_capacity) {
        const struct span *old = res->spans;
        res->spans_capacity = old == NULL ? 1 : 4 * res->spans_capacity;
        res->spans = arena_alloc(&res->arena, res->spans_capacity * sizeof *old);
        if (old != NULL) {
            memcpy(res->spans, old, res->spans_count * sizeof *old);
        }
    }
    struct span *span = &res->spans[res->spans_count++];
    *span = (struct span){.response = response, .before = before};
    res->oldest = before.main < res->oldest ? before.main : res->oldest;
    return span;
}

void result_range(struct result *res, struct span *span, const struct index_range *range)
{
    uint8_t *key = arena_alloc(&res->arena, range->key.size + 1);
    memcpy(key, range->key.data, range->key.size);
    key[range->key.size] = 0;
    span->source = SOURCE_RANGE;
    span->range.key = bytes_of(key, range->key.size);
    span->range.end = bytes_empty(range->end) ? bytes_of(key, range->key.size + 1)
                                              : arena_copy(&res->arena, range->end);
}

void result_finish(struct state *s, struct result *res, uint32_t units)
{
    res->pub.done = res->pub.err != OK || res->spans_count == 0;
    if (!res->pub.done) {
        result_step(s, res, units);
    }
    if (res->pub.done && (res->stream == NULL || res->pub.err != OK)) {
        result_close(res);
    } else if (!list_node_linked(&res->open)) {
        list_push_back(&s->mvcc->results, &res->open);
    }
}

void state_result_step(struct state *s, struct state_result *pub)
{
    ASSERT(!pub->done);
    result_finish(s, container_of(pub, struct result, pub), s->options.step);
}
