/*
 * segments.h - a sequence of records in files of one size, which are used again and again.
 *
 * A sync of a growing file commits the file system's journal, too. So a record overwrites sectors
 * that are on the disk already, and bypasses the page cache where the file system allows that.
 *
 * A position counts sectors of 512 bytes over all files that there ever were. Every sector has a
 * checksum and names its position. A crash leaves a sector as it was or as it was to be, so it
 * leaves no wrong checksum: that tells a torn record from a damaged one (D8). The sector behind the
 * last record is always there and sound: that tells the end from a lost or cut file.
 * docs/internals/storage-format.md shows every byte.
 *
 * Threads: one appends; any may read at the same time, each with a window of its own. Every error
 * is fatal, and its words go to store_last_error of the owner.
 */
#ifndef SYNOD_KV_DISK_SEGMENTS_SEGMENTS_H
#define SYNOD_KV_DISK_SEGMENTS_SEGMENTS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/error.h"
#include "kv/disk/store.h"

#define SEGMENTS_MARKER "SEGMENTS"

enum {
    SECTOR_SIZE = 512,
    SECTOR_HEAD_SIZE = 4 + 8 + 4 + 4,
    SECTOR_ROOM = SECTOR_SIZE - SECTOR_HEAD_SIZE,
};

struct segments;

/* Some bytes of the record that begins at a position. */
struct segments_place {
    uint64_t record;
    uint32_t offset;
    uint32_t size;
};

/* What a reader has read last, and ahead. All zero is an empty one. It must not be used for a
 * record that was appended after its first use. */
struct segments_window {
    uint8_t *data;
    uint64_t from;
    uint64_t to;
    bool unreadable; /* The window is one block that the disk cannot read, and has no data. */
    uint64_t last_unreadable; /* The position of the last sector that could not be read, or 0. */
};

struct segments_options {
    struct store *owner;
    const struct bytes *create; /* not NULL: make the directory, with this first record */
    uint64_t file_size;         /* with create; it is rounded to whole blocks */
    bool read_only;             /* this and the next two: as in store_options */
    bool unlocked;
    struct store_salvage salvage;

    /* Gets each record, oldest first, and returns whether it makes sense. */
    bool (*replay)(struct store *owner, uint64_t position, struct bytes record);
    /* The records so far do not count: damage follows them, and the replay begins anew. */
    void (*forget)(struct store *owner);
};

/* Opens, checks every sector, and replays at least the records that the last append wanted kept.
 * Damage before those is no error.
 * Errors: those of store_open. */
MUST_USE int segments_open(const char *path, const struct segments_options *options,
                           struct segments **ret_segments, struct error *error);
void segments_close(struct segments *g); /* NULL is legal */

/* The position of the next record. Appender's thread. */
uint64_t segments_end(const struct segments *g);

/* The sectors of one file, and the bytes of all files. Any thread. */
uint64_t segments_file_sectors(const struct segments *g);
uint64_t segments_disk_size(const struct segments *g);

/* What must stay; older records may be overwritten or deleted. */
struct segments_keep {
    uint64_t for_replay;  /* once this append is durable; at most segments_end */
    uint64_t for_readers; /* now */
};

/* Whether appends would delete a file if no record before `position` had to stay. Any thread may
 * call this. */
bool segments_have_surplus(const struct segments *g, uint64_t position);

/* Appends the concatenation of `count` parts as one record of less than 4 GiB, atomically and
 * durably. Errors: ERR_NO_SPACE, ERR_IO. */
MUST_USE int segments_append(struct segments *g, const struct bytes *parts, uint32_t count,
                             struct segments_keep keep);

/* Replaces what `out` holds by the bytes at a place. Errors: ERR_CORRUPT, ERR_IO. */
MUST_USE int segments_read(const struct segments *g, struct segments_window *w,
                           struct segments_place place, struct buf *out);

/* As store_scrub, for the records to keep. Appends must hold the write_lock of the owner. */
MUST_USE int segments_scrub(struct segments *g, uint64_t *bytes, struct error *error);

/* Checks that the files of the records to keep are there. Unless appends wait, it may miss one that
 * they have just reused. Errors: ERR_CORRUPT. */
MUST_USE int segments_check_present(const struct segments *g, struct error *error);

/* Leaves an empty one. */
void segments_window_release(struct segments_window *w);

#endif
