/*
 * store_leveldb_guard.c - store_guard.h for LevelDB. leveldb_guard.c looks at the files. This file
 * acts on what it finds, and saves the rows of a lost write-ahead file from memory.
 */
#include <leveldb/c.h>
#include <pthread.h>
#include <string.h>

#include "base/diag.h"
#include "base/mem.h"
#include "kv/disk/leveldb/store_leveldb_internal.h"

/* Writes the buffer to a table, if the disk has `room` beside that. The caller holds both locks.
 * LevelDB reports no failure here, so the MANIFEST has to tell. */
static bool flush_buffer(struct store_leveldb *s, uint64_t room)
{
    const uint64_t needed = room + leveldb_number_of(s, "leveldb.approximate-memory-usage");
    if (store_dir_free(store_dir_path(s->dir)) < needed) {
        return false;
    }
    const uint64_t before = leveldb_guard_first_wal(&s->guard);
    if (before == 0) {
        return false;
    }
    leveldb_compact_range(s->db, "\xff", 1, "\xff", 1); /* No table has this key. */
    if (leveldb_guard_first_wal(&s->guard) <= before) {
        return false;
    }
    s->buffered = BUFFERED_NO;
    return true;
}

static int guard_files(struct store_leveldb *s, enum store_guard_level level, struct error *error)
{
    char property[] = "leveldb.num-files-at-level0";
    uint64_t tables = 0;
    for (char *digit = strchr(property, '0'); *digit <= '6'; ++*digit) {
        tables += leveldb_number_of(s, property);
    }
    enum leveldb_wal wal = LEVELDB_WAL_HAS_ROWS;
    const int rc = leveldb_guard_look(&s->guard, tables, &wal, error);
    if (rc != OK) {
        return rc == ERR_NOT_FOUND ? OK : rc;
    }
    const enum buffered buffered = s->buffered;
    const bool blank = wal == LEVELDB_WAL_BLANK;
    const bool lost = wal == LEVELDB_WAL_GONE || (blank && buffered == BUFFERED_YES);
    const bool in_doubt = blank && buffered == BUFFERED_MAYBE;
    if (lost && (level == STORE_GUARD_GLANCE || !flush_buffer(s, ROOM_MIN))) {
        return store_fail_lost(s->dir, "*.log", error);
    }
    if (lost) {
        DIAG_WARN("%s/*.log was deleted or emptied, and this node has saved its rows from memory; "
                  "such files hold data, so keep log rotation and cleanup jobs away from them",
                  store_dir_path(s->dir));
        return ERR_AGAIN;
    }
    if (level == STORE_GUARD_GLANCE) {
        return in_doubt ? ERR_AGAIN : OK;
    }
    if (in_doubt) {
        /* Either the buffer is empty, and this writes no table, or its rows are in no file. */
        (void) flush_buffer(s, ROOM_MIN); /* The next check tries again. */
    } else if (level == STORE_GUARD_FLUSH && buffered != BUFFERED_NO) {
        (void) flush_buffer(s, SLICE_ROOM); /* It is only a precaution. */
    }
    return OK;
}

int store_leveldb_guard(struct store *base, enum store_guard_level level, struct error *error)
{
    struct store_leveldb *s = container_of(base, struct store_leveldb, base);
    if (level == STORE_GUARD_GLANCE) {
        return guard_files(s, level, error);
    }
    if (pthread_mutex_trylock(&s->compacting) != 0) {
        return ERR_AGAIN;
    }
    const int rc = guard_files(s, level, error);
    pthread_mutex_unlock(&s->compacting);
    return rc;
}
