/*
 * fuzz_pb.c - the messages of the client API out of arbitrary protobuf; the first byte of the input
 * chooses which. What is accepted can be written as JSON, and pb_view reads it as pb_unpack does.
 */

#include "tests/fuzz/fuzz.h"

#include "base/assert.h"
#include "base/blob.h"
#include "base/mem.h"
#include "base/text/json.h"
#include "proto/configuration.pb-c.h"
#include "proto/election.pb-c.h"
#include "proto/health.pb-c.h"
#include "proto/live.pb-c.h"
#include "proto/lock.pb-c.h"
#include "proto/pb.h"
#include "proto/pb_json.h"
#include "proto/rpc.pb-c.h"

enum { ARENA_MAX = 1 << 22 };

static const ProtobufCServiceDescriptor *const services[] = {
    &api__kv__descriptor,   &api__maintenance__descriptor,   &api__cluster__descriptor,
    &api__auth__descriptor, &api__health__descriptor,        &api__lease__descriptor,
    &api__lock__descriptor, &api__election__descriptor,      &api__watch__descriptor,
    &api__live__descriptor, &api__configuration__descriptor,
};

/* Counts through the request and the response of each method, and then begins again. */
static const ProtobufCMessageDescriptor *type_of(uint8_t choice)
{
    unsigned method = choice / 2;
    size_t i = 0;
    for (; method >= services[i]->n_methods; i = (i + 1) % ARRAY_SIZE(services)) {
        method -= services[i]->n_methods;
    }
    const ProtobufCMethodDescriptor *m = &services[i]->methods[method];
    return choice % 2 == 0 ? m->input : m->output;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    const ProtobufCMessageDescriptor *type = type_of(data[0]);
    struct arena arena;
    struct buf text;
    struct json j = {.out = &text};
    ProtobufCMessage *m;
    arena_init(&arena, 4096, ARENA_MAX);
    buf_init(&text, SIZE_MAX / 2);
    int rc = pb_unpack(type, bytes_of(data + 1, size - 1), &arena, &m);
    ASSERT(rc == OK || rc == ERR_MALFORMED || rc == ERR_LIMIT);
    struct blob *packed = NULL;
    if (rc == OK) {
        pb_json_write(&j, NULL, m);
        packed = pb_blob(m);
    }
    arena_reset(&arena);
    int viewed = pb_view(type, bytes_of(data + 1, size - 1), &arena, &m);
    ASSERT(viewed == rc || viewed == ERR_LIMIT || rc == ERR_LIMIT); /* they need other memory */
    if (rc == OK && viewed == OK) {
        struct blob *again = pb_blob(m);
        ASSERT(bytes_equal(blob_bytes(again), blob_bytes(packed)));
        blob_unref(again);
    }
    blob_unref(packed);
    buf_release(&text);
    arena_release(&arena);
    return 0;
}
