/*
 * pool.h - many small jobs in forked processes, some at a time; results through shared memory.
 *
 * A job that dies or hangs takes its chunk with it and nothing else: its slots stay as they were.
 */
#ifndef SYNOD_LAB_COMPARE_POOL_H
#define SYNOD_LAB_COMPARE_POOL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* How the process of one chunk ended. */
struct pool_end {
    uint64_t job;    /* the first of the chunk */
    int start_errno; /* not 0: the process could not be started, and the rest is unset */
    bool finished;   /* all its jobs returned */
    bool late;       /* it was killed after limit_s */
    uint32_t limit_s;
    int status;      /* as waitpid gives it */
    uint64_t cpu_us;
    int errors_fd; /* with `isolated`, a file with what it wrote to stderr; open during the call */
};

struct pool_options {
    uint32_t workers; /* processes at a time, 1 to POOL_WORKERS_MAX */
    uint32_t chunk;   /* jobs of one process; 0: chosen so that there are enough to share */
    /* A chunk is killed after this much real time, not counting its waits for a CPU. */
    uint32_t limit_s; /* 0: POOL_LIMIT_S */
    /* The processes ignore Ctrl-C, leave no core file, and write their stderr to errors_fd. */
    bool isolated;
    /* Whether the chunk that begins at `job` may start now. The pool ends when the answer is no
     * and no process is left. May be NULL. */
    bool (*may_start)(void *ctx, uint64_t job);
    /* Reports each chunk, except those that are killed because progress stops. May be NULL. */
    void (*ended)(void *ctx, const struct pool_end *end);
    /* Now and then: done of total; false stops. NULL: none. */
    bool (*progress)(void *ctx, uint64_t done, uint64_t total);
    void *ctx;
};

enum { POOL_WORKERS_MAX = 256, POOL_CORES_MAX = 64 };

#define POOL_LIMIT_S 900

/* Returns the time limit for a run of a script with this length, simulated or real. It is ten
 * minutes more than the length, and at least POOL_LIMIT_S. */
uint32_t pool_limit_s(uint64_t length_us);

/* Shared memory, zeroed: `count` slots of `size` bytes. NULL: there is not so much. */
void *pool_slots(uint64_t count, size_t size);
void pool_slots_free(void *slots, uint64_t count, size_t size); /* NULL is legal */

/* Runs job(ctx, i, slot i) for i in [0, count). slots may be NULL when jobs write elsewhere. Which
 * job runs in which process is a function of count and chunk only. Returns false if
 * progress stopped it. */
bool pool_run(const struct pool_options *options, uint64_t count, size_t size, void *slots,
              void (*job)(void *ctx, uint64_t i, void *slot), void *ctx);

/* Returns whether the job's own code has ended the process, as a failed assertion does. Otherwise a
 * process that has not finished lacked time or memory, or was killed from outside. */
bool pool_end_is_crash(const struct pool_end *end);

/* Says what has happened to a process that has not finished. Unless it has crashed, the text has
 * the words "did not finish", which scripts look for. */
void pool_end_text(const struct pool_end *end, char *text, size_t size);

/* Returns how many cores this process may use, at most POOL_CORES_MAX. */
uint32_t pool_cores(void);

#endif
