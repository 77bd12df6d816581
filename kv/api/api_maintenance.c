/*
 * api_maintenance.c - etcdserverpb.Maintenance: Status and Alarm.
 */
#include <inttypes.h>
#include <stdio.h>

#include "base/version.h"
#include "kv/api/api_internal.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

static int maintenance_status(struct api_call *call, struct bytes in)
{
    char catching_up[96];
    char *errors[2];
    struct api *a = call->api;
    struct replica_status status;
    const struct consensus_status *c = &status.consensus;
    struct api_figures figures;
    Api__ResponseHeader header = API__RESPONSE_HEADER__INIT;
    Api__StatusResponse response = API__STATUS_RESPONSE__INIT;
    (void) in; /* StatusRequest has no fields */
    api_status(a, &status);
    a->options.figures(a->options.ctx, &figures);
    header.revision = status.revision;
    response.header = &header;
    response.version = SYNOD_API_VERSION;
    response.dbsize = (int64_t) figures.disk_size;
    response.dbsizeinuse = (int64_t) status.size_in_use;
    response.leader = c->leader;
    response.raftindex = c->commit;
    response.raftterm = c->epoch;
    response.raftappliedindex = status.applied;
    response.errors = errors;
    if (c->leader == 0 && c->role != ROLE_PROPOSER && !c->changing) {
        errors[response.n_errors++] = "etcdserver: no leader";
    }
    if (status.snapshot_from != 0) {
        (void) snprintf(catching_up, sizeof catching_up,
                        "catching up: %" PRIu64 " MB of a snapshot from node %u",
                        status.snapshot_bytes / 1000000, status.snapshot_from); /* it fits */
        errors[response.n_errors++] = catching_up;
    }
    response.storageversion = SYNOD_API_VERSION;
    response.synod_engine = (char *) (uintptr_t) engine_name(engine_by_id(c->engine));
    response.synod_role = (char *) (uintptr_t) consensus_role_name(c->role);
    response.synod_state_hash = status.hash;
    response.synod_last_index = c->last;
    response.synod_durable_index = status.durable_applied;
    response.synod_incarnation = status.incarnation;
    response.synod_configuration = c->configuration;
    api_answer(call, &header, &response.base);
    return OK;
}

/* etcd raises an alarm when its quota is used up or its data is corrupt. Here is no quota yet, and
 * a corrupt node stops: the list is empty. */
static int maintenance_alarm(struct api_call *call, struct bytes in)
{
    struct api *a = call->api;
    struct ProtobufCMessage *request;
    struct replica_status status;
    Api__ResponseHeader header = API__RESPONSE_HEADER__INIT;
    Api__AlarmResponse response = API__ALARM_RESPONSE__INIT;
    int err = pb_unpack(&api__alarm_request__descriptor, in, &a->arena, &request);
    if (err != OK) {
        return err;
    }
    if (((const Api__AlarmRequest *) request)->action != API__ALARM_REQUEST__ALARM_ACTION__GET) {
        api_finish(call, GRPC_UNIMPLEMENTED, "synod: this version has no alarms to set or clear");
        return OK;
    }
    api_status(a, &status);
    header.revision = status.revision;
    response.header = &header;
    api_answer(call, &header, &response.base);
    return OK;
}

const struct api_method api_maintenance_methods[] = {
    {"/etcdserverpb.Maintenance/Status", maintenance_status, 0},
    {"/etcdserverpb.Maintenance/Alarm", maintenance_alarm, 0},
    {NULL, NULL, 0},
};
