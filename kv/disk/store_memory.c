/*
 * store_memory.c - the store in memory: its rows are gone when it is closed.
 *
 * For nodes whose data may be lost, and as a second opinion on what a store is.
 */

#include <pthread.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/disk/store_internal.h"
#include "kv/disk/store_tree.h"

struct store_memory {
    struct store base;
    pthread_mutex_t lock; /* over references to parts of `rows`, also those of iterators */
    struct store_tree rows;
};

struct iter_memory {
    struct store_iter base;
    struct store_tree rows;
};

static int store_memory_write(struct store *base, const struct store_batch *batch, bool sync)
{
    struct store_memory *s = container_of(base, struct store_memory, base);
    size_t cursor = 0;
    struct bytes key;
    struct bytes value;
    bool is_delete = false;
    (void) sync;
    pthread_mutex_lock(&s->lock);
    while (store_batch_next(batch, &cursor, &key, &value, &is_delete)) {
        store_tree_put(&s->rows, key, value, is_delete);
    }
    pthread_mutex_unlock(&s->lock);
    return OK;
}

static int store_memory_open(const char *path, const struct store_options *options,
                             struct store **ret_store, struct error *error)
{
    if (!options->create) {
        return FAIL_ADVISE(error, ERR_NOT_FOUND,
                           CAUSE("cannot open %s: there is no such store", path),
                           ADVICE("check the path"));
    }
    struct store_memory *s = xcalloc(1, sizeof *s);
    store_base_init(&s->base, &store_memory_ops);
    int rc = pthread_mutex_init(&s->lock, NULL);
    ASSERT(rc == 0);
    if (options->initial != NULL) {
        rc = store_memory_write(&s->base, options->initial, true);
        ASSERT(rc == OK);
    }
    *ret_store = &s->base;
    return OK;
}

static void store_memory_close(struct store *base)
{
    struct store_memory *s = container_of(base, struct store_memory, base);
    store_tree_clear(&s->rows);
    int rc = pthread_mutex_destroy(&s->lock);
    ASSERT(rc == 0);
    store_base_release(base);
    free(s);
}

static int store_memory_get(struct store *base, struct bytes key, struct buf *ret_value)
{
    struct store_memory *s = container_of(base, struct store_memory, base);
    pthread_mutex_lock(&s->lock);
    int rc = store_row_get(store_tree_find(&s->rows, key), ret_value);
    pthread_mutex_unlock(&s->lock);
    return rc;
}

static uint64_t store_memory_disk_size(struct store *base)
{
    struct store_memory *s = container_of(base, struct store_memory, base);
    pthread_mutex_lock(&s->lock);
    uint64_t bytes = s->rows.bytes;
    pthread_mutex_unlock(&s->lock);
    return bytes;
}

static int iter_memory_new(struct store *base, struct store_iter **ret_iter)
{
    struct store_memory *s = container_of(base, struct store_memory, base);
    struct iter_memory *it = xcalloc(1, sizeof *it);
    pthread_mutex_lock(&s->lock);
    store_tree_copy(&it->rows, &s->rows);
    pthread_mutex_unlock(&s->lock);
    *ret_iter = &it->base;
    return OK;
}

static void iter_memory_free(struct store_iter *base)
{
    struct iter_memory *it = container_of(base, struct iter_memory, base);
    struct store_memory *s = container_of(base->store, struct store_memory, base);
    pthread_mutex_lock(&s->lock);
    store_tree_clear(&it->rows);
    pthread_mutex_unlock(&s->lock);
    free(it);
}

static void iter_memory_seek(struct store_iter *base, struct bytes key)
{
    struct iter_memory *it = container_of(base, struct iter_memory, base);
    store_row_show(store_tree_seek(&it->rows, key, false), base);
}

static void iter_memory_next(struct store_iter *base)
{
    struct iter_memory *it = container_of(base, struct iter_memory, base);
    store_row_show(store_tree_seek(&it->rows, base->key, true), base);
}

const struct store_ops store_memory_ops = {
    .name = "memory",
    .memory = {.batch_copies = 1, .row_bytes = 112, .holds_values = true},
    .open = store_memory_open,
    .close = store_memory_close,
    .get = store_memory_get,
    .write = store_memory_write,
    .disk_size = store_memory_disk_size,
    .iter_new = iter_memory_new,
    .iter_free = iter_memory_free,
    .iter_seek = iter_memory_seek,
    .iter_next = iter_memory_next,
};
