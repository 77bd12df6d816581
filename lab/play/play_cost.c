/*
 * play_cost.c - see play_cost.h.
 */
#include "lab/play/play_cost.h"

#include "lab/play/play_internal.h"
#include "lab/support/entries.h"
#include "lab/support/own_engine.h"

static uint64_t bit_of(uint32_t call)
{
    return UINT64_C(1) << call % PLAY_COSTS_KEPT;
}

static void work_for(struct play *p, uint32_t node, uint64_t calls)
{
    p->costs.nodes[node].calls = calls;
    p->costs.nodes[node].at_us = p->cluster->now_us;
}

static uint64_t working_for(const struct play *p, uint32_t node)
{
    const struct play_cost_node *n = &p->costs.nodes[node];
    return n->at_us == p->cluster->now_us ? n->calls : 0;
}

const struct play_tally *play_cost_of(const struct play *p, uint32_t call)
{
    ASSERT(call + PLAY_COSTS_KEPT > p->calls_count);
    return &p->costs.tallies[call % PLAY_COSTS_KEPT];
}

void play_cost_begin(struct play *p, uint32_t call)
{
    p->costs.tallies[call % PLAY_COSTS_KEPT] = (struct play_tally) {0};
}

void play_cost_try(struct play *p, uint32_t node, uint32_t call)
{
    work_for(p, node, bit_of(call));
}

void play_cost_trace(struct play *p, const struct trace_event *event)
{
    uint64_t *write = &p->costs.nodes[event->node].writes[event->ctx % PLAY_COSTS_KEPT];
    if (event->kind == TRACE_WRITE) {
        *write = working_for(p, event->node);
    } else if (event->kind == TRACE_DURABLE) {
        work_for(p, event->node, *write);
    }
}

static bool carries(const struct message *m, uint32_t call)
{
    for (uint32_t i = 0; i < m->entries_count; i++) {
        const struct value *value = m->entries[i].value;
        if (value != NULL && value->kind == VALUE_COMMANDS && value_number(value) == call) {
            return true;
        }
    }
    return false;
}

/* Whether the message is a request that its sender makes for this waiting call. The cause does not
 * always tell: a request may have waited for a timer, or for the end of another call's round. */
static bool asks_for(const struct play *p, const struct message *m, uint32_t id)
{
    const struct play_call *call = &p->calls[id - 1];
    switch (m->type) {
    case MSG_RAFT_APPEND:
    case MSG_PAXOS_ACCEPT:
        return carries(m, id);
    case MSG_PAXOS_PREPARE:
        return own_engine_kin(m->engine) == ENGINE_PAXOS && call->op != PLAY_GET &&
               call->proposer == m->from;
    case MSG_RAFT_HEARTBEAT:
    case MSG_PAXOS_HEARTBEAT:
        return call->op == PLAY_GET;
    case MSG_RAFT_READ_INDEX:
    case MSG_PAXOS_READ:
        return call->op == PLAY_GET && call->node == m->from;
    default:
        return false;
    }
}

static uint64_t calls_of(const struct play *p, const struct message *m)
{
    const uint64_t cause = working_for(p, m->from);
    uint64_t asking = 0;
    for (uint32_t id = p->calls_open + 1; id <= p->calls_count; id++) {
        if (p->calls[id - 1].state == PLAY_WAITING && asks_for(p, m, id)) {
            asking |= bit_of(id);
        }
    }
    if (asking == 0) {
        return cause;
    }
    /* Each put at a proposer has its own prepare, and only the cause says whose this one is. */
    return m->type == MSG_PAXOS_PREPARE && (asking & cause) != 0 ? asking & cause : asking;
}

void play_cost_sent(struct play *p, struct test_packet *packet)
{
    packet->tag = calls_of(p, packet->message);
    for (uint32_t i = 0; i < PLAY_COSTS_KEPT; i++) {
        if ((packet->tag & bit_of(i)) != 0) {
            (void) play_tally_sent(&p->costs.tallies[i], packet->message, true); /* not idle */
        }
    }
}

void play_cost_arrived(struct play *p, const struct test_packet *packet)
{
    const struct message *m = packet->message;
    work_for(p, m->to, packet->tag);
    for (uint32_t i = 0; i < PLAY_COSTS_KEPT; i++) {
        if ((packet->tag & bit_of(i)) != 0) {
            play_tally_arrived(&p->costs.tallies[i], (struct play_way) {m->from, m->to}, m->type);
        }
    }
}
