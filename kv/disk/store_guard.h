/*
 * store_guard.h - notices files that were deleted or emptied under an open store, and saves the
 * rows that are still in its write buffer (docs/internals/disk-trouble.md).
 *
 * A store writes for this only while its writers wait, no write has failed (D6), the disk has room,
 * and its path still leads to its open files. No row changes. Any one thread may call these.
 */
#ifndef SYNOD_KV_DISK_STORE_GUARD_H
#define SYNOD_KV_DISK_STORE_GUARD_H

#include "kv/disk/store.h"

struct store_dir;

/* Looks for lost files. On a sound store, it reads no rows, and seldom waits for a writer.
 * Errors: ERR_CORRUPT (`error` names a lost file that it could not replace), ERR_AGAIN (it has
 * replaced a file, or a compaction is doing so). */
MUST_USE int store_check_files(struct store *s, struct error *error);

/* Moves the write buffer into a table if that is safe, so that no row needs a write-ahead file. */
void store_flush(struct store *s);

/* A scrub that returns ERR_CORRUPT for a write-ahead file has this code in its struct error. The
 * store may be busy moving that file's rows into a table, and store_check_files sees only the file
 * that follows it. */
#define STORE_WRITE_AHEAD_DAMAGED ERR_BUSY

/* ---- For store implementations ---- */

/* Calls store_ops.guard with the lock that `level` needs. A store uses it for those inside it. */
MUST_USE int store_guard(struct store *s, enum store_guard_level level, struct error *error);

/* Whether a file that had content is gone, or was emptied. No file is lost while the whole
 * directory is out of reach, because that may come back. */
bool store_file_lost(const struct store_dir *dir, const char *name);

/* Whether the file exists, and is empty or begins with zeros. The newline that `echo > FILE`
 * leaves does not count as content. */
bool store_file_blank(const struct store_dir *dir, const char *name);

/* Names the file in `error`, and returns ERR_CORRUPT. */
MUST_USE int store_fail_lost(const struct store_dir *dir, const char *name, struct error *error);

#endif
