/*
 * lease_expiry.c - see lease_expiry.h.
 */
#include "kv/state/lease/lease_expiry.h"

#include "base/mem.h"
#include "kv/state/request.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { ARENA_CHUNK = 16 << 10, ARENA_BYTES = 1 << 30 };

uint32_t lease_expiry_split(const struct command *command, struct blob ***ret_payloads)
{
    struct command plain = *command;
    const bool named = (command->tag & TAG_WITH_CALLER) != 0;
    const struct caller caller = named ? command_open(&plain) : (struct caller) {0};
    struct ProtobufCMessage *message = NULL;
    struct arena arena;
    uint32_t count = 0;
    arena_init(&arena, ARENA_CHUNK, ARENA_BYTES);
    if (pb_unpack(&api__lease_batch__descriptor, plain.payload, &arena, &message) == OK) {
        const Api__LeaseBatch *all = (const Api__LeaseBatch *) message;
        Api__LeaseBatch part = API__LEASE_BATCH__INIT;
        part.renewal = all->renewal;
        *ret_payloads = xcalloc(all->n_ids + 1, sizeof(struct blob *));
        for (; count <= all->n_ids; count++) {
            part.n_ids = count == 0 ? 0 : 1;
            part.ids = count == 0 ? NULL : &all->ids[count - 1];
            struct blob *bytes = pb_blob(&part.base);
            (*ret_payloads)[count] =
                named ? command_payload_new(blob_bytes(bytes), caller) : blob_ref(bytes);
            blob_unref(bytes);
        }
    }
    arena_release(&arena);
    return count;
}
