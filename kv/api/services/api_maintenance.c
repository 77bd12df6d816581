/*
 * api_maintenance.c - etcdserverpb.Maintenance, but for the stream of api_snapshot.c.
 */
#include <inttypes.h>

#include "base/mem.h"
#include "base/text/text.h"
#include "base/version.h"
#include "kv/api/api_call.h"
#include "kv/replica/replica_conditions.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

/* As etcd prints it: what is zero is left out. */
static char *alarm_text(struct arena *arena, const struct alarm *alarm)
{
    const ProtobufCEnumValue *type =
        protobuf_c_enum_descriptor_get_value(&api__alarm_type__descriptor, alarm->type);
    return text_in(arena, "%salarm:%s",
                   alarm->member == 0 ? "" : text_in(arena, "memberID:%" PRIu64 " ", alarm->member),
                   type != NULL ? type->name : text_in(arena, "%" PRId32, alarm->type));
}

/* Returns the condition's words with its figures. */
static char *error_text(struct arena *arena, enum condition condition,
                        const struct replica_status *status)
{
    enum { MILLION = 1000 * 1000 };
    const char *words = condition_status_words(condition);
    const struct disk_status *disk = &status->disk;
    switch (condition) {
    case CONDITION_DISK_HANGS:
        return text_in(arena, "%s%s hangs (%" PRIu64 " s)", words, disk->hangs,
                       u64_max(disk->log_wait_us, disk->state_wait_us) / MILLION);
    case CONDITION_STUCK:
        return text_in(arena, "%s (%" PRIu64 " s)", words, status->stuck_us / MILLION);
    case CONDITION_SNAPSHOT:
        return text_in(arena, "%s%" PRIu64 " MB of a snapshot from node %u", words,
                       status->snapshot_bytes / MILLION, status->snapshot_from);
    case CONDITION_LACKS_SPACE:
        return text_in(arena, "%s%" PRIu64 " MB more disk space%s", words,
                       (status->space.snapshot_missing + MILLION - 1) / MILLION,
                       status->space.snapshot_wait == SNAPSHOT_WAIT_QUORUM
                           ? ", or a quorum of other voters with a newer state"
                           : "");
    default:
        return PB_TEXT(words);
    }
}

static void add_conditions(struct api *a, uint32_t set, const struct replica_status *status,
                           Api__StatusResponse *response)
{
    for (enum condition c = 0; c < CONDITIONS; c++) {
        if (conditions_have(set, c) && condition_status_words(c) != NULL) {
            response->errors[response->n_errors++] = error_text(api_arena(a), c, status);
        }
    }
}

/* etcd's own error comes first, and then what holds up the writes. */
static void add_errors(struct api *a, const struct replica_status *status, const char *damage,
                       Api__StatusResponse *response)
{
    const uint32_t set = replica_conditions(api_replica(a), status);
    const uint32_t first = CONDITION_BIT(CONDITION_NO_LEADER);
    const uint32_t second = CONDITION_BIT(CONDITION_DISK_HANGS) | CONDITION_BIT(CONDITION_STUCK) |
                            CONDITION_BIT(CONDITION_RETRYING);
    char **errors = arena_alloc(api_arena(a), (CONDITIONS + status->alarms_count) * sizeof *errors);
    response->errors = errors;
    add_conditions(a, set & first, status, response);
    add_conditions(a, set & second, status, response);
    if (damage != NULL) {
        errors[response->n_errors++] = PB_TEXT(damage);
    }
    add_conditions(a, set & ~(first | second), status, response);
    for (uint32_t i = 0; i < status->alarms_count; i++) {
        errors[response->n_errors++] = alarm_text(api_arena(a), &status->alarms[i]);
    }
}

Api__StatusResponse *api_status_response(struct api_call *call)
{
    struct api *a = call->api;
    struct replica_status status;
    const struct consensus_status *c = &status.consensus;
    struct api_figures figures;
    Api__StatusResponse *response = arena_alloc(api_arena(a), sizeof *response);
    api__status_response__init(response);
    api_status(a, &status);
    api_options(a)->figures(api_options(a)->ctx, &figures);
    response->header = arena_alloc(api_arena(a), sizeof *response->header);
    api__response_header__init(response->header);
    response->header->revision = status.revision;
    response->version = SYNOD_API_VERSION;
    response->dbsize = (int64_t) figures.disk_size;
    response->dbsizeinuse = (int64_t) status.size_in_use;
    response->leader = c->leader;
    response->raftindex = c->commit;
    response->raftterm = c->epoch;
    response->raftappliedindex = status.applied;
    response->islearner = api_node(a)->learner;
    response->dbsizequota = status.space.quota == 0 ? -1 : (int64_t) status.space.quota;
    add_errors(a, &status, figures.damage, response);
    response->downgradeinfo = arena_alloc(api_arena(a), sizeof *response->downgradeinfo);
    api__downgrade_info__init(response->downgradeinfo); /* no downgrade is ever in progress */
    response->storageversion = SYNOD_API_VERSION;
    response->synod_version = SYNOD_VERSION;
    response->synod_format = status.format;
    response->synod_format_max = FORMAT_NEWEST;
    response->synod_date = call->dated ? status.date : 0;
    response->synod_date_is_old = status.date_is_old;
    response->synod_engine = PB_TEXT(engine_name(engine_by_id(c->engine)));
    response->synod_role = PB_TEXT(consensus_role_name(c->role));
    /* From one hash to the next, a user could try out what others have written. */
    response->synod_state_hash = api_check_root(call) == OK ? status.hash : 0;
    response->synod_last_index = c->last;
    response->synod_durable_index = status.durable_applied;
    response->synod_incarnation = status.incarnation;
    response->synod_configuration = c->configuration;
    response->synod_quota_percent = status.space.quota_percent;
    response->synod_memory_percent = status.space.memory_percent;
    response->synod_scrub_rounds = figures.scrub_rounds;
    response->synod_scrub_percent = figures.scrub_percent;
    response->synod_disk_percent = status.space.disk_percent;
    return response;
}

static int maintenance_status(struct api_call *call, const struct ProtobufCMessage *request)
{
    Api__StatusResponse *response = api_status_response(call);
    (void) request; /* StatusRequest has no fields */
    api_answer(call, response->header, &response->base);
    return OK;
}

static void answer_defragmented(struct api_call *call, const struct replica_reply *reply)
{
    Api__DefragmentResponse response = API__DEFRAGMENT_RESPONSE__INIT; /* etcd sends no header */
    if (reply->err == OK) {
        api_answer(call, NULL, &response.base);
    } else {
        api_fail(call, reply->err);
    }
}

static int maintenance_defragment(struct api_call *call, const struct ProtobufCMessage *request)
{
    (void) request; /* it has no fields */
    return api_await(call, replica_defragment(api_replica(call->api), call->id),
                     answer_defragmented);
}

/* A HashResponse is a HashKVResponse with its first two fields. */
static void answer_hash(struct api_call *call, const struct replica_reply *reply)
{
    Api__ResponseHeader header = API__RESPONSE_HEADER__INIT;
    Api__HashKVResponse response = API__HASH_KVRESPONSE__INIT;
    int err = reply->err != OK ? reply->err : api_check_root(call); /* the rows may be newer */
    if (err != OK) {
        api_fail(call, err);
        return;
    }
    const struct scan *scan = &reply->view->scan;
    header.revision = scan->revision;
    response.header = &header;
    response.hash = scan->hash;
    if (call->method->request != NULL) {
        response.compact_revision = scan->compact_revision;
        response.hash_revision = scan->up_to != 0 ? scan->up_to : scan->revision;
    }
    api_answer(call, &header, &response.base);
}

/* Hash has no request. */
static int maintenance_hash(struct api_call *call, const struct ProtobufCMessage *request)
{
    const struct replica_scan_args args = {
        .call = call->id,
        .deadline_us = call->deadline_us,
        .revision = request == NULL ? 0 : ((const Api__HashKVRequest *) request)->revision,
    };
    return api_await(call, replica_scan(api_replica(call->api), &args), answer_hash);
}

/* One answer, which may take longer than the request time-out. */
static const struct api_stream_ops lasting = {0};

static void answer_moved(struct api_call *call, const struct replica_reply *reply)
{
    Api__ResponseHeader header = API__RESPONSE_HEADER__INIT;
    Api__MoveLeaderResponse response = API__MOVE_LEADER_RESPONSE__INIT;
    response.header = &header;
    if (reply->err == OK) {
        api_answer(call, &header, &response.base);
    } else if (reply->err == ERR_NOT_FOUND || reply->err == ERR_MEMBER_BEHIND) {
        api_finish(call, GRPC_FAILED_PRECONDITION, "etcdserver: bad leader transferee");
    } else {
        api_fail(call, reply->err);
    }
}

/* Only the leader takes it, as in etcd. So in Basic Paxos nobody does. */
static int maintenance_move_leader(struct api_call *call, const struct ProtobufCMessage *request)
{
    uint32_t to = api_member_id(((const Api__MoveLeaderRequest *) request)->targetid);
    struct replica_status status;
    api_status(call->api, &status);
    if (status.consensus.role != ROLE_LEADER) {
        return ERR_NOT_LEADER;
    }
    return api_change(call, (struct replica_change_args){.leader = to}, answer_moved);
}

const struct api_method api_maintenance_methods[] = {
    {"/etcdserverpb.Maintenance/Status", maintenance_status, NULL, 0, NULL, API_GUEST},
    {"/etcdserverpb.Maintenance/Alarm", api_execute, NULL, TAG_ALARM, NULL, API_USER},
    {"/etcdserverpb.Maintenance/Defragment", maintenance_defragment, NULL, 0, &lasting,
     API_ROOT_HERE},
    {"/etcdserverpb.Maintenance/Hash", maintenance_hash, NULL, 0, &lasting, API_ROOT_HERE},
    {"/etcdserverpb.Maintenance/HashKV", maintenance_hash, &api__hash_kvrequest__descriptor, 0,
     &lasting, API_ROOT_HERE},
    {"/etcdserverpb.Maintenance/Snapshot", api_snapshot, &api__snapshot_request__descriptor, 0,
     &api_snapshot_stream, API_ROOT},
    {"/etcdserverpb.Maintenance/MoveLeader", maintenance_move_leader,
     &api__move_leader_request__descriptor, 0, NULL, API_ROOT},
    {0},
};
