/*
 * process_spawn.c - a child process whose disk is ruled by the shim: environment, log file, death
 * with its parent; and free ports, paths of this build, last words.
 */
#include <errno.h>
#include <fcntl.h>
#include <linux/close_range.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>
#include <uv.h>

#include "base/assert.h"
#include "base/mem.h"
#include "lab/real/evidence/crash_cause.h"
#include "lab/real/process_internal.h"

/* Ports of servers are taken from here: the system hands out higher ones. */
enum { PORT_FIRST = 10240, PORT_COUNT = 22000 };
enum { SAID_MAX = 600, ENVIRONMENT_MAX = 4096 };

char *process_text(const char *format, ...)
{
    va_list args;
    char *text = NULL;
    va_start(args, format);
    int size = vasprintf(&text, format, args);
    va_end(args);
    ASSERT(size >= 0);
    return text;
}

/* ---- The environment of a child */

static bool begins(const char *text, const char *name)
{
    size_t size = strlen(name);
    return strncmp(text, name, size) == 0 && text[size] == '=';
}

/* The value of a variable of ours, or "". */
static const char *variable(const char *name)
{
    for (char **e = environ; *e != NULL; e++) {
        if (begins(*e, name)) {
            return *e + strlen(name) + 1;
        }
    }
    return "";
}

/* Ours, with the shim in front. A program with the address sanitizer wants its own library first,
 * unless it is told not to: the shim calls nothing but the kernel, so both work. */
static char **environment_new(const struct process_command *c, int shim_fd)
{
    static const char *const replaced[] = {"LD_PRELOAD",      "ASAN_OPTIONS",    SHIM_ENV_PAGE,
                                           SHIM_ENV_ROOT,     "SYNOD_ENDPOINTS", "SYNOD_INIT_DELAY",
                                           "SYNOD_ALLOW_OPEN"};
    char **to = xcalloc(ENVIRONMENT_MAX, sizeof *to);
    uint32_t count = 0;
    for (char **e = environ; *e != NULL && count < ENVIRONMENT_MAX - 8; e++) {
        /* etcd takes settings from these variables, which could point it at somebody's data. */
        bool drop = strncmp(*e, "ETCD_", 5) == 0 && !begins(*e, "ETCD_UNSUPPORTED_ARCH");
        for (size_t i = 0; i < ARRAY_SIZE(replaced); i++) {
            drop = drop || begins(*e, replaced[i]);
        }
        if (!drop) {
            to[count++] = xstrdup(*e);
        }
    }
    const char *asan = variable("ASAN_OPTIONS");
    const char *preload = variable("LD_PRELOAD");
    char *shim = shim_fd < 0 ? xstrdup(c->shim) : process_text("/proc/self/fd/%d", shim_fd);
    to[count++] = process_text("LD_PRELOAD=%s%s%s", shim, *preload == '\0' ? "" : ":", preload);
    free(shim);
    to[count++] =
        process_text("ASAN_OPTIONS=%s%sverify_asan_link_order=0", asan, *asan == '\0' ? "" : ":");
    to[count++] = process_text("%s=%s", SHIM_ENV_PAGE, c->page);
    to[count++] = process_text("%s=%s", SHIM_ENV_ROOT, c->data);
    to[count++] = xstrdup("SYNOD_INIT_DELAY=0"); /* the cluster of a run is new */
    to[count++] = xstrdup("SYNOD_ALLOW_OPEN=1"); /* its network namespaces are private */
    return to;
}

static void environment_free(char **e)
{
    for (char **at = e; *at != NULL; at++) {
        free(*at);
    }
    free(e);
}

/* ---- A child */

/* Runs in the child; only calls that are allowed after fork. Returns only when it failed. */
static void become(const struct process_command *c, char **environment, const int fds[3],
                   pid_t parent)
{
    sigset_t none;
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent) {
        return; /* the parent died before: nobody would end us */
    }
    if (dup2(fds[0], STDIN_FILENO) < 0 || dup2(fds[1], STDOUT_FILENO) < 0 ||
        dup2(fds[1], STDERR_FILENO) < 0) {
        return;
    }
    (void) sigemptyset(&none);
    (void) sigprocmask(SIG_SETMASK, &none, NULL);
    (void) signal(SIGPIPE, SIG_DFL);
    (void) syscall(SYS_close_range, STDERR_FILENO + 1, UINT32_MAX, CLOSE_RANGE_CLOEXEC);
    if (fds[2] >= 0 && fcntl(fds[2], F_SETFD, 0) != 0) {
        return;
    }
    (void) execvpe(c->argv[0], c->argv, environment);
}

/* Forks and waits until the child has become the program. An errno, or 0. */
static int spawn(const struct process_command *c, char **environment, const int fds[3],
                 pid_t *ret_pid)
{
    int news[2]; /* closed without a word when all went well */
    int failed = 0;
    if (pipe2(news, O_CLOEXEC) != 0) {
        return errno;
    }
    pid_t parent = getpid();
    pid_t pid = fork();
    if (pid == 0) {
        become(c, environment, fds, parent);
        failed = errno == 0 ? ECANCELED : errno;
        ssize_t told = write(news[1], &failed, sizeof failed);
        _exit(told == (ssize_t) sizeof failed ? 127 : 126);
    }
    failed = pid < 0 ? errno : 0;
    (void) close(news[1]);
    if (pid > 0) {
        ssize_t n = 0;
        do {
            n = read(news[0], &failed, sizeof failed);
        } while (n < 0 && errno == EINTR);
        if (n <= 0) {
            failed = 0;
            *ret_pid = pid;
        } else {
            (void) waitpid(pid, NULL, 0); /* it is ending */
        }
    }
    (void) close(news[0]);
    return failed;
}

int process_spawn(const struct process_command *c, pid_t *ret_pid, struct buf *error)
{
    int fds[3];
    /* LD_PRELOAD cannot quote these characters, so the child inherits the open library instead. */
    fds[2] = strpbrk(c->shim, " :$") == NULL ? -1 : open(c->shim, O_RDONLY | O_CLOEXEC);
    fds[0] = open("/dev/null", O_RDONLY | O_CLOEXEC);
    fds[1] = open(c->log, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
    int failed = fds[0] < 0 || fds[1] < 0 ? errno : 0;
    if (failed == 0) {
        char **environment = environment_new(c, fds[2]);
        failed = spawn(c, environment, fds, ret_pid);
        environment_free(environment);
        if (failed != 0) {
            ERR_IGNORE(buf_printf(error, "cannot start %s: %s", c->argv[0], strerror(failed)));
        }
    } else {
        ERR_IGNORE(buf_printf(error, "cannot write %s: %s", c->log, strerror(failed)));
    }
    for (uint32_t i = 0; i < ARRAY_SIZE(fds); i++) {
        if (fds[i] >= 0) {
            (void) close(fds[i]);
        }
    }
    return failed == 0 ? OK : failed == ENOENT ? ERR_NOT_FOUND : ERR_IO;
}

char *process_said(const char *log, uint64_t offset)
{
    char text[SAID_MAX + 1];
    size_t size = 0;
    int fd = open(log, O_RDONLY | O_CLOEXEC);
    off_t end = lseek(fd, 0, SEEK_END);
    uint8_t *all =
        end > (off_t) offset ? mmap(NULL, (size_t) end, PROT_READ, MAP_PRIVATE, fd, 0) : MAP_FAILED;
    if (all != MAP_FAILED) {
        const struct bytes output = bytes_of(all + offset, (size_t) end - offset);
        const struct bytes cause = crash_cause(output);
        size = u64_min(cause.size > 0 ? cause.size : output.size, SAID_MAX);
        memcpy(text, cause.size > 0 ? cause.data : all + end - size, size);
        (void) munmap(all, (size_t) end);
    }
    (void) close(fd); /* -1 does no harm */
    while (size > 0 && text[size - 1] == '\n') {
        size--;
    }
    text[size] = '\0';
    for (size_t i = 0; i < size; i++) {
        text[i] = (unsigned char) text[i] < ' ' ? (text[i] == '\n' ? '|' : ' ') : text[i];
    }
    return xstrdup(text);
}

/* ---- Ports */

/* A socket that has this port, or -1. Only one at a time can have that of UDP. */
static int port_take(uint16_t port, int type)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
    int on = type == SOCK_STREAM;
    int fd = socket(AF_INET, type | SOCK_CLOEXEC, 0);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    bool yes = fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
               bind(fd, (const struct sockaddr *) &address, sizeof address) == 0;
    if (!yes && fd >= 0) {
        (void) close(fd);
    }
    return yes ? fd : -1;
}

static bool port_is_free(uint16_t port, int type)
{
    int fd = port_take(port, type);
    return fd >= 0 && close(fd) == 0;
}

int processes_port_reserve(uint16_t port)
{
    return port_take(port, SOCK_DGRAM);
}

int processes_ports(uint32_t count, uint16_t *ret_ports, struct buf *error)
{
    struct timespec now;
    (void) clock_gettime(CLOCK_MONOTONIC, &now); /* cannot fail; only spreads who begins where */
    uint64_t first = (uint64_t) getpid() * 67 + (uint64_t) now.tv_nsec / 1000;
    uint32_t found = 0;
    for (uint32_t i = 0; i < PORT_COUNT && found < count; i++) {
        uint16_t port = (uint16_t) (PORT_FIRST + (first + i) % PORT_COUNT);
        if (port_is_free(port, SOCK_STREAM) && port_is_free(port, SOCK_DGRAM)) {
            ret_ports[found++] = port;
        }
    }
    if (found < count) {
        ERR_IGNORE(buf_printf(error, "only %u of %u ports of 127.0.0.1 are free from %d to %d",
                              found, count, PORT_FIRST, PORT_FIRST + PORT_COUNT - 1));
        return ERR_LIMIT;
    }
    return OK;
}

/* ---- Where things are */

int process_find(const char *name, char ret_path[PROCESS_PATH_MAX], struct buf *error)
{
    char self[PROCESS_PATH_MAX];
    char path[PROCESS_PATH_MAX + 256];
    size_t size = sizeof self;
    if (uv_exepath(self, &size) != 0) {
        self[0] = '\0';
    }
    /* build/synod-compare, build/release/tests/real/test_process: all that lies between the
     * program and build/; a program in build/ has its libraries in build/release/, one in
     * PREFIX/bin in PREFIX/lib/synod. */
    for (uint32_t up = 0; up < 5; up++) {
        char *slash = strrchr(self, '/');
        if (slash == NULL) {
            break;
        }
        *slash = '\0';
        static const char *const below[] = {"", "/release", "/lib/synod"};
        for (size_t i = 0; i < ARRAY_SIZE(below); i++) {
            int length = snprintf(path, sizeof path, "%s%s/%s", self, below[i], name);
            if (length > 0 && length < PROCESS_PATH_MAX && access(path, R_OK) == 0) {
                memcpy(ret_path, path, (size_t) length + 1);
                return OK;
            }
        }
    }
    ERR_IGNORE(
        buf_printf(error, "there is no %s next to this program; run make all or make install",
                   name));
    return ERR_NOT_FOUND;
}
