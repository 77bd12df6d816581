/*
 * direct_io.c - see direct_io.h.
 */
#include "kv/disk/direct_io.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/durable.h"

/* The kernel drops only whole pages, and no architecture has larger ones than this. */
enum { PAGE_SIZE_MAX = 64 << 10 };

void direct_io_enable(int fd)
{
    (void) fcntl(fd, F_SETFL, O_DIRECT); /* if this fails, writes use the page cache */
}

static void disable(int fd)
{
    (void) fcntl(fd, F_SETFL, 0); /* if this fails, the next transfer reports an error */
}

ssize_t direct_io_write(int fd, struct bytes data, uint64_t offset)
{
    ssize_t written = pwrite(fd, data.data, data.size, (off_t) offset);
    if (written >= 0 || errno != EINVAL) {
        return written;
    }
    disable(fd);
    return pwrite(fd, data.data, data.size, (off_t) offset);
}

ssize_t direct_io_read(int fd, uint8_t *ret_data, size_t size, uint64_t offset)
{
    if (fcntl(fd, F_SETFL, O_DIRECT) == 0) {
        ssize_t got = durable_read(fd, ret_data, size, offset);
        if (got >= 0 || errno != EINVAL) {
            return got;
        }
        disable(fd);
    }
    uint64_t from = offset - (offset % PAGE_SIZE_MAX);
    uint64_t length = offset + size + PAGE_SIZE_MAX - from;
    (void) posix_fadvise(fd, (off_t) from, (off_t) length, POSIX_FADV_DONTNEED); /* only advice */
    if (from < offset) { /* Other readers may need the pages before the range. */
        (void) posix_fadvise(fd, (off_t) from, (off_t) (offset - from), POSIX_FADV_WILLNEED);
    }
    return durable_read(fd, ret_data, size, offset);
}
