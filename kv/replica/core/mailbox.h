/*
 * mailbox.h - sends messages, holds them back until what they promise is durable (R6, P14), and
 * validates the sender of each message that arrives (D9).
 *
 * It knows neither their encoding (proto/wire_peer.h) nor their meaning.
 */
#ifndef SYNOD_KV_REPLICA_CORE_MAILBOX_H
#define SYNOD_KV_REPLICA_CORE_MAILBOX_H

#include "kv/replica/core/members.h"

/* The next `count` held messages wait for the write of the log with this id. */
struct hold {
    uint64_t write;
    uint64_t count;
};

struct mailbox {
    struct context *ctx;
    struct members *members;

    struct list out;    /* messages to peers, which the driver takes at the end of the turn */
    struct list loop;   /* messages of the engine to itself that may be delivered now */
    struct list held;   /* messages that wait for a write */
    struct hold *holds; /* oldest first */
    uint32_t holds_count;
    uint32_t holds_capacity;
    uint64_t written; /* how many writes the log had from earlier incarnations */
    uint64_t strays;  /* how many incoming messages were dropped */
};

void mailbox_init(struct mailbox *mb, uint64_t written);
void mailbox_release(struct mailbox *mb);

/* Returns a new message that names this node, its engine and its configuration. */
struct message *mailbox_message(const struct mailbox *mb, enum message_type type, uint32_t to);
/* Takes the message over. It is dropped if the receiver must not get it yet. */
void mailbox_send(struct mailbox *mb, struct message *m);
/* Takes over all messages of the engine's output, and sends or holds them. */
void mailbox_send_ready(struct mailbox *mb, struct ready *ready);
/* Sends the held messages whose writes are durable. Call it after context.stored has moved. */
void mailbox_stored(struct mailbox *mb);
/* Gives the engine its messages to itself. Returns whether there were any. */
bool mailbox_deliver_own(struct mailbox *mb);
/* Implements replica_envelope. */
struct envelope mailbox_envelope(const struct mailbox *mb, uint32_t to);

/* Validates an incoming message, and returns its sender. Returns NULL if the message is dropped, or
 * if it proves that this node's disk is an old copy. In that case context.fatal is ERR_STALE. */
struct peer *mailbox_accept(struct mailbox *mb, const struct message *m,
                            const struct envelope *envelope);
/* Counts and traces an incoming message that is dropped. */
void mailbox_drop(struct mailbox *mb, const struct message *m, const char *why);

#endif
