/*
 * cli_child.c - see cli_child.h.
 *
 * Calls whose result is dropped here fail only for a process that is gone, or a bad argument.
 */
#include "kv/cli/keys/cli_child.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/libc.h"
#include "base/mem.h"
#include "kv/cli/cli_internal.h"

enum { VALUE_MAX = 64 * 1024, CANNOT_RUN = 126, NOT_FOUND = 127 };

/* In memory that we share with the guard. SIGCHLD tells the guard to look at it again. */
struct cli_guard {
    pid_t owner;
    pid_t pid;
    uint64_t grace_ms;
    _Atomic uint64_t deadline_ms;
    bool expired; /* the guard sets it; we read it after its end */
};

uint64_t cli_boot_ms(void)
{
    struct timespec now = {0};
    (void) clock_gettime(CLOCK_BOOTTIME, &now);
    return (uint64_t) now.tv_sec * 1000 + (uint64_t) now.tv_nsec / 1000000;
}

/* ---- The command ---- */

static bool is_replaced(const struct cli_child *child, const char *entry)
{
    for (uint32_t i = 0; i < child->variables_count; i++) {
        if (bytes_equal(bytes_of(entry, strcspn(entry, "=")),
                        bytes_str(child->variables[i].name))) {
            return true;
        }
    }
    return false;
}

/* For exec: nobody frees it. */
static char **environment_new(const struct cli_child *child)
{
    size_t count = 0;
    while (environ[count] != NULL) {
        count++;
    }
    char **entries = xcalloc(count + child->variables_count + 1, sizeof *entries);
    char **next = entries;
    for (size_t i = 0; i < count; i++) {
        if (!is_replaced(child, environ[i])) {
            *next++ = environ[i];
        }
    }
    for (uint32_t i = 0; i < child->variables_count; i++) {
        const struct cli_variable *v = &child->variables[i];
        const char *text = v->value.size > 0 ? (const char *) v->value.data : "";
        if (v->value.size <= VALUE_MAX && memchr(text, 0, v->value.size) == NULL) {
            int n = asprintf(next++, "%s=%.*s", v->name, (int) v->value.size, text);
            ASSERT(n > 0);
        }
    }
    return entries;
}

static int cannot_run(const struct cli_child *child)
{
    int reason = errno;
    cli_note("synod: cannot run '%s': %s", child->argv[0], strerror(reason));
    return reason == ENOENT ? NOT_FOUND : CANNOT_RUN;
}

/* As fork. The command dies with the caller. */
static pid_t spawn(const struct cli_child *child, int input)
{
    sigset_t none;
    pid_t parent = getpid();
    pid_t pid = fork();
    if (pid != 0) {
        return pid;
    }
    (void) prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent) {
        _exit(CANNOT_RUN);
    }
    (void) dup2(input, STDIN_FILENO);
    (void) signal(SIGPIPE, SIG_DFL);
    (void) sigemptyset(&none);
    (void) sigprocmask(SIG_SETMASK, &none, NULL);
    (void) execvpe(child->argv[0], child->argv, environment_new(child));
    _exit(cannot_run(child));
}

static int wait_for(pid_t pid)
{
    int status;
    pid_t ended = (pid_t) TEMP_FAILURE_RETRY(waitpid(pid, &status, 0));
    ASSERT(ended == pid);
    return WIFEXITED(status) ? WEXITSTATUS(status) : CLI_SIGNALED + WTERMSIG(status);
}

/* Whether this child has ended. It is left for wait_for; other children are reaped. */
static bool has_ended(pid_t pid)
{
    for (;;) {
        siginfo_t info = {0};
        (void) waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT);
        if (info.si_pid == 0 || info.si_pid == pid) {
            return info.si_pid == pid;
        }
        (void) wait_for(info.si_pid);
    }
}

int cli_child_run(const struct cli_child *child, struct bytes input)
{
    int fd = memfd_create("input", MFD_CLOEXEC);
    if (fd < 0) {
        return cannot_run(child);
    }
    bool written = input.size == 0 || pwrite(fd, input.data, input.size, 0) == (ssize_t) input.size;
    pid_t pid = written ? spawn(child, fd) : -1;
    int status = pid < 0 ? cannot_run(child) : wait_for(pid);
    (void) close(fd);
    return status;
}

/* ---- Inside the guard ---- */

/* A subreaper inherits the children of those it kills, so each round takes a generation. */
static void kill_descendants(void)
{
    bool killed;
    do {
        FILE *children = fopen("/proc/thread-self/children", "r");
        if (children == NULL) {
            cli_note("synod: cannot find the command's children in /proc: %s; they may still be "
                     "running",
                     strerror(errno));
            return;
        }
        killed = false;
        for (pid_t pid; fscanf(children, "%d", &pid) == 1;) {
            killed |= kill(pid, SIGKILL) == 0;
        }
        (void) fclose(children);
    } while (killed && wait(NULL) > 0);
}

/* Returns when the command has ended or has to be killed. True if it ended unasked. */
static bool supervise(struct cli_guard *g, pid_t command, const sigset_t *signals)
{
    bool asked = false;
    uint64_t until_ms = 0;
    while (getppid() == g->owner) {
        if (has_ended(command)) {
            return !asked && !g->expired;
        }
        uint64_t now = cli_boot_ms();
        if (!g->expired) {
            until_ms = g->deadline_ms;
        }
        if (!g->expired && now >= until_ms) {
            g->expired = true;
            until_ms += g->grace_ms;
            (void) kill(command, SIGTERM);
        }
        if (now >= until_ms) {
            break;
        }
        uint64_t ms = u64_min(until_ms - now, CLI_NAP_MS);
        const struct timespec left = {(time_t) (ms / 1000), (int32_t) (ms % 1000) * 1000000};
        siginfo_t info;
        int number = sigtimedwait(signals, &info, &left);
        if (number > 0 && number != SIGCHLD && info.si_pid == g->owner) {
            (void) kill(command, number);
        }
        asked |= number == SIGINT || number == SIGTERM || number == SIGHUP || number == SIGQUIT;
    }
    return false;
}

static int guard_main(struct cli_guard *g, const struct cli_child *child)
{
    sigset_t all;
    (void) sigfillset(&all);
    (void) sigprocmask(SIG_SETMASK, &all, NULL); /* Ctrl-Z must not stop the guard */
    (void) prctl(PR_SET_NAME, "lock-guard");     /* nor `killall synod` end it */
    (void) prctl(PR_SET_PDEATHSIG, SIGCHLD);
    (void) prctl(PR_SET_CHILD_SUBREAPER, 1);
    if (cli_boot_ms() >= g->deadline_ms) {
        g->expired = true;
        return CANNOT_RUN;
    }
    pid_t command = spawn(child, STDIN_FILENO);
    if (command < 0) {
        return cannot_run(child);
    }
    libc_close_range(STDERR_FILENO + 1, INT_MAX); /* the owner's connections */
    bool unasked = supervise(g, command, &all);
    if (!has_ended(command) && kill(command, SIGKILL) != 0) {
        cli_note("synod: cannot stop '%s': %s; stop it yourself", child->argv[0], strerror(errno));
    }
    int status = wait_for(command);
    if (!unasked || status > CLI_SIGNALED) {
        kill_descendants();
    }
    return status;
}

/* ---- The guard's owner ---- */

int cli_guard_new(const struct cli_child *child, struct cli_deadline deadline,
                  struct cli_guard **ret_guard)
{
    struct cli_guard *g =
        mmap(NULL, sizeof *g, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (g == MAP_FAILED) {
        return ERR_IO;
    }
    g->owner = getpid();
    g->grace_ms = deadline.grace_ms;
    g->deadline_ms = deadline.at_ms;
    pid_t pid = fork();
    if (pid == 0) {
        _exit(guard_main(g, child));
    }
    if (pid < 0) {
        (void) munmap(g, sizeof *g);
        return ERR_IO;
    }
    g->pid = pid;
    *ret_guard = g;
    return OK;
}

void cli_guard_move(struct cli_guard *g, uint64_t at_ms)
{
    g->deadline_ms = at_ms;
    cli_guard_signal(g, SIGCHLD);
}

void cli_guard_signal(const struct cli_guard *g, int number)
{
    (void) kill(g->pid, number);
}

bool cli_guard_ended(const struct cli_guard *g)
{
    return has_ended(g->pid);
}

bool cli_guard_finish(struct cli_guard *g, int *ret_status)
{
    *ret_status = wait_for(g->pid);
    bool in_time = !g->expired;
    (void) munmap(g, sizeof *g);
    return in_time;
}
