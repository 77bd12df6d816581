/*
 * log_reclaimer.h - keeps what LevelDB takes on top of the log within a margin, which is as large
 * as limits.log_keep_bytes. Segments keep within it by themselves; a round over them ends at once.
 *
 * A worker gives the space of trimmed entries back, in a round for every eighth of the margin that
 * is written. What is written during a round counts three times: as many old bytes die and stay,
 * the next round copies it, and as much may come during that one. So there is room for a fifth of
 * the margin. If a round is slower than that, the log writer is paced.
 */
#ifndef SYNOD_KV_SERVER_LOG_RECLAIMER_H
#define SYNOD_KV_SERVER_LOG_RECLAIMER_H

#include "base/error.h"
#include "kv/server/server_context.h"
#include "kv/server/threads/worker.h"

/* All that the threads synod-log and synod-space get. Only the atomic fields change. */
struct log_pace {
    struct logstore *log;
    uint64_t group_bytes; /* writes share a sync until they have this size */
    uint64_t margin;
    uint64_t delay_max_us;     /* the log writer waits at most this long before one group */
    uint64_t crowded_max_us;   /* A batch of jobs waits at most this long for a crowded log. */
    _Atomic uint64_t written;  /* bytes, since the last round began */
    _Atomic uint64_t began_us; /* 0: no round is in flight */
};

struct log_reclaimer {
    struct server_context *context;
    struct worker *worker;
    struct reclaim_round {
        struct job job;
        int err;
    } round;
    bool ever; /* there was a round in this run */
    struct log_pace pace;
};

/* Starts the thread. worker_close(r->worker) ends it. Errors: those of worker_new. */
MUST_USE int log_reclaimer_start(struct log_reclaimer *r, struct server_context *context,
                                 struct error *error);

/* Begins a round, unless one is in flight. */
void log_reclaimer_begin(struct log_reclaimer *r);
/* Begins a round if one is due. `trimming` says that the log is about to be trimmed. */
void log_reclaimer_consider(struct log_reclaimer *r, bool trimming);

/* Returns what logstore_leftovers finds. A worker's thread calls this. */
enum log_leftovers log_pace_leftovers(const struct log_pace *pace);

/* The log writer's thread calls this before each group. It counts the writes, and may wait.
 * `taken_us` is when the thread took its present batch of jobs. The loop hears of none of them
 * until all are done, so the groups of a batch share one wait for a crowded log. */
void log_pace_wait(struct log_pace *pace, const struct log_write *const *writes, uint32_t count,
                   uint64_t taken_us);

/* Blocks a worker while logstore_crowded holds, but not beyond `until_us`. */
void log_await_memory(struct logstore *log, uint64_t until_us);

#endif
