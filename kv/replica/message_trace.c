/* message_trace.c - see message_trace.h. */
#include "kv/replica/message_trace.h"

#include "consensus/consensus.h"

struct message_slots message_slots(const struct message *m)
{
    const struct message_slots none = {0, 0};
    const uint64_t index = m->pos.index;
    if (m->type >= MSG_REPLICA_FORWARD) {
        return none; /* The replica's own messages use these fields for other things. */
    }
    if (m->type == MSG_PAXOS_PREPARE || m->type == MSG_PAXOS_PROMISE) {
        return (struct message_slots) {index, m->engine == ENGINE_MULTIPAXOS ? 0 : m->last};
    }
    if (m->entries_count > 0) {
        return (struct message_slots) {m->entries[0].index, m->entries[m->entries_count - 1].index};
    }
    switch (m->type) {
    case MSG_PAXOS_ACCEPTED:
        return m->last == 0 ? none : (struct message_slots) {index, m->last};
    case MSG_PAXOS_NACK:
    case MSG_PAXOS_LEARN:
        return (struct message_slots) {index, m->last};
    case MSG_PAXOS_CHOSEN:
        return (struct message_slots) {index, index == 0 ? m->commit : m->last};
    case MSG_RAFT_APPEND_REPLY:
        return (struct message_slots) {index, m->reject ? index : m->last};
    case MSG_RAFT_FETCH:
    case MSG_PULL:
        return (struct message_slots) {index + 1, 0};
    case MSG_RAFT_PREVOTE:
    case MSG_RAFT_VOTE:
    case MSG_RAFT_COMMIT:
    case MSG_RAFT_READ_INDEX_REPLY:
    case MSG_PAXOS_READ_REPLY:
        return (struct message_slots) {0, index};
    default:
        return none;
    }
}

const char *message_remark(const struct message *m)
{
    switch (m->type) {
    case MSG_PAXOS_PREPARE:
    case MSG_PAXOS_NACK:
    case MSG_PAXOS_LEARN:
    case MSG_PAXOS_LEARN_REPLY:
    case MSG_RAFT_FETCH:
    case MSG_RAFT_FETCH_REPLY:
        return NULL; /* In these messages, the flag marks a probe or the reply to one. */
    default:
        return m->reject ? "refused" : NULL;
    }
}
