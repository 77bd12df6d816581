/*
 * leveldb_check.h - what LevelDB's own recovery lets pass, looked at before it runs.
 *
 * Even with paranoid_checks, LevelDB 1.23 drops acknowledged records of its write-ahead file or its
 * MANIFEST without a word when
 *
 *  - a damaged length points beyond the end of the file: everything from that record on is taken
 *    for the torn end of a crash,
 *  - a record header was zeroed: the rest of its 32 KiB block is skipped as preallocated space,
 *  - the whole write-ahead file is missing.
 *
 * It also takes a write-ahead file or a table of another database for its own. So each database
 * begins at a random sequence number, and those in a file show where it belongs.
 *
 * Each of these shortens a log whose entries were promised to others (D5, D8). A torn end is legal
 * in one place only: at the end of the newest write-ahead file and of the MANIFEST, as an
 * incomplete record or as zeros up to the end of the file.
 *
 * What no look at the files can show: a file cut exactly as a crash would have cut it.
 */
#ifndef SYNOD_KV_DISK_LEVELDB_CHECK_H
#define SYNOD_KV_DISK_LEVELDB_CHECK_H

#include "base/buf.h"
#include "base/err.h"

struct store;
struct store_dir;

/*
 * Reads the CURRENT, MANIFEST and live write-ahead files in the directory `path`, which nobody has
 * open, and the first key of each table. Assumes that all writes of the database were synced.
 *
 * After a failed write to its MANIFEST, LevelDB may write on behind the torn record, but it deletes
 * no more files. So this cuts a MANIFEST at its first damage if the edits before it lose no row.
 * Errors: ERR_CORRUPT, ERR_IO; `error` receives a line with file and offset.
 */
MUST_USE int leveldb_check(const char *path, struct buf *error);

/* LevelDB does not say in which table a checksum differs. This reads the tables at `path`, also of
 * an open database. If one is damaged, store_last_error of the owner gets file, offset and `text`.
 */
void leveldb_note_damage(const char *path, struct store *owner, const char *text);

/* A pass of store_scrub. All zero: at its beginning. */
struct leveldb_scrub {
    uint64_t *tables; /* numbers of those that are left; for free() */
    size_t count;
};

/* store_scrub for the open database in `dir`: first all files but the tables, then one table each
 * time. It changes no file. */
MUST_USE int leveldb_scrub(const struct store_dir *dir, struct leveldb_scrub *pass, uint64_t *bytes,
                           struct buf *error);

/* Writes an empty database into the empty directory `dir`, without a sync. False: see errno. */
MUST_USE bool leveldb_found(int dir);

#endif
