/*
 * store_fetch.c - see store_fetch.h.
 */
#include "kv/disk/store_fetch.h"

#include <stdatomic.h>

#include "kv/disk/store_internal.h"

int store_fetch(struct store *s, struct store_fetch *f)
{
    return s->ops->fetch != NULL ? s->ops->fetch(s, f) : store_fetch_singly(s, f);
}

bool store_fetch_wants(const struct store_fetch *f)
{
    return f->count - f->done > (f->bytes < STORE_FETCH_BYTES ? 0 : f->optional);
}

void store_fetch_step(const struct store_fetch *f)
{
    if (f->steps != NULL) {
        const uint32_t steps = atomic_load_explicit(f->steps, memory_order_relaxed);
        atomic_store_explicit(f->steps, steps + 1, memory_order_relaxed);
    }
}

void store_fetch_add(struct store_fetch *f, struct bytes row)
{
    f->bytes += f->final_size == NULL ? row.size : f->final_size(f->keys[f->done].bytes, row);
    f->rows[f->done++] = blob_copy(row);
    store_fetch_step(f);
}

int store_fetch_singly(struct store *s, struct store_fetch *f)
{
    struct buf row;
    int rc = OK;
    buf_init(&row, SIZE_MAX / 4);
    while (rc == OK && store_fetch_wants(f)) {
        rc = store_get(s, f->keys[f->done].bytes, &row);
        if (rc == OK) {
            store_fetch_add(f, buf_bytes(&row));
        } else if (rc == ERR_NOT_FOUND) {
            f->done++;
            rc = OK;
        }
    }
    buf_release(&row);
    return rc;
}
