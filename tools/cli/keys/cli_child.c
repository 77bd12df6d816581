/*
 * cli_child.c - see cli_child.h.
 *
 * Calls whose result is dropped here fail only for a process that is gone, or a bad argument.
 */
#include "tools/cli/keys/cli_child.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/libc.h"
#include "base/mem.h"
#include "base/text/text_file.h"
#include "tools/cli/cli_internal.h"

enum { VALUE_MAX = 64 * 1024, CANNOT_RUN = 126, NOT_FOUND = 127 };
enum { CHILDREN_SIZE_MAX = 32 << 20 }; /* enough to list all 2^22 process ids of Linux */

/* What the owner says about the signals that it has received. */
enum report { REPORT_PENDING, REPORT_NO_SIGNAL, REPORT_SIGNAL };

/* In memory that we share with the guard. SIGCHLD tells the guard to look at it again. */
struct cli_guard {
    pid_t owner;
    pid_t pid;
    _Atomic pid_t command; /* It is 0 until the guard has started the command. */
    uint64_t grace_ms;
    _Atomic uint64_t deadline_ms;
    _Atomic bool ended; /* The command has ended, and the guard waits for the report. */
    _Atomic enum report report;
    bool expired; /* the guard sets it; we read it after its end */
    struct buf bystanders; /* Only the owner uses this list: see note_bystanders. */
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

bool cli_variable_fits(const struct cli_variable *v)
{
    return v->value.size == 0 ||
           (v->value.size <= VALUE_MAX && memchr(v->value.data, 0, v->value.size) == NULL);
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
        if (cli_variable_fits(v)) {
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

/* As fork. The command dies with the caller. If `gate` is a pipe and not NULL, the command starts
 * only when the caller has closed it. */
static pid_t spawn(const struct cli_child *child, int input, const int *gate)
{
    sigset_t none;
    pid_t parent = getpid();
    pid_t pid = fork();
    if (pid != 0) {
        return pid;
    }
    (void) prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (gate != NULL) {
        char nothing;
        (void) close(gate[1]);
        if (TEMP_FAILURE_RETRY(read(gate[0], &nothing, 1)) != 0) {
            _exit(cannot_run(child));
        }
    }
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
    pid_t pid = written ? spawn(child, fd, NULL) : -1;
    int status = pid < 0 ? cannot_run(child) : wait_for(pid);
    (void) close(fd);
    return status;
}

/* ---- Inside the guard ---- */

/* Replaces `list` by a text with the ids of this process's children, with a space before and after
 * each. If it returns false, errno says why. */
static bool list_children(struct buf *list)
{
    buf_clear(list);
    text_add(list, " ");
    const bool listed = text_file_read("/proc/thread-self/children", CHILDREN_SIZE_MAX - 1, list);
    return buf_append(list, "", 1) == OK && listed;
}

static bool is_listed(const struct buf *list, pid_t pid)
{
    char word[16];
    (void) snprintf(word, sizeof word, " %d ", pid); /* It fits. */
    return list->size > 0 && strstr((const char *) list->data, word) != NULL;
}

/* Kills all descendants but the children in `spared`, a text from list_children, and theirs. A
 * subreaper inherits the children of those it kills, so each round takes a generation. */
static void kill_descendants(const struct buf *spared)
{
    struct buf children;
    buf_init(&children, CHILDREN_SIZE_MAX);
    bool killed;
    do {
        if (!list_children(&children)) {
            cli_note("synod: cannot find the command's children in /proc: %s; they may still be "
                     "running",
                     strerror(errno));
            break;
        }
        killed = false;
        char *rest = (char *) children.data;
        for (pid_t pid; (pid = (pid_t) strtol(rest, &rest, 10)) > 0;) {
            killed |= !is_listed(spared, pid) && kill(pid, SIGKILL) == 0;
        }
    } while (killed && wait(NULL) > 0);
    buf_release(&children);
}

/* Waits for a signal, but at most CLI_NAP_MS or until that time. Returns what sigtimedwait does. */
static int nap(const sigset_t *signals, uint64_t until_ms, siginfo_t *info)
{
    const uint64_t ms = u64_min(until_ms - u64_min(until_ms, cli_boot_ms()), CLI_NAP_MS);
    const struct timespec left = {(time_t) (ms / 1000), (int32_t) (ms % 1000) * 1000000};
    return sigtimedwait(signals, info, &left);
}

/* Returns whether a signal may have ended the command. The guard is outside the process group, so
 * it has to ask the owner, who has received the same Ctrl-C. No report in time counts as yes. */
static bool was_signaled(struct cli_guard *g, const sigset_t *signals)
{
    const uint64_t until_ms = g->deadline_ms + g->grace_ms;
    g->ended = true;
    (void) kill(g->owner, SIGCHLD);
    while (g->report == REPORT_PENDING && getppid() == g->owner && cli_boot_ms() < until_ms) {
        (void) nap(signals, until_ms, NULL);
    }
    return g->report != REPORT_NO_SIGNAL;
}

/* Returns when the command has ended or has to be killed. True if it ended unasked. */
static bool supervise(struct cli_guard *g, pid_t command, const sigset_t *signals)
{
    uint64_t until_ms = 0;
    while (getppid() == g->owner) {
        if (has_ended(command)) {
            return !g->expired && !was_signaled(g, signals);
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
        siginfo_t info;
        int number = nap(signals, until_ms, &info);
        if (number > 0 && number != SIGCHLD && info.si_pid == g->owner) {
            (void) kill(command, number);
        }
    }
    return false;
}

/* Keeps `killall synod` and `pkill -f 'synod lock'` from finding the guard. It destroys the
 * arguments of this process. */
static void rename_guard(const struct cli_env *env)
{
    static const char name[] = "lock-guard";
    (void) prctl(PR_SET_NAME, name);
    memset(env->line, 0, env->line_size);
    memcpy(env->line, name, u64_min(strlen(name), env->line_size));
}

static int guard_main(struct cli_guard *g, const struct cli_env *env, const struct cli_child *child)
{
    sigset_t all;
    (void) sigfillset(&all);
    (void) sigprocmask(SIG_SETMASK, &all, NULL); /* no signal must stop the guard */
    (void) prctl(PR_SET_PDEATHSIG, SIGCHLD);
    (void) prctl(PR_SET_CHILD_SUBREAPER, 1);
    if (cli_boot_ms() >= g->deadline_ms) {
        g->expired = true;
        return CANNOT_RUN;
    }
    int gate[2];
    pid_t command = pipe2(gate, O_CLOEXEC) == 0 ? spawn(child, STDIN_FILENO, gate) : -1;
    if (command < 0) {
        return cannot_run(child);
    }
    char program[PATH_MAX];
    (void) snprintf(program, sizeof program, "%s", child->argv[0]); /* It may be cut. */
    rename_guard(env);

    /* The command stays in the owner's process group, and the guard leaves it before the command
     * starts. A new group in the same session would change whether job control calls the owner's
     * group orphaned. */
    (void) setsid();
    g->command = command;
    (void) close(gate[1]);
    libc_close_range(STDERR_FILENO + 1, INT_MAX); /* the owner's connections */
    bool unasked = supervise(g, command, &all);
    if (!has_ended(command) && kill(command, SIGKILL) != 0) {
        cli_note("synod: cannot stop '%s': %s; stop it yourself", program, strerror(errno));
    }
    int status = wait_for(command);
    if (!unasked || status > CLI_SIGNALED) {
        kill_descendants(&(struct buf) {0});
    }
    return status;
}

/* ---- The guard's owner ---- */

/* Notes the children that are no part of the command. We may have had them before an exec, or have
 * inherited them from those. The command's processes become ours only when the guard ends, so a
 * list counts if the guard has outlived it. Returns whether the guard still runs. */
static bool note_bystanders(struct cli_guard *g)
{
    struct buf children;
    buf_init(&children, CHILDREN_SIZE_MAX);
    const bool listed = list_children(&children);
    const bool runs = g->pid == 0 || !has_ended(g->pid);
    if (listed && runs) {
        buf_release(&g->bystanders);
        g->bystanders = children;
    } else {
        buf_release(&children);
    }
    return runs;
}

int cli_guard_new(const struct cli_env *env, const struct cli_child *child,
                  struct cli_deadline deadline, struct cli_guard **ret_guard)
{
    struct cli_guard *g =
        mmap(NULL, sizeof *g, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (g == MAP_FAILED) {
        return ERR_IO;
    }
    g->owner = getpid();
    g->grace_ms = deadline.grace_ms;
    g->deadline_ms = deadline.at_ms;
    (void) prctl(PR_SET_CHILD_SUBREAPER, 1); /* We inherit the command if the guard is killed. */
    (void) note_bystanders(g);
    pid_t pid = fork();
    if (pid == 0) {
        _exit(guard_main(g, env, child));
    }
    if (pid < 0) {
        buf_release(&g->bystanders);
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

bool cli_guard_shares_group(const struct cli_guard *g)
{
    return g->command != 0 && getpgid(g->command) == getpgrp();
}

bool cli_guard_ended(struct cli_guard *g)
{
    return g->ended || !note_bystanders(g);
}

bool cli_guard_finish(struct cli_guard *g, bool signaled, int *ret_status)
{
    g->report = signaled ? REPORT_SIGNAL : REPORT_NO_SIGNAL;
    cli_guard_signal(g, SIGCHLD);
    siginfo_t end = {0};
    (void) TEMP_FAILURE_RETRY(waitid(P_PID, (id_t) g->pid, &end, WEXITED | WNOWAIT));
    *ret_status = wait_for(g->pid);
    if (end.si_code != CLD_EXITED) {
        kill_descendants(&g->bystanders); /* The guard was killed, and could not do this. */
    }
    buf_release(&g->bystanders);
    bool in_time = !g->expired;
    (void) munmap(g, sizeof *g);
    return in_time;
}
