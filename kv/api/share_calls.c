/*
 * share_calls.c - reads and writes on their way from the API to the replica: see api_share.h.
 */
#include <stdio.h>
#include <stdlib.h>

#include "kv/api/api_internal.h"
#include "kv/api/api_share.h"
#include "kv/replica/replica_backlog.h"

enum {
    FLOWS_MAX = 64,           /* of a connection; further users share the flow of its address */
    CONTROL_BYTES_MAX = 4096, /* a larger request must not pass the limit on bytes */
    RESERVED_MAX = 16,        /* more calls of CLASS_CONTROL could take the room of renewals */
    WORK_BYTES = 64,          /* see state_result.work */
};

static void wake(struct gate_entry *e)
{
    api_mark_dirty(container_of(e, struct api_connection, gate));
}

void api_share_init(struct api *a)
{
    struct api_share *s = &a->share;
    struct grpc_limits *grpc = &a->options.grpc;
    s->budget = budget_plan(a->options.bytes_max);
    fair_share_init(&s->accounts);
    fair_queue_init(&s->queue, &s->accounts);
    s->gate = (struct read_gate) {.budget = &s->budget,
                                  .queue = &s->queue,
                                  .turn_bytes = (size_t) grpc->message_max + grpc->window,
                                  .wake = wake};
    read_gate_init(&s->gate);
    grpc->inflate_budget = &s->gate.inflate_budget;
    s->connections_max = UINT32_MAX;
    api_share_reload(a);
}

/* Waiting requests count as memory of their connections, and must not cost anybody a connection. */
void api_share_reload(struct api *a)
{
    a->share.queue.waiting_max = a->options.waiting_max;
    a->share.queue.waiting_bytes_max =
        u64_min(a->options.waiting_bytes_max, a->share.budget.waiting);
    /* In a queue that the plan has shortened, the requests on their way must still find room. */
    const struct memory_range *sizes = replica_current_options(a->replica)->memory.sizes;
    const bool shortened = !sizes[MEMORY_CALLS].set && !sizes[MEMORY_CLIENTS].set &&
                           a->share.budget.total < sizes[MEMORY_CLIENTS].usual;
    a->share.queue.overdraft = shortened ? a->share.budget.partial + a->share.budget.turns : 0;
}

/* ---- Flows */

static struct api_flow *flow_new(struct api_connection *c, uint64_t user)
{
    struct api_flow *flow = xcalloc(1, sizeof *flow);
    flow->connection = c;
    flow->user = user;
    list_init(&flow->streams);
    list_init(&flow->results.held);
    flow->results.turn.flow = &flow->account;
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
        c->gate.flow = &c->flow->account;
        fair_hold(&c->flow->account, FAIR_CONNECTIONS, 1);
    }
}

void api_share_connect(struct api_connection *c)
{
    list_init(&c->flows);
    c->flow = flow_new(c, 0);
    c->gate.flow = &c->flow->account;
    fair_hold(&c->flow->account, FAIR_CONNECTIONS, !c->probes_only);
}

void api_share_disconnect(struct api_connection *c)
{
    fair_hold(&c->flow->account, FAIR_CONNECTIONS,
              -(int64_t) c->flow->account.held[FAIR_CONNECTIONS]);
    LIST_FOR_EACH_SAFE(&c->flows, node, after) {
        struct api_flow *flow = list_entry(node, struct api_flow, node);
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

static int ask_replica(const struct api_call *call, struct replica_admission admission)
{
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
        .dated = call->dated,
        .caller = call->caller,
        .admission = admission,
    };
    return replica_write(call->api->replica, &args);
}

/* A write that would only wait in the replica waits here, where others can overtake it. But none is
 * refused for that. Errors: ERR_AGAIN (no room), the others of replica_read and replica_write. */
static int hand_over(struct api_call *call)
{
    struct api *a = call->api;
    const enum fair_lane lane = call->share.ticket.item.lane;
    /* Deletes leave half of the reserve to operators. Further ones take the next free place. */
    const bool reserve = (lane == FAIR_CONTROL && a->share.reserved < RESERVED_MAX) ||
                         (lane == FAIR_DELETE && a->share.reserved < RESERVED_MAX / 2);
    const bool yields = lane == FAIR_WRITE || (lane == FAIR_DELETE && !reserve);
    if (yields && replica_has_backlog(a->replica) && !fair_queue_overflows(&a->share.queue)) {
        return ERR_AGAIN;
    }
    int err = ask_replica(call, (struct replica_admission) {.may_wait = true, .reserve = reserve});
    if (err == OK) {
        call->share.reserved = reserve;
        a->share.reserved += reserve;
        call->note.submitted_us = a->node.clock_us;
        if (!call->share.syncing) {
            api_retain(call, &call->message, NULL);
        }
    }
    return err;
}

static enum fair_lane lane_of(const struct api_call *call, size_t size)
{
    if (call->tally->call_class == CLASS_CONTROL && size <= CONTROL_BYTES_MAX) {
        return FAIR_CONTROL;
    }
    if (call->share.syncing || call->read) {
        return FAIR_READ;
    }
    const bool deletes = call->tag == TAG_DELETE || call->tag == TAG_LEASE_REVOKE;
    return deletes && size <= CONTROL_BYTES_MAX ? FAIR_DELETE : FAIR_WRITE;
}

int api_submit(struct api_call *call)
{
    struct api_share *s = &call->api->share;
    struct fair_ticket *t = &call->share.ticket;
    t->bytes = (uint32_t) blob_bytes(call->message).size;
    t->item.flow = &call->share.flow->account;
    t->item.lane = lane_of(call, t->bytes);
    fair_count(t->item.flow, FAIR_CALLS, 1);
    fair_count(t->item.flow, FAIR_BYTES, t->bytes);
    fair_count(t->item.flow, FAIR_COST, 1 + t->bytes / FAIR_COST_BYTES);
    int err = round_robin_waits(&s->accounts.root, t->item.lane) ? ERR_AGAIN : hand_over(call);
    if (err == ERR_AGAIN) {
        replica_mark_planned(call->api->replica, MARK_MEMORY_CALL_WAITS);
        fair_queue_add(&s->queue, t, call->deadline_us);
    } else if (err != OK) {
        return err;
    }
    api_count_submitted(call);
    return OK;
}

int api_read(struct api_call *call)
{
    struct api_connection *c = call->connection;
    if (!list_empty(&c->reads_waiting) || c->reads >= c->reads_max || !api_connection_has_room(c)) {
        replica_mark_planned(c->api->replica, MARK_MEMORY_READ_WAITS);
        list_push_back(&c->reads_waiting, &call->node);
        return OK;
    }
    return api_submit(call);
}

void api_reads_resume(struct api_connection *c)
{
    while (!list_empty(&c->reads_waiting) && c->reads < c->reads_max &&
           api_connection_has_room(c)) {
        struct api_call *call =
            container_of(list_pop_front(&c->reads_waiting), struct api_call, node);

        api_set_deadline(call, UINT64_MAX); /* a stream has a timer for its client's timeout */
        const bool wanted = call->stream != NULL || (api_keep_deadline(call) && !c->abandoned);
        int err = wanted ? api_submit(call) : ERR_TIMEOUT;
        if (err != OK) {
            api_fail(call, err);
        }
    }
}

void api_share_count_result(struct api_call *call, const struct state_result *result)
{
    if (result != NULL) {
        const uint64_t bytes = u64_max(result->work * WORK_BYTES, result->size);
        fair_count(&call->share.flow->account, FAIR_COST, bytes / FAIR_COST_BYTES);
        fair_count(&call->share.flow->account, FAIR_BYTES, result->size);
    }
}

/* ---- Waiting calls */

static struct api_call *call_of(struct fair_ticket *t)
{
    return container_of(t, struct api_call, share.ticket);
}

/* The call has had no effect. */
static void refuse(struct api_call *call, int err,
                   void (*reply)(struct api *, const struct replica_reply *))
{
    call->note.submitted_us = call->api->node.clock_us;
    fair_count(&call->share.flow->account, FAIR_REFUSED, 1);
    reply(call->api, &(struct replica_reply) {.call = call->id, .err = err});
}

/* The errors are those of a call that has timed out in the replica before it was sent. */
int api_share_expired(struct api *a)
{
    a->share.expired++;
    if (replica_phase(a->replica) != FORMATION_BEGUN) {
        return ERR_NOT_BEGUN;
    }
    return a->lost_us == UINT64_MAX ? ERR_TOO_MANY_REQUESTS : ERR_NO_LEADER;
}

void api_share_work(struct api *a, void (*reply)(struct api *, const struct replica_reply *))
{
    struct api_share *s = &a->share;
    struct fair_ticket *t;
    const uint64_t total = u64_min(a->options.bytes_max, replica_clients_bytes_max(a->replica));
    if (total != s->budget.total) {
        s->budget = budget_plan(total);
        api_share_reload(a);
    }
    if (fair_queue_empty(&s->queue)) {
        return;
    }
    while ((t = fair_queue_expired(&s->queue, a->node.clock_us)) != NULL) {
        refuse(call_of(t), api_share_expired(a), reply);
    }
    for (uint32_t blocked = 0; (t = fair_queue_next(&s->queue, blocked)) != NULL;) {
        struct api_call *call = call_of(t);
        const bool wanted = call->stream != NULL || !api_given_up(call);
        const int err = wanted ? hand_over(call) : api_share_expired(a);
        if (err == OK) {
            fair_queue_remove(&s->queue, t, true);
            api_mark_dirty(call->connection); /* see read_gate_closed */
        } else if (err == ERR_AGAIN) {
            blocked |= 1U << t->item.lane;
        } else {
            refuse(call, err, reply);
        }
    }
    while ((t = fair_queue_excess(&s->queue)) != NULL) {
        const bool calls = s->accounts.root.held[FAIR_WAITING] > s->queue.waiting_max;
        s->refused_calls += calls;
        s->refused_bytes += !calls;
        replica_mark_planned(a->replica, MARK_MEMORY_CALL_REFUSED);
        refuse(call_of(t), ERR_TOO_MANY_REQUESTS, reply);
    }
}

uint64_t api_share_deadline(const struct api *a)
{
    const struct fair_queue *q = &a->share.queue;
    return u64_min(fair_queue_empty(q) ? UINT64_MAX : timer_wheel_deadline(&q->deadlines),
                   read_gate_deadline(&a->share.gate));
}
