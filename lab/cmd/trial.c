/*
 * trial.c - see trial.h.
 */
#include "lab/cmd/trial.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/mem.h"
#include "lab/cmd/cmd.h"
#include "lab/real/evidence/crash_cause.h"

enum { ERRORS_MAX = 64 * 1024 };

struct attempt {
    struct trial *trial;
    struct run_result *result; /* shared with the child */
    int start_errno;
};

/* The line of what a dying process said that says most. */
static void telling_line(int fd, char *text, size_t size)
{
    char said[ERRORS_MAX];
    ssize_t n = pread(fd, said, sizeof said - 1, 0);
    said[n > 0 ? n : 0] = '\0';
    struct bytes line = crash_cause(bytes_str(said));
    line = line.size > 0 ? line : bytes_of(said, strcspn(said, "\n"));
    (void) snprintf(text, size, "%.*s", (int) line.size, (const char *) line.data);
}

void trial_judge(const struct pool_end *end, struct run_result *result)
{
    char how[128];
    char said[512] = "";
    if (end->finished) {
        return;
    }
    const bool crashed = pool_end_is_crash(end);
    *result = (struct run_result) {.red = true, .crashed = crashed, .unfinished = !crashed};
    pool_end_text(end, how, sizeof how);
    if (crashed || end->late) {
        telling_line(end->errors_fd, said, sizeof said);
    }
    (void) snprintf(result->text, sizeof result->text, "%s%s%s", how, said[0] == '\0' ? "" : ": ",
                    said);
}

static void copy_errors(int fd)
{
    char chunk[4096];
    off_t at = 0;
    ssize_t n;
    while ((n = pread(fd, chunk, sizeof chunk, at)) > 0) {
        (void) fwrite(chunk, 1, (size_t) n, stderr); /* nothing else could be done */
        at += n;
    }
}

static void execute(void *ctx, uint64_t job, void *result)
{
    const struct trial *t = ctx;
    (void) job;
    if (t->execute != NULL) {
        t->execute(t->ctx, result);
    } else {
        sim_execute(t->scenario, NULL, result);
    }
}

static void ended(void *ctx, const struct pool_end *end)
{
    struct attempt *a = ctx;
    a->start_errno = end->start_errno;
    if (end->start_errno == 0) {
        a->trial->cpu_us = end->cpu_us;
        trial_judge(end, a->result);
        if (a->trial->echo) {
            copy_errors(end->errors_fd);
        }
    }
}

int trial_run(struct trial *t, struct run_result *ret_result, struct buf *error)
{
    struct attempt a = {.trial = t, .result = pool_slots(1, sizeof *a.result)};
    ASSERT(t->limit_s != 0 || t->scenario != NULL);
    if (t->limit_s == 0) {
        t->limit_s = pool_limit_s(t->scenario->length_us);
    }
    const struct pool_options pool = {
        .workers = 1, .limit_s = t->limit_s, .isolated = true, .ended = ended, .ctx = &a};
    if (a.result == NULL) {
        return cmd_wrong(error, "cannot start a process: %s", strerror(errno));
    }
    (void) pool_run(&pool, 1, sizeof *a.result, a.result, execute, t); /* nothing stops it */
    if (a.start_errno == 0) {
        *ret_result = *a.result;
    }
    pool_slots_free(a.result, 1, sizeof *a.result);
    return a.start_errno == 0
               ? OK
               : cmd_wrong(error, "cannot start a process: %s", strerror(a.start_errno));
}
