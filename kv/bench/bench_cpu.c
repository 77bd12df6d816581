/*
 * bench_cpu.c - see bench_cpu.h. A listener is found by its socket's inode: /proc/net/tcp names it,
 * /proc/PID/fd has it.
 */
#include "kv/bench/bench_cpu.h"

#include <dirent.h>
#include <inttypes.h>
#include <stdbool.h>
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

static bool process_has_socket(int32_t pid, uint64_t inode)
{
    char path[64];
    char want[64];
    struct dirent *entry;
    bool found = false;
    (void) snprintf(path, sizeof path, "/proc/%" PRId32 "/fd", pid);
    (void) snprintf(want, sizeof want, "socket:[%" PRIu64 "]", inode);
    DIR *dir = opendir(path);
    while (dir != NULL && !found && (entry = readdir(dir)) != NULL) {
        char link[64];
        ssize_t n = readlinkat(dirfd(dir), entry->d_name, link, sizeof link - 1);
        if (n > 0) {
            link[n] = '\0';
            found = strcmp(link, want) == 0;
        }
    }
    if (dir != NULL) {
        (void) closedir(dir); /* read only */
    }
    return found;
}

void bench_pids_add_listener(struct bench_pids *p, uint16_t port)
{
    uint64_t inode = listener_inode("/proc/net/tcp", port);
    struct dirent *entry;
    if (inode == 0) {
        inode = listener_inode("/proc/net/tcp6", port);
    }
    DIR *dir = inode == 0 ? NULL : opendir("/proc");
    while (dir != NULL && (entry = readdir(dir)) != NULL) {
        int32_t pid = (int32_t) strtol(entry->d_name, NULL, 10);
        if (pid > 0 && process_has_socket(pid, inode)) {
            bench_pids_add(p, pid);
        }
    }
    if (dir != NULL) {
        (void) closedir(dir); /* read only */
    }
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
