/*
 * forward_queue.h - batches that other nodes have forwarded to this one, until the engine takes
 * them.
 *
 * A batch is never forwarded a second time: a node that does not lead rejects it, and names the
 * leader. The write queue decides when this queue gets its turn.
 */
#ifndef SYNOD_KV_REPLICA_CALLS_FORWARD_QUEUE_H
#define SYNOD_KV_REPLICA_CALLS_FORWARD_QUEUE_H

#include "kv/replica/core/mailbox.h"

enum { URGENT_BYTES_MAX = 64 * 1024 }; /* a larger urgent batch waits like any other */

struct forward_queue {
    struct context *ctx;
    const struct members *members;
    struct mailbox *mailbox;

    struct list lists[2]; /* indexed by whether the batch is urgent */
    uint32_t count;       /* in both lists */
    uint64_t bytes;
};

void forward_queue_init(struct forward_queue *q);
void forward_queue_release(struct forward_queue *q);

/* Validates a MSG_REPLICA_FORWARD, and queues or rejects its batch. */
void forward_queue_receive(struct forward_queue *q, const struct peer *peer,
                           const struct message *m);

/* Proposes or rejects the oldest batch of this urgency. Returns false if there is none, or if the
 * engine takes none now. */
bool forward_queue_propose(struct forward_queue *q, bool urgent);

#endif
