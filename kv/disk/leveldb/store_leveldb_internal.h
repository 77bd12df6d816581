/*
 * store_leveldb_internal.h - the state of the store on LevelDB, which only its own files share.
 */
#ifndef SYNOD_KV_DISK_LEVELDB_STORE_LEVELDB_INTERNAL_H
#define SYNOD_KV_DISK_LEVELDB_STORE_LEVELDB_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include "kv/disk/leveldb/leveldb_check.h"
#include "kv/disk/leveldb/leveldb_guard.h"
#include "kv/disk/store_dir.h"
#include "kv/disk/store_guard.h"
#include "kv/disk/store_internal.h"

enum {
    SLICE_ROOM = 48 << 20, /* a slice, level 1, and the 20 MB that one table may overlap */
    ROOM_MIN = 1 << 20,
};

/* Whether the newest write-ahead file must hold rows. A compaction that we ask for begins a new
 * file, and a write beside it may have gone to either one. */
enum buffered { BUFFERED_NO, BUFFERED_MAYBE, BUFFERED_YES };

struct store_leveldb {
    struct store base;
    struct store_dir *dir;
    struct leveldb_t *db;
    struct leveldb_scrub scrub;
    struct leveldb_guard guard;
    _Atomic enum buffered buffered;
    atomic_bool writing;
    pthread_mutex_t compacting; /* held during a compaction that we have asked for */
    struct leveldb_options_t *options;
    atomic_uint passed_errors;  /* This many reads of tables have failed only at the first try. */
    _Atomic uint64_t bad_table; /* This is the last table that has failed a second read, or 0. */
    atomic_bool searched;       /* A failed call has searched all tables for its damage. */
    size_t write_buffer;
    bool frugal;
    size_t written; /* The writer has written this many bytes since it last called cut_diary. */
    struct leveldb_cache_t *cache;
    struct leveldb_filterpolicy_t *filter; /* NULL: none */
    struct leveldb_readoptions_t *get_options;
    struct leveldb_readoptions_t *once_options; /* These reads leave the block cache as it is. */
    struct leveldb_writeoptions_t *sync_options;
    struct leveldb_writeoptions_t *async_options;
    struct leveldb_writebatch_t *batch; /* writer's thread; kept because its memory is reused */
};

/* store_leveldb_text.c. leveldb_fail_with and leveldb_fail free `text`. */
int leveldb_errno_of_text(const char *text);
int leveldb_err_of_text(const char *text);
int leveldb_fail_with(struct store_leveldb *s, char *text, bool writes);
int leveldb_fail(struct store_leveldb *s, char *text);
uint64_t leveldb_number_of(struct store_leveldb *s, const char *property);

/* store_leveldb_guard.c */
int store_leveldb_guard(struct store *base, enum store_guard_level level, struct error *error);

#endif
