/*
 * archive_files.h - the names of the files in an archive (docs/internals/archive-format.md).
 *
 * Blocking. Thread: the caller's.
 */
#ifndef SYNOD_TOOLS_OFFLINE_ARCHIVE_ARCHIVE_FILES_H
#define SYNOD_TOOLS_OFFLINE_ARCHIVE_ARCHIVE_FILES_H

#include "tools/offline/archive/segment.h"
#include "tools/offline/snapshot_file.h"

/* The archiver's files that are not complete yet begin with this. */
#define ARCHIVE_TEMPORARY "tmp.synod-"

/* A base is a snapshot file. */
struct base_name {
    uint64_t index;   /* of the last entry that it reflects */
    uint64_t time_us; /* when the archiver had all of it */
};

struct archive_entry {
    uint64_t id;
    struct base_name base; /* its last one; without any, time_us is when the archive began */
};

struct archive_files {
    struct base_name *bases; /* by index */
    uint32_t bases_count;
    uint32_t bases_capacity;
    uint64_t *segments; /* the first index of each, ascending */
    uint32_t segments_count;
    uint32_t segments_capacity;
    struct archive_entry *archives; /* all in the directory, the one with the newest base first */
    uint32_t archives_count;
    uint32_t archives_capacity;
};

/* Ignores all other names, such as those of a copy that is in progress. Errors: ERR_IO. */
MUST_USE int archive_files_list(struct archive archive, struct archive_files *ret_files,
                                struct error *error);
void archive_files_release(struct archive_files *files);

/* Sets archive->id to that of the directory's newest archive, if it has any. Errors: ERR_IO. */
MUST_USE int archive_find_newest(struct archive *archive, struct error *error);

/* Returns the size of a file, or 0 if it cannot be found. */
uint64_t archive_file_size(struct node_path path);

/* Describes the failure that errno names, and returns ERR_NO_SPACE or ERR_IO. */
int archive_failed(const char *doing, const char *path, struct error *error);

struct node_path base_path(struct archive archive, struct base_name base);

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
