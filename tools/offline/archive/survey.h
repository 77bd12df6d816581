/*
 * survey.h - finds out which moments of an archive can be restored, and from which files.
 *
 * A range begins at a base, and reaches as far as sound segments follow without a gap. Later bases
 * within it only shorten the replay.
 *
 * Blocking. Thread: the caller's.
 */
#ifndef SYNOD_TOOLS_OFFLINE_ARCHIVE_SURVEY_H
#define SYNOD_TOOLS_OFFLINE_ARCHIVE_SURVEY_H

#include "tools/offline/archive/archive_files.h"
#include "tools/offline/archive/time_map.h"

enum { SURVEY_PROBLEMS_MAX = 100 };

/* Which moment is wanted. Without a revision or a time, it is the newest. */
struct archive_target {
    int64_t revision; /* the last moment at which the store had this revision */
    uint64_t time_us; /* all that the archiver had received by then */
    bool has_id;      /* otherwise a survey reads the newest archive in the directory */
    uint64_t id;
    bool skips_older; /* A survey may leave out what precedes the base that this moment needs. */
};

enum range_end {
    RANGE_END_NEWEST,  /* the archive has nothing later */
    RANGE_END_GAP,     /* the archiver has recorded a gap */
    RANGE_END_MISSING, /* files are missing */
    RANGE_END_DAMAGE,
};

struct archive_range {
    struct archive_point from;
    struct archive_point to;
    bool open_ended; /* to.revision is that of an earlier entry, so the true one may be higher */
    enum range_end end;
};

/* A base as the survey has found it. */
struct survey_base {
    struct base_name name;
    int64_t revision; /* 0: it is damaged, or left out */
    uint32_t range;
};

struct survey {
    struct archive archive;
    struct archive_files files;
    struct archive_history history;
    struct survey_base *bases; /* one for each of files.bases */
    struct archive_range *ranges;
    uint32_t ranges_count;
    uint32_t ranges_capacity;
    char *problems[SURVEY_PROBLEMS_MAX]; /* the first ones: files that are damaged or missing */
    uint32_t problems_count;             /* of all */
    int64_t newest;                      /* the highest revision that any block or base names */
    uint64_t size;                       /* of the files that could be opened */

    /* The block whose time is the latest up to target.time_us. */
    struct archive_target target;
    struct archive_point timed; /* time_us 0: there is none */
    int64_t timed_base;         /* the base from which it can be restored, or -1 */
    uint32_t crossings;         /* how often the archiver's clock has passed that time */
    struct time_map times;
};

/* Reads the heads of all files and blocks that the target does not skip; with `verify`, every byte.
 * Damage is a problem, not an error, and an archiver may prune meanwhile. Errors: ERR_NOT_FOUND (it
 * is no archive), ERR_MISMATCH (it has two histories), ERR_VERSION, ERR_IO. Release the survey
 * after an error, too. */
MUST_USE int survey_run(struct survey *s, const char *dir, struct archive_target target,
                        bool verify, struct error *error);
void survey_release(struct survey *s);

/* How to reach the target. */
struct archive_plan {
    struct base_name base;
    uint64_t last; /* the replay goes no further than this entry */
};

/* Errors: ERR_NOT_FOUND, with a line that says why and names the nearest points. */
MUST_USE int survey_plan(const struct survey *s, struct archive_plan *ret_plan,
                         struct error *error);

/* Returns whether the target is earlier than all that the archive can restore. */
bool survey_starts_later(const struct survey *s);

/* "the archiver fell behind ...", or NULL for RANGE_END_NEWEST. */
const char *range_end_text(enum range_end end);

#endif
