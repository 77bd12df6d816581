/*
 * pool.c - see pool.h.
 *
 * The end of a child is seen by the end of a pipe that only it holds open.
 */
#include "lab/compare/pool.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <uv.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/mem_failure.h"
#include "lab/compare/time_used.h"

enum {
    WAIT_MS = TIME_USED_SAMPLE_US / 1000,
    CHUNK_MAX = 256,
    CHUNKS_EACH = 32,
    SLACK_S = 600, /* A run needs this time to start, to settle and to be checked. */
    DONE = 77, /* how a child ends: nothing else in it, not even exit(0), does so */
    NO_MEMORY = 78,
};

struct worker {
    pid_t pid; /* 0: none */
    int fd;
    int errors_fd; /* -1: none */
    uint64_t first;
    uint64_t jobs;
    struct time_used time;
};

struct pool {
    const struct pool_options *options;
    uint64_t count;
    uint64_t done; /* jobs of chunks that finished */
    uint64_t next;
    uint64_t chunk;
    size_t size;
    char *slots;
    void (*job)(void *ctx, uint64_t i, void *slot);
    void *ctx;
    struct worker workers[POOL_WORKERS_MAX];
};

uint32_t pool_limit_s(uint64_t length_us)
{
    return (uint32_t) u64_max(POOL_LIMIT_S, SLACK_S + length_us / 1000000);
}

uint32_t pool_cores(void)
{
    cpu_set_t cores;
    if (sched_getaffinity(0, sizeof cores, &cores) != 0) {
        return POOL_CORES_MAX; /* The machine has more cores than the set can hold. */
    }
    return (uint32_t) u64_min((uint64_t) CPU_COUNT(&cores), POOL_CORES_MAX);
}

bool pool_end_is_crash(const struct pool_end *end)
{
    if (end->finished || end->late || end->start_errno != 0) {
        return false;
    }
    if (WIFEXITED(end->status)) {
        return WEXITSTATUS(end->status) != NO_MEMORY;
    }
    const int number = WTERMSIG(end->status);
    return number == SIGABRT || number == SIGSEGV || number == SIGBUS || number == SIGFPE ||
           number == SIGILL || number == SIGTRAP;
}

void pool_end_text(const struct pool_end *end, char *text, size_t size)
{
    ASSERT(!end->finished);
    if (end->start_errno != 0) {
        (void) snprintf(text, size, "did not finish, because no process could be started: %s",
                        strerror(end->start_errno));
    } else if (end->late) {
        (void) snprintf(text, size, "did not finish within %u s of real time", end->limit_s);
    } else if (WIFSIGNALED(end->status)) {
        const int number = WTERMSIG(end->status);
        char name[24];
        (void) snprintf(name, sizeof name, "signal %d", number);
#if defined __GLIBC__ && __GLIBC_MINOR__ >= 32 /* RHEL 8 has glibc 2.28. */
        if (sigabbrev_np(number) != NULL) {
            (void) snprintf(name, sizeof name, "SIG%s", sigabbrev_np(number));
        }
#endif
        (void) snprintf(text, size, "the process was killed by %s%s%s", name,
                        pool_end_is_crash(end) ? "" : " and did not finish",
                        number == SIGKILL ? ", perhaps for lack of memory" : "");
    } else if (WEXITSTATUS(end->status) == NO_MEMORY) {
        (void) snprintf(text, size, "did not finish, because memory ran out");
    } else {
        (void) snprintf(text, size, "the process exited with status %d", WEXITSTATUS(end->status));
    }
}

void *pool_slots(uint64_t count, size_t size)
{
    if (count == 0 || size == 0 || count > SIZE_MAX / 2 / size) {
        return NULL;
    }
    void *slots =
        mmap(NULL, count * size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    return slots == MAP_FAILED ? NULL : slots;
}

void pool_slots_free(void *slots, uint64_t count, size_t size)
{
    if (slots != NULL) {
        (void) munmap(slots, count * size); /* fails only for what was not mapped */
    }
}

static void isolate(int errors_fd)
{
    static const int by_default[] = {SIGTERM, SIGPIPE, SIGABRT};
    const struct rlimit no_core = {0, 0};
    (void) signal(SIGINT, SIG_IGN); /* Ctrl-C is for the parent, which ends us */
    for (size_t i = 0; i < ARRAY_SIZE(by_default); i++) {
        (void) signal(by_default[i], SIG_DFL);
    }
    (void) setrlimit(RLIMIT_CORE, &no_core); /* a core file would only be litter */
    (void) dup2(errors_fd, STDERR_FILENO);   /* on failure it is seen, nothing worse */
}

static void exit_without_memory(void)
{
    _exit(NO_MEMORY);
}

static _Noreturn void be_worker(const struct pool *p, const struct worker *w, pid_t parent)
{
    /* A job without somebody who waits for it is of no use, however the parent ended. */
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent) {
        _exit(3);
    }
    mem_on_failure(exit_without_memory); /* Otherwise it would abort, like a failed assertion. */
    if (p->options->isolated) {
        isolate(w->errors_fd);
    }
    for (uint64_t i = w->first; i < w->first + w->jobs; i++) {
        p->job(p->ctx, i, p->slots == NULL ? NULL : p->slots + i * p->size);
    }
    (void) fflush(NULL);
    _exit(DONE);
}

/* Tells the caller how a chunk ended, unless `end` is NULL, and frees its worker. */
static void release(const struct pool *p, struct worker *w, const struct pool_end *end)
{
    if (end != NULL && p->options->ended != NULL) {
        p->options->ended(p->options->ctx, end);
    }
    (void) close(w->fd); /* either of them may be -1 */
    (void) close(w->errors_fd);
    w->pid = 0;
}

static void start(struct pool *p, struct worker *w)
{
    int ends[2] = {-1, -1};
    pid_t self = getpid();
    *w = (struct worker) {.pid = -1,
                          .errors_fd =
                              p->options->isolated ? memfd_create("stderr", MFD_CLOEXEC) : -1,
                          .first = p->next,
                          .jobs = u64_min(p->chunk, p->count - p->next)};
    p->next += w->jobs;
    if ((w->errors_fd >= 0 || !p->options->isolated) && pipe2(ends, O_CLOEXEC) == 0) {
        (void) fflush(NULL); /* or the child would print it again */
        w->pid = fork();
    }
    const struct pool_end failed = {.job = w->first, .start_errno = errno};
    if (w->pid == 0) {
        (void) close(ends[0]);
        be_worker(p, w, self);
    }
    (void) close(ends[1]);
    w->fd = ends[0];
    w->time = time_used_start(w->pid, uv_hrtime() / 1000);
    if (w->pid < 0) {
        release(p, w, &failed);
    }
}

/* Waits for a worker's process, and kills it first if it is `late`. */
static struct pool_end reap(const struct worker *w, bool late)
{
    struct pool_end end = {.job = w->first, .late = late, .errors_fd = w->errors_fd};
    struct rusage usage = {0};
    if (late) {
        (void) kill(w->pid, SIGKILL);
    }
    while (wait4(w->pid, &end.status, 0, &usage) < 0 && errno == EINTR) {
    }
    end.finished = !late && WIFEXITED(end.status) && WEXITSTATUS(end.status) == DONE;
    end.cpu_us = (uint64_t) (usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) * 1000000 +
                 (uint64_t) (usage.ru_utime.tv_usec + usage.ru_stime.tv_usec);
    return end;
}

static void wait_for_one(struct pool *p)
{
    struct pollfd fds[POOL_WORKERS_MAX];
    uint32_t limit_s = p->options->limit_s == 0 ? POOL_LIMIT_S : p->options->limit_s;
    for (uint32_t i = 0; i < p->options->workers; i++) {
        /* poll ignores negative ones */
        fds[i] = (struct pollfd) {.fd = p->workers[i].pid != 0 ? p->workers[i].fd : -1,
                                  .events = POLLIN};
    }
    if (poll(fds, p->options->workers, WAIT_MS) < 0) {
        return; /* interrupted: progress is asked next */
    }
    for (uint32_t i = 0; i < p->options->workers; i++) {
        struct worker *w = &p->workers[i];
        if (w->pid == 0) {
            continue;
        }
        bool ended = fds[i].revents != 0;
        if (ended || time_used_sample(&w->time, uv_hrtime() / 1000) > limit_s * 1000000ULL) {
            struct pool_end end = reap(w, !ended);
            end.limit_s = limit_s;
            p->done += end.finished ? w->jobs : 0;
            release(p, w, &end);
        }
    }
}

static uint32_t busy(const struct pool *p)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < p->options->workers; i++) {
        count += p->workers[i].pid != 0;
    }
    return count;
}

static bool may_start(const struct pool *p)
{
    return p->next < p->count &&
           (p->options->may_start == NULL || p->options->may_start(p->options->ctx, p->next));
}

bool pool_run(const struct pool_options *options, uint64_t count, size_t size, void *slots,
              void (*job)(void *ctx, uint64_t i, void *slot), void *ctx)
{
    struct pool *p = xcalloc(1, sizeof *p);
    ASSERT(options->workers > 0 && options->workers <= POOL_WORKERS_MAX);
    *p = (struct pool) {
        .options = options, .count = count, .size = size, .slots = slots, .job = job, .ctx = ctx};
    p->chunk = options->chunk != 0
                   ? options->chunk
                   : u64_max(1, u64_min(CHUNK_MAX, count / (options->workers * CHUNKS_EACH)));
    bool goes_on = true;
    while (goes_on && (busy(p) > 0 || may_start(p))) {
        for (uint32_t i = 0; i < options->workers && may_start(p); i++) {
            if (p->workers[i].pid == 0) {
                start(p, &p->workers[i]);
            }
        }
        wait_for_one(p);
        goes_on = options->progress == NULL || options->progress(options->ctx, p->done, count);
    }
    for (uint32_t i = 0; i < options->workers; i++) {
        if (p->workers[i].pid != 0) {
            (void) reap(&p->workers[i], true);
            release(p, &p->workers[i], NULL);
        }
    }
    free(p);
    return goes_on;
}
