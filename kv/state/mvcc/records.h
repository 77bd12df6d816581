/*
 * records.h - rows in memory, by revision.
 *
 * The newest rows lie in a ring, in the order in which they were made. Those that are not durable
 * stay. The others share a limit with the rows that came back from the store, and the oldest go
 * first: a row of the ring is as old as its change, the others as their last use.
 *
 * Owner's thread only.
 */
#ifndef SYNOD_KV_STATE_MVCC_RECORDS_H
#define SYNOD_KV_STATE_MVCC_RECORDS_H

#include <stddef.h>
#include <stdint.h>

#include "base/blob.h"
#include "base/list.h"
#include "base/map.h"
#include "kv/index/revision.h"

struct record;

/* Embedded. Rows are numbered as they are made: first <= durable <= flushed <= end. */
struct records {
    struct record **ring; /* of blocks of rows, so that no row moves when the ring grows */
    uint64_t capacity;    /* in blocks; 0 or a power of two */
    uint64_t first;
    uint64_t durable;
    uint64_t flushed;
    uint64_t end;
    uint64_t after_leap; /* the number of the first row after the latest gap in the revisions */
    struct blob *chunk; /* where the next small row goes */
    size_t chunk_used;
    size_t pending_bytes; /* of row keys and rows, as the next */
    size_t flushing_bytes;

    struct map fetched;
    struct list by_use; /* of those, least recent first */
    uint32_t *missed;   /* hashes of large rows that were not kept lately; NULL until one is */

    size_t clean_bytes;
    size_t clean_bytes_max;
};

void records_init(struct records *r, size_t clean_bytes_max);
void records_release(struct records *r);
/* Frees up to `rows` rows, durable or not, and returns whether all are gone. Only records_shed and
 * records_release may follow. */
bool records_shed(struct records *r, uint64_t rows);

/* Adds a row that is to be written, and returns its `size` bytes for the caller to fill. `revision`
 * is the change behind that of the last call. */
uint8_t *records_add(struct records *r, struct revision revision, size_t size);

/* Keeps a row that was read from the store (a reference is taken), if there is room. If the cache
 * is full, it keeps a large row only when that is read for the second time. */
void records_cache(struct records *r, struct revision revision, struct blob *row);

/* Whether records_cache can keep this row without evicting another. */
bool records_has_room(const struct records *r, const struct blob *row);

/* The rows that no compaction has removed, whether they are in memory or not. */
struct records_stored {
    uint64_t count;
    uint64_t bytes;
};

/* Whether the whole cache can hold all of these rows once they have been fetched. */
bool records_can_hold(const struct records *r, struct records_stored stored);

/* Returns how many fetched rows of this weight (see index_weigh) the whole cache can hold. */
uint64_t records_capacity(const struct records *r, uint64_t weight);

/* The row, borrowed until the next records_cache, records_flush_done or records_trim. Empty: not in
 * memory. */
struct bytes records_get(struct records *r, struct revision revision);

/* The same to keep: the caller's reference, or NULL. It holds no memory but that of this row. */
struct blob *records_get_new(struct records *r, struct revision revision);

/* The rows of a flush. Any thread may read them until records_flush_done. */
struct records_flush {
    struct record **blocks;
    uint64_t offset; /* of the first row in the first block */
    uint64_t count;
};

/* Lends all rows that were not handed out yet, without touching any. One flush at a time. */
struct records_flush records_flush_begin(struct records *r);
struct bytes records_flush_row(const struct records_flush *f, uint64_t i,
                               struct revision *ret_revision);
void records_flush_release(struct records_flush *f);
/* They are durable, and may go from now on. After a large flush, records_trim has work to do. */
void records_flush_done(struct records *r);

/* Drops a limited number of the rows that exceed the limit. A cache that is far larger than the
 * store holds mostly compacted rows, so it shrinks too. Returns whether the rest fits. */
bool records_trim(struct records *r, struct records_stored stored);

/* Changes the limit, up to that of records_init. Then records_trim may have work to do. */
void records_resize(struct records *r, size_t clean_bytes_max);

#endif
