"""Makes a node's calls on its files fail, hang or crawl, through a preloaded library. No byte is harmed.

errors = FileErrors(node)
node.start(env=errors.environment)
errors.fail("EIO", "r", "/state*")
errors.end()

The kinds of calls are r (read), w (write), s (sync), o (open), c (create or change a name) and l (look at a name).
A pattern matches what follows the data directory in a path.
"""

import errno
import os
import subprocess
from pathlib import Path

# The link $FILE_ERRORS leads to "NUMBER KINDS PATTERN". NUMBER is an errno, 0 for a hang, or minus a delay in ms.
# The hooks treat all arguments as machine words, so the file includes no header that declares those functions.
SOURCE = r"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fnmatch.h>
#include <linux/fcntl.h>
#include <string.h>
char *getenv(const char *);
int sscanf(const char *, const char *, ...), sprintf(char *, const char *, ...);
int symlink(const char *, const char *), usleep(unsigned);
long readlink(const char *, char *, size_t);

static int matches(const char *kind, int fd, const char *name, int *number) {
    char rule[999] = "", kinds[9], pattern[999], link[40], path[9000] = "";
    const char *where = getenv("FILE_ERRORS");
    long size = 0;
    if (!where || readlink(where, rule, sizeof rule - 1) <= 0) return 0;
    if (sscanf(rule, "%d %8s %[^\n]", number, kinds, pattern) != 3 || !strpbrk(kinds, kind)) return 0;
    if (!name || *name != '/') {
        sprintf(link, "/proc/self/fd/%d", fd);
        size = readlink(link, path, 4096);
    }
    if (name && size >= 0) sprintf(path + size, "%s%s", size ? "/" : "", name);
    if (fnmatch(pattern, path, 0) != 0) return 0;
    symlink(path, getenv("FILE_ERRORS_MET"));
    return 1;
}

static int fails(const char *kind, int fd, const char *name) {
    int before = errno, number = 0, hit;
    while ((hit = matches(kind, fd, name, &number)) && number == 0) usleep(50000);
    if (hit && number < 0) usleep(-1000 * number);
    errno = hit && number > 0 ? number : before;
    return hit && number > 0;
}

#define HOOK(f, failure, kind, fd, name) long f(long a, long b, long c, long d, long e) { \
    static long (*next)(long, long, long, long, long); \
    if (!next) next = dlsym(RTLD_NEXT, #f); \
    return fails(kind, fd, (char *) name) ? failure : next(a, b, c, d, e); }
#define FD(f, kind) HOOK(f, -1, kind, a, 0)
#define PATH(f, kind) HOOK(f, -1, kind, -1, a)
#define AT(f, kind) HOOK(f, -1, kind, a, b)
#define OPEN(flags) (flags & (O_WRONLY | O_RDWR | O_CREAT) ? "oc" : "o")
FD(read, "r") FD(pread, "r") FD(pread64, "r") FD(__pread_chk, "r")
FD(write, "w") FD(pwrite, "w") FD(ftruncate, "w") FD(fsync, "s") FD(fdatasync, "s")
PATH(open, OPEN(b)) PATH(__open_2, OPEN(b)) AT(openat, OPEN(c)) PATH(scandir, "o")
HOOK(opendir, 0, "o", -1, a) HOOK(fopen, 0, "o", -1, a)
PATH(rename, "c") PATH(link, "c") PATH(unlink, "c") PATH(rmdir, "c") PATH(truncate, "c")
AT(renameat, "c") AT(linkat, "c") AT(unlinkat, "c")
PATH(stat, "l") PATH(lstat, "l") PATH(access, "l") PATH(statvfs, "l")
AT(fstatat, "l") AT(statx, "l") AT(faccessat, "l")
HOOK(mkdir, -1, access(a, 0, 0, 0, 0) & 1 ? "c" : "", -1, a)
"""


class FileErrors:
    """The troubles of one node, which has none at first."""

    def __init__(self, node):
        self.node = node
        self.rule = Path(node.cluster.dir, f"{node.name}.errors")
        self.mark = Path(node.cluster.dir, f"{node.name}.met")
        library = Path(node.cluster.dir, "file_errors.so")
        if not library.exists():
            command = ["cc", "-w", "-shared", "-fPIC", "-o", library, "-xc", "-", "-ldl"]
            subprocess.run(command, input=SOURCE.encode(), check=True)
        self.environment = {
            "LD_PRELOAD": str(library),
            "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0",
            "FILE_ERRORS": str(self.rule),
            "FILE_ERRORS_MET": str(self.mark),
        }
        self.end()

    def _set(self, number, kinds, pattern):
        self.mark.unlink(missing_ok=True)
        new = self.rule.with_suffix(".new")
        new.symlink_to(f"{number} {kinds} {os.path.realpath(self.node.data_dir)}{pattern}")
        new.replace(self.rule)

    def fail(self, name, kinds, pattern="*"):
        self._set(getattr(errno, name), kinds, pattern)

    def hang(self, kinds, pattern="*"):
        self._set(0, kinds, pattern)

    def delay(self, ms, kinds, pattern="*"):
        self._set(-ms, kinds, pattern)

    def end(self):
        self.rule.unlink(missing_ok=True)

    def met(self):
        """Whether a call has met the latest trouble."""
        return self.mark.is_symlink()
