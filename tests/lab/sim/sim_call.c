/*
 * sim_call.c - calls of clients: straight into the replica of a node, and its answers back.
 */
#include "base/assert.h"
#include "tests/lab/sim/sim_internal.h"

enum { RECONNECT_MAX_US = 50000 };

static struct sim *sim_of(struct world *w)
{
    return (struct sim *) w;
}

static void answer(struct sim *sim, uint32_t client, const struct replica_reply *reply)
{
    int err = reply->err;
    struct call *call = &sim->calls[client];
    const struct node *n = &sim->nodes[call->node];
    if (err == ERR_NOT_BEGUN && n->table.begun) {
        run_fail(sim->run, "", "node %u has begun and says that it has not", n->id);
    }
    if (err == OK && call->current) {
        struct replica_status status;
        replica_status(n->replica, &status);
        observer_answered(sim->observer, n->id, call->floor, status.applied, call->writes);
        if (!call->writes) {
            observer_read(sim->observer, n->id, call->asked_us);
        }
    }
    if (call->change.engine != 0 && (err == OK || err == ERR_SUPERSEDED)) {
        observer_changed(sim->observer, n->id, &call->change);
    }
    call->id = 0;
    run_answered(sim->run, client,
                 &(struct run_answer){.node = n->id,
                                      .err = err,
                                      .response =
                                          reply->result != NULL ? reply->result->response : NULL,
                                      .configuration = {.number = reply->configuration.number,
                                                        .engine = reply->configuration.engine,
                                                        .index = reply->configuration.index}});
}

static int submit(struct sim *sim, struct node *n, const struct run_call *call, uint64_t id)
{
    uint64_t deadline = sim_node_local(sim, n) + call->timeout_us;
    if (call->change != NULL) {
        return replica_change(n->replica, &(struct replica_change_args){.call = id,
                                                                        .deadline_us = deadline,
                                                                        .change = *call->change});
    }
    if (!call->writes) {
        return replica_read(n->replica, &(struct replica_read_args){.call = id,
                                                                    .deadline_us = deadline,
                                                                    .tag = call->tag,
                                                                    .serializable = call->local,
                                                                    .request = call->request});
    }
    observer_submit(sim->observer, call->tag, call->request);
    return replica_write(n->replica, &(struct replica_write_args){.call = id,
                                                                  .deadline_us = deadline,
                                                                  .tag = call->tag,
                                                                  .request = call->request,
                                                                  .session = call->session,
                                                                  .sequence = call->sequence});
}

void sim_call(struct world *w, const struct run_call *call)
{
    struct sim *sim = sim_of(w);
    struct node *n = &sim->nodes[call->node];
    struct call *own = &sim->calls[call->client];
    uint64_t id = (uint64_t) call->client << 40 | ++sim->call_number;
    /* What answers a repeated write may be the answer to its first attempt. */
    uint64_t floor = call->again ? own->floor : observer_invoked(sim->observer);
    *own = (struct call){id, n->id, n->life, floor, call->writes, call->current, sim->now_us, {0}};
    if (call->change != NULL) {
        own->change = *call->change;
    }
    if (n->replica == NULL) {
        answer(sim, call->client, &(struct replica_reply){.err = ERR_UNREACHABLE});
        return;
    }
    sim_node_enter(sim, n);
    int err = submit(sim, n, call, id);
    if (err != OK) {
        answer(sim, call->client, &(struct replica_reply){.err = err});
    }
    sim_node_leave(sim, n);
}

void sim_cancel(struct world *w, uint32_t client)
{
    struct sim *sim = sim_of(w);
    struct call *call = &sim->calls[client];
    const struct node *n = &sim->nodes[call->node];
    if (n->replica != NULL && n->life == call->life) {
        replica_cancel(n->replica, call->id);
    }
    call->id = 0;
}

void sim_call_reply(struct sim *sim, struct node *n, const struct replica_reply *reply)
{
    uint32_t client = (uint32_t) (reply->call >> 40);
    if (sim->calls[client].id == reply->call) {
        ASSERT(sim->calls[client].node == n->id);
        answer(sim, client, reply);
    }
    state_result_free(reply->result);
}

void sim_calls_break(struct sim *sim, const struct node *n)
{
    for (uint32_t i = 0; i < RUN_CALLERS_MAX; i++) {
        const struct call *call = &sim->calls[i];
        if (call->id != 0 && call->node == n->id) {
            sim_push(sim, (struct event){.time_us = sim->now_us + rng_between(&sim->network_rng, 1,
                                                                              RECONNECT_MAX_US),
                                         .kind = EVENT_BROKEN,
                                         .node = i,
                                         .life = call->id});
        }
    }
}

void sim_call_broken(struct sim *sim, uint32_t client, uint64_t id)
{
    if (sim->calls[client].id == id) {
        answer(sim, client, &(struct replica_reply){.err = ERR_TIMEOUT});
    }
}

void sim_ask(struct world *w, uint32_t node)
{
    struct sim *sim = sim_of(w);
    struct replica_status s;
    replica_status(sim->nodes[node].replica, &s);
    run_status(sim->run, node,
               &(struct run_status){.busy = !s.begun || s.calls > 0,
                                    .commit = s.consensus.commit,
                                    .applied = s.applied,
                                    .durable = s.durable_applied,
                                    .hash = s.hash});
}
