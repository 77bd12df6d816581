/*
 * play_tally.c - see play_tally.h.
 */
#include "lab/play/play_tally.h"

#include <string.h>

#include "base/mem.h"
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
    if (!idle) {
        play_tally_asked(t, m);
    }
    *(idle ? &t->idle : &t->messages) += 1;
    return idle;
}

/* Round trips. The first answer to a request ends one. In MESSAGE_MAP, each type of answer follows
 * the type of its request. */

static bool is_answer(uint8_t type)
{
    if (type == MSG_RAFT_VOTE_REPLY || type == MSG_PAXOS_PROMISE || type == MSG_PAXOS_ACCEPTED) {
        return true;
    }
    return type < MSG_REPLICA_FORWARD && strstr(message_name(type), "_reply") != nullptr;
}

/* Returns a topic with only the range of which a request or an answer speaks. */
static struct play_topic range_of(const struct message *m)
{
    switch (m->type) {
    case MSG_RAFT_APPEND: {
        const uint64_t last = m->pos.index + m->entries_count;
        return (struct play_topic) {.first = u64_min(m->pos.index + 1, last), .last = last};
    }
    case MSG_RAFT_APPEND_REPLY:
        if (m->reject) {
            return (struct play_topic) {.first = m->pos.index, .last = UINT64_MAX};
        }
        return (struct play_topic) {.last = m->last};
    case MSG_PAXOS_PREPARE:
    case MSG_PAXOS_PROMISE:
    case MSG_PAXOS_ACCEPT:
    case MSG_PAXOS_ACCEPTED:
    case MSG_PAXOS_NACK:
        return (struct play_topic) {.first = m->pos.index, .last = u64_max(m->pos.index, m->last)};
    case MSG_RAFT_HEARTBEAT:
    case MSG_RAFT_HEARTBEAT_REPLY:
    case MSG_RAFT_READ_INDEX:
    case MSG_RAFT_READ_INDEX_REPLY:
    case MSG_PAXOS_HEARTBEAT:
    case MSG_PAXOS_HEARTBEAT_REPLY:
    case MSG_PAXOS_READ:
    case MSG_PAXOS_READ_REPLY:
        return (struct play_topic) {.first = m->ctx, .last = m->ctx};
    default:
        return (struct play_topic) {};
    }
}

static bool concerns(struct play_topic topic, struct play_topic request)
{
    bool is_phase = request.type == MSG_PAXOS_PREPARE || request.type == MSG_PAXOS_ACCEPT;
    bool type_fits = topic.type == MSG_PAXOS_NACK ? is_phase : topic.type == request.type;
    return type_fits && topic.asker == request.asker && topic.first <= request.last &&
           request.first <= topic.last;
}

/* Forgets the open requests that the topic concerns, and returns whether there were any. */
static bool close_requests(struct play_tally *t, struct play_topic topic)
{
    const uint32_t before = t->open_count;
    t->open_count = 0;
    for (uint32_t i = 0; i < before; i++) {
        if (!concerns(topic, t->open[i])) {
            t->open[t->open_count++] = t->open[i];
        }
    }
    return t->open_count < before;
}

void play_tally_asked(struct play_tally *t, const struct message *m)
{
    if (!is_answer(m->type + 1)) {
        return;
    }
    struct play_topic request = range_of(m);
    request.asker = m->from;
    request.type = m->type;
    (void) close_requests(t, request); /* Copies for other nodes are the same request. */
    if (t->open_count == PLAY_OPEN_MAX) {
        (void) close_requests(t, t->open[0]);
    }
    t->open[t->open_count++] = request;
}

struct play_topic play_answer_topic(const struct message *m)
{
    struct play_topic answer = range_of(m);
    if (is_answer(m->type) || m->type == MSG_PAXOS_NACK) {
        answer.asker = m->to;
        answer.type = m->type == MSG_PAXOS_NACK ? m->type : m->type - 1;
    }
    return answer;
}

void play_tally_arrived(struct play_tally *t, struct play_topic answer)
{
    if (close_requests(t, answer)) {
        t->round_trips++;
    }
}
