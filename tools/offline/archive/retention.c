/*
 * retention.c - see retention.h.
 */
#include "tools/offline/archive/retention.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "base/durable.h"
#include "base/mem.h"

enum {
    JUMP_MS = 1000,
    SLACK_BYTES = 64 << 10, /* A new base also needs a segment, and whole blocks of the disk. */
};

static uint64_t elapsed_ms(uint64_t from_us, uint64_t to_us)
{
    return to_us > from_us ? (to_us - from_us) / 1000 : 0;
}

/* A base from the future counts as due, so that one with a true time follows it. */
void retention_start(struct retention *r, const struct archive_writer *w, struct archive_clocks now)
{
    const uint64_t age_ms = elapsed_ms(w->base.time_us, u64_min(now.wall_us, w->tail.time_us));
    r->now = now;
    r->base_age_ms = w->base.time_us > now.wall_us ? r->every_ms : u64_min(age_ms, r->every_ms);
    r->steady_ms = 0;
}

void retention_tick(struct retention *r, struct archive_clocks now)
{
    const uint64_t passed_ms = now.monotonic_ms - r->now.monotonic_ms;
    const uint64_t expected_us = r->now.wall_us + 1000 * passed_ms;
    const uint64_t off_ms =
        elapsed_ms(expected_us, now.wall_us) + elapsed_ms(now.wall_us, expected_us);
    r->steady_ms = off_ms > JUMP_MS ? 0 : r->steady_ms + passed_ms;
    r->base_age_ms += passed_ms;
    r->now = now;
}

/* The segment with the base's own last entry stays, because it says when that was received. */
static bool precedes(const struct archive_files *files, uint32_t segment, struct base_name base)
{
    return segment + 1 < files->segments_count && files->segments[segment + 1] <= base.index;
}

/* Returns the number of bases up to and including the newest one that is keep_ms old. */
static uint32_t count_old(const struct retention *r, const struct archive_files *files)
{
    const uint64_t step_max_ms = r->steady_ms >= r->keep_ms ? r->keep_ms : r->every_ms;
    uint64_t age_ms = r->base_age_ms;
    for (uint32_t i = files->bases_count; i-- > 0;) {
        const uint64_t time_us = files->bases[i].time_us;
        if (i + 1 < files->bases_count) {
            age_ms += u64_min(elapsed_ms(time_us, files->bases[i + 1].time_us), step_max_ms);
        }
        if (age_ms >= r->keep_ms && elapsed_ms(time_us, r->now.wall_us) >= r->keep_ms) {
            return i + 1;
        }
    }
    return 0;
}

int retention_plan(const struct retention *r, struct archive archive, struct base_name *ret_base,
                   struct error *error)
{
    struct archive_files files;
    int err = archive_files_list(archive, &files, error);
    if (err != OK) {
        return err;
    }
    const uint32_t old = r->keep_ms == 0 ? 0 : count_old(r, &files);
    const bool found = old > 1 || (old == 1 && precedes(&files, 0, files.bases[0]));
    if (found) {
        *ret_base = files.bases[old - 1];
    }
    archive_files_release(&files);
    return found ? OK : ERR_NOT_FOUND;
}

static int delete_file(struct node_path path, struct error *error)
{
    return unlink(path.text) == 0 || errno == ENOENT ? OK
                                                     : archive_failed("delete", path.text, error);
}

static int delete_segment(struct archive archive, uint64_t first, struct error *error)
{
    int err = delete_file(segment_path(archive, first, false), error);
    return err != OK ? err : delete_file(segment_path(archive, first, true), error);
}

/* A sound snapshot is of no use under the name of another. */
static int check_name(struct archive archive, struct base_name base, struct error *error)
{
    const struct node_path path = base_path(archive, base);
    struct snapshot_file file;
    int err = base_open(path.text, false, &file, error);
    if (err != OK) {
        return err;
    }
    const bool fits = file.etcd == NULL && file.index == base.index;
    base_close(&file);
    return fits ? OK : FAIL(error, ERR_CORRUPT, "%s has the contents of another file", path.text);
}

/* Bases go first and old files before newer ones, so a crash leaves no range with a hole. */
int archive_prune(struct archive archive, struct base_name base, struct error *error)
{
    struct archive_files files;
    int err = archive_files_list(archive, &files, error);
    if (err != OK) {
        return err;
    }
    uint32_t kept = 0;
    while (kept < files.bases_count && memcmp(&files.bases[kept], &base, sizeof base) != 0) {
        kept++;
    }
    if (kept == files.bases_count) {
        err = FAIL(error, ERR_IO, "%s is gone", base_path(archive, base).text);
    }
    err = err != OK ? err : check_name(archive, base, error);
    for (uint32_t i = 0; err == OK && i < kept; i++) {
        err = delete_file(base_path(archive, files.bases[i]), error);
    }
    err = err != OK ? err : node_dir_sync(archive.dir, error);
    for (uint32_t i = 0; err == OK && precedes(&files, i, base); i++) {
        err = delete_segment(archive, files.segments[i], error);
    }
    archive_files_release(&files);
    return err;
}

/* ---- A full disk ---- */

static int make_room(struct archive_writer *w, const struct archive_files *files,
                     const struct snapshot_file *base, struct staged_base *staged,
                     struct error *error)
{
    const struct archive archive = w->archive;
    const bool covers_log = base->index >= w->tail.last;
    const uint64_t size = base->size + SLACK_BYTES;
    uint64_t room = node_dir_free(archive.dir);
    uint32_t count = 0;
    for (; count < files->segments_count &&
           (covers_log || precedes(files, count, (struct base_name) {.index = base->index}));
         count++) {
        room += archive_file_size(segment_path(archive, files->segments[count], false)) +
                archive_file_size(segment_path(archive, files->segments[count], true));
    }
    uint32_t bases = 0;
    for (; bases < files->bases_count && room < size; bases++) {
        room += archive_file_size(base_path(archive, files->bases[bases]));
    }
    if (room < size) {
        return FAIL_ADVISE(error, ERR_NO_SPACE,
                           CAUSE("a base of %" PRIu64
                                 " bytes would not fit into %s even without the expired files",
                                 base->size, archive.dir),
                           ADVICE("free space on that file system"));
    }
    staged->needed = true;
    w->resumed = false;
    int err = OK;
    for (uint32_t i = 0; err == OK && i < count; i++) {
        err = delete_segment(archive, files->segments[i], error);
    }
    for (uint32_t i = 0; err == OK && i < bases; i++) {
        err = delete_file(base_path(archive, files->bases[i]), error);
    }
    /* Resuming closes the unfinished segment, which holds its space until then. */
    return err != OK ? err : archive_writer_resume(w, error);
}

static int copy_file(const char *from, const char *to, struct error *error)
{
    return durable_copy(from, to) ? OK : archive_failed("write", to, error);
}

int archive_start_over(struct archive_writer *w, struct staged_base *staged, uint64_t now_us,
                       struct error *error)
{
    const struct node_path copy = node_dir_path(w->archive.dir, ARCHIVE_TEMPORARY "base");
    struct archive_history history = staged->history;
    struct archive_files files = {0};
    struct snapshot_file base;
    int err = base_open(staged->path, false, &base, error);
    if (err != OK) {
        return err;
    }
    base_close(&base);
    history.cluster = base.cluster;
    err = archive_writer_accepts(w, &history, error);
    err = err != OK ? err : archive_files_list(w->archive, &files, error);
    err = err != OK ? err : make_room(w, &files, &base, staged, error);
    archive_files_release(&files);
    err = err != OK || w->placed ? err : archive_writer_begin(w, &history, base.index, error);
    err = err != OK ? err : copy_file(staged->path, copy.text, error);
    return err != OK ? err : archive_writer_add_base(w, copy.text, now_us, error);
}
