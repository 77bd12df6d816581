/*
 * store_internal.h - for authors of store implementations: the part of a store and of an iterator
 * that all have. Only kv/disk/ and the model disk of the simulator include it.
 */
#ifndef SYNOD_KV_DISK_STORE_INTERNAL_H
#define SYNOD_KV_DISK_STORE_INTERNAL_H

#include <limits.h>
#include <pthread.h>
#include <stdbool.h>

#include "base/error.h"
#include "kv/disk/store.h"

enum {
    STORE_ERROR_MAX = 1024, /* bytes of the text that store_last_error gives, terminator included */
    STORE_NOTES_MAX = 4,
};

/* The first failure with a certain errno. Other threads may hold its text, which never changes. */
struct store_note {
    int number;
    char text[STORE_ERROR_MAX];
};

/* First member of every store. */
struct store {
    const struct store_ops *ops;
    pthread_mutex_t write_lock; /* store_defragment writes, too */
    int fatal; /* under write_lock: what the first failed write returned, else OK */
    bool leftovers; /* See store_had_leftovers. */

    pthread_mutex_t error_lock; /* readers and the writer may fail at the same time */
    struct store_note notes[STORE_NOTES_MAX]; /* These three fields are under error_lock. */
    uint32_t notes_count;
    int error_number; /* The latest failure had this errno. */
};

/* First member of every iterator. After each move the implementation fills in where it is. */
struct store_iter {
    struct store *store;
    bool valid;
    struct bytes key; /* this and `value`: when valid */
    struct bytes value;
    bool skims;
    uint64_t note;
    int error; /* what ended it, else OK */
};

extern const struct store_ops store_leveldb_ops;
extern const struct store_ops store_leveldb_reader_ops; /* in its place for read_only */
extern const struct store_ops store_memory_ops;
extern const struct store_ops store_segments_ops;

/* store_open for LevelDB with a series, and where that has its second database. */
MUST_USE int store_series_open(const char *path, const struct store_options *options,
                               struct store **ret_store, struct error *error);
struct store_series_path {
    char text[2 * PATH_MAX];
};
struct store_series_path store_series_path(const char *path);

/* Fills and empties the common part; between them the implementation owns it. */
void store_base_init(struct store *s, const struct store_ops *ops);
void store_base_release(struct store *s);

/* Keeps `text` for store_last_error if it is the first without an errno. Any thread. */
void store_base_note(struct store *s, const char *text);
/* Works like store_base_note, and also keeps `number` for store_last_errno. */
void store_base_note_errno(struct store *s, int number, const char *text);

/* Drops those texts, after an error that the store does not return. */
void store_base_forget(struct store *s);

/* The end of store_get for a row that is there. */
MUST_USE int store_value_give(struct bytes value, struct buf *ret_value);

/* ERR_NO_SPACE or ERR_IO, for the errno of a failed call. */
int store_err_of_errno(int number);

/* Returns the code for a file that could not be found or read: ERR_CORRUPT if it is missing or the
 * medium is to blame, and otherwise ERR_IO. */
int store_err_of_read(int number);

/* Whether `rc` is damage that the reader steps over. Then that has got the line, which is empty
 * now. */
bool store_salvaged(const struct store_salvage *salvage, int rc, struct error *error);

#endif
