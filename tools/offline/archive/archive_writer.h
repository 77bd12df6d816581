/*
 * archive_writer.h - adds entries and bases to an archive. It reads no clock.
 *
 * Entries go into the one unfinished segment. After a failure of the disk, the writer forgets its
 * place. archive_writer_resume then finds it again from the files, as it does after a crash.
 *
 * Blocking. Thread: the caller's. Each function may fail with ERR_NO_SPACE or ERR_IO, and puts one
 * line into `error`.
 */
#ifndef SYNOD_TOOLS_OFFLINE_ARCHIVE_ARCHIVE_WRITER_H
#define SYNOD_TOOLS_OFFLINE_ARCHIVE_ARCHIVE_WRITER_H

#include "tools/offline/archive/archive_files.h"

struct archive_writer {
    struct archive archive;
    int lock;
    bool resumed; /* otherwise only archive_writer_resume and _close may be called */

    struct archive_history history;
    bool history_whole; /* otherwise only a base has told of it, so only the cluster is known */
    bool placed;        /* otherwise archive_writer_begin must say where the entries go on */
    struct archive_block tail; /* the last block, which says how far the archive reaches */
    uint64_t synced_last;      /* no failure of the disk takes back the entries up to this one */

    /* The unfinished segment. */
    int fd; /* -1: there is none yet */
    uint64_t first;
    uint32_t seed;
    uint64_t size;
    uint64_t synced_size;

    /* The newest base. */
    struct base_name base; /* time_us 0: there is none */
    bool base_follows;     /* no gap lies between it and the tail, as far as the heads tell */
    uint64_t base_size;
    uint64_t size_since_base; /* of the segments that follow it */
};

/* Makes the directory if it is missing, and locks it. The writer continues the newest archive
 * there, so archive.id counts only if there is none. More errors: ERR_LOCKED. */
MUST_USE int archive_writer_open(struct archive_writer *w, struct archive archive,
                                 struct error *error);
/* Neither syncs nor finishes the segment. */
void archive_writer_close(struct archive_writer *w);

/* Finds where the archive ends, and cuts off what a crash has left half written. If the newest
 * finished segment is damaged, the writer is not `placed`. More errors: ERR_VERSION. */
MUST_USE int archive_writer_resume(struct archive_writer *w, struct error *error);

/* Whether entries of this history belong here. Errors: ERR_MISMATCH. */
MUST_USE int archive_writer_accepts(const struct archive_writer *w,
                                    const struct archive_history *history, struct error *error);

/* The next entry will be the one after `last`. In an archive that has files, it records a gap. */
MUST_USE int archive_writer_begin(struct archive_writer *w, const struct archive_history *history,
                                  uint64_t last, struct error *error);

/* Appends a block of `count` entries, which may be none. Of `block` it takes count, last_crc,
 * time_us, revision and state_hash. The block is durable after archive_writer_sync. */
MUST_USE int archive_writer_append(struct archive_writer *w, struct archive_block block,
                                   struct bytes run, struct error *error);
MUST_USE int archive_writer_sync(struct archive_writer *w, struct error *error);

/* Finishes the segment, if it has entries. */
MUST_USE int archive_writer_finish(struct archive_writer *w, struct error *error);

static inline bool archive_writer_has_entries(const struct archive_writer *w)
{
    return w->fd >= 0 && w->tail.last >= w->first;
}

/* Renames a checked and synced snapshot file in the directory to a base. More errors: ERR_AGAIN
 * (without a line: the segments have not reached it yet), ERR_MISMATCH, those of base_open. */
MUST_USE int archive_writer_add_base(struct archive_writer *w, const char *path, uint64_t now_us,
                                     struct error *error);

/* Deletes the files whose names begin with ARCHIVE_TEMPORARY. */
void archive_writer_sweep(const struct archive_writer *w);

#endif
