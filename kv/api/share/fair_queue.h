/*
 * fair_queue.h - decides which calls begin now, and which wait. No I/O and no clock.
 *
 * A call begins at once unless the replica is full or the node is contended (fair_share.h). On a
 * contended node each lane has a window (fair_window.h), so that the queue forms here and not in
 * the log, where nobody could overtake. Modest parties have a second window of that size, and the
 * modest flows of other parties a third, so they rarely wait at all.
 *
 * A call that is larger than the window cannot be cut, and delays all others while it runs. So if
 * more calls wait, the lane rests after it, which leaves most of the time to the modest.
 *
 * Waiting calls leave by deficit round robin (Shreedhar and Varghese, 1995), first among parties
 * and then among a party's flows. A cost of 1 is a small call, or FAIR_COST_BYTES of a large one.
 */
#ifndef SYNOD_KV_API_SHARE_FAIR_QUEUE_H
#define SYNOD_KV_API_SHARE_FAIR_QUEUE_H

#include "base/timer_wheel.h"
#include "kv/api/share/fair_share.h"
#include "kv/api/share/fair_window.h"

enum {
    FAIR_COST_BYTES = 2048,
    FAIR_COST_MAX = 1024,
    FAIR_CONTROL_WINDOW = 16, /* it is fixed, and holds on an uncontended node too */
    FAIR_STALL_US = 100 * 1000,
};

enum fair_tier { FAIR_ORDINARY, FAIR_MODEST_FLOW, FAIR_MODEST_PARTY, FAIR_TIERS };
enum fair_state { FAIR_OUTSIDE, FAIR_RUNS, FAIR_WAITS };

/* A call embeds this, zeroed at first. The owner sets the first five fields for fair_queue_enter.
 */
struct fair_ticket {
    struct fair_account *flow;
    uint64_t deadline_us;
    uint32_t cost; /* 1 to FAIR_COST_MAX */
    uint32_t bytes;
    uint8_t lane; /* enum fair_lane */

    uint8_t state; /* enum fair_state */
    uint8_t tier;  /* enum fair_tier */
    bool charged;  /* it has had a turn in the round robin */
    uint32_t generation;
    uint64_t began_us;
    struct list_node node;
    struct timer timer;
};

struct fair_lane_state {
    struct fair_window window;
    uint64_t loads[FAIR_TIERS]; /* the cost of the running calls of this generation */
    uint32_t generation;        /* it rises when a stall makes the lane forget its running calls */
    uint64_t moved_us;          /* when an ordinary call last began */
    uint64_t rests_until_us;    /* no waiting call begins before this time */
    uint64_t waiting;           /* how many calls wait */
    bool blocked;               /* the replica has had no room for this lane's last call */
};

struct fair_queue {
    struct fair_share *share;
    uint64_t waiting_max; /* the owner sets these two, and may change them */
    uint64_t waiting_bytes_max;
    uint64_t wall_offset_us; /* the wall clock less the owner's, modulo 2^64: see fair_window.h */
    struct fair_lane_state lanes[FAIR_LANES];
    uint32_t lane_next;    /* the lanes take turns, too */
    uint32_t lane_refused; /* the first one that was blocked since fair_queue_resume */
    struct timer_wheel deadlines;
    uint64_t delayed; /* how many calls have had to wait, since the start */
};

void fair_queue_init(struct fair_queue *q, struct fair_share *share);

/* Returns true if the call may begin now. Otherwise it waits. */
bool fair_queue_enter(struct fair_queue *q, struct fair_ticket *t, uint64_t now_us);

/* The replica has no room for a call that was to begin. The call waits at the head of its flow, and
 * no waiting call of its lane begins until fair_queue_resume. */
void fair_queue_put_back(struct fair_queue *q, struct fair_ticket *t);

/* The call has ended, whether it ran or waited. Nothing happens if the ticket is outside. */
void fair_queue_leave(struct fair_queue *q, struct fair_ticket *t, uint64_t now_us);

/* The replica may have room again. Call it before the next three functions. */
void fair_queue_resume(struct fair_queue *q, uint64_t now_us);

/* Returns the next call that begins now, or NULL. */
struct fair_ticket *fair_queue_next(struct fair_queue *q, uint64_t now_us);

/* These return a waiting call that must now be made to leave, or NULL: one whose deadline has
 * passed, or the newest of the greediest flow while too much waits. */
struct fair_ticket *fair_queue_expired(struct fair_queue *q);
struct fair_ticket *fair_queue_excess(struct fair_queue *q);

/* Returns when fair_queue_resume is due even if no call ends, or UINT64_MAX. */
uint64_t fair_queue_deadline(const struct fair_queue *q, uint64_t now_us);

/* Whether the waiting calls are within an eighth of a limit. */
static inline bool fair_queue_full(const struct fair_queue *q)
{
    const uint64_t *held = q->share->root.held;
    return held[FAIR_WAITING] >= q->waiting_max - q->waiting_max / 8 ||
           held[FAIR_WAITING_BYTES] >= q->waiting_bytes_max - q->waiting_bytes_max / 8;
}

static inline bool fair_queue_empty(const struct fair_queue *q)
{
    return q->share->root.held[FAIR_WAITING] == 0;
}

#endif
