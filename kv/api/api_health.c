/*
 * api_health.c - whether this node can serve, and grpc.health.v1.Health: Check, which asks for it.
 */
#include <string.h>

#include "kv/api/api_internal.h"
#include "proto/health.pb-c.h"
#include "proto/pb.h"

bool api_serving(const struct api *a)
{
    struct replica_status status;
    const struct consensus_status *c = &status.consensus;
    uint32_t present = 1;
    bool leads = false; /* who proposes is there; it need not have noticed that it is gone */

    replica_status(a->replica, &status);
    for (uint32_t i = 0; i < status.peers_count; i++) {
        present += status.peers[i].present;
        leads = leads || (status.peers[i].present && status.peers[i].id == c->proposer);
    }
    return !status.refusing &&
           (c->proposer == c->self || c->changing ? present > a->options.members_count / 2 : leads);
}

const char *api_unhealthy(const struct api *a)
{
    struct replica_status status;
    replica_status(a->replica, &status);
    if (status.snapshot_from != 0) {
        return "this node is catching up by a snapshot";
    }
    return api_serving(a) ? NULL : "no leader or no quorum";
}

static int health_check(struct api_call *call, struct bytes in)
{
    struct api *a = call->api;
    struct ProtobufCMessage *request;
    Api__HealthCheckResponse response = API__HEALTH_CHECK_RESPONSE__INIT;
    const char *service;
    int err = pb_unpack(&api__health_check_request__descriptor, in, &a->arena, &request);
    if (err != OK) {
        return err;
    }
    service = ((const Api__HealthCheckRequest *) request)->service;
    if (service[0] != '\0' && strcmp(service, "etcdserverpb.KV") != 0) {
        return ERR_NOT_FOUND;
    }
    response.status = api_unhealthy(a) == NULL
                          ? API__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVING
                          : API__HEALTH_CHECK_RESPONSE__SERVING_STATUS__NOT_SERVING;
    api_answer(call, NULL, &response.base);
    return OK;
}

const struct api_method api_health_methods[] = {
    {"/grpc.health.v1.Health/Check", health_check, 0},
    {NULL, NULL, 0},
};
