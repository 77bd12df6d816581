/*
 * real_call.c - see real_call.h.
 */
#include "lab/real/real_call.h"

#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "base/mem.h"
#include "base/rng.h"
#include "tools/client/client.h"
#include "kv/state/request.h"
#include "lab/support/api_make.h"
#include "net/http/grpc.h"
#include "proto/configuration.pb-c.h"
#include "proto/pb.h"
#include "proto/refusal.h"
#include "proto/rpc.pb-c.h"

enum { BACKOFF_MIN_MS = 5, BACKOFF_MAX_MS = 50, ANSWER_MAX = 64 << 20, CONNECTED_MAX = 64 };

struct sender {
    struct real_calls *calls;
    uint32_t id;
    struct client *once;  /* sends a call once, to one node */
    struct client *again; /* repeats it elsewhere; NULL when nobody retries */
    struct client *via;   /* the call under way */
    uint64_t call;
    const ProtobufCMessageDescriptor *response;
    bool writes;
};

struct real_calls {
    struct real_calls_options options;
    struct rng rng;
    struct arena arena;
    struct sender callers[RUN_CALLERS_MAX];
};

#define MESSAGES(name) &api__##name##_request__descriptor, &api__##name##_response__descriptor

static const struct {
    const char *path;
    const ProtobufCMessageDescriptor *request, *response;
} methods[] = {
    [TAG_PUT] = {CLIENT_PUT, MESSAGES(put)},
    [TAG_DELETE] = {CLIENT_DELETE, MESSAGES(delete_range)},
    [TAG_TXN] = {CLIENT_TXN, MESSAGES(txn)},
    [TAG_COMPACT] = {CLIENT_COMPACT, MESSAGES(compaction)},
    [TAG_RANGE] = {CLIENT_RANGE, MESSAGES(range)},
    [TAG_LEASE_GRANT] = {CLIENT_LEASE_GRANT, MESSAGES(lease_grant)},
    [TAG_LEASE_REVOKE] = {CLIENT_LEASE_REVOKE, MESSAGES(lease_revoke)},
    [TAG_LEASE_TTL] = {CLIENT_LEASE_TTL, MESSAGES(lease_time_to_live)},
    [TAG_LEASE_LIST] = {CLIENT_LEASE_LIST, MESSAGES(lease_leases)},
    [TAG_LEASE_RENEW] = {CLIENT_LEASE_KEEP_ALIVE, MESSAGES(lease_keep_alive)},
};

/* Their codes alone do not tell them apart. */
static const struct {
    const char *words;
    int err;
} member_refusals[] = {
    {"the cluster would", ERR_ROOM},           {"name is in use", ERR_MEMBER_NAME},
    {"address is in use", ERR_MEMBER_ADDRESS}, {"there is no member", ERR_MEMBER_UNKNOWN},
    {"is a voter already", ERR_MEMBER_VOTES},  {"has not caught up", ERR_MEMBER_BEHIND},
    {"is the last voter", ERR_LAST_VOTER},     {"not supported for learner", ERR_UNREACHABLE},
};

/* What a refusal means to the run, see struct run_answer. */
static int refusal(const struct client_result *r)
{
    for (size_t i = 0; i < ARRAY_SIZE(member_refusals); i++) {
        if (strstr(r->text, member_refusals[i].words) != NULL) {
            return member_refusals[i].err;
        }
    }
    switch (r->status) {
    case GRPC_UNAVAILABLE:
    case GRPC_RESOURCE_EXHAUSTED:
        /* K3: "no leader" is said before a write is handed on, if this was its only copy. */
        if (r->unknown && (r->attempts > 1 || !refusal_begins(r->text, REFUSAL_NO_LEADER))) {
            return ERR_TIMEOUT;
        }
        return ERR_NO_LEADER;
    case GRPC_CANCELED:
    case GRPC_DEADLINE_EXCEEDED:
        return ERR_TIMEOUT;
    case GRPC_FAILED_PRECONDITION:
        return refusal_begins(r->text, REFUSAL_SESSION) ? ERR_SESSION_EXPIRED : ERR_INVALID;
    case GRPC_NOT_FOUND:
        return ERR_LEASE_NOT_FOUND;
    case GRPC_OUT_OF_RANGE:
        return ERR_COMPACTED;
    default:
        return ERR_INVALID;
    }
}

/* Whether the only copy of a request got an error that no store gives after applying it. A lack
 * of space is not one, because etcd applies the write that exceeds its quota. */
static bool is_rejection(const struct client_result *r)
{
    return r->attempts == 1 &&
           (r->status == GRPC_INVALID_ARGUMENT || r->status == GRPC_PERMISSION_DENIED ||
            r->status == GRPC_UNIMPLEMENTED ||
            refusal_begins(r->text, REFUSAL_ETCD "too many requests"));
}

static int err_of(const struct sender *c, const struct client_result *r)
{
    bool compacts = c->response == &api__compaction_response__descriptor;
    if (c->calls->options.foreign && r->outcome != CLIENT_OK &&
        !(compacts && r->cause == ERR_COMPACTED)) {
        return r->attempts > 0 && !is_rejection(r) ? ERR_TIMEOUT : ERR_UNREACHABLE;
    }
    switch (r->outcome) {
    case CLIENT_OK:
        return OK;
    case CLIENT_UNREACHABLE:
        return ERR_UNREACHABLE;
    case CLIENT_TIMED_OUT:
        return r->unknown || !c->writes ? ERR_TIMEOUT : ERR_UNREACHABLE;
    default:
        return refusal(r);
    }
}

struct run_configuration real_calls_configuration(const struct ProtobufCMessage *response)
{
    const Api__ConfigurationResponse *told = (const Api__ConfigurationResponse *) response;
    const struct engine_ops *engine = engine_by_name(told->engine);
    return (struct run_configuration){
        .number = told->number,
        .engine = engine == NULL ? 0 : engine_number(engine),
        .index = told->index,
    };
}

void real_calls_watched(struct run *run, uint32_t stream, const struct client_result *result)
{
    ProtobufCMessage *response = NULL;
    struct arena arena;
    arena_init(&arena, 1 << 14, SIZE_MAX / 4);
    if (pb_unpack(&api__watch_response__descriptor, blob_bytes(result->message), &arena,
                  &response) == OK) {
        run_watched(run, stream, (const Api__WatchResponse *) response, OK);
    } else {
        run_fail(run, "K5", "stream %u gets an invalid WatchResponse", stream);
    }
    arena_release(&arena);
}

static void note(const struct sender *c, int32_t endpoint, const ProtobufCMessageDescriptor *type,
                 struct bytes content)
{
    const struct real_calls_options *o = &c->calls->options;
    if (o->on_message != NULL) {
        o->on_message(o->ctx, (struct timeline_entry){0, (uint32_t) (endpoint + 1), "client", c->id,
                                                      type, content});
    }
}

static void on_done(void *ctx, const struct client_result *r)
{
    struct sender *c = ctx;
    struct real_calls *calls = c->calls;
    ProtobufCMessage *response = NULL;
    int err = err_of(c, r);
    c->via = NULL;
    note(c, r->endpoint, err == OK ? c->response : NULL,
         err == OK ? blob_bytes(r->message) : bytes_str(r->text));
    if (err == OK) {
        arena_reset(&calls->arena);
        err = pb_unpack(c->response, blob_bytes(r->message), &calls->arena, &response);
    }
    struct run_answer answer = {.node = (uint32_t) (r->endpoint + 1),
                                .err = err,
                                .text = r->text,
                                .response = response};
    if (err == OK && c->response == &api__configuration_response__descriptor) {
        answer.err = ((Api__ConfigurationResponse *) response)->superseded ? ERR_SUPERSEDED : OK;
        answer.configuration = real_calls_configuration(response);
    }
    calls->options.on_answer(calls->options.ctx, c->id, &answer);
}

static struct blob *encode_change(const struct change *change)
{
    const struct member_attributes *a = &change->attributes;
    Api__ChangeRequest *request =
        API_NEW(ChangeRequest, change_request, .id = change->id, .from = change->from,
                .kind = change->kind, .member = change->member,
                .learner = a->suffrage == SUFFRAGE_LEARNER, .force = change->rules == RULES_FORCE);
    char priority[4];
    if (change->sets_priority) {
        (void) snprintf(priority, sizeof priority, "%u", a->priority); /* it fits */
        request->priority = priority;
    }
    if (change->engine != 0) {
        request->engine = PB_TEXT(engine_name(engine_by_id(change->engine)));
    }
    if (!node_key_none(&change->key)) {
        request->name = PB_TEXT(a->name);
        request->peer = PB_TEXT(a->peer);
        request->client = PB_TEXT(a->client);
        request->ticket = PB_DATA(bytes_of(change->key.bytes, NODE_KEY_SIZE));
    }
    return pb_blob(&request->base);
}

/* Sets the path and the message, and returns what answers them. */
static const ProtobufCMessageDescriptor *encode(const struct run_call *call,
                                                struct client_request *request)
{
    const struct change *change = call->change;
    if (change == NULL) {
        request->path = methods[call->tag].path;
        request->message = blob_copy(call->request);
        return methods[call->tag].response;
    }
    if (change->id == 0) {
        request->path = CLIENT_CONFIGURATION;
        request->message = pb_blob(&API_NEW(ConfigurationRequest, configuration_request)->base);
    } else {
        request->path = CLIENT_CHANGE;
        request->message = encode_change(change);
    }
    return &api__configuration_response__descriptor;
}

static const ProtobufCMessageDescriptor *request_type_of(const struct run_call *call)
{
    if (call->change != NULL) {
        return call->change->id == 0 ? &api__configuration_request__descriptor
                                     : &api__change_request__descriptor;
    }
    return methods[call->tag].request;
}

void real_calls_begin(struct real_calls *calls, const struct run_call *call)
{
    struct sender *c = &calls->callers[call->client];
    bool repeats = c->again != NULL && !call->bound &&
                   rng_chance(&calls->rng, calls->options.scenario->retry_percent, 100);
    struct client_request request = {.write = call->writes,
                                     .timeout_ms = u64_max(call->timeout_us / 1000, 1),
                                     .endpoint = repeats ? CLIENT_ANY : (int32_t) call->node - 1,
                                     .on_done = on_done,
                                     .ctx = c};
    c->response = encode(call, &request);
    note(c, request.endpoint, request_type_of(call), blob_bytes(request.message));
    c->writes = call->writes;
    c->via = repeats ? c->again : c->once;
    c->call = client_call(c->via, &request);
    blob_unref(request.message);
}

void real_calls_cancel(struct real_calls *calls, uint32_t client)
{
    struct sender *c = &calls->callers[client];
    if (c->via != NULL) {
        note(c, client_call_endpoint(c->via, c->call), NULL, bytes_str("gives up"));
        client_cancel(c->via, c->call);
        c->via = NULL;
    }
}

uint32_t real_calls_node(const struct real_calls *calls, uint32_t client)
{
    const struct sender *c = &calls->callers[client];
    return c->via == NULL ? 0 : (uint32_t) (client_call_endpoint(c->via, c->call) + 1);
}

struct client *real_calls_client(struct real_calls *calls, uint32_t client)
{
    return calls->callers[client].once;
}

static int connect_caller(struct sender *c, struct uv_loop_s *loop, struct buf *error)
{
    const struct real_calls_options *options = &c->calls->options;
    struct client_options o;
    client_options_init(&o);
    o.endpoints = options->endpoints;
    o.endpoints_count = options->scenario->nodes;
    o.tls = options->tls;
    o.user = options->user;
    o.password = options->password;
    o.first = c->id % o.endpoints_count;
    o.backoff_min_ms = BACKOFF_MIN_MS;
    o.backoff_max_ms = BACKOFF_MAX_MS;
    /* A script that gives its calls much time does not lose one to a slow connect. */
    o.connect_ms = u64_max(o.connect_ms, options->scenario->timeout_us / 1000 / 3);
    o.answer_max = ANSWER_MAX;
    o.seed = rng_u64(&c->calls->rng) ^ uv_hrtime(); /* names of sessions: new ones in each run */
    o.retry = false;
    int err = client_new(loop, &o, &c->once, error);
    if (err == OK && options->scenario->retry_percent > 0) {
        o.retry = true;
        o.seed++;
        err = client_new(loop, &o, &c->again, error);
    }
    return err;
}

/* Returns the caller whose connections this one uses. All probes share theirs, and so do clients
 * beyond CONNECTED_MAX, which would otherwise exceed the usual limit on open files. */
static uint32_t owner_of(uint32_t caller)
{
    return caller < SCENARIO_CLIENTS_MAX ? caller % CONNECTED_MAX
                                         : (uint32_t) u64_min(caller, RUN_PROBES_FIRST);
}

int real_calls_new(struct uv_loop_s *loop, const struct real_calls_options *options,
                   struct real_calls **ret_calls, struct buf *error)
{
    struct real_calls *calls = xcalloc(1, sizeof *calls);
    int err = OK;
    calls->options = *options;
    rng_init(&calls->rng, options->scenario->seed ^ UINT64_C(0x7265747279));
    arena_init(&calls->arena, 1 << 16, SIZE_MAX / 4);
    for (uint32_t i = 0; i < RUN_CALLERS_MAX && err == OK; i++) {
        if (i < RUN_PROBES_FIRST &&
            i >= (i < SCENARIO_CLIENTS_MAX ? options->scenario->clients
                                           : RUN_HOLDERS_FIRST + options->scenario->holders)) {
            continue; /* nobody has this number */
        }
        const struct sender *owner = &calls->callers[owner_of(i)];
        calls->callers[i] = (struct sender){calls, i, .once = owner->once, .again = owner->again};
        err = owner_of(i) == i ? connect_caller(&calls->callers[i], loop, error) : OK;
    }
    if (err != OK) {
        real_calls_close(calls);
        return err;
    }
    *ret_calls = calls;
    return OK;
}

void real_calls_close(struct real_calls *calls)
{
    for (uint32_t i = 0; i < RUN_CALLERS_MAX; i++) {
        struct sender *c = &calls->callers[i];
        if (c->once != NULL && owner_of(i) == i) {
            client_close(c->once);
        }
        if (c->again != NULL && owner_of(i) == i) {
            client_close(c->again);
        }
    }
    arena_release(&calls->arena);
    free(calls);
}
