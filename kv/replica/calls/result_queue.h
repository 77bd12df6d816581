/*
 * result_queue.h - completes the results that take several steps, and answers their calls
 * (docs/guide/limits.md).
 *
 * A small result goes on as soon as its rows have come. Large ones take turns and share a budget in
 * each turn, so none waits for the end of another. If together they hold more than
 * results_bytes_max, one of them goes on alone, because otherwise none might end. A result looks
 * small until it has its rows, and that of a write cannot be refused. So small ones wait, too, when
 * the limit is exceeded by far.
 *
 * A sorted result keeps memory for each key until its client has read it. While those that are
 * being sent exceed the limit, no further one is collected.
 *
 * Under memory pressure, a result that exceeds the limit by itself fails with ERR_ANSWER_TOO_LARGE
 * and the size 0, unless it is streamed and so has stopped growing. No result fails while
 * another such result is being freed, because that may make room for it.
 */
#ifndef SYNOD_KV_REPLICA_CALLS_RESULT_QUEUE_H
#define SYNOD_KV_REPLICA_CALLS_RESULT_QUEUE_H

#include "base/pressure.h"
#include "kv/replica/calls/call_table.h"
#include "kv/replica/calls/row_fetcher.h"

struct result_queue {
    struct context *ctx;
    const struct stage_clock *clock;
    struct call_table *calls;
    struct row_fetcher *fetcher;

    /* The fetch of an unfinished result is in one of these lists, unless it is being read. */
    struct list runnable;     /* it can take a step */
    struct list parked;       /* it waits for memory */
    struct list waiting;      /* it waits for its turn to have rows read */
    struct fetch *first;      /* the one that goes on regardless of memory, or NULL */
    uint64_t rows_in_flight;  /* how many rows are being read for results */
    uint64_t bytes_in_flight; /* about how large those rows are */
    uint64_t rows_waiting;    /* how many the fetches in `waiting` need */
    uint64_t bytes;           /* the memory of all unfinished results */
    uint64_t sending_bytes;   /* the memory of the finished ones that are being sent */
    uint64_t work;            /* how much has been done in this turn */
    enum pressure pressure;

    struct list compactions; /* calls that wait until the space of a compaction is released */
    struct list discarded;   /* large results that are freed over several turns */
    const struct list_node *returning; /* the last discarded one that exceeds the limit, or NULL */
};

void result_queue_init(struct result_queue *q);
void result_queue_release(struct result_queue *q);

/* Takes the result over, and answers the call with it, now or when it is complete. */
void result_queue_add(struct result_queue *q, struct call *call, struct state_result *result);
/* Does the same for a write, whose answer may have to wait until a compaction is on the disk. */
void result_queue_add_write(struct result_queue *q, struct call *call, struct state_result *result);
/* Answers the writes whose compactions have released their space. */
void result_queue_run_compactions(struct result_queue *q);
/* Implements replica_discard. */
void result_queue_discard(struct result_queue *q, struct state_result *result);

/* A finished result keeps this much memory from the first call to the second. */
void result_queue_begin_sending(struct result_queue *q, size_t bytes);
void result_queue_end_sending(struct result_queue *q, size_t bytes);
/* Whether those results need more memory than they may have. */
bool result_queue_waits_for_senders(const struct result_queue *q);

/* The rows of a fetch that serves a result have come. Errors: ERR_CORRUPT. */
MUST_USE int result_queue_fetched(struct result_queue *q, struct fetch *f, struct blob *const *rows,
                                  uint32_t count);
/* Call it once in each turn. Errors: ERR_CORRUPT. */
MUST_USE int result_queue_run(struct result_queue *q);

/* Whether results with this much memory exceed their pool. */
static inline bool result_queue_borrows(const struct result_queue *q, uint64_t bytes)
{
    return bytes > q->ctx->options.results_bytes_max;
}

/* Whether result_queue_run has work to do. */
static inline bool result_queue_busy(const struct result_queue *q)
{
    return !list_empty(&q->runnable) || !list_empty(&q->discarded);
}

/* The fetch has met damage. Fails its call, and frees it. */
void result_queue_fetch_failed(struct result_queue *q, struct fetch *f);

#endif
