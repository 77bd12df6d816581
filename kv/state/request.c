/*
 * request.c - decodes and checks a request by the table of the part that answers it.
 */

#include "kv/state/request.h"

#include "base/enc.h"
#include "base/version.h"
#include "kv/state/state_internal.h"
#include "proto/pb.h"

enum { CALLER_SIZE = 8 + 8 };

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

struct blob *command_payload_new(struct bytes message, struct caller caller)
{
    struct blob *payload = blob_resize(blob_copy(message), message.size + CALLER_SIZE);
    enc_put_u64(payload->data + message.size, caller.user);
    enc_put_u64(payload->data + message.size + 8, caller.login);
    return payload;
}

struct caller command_open(struct command *command)
{
    bool has_caller = (command->tag & TAG_WITH_CALLER) != 0;
    command->tag = request_plain_tag(command->tag);
    if (!has_caller || command->payload.size < CALLER_SIZE) {
        return (struct caller){0};
    }
    command->payload.size -= CALLER_SIZE;
    const uint8_t *at = command->payload.data + command->payload.size;
    return (struct caller){enc_get_u64(at), enc_get_u64(at + 8)};
}

bool request_is_command(uint8_t tag)
{
    const struct request_type *type = request_type_find(request_plain_tag(tag));
    return type != NULL && !type->only_read;
}

uint16_t request_format(uint8_t tag)
{
    static const uint16_t formats[TAG_DATED] = {
        [TAG_PUT] = 4,          [TAG_DELETE] = 4,       [TAG_TXN] = 4,
        [TAG_COMPACT] = 4,      [TAG_LEASE_GRANT] = 4,  [TAG_LEASE_REVOKE] = 4,
        [TAG_LEASE_RENEW] = 4,  [TAG_LEASE_EXPIRE] = 4, [TAG_ALARM] = 4,
        [TAG_ALARM_CAUSES] = 4, [TAG_REFUSED] = 4,      [TAG_TICK] = 4,
        [TAG_RAISE] = 4,        [TAG_AUTH_ENABLE] = 4,  [TAG_AUTH_DISABLE] = 4,
        [TAG_USER_ADD] = 4,     [TAG_USER_DELETE] = 4,  [TAG_USER_PASSWORD] = 4,
        [TAG_USER_GRANT] = 4,   [TAG_USER_REVOKE] = 4,  [TAG_ROLE_ADD] = 4,
        [TAG_ROLE_DELETE] = 4,  [TAG_ROLE_GRANT] = 4,   [TAG_ROLE_REVOKE] = 4,
        [TAG_LEAP] = 6,         [TAG_AUTH_REPLACE_KEY] = 6,
    };
    const uint16_t format = formats[request_plain_tag(tag)];
    if (format != 0 && format < FORMAT_DATED_SESSIONS && (tag & TAG_DATED) != 0) {
        return FORMAT_DATED_SESSIONS;
    }
    return format;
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
