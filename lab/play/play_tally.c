/*
 * play_tally.c - see play_tally.h.
 */
#include "lab/play/play_tally.h"

#include <string.h>

#include "consensus/raft/raft_messages.h"
#include "consensus/roles/paxos_messages.h"
#include "tools/cli/trace/beats.h"
#include "lab/support/own_engine.h"

static bool is_heartbeat(uint8_t type)
{
    return type == MSG_RAFT_HEARTBEAT || type == MSG_PAXOS_HEARTBEAT;
}

static bool is_echo(uint8_t type)
{
    return type == MSG_RAFT_HEARTBEAT_REPLY || type == MSG_PAXOS_HEARTBEAT_REPLY;
}

bool play_is_beat(uint8_t type)
{
    return message_is_beat(type);
}

/* Returns the round of reads that a heartbeat or its answer carries, or 0. */
static uint64_t read_round(const struct message *m)
{
    switch (m->type) {
    case MSG_RAFT_HEARTBEAT:
        return raft_heartbeat_of(m).read_round;
    case MSG_RAFT_HEARTBEAT_REPLY:
        return raft_heartbeat_reply_of(m).read_round;
    case MSG_PAXOS_HEARTBEAT:
        return own_engine_kin(m->engine) == ENGINE_PAXOS ? 0 : multi_heartbeat_of(m).read_round;
    default:
        return multi_heartbeat_reply_of(m).read_round;
    }
}

/* Heartbeats and their answers are idle, but for the first that carry a new round of reads. */
bool play_tally_sent(struct play_tally *t, const struct message *m, bool reads)
{
    struct play_tally_node *from = &t->nodes[m->from];
    bool idle = play_is_beat(m->type);
    if (is_heartbeat(m->type) || is_echo(m->type)) {
        uint64_t *round = is_echo(m->type) ? &from->echo[m->to] : &from->round[m->to];
        idle = !reads || read_round(m) == 0 || read_round(m) == *round;
        *round = read_round(m);
    }
    if (m->type == MSG_PAXOS_PREPARE || m->type == MSG_PAXOS_ACCEPT) {
        from->accepting = m->type == MSG_PAXOS_ACCEPT;
    }
    *(idle ? &t->idle : &t->messages) += 1;
    return idle;
}

/* The answers to one request come from different nodes. So the next round trip has ended when a
 * node gives the same kind of answer again. */
void play_tally_arrived(struct play_tally *t, struct play_way way, uint8_t type)
{
    if (type == MSG_PAXOS_NACK) {
        type = t->nodes[way.to].accepting ? MSG_PAXOS_ACCEPTED : MSG_PAXOS_PROMISE;
    }
    bool answers = type == MSG_RAFT_VOTE_REPLY || type == MSG_PAXOS_PROMISE ||
                   type == MSG_PAXOS_ACCEPTED || strstr(message_name(type), "_reply") != NULL;
    if (!answers || type >= MSG_REPLICA_FORWARD) {
        return;
    }
    uint8_t *answered = &t->nodes[way.to].answered[type];
    uint8_t bit = (uint8_t) (1u << way.from);
    if (*answered == 0 || (*answered & bit) != 0) {
        t->round_trips++;
        *answered = 0;
    }
    *answered |= bit;
}
