/*
 * main.c - the program `synod`: node, client and local clusters in one binary. Everything is in
 * tools/cli/; here is what only a main may do.
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/diag.h"
#include "base/hash/secret.h"
#include "base/libc.h"
#include "base/mem_failure.h"
#include "base/spare.h"
#include "tools/cli/cli.h"
#include "tools/cli/transfer/last_words.h"

/* Names of sessions must differ between runs; without entropy the process id is what there is. */
static uint64_t make_seed(void)
{
    uint64_t seed = 0;
    if (getrandom(&seed, sizeof seed, 0) != (ssize_t) sizeof seed) {
        seed = (uint64_t) getpid() * UINT64_C(0x9e3779b97f4a7c15);
    }
    return seed;
}

/* Else a socket or a file would take the number of a closed one, and get our output. */
static void fill_standard_descriptors(void)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        if (fcntl(fd, F_GETFD) < 0) {
            /* Takes the lowest free number. In the wrong direction, so that using it still fails.
             */
            (void) open("/dev/null", fd == STDIN_FILENO ? O_WRONLY : O_RDONLY);
        }
    }
}

/*
 * D6: a node ends within a sync that fails. The kernel reports such an error once and marks the
 * pages clean, so a second try would succeed and prove nothing (Rebello et al., ATC 2020). LevelDB
 * would tell of one in its own thread only at the next write, and may try again before. So these
 * two functions stand before those of the C library, for all code in the process.
 */
static bool is_node;
static int disk_exit_code;
static bool syncs = true;
static int (*next_fsync)(int fd);
static int (*next_fdatasync)(int fd);

static int synced_or_exit(int fd, int result)
{
    if (result == 0 || !is_node) {
        return result;
    }
    int number = errno;
    char link[32];
    char path[PATH_MAX] = "";
    flockfile(stderr);                                          /* for good: one line is enough */
    (void) snprintf(link, sizeof link, "/proc/self/fd/%d", fd); /* it fits */
    bool named = readlink(link, path, sizeof path - 1) > 0;
    diag_fatal("synod serve: cannot sync %s: %s; this node has acknowledged nothing that "
               "depends on it, and does not try again; %s",
               named ? path : "a file of the data directory", strerror(number),
               cli_advice_after_sync(number));
    _exit(number == EINVAL || number == ENOTSUP ? CLI_LOCAL : disk_exit_code);
}

int fsync(int fd)
{
    return syncs ? synced_or_exit(fd, next_fsync(fd)) : 0;
}

int fdatasync(int fd)
{
    return syncs ? synced_or_exit(fd, next_fdatasync(fd)) : 0;
}

/* Only etcd's --unsafe-no-fsync asks for this. */
static void stop_syncing(void)
{
    syncs = false;
}

/* The service manager may mean another process, whose environment this one has inherited. */
static uint64_t watchdog_us(void)
{
    const char *us = getenv("WATCHDOG_USEC");
    const char *pid = getenv("WATCHDOG_PID");
    return us == NULL || (pid != NULL && atoll(pid) != getpid()) ? 0 : strtoull(us, NULL, 10);
}

/* Codes below CLI_LOCAL have other meanings, and those above 125 belong to the shell. Returns 0 for
 * such a code. */
static int read_disk_exit_code(void)
{
    const char *text = getenv("SYNOD_DISK_EXIT_CODE");
    if (text == NULL || text[0] == '\0') {
        return CLI_LOCAL;
    }
    char *end = NULL;
    const long code = strtol(text, &end, 10);
    return end[0] == '\0' && code >= CLI_LOCAL && code <= 125 ? (int) code : 0;
}

/* A process inherits JOURNAL_STREAM even if its stderr was redirected, so the device and the inode
 * in that variable must match (systemd.exec(5)). */
static bool stderr_is_journal(void)
{
    const char *stream = getenv("JOURNAL_STREAM");
    struct stat st;
    char own[48];
    if (stream == NULL || fstat(STDERR_FILENO, &st) != 0) {
        return false;
    }
    (void) snprintf(own, sizeof own, "%ju:%ju", (uintmax_t) st.st_dev, (uintmax_t) st.st_ino);
    return strcmp(stream, own) == 0;
}

static int32_t utc_offset_at(int64_t seconds)
{
    const time_t moment = seconds;
    struct tm local;
    return localtime_r(&moment, &local) == NULL ? 0 : (int32_t) local.tm_gmtoff;
}

/* For good, and before there is another thread: the node takes the signal when it is able to. */
static void block_sighup(void)
{
    sigset_t set;
    (void) sigemptyset(&set); /* these three fail only for a bad signal */
    (void) sigaddset(&set, SIGHUP);
    (void) sigprocmask(SIG_BLOCK, &set, NULL);
}

/* A node aborts instead, so that its service manager starts it again. */
static void exit_without_memory(void)
{
    last_words_say();
    _exit(CLI_LOCAL);
}

int main(int argc, char **argv)
{
    disk_exit_code = read_disk_exit_code();
    const struct cli_env env = {
        .user = getenv("SYNOD_USER"),
        .password = getenv("SYNOD_PASSWORD"),
        .notify_socket = getenv("NOTIFY_SOCKET"),
        .watchdog_us = watchdog_us(),
        .disk_exit_code = disk_exit_code != 0 ? disk_exit_code : CLI_LOCAL,
        .init_delay = getenv("SYNOD_INIT_DELAY"),
        .variables = environ,
        .utc_offset_s = utc_offset_at(time(NULL)),
        .utc_offset_at = utc_offset_at,
        .program = "/proc/self/exe", /* Unlike uv_exepath, this survives a replaced file. */
        .name = argc > 0 ? argv[0] : "synod",
        .line = argv[0],
        .line_size = argc > 0 ? (size_t) (strchr(argv[argc - 1], '\0') - argv[0]) : 0,
        .seed = make_seed(),
        .stop_syncing = stop_syncing,
    };

    /* A peer or a reader of our output that is gone is an error code, not the end. */
    (void) signal(SIGPIPE, SIG_IGN); /* fails only for a bad signal */
    (void) signal(SIGCHLD, SIG_DFL); /* if our parent ignores it, we could not wait for a child */
    bool serves = argc > 1 && strcmp(argv[1], "serve") == 0;
    is_node = serves || cli_is_named_etcd(env.name) || (argc > 1 && strcmp(argv[1], "etcd") == 0);
    if (is_node && disk_exit_code == 0) {
        (void) fputs("synod: SYNOD_DISK_EXIT_CODE must be a number from 5 to 125\n", stderr);
        return CLI_USAGE;
    }
    if (is_node) {
        block_sighup();
    } else {
        mem_on_failure(exit_without_memory);
    }
    if (serves) {
        (void) prctl(PR_SET_NAME, "synod"); /* else ps calls a node of `cluster up` "exe" */
    }
    *(void **) &next_fsync = dlsym(RTLD_NEXT, "fsync");
    *(void **) &next_fdatasync = dlsym(RTLD_NEXT, "fdatasync");
    fill_standard_descriptors();
    diag_use_journal(stderr_is_journal());
    libc_keep_memory();
    spare_start();
    process_secret = make_seed(); /* not env.seed, of which clients see something */
    return cli_main(&env, argc, argv);
}
