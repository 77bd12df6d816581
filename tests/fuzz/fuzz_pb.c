/*
 * fuzz_pb.c - the messages of the client API out of arbitrary protobuf; the first byte of the input
 * chooses which. What is accepted can be written as JSON, and pb_view reads it as pb_unpack does.
 */

#include "tests/fuzz/fuzz.h"

#include "base/assert.h"
#include "base/blob.h"
#include "base/json.h"
#include "base/mem.h"
#include "proto/election.pb-c.h"
#include "proto/health.pb-c.h"
#include "proto/pb.h"
#include "proto/pb_json.h"
#include "proto/rpc.pb-c.h"

enum { ARENA_MAX = 1 << 22 };

static const ProtobufCServiceDescriptor *const services[2][4] = {
    {&api__kv__descriptor, &api__maintenance__descriptor, &api__cluster__descriptor,
     &api__health__descriptor},
    {&api__auth__descriptor, &api__lease__descriptor, &api__watch__descriptor,
     &api__election__descriptor},
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    const ProtobufCServiceDescriptor *service = services[data[0] / 128][data[0] % 4];
    const ProtobufCMethodDescriptor *method = &service->methods[data[0] / 4 % service->n_methods];
    const ProtobufCMessageDescriptor *type = data[0] / 64 % 2 == 0 ? method->input : method->output;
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
