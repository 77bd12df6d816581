/*
 * api_auth.c - etcdserverpb.Auth, as far as clients need it from an etcd whose auth is off.
 */
#include "kv/api/api_internal.h"
#include "proto/rpc.pb-c.h"

static int auth_status(struct api_call *call, const struct ProtobufCMessage *request)
{
    struct replica_status status;
    Api__ResponseHeader header = API__RESPONSE_HEADER__INIT;
    Api__AuthStatusResponse response = API__AUTH_STATUS_RESPONSE__INIT;
    (void) request; /* it has no fields */
    api_status(call->api, &status);
    header.revision = status.revision;
    response.header = &header;
    response.authrevision = 1; /* of an etcd that never had a user */
    api_answer(call, &header, &response.base);
    return OK;
}

/* After exactly these words, a client that was given a user name goes on without a token. */
static int auth_authenticate(struct api_call *call, const struct ProtobufCMessage *request)
{
    (void) request;
    api_finish(call, GRPC_FAILED_PRECONDITION, "etcdserver: authentication is not enabled");
    return OK;
}

const struct api_method api_auth_methods[] = {
    {"/etcdserverpb.Auth/AuthStatus", auth_status, NULL, 0, NULL},
    {"/etcdserverpb.Auth/Authenticate", auth_authenticate, NULL, 0, NULL},
    {0},
};
