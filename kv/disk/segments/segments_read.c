/*
 * segments_read.c - the segments: what readers find in them, and where they end (D5, D8).
 */

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/mem.h"
#include "kv/disk/direct_io.h"
#include "kv/disk/segments/segments_internal.h"
#include "kv/disk/store_dir.h"
#include "kv/disk/store_internal.h"

enum { NEAR_SECTORS = 64 }; /* who goes on so near behind the window is reading in order */
enum { HUGE_PAGE = 2 << 20, HUGE_AREA = 2 * HUGE_PAGE };

STATIC_ASSERT(TRANSFER_SECTORS <= HUGE_PAGE / SECTOR_SIZE, "a window fits into one huge page");

struct sector {
    const char *flaw; /* NULL: it is sound, and the rest counts */
    uint64_t record;  /* where its record begins; 0: blank, or from an earlier use of the file */
    uint32_t attempt; /* which of the records that began there */
    const uint8_t *bytes; /* all of it, in the window */
};

static const char missing[] = "is missing";
static const char misplaced[] = "belongs elsewhere";
static const char lost[] = "has lost what was written to it";
static const char unreadable[] = "cannot be read (Input/output error)";

static int damaged(const struct segments *g, uint64_t position, const char *flaw)
{
    char name[SEGMENT_NAME_SIZE];
    char line[STORE_ERROR_MAX];
    segment_name(position / g->file_sectors, name);
    (void) snprintf(line, sizeof line, "%s is damaged: the sector at offset %" PRIu64 " %s", name,
                    position % g->file_sectors * SECTOR_SIZE, flaw);
    store_base_note_errno(g->owner, flaw == unreadable ? EIO : 0, line);
    return ERR_CORRUPT;
}

/* ---- sectors ---- */

void segments_window_release(struct segments_window *w)
{
    free(w->data);
    *w = (struct segments_window){0};
}

/* Reads from `position` towards `to`, as far as its file and the window go. */
static int window_move(const struct segments *g, struct segments_window *w, uint64_t position,
                       uint64_t to)
{
    uint64_t file = position / g->file_sectors;
    uint64_t from = block_floor(position);
    bool in_order = position >= w->to && position < w->to + NEAR_SECTORS;
    to = u64_max(block_ceiling(to), in_order ? from + 4 * (w->to - w->from) : 0);
    to = u64_min(block_floor(to), u64_min(from + TRANSFER_SECTORS, (file + 1) * g->file_sectors));
    w->data = w->data == NULL ? segments_transfer_new() : w->data;
    int fd = segment_open(g, file, O_RDONLY);
    ssize_t size = fd < 0 ? -1
                          : direct_io_read(fd, w->data, (to - from) * SECTOR_SIZE,
                                           from % g->file_sectors * SECTOR_SIZE);
    w->unreadable = fd >= 0 && size < 0 && errno == EIO;
    if (w->unreadable) {
        size = BLOCK_SIZE;
        w->last_unreadable = position;
    }
    int rc = size < 0 && errno != ENOENT ? segment_failed(g, "read", file) : OK;
    if (fd >= 0) {
        close(fd);
    }
    w->from = from;
    w->to = from + (size < 0 ? 0 : (uint64_t) size / SECTOR_SIZE);
    return rc;
}

/* `to`: how far the caller means to read. */
static int sector_get(const struct segments *g, struct segments_window *w, uint64_t position,
                      uint64_t to, struct sector *ret_sector)
{
    int rc = position >= w->from && position < w->to ? OK : window_move(g, w, position, to);
    *ret_sector = (struct sector) {.flaw = w->unreadable ? unreadable : missing};
    if (rc != OK || w->unreadable || position >= w->to) {
        return rc;
    }
    const uint8_t *bytes = w->data + (position - w->from) * SECTOR_SIZE;
    uint64_t own = enc_get_u64(bytes + 4);
    uint32_t number = enc_get_u32(bytes + 12);
    *ret_sector = (struct sector){.attempt = enc_get_u32(bytes + 16), .bytes = bytes};
    if (enc_get_u32(bytes) != sector_crc(g, bytes)) {
        ret_sector->flaw = "does not match its checksum";
    } else if (own == position && number < own) {
        ret_sector->record = own - number;
    } else if (own != 0 && (own >= position || (position - own) % g->file_sectors != 0)) {
        ret_sector->flaw = misplaced;
    }
    return OK;
}

/* The same for one that must be sound. */
static int sector_need(const struct segments *g, struct segments_window *w, uint64_t position,
                       uint64_t to, struct sector *ret_sector)
{
    int rc = sector_get(g, w, position, to, ret_sector);
    return rc == OK && ret_sector->flaw != NULL ? damaged(g, position, ret_sector->flaw) : rc;
}

int segments_read(const struct segments *g, struct segments_window *w, struct segments_place place,
                  struct buf *out)
{
    uint64_t to = place.record + record_sectors((uint64_t) place.offset + place.size);
    buf_clear(out);
    int rc = buf_reserve(out, place.size);
    while (rc == OK && out->size < place.size) {
        uint64_t at = RECORD_HEAD_SIZE + (uint64_t) place.offset + out->size;
        uint64_t position = place.record + at / SECTOR_ROOM;
        struct sector sector;
        rc = sector_need(g, w, position, to, &sector);
        if (rc == OK && sector.record != place.record) {
            rc = damaged(g, position, lost);
        }
        if (rc == OK) {
            rc = buf_append(out, sector.bytes + SECTOR_HEAD_SIZE + at % SECTOR_ROOM,
                            u64_min(SECTOR_ROOM - at % SECTOR_ROOM, place.size - out->size));
        }
    }
    return rc;
}

/* ---- scrubbing ---- */

/* The sectors from `from` to `to`, up to the first that is not as it was written. */
static int scrub_sectors(struct segments *view, uint64_t from, uint64_t to)
{
    struct segments_window w = {0};
    int rc = from == view->kept ? segments_read_marker(view) : OK;
    for (uint64_t position = from; rc == OK && position < to; position++) {
        struct sector sector;
        rc = sector_need(view, &w, position, to, &sector);
        if (rc == OK && sector.record == 0 && position < view->end) {
            rc = damaged(view, position, lost);
        }
    }
    rc = rc == ERR_IO ? store_err_of_read(store_last_errno(view->owner)) : rc;
    segments_window_release(&w);
    return rc;
}

/* The next piece. It reads through a copy of `g`, so that what it finds is no error of the store.
 * Unless appends wait meanwhile, they may overwrite what it reads. */
static int scrub_piece(struct segments *g, bool appends_wait, uint64_t *bytes, struct error *error)
{
    struct store notes;
    store_base_init(&notes, NULL);
    pthread_mutex_lock(&g->owner->write_lock);
    struct segments view = *g;
    if (!appends_wait) {
        pthread_mutex_unlock(&g->owner->write_lock);
    }
    view.owner = &notes;
    g->scrub_last = g->scrub_last == 0 ? view.end : g->scrub_last;
    uint64_t from = u64_max(g->scrub_at, view.kept);
    uint64_t to = u64_max(from, u64_min(from + TRANSFER_SECTORS, g->scrub_last + 1));
    int rc = scrub_sectors(&view, from, to);
    if (appends_wait) {
        pthread_mutex_unlock(&g->owner->write_lock);
    }
    *bytes += (to - from) * SECTOR_SIZE;
    if (rc == OK) {
        g->scrub_at = to;
    } else {
        error_add(error, rc, "%s: %s", store_dir_path(g->dir), store_last_error(&notes));
        store_advise(error, store_last_errno(&notes), NULL);
    }
    store_base_release(&notes);
    return rc;
}

int segments_scrub(struct segments *g, uint64_t *bytes, struct error *error)
{
    int rc = scrub_piece(g, false, bytes, NULL);
    rc = rc == OK ? OK : scrub_piece(g, true, bytes, error);
    if (rc == OK && g->scrub_at <= g->scrub_last) {
        return ERR_AGAIN;
    }
    g->scrub_at = 0;
    g->scrub_last = 0;
    return rc == OK || rc == ERR_IO ? rc : ERR_CORRUPT;
}

/* ---- opening ---- */

struct listing {
    uint64_t first;
    uint64_t last;
    uint64_t count;
};

static int visit_segment(int fd, const char *name, void *ctx)
{
    struct listing *l = ctx;
    char own[SEGMENT_NAME_SIZE];
    uint64_t file = strtoull(name, NULL, 10);
    (void) fd;
    segment_name(file, own);
    if (file > 0 && strcmp(name, own) == 0) {
        l->first = u64_min(l->first, file);
        l->last = u64_max(l->last, file);
        l->count++;
    }
    return 0;
}

/* A killed process leaves writes that are not durable yet, and a failed sync leaves pages in the
 * cache that never will be. Nothing may be built on either. */
static int settle_file(const struct segments *g, uint64_t file)
{
    int fd = segment_open(g, file, O_RDWR);
    if (fd < 0) {
        return errno == ENOENT ? OK : segment_failed(g, "open", file); /* the scan judges a gap */
    }
    int rc = fdatasync(fd) == 0 ? OK : segment_failed(g, "sync", file);
    (void) posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED); /* it fails only where there is no cache */
    close(fd);
    return rc;
}

static int find_files(struct segments *g)
{
    struct listing l = {.first = UINT64_MAX};
    errno = store_dir_visit(g->dir, visit_segment, &l);
    if (errno != 0) {
        return segment_failed(g, "list the files beside", 1);
    }
    if (l.count == 0 || l.last >= UINT64_MAX / 2 / g->file_sectors ||
        l.last - l.first >= 2 * l.count) {
        store_base_note(g->owner, "it is damaged: its segments are missing");
        return ERR_CORRUPT;
    }
    g->file_first = l.first;
    g->file_last = l.last;
    int rc = OK;
    for (uint64_t file = l.first; rc == OK && !g->read_only && file <= l.last; file++) {
        rc = settle_file(g, file);
    }
    return rc;
}

/* Reads the record at `end` with its head. ERR_NOT_FOUND: there is none, or it is torn. */
static int scan_record(struct segments *g, struct segments_window *w, struct buf *record)
{
    uint64_t to = g->end + 1;
    uint32_t attempt = 0;
    bool whole = true;
    buf_clear(record);
    for (uint64_t position = g->end; position < to; position++) {
        struct sector sector;
        int rc = sector_need(g, w, position, to, &sector);
        if (rc != OK) {
            return rc;
        }
        if (position == g->end && sector.record == g->end) {
            to = g->end + record_sectors(enc_get_u32(sector.bytes + SECTOR_HEAD_SIZE));
            attempt = sector.attempt;
        }
        whole = whole && sector.record == g->end && sector.attempt == attempt;
        rc = buf_append(record, sector.bytes + SECTOR_HEAD_SIZE, SECTOR_ROOM);
        ASSERT(rc == OK);
    }
    return whole ? OK : ERR_NOT_FOUND;
}

/* Moves `end` on to the next record. Damage on the way is noted, and is harmless if no record
 * before this one is needed. Errors: ERR_CORRUPT (there is none), ERR_IO. */
static int find_record(struct segments *g, struct segments_window *w)
{
    for (; g->end < (g->file_last + 1) * g->file_sectors; g->end++) {
        struct sector sector;
        int rc = sector_get(g, w, g->end, g->end + 1, &sector);
        if (rc != OK || sector.record == g->end) {
            return rc;
        }
        if (sector.record == 0) {
            (void) damaged(g, g->end, sector.flaw != NULL ? sector.flaw : lost);
            g->file_sound = g->end / g->file_sectors + 1;
        }
        if (sector.flaw == missing) { /* the file ends here */
            g->end += g->file_sectors - 1 - g->end % g->file_sectors;
        }
    }
    return damaged(g, g->file_first * g->file_sectors, "is not followed by a record");
}

/* Replays from `end` on, as far as the records are whole. */
static int scan_records(struct segments *g, struct segments_window *w,
                        const struct segments_options *options)
{
    struct buf record;
    uint64_t begin = g->end;
    int rc = OK;
    g->kept = 0;
    buf_init(&record, SIZE_MAX / 2);
    while (rc == OK && (rc = scan_record(g, w, &record)) == OK) {
        struct bytes bytes = bytes_of(record.data + RECORD_HEAD_SIZE, enc_get_u32(record.data));
        g->kept = enc_get_u64(record.data + 4);
        if (g->kept > g->end || !options->replay(g->owner, g->end, bytes)) {
            rc = damaged(g, g->end, "begins a record that is invalid");
        }
        if (rc == OK && g->kept >= begin) {
            store_base_forget(g->owner); /* all damage so far was harmless */
        }
        g->end += record_sectors(bytes.size);
    }
    buf_release(&record);
    return rc == ERR_NOT_FOUND ? OK : rc;
}

/* A record is written only when the one before is durable. So if a later one has left any trace,
 * the record at `end` is not torn but damaged. */
static int scan_rest(struct segments *g, struct segments_window *w)
{
    uint64_t to = (g->file_last + 1) * g->file_sectors;
    g->prepared = to;
    for (uint64_t position = block_floor(g->end); position < to; position++) {
        struct sector sector;
        int rc = sector_get(g, w, position, to, &sector);
        if (rc != OK) {
            return rc;
        }
        if (sector.flaw == misplaced || (sector.flaw != NULL && position < g->end)) {
            return damaged(g, position, sector.flaw);
        }
        if (sector.record > g->end) {
            return damaged(g, g->end, "begins a record that has lost sectors");
        }
        if (position < g->end) {
            memcpy(g->tail + position % BLOCK_SECTORS * SECTOR_SIZE, sector.bytes, SECTOR_SIZE);
        } else if (sector.flaw != NULL) {
            g->prepared = u64_min(g->prepared, block_floor(position));
        } else if (sector.record == g->end) {
            g->attempt = (uint32_t) u64_max(g->attempt, sector.attempt + 1);
        }
        if (sector.flaw == missing) { /* the file ends here */
            position += g->file_sectors - 1 - position % g->file_sectors;
        }
    }
    g->prepared = u64_max(g->prepared, block_ceiling(g->end + 1));
    return OK;
}

/* A direct read into a huge page is faster than one into scattered pages. For a log that is long
 * enough to repay clearing that page, this puts the window there. Returns the mapping, or
 * MAP_FAILED. */
static uint8_t *window_map_huge(const struct segments *g, struct segments_window *w)
{
    if ((g->file_last - g->file_first) * g->file_sectors < TRANSFER_SECTORS) {
        return MAP_FAILED;
    }
    uint8_t *area =
        mmap(NULL, HUGE_AREA, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (area != MAP_FAILED) {
        w->data = area + (-(uintptr_t) area % HUGE_PAGE);
        ERR_IGNORE(madvise(w->data, HUGE_PAGE, MADV_HUGEPAGE)); /* This is only advice. */
    }
    return area;
}

/* After damage the replay begins anew with the next record: the damaged one may have deleted rows
 * of those before. It counts if it begins no later than the oldest record to keep. */
int segments_scan(struct segments *g, const struct segments_options *options)
{
    struct segments_window w = {0};
    uint64_t begin = 0;
    int rc = find_files(g);
    uint8_t *area = window_map_huge(g, &w);
    g->end = g->file_first * g->file_sectors;
    while (rc == OK && (rc = find_record(g, &w)) == OK) {
        begin = g->end;
        rc = scan_records(g, &w, options);
        rc = rc == OK && !options->unlocked ? scan_rest(g, &w) : rc;
        if (rc != ERR_CORRUPT) {
            break;
        }
        options->forget(g->owner);
        g->file_sound = g->end / g->file_sectors + 1;
        g->end++;
        rc = OK;
    }
    const uint64_t last_unreadable = w.last_unreadable;
    if (area != MAP_FAILED) {
        munmap(area, HUGE_AREA);
    } else {
        segments_window_release(&w);
    }
    if (rc == OK && g->kept < begin) {
        rc = damaged(g, g->kept > 0 ? g->kept : begin, "is missing");
    }
    if (rc == ERR_CORRUPT && last_unreadable != 0) {
        return damaged(g, last_unreadable, unreadable); /* All other flaws may stem from this. */
    }
    return rc;
}

int segments_salvage(struct segments *g, const struct segments_options *options)
{
    struct segments_window w = {0};
    struct error error = {0};
    int rc = OK;
    options->forget(g->owner);
    for (g->end = g->file_first * g->file_sectors; (rc = find_record(g, &w)) == OK; g->end++) {
        store_base_forget(g->owner);
        rc = scan_records(g, &w, options);
        rc = rc == OK ? scan_rest(g, &w) : rc;
        error_add(&error, rc, "cannot open %s: %s", store_dir_path(g->dir),
                  store_last_error(g->owner));
        if (!store_salvaged(&options->salvage, rc, &error)) {
            break;
        }
    }
    segments_window_release(&w);
    return rc == ERR_CORRUPT ? OK : rc;
}
