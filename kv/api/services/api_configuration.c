/*
 * api_configuration.c - synod.Configuration: Get, Change, Lead and Begin.
 */
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/text/parse.h"
#include "base/text/text.h"
#include "consensus/member_urls.h"
#include "kv/api/api_call.h"
#include "kv/state/auth/auth.h"
#include "proto/configuration.pb-c.h"
#include "proto/pb.h"

STATIC_ASSERT((int) API__CHANGE_REQUEST__KIND__FORMAT == (int) CHANGE_FORMAT, "the same numbers");
STATIC_ASSERT((int) API__CONFIGURATION_RESPONSE__PHASE__MEETING == (int) FORMATION_MEETING,
              "the same numbers");

/* Answers. */

static Api__ConfigurationMember *member_at(struct api *a, const struct replica_status *status,
                                           uint32_t rank)
{
    const struct configuration *c = replica_members(api_replica(a));
    const struct member_attributes *from = &c->attributes[rank];
    Api__ConfigurationMember *m = arena_alloc(api_arena(a), sizeof *m);
    api__configuration_member__init(m);
    m->id = c->members.ids[rank];
    m->name = PB_TEXT(from->name);
    m->peer = PB_TEXT(from->peer);
    m->client = PB_TEXT(member_urls_of(from->client).address);
    m->suffrage = (Api__ConfigurationMember__Suffrage) from->suffrage;
    m->invited = from->invited;
    m->format_max = api_format_of(status, m->id);
    uint8_t priority;
    if (replica_priority(api_replica(a), m->id, &priority) == OK) {
        m->priority = priority;
        m->priority_source = from->has_priority
                                 ? API__CONFIGURATION_MEMBER__PRIORITY_SOURCE__CLUSTER
                                 : API__CONFIGURATION_MEMBER__PRIORITY_SOURCE__FILE;
    }
    if (!node_key_none(&c->keys[rank])) {
        m->key = PB_DATA(bytes_of(c->keys[rank].bytes, NODE_KEY_SIZE));
    }
    m->answers = m->id == status->consensus.self;
    m->ready = m->answers && status->caught_up;
    for (uint32_t i = 0; i < status->peers_count; i++) {
        if (status->peers[i].id == m->id) {
            m->answers = status->peers[i].present;
            m->ready = status->peers[i].ready;
        }
    }
    return m;
}

static Api__Room *room_of(struct api *a, struct room from)
{
    Api__Room *room = arena_alloc(api_arena(a), sizeof *room);
    api__room__init(room);
    room->voters = from.voters;
    room->ready = from.ready;
    room->spare = from.spare;
    return from.voters == 0 ? NULL : room;
}

/* The time since 1970 at which the node's own clock showed this. */
static uint64_t wall_at(const struct api *a, uint64_t wall_us, uint64_t clock_us)
{
    return wall_us -
           u64_min(wall_us, api_node(a)->clock_us - u64_min(api_node(a)->clock_us, clock_us));
}

/* What only this node can tell. */
static void add_local(struct api *a, const struct replica_status *status, bool describe,
                      Api__ConfigurationResponse *response)
{
    const struct space_status *space = &status->space;
    struct api_figures figures;
    api_options(a)->figures(api_options(a)->ctx, &figures);
    response->memory_limit = figures.memory_limit;
    response->index_memory = figures.index_memory;
    response->wall_us = api_options(a)->wall_us();
    response->started_us = wall_at(a, response->wall_us, api_node(a)->started_us);
    if (figures.log_store != NULL) {
        response->log_store = PB_TEXT(figures.log_store);
        response->state_store = PB_TEXT(figures.state_store);
    }
    response->open = figures.exposed && !auth_enabled(replica_state(api_replica(a))) &&
                     !replica_lacks_auth(api_replica(a)) && !replica_may_lack_auth(api_replica(a));
    response->reload_failed = figures.reload_failed;
    response->tls_files_refused = figures.tls_files_refused;
    response->contested = status->refusing;
    response->election_us = status->election_us;
    response->phase = (Api__ConfigurationResponse__Phase) replica_phase(api_replica(a));
    for (size_t i = 0; i < response->n_members; i++) {
        Api__ConfigurationMember *m = response->members[i];
        for (const struct replica_peer_status *p = status->peers;
             p < status->peers + status->peers_count; p++) {
            if (p->id == m->id && p->heard_us != 0) {
                m->heard_us = wall_at(a, response->wall_us, p->heard_us);
                m->applied = p->applied;
                m->saturated = p->saturated;
            }
        }
        for (const struct api_link *l = figures.links; l < figures.links + NODES_MAX; l++) {
            if (l->id == m->id) {
                m->disconnected = !l->up;
                m->beyond_log = l->beyond_log;
                m->round_trip_us = l->up ? l->round_trip_us : 0;
                m->link_error = PB_TEXT(l->up ? "" : l->error);
            }
        }
    }
    if (figures.certificate_expiry_s != 0 || figures.peer_certificate_expiry_s != 0) {
        Api__CertificateExpiry *e = response->expiry = arena_alloc(api_arena(a), sizeof *e);
        api__certificate_expiry__init(e);
        e->cert_s = figures.certificate_expiry_s;
        e->ca_s = figures.ca_expiry_s;
        e->peer_cert_s = figures.peer_certificate_expiry_s;
        e->peer_ca_s = figures.peer_ca_expiry_s;
    }
    if (describe) {
        Api__NodeDescription *d = response->description = arena_alloc(api_arena(a), sizeof *d);
        api__node_description__init(d);
        d->cluster = PB_TEXT(figures.cluster);
        d->settings = PB_TEXT(figures.settings);
        d->sessions_max = figures.sessions_max;
        d->wall_us = response->wall_us;
        d->certificate_expiry_s = figures.certificate_expiry_s;
        d->disk_room = space->disk_free - u64_min(space->disk_free, space->disk_reserve);
        d->disk_watched = space->disk_reserve != 0;
    }
}

/* What every answer has; from the arena. */
static Api__ConfigurationResponse *response_new(struct api *a, const struct replica_status *status)
{
    Api__ConfigurationResponse *response = arena_alloc(api_arena(a), sizeof *response);
    api__configuration_response__init(response);
    response->format = status->format;
    response->node = status->consensus.self;
    response->leader = status->consensus.leader;
    response->n_members = replica_members(api_replica(a))->members.count;
    response->members = arena_alloc(api_arena(a), response->n_members * sizeof *response->members);
    for (uint32_t i = 0; i < response->n_members; i++) {
        response->members[i] = member_at(a, status, i);
    }
    return response;
}

Api__ConfigurationResponse *api_configuration_known(struct api_call *call, bool describe)
{
    struct api *a = call->api;
    const struct configuration *c = replica_members(api_replica(a));
    struct replica_status status;
    api_status(a, &status);
    Api__ConfigurationResponse *response = response_new(a, &status);
    response->number = c->number;
    response->engine = PB_TEXT(engine_name(engine_by_id(c->engine)));
    add_local(a, &status, describe, response);
    api_share_report(call, response);
    return response;
}

static void answer(struct api_call *call, const struct replica_reply *reply)
{
    struct api *a = call->api;
    struct replica_status status;
    if (reply->err != OK && reply->err != ERR_SUPERSEDED) {
        int err = api_refuse_change(call, reply);
        if (err != OK) {
            api_fail(call, err);
        }
        return;
    }
    api_status(a, &status);
    Api__ConfigurationResponse *response = response_new(a, &status);
    response->number = reply->configuration.number;
    response->engine = PB_TEXT(engine_name(engine_by_id(reply->configuration.engine)));
    response->index = reply->configuration.index;
    response->superseded = reply->err == ERR_SUPERSEDED;
    response->unasked = response->superseded && reply->configuration.unasked;
    if (!response->superseded && call->kind != CHANGE_ENGINE) {
        response->member = reply->report.member;
        response->before = room_of(a, reply->report.before);
        response->after = room_of(a, reply->report.after);
    }
    api_answer(call, NULL, &response->base);
}

/* Requests. */

static int configuration_get(struct api_call *call, const struct ProtobufCMessage *message)
{
    const Api__ConfigurationRequest *request = (const Api__ConfigurationRequest *) message;
    if (!request->local) {
        return api_change(call, (struct replica_change_args){0}, answer);
    }
    api_answer(call, NULL, &api_configuration_known(call, request->describe)->base);
    return OK;
}

static bool invites(const Api__ChangeRequest *request)
{
    return request->kind == API__CHANGE_REQUEST__KIND__ADD ||
           request->kind == API__CHANGE_REQUEST__KIND__REPLACE;
}

/* What the request needs and does not have; NULL: nothing. */
static const char *lacks(const Api__ChangeRequest *request)
{
    const char *name = request->name;
    if (request->id == 0 || (uint32_t) request->kind > CHANGE_FORMAT) {
        return "an id that is not 0, and a kind that this node knows";
    }
    if ((request->kind == API__CHANGE_REQUEST__KIND__ENGINE || request->engine[0] != '\0') &&
        engine_by_name(request->engine) == NULL) {
        return "an engine that this node knows";
    }
    if (request->kind == API__CHANGE_REQUEST__KIND__FORMAT &&
        (request->format == 0 || request->format > UINT16_MAX || request->engine[0] != '\0')) {
        return "a format from 1 to 65535, and no engine with it";
    }
    if (request->ticket.len != (invites(request) ? NODE_KEY_SIZE : 0)) {
        return "a ticket of 32 bytes if it invites a member, and none otherwise";
    }
    if (request->kind == API__CHANGE_REQUEST__KIND__ADD && request->peer[0] == '\0') {
        return "a peer address";
    }
    if (name[0] != '\0' &&
        (!member_name_valid(name) || name[strspn(name, "0123456789")] == '\0')) {
        return "a name of at most 255 letters, digits, '.', '_' and '-', that is not a number and "
               "starts with neither '.' nor '-'";
    }
    return NULL;
}

/* A new member that neither gets nor inherits a name is called after its id. */
static const char *name_of(struct api *a, const Api__ChangeRequest *request)
{
    const struct configuration *c = replica_members(api_replica(a));
    const struct member_attributes *old = configuration_member(c, request->member);
    if (!invites(request) || request->name[0] != '\0' || (old != NULL && old->name[0] != '\0')) {
        return request->name;
    }
    return text_in(api_arena(a), "n%u", configuration_id_max(c) + 1);
}

/* False: the request has a priority that is not valid, or is of a kind that takes none. */
static bool take_priority(const Api__ChangeRequest *request, struct change *change)
{
    uint64_t priority = 0;
    change->sets_priority = request->priority[0] != '\0';
    change->attributes.has_priority =
        change->sets_priority && strcmp(request->priority, "file") != 0;
    if (change->attributes.has_priority &&
        (parse_digits(bytes_str(request->priority), &priority) != OK || priority > PRIORITY_MAX)) {
        return false;
    }
    change->attributes.priority = (uint8_t) priority;
    return !change->sets_priority || invites(request) ||
           request->kind == API__CHANGE_REQUEST__KIND__UPDATE;
}

static int configuration_change(struct api_call *call, const struct ProtobufCMessage *message)
{
    const Api__ChangeRequest *request = (const Api__ChangeRequest *) message;
    const char *addresses[] = {request->peer, request->client};
    if (lacks(request) != NULL) {
        return api_refuse(call, GRPC_INVALID_ARGUMENT, "the change needs %s", lacks(request));
    }
    if (request->from >= CONFIGURATION_NUMBER_MAX) {
        return api_refuse(call, GRPC_OUT_OF_RANGE,
                          "no configuration can follow this one: no configuration numbers are "
                          "left");
    }
    for (size_t i = 0; i < ARRAY_SIZE(addresses); i++) {
        const char *given = addresses[i];
        addresses[i] = given[0] == '\0' ? "" : api_address(call->api, given);
        if (addresses[i] == NULL) {
            return api_refuse(call, GRPC_INVALID_ARGUMENT,
                              "other machines cannot connect to '%.100s'; write HOST:PORT with the "
                              "member's own name or address, as in 10.0.0.4:2380 or [fd00::4]:2380",
                              given);
        }
    }
    const struct engine_ops *engine = engine_by_name(request->engine);
    struct replica_change_args args = {.dry_run = request->dry_run};
    args.change = (struct change){
        .id = request->id,
        .from = request->from,
        .engine = engine == NULL ? 0 : engine_number(engine),
        .kind = (uint8_t) request->kind,
        .format = (uint16_t) request->format,
        .rules = request->force ? RULES_FORCE : RULES_ROOM,
        .member = api_member_id(request->member),
        .attributes.name = name_of(call->api, request),
        .attributes.peer = addresses[0],
        .attributes.client = addresses[1],
        .attributes.suffrage = request->learner ? SUFFRAGE_LEARNER : SUFFRAGE_STANDBY,
    };
    if (!take_priority(request, &args.change)) {
        return api_refuse(call, GRPC_INVALID_ARGUMENT,
                          "a priority is a number from 0 to %d, or 'file'; it applies only when "
                          "adding, replacing or updating a member",
                          PRIORITY_MAX);
    }
    if (invites(request)) {
        memcpy(args.change.key.bytes, request->ticket.data, NODE_KEY_SIZE);
    }
    return api_change(call, args, answer);
}

static int configuration_lead(struct api_call *call, const struct ProtobufCMessage *message)
{
    uint32_t to = api_member_id(((const Api__LeadRequest *) message)->member);
    return api_change(call, (struct replica_change_args){.leader = to}, answer);
}

/* Before a cluster has begun it has no users, so anybody who may connect can give the order. */
static int configuration_begin(struct api_call *call, const struct ProtobufCMessage *message)
{
    (void) message;
    ERR_IGNORE(replica_order_begin(api_replica(call->api))); /* the phase tells what came of it */
    api_answer(call, NULL, &api_configuration_known(call, false)->base);
    return OK;
}

const struct api_method api_configuration_methods[] = {
    {"/synod.Configuration/Get", configuration_get, &api__configuration_request__descriptor, 0,
     NULL, API_GUEST},
    {"/synod.Configuration/Change", configuration_change, &api__change_request__descriptor, 0, NULL,
     API_ROOT},
    {"/synod.Configuration/Lead", configuration_lead, &api__lead_request__descriptor, 0, NULL,
     API_ROOT},
    {"/synod.Configuration/Begin", configuration_begin, &api__begin_request__descriptor, 0, NULL,
     API_ROOT_HERE},
    {0},
};
