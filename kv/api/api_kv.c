/*
 * api_kv.c - etcdserverpb.KV: Range, Put, DeleteRange, Txn, Compact.
 *
 * A request is decoded and checked here, at the node the client talks to; a write then goes into
 * the log as the very bytes the client sent.
 */
#include "kv/api/api_internal.h"
#include "proto/pb.h"

int api_execute(struct api_call *call, const struct ProtobufCMessage *none)
{
    struct bytes in = blob_bytes(call->message);
    struct api *a = call->api;
    const struct replica_write_args args = {
        .call = call->id,
        .deadline_us = call->deadline_us,
        .tag = call->tag,
        .request = in,
        .session = call->session,
        .sequence = call->sequence,
    };
    struct request request;
    int err = request_decode(args.tag, in, a->options.txn_ops_max, &a->arena, &request);

    (void) none;
    if (err != OK) {
        return err;
    }
    if (a->learner && !request.serializable) {
        return ERR_LEARNER;
    }
    call->read = request.read;
    call->serializable = request.serializable;
    if (request.read) {
        return api_read(call);
    }
    err = replica_write(a->replica, &args);
    if (err == OK) {
        api_submitted(call);
    }
    return err;
}

int api_request(struct api_call *call, uint8_t tag, const struct ProtobufCMessage *request,
                void (*answer)(struct api_call *, const struct replica_reply *))
{
    ASSERT(!call->submitted);
    api_message_drop(call);
    call->message = pb_blob(request);
    call->connection->requests += call->message->size;
    call->tag = tag;
    call->answer = answer;
    call->session = 0; /* the client's sequence number names one command, not several */
    call->sequence = 0;
    api_set_deadline(call, UINT64_MAX);
    arena_reset(&call->api->arena);
    return api_execute(call, NULL);
}

const struct api_method api_kv_methods[] = {
    {"/etcdserverpb.KV/Range", api_execute, NULL, TAG_RANGE, NULL},
    {"/etcdserverpb.KV/Put", api_execute, NULL, TAG_PUT, NULL},
    {"/etcdserverpb.KV/DeleteRange", api_execute, NULL, TAG_DELETE, NULL},
    {"/etcdserverpb.KV/Txn", api_execute, NULL, TAG_TXN, NULL},
    {"/etcdserverpb.KV/Compact", api_execute, NULL, TAG_COMPACT, NULL},
    {0},
};
