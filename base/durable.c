/*
 * durable.c - see durable.h.
 */
#include "base/durable.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static bool path_join(char ret_path[PATH_MAX], const char *path, const char *suffix)
{
    if (snprintf(ret_path, PATH_MAX, "%s%s", path, suffix) >= PATH_MAX) {
        errno = ENAMETOOLONG;
        return false;
    }
    return true;
}

/* Closes the descriptor in any case, and keeps the errno of the first failure. */
static bool close_after(int fd, bool good)
{
    const int number = errno;
    const bool closed = close(fd) == 0;
    errno = good ? errno : number;
    return good && closed;
}

static bool write_all(int fd, struct bytes content)
{
    while (content.size > 0) {
        const ssize_t size = write(fd, content.data, content.size);
        if (size < 0 && errno != EINTR) {
            return false;
        }
        content = bytes_after(content, size < 0 ? 0 : (size_t) size);
    }
    return true;
}

static int open_temporary(struct durable_file file, char ret_path[PATH_MAX])
{
    if (file.temporary == NULL) {
        return path_join(ret_path, file.path, ".XXXXXX") ? mkostemp(ret_path, O_CLOEXEC) : -1;
    }
    /* A leftover is not reused, because another process may hold it open. */
    (void) unlink(file.temporary);
    return path_join(ret_path, file.temporary, "")
               ? open(ret_path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, file.mode)
               : -1;
}

bool durable_write(struct durable_file file, struct bytes content)
{
    char temporary[PATH_MAX];
    const int fd = open_temporary(file, temporary);
    if (fd < 0) {
        return false;
    }
    const bool has_mode = file.temporary != NULL || file.mode == 0600 || fchmod(fd, file.mode) == 0;
    const bool named = close_after(fd, has_mode && write_all(fd, content) && fsync(fd) == 0) &&
                       (file.exclusive ? link : rename)(temporary, file.path) == 0;
    if (named ? file.exclusive : file.temporary == NULL) {
        const int number = errno;
        (void) unlink(temporary); /* A file that stays does no harm. */
        errno = number;
    }
    return named && durable_sync_parent(file.path);
}

bool durable_copy(const char *from, const char *to)
{
    uint8_t block[64 << 10];
    char path[PATH_MAX];
    struct stat st;
    const int in = open(from, O_RDONLY | O_CLOEXEC);
    if (in < 0 || fstat(in, &st) != 0) {
        return in >= 0 && close_after(in, false);
    }
    const struct durable_file copy = {.temporary = to, .mode = st.st_mode & 0777};
    const int out = open_temporary(copy, path);
    bool good = out >= 0;
    for (ssize_t size = 1; good && size != 0;) {
        size = read(in, block, sizeof block);
        good = size < 0 ? errno == EINTR : write_all(out, bytes_of(block, (size_t) size));
    }
    good = out >= 0 && close_after(out, good && fsync(out) == 0);
    if (!good) {
        const int number = errno;
        (void) unlink(to); /* It would only take space. */
        errno = number;
    }
    return close_after(in, good);
}

bool durable_rename(const char *from, const char *to)
{
    return rename(from, to) == 0 && durable_sync_parent(to);
}

bool durable_sync(const char *path)
{
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    return fd >= 0 && close_after(fd, fsync(fd) == 0);
}

bool durable_sync_parent(const char *path)
{
    char copy[PATH_MAX];
    return path_join(copy, path, "") && durable_sync(dirname(copy));
}
