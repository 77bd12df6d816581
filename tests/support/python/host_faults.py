"""Faults of one node's machine, through a preloaded library, so that they need no root.

faults = HostFaults(node)
node.start(env=faults.environment)
faults.begin("wrong-clock")

With "wrong-clock", the date is 800 days ahead. With "small-mtu", a connection delivers nothing more from its first
large write on, as when a link drops large packets.
"""

import os
import subprocess
from pathlib import Path

SOURCE = r"""
#define _GNU_SOURCE
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t id, struct timespec *now) {
    int rc = syscall(SYS_clock_gettime, id, now);
    if (id == CLOCK_REALTIME && access("wrong-clock", F_OK) == 0) now->tv_sec += 800 * 86400;
    return rc;
}

time_t time(time_t *to) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return to ? *to = now.tv_sec : now.tv_sec;
}

/* Returns the size of a write that is lost, or 0. */
static size_t lost(int fd, const struct iovec *parts, int count) {
    static ino_t stuck[1024];
    struct stat st;
    size_t size = 0;
    if (fd >= 1024 || fstat(fd, &st) != 0 || !S_ISSOCK(st.st_mode) || access("small-mtu", F_OK) != 0) return 0;
    while (count-- > 0) size += parts[count].iov_len;
    if (size > 1500) stuck[fd] = st.st_ino;
    return stuck[fd] == st.st_ino ? size : 0;
}

ssize_t writev(int fd, const struct iovec *parts, int count) {
    return lost(fd, parts, count) ?: syscall(SYS_writev, fd, parts, count);
}

ssize_t write(int fd, const void *data, size_t size) {
    return writev(fd, &(struct iovec) {(void *) data, size}, 1);
}

ssize_t sendmsg(int fd, const struct msghdr *m, int flags) {
    return lost(fd, m->msg_iov, m->msg_iovlen) ?: syscall(SYS_sendmsg, fd, m, flags);
}
"""


class HostFaults:
    def __init__(self, node):
        self.dir = Path(node.cluster.dir)  # The node runs in this directory.
        library = self.dir / "host_faults.so"
        subprocess.run(["cc", "-w", "-shared", "-fPIC", "-o", library, "-xc", "-"], input=SOURCE.encode(), check=True)
        self.environment = {
            "LD_PRELOAD": str(library),
            "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0",
        }

    def begin(self, fault):
        (self.dir / fault).touch()
