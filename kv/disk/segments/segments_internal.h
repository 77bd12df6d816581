/*
 * segments_internal.h - the segments from the inside: segments.c writes, segments_read.c reads.
 *
 *     sector:  crc u32 | its position u64 | sectors since the record began u32 | attempt u32 | room
 *     record:  size u32 | oldest record to keep u64 | bytes; in the room of its sectors
 *
 * A blank sector has position 0.
 */
#ifndef SYNOD_KV_DISK_SEGMENTS_SEGMENTS_INTERNAL_H
#define SYNOD_KV_DISK_SEGMENTS_SEGMENTS_INTERNAL_H

#include "base/hash/crc32c.h"
#include "kv/disk/segments/segments.h"

enum {
    BLOCK_SECTORS = 8, /* direct I/O moves whole blocks */
    BLOCK_SIZE = BLOCK_SECTORS * SECTOR_SIZE,
    TRANSFER_SECTORS = 2048, /* in one system call */
    FILE_SECTORS_MIN = 2 * BLOCK_SECTORS,
    RECORD_HEAD_SIZE = 4 + 8,
    SEGMENT_NAME_SIZE = 32,
};

struct segments {
    struct store *owner;
    struct store_dir *dir;
    uint32_t id;           /* random; it begins every checksum, so files of another log fail */
    uint32_t file_sectors; /* file n has the positions from n times this on */
    bool read_only;
    uint64_t scrub_at;   /* the scrubber's pass goes on from here */
    uint64_t scrub_last; /* to `end`, as that was when it began; 0: there is none */

    /* Of the appender. */
    _Atomic uint64_t file_first; /* all files from this to file_last are there */
    uint64_t file_last;
    uint64_t file_sound; /* those below have damage that did no harm, and are not used again */
    _Atomic uint64_t kept; /* the oldest record to keep, as the last record says */
    _Atomic uint64_t end;  /* of the last record */
    uint64_t prepared;   /* above `end`: up to this block all sectors are durable and sound */
    uint32_t attempt;    /* above that of every sector which a torn record has left at `end` */
    int fd;              /* of file fd_file, or -1 */
    uint64_t fd_file;
    uint8_t *transfer;        /* TRANSFER_SECTORS */
    uint8_t tail[BLOCK_SIZE]; /* the sectors before `end` in its block */
};

static inline uint64_t block_floor(uint64_t position)
{
    return position - position % BLOCK_SECTORS;
}

static inline uint64_t block_ceiling(uint64_t position)
{
    return block_floor(position + BLOCK_SECTORS - 1);
}

static inline uint64_t record_sectors(uint64_t size)
{
    return (RECORD_HEAD_SIZE + size + SECTOR_ROOM - 1) / SECTOR_ROOM;
}

static inline uint32_t sector_crc(const struct segments *g, const uint8_t *sector)
{
    return crc32c(g->id, sector + 4, SECTOR_SIZE - 4);
}

/* Memory for TRANSFER_SECTORS, as direct I/O wants it; for free(). */
uint8_t *segments_transfer_new(void);

void segment_name(uint64_t file, char ret_name[SEGMENT_NAME_SIZE]);

/* As openat. */
int segment_open(const struct segments *g, uint64_t file, int flags);

/* Notes that a call has failed with errno. Returns ERR_NO_SPACE or ERR_IO. */
MUST_USE int segment_failed(const struct segments *g, const char *doing, uint64_t file);

/* Works like segment_failed, for any name in the directory. */
MUST_USE int segments_name_failed(const struct segments *g, const char *doing, const char *name);

/* Writes all of `data`, or returns false and sets errno. */
MUST_USE bool segments_write_all(int fd, struct bytes data, uint64_t offset);

/* Creates the marker, without a sync. Errors: ERR_NO_SPACE, ERR_IO. */
MUST_USE int segments_write_marker(const struct segments *g);

/* Sets id and file_sectors. Errors: ERR_CORRUPT, ERR_VERSION, ERR_IO. */
MUST_USE int segments_read_marker(struct segments *g);

/* Finds the files, replays them, and sets what belongs to the appender. */
MUST_USE int segments_scan(struct segments *g, const struct segments_options *options);

/* After that has found damage: replays every record that is whole. Errors: ERR_IO. */
MUST_USE int segments_salvage(struct segments *g, const struct segments_options *options);

#endif
