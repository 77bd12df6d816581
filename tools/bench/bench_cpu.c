/*
 * bench_cpu.c - see bench_cpu.h. A listener is found by its socket's inode: /proc/net/tcp names it,
 * /proc/PID/fd has it.
 */
#include "tools/bench/bench_cpu.h"

#include <glob.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { TCP_LISTEN = 10, LINE_MAX_BYTES = 512 };

void bench_pids_add(struct bench_pids *p, int32_t pid)
{
    for (uint32_t i = 0; i < p->count; i++) {
        if (p->pids[i] == pid) {
            return;
        }
    }
    if (p->count < BENCH_PIDS_MAX) {
        p->pids[p->count++] = pid;
    }
}

/* Inode of the socket that listens on the port, 0 when none. */
static uint64_t listener_inode(const char *table, uint16_t port)
{
    FILE *file = fopen(table, "re");
    char line[LINE_MAX_BYTES];
    uint64_t found = 0;
    if (file == NULL) {
        return 0;
    }
    while (found == 0 && fgets(line, sizeof line, file) != NULL) {
        unsigned local_port;
        unsigned state;
        uint64_t inode;
        if (sscanf(line, " %*d: %*[0-9A-F]:%X %*[0-9A-F]:%*X %X %*s %*s %*s %*u %*u %" SCNu64,
                   &local_port, &state, &inode) == 3 &&
            local_port == port && state == TCP_LISTEN) {
            found = inode;
        }
    }
    (void) fclose(file); /* read only */
    return found;
}

void bench_pids_add_listener(struct bench_pids *p, uint16_t port)
{
    uint64_t inode = listener_inode("/proc/net/tcp", port);
    inode = inode != 0 ? inode : listener_inode("/proc/net/tcp6", port);
    char want[64];
    glob_t fds;
    if (inode == 0 || glob("/proc/[0-9]*/fd/*", GLOB_NOSORT, NULL, &fds) != 0) {
        return;
    }
    (void) snprintf(want, sizeof want, "socket:[%" PRIu64 "]", inode); /* it fits */
    for (size_t i = 0; i < fds.gl_pathc; i++) {
        char link[sizeof want] = "";
        if (readlink(fds.gl_pathv[i], link, sizeof link - 1) > 0 && strcmp(link, want) == 0) {
            bench_pids_add(p, (int32_t) strtol(fds.gl_pathv[i] + strlen("/proc/"), NULL, 10));
        }
    }
    globfree(&fds);
}

/* Process 0 is the caller. */
static uint64_t process_us(int32_t pid)
{
    clockid_t clock;
    struct timespec t;
    if (clock_getcpuclockid(pid, &clock) != 0 || clock_gettime(clock, &t) != 0) {
        return 0;
    }
    return (uint64_t) t.tv_sec * 1000000 + (uint64_t) t.tv_nsec / 1000;
}

uint64_t bench_cpu_us(const struct bench_pids *p)
{
    uint64_t total = 0;
    for (uint32_t i = 0; i < p->count; i++) {
        total += process_us(p->pids[i]);
    }
    return total;
}

uint64_t bench_cpu_self_us(void)
{
    return process_us(0);
}
