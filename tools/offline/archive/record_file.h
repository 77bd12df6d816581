/*
 * record_file.h - the records of a replayed state (kv/state/rows.h), in a temporary file that has
 * no name. So not even a kill leaves values behind.
 *
 * Records come in the order of their revisions. Memory holds one place for every 16 KiB of them,
 * and the revisions of those that were deleted.
 *
 * Blocking. Thread: the caller's. Errors: ERR_NO_SPACE, ERR_IO, with one line in `error`.
 */
#ifndef SYNOD_TOOLS_OFFLINE_ARCHIVE_RECORD_FILE_H
#define SYNOD_TOOLS_OFFLINE_ARCHIVE_RECORD_FILE_H

#include "base/blob.h"
#include "kv/index/revision.h"
#include "tools/offline/snapshot_file.h"

struct record_file;

/* Opens an empty file without a name for reading and writing. The caller closes it. */
MUST_USE int temporary_file_new(const char *dir, FILE **ret_stream, struct error *error);

/* `dir` is borrowed for the file's life. */
MUST_USE int record_file_new(const char *dir, struct record_file **ret_file, struct error *error);
void record_file_free(struct record_file *f); /* f may be NULL */

MUST_USE int record_file_add(struct record_file *f, struct revision revision, struct bytes row,
                             struct error *error);
void record_file_delete(struct record_file *f, struct revision revision);

/* The caller gets a reference, or NULL if there never was such a record. */
MUST_USE int record_file_get(struct record_file *f, struct revision revision, struct blob **ret_row,
                             struct error *error);

/* Calls fn for each record that was not deleted, in order. More errors: those of fn. */
MUST_USE int record_file_rows(struct record_file *f, snapshot_row_fn *fn, void *ctx,
                              struct error *error);

#endif
