/*
 * value_handles.h - the value files that a store keeps open for its gets.
 *
 * A file stays open after a read, until the table is full and it is the least recently used one, or
 * until it is deleted. A file that is being read is never closed, so the table exceeds its limit by
 * at most one file for each thread.
 *
 * Any thread may call these functions. None holds the lock during a system call.
 */
#ifndef SYNOD_KV_DISK_VALUES_VALUE_HANDLES_H
#define SYNOD_KV_DISK_VALUES_VALUE_HANDLES_H

#include <pthread.h>

#include "base/list.h"
#include "base/map.h"
#include "kv/disk/store_dir.h"

struct value_handle {
    struct list_node node;
    uint64_t id;
    uint32_t users;
    int fd;
};

struct value_handles {
    const struct store_dir *dir;
    uint64_t count_max;
    pthread_mutex_t lock;
    struct map by_id;
    struct list idle; /* It has the handles without users, the least recently used first. */
};

/* Returns how many files a table keeps open in a process with this limit of open files. */
uint64_t value_handles_max(uint64_t files_limit);

void value_handles_init(struct value_handles *t, const struct store_dir *dir);
void value_handles_release(struct value_handles *t);

/* Lends an open file until value_handles_return. The caller has pinned it (value_catalog.h).
 * Errors: those of value_file_open. */
MUST_USE int value_handles_borrow(struct value_handles *t, uint64_t id,
                                  struct value_handle **ret_handle, struct error *error);
void value_handles_return(struct value_handles *t, struct value_handle *handle);

/* Closes a file that nobody will borrow again, so that its deletion frees its space. */
void value_handles_close(struct value_handles *t, uint64_t id);

#endif
