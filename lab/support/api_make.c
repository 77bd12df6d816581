/*
 * api_make.c - see api_make.h.
 */

#include "lab/support/api_make.h"

#include <protobuf-c/protobuf-c.h>
#include <string.h>

#include "base/assert.h"
#include "kv/state/state_internal.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

ProtobufCBinaryData api_data(struct bytes data)
{
    return PB_DATA(data);
}

ProtobufCBinaryData api_data_text(const char *text)
{
    return api_data(bytes_str(text));
}

Api__RequestOp *api_op(Api__RequestOp *op, void *message)
{
    static const ProtobufCMessageDescriptor *const kinds[] = {
        &api__range_request__descriptor, &api__put_request__descriptor,
        &api__delete_range_request__descriptor, &api__txn_request__descriptor};
    uint32_t kind = API__REQUEST_OP__REQUEST_REQUEST_RANGE;
    while (kinds[kind - 1] != ((ProtobufCMessage *) message)->descriptor) {
        kind++;
        ASSERT(kind <= API__REQUEST_OP__REQUEST_REQUEST_TXN);
    }
    op->request_case = kind;
    op->request_txn = message;
    return op;
}

void *api_keep(const void *message, struct arena *a)
{
    size_t size = ((const ProtobufCMessage *) message)->descriptor->sizeof_message;
    return memcpy(arena_alloc(a, size), message, size);
}

uint8_t api_tag(const void *message)
{
    uint8_t tag = 1;
    const struct request_type *type = request_type_find(tag);
    while (type == NULL || type->request != ((const ProtobufCMessage *) message)->descriptor) {
        type = request_type_find(++tag);
        ASSERT(tag < TAG_WITH_CALLER);
    }
    return tag;
}

struct bytes api_bytes(const void *message, struct arena *a)
{
    size_t size = protobuf_c_message_get_packed_size(message);
    uint8_t *bytes = arena_alloc(a, size);
    size_t packed = protobuf_c_message_pack(message, bytes);
    ASSERT(packed == size);
    return bytes_of(bytes, size);
}
