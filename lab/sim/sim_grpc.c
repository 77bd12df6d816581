/*
 * sim_grpc.c - see sim_grpc.h.
 */
#include "lab/sim/sim_grpc.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "kv/api/api_error.h"
#include "tools/client/client.h"
#include "lab/sim/flood_model.h"
#include "lab/sim/sim_limits.h"
#include "lab/sim/sim_pipe.h"
#include "lab/support/api_make.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { RETRY_US = 50 * 1000, LEASE_TTL_S = 2, RENEW_US = 500 * 1000 };
/* A client of its own adds large keys to a lease, until the nodes could not expire any more. */
enum { FILL_TTL_S = 3600 };
/* With `option memory-pools`, every other list is left unread for up to the first time. Every other
 * burst of the flood asks for the previous values, and may leave them unread for the second. */
enum { SLOW_READER_US = 4 * 1000 * 1000, SLOW_WRITER_US = 12 * 1000 * 1000 };

/* Each role calls from its own address, except that the health check shares that of the flood. */
enum client_role { CLIENT_OF_RUN, CLIENT_FLOODS, CLIENT_LISTS, CLIENT_CHECKS, CLIENT_FILLS };

struct pipe_client {
    struct sim_grpc *owner;
    struct sim_pipe pipe;
    enum client_role role;
    uint32_t node;      /* where it has connected last, or 0 */
    uint32_t depth;     /* how many calls it begins in each period, or keeps open without one */
    uint32_t open;      /* how many of those calls have not ended */
    uint64_t period_us; /* 0: each answer leads to the next call */
    uint64_t due_us;
    bool variant; /* a flood's puts have prev_kv; a health check uses RangeStream */
};

struct pipe_call {
    struct pipe_client *client;
    uint32_t id;
    uint8_t tag;
    bool writes;     /* the request can change something, even if it turns out not to */
    uint32_t number; /* of the run's client, or of the flood's put */
    int64_t floor;   /* see flood_model_listed */
    struct blob *answer;
};

struct sim_grpc {
    struct sim *sim;
    struct rng rng;
    struct flood_model model;
    struct pipe_call *run_calls[SCENARIO_CLIENTS_MAX];
    uint64_t fault_us; /* when the next pipe stalls or breaks */
    bool closing;

    /* The first connection of the flood may also hold a lease. */
    int64_t lease;                /* 0 while it has none */
    struct pipe_call *lease_call; /* the grant or the stream of renewals, or NULL */
    uint64_t renew_us;
    int64_t filled_lease; /* that of CLIENT_FILLS, or 0 while it has none */

    uint32_t clients_count;
    struct pipe_client clients[]; /* one for each node, and then those of the load */
};

static const struct {
    const char *path;
    const ProtobufCMessageDescriptor *response;
} methods[] = {
    [TAG_RANGE] = {CLIENT_RANGE, &api__range_response__descriptor},
    [TAG_RANGE_PAGE] = {"/etcdserverpb.KV/RangeStream", &api__range_stream_response__descriptor},
    [TAG_PUT] = {CLIENT_PUT, &api__put_response__descriptor},
    [TAG_DELETE] = {CLIENT_DELETE, &api__delete_range_response__descriptor},
    [TAG_TXN] = {CLIENT_TXN, &api__txn_response__descriptor},
    [TAG_COMPACT] = {CLIENT_COMPACT, &api__compaction_response__descriptor},
    [TAG_LEASE_GRANT] = {CLIENT_LEASE_GRANT, &api__lease_grant_response__descriptor},
    [TAG_LEASE_RENEW] = {CLIENT_LEASE_KEEP_ALIVE, &api__lease_keep_alive_response__descriptor},
};

/* ---- Answers */

/* Returns the error that a status stands for. ERR_TIMEOUT leaves the outcome open. */
static int error_of(int status, struct bytes text)
{
    static const int known[] = {ERR_TOO_MANY_REQUESTS, ERR_NO_LEADER,       ERR_NOT_BEGUN,
                                ERR_DISK_HANGS,        ERR_SESSION_EXPIRED, ERR_NO_SPACE_QUOTA,
                                ERR_COMPACTED,         ERR_FUTURE_REVISION, ERR_LEARNER,
                                ERR_TOO_LARGE};
    if (status == GRPC_OK) {
        return OK;
    }
    for (size_t i = 0; i < ARRAY_SIZE(known); i++) {
        if (bytes_equal(text, bytes_str(api_error_of(known[i]).text))) {
            return known[i] == ERR_LEARNER ? ERR_UNREACHABLE : known[i];
        }
    }
    if (bytes_has_prefix(text, bytes_str("synod: the request needs format"))) {
        return ERR_FORMAT_OLD;
    }
    const bool open = status == GRPC_UNAVAILABLE || status == GRPC_DEADLINE_EXCEEDED;
    return open ? ERR_TIMEOUT : ERR_MALFORMED;
}

/* Returns NULL if the message is missing or invalid. */
static const void *decode(struct sim *sim, uint8_t tag, const struct blob *message)
{
    ProtobufCMessage *response = NULL;
    arena_reset(&sim->scratch);
    if (message == NULL ||
        pb_unpack(methods[tag].response, blob_bytes(message), &sim->scratch, &response) != OK) {
        run_fail(sim->run, "A1", "a call of %s succeeds without a valid answer", methods[tag].path);
    }
    return response;
}

static void tell_run(struct sim *sim, uint32_t client, const struct run_answer *answer)
{
    if (sim->tap.ctx != NULL) {
        sim->tap.answer(sim->tap.ctx, client, answer);
    }
    run_answered(sim->run, client, answer);
}

static void load_answered(struct sim_grpc *g, const struct pipe_call *call, const void *response)
{
    if (call->tag == TAG_LEASE_GRANT) {
        int64_t *lease = call->client->role == CLIENT_FILLS ? &g->filled_lease : &g->lease;
        *lease = ((const Api__LeaseGrantResponse *) response)->id;
        g->renew_us = g->sim->now_us;
    } else if (call->tag == TAG_PUT) {
        const Api__PutResponse *put = response;
        flood_model_acknowledged(&g->model, call->number, put->header->revision,
                                 run_witness(WITNESS_WRITE, g->sim->run, call->client->node));
        sim_count(g->sim, COUNT_FLOOD_PUTS);
    } else if (call->client->role == CLIENT_LISTS && !call->writes) {
        flood_model_listed(&g->model, response, call->floor,
                           run_witness(WITNESS_READ, g->sim->run, call->client->node));
        sim_count(g->sim, COUNT_LISTS);
    }
}

/* A flood may ask for more than the limits allow, so its failures are only counted. */
static void load_failed(struct sim_grpc *g, const struct pipe_call *call, int err)
{
    struct sim *sim = g->sim;
    if (call->client->period_us == 0) {
        call->client->due_us = sim->now_us + RETRY_US;
    }
    if (call->client->role == CLIENT_FILLS) {
        call->client->depth = err == ERR_TOO_LARGE ? 0 : 1;
    } else if (call->tag == TAG_PUT) {
        sim_count(sim, COUNT_FLOOD_FAILED);
        if (err != ERR_TIMEOUT && err != ERR_SESSION_EXPIRED) {
            flood_model_refused(&g->model, call->number,
                                run_witness(WITNESS_WRITE, g->sim->run, call->client->node));
        }
    } else if (sim->scenario->answers_us != 0) {
        run_miss(sim->run, "answers", call->tag == TAG_LEASE_RENEW ? "A4" : "R11",
                 "a call of %s failed: %s", methods[call->tag].path, err_name(err));
    }
}

static void judge_end(struct sim_grpc *g, const struct pipe_call *call, int status,
                      struct bytes text, bool refused)
{
    /* A node resets a call that can only read if its deadline passes inside the response. Only the
     * run's clients set deadlines. */
    const bool reset =
        status == GRPC_CANCELED && !call->writes && call->client->role == CLIENT_OF_RUN;
    /* A node may give up the data in the response to a write, but then says that it is applied. */
    const bool dropped =
        status == GRPC_FAILED_PRECONDITION && call->writes &&
        (call->client->role == CLIENT_LISTS ||
         (call->client->role == CLIENT_FLOODS && g->model.puts[call->number].revision != 0));
    const bool falls_back = status == GRPC_UNIMPLEMENTED && call->tag == TAG_RANGE_PAGE;
    const int err = reset || dropped || falls_back ? ERR_TIMEOUT : error_of(status, text);
    if (call->tag == TAG_RANGE_PAGE && status == GRPC_UNAVAILABLE && call->answer == NULL &&
        call->client->pipe.node != NULL && !refused) {
        run_fail(g->sim->run, "A7", "a RangeStream begins with Unavailable: %.*s", (int) text.size,
                 (const char *) text.data);
    }
    const void *response = err == OK ? decode(g->sim, call->tag, call->answer) : NULL;
    if (err == ERR_MALFORMED) {
        run_fail(g->sim->run, "A1", "a call of %s ends with %s: %.*s", methods[call->tag].path,
                 grpc_status_name(status), (int) text.size, (const char *) text.data);
    }
    if (err == ERR_MALFORMED || (err == OK && response == NULL)) {
        return;
    }
    if (call->client->role == CLIENT_OF_RUN) {
        const struct run_answer answer = {call->client->node, err, .response = response};
        tell_run(g->sim, call->number, &answer);
    } else if (err == OK) {
        load_answered(g, call, response);
    } else {
        load_failed(g, call, err);
    }
}

static void call_free(struct sim_grpc *g, struct pipe_call *call)
{
    if (call == g->lease_call) {
        g->lease_call = NULL;
        call->client->pipe.renews = false;
    } else if (call->client->role != CLIENT_OF_RUN) {
        call->client->open--;
    } else if (g->run_calls[call->number] == call) {
        g->run_calls[call->number] = NULL;
    }
    blob_unref(call->answer);
    free(call);
}

static void on_end(void *ctx, struct grpc *connection, uint32_t id, int status, struct bytes text,
                   bool refused)
{
    struct sim_grpc *g = ctx;
    struct pipe_call *call = grpc_call_user(connection, id);
    if (!g->closing && !run_over(g->sim->run)) {
        judge_end(g, call, status, text, refused);
    }
    call_free(g, call);
}

static void renewed(struct sim_grpc *g, const Api__LeaseKeepAliveResponse *response)
{
    g->lease_call->client->pipe.renews = true;
    if (response != NULL && response->ttl > 0) {
        sim_count(g->sim, COUNT_RENEWED);
    } else if (g->sim->scenario->answers_us != 0) {
        run_miss(g->sim->run, "answers", "A4", "a lease has expired although its client renews it");
    }
}

static void on_message(void *ctx, struct grpc *connection, uint32_t id, struct blob *message)
{
    struct sim_grpc *g = ctx;
    struct pipe_call *call = grpc_call_user(connection, id);
    if (call->tag == TAG_LEASE_RENEW) {
        renewed(g, decode(g->sim, call->tag, message));
    } else if (call->answer != NULL) {
        run_fail(g->sim->run, "A1", "a call of %s is answered twice", methods[call->tag].path);
    } else {
        call->answer = blob_ref(message);
    }
}

/* ---- Calls */

/* The load begins at the leader, and goes on at any node when its connection has broken. */
static bool client_connect(struct pipe_client *c)
{
    struct sim *sim = c->owner->sim;
    const struct grpc_callbacks callbacks = {.on_message = on_message,
                                             .on_end = on_end,
                                             .ctx = c->owner};
    if (c->pipe.client != NULL) {
        return c->pipe.node != NULL;
    }
    if (c->role != CLIENT_OF_RUN) {
        c->node = c->node == 0 && run_leader(sim->run) != 0
                      ? run_leader(sim->run)
                      : (uint32_t) rng_between(&c->owner->rng, 1, sim->scenario->nodes);
    }
    return sim_pipe_open(sim, &c->pipe, &sim->nodes[c->node],
                         c->role == CLIENT_CHECKS ? CLIENT_FLOODS : c->role, &callbacks);
}

/* Begins a call with the tag, timeout and session of `how`. Returns NULL if that is impossible. */
static struct pipe_call *call_new(struct pipe_client *c, const struct run_call *how)
{
    char session[24];
    char sequence[24];
    (void) snprintf(session, sizeof session, "%" PRIu64, how->session); /* both fit */
    (void) snprintf(sequence, sizeof sequence, "%" PRIu64, how->sequence);
    const struct grpc_metadata metadata[] = {
        {bytes_str("synod-session"), bytes_str(session), false},
        {bytes_str("synod-sequence"), bytes_str(sequence), true},
        {bytes_str("synod-dated"), bytes_str("true"), false},
    };
    const uint32_t count = how->dated ? 3 : 2;
    struct pipe_call *call = xmalloc(sizeof *call);
    *call = (struct pipe_call) {c, .tag = how->tag, .floor = c->owner->model.acknowledged};
    if (!client_connect(c) ||
        grpc_call(c->pipe.client, methods[how->tag].path, how->timeout_us, metadata,
                  how->session != 0 ? count : 0, call, &call->id) != OK) {
        free(call);
        return NULL;
    }
    return call;
}

static void send_take(const struct pipe_call *call, struct blob *request)
{
    if (request_is_command(call->tag)) {
        observer_submit(call->client->owner->sim->observer, call->tag, blob_bytes(request));
    }
    const int err =
        grpc_call_send(call->client->pipe.client, call->id, request, call->tag != TAG_LEASE_RENEW);
    ASSERT(err == OK);
    blob_unref(request);
}

static void stall(struct sim *sim, struct pipe_buffer *b, uint64_t for_us)
{
    const uint64_t until_us = u64_min(sim->now_us + for_us, sim->scenario->length_us);
    b->stalled_until_us = u64_max(b->stalled_until_us, until_us);
    b->narrow = false;
    sim_count(sim, COUNT_PIPE_STALLS);
}

static uint8_t load_tag(const struct pipe_client *c)
{
    if (c->role == CLIENT_FILLS) {
        return c->owner->filled_lease == 0 ? TAG_LEASE_GRANT : TAG_TXN;
    }
    const uint8_t read = c->role == CLIENT_CHECKS && c->variant ? TAG_RANGE_PAGE : TAG_RANGE;
    return c->role == CLIENT_FLOODS ? TAG_PUT : read;
}

static void stall_writer(struct sim_grpc *g, struct pipe_client *c)
{
    stall(g->sim, &c->pipe.answers, rng_between(&g->rng, 1, SLOW_WRITER_US));
    c->pipe.answers.narrow = true;
}

/* Returns a transaction that gives the lease a new key, which is as large as the flood's values. */
static struct blob *leased_put_new(struct sim_grpc *g)
{
    const size_t size = g->sim->scenario->options[OPTION_FLOOD_VALUE];
    char *key = xcalloc(1, size + 32);
    (void) snprintf(key, size + 32, "Leased%0*" PRIu64, (int) size, g->sim->now_us); /* it fits */
    struct blob *request =
        pb_blob(&API_TXN(API_THEN(API_OP(API_PUT(key, "", .lease = g->filled_lease))))->base);
    free(key);
    return request;
}

/* Begins many transactions that write and list, and then reads nothing for a while. */
static void write_and_stall(struct sim_grpc *g, struct pipe_client *c)
{
    enum { TRANSACTIONS = 100 };
    static const uint8_t value[1000];
    const struct run_call how = {.tag = TAG_TXN, .timeout_us = UINT64_MAX};
    Api__RequestOp *put = API_OP(API_PUT("Listed", bytes_of(value, sizeof value)));
    Api__RequestOp *list = API_OP(API_RANGE(FLOOD_FIRST, API_TO(FLOOD_END), .keys_only = true));
    struct pipe_call *call;
    for (int i = 0; i < TRANSACTIONS && (call = call_new(c, &how)) != NULL; i++) {
        c->open++;
        call->writes = true;
        send_take(call, pb_blob(&API_TXN(API_THEN(put, list))->base));
    }
    stall_writer(g, c);
}

static void load_call(struct sim_grpc *g, struct pipe_client *c)
{
    const uint8_t tag = load_tag(c);
    struct pipe_call *call = call_new(c, &(struct run_call) {.tag = tag, .timeout_us = UINT64_MAX});
    if (call == NULL) {
        c->due_us = u64_max(c->due_us, g->sim->now_us + RETRY_US);
        return;
    }
    c->open++;
    if (c->role == CLIENT_FLOODS) {
        const uint32_t size = (uint32_t) g->sim->scenario->options[OPTION_FLOOD_VALUE];
        call->writes = true;
        send_take(call, flood_model_put_new(&g->model, size, c->variant, &call->number));
    } else if (c->role == CLIENT_FILLS) {
        send_take(call,
                  tag == TAG_TXN ? leased_put_new(g) : pb_blob(&API_GRANT(0, FILL_TTL_S)->base));
    } else if (c->role == CLIENT_LISTS) {
        send_take(call, pb_blob(&API_RANGE(FLOOD_FIRST, API_TO(FLOOD_END))->base));
        if (g->sim->scenario->options[OPTION_MEMORY_POOLS] != 0 && rng_chance(&g->rng, 1, 2)) {
            stall(g->sim, &c->pipe.answers, rng_between(&g->rng, 1, SLOW_READER_US));
        }
    } else {
        send_take(call, pb_blob(&API_RANGE("Health")->base));
    }
}

static void load_turn(struct sim_grpc *g, struct pipe_client *c)
{
    if (c->due_us <= g->sim->now_us) {
        c->due_us = g->sim->now_us + c->period_us;
        const bool pools = g->sim->scenario->options[OPTION_MEMORY_POOLS] != 0;
        c->variant = !c->variant && (pools || c->role == CLIENT_CHECKS);
        if (c->role == CLIENT_FLOODS && c->variant && rng_chance(&g->rng, 1, 2)) {
            stall_writer(g, c);
        }
        for (uint32_t i = c->period_us == 0 ? c->open : 0; i < c->depth; i++) {
            load_call(g, c);
        }
        if (c->role == CLIENT_LISTS && pools && rng_chance(&g->rng, 1, 6)) {
            write_and_stall(g, c);
        }
    }
    if (c->due_us > g->sim->now_us) {
        sim_clients_wake(g->sim, c->due_us);
    }
}

static void lease_turn(struct sim_grpc *g)
{
    const uint8_t tag = g->lease == 0 ? TAG_LEASE_GRANT : TAG_LEASE_RENEW;
    g->renew_us = g->sim->now_us + RENEW_US;
    if (g->lease_call == NULL) {
        g->lease_call = call_new(&g->clients[g->sim->scenario->nodes],
                                 &(struct run_call) {.tag = tag, .timeout_us = UINT64_MAX});
        if (g->lease_call != NULL && tag == TAG_LEASE_GRANT) {
            send_take(g->lease_call, pb_blob(&API_GRANT(0, LEASE_TTL_S)->base));
        }
    }
    if (g->lease_call != NULL && tag == TAG_LEASE_RENEW) {
        const Api__LeaseKeepAliveRequest *request =
            API_NEW(LeaseKeepAliveRequest, lease_keep_alive_request, .id = g->lease);
        send_take(g->lease_call, pb_blob(&request->base));
    }
}

static void fault_turn(struct sim_grpc *g)
{
    struct sim *sim = g->sim;
    struct sim_pipe *p = &g->clients[rng_below(&g->rng, g->clients_count)].pipe;
    const uint64_t mean_us = sim->scenario->options[OPTION_PIPE_FAULTS];
    g->fault_us = sim->now_us + rng_between(&g->rng, 1, 2 * mean_us);
    if (p->node == NULL) {
        return;
    }
    if (rng_chance(&g->rng, 1, 3)) {
        sim_count(sim, COUNT_PIPE_BREAKS);
        sim_pipe_break(sim, p);
    } else {
        struct pipe_buffer *b = rng_chance(&g->rng, 1, 2) ? &p->requests : &p->answers;
        stall(sim, b, rng_between(&g->rng, 1, 8 * mean_us));
    }
}

/* ---- The simulator's side */

static uint64_t load_start_us(const struct scenario *s)
{
    return s->answers_us != 0 ? s->answers_us : scenario_start_us(s);
}

static void clients_add(struct sim_grpc *g, uint64_t count, struct pipe_client like)
{
    like.owner = g;
    like.due_us = load_start_us(g->sim->scenario);
    for (uint64_t i = 0; i < count; i++) {
        like.node += like.role == CLIENT_OF_RUN;
        g->clients[g->clients_count++] = like;
    }
}

struct sim_grpc *sim_grpc_new(struct sim *sim)
{
    const struct scenario *s = sim->scenario;
    const uint64_t *o = s->options;
    if (o[OPTION_GRPC] == 0) {
        return NULL;
    }
    const size_t count = s->nodes + o[OPTION_FLOOD_CONNECTIONS] + o[OPTION_LISTERS] + 2;
    struct sim_grpc *g = xcalloc(1, sizeof *g + count * sizeof *g->clients);
    g->sim = sim;
    g->model = (struct flood_model) {.run = sim->run, .scratch = &sim->scratch};
    rng_init(&g->rng, s->seed ^ UINT64_C(0x67727063));
    clients_add(g, s->nodes, (struct pipe_client) {.role = CLIENT_OF_RUN});
    clients_add(g, o[OPTION_FLOOD_CONNECTIONS],
                (struct pipe_client) {.role = CLIENT_FLOODS,
                                      .depth = (uint32_t) o[OPTION_FLOOD],
                                      .period_us = o[OPTION_FLOOD_EVERY]});
    clients_add(g, o[OPTION_LISTERS],
                (struct pipe_client) {.role = CLIENT_LISTS,
                                      .depth = 1,
                                      .period_us = o[OPTION_LIST_EVERY]});
    clients_add(g, o[OPTION_HEALTH_CHECK] != 0,
                (struct pipe_client) {.role = CLIENT_CHECKS,
                                      .depth = 1,
                                      .period_us = o[OPTION_HEALTH_CHECK]});
    clients_add(g, sim_limits_fill_a_lease(s),
                (struct pipe_client) {.role = CLIENT_FILLS, .depth = 1});
    g->fault_us = o[OPTION_PIPE_FAULTS] != 0 ? load_start_us(s) : UINT64_MAX;
    g->renew_us = o[OPTION_FLOOD_LEASE] != 0 ? load_start_us(s) : UINT64_MAX;
    sim->clients_us = UINT64_MAX;
    sim_clients_wake(sim, sim->now_us);
    return g;
}

void sim_grpc_free(struct sim_grpc *g)
{
    if (g == NULL) {
        return;
    }
    g->closing = true;
    for (uint32_t i = 1; i <= g->sim->scenario->nodes; i++) {
        sim_port_close(g->sim, &g->sim->nodes[i]);
    }
    for (uint32_t i = 0; i < g->clients_count; i++) {
        sim_pipe_receive(g->sim, &g->clients[i].pipe);
    }
    free(g->model.puts);
    free(g);
}

bool sim_grpc_busy(const struct sim_grpc *g)
{
    for (uint32_t i = 0; g != NULL && i < g->clients_count; i++) {
        if (g->clients[i].open > 0) {
            return true;
        }
    }
    return false;
}

void sim_grpc_applied(struct sim_grpc *g, const struct command *command, int64_t revision)
{
    if (g != NULL && (command->tag & ~TAG_DATED) == TAG_PUT) {
        flood_model_applied(&g->model, command->payload, revision);
    }
}

void sim_grpc_cancel(struct sim_grpc *g, uint32_t client)
{
    if (g != NULL && client < SCENARIO_CLIENTS_MAX && g->run_calls[client] != NULL) {
        struct pipe_call *call = g->run_calls[client];
        grpc_cancel(call->client->pipe.client, call->id);
        call_free(g, call);
        sim_clients_wake(g->sim, g->sim->now_us);
    }
}

void sim_grpc_call(struct sim_grpc *g, const struct run_call *call)
{
    struct pipe_call *own = call_new(&g->clients[call->node - 1], call);
    g->sim->calls[call->client].id = 0; /* only its pipe tells the client that the node is gone */
    g->run_calls[call->client] = own;
    if (own == NULL) {
        tell_run(g->sim, call->client,
                 &(struct run_answer) {.node = call->node, .err = ERR_UNREACHABLE});
        return;
    }
    own->number = call->client;
    own->writes = call->writes;
    send_take(own, blob_copy(call->request));
    sim_clients_wake(g->sim, g->sim->now_us);
}

void sim_grpc_turn(struct sim_grpc *g)
{
    struct sim *sim = g->sim;
    if (sim->now_us != sim->clients_us) {
        return; /* an earlier event has replaced this one */
    }
    sim->clients_us = UINT64_MAX;
    for (uint32_t i = 0; i < g->clients_count; i++) {
        sim_pipe_receive(sim, &g->clients[i].pipe);
    }
    if (sim->now_us < sim->scenario->length_us) {
        if (sim->now_us >= g->renew_us) {
            lease_turn(g);
        }
        for (uint32_t i = sim->scenario->nodes; i < g->clients_count; i++) {
            load_turn(g, &g->clients[i]);
        }
        if (sim->now_us >= g->fault_us) {
            fault_turn(g);
        }
        sim_clients_wake(sim, u64_min(g->renew_us, g->fault_us));
    }
    for (uint32_t i = 0; i < g->clients_count; i++) {
        sim_pipe_send(sim, &g->clients[i].pipe);
    }
}
