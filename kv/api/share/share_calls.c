/*
 * share_calls.c - reads and writes on their way from the API to the replica: see api_share.h.
 */
#include <stdio.h>
#include <stdlib.h>

#include "kv/api/api_internal.h"
#include "kv/api/share/api_share.h"
#include "kv/replica/replica_demand.h"

enum {
    FLOWS_MAX = 64,           /* of a connection; further users share the flow of its address */
    CONTROL_BYTES_MAX = 4096, /* a larger request must not pass the limit on bytes */
    RESUME_US = 4000,         /* several times as long as the calls of one read take */
    WORK_BYTES = 64,          /* see state_result.work */
};

void api_share_init(struct api *a)
{
    fair_share_init(&a->share.accounts);
    fair_queue_init(&a->share.queue, &a->share.accounts);
    list_init(&a->share.paused);
    a->share.connections_max = UINT32_MAX;
    api_share_reload(a);
}

/* Waiting requests count as memory of their connections, and must not cost anybody a connection. */
void api_share_reload(struct api *a)
{
    a->share.queue.waiting_max = a->options.waiting_max;
    a->share.queue.waiting_bytes_max =
        u64_min(a->options.waiting_bytes_max, a->options.bytes_max / 4);
}

void api_share_tick(struct api *a)
{
    struct fair_share *accounts = &a->share.accounts;
    if (a->node.now_us < accounts->period_us + FAIR_PERIOD_US) {
        return;
    }
    const uint64_t own = fair_share_least_demand(accounts);
    accounts->remote_demand =
        replica_exchange_demand(a->replica, own > UINT8_MAX ? 0 : (uint8_t) own);
    fair_share_tick(accounts, a->node.now_us);
    if (accounts->contended) {
        a->share.queue.wall_offset_us = a->options.wall_us() - a->node.now_us;
    }
}

/* ---- Flows */

static struct api_flow *flow_new(struct api_connection *c, uint64_t user)
{
    struct api_flow *flow = xcalloc(1, sizeof *flow);
    flow->connection = c;
    flow->user = user;
    list_init(&flow->streams);
    list_push_back(&c->flows, &flow->node);
    fair_share_join(&c->api->share.accounts, &flow->account,
                    user != 0 ? user : c->address | API_ADDRESS_BIT);
    return flow;
}

static struct api_flow *flow_of(struct api_connection *c, uint64_t user)
{
    uint32_t count = 0;
    LIST_FOR_EACH(&c->flows, node) {
        struct api_flow *flow = list_entry(node, struct api_flow, node);
        if (flow->user == user) {
            return flow;
        }
        count++;
    }
    return count < FLOWS_MAX ? flow_new(c, user)
                             : list_entry(list_first(&c->flows), struct api_flow, node);
}

void api_share_identify(struct api_call *call)
{
    struct api_connection *c = call->connection;
    const uint64_t user = call->caller.user < API_ADDRESS_BIT ? call->caller.user : 0;
    call->share.flow = c->flow->user == user ? c->flow : flow_of(c, user);
    /* A probe or a login in between does not take the connection from its user. */
    if (call->share.flow != c->flow && user != 0) {
        fair_hold(&c->flow->account, FAIR_CONNECTIONS, -1);
        c->flow = call->share.flow;
        fair_hold(&c->flow->account, FAIR_CONNECTIONS, 1);
    }
}

void api_share_connect(struct api_connection *c)
{
    list_init(&c->flows);
    c->flow = flow_new(c, 0);
    fair_hold(&c->flow->account, FAIR_CONNECTIONS, !c->probes_only);
}

void api_share_disconnect(struct api_connection *c)
{
    fair_hold(&c->flow->account, FAIR_CONNECTIONS,
              -(int64_t) c->flow->account.held[FAIR_CONNECTIONS]);
    LIST_FOR_EACH_SAFE(&c->flows, node, after) {
        struct api_flow *flow = list_entry(node, struct api_flow, node);
        if (list_node_linked(&flow->paused)) {
            list_remove(&flow->paused);
        }
        fair_share_leave(&c->api->share.accounts, &flow->account);
        free(flow);
    }
}

void api_connection_locate(struct api_connection *c, uint64_t address, const char *name)
{
    api_share_disconnect(c);
    c->address = address;
    api_share_connect(c);
    (void) snprintf(fair_party_of(&c->flow->account)->name, FAIR_NAME_SIZE, "%s", name); /* cut */
}

/* ---- Calls */

/* Errors: ERR_AGAIN (no room), and the others of replica_read and replica_write. */
static int hand_over(const struct api_call *call)
{
    const struct replica_admission admission = {
        .may_wait = true,
        .reserve = call->share.ticket.lane == FAIR_CONTROL,
    };
    if (call->share.syncing || call->read) {
        const struct replica_read_args args = {
            .call = call->id,
            .deadline_us = call->deadline_us,
            .tag = call->share.syncing ? TAG_AUTH_STATUS : call->tag,
            .serializable = call->serializable,
            .request = blob_bytes(call->share.syncing ? NULL : call->message),
            .caller = call->share.syncing ? (struct caller) {0} : call->caller,
            .admission = admission,
        };
        return replica_read(call->api->replica, &args);
    }
    const struct replica_write_args args = {
        .call = call->id,
        .deadline_us = call->deadline_us,
        .tag = call->tag,
        .request = blob_bytes(call->message),
        .session = call->session,
        .sequence = call->sequence,
        .caller = call->caller,
        .admission = admission,
    };
    return replica_write(call->api->replica, &args);
}

static void handed_over(struct api_call *call)
{
    call->note.submitted_us = call->api->node.clock_us;
    if (!call->share.syncing) {
        api_retain(call, &call->message, NULL);
    }
}

static enum fair_lane lane_of(const struct api_call *call, size_t size)
{
    if (call->tally->control && size <= CONTROL_BYTES_MAX) {
        return FAIR_CONTROL;
    }
    if (call->share.syncing || call->read) {
        return call->share.list ? FAIR_LIST : FAIR_GET;
    }
    return FAIR_WRITE;
}

int api_submit(struct api_call *call)
{
    struct api *a = call->api;
    struct api_flow *flow = call->share.flow;
    struct fair_ticket *t = &call->share.ticket;
    const size_t size = blob_bytes(call->message).size;
    t->flow = &flow->account;
    t->deadline_us = call->deadline_us;
    t->lane = (uint8_t) lane_of(call, size);
    t->bytes = (uint32_t) size;
    t->cost =
        (uint32_t) u64_min(1 + size / FAIR_COST_BYTES + flow->answer_cost[t->lane], FAIR_COST_MAX);
    fair_count(t->flow, FAIR_CALLS, 1);
    fair_count(t->flow, FAIR_BYTES, size);
    fair_count(t->flow, FAIR_COST, t->cost);
    if (fair_queue_enter(&a->share.queue, t, a->node.clock_us)) {
        const int err = hand_over(call);
        if (err == OK) {
            handed_over(call);
        } else if (err == ERR_AGAIN) {
            fair_queue_put_back(&a->share.queue, t);
        } else {
            fair_queue_leave(&a->share.queue, t, a->node.clock_us);
            return err;
        }
    }
    api_count_submitted(call);
    return OK;
}

void api_share_learn(struct api_call *call, const struct state_result *result)
{
    if (result == NULL || call->share.ticket.state != FAIR_RUNS) {
        return;
    }
    uint32_t *average = &call->share.flow->answer_cost[call->share.ticket.lane];
    const uint64_t cost = u64_max(result->work * WORK_BYTES, result->size) / FAIR_COST_BYTES;
    *average = (uint32_t) (*average + u64_min(cost, FAIR_COST_MAX)) / 2;
    fair_count(&call->share.flow->account, FAIR_BYTES, result->size);
}

bool api_given_up(const struct api_call *call)
{
    return call->connection->abandoned ||
           call->api->node.clock_us - call->began_us >= call->timeout_us;
}

static struct api_call *call_of(struct fair_ticket *t)
{
    return container_of(t, struct api_call, share.ticket);
}

/* The call has had no effect. */
static void refuse(struct api_call *call, int err)
{
    const struct replica_reply reply = {.call = call->id, .err = err};
    call->note.submitted_us = call->api->node.clock_us;
    api_reply(call->api, &reply);
}

/* The errors are those of a call that has timed out in the replica before it was sent. */
static void expire(struct api_call *call)
{
    struct api *a = call->api;
    a->share.expired++;
    fair_count(&call->share.flow->account, FAIR_REFUSED, 1);
    refuse(call, replica_phase(a->replica) != FORMATION_BEGUN ? ERR_NOT_BEGUN
                 : a->lost_us == UINT64_MAX                   ? ERR_TOO_MANY_REQUESTS
                                                              : ERR_NO_LEADER);
}

static void begin(struct api_call *call)
{
    struct api *a = call->api;
    if (api_given_up(call) && call->stream == NULL) {
        expire(call);
        return;
    }
    const int err = hand_over(call);
    if (err == OK) {
        handed_over(call);
    } else if (err == ERR_AGAIN) {
        fair_queue_put_back(&a->share.queue, &call->share.ticket);
    } else {
        refuse(call, err);
    }
}

static void queue_work(struct api *a)
{
    struct api_share *s = &a->share;
    struct fair_ticket *t;
    fair_queue_resume(&s->queue, a->node.clock_us);
    while ((t = fair_queue_expired(&s->queue)) != NULL) {
        expire(call_of(t));
    }
    while ((t = fair_queue_next(&s->queue, a->node.clock_us)) != NULL) {
        begin(call_of(t));
    }
    while ((t = fair_queue_excess(&s->queue)) != NULL) {
        const bool calls = s->accounts.root.held[FAIR_WAITING] > s->queue.waiting_max;
        s->refused_calls += calls;
        s->refused_bytes += !calls;
        fair_count(t->flow, FAIR_REFUSED, 1);
        refuse(call_of(t), ERR_TOO_MANY_REQUESTS);
    }
}

/* ---- Reading */

void api_share_fed(struct api_connection *c)
{
    struct api_share *s = &c->api->share;
    struct api_flow *flow = c->flow;
    if (fair_queue_empty(&s->queue) || !fair_queue_full(&s->queue) || flow->has_exempt ||
        fair_is_modest(&flow->account) || fair_is_modest(flow->account.parent)) {
        return;
    }
    if (!list_node_linked(&flow->paused)) {
        list_push_back(&s->paused, &flow->paused);
    }
}

bool api_share_paused(const struct api_connection *c)
{
    return list_node_linked(&c->flow->paused);
}

/* Returns when the next paused connection is read again. */
static uint64_t resume_at_us(const struct api_share *s)
{
    if (list_empty(&s->paused)) {
        return UINT64_MAX;
    }
    return fair_queue_full(&s->queue) ? s->resume_us : 0;
}

void api_share_work(struct api *a)
{
    struct api_share *s = &a->share;
    if (!fair_queue_empty(&s->queue)) {
        queue_work(a);
    }
    if (a->node.clock_us >= resume_at_us(s)) {
        api_mark_dirty(list_entry(list_pop_front(&s->paused), struct api_flow, paused)->connection);
        s->resume_us = a->node.clock_us + RESUME_US;
    }
}

uint64_t api_share_deadline(const struct api *a)
{
    return u64_min(fair_queue_deadline(&a->share.queue, a->node.now_us), resume_at_us(&a->share));
}
