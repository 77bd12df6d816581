/*
 * leveldb_guard.h - looks at the files of an open database for store_guard.h. It only reads.
 */
#ifndef SYNOD_KV_DISK_LEVELDB_LEVELDB_GUARD_H
#define SYNOD_KV_DISK_LEVELDB_LEVELDB_GUARD_H

#include <sys/stat.h>

#include "kv/disk/leveldb/leveldb_check.h"
#include "kv/disk/store_dir.h"

struct leveldb_guard {
    const struct store_dir *dir; /* This is NULL until leveldb_guard_init succeeds. */
    /* LevelDB writes to one MANIFEST until it closes, so that file identifies the database. */
    char manifest_path[LEVELDB_PATH_SIZE];
    int manifest_fd; /* The file stays open, so that no copy gets its inode number. */
    struct stat manifest;
};

/* What the newest write-ahead file looks like. */
enum leveldb_wal { LEVELDB_WAL_HAS_ROWS, LEVELDB_WAL_BLANK, LEVELDB_WAL_GONE };

/* Call it after the database is open. The directory is borrowed. Errors: ERR_IO. */
MUST_USE int leveldb_guard_init(struct leveldb_guard *g, const struct store_dir *dir,
                                struct error *error);
void leveldb_guard_release(struct leveldb_guard *g);

/* Returns whether the directory's path still leads to this database. Any thread may call it. */
bool leveldb_guard_is_in_place(const struct leveldb_guard *g);

/* Checks that the database has all its files, and `tables` tables. LevelDB may compact meanwhile.
 * Errors: ERR_CORRUPT (a file other than the write-ahead file is lost), ERR_NOT_FOUND (the files
 * cannot be listed, or their path leads elsewhere). */
MUST_USE int leveldb_guard_look(const struct leveldb_guard *g, uint64_t tables,
                                enum leveldb_wal *ret_wal, struct error *error);

/* Returns the oldest write-ahead file that a start would need, or 0 without a sound MANIFEST. */
uint64_t leveldb_guard_first_wal(const struct leveldb_guard *g);

#endif
