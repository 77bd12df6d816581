/*
 * deletion_watch.c - see deletion_watch.h.
 */
#include "kv/datadir/deletion_watch.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "kv/datadir/node_dir.h"
#include "kv/disk/store_kind.h"

struct deletion_watch {
    int dir_fd;
    int log_fd;
    const struct store_ops *log; /* This is NULL if the log is in memory. */
};

int deletion_watch_new(const char *dir, struct deletion_watch **ret_watch, struct error *error)
{
    const int flags = O_RDONLY | O_DIRECTORY | O_CLOEXEC;
    struct deletion_watch *w = xmalloc(sizeof *w);
    w->log = store_found_at(node_dir_path(dir, "log").text);
    w->dir_fd = open(dir, flags);
    w->log_fd = w->dir_fd >= 0 && w->log != NULL ? openat(w->dir_fd, "log", flags) : -1;
    if (w->dir_fd < 0 || (w->log != NULL && w->log_fd < 0)) {
        const int number = errno;
        deletion_watch_free(w);
        return STORE_FAIL_ERRNO(error, ERR_IO, number, "cannot open %s: %s", dir, strerror(number));
    }
    *ret_watch = w;
    return OK;
}

void deletion_watch_free(struct deletion_watch *w)
{
    if (w != NULL && w->log_fd >= 0) {
        close(w->log_fd);
    }
    if (w != NULL && w->dir_fd >= 0) {
        close(w->dir_fd);
    }
    free(w);
}

static bool lacks(int dir_fd, const char *name)
{
    struct stat st;
    return fstatat(dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) != 0 && errno == ENOENT;
}

bool deletion_watch_log_gone(const struct deletion_watch *w)
{
    return w->log != NULL && lacks(w->log_fd, w->log->marker);
}

bool deletion_watch_all_gone(const struct deletion_watch *w)
{
    return lacks(w->dir_fd, "lock") && lacks(w->dir_fd, "log");
}
