/*
 * api_kv.c - etcdserverpb.KV: Range, Put, DeleteRange, Txn, Compact.
 *
 * A request is decoded and checked here, at the node the client talks to; a write then goes into
 * the log as the very bytes the client sent.
 */
#include "kv/api/api_internal.h"

int api_execute(struct api_call *call, const struct ProtobufCMessage *none)
{
    struct bytes in = blob_bytes(call->message);
    struct api *a = call->api;
    const struct replica_write_args args = {
        .call = call->id,
        .deadline_us = call->deadline_us,
        .tag = call->method->tag,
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

const struct api_method api_kv_methods[] = {
    {"/etcdserverpb.KV/Range", api_execute, NULL, TAG_RANGE},
    {"/etcdserverpb.KV/Put", api_execute, NULL, TAG_PUT},
    {"/etcdserverpb.KV/DeleteRange", api_execute, NULL, TAG_DELETE},
    {"/etcdserverpb.KV/Txn", api_execute, NULL, TAG_TXN},
    {"/etcdserverpb.KV/Compact", api_execute, NULL, TAG_COMPACT},
    {0},
};
