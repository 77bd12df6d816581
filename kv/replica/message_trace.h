/*
 * message_trace.h - what a diagram says about a message, in a real node, in the simulator and in
 * the playground.
 *
 * The fields of a trace event are stable, and lack the slots of some messages and all refusals.
 */
#ifndef SYNOD_KV_REPLICA_MESSAGE_TRACE_H
#define SYNOD_KV_REPLICA_MESSAGE_TRACE_H

#include "consensus/message.h"
#include "consensus/trace.h"

/* Every TRACE_SEND and TRACE_RECEIVE that a replica gives its sink is the `event` of this struct.
 */
struct message_trace {
    struct trace_event event;
    const struct message *message;
};

/* An end that is 0 is open. If both are 0, the range is empty. */
struct message_slots {
    uint64_t first;
    uint64_t last;
};

/* Returns the slots that the message is about. */
struct message_slots message_slots(const struct message *m);

/* Whether the message is an answer that refuses its request. */
bool message_refuses(const struct message *m);

/* Returns what the name of the message leaves unsaid: "refused", "values withheld", or NULL. */
const char *message_remark(const struct message *m);

#endif
