/*
 * trial.c - see trial.h.
 */
#include "tests/lab/cmd/trial.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "tests/lab/cmd/cmd.h"

enum {
    ERRORS_MAX = 64 * 1024,
    DONE = 77, /* how the child ends: nothing else in it, not even exit(0), does so */
};

/* ---- The child ---- */

static _Noreturn void be_child(const struct trial *t, pid_t parent)
{
    static const int by_default[] = {SIGTERM, SIGPIPE, SIGABRT};
    const struct rlimit no_core = {0, 0};

    /* A run without somebody who waits for it is of no use, however the parent ended. */
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent) {
        _exit(3);
    }
    (void) signal(SIGINT, SIG_IGN); /* Ctrl-C is for the parent, which ends us */
    for (size_t i = 0; i < ARRAY_SIZE(by_default); i++) {
        (void) signal(by_default[i], SIG_DFL);
    }
    (void) setrlimit(RLIMIT_CORE, &no_core);  /* a core file would only be litter */
    (void) dup2(t->errors_fd, STDERR_FILENO); /* on failure it is seen, nothing worse */
    if (t->execute != NULL) {
        t->execute(t->ctx, t->result);
    } else {
        sim_execute(t->scenario, NULL, t->result);
    }
    _exit(DONE);
}

/* ---- The parent ---- */

static void trial_release(struct trial *t)
{
    if (t->result != MAP_FAILED) {
        (void) munmap(t->result, sizeof *t->result); /* of our own mapping */
    }
    if (t->fd > 0) {
        (void) close(t->fd);
    }
    (void) close(t->errors_fd);
}

int trial_start(struct trial *t)
{
    pid_t self = getpid();
    int ends[2] = {-1, -1};
    t->fd = 0;
    t->errors_fd = memfd_create("synod-sim-stderr", MFD_CLOEXEC);
    t->result =
        mmap(NULL, sizeof *t->result, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (t->errors_fd < 0 || t->result == MAP_FAILED || pipe2(ends, O_CLOEXEC) != 0) {
        trial_release(t);
        return ERR_IO;
    }
    (void) fflush(NULL); /* or the child would print it again */
    t->fd = ends[0];
    t->pid = fork();
    if (t->pid == 0) {
        (void) close(ends[0]);
        be_child(t, self); /* its end closes the other end */
    }
    (void) close(ends[1]);
    if (t->pid < 0) {
        trial_release(t);
        return ERR_IO;
    }
    return OK;
}

/* Waits; the status as waitpid gives it. */
static int reap(struct trial *t)
{
    struct rusage usage = {0};
    int status = 0;
    while (wait4(t->pid, &status, 0, &usage) < 0 && errno == EINTR) {
    }
    t->cpu_us = (uint64_t) (usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) * 1000000 +
                (uint64_t) (usage.ru_utime.tv_usec + usage.ru_stime.tv_usec);
    return status;
}

void trial_kill(struct trial *t)
{
    (void) kill(t->pid, SIGKILL);
    (void) reap(t);
    trial_release(t);
}

/* The line of what a dying process said that says most. */
static void telling_line(int fd, char *text, size_t size)
{
    static const char *const telling[] = {"assertion failed", "ERROR:", "runtime error:", "fatal"};
    char said[ERRORS_MAX];
    ssize_t n = pread(fd, said, sizeof said - 1, 0);
    const char *line = said;
    said[n > 0 ? n : 0] = '\0';
    for (size_t i = 0; i < ARRAY_SIZE(telling); i++) {
        const char *found = strstr(said, telling[i]);
        if (found != NULL) {
            while (found > said && found[-1] != '\n') {
                found--;
            }
            line = found;
            break;
        }
    }
    size_t length = strcspn(line, "\n");
    (void) snprintf(text, size, "%.*s", (int) length, line);
}

/* A red result of a process that gave none. */
static void died(struct trial *t, const char *how, struct run_result *ret)
{
    char said[512];
    telling_line(t->errors_fd, said, sizeof said);
    memset(ret, 0, sizeof *ret);
    ret->red = true;
    (void) snprintf(ret->text, sizeof ret->text, "%s%s%s", how, said[0] == '\0' ? "" : ": ", said);
}

void trial_end(struct trial *t, bool late, struct run_result *ret_result)
{
    char how[96];
    if (late) {
        (void) kill(t->pid, SIGKILL);
    }
    int status = reap(t);
    if (late) {
        (void) snprintf(how, sizeof how, "did not end within %u s of real time", t->limit_s);
    } else if (WIFSIGNALED(status)) {
#ifdef __GLIBC__
        const char *name = sigabbrev_np(WTERMSIG(status));
        (void) snprintf(how, sizeof how, "the process died by SIG%s", name == NULL ? "?" : name);
#else
        (void) snprintf(how, sizeof how, "the process died by signal %d", WTERMSIG(status));
#endif
    } else {
        (void) snprintf(how, sizeof how, "the process ended itself with status %d",
                        WEXITSTATUS(status));
    }
    if (!late && WIFEXITED(status) && WEXITSTATUS(status) == DONE) {
        *ret_result = *t->result;
    } else {
        died(t, how, ret_result);
    }
    trial_release(t);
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

int trial_run(struct trial *t, struct run_result *ret_result, struct buf *error)
{
    if (trial_start(t) != OK) {
        return cmd_wrong(error, "cannot start a process: %s", strerror(errno));
    }
    int copy = t->echo ? dup(t->errors_fd) : -1;
    struct pollfd end = {.fd = t->fd};
    int n;
    while ((n = poll(&end, 1, (int) t->limit_s * 1000)) < 0) { /* a signal */
    }
    trial_end(t, n == 0, ret_result);
    if (copy >= 0) {
        copy_errors(copy);
        (void) close(copy);
    }
    return OK;
}
