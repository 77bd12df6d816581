/*
 * snapshot_sink.c - see snapshot_sink.h.
 *
 * Each piece of the file passes four stages in one place of a ring: the caller fills it, and one
 * thread each writes it, reads it back, and checks it. So neither the download nor the SHA-256
 * waits for the disk.
 */
#include "tools/offline/snapshot_sink.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>
#include <uv.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/disk/direct_io.h"

enum {
    PIECE = SNAPSHOT_FILE_PIECE,
    TRANSFER_MAX = 4 * PIECE,
    RING_SIZE = 4 * TRANSFER_MAX,
    HUGE_PAGE = 2 << 20,
};

enum stage { STAGE_FILL, STAGE_WRITE, STAGE_READ, STAGE_CHECK, STAGES };

struct snapshot_sink {
    int write_fd;
    int read_fd;
    uint8_t *ring;
    uint64_t filled;    /* the caller's */
    uint64_t announced; /* the size of the file, as its first part says; 0 before that */
    uv_thread_t threads[STAGES];
    bool running[STAGES]; /* the stage has a thread that is not joined yet */

    uv_mutex_t lock; /* guards `reached` and `ended` */
    uv_cond_t moved;
    uint64_t reached[STAGES]; /* whole pieces, except at the end of the file */
    bool ended[STAGES];

    /* Each belongs to its stage, until that has ended. */
    int write_errno;
    int check_err;
    struct snapshot_file file;
};

/* ---- the stages ---- */

/* Returns how many bytes after `offset` have passed the stage. It is 0 only if none will. */
static uint64_t await(struct snapshot_sink *s, enum stage stage, uint64_t offset)
{
    uv_mutex_lock(&s->lock);
    while (s->reached[stage] <= offset && !s->ended[stage]) {
        uv_cond_wait(&s->moved, &s->lock);
    }
    const uint64_t size = s->reached[stage] - u64_min(s->reached[stage], offset);
    uv_mutex_unlock(&s->lock);
    return size;
}

/* Returns whether the next stage still wants more. */
static bool pass_on(struct snapshot_sink *s, enum stage stage, uint64_t reached, bool ended)
{
    uv_mutex_lock(&s->lock);
    s->reached[stage] = reached;
    s->ended[stage] = ended;
    const bool wanted = stage + 1 < STAGES && !s->ended[stage + 1];
    uv_mutex_unlock(&s->lock);
    uv_cond_broadcast(&s->moved);
    return wanted;
}

/* The size of the next transfer at `offset`, of the bytes that have passed the stage. */
static size_t await_transfer(struct snapshot_sink *s, enum stage stage, uint64_t offset)
{
    return u64_min(await(s, stage, offset), TRANSFER_MAX - (offset % TRANSFER_MAX));
}

static uint8_t *place_of(const struct snapshot_sink *s, uint64_t offset)
{
    return s->ring + (offset % RING_SIZE);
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

static void write_pieces(void *self)
{
    struct snapshot_sink *s = self;
    uint64_t offset = 0;
    for (size_t size; (size = await_transfer(s, STAGE_FILL, offset)) > 0; offset += size) {
        if (!write_at(s, bytes_of(place_of(s, offset), size), offset)) {
            s->write_errno = errno;
            break;
        }
        (void) pass_on(s, STAGE_WRITE, offset + size,
                       false); /* an unchecked file is written, too */
    }
    (void) pass_on(s, STAGE_WRITE, offset, true);
}

/* If a read fails, the check finds the file cut. */
static void read_pieces(void *self)
{
    struct snapshot_sink *s = self;
    uint64_t offset = 0;
    for (size_t size; (size = await_transfer(s, STAGE_WRITE, offset)) > 0; offset += size) {
        const size_t whole = (size + PIECE - 1) / PIECE * PIECE;
        if (direct_io_read(s->read_fd, place_of(s, offset), whole, offset) != (ssize_t) size ||
            !pass_on(s, STAGE_READ, offset + size, false)) {
            break;
        }
    }
    (void) pass_on(s, STAGE_READ, offset, true);
}

static ssize_t lend_piece(void *self, uint8_t **piece, uint64_t offset)
{
    struct snapshot_sink *s = self;
    (void) pass_on(s, STAGE_CHECK, offset, false);
    *piece = place_of(s, offset);
    return (ssize_t) u64_min(await(s, STAGE_READ, offset), PIECE);
}

static void check_pieces(void *self)
{
    struct snapshot_sink *s = self;
    if (await(s, STAGE_READ, 0) > 0) { /* now `announced` is set */
        s->check_err =
            snapshot_file_follow((struct snapshot_reader) {lend_piece, s}, s->announced, &s->file);
    }
    (void) pass_on(s, STAGE_CHECK, 0, true);
}

/* Ends the file here, and waits for the threads. */
static void drain(struct snapshot_sink *s)
{
    (void) pass_on(s, STAGE_FILL, s->filled, true);
    for (enum stage stage = STAGE_WRITE; stage < STAGES; stage++) {
        const int rv = s->running[stage] ? uv_thread_join(&s->threads[stage]) : 0;
        ASSERT(rv == 0);
        s->running[stage] = false;
    }
}

/* ---- the file ---- */

struct snapshot_sink *snapshot_sink_new(int fd, const char *path)
{
    static const uv_thread_cb runs[STAGES] = {NULL, write_pieces, read_pieces, check_pieces};
    struct snapshot_sink *s = xcalloc(1, sizeof *s);
    s->write_fd = fd;
    s->read_fd = open(path, O_RDONLY | O_CLOEXEC); /* if this fails, so does the check */
    s->check_err = ERR_AGAIN;
    s->ring = aligned_alloc(HUGE_PAGE, RING_SIZE);
    const bool made =
        s->ring != NULL && uv_mutex_init(&s->lock) == 0 && uv_cond_init(&s->moved) == 0;
    ASSERT(made);                                      /* only memory can lack */
    (void) madvise(s->ring, RING_SIZE, MADV_HUGEPAGE); /* only advice: direct I/O pins each page */
    direct_io_enable(fd);
    bool started = true;
    for (enum stage stage = STAGE_WRITE; stage < STAGES; stage++) {
        started = started && uv_thread_create(&s->threads[stage], runs[stage], s) == 0;
        s->running[stage] = started;
        if (!started) {
            (void) pass_on(s, stage, 0, true);
        }
    }
    return s;
}

/* Hands over the bytes that were filled since the last whole piece before them. */
static bool hand_over(struct snapshot_sink *s, size_t size)
{
    const uint64_t offset = s->filled - size;
    if (!s->running[STAGE_WRITE]) { /* there was no thread to be had */
        return write_at(s, bytes_of(place_of(s, offset), size), offset);
    }
    if (!pass_on(s, STAGE_FILL, s->filled, false)) {
        errno = s->write_errno;
        return false;
    }
    return true;
}

bool snapshot_sink_add(struct snapshot_sink *s, struct bytes part, uint64_t remaining)
{
    if (s->announced == 0) {
        s->announced = part.size + remaining + SNAPSHOT_FILE_SUM_SIZE;
    }
    while (part.size > 0) {
        const size_t size = u64_min(part.size, PIECE - (s->filled % PIECE));
        const bool reused = s->filled >= RING_SIZE && s->filled % PIECE == 0;
        for (enum stage stage = STAGE_CHECK; reused && stage > STAGE_FILL; stage--) {
            (void) await(s, stage, s->filled - RING_SIZE); /* or it has ended, and needs nothing */
        }
        memcpy(place_of(s, s->filled), part.data, size);
        s->filled += size;
        part = bytes_of(part.data + size, part.size - size);
        if (s->filled % PIECE == 0 && !hand_over(s, PIECE)) {
            return false;
        }
    }
    return true;
}

bool snapshot_sink_takes_crc(const struct snapshot_sink *s)
{
    return s->read_fd >= 0 && s->running[STAGE_CHECK];
}

bool snapshot_sink_finish(struct snapshot_sink *s)
{
    if (!hand_over(s, s->filled % PIECE)) {
        return false;
    }
    drain(s);
    if (s->write_errno != 0) {
        errno = s->write_errno;
        return false;
    }
    if (s->check_err != OK || s->filled != s->announced) {
        s->check_err = ERR_CORRUPT;
        return true;
    }
    return write_at(s, bytes_of(s->file.sum, SNAPSHOT_FILE_SUM_SIZE),
                    s->filled - SNAPSHOT_FILE_SUM_SIZE);
}

bool snapshot_sink_checked(const struct snapshot_sink *s, struct snapshot_file *ret_file)
{
    ASSERT(s->ended[STAGE_CHECK]);
    if (s->check_err == OK) {
        *ret_file = s->file;
    }
    return s->check_err == OK;
}

void snapshot_sink_free(struct snapshot_sink *s)
{
    if (s == NULL) {
        return;
    }
    drain(s);
    uv_cond_destroy(&s->moved);
    uv_mutex_destroy(&s->lock);
    (void) close(s->read_fd);              /* if it is open; nothing was written */
    (void) fcntl(s->write_fd, F_SETFL, 0); /* this ends direct I/O, and cannot fail */
    free(s->ring);
    free(s);
}
