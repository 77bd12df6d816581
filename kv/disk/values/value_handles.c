/*
 * value_handles.c - see value_handles.h.
 */
#include "kv/disk/values/value_handles.h"

#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/disk/values/value_file.h"

enum { LIMIT_SHARE = 32, HANDLES_MAX = 4096 };

uint64_t value_handles_max(uint64_t files_limit)
{
    return u64_min(files_limit / LIMIT_SHARE, HANDLES_MAX);
}

void value_handles_init(struct value_handles *t, const struct store_dir *dir)
{
    struct rlimit limit = {0};
    ERR_IGNORE(getrlimit(RLIMIT_NOFILE, &limit)); /* It fails only for a bad argument. */
    *t = (struct value_handles) {.dir = dir,
                                 .count_max = value_handles_max(limit.rlim_cur),
                                 .lock = PTHREAD_MUTEX_INITIALIZER};
    map_init(&t->by_id, (size_t) 2 * HANDLES_MAX);
    list_init(&t->idle);
}

static void handle_free(struct value_handle *h)
{
    if (h != NULL) {
        close(h->fd);
        free(h);
    }
}

/* Takes the least recently used handle out of the table. The caller holds the lock. */
static struct value_handle *detach_oldest(struct value_handles *t)
{
    const struct value_handle *h = list_entry(list_pop_front(&t->idle), struct value_handle, node);
    return map_remove(&t->by_id, h->id);
}

void value_handles_release(struct value_handles *t)
{
    while (!list_empty(&t->idle)) {
        handle_free(detach_oldest(t));
    }
    ASSERT(map_size(&t->by_id) == 0);
    map_release(&t->by_id);
    pthread_mutex_destroy(&t->lock);
}

/* Borrows the file's handle. If there is none, it adds and returns `fresh`, which may be NULL. */
static struct value_handle *use(struct value_handles *t, uint64_t id, struct value_handle *fresh)
{
    pthread_mutex_lock(&t->lock);
    struct value_handle *h = map_get(&t->by_id, id);
    if (h != NULL && h->users++ == 0) {
        list_remove(&h->node);
    } else if (h == NULL && fresh != NULL) {
        const int rc = map_put(&t->by_id, id, fresh);
        ASSERT(rc == OK);
        h = fresh;
    }
    pthread_mutex_unlock(&t->lock);
    return h;
}

int value_handles_borrow(struct value_handles *t, uint64_t id, struct value_handle **ret_handle,
                         struct error *error)
{
    struct value_handle *h = use(t, id, NULL);
    if (h == NULL) {
        struct value_handle opened = {.id = id, .users = 1};
        const int rc = value_file_open(t->dir, id, &opened.fd, error);
        if (rc != OK) {
            return rc;
        }
        struct value_handle *fresh = xmemdup(&opened, sizeof opened);
        h = use(t, id, fresh);
        if (h != fresh) {
            handle_free(fresh); /* Another thread has opened the file meanwhile. */
        }
    }
    *ret_handle = h;
    return OK;
}

void value_handles_return(struct value_handles *t, struct value_handle *handle)
{
    struct value_handle *surplus = NULL;
    pthread_mutex_lock(&t->lock);
    if (--handle->users == 0) {
        list_push_back(&t->idle, &handle->node);
        surplus = map_size(&t->by_id) > t->count_max ? detach_oldest(t) : NULL;
    }
    pthread_mutex_unlock(&t->lock);
    handle_free(surplus);
}

void value_handles_close(struct value_handles *t, uint64_t id)
{
    pthread_mutex_lock(&t->lock);
    struct value_handle *h = map_remove(&t->by_id, id);
    if (h != NULL) {
        ASSERT(h->users == 0);
        list_remove(&h->node);
    }
    pthread_mutex_unlock(&t->lock);
    handle_free(h);
}
