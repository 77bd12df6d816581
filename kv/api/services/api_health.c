/*
 * api_health.c - whether this node can serve, and grpc.health.v1.Health, which asks for it.
 */
#include <string.h>

#include "kv/api/api_call.h"
#include "proto/health.pb-c.h"
#include "proto/refusal.h"

static bool serving(const struct replica *r)
{
    struct replica_status status;
    const struct consensus_status *c = &status.consensus;
    struct membership voters;
    bool leads = false; /* who proposes is there; it need not have noticed that it is gone */

    replica_status(r, &status);
    configuration_voters(replica_members(r), &voters);
    uint32_t present = membership_rank(&voters, c->self) >= 0;
    for (uint32_t i = 0; i < status.peers_count; i++) {
        present += status.peers[i].present && status.peers[i].voter;
        leads = leads || (status.peers[i].present && status.peers[i].id == c->proposer);
    }
    return !status.refusing && !status.disk.refusing &&
           (c->proposer == c->self || c->changing ? present > voters.count / 2 : leads);
}

const char *api_replica_unhealthy(const struct replica *r, bool learner)
{
    struct replica_status status;
    replica_status(r, &status);
    if (replica_phase(r) == FORMATION_WAITING) {
        return REFUSAL_WAITING;
    }
    if (status.disk.log_deleted) {
        return "the log of this node was deleted";
    }
    if (status.disk.hangs != NULL) {
        return "the disk of this node hangs";
    }
    if (status.snapshot_from != 0) {
        return "this node is catching up by a snapshot";
    }
    if (status.space.snapshot_wait != SNAPSHOT_WAIT_NONE) {
        return "this node needs a snapshot, and its disk lacks the space";
    }
    if (status.stateless) {
        return "this node has lost its state, and waits for a peer that has one";
    }
    if (learner) {
        return "this node is a learner";
    }
    if (configuration_member(replica_members(r), status.consensus.self) == NULL) {
        return "this node was removed from the cluster";
    }
    if (!serving(r)) {
        return "RAFT NO LEADER"; /* etcd's words, in every engine */
    }
    return status.stuck_us != 0 ? REFUSAL_STUCK : NULL;
}

bool api_serving(const struct api *a)
{
    return serving(api_replica(a));
}

const char *api_unhealthy(const struct api *a)
{
    return api_replica_unhealthy(api_replica(a), api_node(a)->learner);
}

static bool service_known(const struct ProtobufCMessage *request)
{
    const char *service = ((const Api__HealthCheckRequest *) request)->service;
    return service[0] == '\0' || strcmp(service, "etcdserverpb.KV") == 0;
}

static Api__HealthCheckResponse__ServingStatus serving_status(bool healthy)
{
    return healthy ? API__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVING
                   : API__HEALTH_CHECK_RESPONSE__SERVING_STATUS__NOT_SERVING;
}

static int health_check(struct api_call *call, const struct ProtobufCMessage *request)
{
    Api__HealthCheckResponse response = API__HEALTH_CHECK_RESPONSE__INIT;
    if (!service_known(request)) {
        return ERR_NOT_FOUND;
    }
    response.status = serving_status(api_unhealthy(call->api) == NULL);
    api_answer(call, NULL, &response.base);
    return OK;
}

/* Like etcd, it lists only the server as a whole, whose name is empty. */
static int health_list(struct api_call *call, const struct ProtobufCMessage *request)
{
    Api__HealthCheckResponse status = API__HEALTH_CHECK_RESPONSE__INIT;
    Api__HealthListResponse__StatusesEntry entry = API__HEALTH_LIST_RESPONSE__STATUSES_ENTRY__INIT;
    Api__HealthListResponse__StatusesEntry *entries[] = {&entry};
    Api__HealthListResponse response = API__HEALTH_LIST_RESPONSE__INIT;
    (void) request; /* it has no fields */
    status.status = serving_status(api_unhealthy(call->api) == NULL);
    entry.value = &status;
    response.statuses = entries;
    response.n_statuses = 1;
    api_answer(call, NULL, &response.base);
    return OK;
}

struct health_watch {
    bool known;
    Api__HealthCheckResponse__ServingStatus sent;
};

static int health_watch(struct api_call *call, const struct ProtobufCMessage *request)
{
    struct health_watch *w = call->state;
    w->known = service_known(request);
    return OK;
}

static int health_pull(struct api_call *call)
{
    struct health_watch *w = call->state;
    Api__HealthCheckResponse response = API__HEALTH_CHECK_RESPONSE__INIT;
    response.status = w->known ? serving_status(api_node(call->api)->healthy)
                               : API__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVICE_UNKNOWN;
    if (response.status == w->sent) {
        return ERR_AGAIN;
    }
    w->sent = response.status;
    return api_send(call, NULL, &response.base);
}

static const struct api_stream_ops health_stream = {
    .state_size = sizeof(struct health_watch),
    .pull = health_pull,
};

const struct api_method api_health_methods[] = {
    {"/grpc.health.v1.Health/Check", health_check, &api__health_check_request__descriptor, 0, NULL,
     API_OPEN},
    {"/grpc.health.v1.Health/List", health_list, NULL, 0, NULL, API_OPEN},
    {"/grpc.health.v1.Health/Watch", health_watch, &api__health_check_request__descriptor, 0,
     &health_stream, API_OPEN},
    {0},
};
