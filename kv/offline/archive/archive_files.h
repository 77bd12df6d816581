/*
 * archive_files.h - the names of the files in an archive (docs/internals/archive-format.md).
 *
 * Blocking. Thread: the caller's.
 */
#ifndef SYNOD_KV_OFFLINE_ARCHIVE_ARCHIVE_FILES_H
#define SYNOD_KV_OFFLINE_ARCHIVE_ARCHIVE_FILES_H

#include "kv/offline/archive/segment.h"
#include "kv/offline/snapshot_file.h"

/* The archiver's files that are not complete yet begin with this. */
#define ARCHIVE_TEMPORARY "tmp."

/* A base is a snapshot file. */
struct base_name {
    uint64_t index;   /* of the last entry that it reflects */
    uint64_t time_us; /* when the archiver had all of it */
};

struct archive_files {
    struct base_name *bases; /* by index */
    uint32_t bases_count;
    uint32_t bases_capacity;
    uint64_t *segments; /* the first index of each, ascending */
    uint32_t segments_count;
    uint32_t segments_capacity;
};

/* Ignores all other names, such as those of a copy that is in progress. Errors: ERR_IO. */
MUST_USE int archive_files_list(const char *dir, struct archive_files *ret_files,
                                struct error *error);
void archive_files_release(struct archive_files *files);

struct node_path base_path(const char *dir, struct base_name base);

/* Opens a snapshot file and reads its head; with `verify`, it checks all of it. The file borrows
 * the path, and base_close ends it. Errors: those of snapshot_file_check. */
MUST_USE int base_open(const char *path, bool verify, struct snapshot_file *ret_file,
                       struct error *error);
void base_close(struct snapshot_file *file);

/* "2026-01-02T03:04:05.123456Z" */
struct archive_time {
    char text[48];
};
struct archive_time archive_time(uint64_t time_us);

#endif
