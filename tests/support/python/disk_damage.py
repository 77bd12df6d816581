"""Damage that a disk does: a hole in a record, and a preloaded library that makes one block unreadable."""

SECTOR, BLOCK, HEADER = 512, 32768, 7
# One block of one file is bad, until the file is truncated. With BAD_ONCE, only its first read fails.
PRELOAD = r"""
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
static int over;
static int bad(int fd, size_t size, off_t at) {
    struct stat st, named;
    off_t from = atol(getenv("BAD_AT")) / 4096 * 4096;
    if (over || fstat(fd, &st) || stat(getenv("BAD_FILE"), &named) || st.st_ino != named.st_ino ||
        st.st_dev != named.st_dev) return 0;
    over = st.st_size == 0;
    if (at >= st.st_size || at >= from + 4096 || at + (off_t) size <= from) return 0;
    over = getenv("BAD_ONCE") != NULL;
    errno = getenv("BAD_ERRNO") ? atoi(getenv("BAD_ERRNO")) : EIO;
    return 1;
}
ssize_t read(int fd, void *p, size_t n) {
    return bad(fd, n, lseek(fd, 0, SEEK_CUR)) ? -1 : syscall(SYS_read, fd, p, n);
}
ssize_t pread(int fd, void *p, size_t n, off_t at) { return bad(fd, n, at) ? -1 : syscall(SYS_pread64, fd, p, n, at); }
ssize_t pread64(int fd, void *p, size_t n, off_t at) { return pread(fd, p, n, at); }
ssize_t __pread_chk(int fd, void *p, size_t n, off_t at) { return pread(fd, p, n, at); }
ssize_t pwrite(int fd, const void *p, size_t n, off_t at) {
    return n < 4096 && bad(fd, n, at) ? -1 : syscall(SYS_pwrite64, fd, p, n, at);
}
int link(const char *from, const char *to) {
    errno = EXDEV;
    return getenv("NO_LINKS") ? -1 : linkat(AT_FDCWD, from, AT_FDCWD, to, 0);
}
"""


def write_ahead_file(node, database):
    return max(node.files(f"{database}/*.log"))


def append_hole(node, database):
    """Adds a record of which only the end has reached the disk."""
    path = write_ahead_file(node, database)
    with path.open("ab") as file:
        file.write(bytes(2 * SECTOR - path.stat().st_size % SECTOR) + b"the end of a record")
