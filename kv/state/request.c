/*
 * request.c - decodes and checks a request by the table of the part that answers it.
 */

#include "kv/state/request.h"

#include "kv/state/state_internal.h"
#include "proto/pb.h"

#define PART_POINTER(name) &name##_part,
const struct part *const state_parts[PARTS_COUNT] = {STATE_PARTS(PART_POINTER)};

const struct request_type *request_type_find(uint8_t tag)
{
    for (uint32_t i = 0; i < PARTS_COUNT; i++) {
        const struct part *part = state_parts[i];
        for (uint32_t k = 0; k < part->requests_count; k++) {
            if (part->requests[k].tag == tag) {
                return &part->requests[k];
            }
        }
    }
    return NULL;
}

bool request_is_command(uint8_t tag)
{
    const struct request_type *type = request_type_find(tag);
    return type != NULL && !type->only_read;
}

int request_decode(uint8_t tag, struct bytes in, uint32_t txn_ops_max, struct arena *a,
                   struct request *ret_request)
{
    const struct request_type *type = request_type_find(tag);
    struct request request = {.type = type, .read = type != NULL && type->only_read};
    struct ProtobufCMessage *message;
    int err = type == NULL ? ERR_VERSION : pb_view(type->request, in, a, &message);
    if (err != OK) {
        return err;
    }
    request.message = message;
    err = type->check == NULL ? OK : type->check(&request, txn_ops_max);
    if (err == OK) {
        *ret_request = request;
    }
    return err;
}
