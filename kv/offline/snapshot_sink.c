/*
 * snapshot_sink.c - see snapshot_sink.h.
 */
#include "kv/offline/snapshot_sink.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/disk/direct_io.h"

struct snapshot_sink {
    int write_fd;
    uint8_t *piece; /* the bytes behind `written` */
    size_t filled;
    uint64_t announced; /* the size of the file, as its first part says; 0 before that */
    bool checking;      /* the thread runs, or has not been joined */
    uv_thread_t thread;

    uv_mutex_t lock; /* over the next two, which only the caller's thread changes */
    uint64_t written;
    bool ended;
    uv_cond_t moved;

    /* The thread's, until it is joined. */
    int read_fd;
    int err;
    struct snapshot_file file;
};

/* ---- the check ---- */

static ssize_t read_when_written(void *self, uint8_t *ret_piece, uint64_t offset)
{
    struct snapshot_sink *s = self;
    uv_mutex_lock(&s->lock);
    while (s->written <= offset && !s->ended) {
        uv_cond_wait(&s->moved, &s->lock);
    }
    const bool there = s->written > offset;
    uv_mutex_unlock(&s->lock);
    return there ? direct_io_read(s->read_fd, ret_piece, SNAPSHOT_FILE_PIECE, offset) : 0;
}

static void check(void *self)
{
    struct snapshot_sink *s = self;
    s->err = snapshot_file_follow((struct snapshot_reader) {read_when_written, s}, s->announced,
                                  &s->file);
}

static void tell_thread(struct snapshot_sink *s, uint64_t written, bool ended)
{
    uv_mutex_lock(&s->lock);
    s->written = written;
    s->ended = ended;
    uv_cond_signal(&s->moved);
    uv_mutex_unlock(&s->lock);
}

static void join_thread(struct snapshot_sink *s)
{
    if (s->checking) {
        int rv = uv_thread_join(&s->thread);
        ASSERT(rv == 0);
        s->checking = false;
    }
}

/* ---- the file ---- */

struct snapshot_sink *snapshot_sink_new(int fd, const char *path)
{
    struct snapshot_sink *s = xcalloc(1, sizeof *s);
    s->write_fd = fd;
    s->read_fd = open(path, O_RDONLY | O_CLOEXEC); /* if this fails, so does the check */
    s->err = ERR_AGAIN;
    s->piece = snapshot_file_piece_new();
    direct_io_enable(fd);
    const bool made = uv_mutex_init(&s->lock) == 0 && uv_cond_init(&s->moved) == 0;
    ASSERT(made); /* only memory can lack */
    return s;
}

static bool write_at(const struct snapshot_sink *s, struct bytes data, uint64_t offset)
{
    for (size_t done = 0; done < data.size;) {
        const struct bytes rest = bytes_of(data.data + done, data.size - done);
        const ssize_t size = direct_io_write(s->write_fd, rest, offset + done);
        if (size < 0 && errno != EINTR) {
            return false;
        }
        done += size < 0 ? 0 : (size_t) size;
    }
    return true;
}

static bool write_piece(struct snapshot_sink *s, bool last)
{
    if (!write_at(s, bytes_of(s->piece, s->filled), s->written)) {
        return false;
    }
    tell_thread(s, s->written + s->filled, last);
    s->filled = 0;
    return true;
}

bool snapshot_sink_add(struct snapshot_sink *s, struct bytes part, uint64_t remaining)
{
    if (s->announced == 0) {
        s->announced = part.size + remaining + SNAPSHOT_FILE_SUM_SIZE;
        s->checking = uv_thread_create(&s->thread, check, s) == 0;
    }
    while (part.size > 0) {
        const size_t size = u64_min(part.size, SNAPSHOT_FILE_PIECE - s->filled);
        memcpy(s->piece + s->filled, part.data, size);
        s->filled += size;
        part = bytes_of(part.data + size, part.size - size);
        if (s->filled == SNAPSHOT_FILE_PIECE && !write_piece(s, false)) {
            return false;
        }
    }
    return true;
}

bool snapshot_sink_takes_crc(const struct snapshot_sink *s)
{
    return s->read_fd >= 0;
}

bool snapshot_sink_finish(struct snapshot_sink *s)
{
    if (!write_piece(s, true)) {
        return false;
    }
    if (!s->checking) {
        check(s); /* there was no thread to be had */
    }
    join_thread(s);
    if (s->err != OK || s->written != s->announced) {
        s->err = ERR_CORRUPT;
        return true;
    }
    return write_at(s, bytes_of(s->file.sum, SNAPSHOT_FILE_SUM_SIZE),
                    s->written - SNAPSHOT_FILE_SUM_SIZE);
}

bool snapshot_sink_checked(const struct snapshot_sink *s, struct snapshot_file *ret_file)
{
    ASSERT(s->ended);
    if (s->err == OK) {
        *ret_file = s->file;
    }
    return s->err == OK;
}

void snapshot_sink_free(struct snapshot_sink *s)
{
    if (s == NULL) {
        return;
    }
    tell_thread(s, 0, true); /* a check that still runs finds the file cut */
    join_thread(s);
    uv_cond_destroy(&s->moved);
    uv_mutex_destroy(&s->lock);
    (void) close(s->read_fd);              /* if it is open; nothing was written */
    (void) fcntl(s->write_fd, F_SETFL, 0); /* this ends direct I/O, and cannot fail */
    free(s->piece);
    free(s);
}
