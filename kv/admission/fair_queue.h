/*
 * fair_queue.h - the calls that wait because the replica cannot work on them yet.
 *
 * The queue only decides their order (round_robin.h), and which of them fail. It never holds a call
 * back: its owner takes calls out for as long as the replica has room. No I/O and no clock.
 */
#ifndef SYNOD_KV_ADMISSION_FAIR_QUEUE_H
#define SYNOD_KV_ADMISSION_FAIR_QUEUE_H

#include "base/timer_wheel.h"
#include "kv/admission/round_robin.h"

enum { FAIR_COST_BYTES = 2048 }; /* a call costs 1, and 1 more for each this many bytes */

/* A call embeds this, zeroed at first. The owner sets `item` and `bytes` for fair_queue_add. */
struct fair_ticket {
    struct round_robin_item item;
    uint32_t bytes;
    struct timer timer;
};

struct fair_queue {
    struct fair_share *share;
    uint64_t waiting_max; /* the owner sets these two, and may change them */
    uint64_t waiting_bytes_max;
    uint64_t overdraft; /* nothing is refused until this many bytes more are waiting */
    uint32_t lane_next; /* the lanes take turns, too */
    struct timer_wheel deadlines;
    uint64_t delayed; /* how many calls have had to wait, since the start */
};

void fair_queue_init(struct fair_queue *q, struct fair_share *share);
void fair_queue_add(struct fair_queue *q, struct fair_ticket *t, uint64_t deadline_us);

/* Takes a waiting call out. `served` says that it has had its turn, and has to pay for it. */
void fair_queue_remove(struct fair_queue *q, struct fair_ticket *t, bool served);

/* Returns the call whose turn it is, or NULL. `blocked` has a bit for each lane to pass over. */
struct fair_ticket *fair_queue_next(struct fair_queue *q, uint32_t blocked);

/* These return a call that must now be removed, or NULL: one whose deadline has passed, or the
 * newest of the heaviest flow while the queue overflows. */
struct fair_ticket *fair_queue_expired(struct fair_queue *q, uint64_t now_us);
struct fair_ticket *fair_queue_excess(struct fair_queue *q);

/* Whether the waiting calls exceed a limit. A single one never does. */
bool fair_queue_overflows(const struct fair_queue *q);

static inline bool fair_queue_empty(const struct fair_queue *q)
{
    return q->share->root.held[FAIR_WAITING] == 0;
}

static inline bool fair_ticket_waits(const struct fair_ticket *t)
{
    return list_node_linked(&t->item.node);
}

#endif
