/*
 * read_queue.h - lets calls wait until they may read the state, and evaluates reads.
 *
 * A linearizable read waits for a round. A round asks the engine for a read index, which covers
 * everything that was acknowledged before the question (R9). Its calls go on once that index is
 * applied. All calls that arrive while no round can start share the next one, so their number costs
 * the cluster nothing. The calls of a round that fails join the next one, because a later read
 * index is just as good. An observer asks the proposer instead of its own engine, for one round at
 * a time.
 */
#ifndef SYNOD_KV_REPLICA_CALLS_READ_QUEUE_H
#define SYNOD_KV_REPLICA_CALLS_READ_QUEUE_H

#include "kv/replica/calls/result_queue.h"
#include "kv/replica/core/mailbox.h"
#include "kv/replica/core/state_check.h"

/* More rounds would shorten the wait of busy reads on long links. But each round sends messages,
 * which take bandwidth from the writes on a slow link. */
enum { READ_ROUNDS_MAX = 8 };

enum round_state { ROUND_FREE, ROUND_ASKED, ROUND_READY };

/* Calls that share one read index. */
struct read_round {
    struct list calls;
    struct timer timer; /* set while the round is ROUND_ASKED */
    uint64_t id;
    uint64_t asked_us;
    uint64_t index; /* the read index, once the round is ROUND_READY */
    enum round_state state;
    bool committed; /* the read index is committed, and the stopwatches of the calls show that */
};

/* An observer's question for a read index, which this node has passed on to its engine. */
struct observer_read {
    uint64_t id;
    uint64_t peer_id; /* the observer's name for the question */
    uint64_t peer_incarnation;
};

struct read_queue {
    struct context *ctx;
    const struct members *members;
    struct mailbox *mailbox;
    const struct state_check *check;
    const struct stage_clock *clock;
    struct call_table *calls;
    struct row_fetcher *fetcher;
    struct result_queue *results;

    struct list waiting; /* calls that wait for a round */
    struct list ready;   /* calls that may read the state */
    struct list held_up; /* calls that were ready, and wait for the end of a paused command */
    bool paused; /* the first ready call takes several turns, so nothing may be applied meanwhile */
    struct read_round rounds[READ_ROUNDS_MAX];
    struct observer_read observers[NODES_MAX]; /* by peer.slot */
    uint64_t last_id;                          /* of a question to the engine */
    uint64_t round_us;                         /* how long a round takes, smoothed */
    uint64_t retry_us;                         /* no round starts before this time */
    uint32_t failures;                         /* how many rounds have failed in a row */
    uint32_t budget; /* how many more reads may be evaluated in this turn */
    uint64_t reads;  /* a counter for replica_status */
};

void read_queue_init(struct read_queue *q);
void read_queue_forget(struct read_queue *q, const struct peer *peer);

/* Queues a copy of a client's read, and answers the call when the read has been evaluated. */
void read_queue_add(struct read_queue *q, struct call *call, const struct replica_read_args *args);
/* Calls call->on_readable once the state may be read: if `linearizable`, only after a new read
 * index has been applied. The callback must end the call, or take it out of its list. */
void read_queue_await(struct read_queue *q, struct call *call, bool linearizable);

/* Renews the budget of reads. */
void read_queue_begin_turn(struct read_queue *q);
/* Starts a round if calls wait for one. Returns whether it has. */
bool read_queue_start_round(struct read_queue *q);
/* Evaluates the calls that may read the state. Errors: the fatal ones of state_read. */
MUST_USE int read_queue_run(struct read_queue *q);

/* The engine has answered a question for a read index. */
void read_queue_answer(struct read_queue *q, const struct read_state *answer);
/* Handles a MSG_REPLICA_READ or a MSG_REPLICA_READ_REPLY. */
void read_queue_receive(struct read_queue *q, const struct peer *peer, const struct message *m);
/* A timer of the kind TIMER_ROUND has fired. */
void read_queue_timer(struct read_queue *q, struct timer *timer);
/* Asks again for the read indexes that have not come, and for those from `void_from` on. */
void read_queue_ask_again(struct read_queue *q, uint64_t void_from);

/* Returns when the next round may start, or UINT64_MAX if no call waits for one. */
static inline uint64_t read_queue_deadline(const struct read_queue *q)
{
    return list_empty(&q->waiting) ? UINT64_MAX : q->retry_us;
}

/* The rows that the first ready read wanted are unreadable. This fails it, and frees the fetch. */
void read_queue_fetch_failed(struct read_queue *q, struct fetch *f);

#endif
