/*
 * past.h - the state of a cluster at one moment, from an archive or from a backup.
 *
 * It needs the memory of a node's index of keys, and a temporary file for the values. Blocking.
 * Thread: the caller's.
 */
#ifndef SYNOD_TOOLS_OFFLINE_ARCHIVE_PAST_H
#define SYNOD_TOOLS_OFFLINE_ARCHIVE_PAST_H

#include "tools/offline/archive/survey.h"
#include "kv/state/rows.h"

struct past;

struct past_options {
    const char *path; /* the directory of an archive, or a snapshot file; borrowed, like the next */
    const char *temporary_dir;
    struct archive_target target; /* a file has no times, and only the revisions of its history */
    struct progress_sink progress;
};

struct past_moment {
    uint64_t cluster;
    int64_t revision;
    int64_t newest;   /* the highest revision that the archive or the backup knows of */
    uint64_t time_us; /* when the archiver last knew that it was current; 0 for a file */
    bool corrupt;     /* the file is etcd's, and has its CORRUPT alarm */
    bool may_lag;     /* the file is the database of one of several etcd members */
    bool ambiguous;   /* the archiver's clock has passed the target's time more than once */
    struct archive_period bounds; /* what time_map_resolve says of the target's time */
    uint64_t archive_id;
    uint32_t archives_count; /* how many archives the directory holds */
};

/* Unless the target has an id, it reads the newest archive that begins early enough.
 * `error` gets one line, which names the nearest moment that can be had if there is one.
 * Errors: ERR_NOT_FOUND (the target), ERR_MISMATCH, ERR_MALFORMED, ERR_CORRUPT, ERR_VERSION,
 * ERR_NO_SPACE, ERR_IO. */
MUST_USE int past_open(const struct past_options *options, struct past **ret_past,
                       struct error *error);
void past_free(struct past *p); /* p may be NULL */

struct past_moment past_moment(const struct past *p);

/* Replays the plan as a restore would, and discards the state. ret_matched gets the last block
 * whose state hash the replay has matched, if there was one. Without options->temporary_dir, it
 * only verifies the checksums of what a replay would read. Errors: those of past_open. */
MUST_USE int past_rehearse(const struct past_options *options, const struct survey *s,
                           struct archive_plan plan, struct archive_block *ret_matched,
                           struct error *error);

/* The record is borrowed for the call. */
typedef int past_key_fn(void *ctx, const struct row_record *record, int64_t mod_revision);

/* Calls fn for each key in the range that existed at that moment, in key order. `end` follows
 * etcd's rules for range_end. It holds one value at a time. fn may call past_keys again, and
 * can end the walk by an error. Errors: those of fn; and ERR_IO, with one line in `error`. */
MUST_USE int past_keys(struct past *p, struct bytes key, struct bytes end, past_key_fn *fn,
                       void *ctx, struct error *error);

/* Makes a moment of an archive look like a checked snapshot file without a stream, which takes the
 * past over. Two moments have the same sum if their states are equal. */
struct snapshot_file past_as_snapshot_take(struct past *p);

#endif
