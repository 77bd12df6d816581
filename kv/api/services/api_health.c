/*
 * api_health.c - whether this node can serve, and grpc.health.v1.Health, which asks for it.
 */
#include <string.h>

#include "kv/api/api_call.h"
#include "kv/replica/replica_conditions.h"
#include "proto/health.pb-c.h"

static uint32_t conditions_now(const struct replica *r)
{
    struct replica_status status;
    replica_status(r, &status);
    return replica_conditions(r, &status);
}

const char *api_replica_unhealthy(const struct replica *r, bool learner)
{
    const uint32_t own = learner ? CONDITION_BIT(CONDITION_LEARNER) : 0;
    return conditions_probe_words(conditions_now(r) | own);
}

bool api_serving(const struct api *a)
{
    return !conditions_have(conditions_now(api_replica(a)), CONDITION_NOT_SERVING);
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
