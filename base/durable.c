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
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/libc.h"
#include "base/mem.h"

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

bool errno_is_missing(int number)
{
    return number == ENOENT || number == ENOTDIR;
}

/* File systems report a wrong checksum as EBADMSG, and a broken inode as EUCLEAN. */
bool errno_is_medium(int number)
{
    return number == EIO || number == EBADMSG || number == EUCLEAN;
}

bool errno_retry_may_help(int number)
{
    const bool lacks_resources = number == EMFILE || number == ENFILE || number == ENOMEM;
    const bool lacks_rights = number == EACCES || number == EPERM;
    return lacks_resources || lacks_rights || number == ENOENT || errno_is_medium(number);
}

bool errno_restart_may_help(int number)
{
    return number != ENOTDIR && number != EISDIR && number != EEXIST && number != ELOOP &&
           number != ENAMETOOLONG;
}

static ssize_t read_once(int fd, uint8_t *data, size_t size, uint64_t offset)
{
    const ssize_t got = TEMP_FAILURE_RETRY(pread(fd, data, size, (off_t) offset));
    if (got < 0 && errno_is_medium(errno)) {
        errno = EIO;
    }
    return got;
}

static uint64_t now_ms(void)
{
    struct timespec now = {0};
    (void) clock_gettime(CLOCK_MONOTONIC, &now); /* This clock always exists. */
    return ((uint64_t) now.tv_sec * 1000) + ((uint64_t) now.tv_nsec / 1000000);
}

/* Reads no further than to the end of the block at `offset`, with retries. */
static ssize_t read_block(int fd, uint8_t *data, size_t size, uint64_t offset)
{
    enum { PAUSE_MS = 100, RETRY_MS = 2000, NO_RETRY_MS = 60000 };
    static _Thread_local uint64_t no_retry_until_ms;
    const uint64_t began_ms = now_ms();
    size = u64_min(size, DURABLE_BLOCK_SIZE - (offset % DURABLE_BLOCK_SIZE));
    for (;;) {
        const bool last = now_ms() >= began_ms + RETRY_MS;
        const ssize_t got = read_once(fd, data, size, offset);
        if (got >= 0 || errno != EIO || began_ms < no_retry_until_ms) {
            return got;
        }
        if (last) {
            no_retry_until_ms = now_ms() + NO_RETRY_MS;
            errno = EIO;
            return got;
        }
        (void) usleep(PAUSE_MS * 1000); /* A signal only brings the next try forward. */
    }
}

ssize_t durable_read(int fd, void *ret_data, size_t size, uint64_t offset)
{
    uint8_t *data = ret_data;
    bool by_blocks = false; /* One bad block fails a whole read, without saying which it is. */
    size_t done = 0;
    while (done < size) {
        const ssize_t got = by_blocks ? read_block(fd, data + done, size - done, offset + done)
                                      : read_once(fd, data + done, size - done, offset + done);
        if (got > 0) {
            done += (size_t) got;
        } else if (got < 0 && errno == EIO && !by_blocks) {
            by_blocks = true;
        } else {
            return done > 0 ? (ssize_t) done : got;
        }
    }
    return (ssize_t) done;
}

static bool copy_file(const char *from, const char *to, bool damaged)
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
    uint64_t at = 0;
    for (ssize_t size = 1; good && size != 0; at += (uint64_t) size) {
        size = durable_read(in, block, sizeof block, at);
        if (size < 0 && errno == EIO && damaged) {
            size = (ssize_t) u64_min(DURABLE_BLOCK_SIZE, u64_max((uint64_t) st.st_size, at) - at);
            memset(block, 0xff, DURABLE_BLOCK_SIZE);
        }
        good = size >= 0 && write_all(out, bytes_of(block, (size_t) size));
    }
    good = out >= 0 && close_after(out, good && fsync(out) == 0);
    if (!good) {
        const int number = errno;
        (void) unlink(to); /* It would only take space. */
        errno = number;
    }
    return close_after(in, good);
}

bool durable_copy(const char *from, const char *to)
{
    return copy_file(from, to, false);
}

bool durable_copy_damaged(const char *from, const char *to)
{
    return copy_file(from, to, true);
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
