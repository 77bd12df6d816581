/*
 * retention.h - decides which files of an archive have expired, and deletes them. It reads no
 * clock.
 *
 * The wall clock may be wrong, so it can delay the expiry of a base but cannot cause it. The newest
 * base ages by the monotonic clock, and each earlier one counts as at most every_ms older than the
 * next. That limit is lifted once the wall clock has not jumped for a whole keep_ms: by then,
 * whatever has a time from before the jump has expired anyway.
 *
 * Blocking. Thread: the caller's. The errors are those of archive_writer.h.
 */
#ifndef SYNOD_TOOLS_OFFLINE_ARCHIVE_RETENTION_H
#define SYNOD_TOOLS_OFFLINE_ARCHIVE_RETENTION_H

#include "tools/offline/archive/archive_writer.h"

struct archive_clocks {
    uint64_t wall_us;
    uint64_t monotonic_ms;
};

struct retention {
    uint64_t every_ms; /* the time between two bases */
    uint64_t keep_ms;  /* 0 means that nothing expires */

    struct archive_clocks now;
    uint64_t base_age_ms; /* The caller sets this to 0 when it adds a base. */
    uint64_t steady_ms;   /* how long the wall clock has not jumped */
};

/* Call this once, with the first two fields set and a writer that has tried to resume. */
void retention_start(struct retention *r, const struct archive_writer *w,
                     struct archive_clocks now);
void retention_tick(struct retention *r, struct archive_clocks now);

/* Finds the base from which the last keep_ms can be restored, if it makes older files unnecessary.
 * More errors: ERR_NOT_FOUND (without a line: there is nothing to prune). */
MUST_USE int retention_plan(const struct retention *r, struct archive archive,
                            struct base_name *ret_base, struct error *error);

/* Deletes all that only moments before this base need. It reads only the base's head, so verify the
 * rest first. More errors: those of base_open. */
MUST_USE int archive_prune(struct archive archive, struct base_name base, struct error *error);

/* A verified snapshot outside the archive's disk. */
struct staged_base {
    const char *path;
    struct archive_history history; /* as the cluster has reported it after the download */
    bool needed; /* Files were deleted for it, so it must stay until its copy has been verified. */
};

/* Frees a full disk whose moments have all expired, and adds a copy of the staged base. It deletes
 * the log first, and old bases only as far as it must. If the copy would still not fit, or does not
 * belong here, it deletes nothing. More errors: those of archive_writer_add_base. */
MUST_USE int archive_start_over(struct archive_writer *w, struct staged_base *staged,
                                uint64_t now_us, struct error *error);

#endif
