/*
 * forward_queue.h - batches that other nodes have forwarded to this one, until the engine takes
 * them.
 *
 * A batch is never forwarded a second time: a node that does not lead rejects it, and names the
 * leader. The write queue decides when this queue gets its turn.
 *
 * Only its origin knows whether anybody still waits for a batch. So a batch expires here after
 * FORWARD_TIMEOUTS election timeouts, and the origin sends it again if it is still wanted. A
 * leaderless engine would keep a value until it is chosen, so this queue remembers what it has
 * given to such an engine, and withdraws it when it expires or is applied.
 *
 * A node of Basic Paxos finds out that it is slow while its accept is still on the link, and the
 * others then close that slot without it. A forward would have to wait behind the accept. So
 * while the proxy reports that bytes are arriving, a large batch is not sent again, and the proxy
 * takes it from the accept. If that fails, the origin's probe finds the loss.
 */
#ifndef SYNOD_KV_REPLICA_CALLS_FORWARD_QUEUE_H
#define SYNOD_KV_REPLICA_CALLS_FORWARD_QUEUE_H

#include "kv/replica/core/mailbox.h"

enum { URGENT_BYTES_MAX = 64 * 1024 }; /* a larger urgent batch waits like any other */
enum { FORWARD_TIMEOUTS = 8 };

struct forward_queue {
    struct context *ctx;
    const struct members *members;
    struct mailbox *mailbox;

    struct list lists[2]; /* indexed by whether the batch is urgent */
    struct list proposed; /* batches that a leaderless engine took, and that are not applied yet */
    uint32_t count;       /* how many batches the three lists hold */
    uint64_t bytes;       /* the size of the batches that are not proposed yet */
};

/* Whether the value is a batch that a proxy may take from an accept. A batch of up to
 * URGENT_BYTES_MAX needs about 3 s at 20 kB/s, so it is simply forwarded. */
static inline bool accept_stands_for_forward(const struct context *ctx, const struct value *value)
{
    return !engine_has_leader(ctx->engine) && value->kind == VALUE_COMMANDS &&
           value->bytes.size > URGENT_BYTES_MAX;
}

void forward_queue_init(struct forward_queue *q);
void forward_queue_release(struct forward_queue *q);

/* Validates a MSG_REPLICA_FORWARD, and queues or rejects its batch. */
void forward_queue_receive(struct forward_queue *q, const struct peer *peer,
                           const struct message *m);

/* Sees each message that the engine has taken. If the peer forwards to this node, queues the large
 * batches of an accept that have lost their slots on the way. */
void forward_queue_salvage(struct forward_queue *q, const struct peer *peer,
                           const struct message *m);

/* Proposes or rejects the oldest batch of this urgency. Returns false if there is none, or if the
 * engine takes none now. */
bool forward_queue_propose(struct forward_queue *q, bool urgent);

/* A timer of the kind TIMER_FORWARD has fired. */
void forward_queue_timer(struct forward_queue *q, struct timer *timer);
/* This value is being applied, so the engine need not find a slot for a copy of it. */
void forward_queue_applying(struct forward_queue *q, const struct value *value);

#endif
