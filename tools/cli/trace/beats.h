/*
 * beats.h - the messages that diagrams hide, and that counts of messages leave out.
 */
#ifndef SYNOD_TOOLS_CLI_TRACE_BEATS_H
#define SYNOD_TOOLS_CLI_TRACE_BEATS_H

#include "consensus/message.h"

/* Whether nodes send this type of message all the time, without any client. */
static inline bool message_is_beat(uint8_t type)
{
    switch (type) {
    case MSG_RAFT_HEARTBEAT:
    case MSG_RAFT_HEARTBEAT_REPLY:
    case MSG_RAFT_ALIVE:
    case MSG_PAXOS_HEARTBEAT:
    case MSG_PAXOS_HEARTBEAT_REPLY:
    case MSG_REPLICA_GOSSIP:
        return true;
    default:
        return false;
    }
}

#endif
