/*
 * play_cost.c - see play_cost.h.
 */
#include "lab/play/play_cost.h"

#include "consensus/roles/paxos_messages.h"
#include "lab/play/play_internal.h"
#include "lab/support/entries.h"
#include "lab/support/own_engine.h"

static uint64_t bit_of(uint32_t call)
{
    return UINT64_C(1) << call % PLAY_COSTS_KEPT;
}

static uint32_t oldest_call(const struct play *p)
{
    return p->calls_count > PLAY_COSTS_KEPT ? p->calls_count - PLAY_COSTS_KEPT + 1 : 1;
}

static struct play_cost *cost_of(struct play *p, uint32_t call)
{
    return &p->costs.calls[call % PLAY_COSTS_KEPT];
}

const struct play_tally *play_cost_of(const struct play *p, uint32_t call)
{
    ASSERT(call >= oldest_call(p));
    return &p->costs.calls[call % PLAY_COSTS_KEPT].tally;
}

void play_cost_begin(struct play *p, uint32_t call)
{
    *cost_of(p, call) = (struct play_cost) {0};
}

/* Whether the value is that of this put or switch. */
static bool is_value_of(const struct value *value, uint32_t call)
{
    struct configuration next;
    if (value != NULL && value->kind == VALUE_CONFIG) {
        return configuration_decode(value->bytes, &next) == OK && next.change == call;
    }
    return value != NULL && value->kind == VALUE_COMMANDS && value_number(value) == call;
}

/* Returns the slot for which the message carries the call's value, or 0. */
static uint64_t slot_in(const struct message *m, uint32_t call)
{
    for (uint32_t i = 0; i < m->entries_count; i++) {
        if (is_value_of(m->entries[i].value, call)) {
            return m->entries[i].index;
        }
    }
    return 0;
}

/* Whether the slot is in the range of which a message of Paxos speaks. */
static bool covers(const struct message *m, uint64_t slot)
{
    return slot != 0 && m->pos.index <= slot && slot <= m->last;
}

/* Prepares of Basic Paxos. They carry no value, so this file has to follow whose slot each is. */

void play_cost_trace(struct play *p, const struct trace_event *event)
{
    if (event->kind == TRACE_TAKE_OVER) {
        p->costs.take_overs[event->node] = *event;
    }
    for (uint32_t i = 0; event->kind == TRACE_DISPLACED && i < PLAY_COSTS_KEPT; i++) {
        struct play_cost_node *n = &p->costs.calls[i].nodes[event->node];
        n->prepared = n->prepared == event->index ? 0 : n->prepared;
    }
}

/* Whether the call waits for this node to find a slot for it. */
static bool needs_slot(struct play *p, uint32_t node, uint32_t id)
{
    const struct play_call *call = &p->calls[id - 1];
    uint64_t prepared = cost_of(p, id)->nodes[node].prepared;
    if (call->op == PLAY_GET || call->state != PLAY_WAITING || call->proposer != node) {
        return false;
    }
    if (prepared == 0) {
        return true;
    }
    const struct slot *s = log_slot(p->cluster->nodes[node].engine.log, prepared);
    return s != NULL && s->state == SLOT_CHOSEN && !is_value_of(s->value, id);
}

/* A proposer gives each new slot to its oldest call that has none. */
static void assign_slot(struct play *p, uint32_t node, uint64_t slot)
{
    const struct trace_event *take_over = &p->costs.take_overs[node];
    uint32_t owner = 0;
    for (uint32_t id = p->calls_count; id >= oldest_call(p); id--) {
        if (cost_of(p, id)->nodes[node].prepared == slot) {
            return;
        }
        owner = needs_slot(p, node, id) ? id : owner;
    }
    if (owner != 0 && (slot < take_over->index || slot > take_over->last)) {
        cost_of(p, owner)->nodes[node].prepared = slot;
    }
}

/* Whose a message is. */

static bool asks_for_read(const struct message *m)
{
    return m->type == MSG_RAFT_HEARTBEAT || m->type == MSG_PAXOS_HEARTBEAT ||
           m->type == MSG_RAFT_READ_INDEX || m->type == MSG_PAXOS_READ;
}

/* Closes the request, if the message has the right receiver and echo to be its answer. */
static bool close_request(struct play_request *request, const struct message *m, uint64_t echo)
{
    if (request->from != m->to || request->echo != echo) {
        return false;
    }
    request->from = 0;
    return true;
}

/* Whether a message of Paxos answers this prepare or accept, which it then closes. */
static bool answers(const struct message *m, struct play_request *request)
{
    return covers(m, request->slot) && close_request(request, m, m->epoch);
}

static bool refuses(const struct message *m, struct play_cost_node *sender)
{
    return answers(m, &sender->prepare) || answers(m, &sender->request);
}

/* Whether a leader tells the receiver for the first time that the call's slot is committed. */
static bool tells_commit(const struct message *m, struct play_cost_node *sender)
{
    bool is_news =
        sender->slot != 0 && sender->slot <= m->commit && (sender->told >> m->to & 1) == 0;
    if (!is_news || sender->epoch != m->epoch || own_engine_kin(m->engine) == ENGINE_PAXOS) {
        return false;
    }
    sender->told |= 1u << m->to;
    return true;
}

static bool chosen_serves(const struct message *m, struct play_cost_node *sender, uint32_t id)
{
    switch (chosen_form_of(m)) {
    case FORM_CHOSEN_SLOTS:
        return sender->epoch == m->epoch && covers(m, sender->slot);
    case FORM_CHOSEN_PREFIX:
        return tells_commit(m, sender);
    case FORM_CHOSEN_VALUES:
        return sender->slot != 0 && slot_in(m, id) == sender->slot;
    default:
        return refuses(m, sender);
    }
}

static bool serves_write(struct play *p, const struct message *m, uint32_t id)
{
    struct play_cost_node *sender = &cost_of(p, id)->nodes[m->from];
    bool waits = p->calls[id - 1].state == PLAY_WAITING;
    switch (m->type) {
    case MSG_REPLICA_FORWARD:
    case MSG_REPLICA_CHANGE:
        return m->ctx == id;
    case MSG_PAXOS_PREPARE:
        return waits && own_engine_kin(m->engine) == ENGINE_PAXOS && covers(m, sender->prepared);
    case MSG_PAXOS_PROMISE:
        return answers(m, &sender->prepare);
    case MSG_PAXOS_ACCEPT:
    case MSG_RAFT_APPEND:
        /* If a later epoch repeats the value of a finished call, that is part of an election. */
        if (slot_in(m, id) == 0 || (!waits && sender->epoch != m->epoch)) {
            return tells_commit(m, sender);
        }
        sender->slot = slot_in(m, id);
        sender->epoch = m->epoch;
        return true;
    case MSG_PAXOS_ACCEPTED:
        return answers(m, &sender->request);
    case MSG_RAFT_APPEND_REPLY:
        return (m->reject || m->last >= sender->request.slot) &&
               close_request(&sender->request, m, m->epoch);
    case MSG_PAXOS_NACK:
        return refuses(m, sender);
    case MSG_PAXOS_CHOSEN:
        return chosen_serves(m, sender, id);
    case MSG_RAFT_COMMIT:
        return tells_commit(m, sender);
    default:
        return false;
    }
}

/* A node asks once for a get, and again only after a wait. Other rounds are those of later gets. */
static bool asks_for_get(const struct play *p, const struct message *m,
                         struct play_cost_node *sender)
{
    if (m->ctx != sender->read && p->cluster->now_us < sender->next_read_us) {
        return false;
    }
    sender->read = m->ctx;
    sender->next_read_us = p->cluster->now_us + p->options.consensus.resend_us;
    return true;
}

static bool serves_get(struct play *p, const struct message *m, uint32_t id)
{
    struct play_cost_node *sender = &cost_of(p, id)->nodes[m->from];
    const struct play_call *get = &p->calls[id - 1];
    switch (m->type) {
    case MSG_RAFT_HEARTBEAT:
    case MSG_PAXOS_HEARTBEAT:
        return get->state == PLAY_WAITING && asks_for_get(p, m, sender);
    case MSG_RAFT_READ_INDEX:
    case MSG_PAXOS_READ: /* A node with an open request relays the get of another node. */
        return get->state == PLAY_WAITING && (get->node == m->from || sender->request.from != 0) &&
               asks_for_get(p, m, sender);
    case MSG_RAFT_HEARTBEAT_REPLY:
    case MSG_PAXOS_HEARTBEAT_REPLY:
    case MSG_RAFT_READ_INDEX_REPLY:
    case MSG_PAXOS_READ_REPLY:
        return close_request(&sender->request, m, m->ctx);
    default:
        return false;
    }
}

void play_cost_sent(struct play *p, struct test_packet *packet)
{
    const struct message *m = packet->message;
    if (m->type == MSG_PAXOS_PREPARE && own_engine_kin(m->engine) == ENGINE_PAXOS) {
        for (uint64_t slot = m->pos.index; covers(m, slot); slot++) {
            assign_slot(p, m->from, slot);
        }
    }
    for (uint32_t id = oldest_call(p); id <= p->calls_count; id++) {
        if (p->calls[id - 1].op == PLAY_GET ? serves_get(p, m, id) : serves_write(p, m, id)) {
            packet->tag |= bit_of(id);
            cost_of(p, id)->tally.messages++;
            if (p->calls[id - 1].state != PLAY_OK) { /* No call waits for a node that catches up. */
                play_tally_asked(&cost_of(p, id)->tally, m);
            }
        }
    }
}

/* If the message is a request for the call, notes that its receiver owes an answer. */
static void open_request(struct play_cost *cost, const struct message *m, uint32_t id)
{
    struct play_cost_node *receiver = &cost->nodes[m->to];
    bool proposes = m->type == MSG_PAXOS_ACCEPT || m->type == MSG_RAFT_APPEND;
    if (m->type == MSG_PAXOS_PREPARE) {
        uint64_t slot = cost->nodes[m->from].prepared; /* The call may have lost it meanwhile. */
        receiver->prepare =
            (struct play_request) {m->from, m->epoch, covers(m, slot) ? slot : m->last};
    } else if (proposes && slot_in(m, id) != 0) {
        receiver->request = (struct play_request) {m->from, m->epoch, slot_in(m, id)};
    } else if (asks_for_read(m)) {
        receiver->request = (struct play_request) {m->from, m->ctx, 0};
    }
}

void play_cost_arrived(struct play *p, const struct test_packet *packet)
{
    const struct message *m = packet->message;
    for (uint32_t id = oldest_call(p); id <= p->calls_count; id++) {
        if ((packet->tag & bit_of(id)) != 0) {
            play_tally_arrived(&cost_of(p, id)->tally, play_answer_topic(m));
            open_request(cost_of(p, id), m, id);
        }
    }
}
