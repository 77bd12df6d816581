/*
 * value_catalog.h - which value files a store has, and which of them its readers still need.
 *
 * The catalog mirrors the file rows of the database (value_rows.h). A file enters it once its bytes
 * are durable, and before any reference to them is written. It is retired once the deletion of its
 * row is durable, and is deleted when the last reader that could have a reference to it has left.
 *
 * Any thread may call these functions, but only one may scrub. None holds the lock during I/O.
 */
#ifndef SYNOD_KV_DISK_VALUES_VALUE_CATALOG_H
#define SYNOD_KV_DISK_VALUES_VALUE_CATALOG_H

#include <pthread.h>

#include "base/list.h"
#include "kv/disk/store.h"
#include "kv/disk/values/value_file.h"
#include "kv/disk/values/value_handles.h"

struct catalog_entry;

struct value_catalog {
    struct store_dir *dir;
    struct value_handles handles;
    pthread_mutex_t lock;
    struct catalog_entry *entries; /* They are sorted by id. */
    uint32_t count;
    uint32_t capacity;
    uint64_t clock;      /* It ticks whenever a file is added or retired. */
    uint64_t retired_at; /* The last file was retired at this time. */
    struct list pins;

    struct {
        uint64_t began_at; /* A pass leaves out later files, so that it ends despite writes. */
        struct value_file file;
        uint64_t offset;
    } scrub;
};

/* A pin keeps every file that was in use at some time from `from` to `to`. */
struct value_pin {
    struct list_node node;
    uint64_t from;
    uint64_t to;
};

/* The directory is borrowed until the release. */
void value_catalog_init(struct value_catalog *c, struct store_dir *dir);
void value_catalog_release(struct value_catalog *c);

/* Reads the file rows of `rows`, and checks each file's size and header. Unless the store is
 * read-only, it then deletes the value files that have no row, and cuts the tails off the others.
 * Errors: ERR_CORRUPT, ERR_IO. */
MUST_USE int value_catalog_load(struct value_catalog *c, struct store *rows,
                                const struct store_options *options, struct error *error);

/* Returns whether the directory holds a value file that has no row. */
bool value_catalog_has_unlisted(struct value_catalog *c);

/* Adds a file, or notes that it has grown. */
void value_catalog_put(struct value_catalog *c, struct value_file file);
void value_catalog_retire(struct value_catalog *c, uint64_t id);

/* Returns the size of a file, which may be retired, or 0 if there is no such file. */
uint64_t value_catalog_file_size(struct value_catalog *c, uint64_t id);
/* Returns the size of all files, including retired ones. */
uint64_t value_catalog_size(struct value_catalog *c);
/* Advances `file`, whose id is 0 at first, to the next one in use. Returns false after the last. */
bool value_catalog_next(struct value_catalog *c, struct value_file *file);

/* A reader pins before it looks at the database. Once it has a snapshot of the database, it may
 * narrow the pin, which then keeps no file that is added later. */
void value_catalog_pin(struct value_catalog *c, struct value_pin *pin);
void value_catalog_narrow(struct value_catalog *c, struct value_pin *pin);
void value_catalog_unpin(struct value_catalog *c, struct value_pin *pin);

/* Works like store_scrub. */
MUST_USE int value_catalog_scrub(struct value_catalog *c, uint64_t *bytes, struct error *error);

#endif
