/*
 * worker_pool.c - see worker_pool.h.
 */
#include "kv/server/threads/worker_pool.h"

#include <sched.h>
#include <sys/resource.h>
#include <uv.h>

#include "base/assert.h"
#include "base/diag.h"
#include "base/mem.h"

enum {
    SOON_NS = 500 * 1000,
    SLOW_US = 200 * 1000,
    SMOOTHING = 64, /* jobs */
};

int worker_pool_start(struct worker_pool *p, struct uv_loop_s *loop,
                      const struct worker_options *options, struct error *error)
{
    p->loop = loop;
    p->options = *options;
    p->count_max = POOL_WORKERS_MAX;
    cpu_set_t cores; /* The call fails only if the machine has more cores than this can hold. */
    const bool counted = sched_getaffinity(0, sizeof cores, &cores) == 0;
    p->cores = counted ? (uint32_t) CPU_COUNT(&cores) : CPU_SETSIZE;
    int err = worker_new(loop, options, &p->workers[0], error);
    p->count = err == OK ? 1 : 0;
    return err;
}

void worker_pool_stop(struct worker_pool *p)
{
    for (; p->count > 0; p->count--) {
        worker_close(p->workers[p->count - 1]);
    }
}

/* Returns whether the pool has one more thread. */
static bool grow(struct worker_pool *p)
{
    struct error error = {0};
    if (p->count == p->count_max) {
        return false;
    }
    if (worker_new(p->loop, &p->options, &p->workers[p->count], &error) != OK) {
        DIAG_WARN("%s; the node goes on with %u of them", error_line(&error).text, p->count);
        p->count_max = p->count;
        return false;
    }
    p->count++;
    return true;
}

static uint32_t choose(struct worker_pool *p)
{
    uint32_t least = 0;
    for (uint32_t i = 0; i < p->count; i++) {
        if (p->backlog[i] * p->unit_ns < SOON_NS) {
            return i;
        }
        least = p->backlog[i] < p->backlog[least] ? i : least;
    }
    return grow(p) ? p->count - 1 : least;
}

static struct worker *assign(struct worker_pool *p, struct pool_ticket ticket)
{
    ASSERT(ticket.worker < p->count);
    p->backlog[ticket.worker] += ticket.units;
    return p->workers[ticket.worker];
}

struct worker *worker_pool_choose(struct worker_pool *p, uint32_t units,
                                  struct pool_ticket *ret_ticket)
{
    ASSERT(p->count > 0);
    *ret_ticket = (struct pool_ticket) {.worker = choose(p), .units = units};
    return assign(p, *ret_ticket);
}

uint32_t worker_pool_split(struct worker_pool *p, uint32_t units)
{
    const uint64_t wanted = u64_min(u64_min(p->cores, POOL_PARTS_MAX), units / POOL_PART_UNITS);
    if (wanted <= 1) {
        return 1;
    }
    for (uint32_t i = 0; i < p->count; i++) {
        if (p->backlog[i] > 0) {
            return 1;
        }
    }
    while (p->count <= wanted && grow(p)) {
    }
    return (uint32_t) u64_max(u64_min(wanted, p->count - 1), 1);
}

struct worker *worker_pool_choose_part(struct worker_pool *p, uint32_t part, uint32_t units,
                                       struct pool_ticket *ret_ticket)
{
    *ret_ticket = (struct pool_ticket) {.worker = part + 1, .units = units};
    return assign(p, *ret_ticket);
}

void worker_pool_done(struct worker_pool *p, struct pool_ticket ticket, uint32_t units_done,
                      uint64_t took_us)
{
    ASSERT(p->backlog[ticket.worker] >= ticket.units);
    p->backlog[ticket.worker] -= ticket.units;
    p->progress[ticket.worker].finished = true;
    /* One job that has waited for very long must not start all threads. */
    const uint64_t unit_ns = u64_min(1000 * took_us / units_done, SOON_NS * UINT64_C(2));
    p->unit_ns = ((SMOOTHING - 1) * p->unit_ns + unit_ns) / SMOOTHING;
}

uint64_t worker_pool_stalled_us(struct worker_pool *p, uint64_t now_us)
{
    uint64_t oldest_us = now_us;
    for (uint32_t i = 0; i < p->count; i++) {
        struct pool_progress *worker = &p->progress[i];
        const uint32_t steps = worker->steps;
        if (worker->busy && now_us > worker->since_us + SLOW_US && steps != worker->steps_seen) {
            p->moved_us = now_us;
        }
        if (!worker->busy || worker->finished) {
            worker->since_us = now_us;
        }
        worker->steps_seen = steps;
        worker->busy = p->backlog[i] > 0;
        worker->finished = false;
        oldest_us = u64_min(oldest_us, worker->since_us);
    }
    return now_us - u64_max(oldest_us, p->moved_us);
}

struct pool_stopwatch pool_stopwatch_start(void)
{
    struct rusage usage = {0};
    ERR_IGNORE(getrusage(RUSAGE_THREAD, &usage)); /* it fails only for a bad argument */
    const int64_t seconds = usage.ru_utime.tv_sec + usage.ru_stime.tv_sec;
    return (struct pool_stopwatch) {
        .wall_us = uv_hrtime() / 1000,
        .cpu_us = (uint64_t) (seconds * 1000000 + usage.ru_utime.tv_usec + usage.ru_stime.tv_usec),
        .blocks = usage.ru_inblock,
    };
}

uint64_t pool_stopwatch_us(const struct pool_stopwatch *began)
{
    const struct pool_stopwatch now = pool_stopwatch_start();
    return now.blocks != began->blocks ? now.wall_us - began->wall_us : now.cpu_us - began->cpu_us;
}
