/*
 * worker_pool.h - several workers for jobs that may finish in any order.
 *
 * One thread is cheapest while the jobs are short, as reads from the page cache are. A disk that is
 * slow to answer needs many reads in flight. So the pool learns how long a unit of work takes, and
 * gives a job to the first thread that would get to it soon. It starts a thread when it needs one.
 *
 * While all threads are idle, several of them may share one large job. The first thread takes no
 * part in that, so a small job that comes meanwhile does not wait.
 */
#ifndef SYNOD_KV_SERVER_WORKER_POOL_H
#define SYNOD_KV_SERVER_WORKER_POOL_H

#include "kv/server/threads/worker.h"

enum {
    POOL_WORKERS_MAX = 8,
    POOL_PARTS_MAX = 4,
    POOL_PART_UNITS = 32, /* Less work is not worth waking another thread. */
};

/* What the pool notes about a job. The job's owner keeps it until worker_pool_done. */
struct pool_ticket {
    uint32_t worker;
    uint32_t units;
};

struct pool_progress {
    _Atomic uint32_t steps; /* The worker's jobs raise this as they advance. */
    uint32_t steps_seen;
    uint64_t since_us;   /* when the worker was last idle, or finished a job */
    bool busy;           /* It had a job at the last look. */
    bool finished;       /* It has finished one since. */
    uint8_t padding[46]; /* Workers do not share a cache line. */
};

/* Loop thread only, apart from the steps. */
struct worker_pool {
    struct uv_loop_s *loop;
    struct worker_options options;
    struct worker *workers[POOL_WORKERS_MAX];
    uint64_t backlog[POOL_WORKERS_MAX]; /* the units of each one's unfinished jobs */
    uint32_t count;
    uint32_t count_max;
    uint32_t cores;    /* how many the process may use */
    uint64_t unit_ns;  /* how long a unit takes, smoothed */
    uint64_t moved_us; /* when a slow job last advanced */
    struct pool_progress progress[POOL_WORKERS_MAX];
};

/* Starts the first thread of a pool that is zero. Errors: those of worker_new. */
MUST_USE int worker_pool_start(struct worker_pool *p, struct uv_loop_s *loop,
                               const struct worker_options *options, struct error *error);
/* Closes all workers, as worker_close does. The pool need not have been started. */
void worker_pool_stop(struct worker_pool *p);

/* Returns the worker to which the caller must submit a job of this many units. */
struct worker *worker_pool_choose(struct worker_pool *p, uint32_t units,
                                  struct pool_ticket *ret_ticket);
/* Returns into how many parts a job of this many units should be cut, and starts their threads. */
uint32_t worker_pool_split(struct worker_pool *p, uint32_t units);
/* Works like worker_pool_choose for one of several such parts, which are numbered from 0. */
struct worker *worker_pool_choose_part(struct worker_pool *p, uint32_t part, uint32_t units,
                                       struct pool_ticket *ret_ticket);
/* The job has finished. It has taken `took_us` for `units_done` units, which is 1 at least. */
void worker_pool_done(struct worker_pool *p, struct pool_ticket ticket, uint32_t units_done,
                      uint64_t took_us);

/* Returns for how long jobs have waited without progress. Call it in every turn. A job may be
 * waiting behind another one for the disk, so the progress of any slow job counts for all. That of
 * quick jobs does not, because the page cache answers even while the disk hangs. */
uint64_t worker_pool_stalled_us(struct worker_pool *p, uint64_t now_us);

/* Measures work on a worker's thread. More threads help against a slow disk, but not against busy
 * cores. So unless the thread has read from a disk, only its CPU time counts. */
struct pool_stopwatch {
    uint64_t wall_us;
    uint64_t cpu_us;
    int64_t blocks;
};

struct pool_stopwatch pool_stopwatch_start(void);
uint64_t pool_stopwatch_us(const struct pool_stopwatch *began);

#endif
