/*
 * api_health.c - whether this node can serve, and grpc.health.v1.Health: Check, which asks for it.
 */
#include <string.h>

#include "kv/api/api_internal.h"
#include "proto/health.pb-c.h"

bool api_serving(const struct api *a)
{
    struct replica_status status;
    const struct consensus_status *c = &status.consensus;
    struct membership voters;
    bool leads = false; /* who proposes is there; it need not have noticed that it is gone */

    replica_status(a->replica, &status);
    configuration_voters(replica_members(a->replica), &voters);
    uint32_t present = membership_rank(&voters, c->self) >= 0;
    for (uint32_t i = 0; i < status.peers_count; i++) {
        present += status.peers[i].present && status.peers[i].voter;
        leads = leads || (status.peers[i].present && status.peers[i].id == c->proposer);
    }
    return !status.refusing &&
           (c->proposer == c->self || c->changing ? present > voters.count / 2 : leads);
}

const char *api_unhealthy(const struct api *a)
{
    struct replica_status status;
    replica_status(a->replica, &status);
    if (status.snapshot_from != 0) {
        return "this node is catching up by a snapshot";
    }
    if (status.stateless) {
        return "this node has lost its state, and waits for a peer that has one";
    }
    if (a->learner) {
        return "this node is a learner";
    }
    if (configuration_member(replica_members(a->replica), status.consensus.self) == NULL) {
        return "this node was removed from the cluster";
    }
    return api_serving(a) ? NULL : "no leader or no quorum";
}

static int health_check(struct api_call *call, const struct ProtobufCMessage *request)
{
    struct api *a = call->api;
    Api__HealthCheckResponse response = API__HEALTH_CHECK_RESPONSE__INIT;
    const char *service = ((const Api__HealthCheckRequest *) request)->service;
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
    {"/grpc.health.v1.Health/Check", health_check, &api__health_check_request__descriptor, 0},
    {0},
};
