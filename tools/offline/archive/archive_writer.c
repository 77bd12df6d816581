/*
 * archive_writer.c - see archive_writer.h.
 */
#include "tools/offline/archive/archive_writer.h"

#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/durable.h"
#include "base/mem.h"
#include "kv/datadir/node_data.h"

#define OTHER_DIRECTORY "give it a new directory, and keep this one for restores"

static void segment_let_go(struct archive_writer *w)
{
    if (w->fd >= 0) {
        (void) close(w->fd); /* only what was synced counts */
        w->fd = -1;
    }
}

/* After a failed sync, the cache may show bytes that the disk lacks. So they are cut off. */
static int segment_failed(struct archive_writer *w, const char *doing, struct error *error)
{
    int err = archive_failed(doing, segment_path(w->archive, w->first, false).text, error);
    if (w->fd >= 0) {
        ERR_IGNORE(ftruncate(w->fd, (off_t) w->synced_size)); /* resuming checks what is left */
    }
    segment_let_go(w);
    w->resumed = false;
    return err;
}

int archive_writer_open(struct archive_writer *w, struct archive archive, struct error *error)
{
    const char *dir = archive.dir;
    *w = (struct archive_writer) {.archive = archive, .lock = -1, .fd = -1};
    if (node_dir_has(dir, "key") && node_dir_has(dir, "log")) {
        return FAIL_ADVISE(error, ERR_LOCKED, CAUSE("%s is the data directory of a node", dir),
                           ADVICE("give the archive a directory of its own, on another disk"));
    }
    int err = node_data_make_dirs(dir, error);
    err = err != OK ? err : node_dir_lock(dir, &w->lock, error);
    if (err == ERR_LOCKED) {
        error_clear(error);
        return FAIL_ADVISE(error, err, CAUSE("another archiver is writing to %s", dir),
                           ADVICE("stop it, or give each archiver a directory of its own"));
    }
    return err != OK ? err : archive_find_newest(&w->archive, error);
}

void archive_writer_close(struct archive_writer *w)
{
    segment_let_go(w);
    if (w->lock >= 0) {
        (void) close(w->lock); /* nothing was written */
        w->lock = -1;
    }
}

/* ---- Resuming ---- */

/* Reads the newest segment. An unfinished one goes on after its last sound block, because the
 * cluster may still have the entries that follow. */
static int resume_segment(struct archive_writer *w, uint64_t first, struct error *error)
{
    struct segment_reader r;
    w->tail = (struct archive_block) {.last = first - 1};
    int err = segment_reader_open(w->archive, first, &r, error);
    if (err != OK) {
        return err;
    }
    for (struct blob *run = NULL; (err = segment_reader_next(&r, &w->tail, &run, error)) == OK;) {
        blob_unref(run);
    }
    segment_reader_close(&r);
    if (r.finished || err == ERR_IO) {
        return err == ERR_EOF ? OK : err;
    }
    error_clear(error);
    w->first = first;
    w->seed = r.seed;
    w->size = r.offset;
    w->synced_size = r.offset;
    w->fd = open(r.path.text, O_WRONLY | O_CLOEXEC);
    /* The last archiver may have ended between the segment's rename and the sync of its name. */
    if (w->fd < 0 || ftruncate(w->fd, (off_t) w->size) != 0 || fdatasync(w->fd) != 0 ||
        !durable_sync_parent(r.path.text)) {
        return segment_failed(w, "write", error);
    }
    return OK;
}

/* Reads the heads of the segments from the newest back to the newest base. */
static int resume_history(struct archive_writer *w, const struct archive_files *files,
                          struct error *error)
{
    bool broken = false;
    for (uint32_t i = files->segments_count; i-- > 0;) {
        struct segment_reader r;
        const bool reached = files->segments[i] <= w->base.index + 1;
        int err = segment_reader_open(w->archive, files->segments[i], &r, error);
        if (err == OK) {
            segment_reader_close(&r);
            w->history = w->history_whole ? w->history : r.head.history;
            w->history_whole = true;
            w->size_since_base += r.size;
        } else if (err != ERR_CORRUPT) {
            return err;
        }
        error_clear(error);
        broken = broken || err != OK || (r.head.after_gap && !reached);
        if (w->history_whole && (reached || broken)) {
            w->base_follows = w->base.time_us != 0 && !broken;
            break;
        }
    }
    return OK;
}

static void resume_base(struct archive_writer *w, const struct archive_files *files)
{
    struct snapshot_file file;
    for (uint32_t i = files->bases_count; i-- > 0 && w->base.time_us == 0;) {
        const struct node_path path = base_path(w->archive, files->bases[i]);
        if (base_open(path.text, false, &file, NULL) == OK) {
            w->base = files->bases[i];
            w->base_size = file.size;
            w->history.cluster = w->history_whole ? w->history.cluster : file.cluster;
            base_close(&file);
        }
    }
}

int archive_writer_resume(struct archive_writer *w, struct error *error)
{
    struct archive_files files;
    segment_let_go(w);
    /* The history stays, so that no other gets this id even if all files have been deleted. */
    *w = (struct archive_writer) {.archive = w->archive,
                                  .lock = w->lock,
                                  .history = w->history,
                                  .history_whole = w->history_whole,
                                  .fd = -1};
    int err = archive_files_list(w->archive, &files, error);
    if (err != OK) {
        return err;
    }
    resume_base(w, &files);
    err = resume_history(w, &files, error);
    if (err == OK && files.segments_count > 0) {
        err = resume_segment(w, files.segments[files.segments_count - 1], error);
        w->placed = err == OK;
    }
    archive_files_release(&files);
    if (err == ERR_CORRUPT) {
        error_clear(error);
        err = OK;
    }
    w->synced_last = w->tail.last;
    w->resumed = err == OK;
    return err;
}

int archive_writer_accepts(const struct archive_writer *w, const struct archive_history *history,
                           struct error *error)
{
    if (w->history.cluster != 0 && w->history.cluster != history->cluster) {
        return FAIL_ADVISE(error, ERR_MISMATCH,
                           CAUSE("%s is the archive of cluster %016" PRIx64 ", and this is cluster "
                                 "%016" PRIx64,
                                 w->archive.dir, w->history.cluster, history->cluster),
                           ADVICE("check the endpoints; a restored cluster is a new one, "
                                  "so " OTHER_DIRECTORY));
    }
    if (w->history_whole && w->history.repair != history->repair) {
        return FAIL_ADVISE(error, ERR_MISMATCH,
                           CAUSE("this cluster and the archive in %s are separated by a repair, so "
                                 "their histories may differ",
                                 w->archive.dir),
                           ADVICE(OTHER_DIRECTORY));
    }
    return OK;
}

/* ---- Segments ---- */

static bool write_all(struct archive_writer *w, struct bytes data)
{
    while (data.size > 0) {
        const ssize_t n = pwrite(w->fd, data.data, data.size, (off_t) w->size);
        if (n < 0) {
            return false;
        }
        w->size += (uint64_t) n;
        w->size_since_base += (uint64_t) n;
        data = bytes_after(data, (size_t) n);
    }
    return true;
}

/* The file gets its name only with a durable head, so no crash leaves a segment without one. */
static int segment_create(struct archive_writer *w, bool after_gap, struct error *error)
{
    const struct segment_head head = {w->history, w->tail.last + 1, after_gap};
    const struct node_path temporary = node_dir_path(w->archive.dir, ARCHIVE_TEMPORARY "segment");
    const struct node_path path = segment_path(w->archive, head.first, false);
    const struct durable_file file = {.path = path.text, .temporary = temporary.text, .mode = 0600};
    uint8_t bytes[SEGMENT_HEAD_SIZE];
    w->first = head.first;
    w->seed = segment_head_encode(&head, bytes);
    w->size = sizeof bytes;
    w->synced_size = sizeof bytes;
    w->size_since_base += sizeof bytes;
    if (durable_write(file, bytes_of(bytes, sizeof bytes))) {
        w->fd = open(path.text, O_WRONLY | O_CLOEXEC);
    }
    return w->fd >= 0 ? OK : segment_failed(w, "create", error);
}

static int write_block(struct archive_writer *w, const struct archive_block *block,
                       struct bytes run, struct error *error)
{
    uint8_t head[BLOCK_HEAD_SIZE];
    block_head_encode(block, w->seed, run, head);
    return write_all(w, bytes_of(head, sizeof head)) && write_all(w, run)
               ? OK
               : segment_failed(w, "write", error);
}

int archive_writer_begin(struct archive_writer *w, const struct archive_history *history,
                         uint64_t last, struct error *error)
{
    ASSERT(w->resumed);
    ASSERT(!w->placed || last > w->tail.last);
    const bool after_gap = w->history.cluster != 0;
    int err = archive_writer_finish(w, error);
    if (err != OK) {
        return err;
    }
    const uint64_t empty = w->fd >= 0 ? w->first : 0;
    segment_let_go(w);
    w->history = *history;
    w->history_whole = true;
    w->placed = true;
    w->base_follows = false;
    w->tail = (struct archive_block) {.last = last};
    err = segment_create(w, after_gap, error);
    if (err == OK && empty != 0) {
        /* The empty segment does no harm if it stays. */
        (void) unlink(segment_path(w->archive, empty, false).text);
    }
    return err;
}

int archive_writer_append(struct archive_writer *w, struct archive_block block, struct bytes run,
                          struct error *error)
{
    ASSERT(w->resumed);
    ASSERT(w->placed);
    ASSERT(run.size <= BLOCK_SIZE_MAX);
    block.size = (uint32_t) run.size;
    block.last = w->tail.last + block.count;
    block.last_crc = block.count > 0 ? block.last_crc : w->tail.last_crc;
    int err = w->fd >= 0 ? OK : segment_create(w, false, error);
    err = err != OK ? err : write_block(w, &block, run, error);
    if (err == OK) {
        w->tail = block;
    }
    return err;
}

int archive_writer_sync(struct archive_writer *w, struct error *error)
{
    ASSERT(w->resumed);
    if (w->fd >= 0 && w->synced_size < w->size && fdatasync(w->fd) != 0) {
        return segment_failed(w, "sync", error);
    }
    w->synced_size = w->size;
    w->synced_last = w->tail.last;
    return OK;
}

int archive_writer_finish(struct archive_writer *w, struct error *error)
{
    if (!archive_writer_has_entries(w)) {
        return OK;
    }
    const struct archive_block final = {.last = w->tail.last, .final = true};
    int err = write_block(w, &final, bytes_str(""), error);
    err = err != OK ? err : archive_writer_sync(w, error);
    if (err != OK) {
        return err;
    }
    if (!durable_rename(segment_path(w->archive, w->first, false).text,
                        segment_path(w->archive, w->first, true).text)) {
        return segment_failed(w, "rename", error);
    }
    segment_let_go(w);
    return OK;
}

/* ---- Bases ---- */

/* Whether the entries after this index go on without a gap up to the tail. */
static bool is_followed(const struct archive_writer *w, uint64_t index)
{
    struct archive_files files;
    struct archive_writer probe = {.archive = w->archive, .base = {.index = index, .time_us = 1}};
    if (archive_files_list(w->archive, &files, NULL) == OK) {
        ERR_IGNORE(resume_history(&probe, &files, NULL)); /* then base_follows stays false */
        archive_files_release(&files);
    }
    return probe.base_follows;
}

int archive_writer_add_base(struct archive_writer *w, const char *path, uint64_t now_us,
                            struct error *error)
{
    ASSERT(w->resumed);
    ASSERT(w->placed);
    struct snapshot_file file;
    int err = base_open(path, false, &file, error);
    if (err != OK) {
        return err;
    }
    base_close(&file);
    const struct archive_history history = {.cluster = file.cluster, .repair = w->history.repair};
    /* A base that replaces a damaged one must sort after it, whatever the clock says. */
    const struct base_name base = {file.index, file.index == w->base.index
                                                   ? u64_max(now_us, w->base.time_us + 1)
                                                   : now_us};
    err = archive_writer_accepts(w, &history, error);
    if (err != OK || base.index > w->tail.last) {
        return err != OK ? err : ERR_AGAIN;
    }
    /* A copy that has a base should also have the entries that lead to it. */
    err = archive_writer_finish(w, error);
    if (err == OK && !durable_rename(path, base_path(w->archive, base).text)) {
        err = archive_failed("rename", path, error);
    }
    if (err == OK) {
        w->base = base;
        w->base_follows = is_followed(w, base.index);
        w->base_size = file.size;
        w->size_since_base = 0;
    }
    return err;
}

void archive_writer_sweep(const struct archive_writer *w)
{
    DIR *d = opendir(w->archive.dir);
    if (d == NULL) {
        return;
    }
    for (const struct dirent *entry; (entry = readdir(d)) != NULL;) {
        if (bytes_has_prefix(bytes_str(entry->d_name), bytes_str(ARCHIVE_TEMPORARY))) {
            (void) unlinkat(dirfd(d), entry->d_name, 0); /* the next sweep tries again */
        }
    }
    (void) closedir(d); /* nothing was written through it */
}
