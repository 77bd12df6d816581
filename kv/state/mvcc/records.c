/*
 * records.c - rows in memory, by revision.
 *
 * Small rows lie side by side in chunks, so that making one allocates nothing as a rule. A chunk
 * goes with its last row. Readers get copies of small rows: else a slow one would keep a whole
 * chunk alive for each row of its answer. A large row is a blob of its own, which readers share.
 */

#include "kv/state/mvcc/records.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/hash/hash.h"
#include "base/mem.h"
#include "kv/state/request.h"
#include "kv/state/rows.h"

enum {
    CHUNK_SIZE = 32 * 1024,
    SMALL_MAX = CHUNK_SIZE / 16, /* so much of a chunk may stay unused */
    BLOCK_ROWS = 512,
    RING_MIN = 4,
    TRIM_ROWS_MAX = 16384,
    RING_OVERHEAD = 40,     /* of a row in the ring, and */
    FETCHED_OVERHEAD = 112, /* of one from the store: headers, malloc and slots, about */
    MISSED_SHARE = 8192,    /* bytes of the cache for each slot of `missed` */
    MISSED_MAX = 1 << 20,
    GARBAGE_KEPT = 1 << 20,
};

struct record {
    int64_t main;
    uint32_t sub;
    uint16_t offset;
    uint16_t size;     /* 0: the row is the whole blob */
    struct blob *blob; /* a reference */
};

struct fetched {
    struct list_node node;
    struct revision revision;
    uint64_t used; /* the end of the ring at its last use */
    struct blob *row;
};

/* ---- the ring ---- */

static struct record **block_at(const struct records *r, uint64_t block)
{
    return &r->ring[block & (r->capacity - 1)];
}

static struct record *ring_at(const struct records *r, uint64_t number)
{
    return &(*block_at(r, number / BLOCK_ROWS))[number % BLOCK_ROWS];
}

static struct revision record_revision(const struct record *e)
{
    return (struct revision){e->main, e->sub};
}

static struct bytes record_row(const struct record *e)
{
    return e->size == 0 ? blob_bytes(e->blob) : bytes_of(e->blob->data + e->offset, e->size);
}

/* Makes room for the next rows. The last block is full. */
static void block_add(struct records *r)
{
    const uint64_t first = r->first / BLOCK_ROWS;
    const uint64_t end = r->end / BLOCK_ROWS;
    if (end - first == r->capacity) {
        const struct records old = *r;
        r->capacity = u64_max(2 * old.capacity, RING_MIN);
        r->ring = xmalloc(r->capacity * sizeof *r->ring);
        for (uint64_t block = first; block < end; block++) {
            *block_at(r, block) = *block_at(&old, block);
        }
        free(old.ring);
    }
    *block_at(r, end) = xmalloc(BLOCK_ROWS * sizeof(struct record));
}

static void ring_drop_first(struct records *r)
{
    blob_unref(ring_at(r, r->first++)->blob);
    if (r->first % BLOCK_ROWS == 0) {
        free(*block_at(r, r->first / BLOCK_ROWS - 1));
    }
}

/* Every revision has a row, and most have just one. So its distances from both ends of the ring
 * leave one place for it as a rule. */
static const struct record *ring_find(const struct records *r, struct revision revision)
{
    if (r->first == r->end) {
        return NULL;
    }
    int64_t before = revision.main - ring_at(r, r->first)->main;
    int64_t behind = ring_at(r, r->end - 1)->main - revision.main;
    if (before < 0 || behind < 0) {
        return NULL;
    }
    if (r->after_leap > r->first) {
        before = behind = 0; /* A repair has skipped revisions, so the distances say nothing. */
    }
    uint64_t low = r->first + (uint64_t) before;
    uint64_t high = r->end - (uint64_t) behind;
    while (low < high) {
        uint64_t middle = low + (high - low) / 2;
        int order = revision_compare(record_revision(ring_at(r, middle)), revision);
        if (order == 0) {
            return ring_at(r, middle);
        }
        low = order < 0 ? middle + 1 : low;
        high = order < 0 ? high : middle;
    }
    return NULL;
}

/* ---- rows from the store ---- */

/* Two revisions may have one key. Then the second is not kept. */
static uint64_t fetched_key(struct revision revision)
{
    return (uint64_t) revision.main ^ (uint64_t) revision.sub << 40;
}

static struct blob *fetched_use(struct records *r, struct revision revision)
{
    struct fetched *f = map_get(&r->fetched, fetched_key(revision));
    if (f == NULL || revision_compare(f->revision, revision) != 0) {
        return NULL;
    }
    list_remove(&f->node);
    list_push_back(&r->by_use, &f->node);
    f->used = r->end;
    return f->row;
}

static void evict(struct records *r, size_t bytes_max, uint64_t rows_max)
{
    for (; rows_max > 0 && r->clean_bytes > bytes_max; rows_max--) {
        struct list_node *node = list_first(&r->by_use);
        struct fetched *f = node == NULL ? NULL : list_entry(node, struct fetched, node);
        if (f == NULL || r->first < u64_min(f->used, r->durable)) {
            ASSERT(r->first < r->durable);
            r->clean_bytes -= record_row(ring_at(r, r->first)).size + RING_OVERHEAD;
            ring_drop_first(r);
        } else {
            r->clean_bytes -= f->row->size + FETCHED_OVERHEAD;
            (void) map_remove(&r->fetched, fetched_key(f->revision));
            list_remove(node);
            blob_unref(f->row);
            free(f);
        }
    }
}

/* ---- both ---- */

void records_init(struct records *r, size_t clean_bytes_max)
{
    *r = (struct records){.clean_bytes_max = clean_bytes_max};
    map_init(&r->fetched, clean_bytes_max / FETCHED_OVERHEAD + 1);
    list_init(&r->by_use);
}

bool records_shed(struct records *r, uint64_t rows)
{
    if (r->clean_bytes > 0) {
        evict(r, 0, rows);
    }
    for (; rows > 0 && r->clean_bytes == 0 && r->first < r->end; rows--) {
        ring_drop_first(r);
    }
    return r->clean_bytes == 0 && r->first == r->end;
}

void records_release(struct records *r)
{
    (void) records_shed(r, UINT64_MAX);
    if (r->end % BLOCK_ROWS != 0) {
        free(*block_at(r, r->end / BLOCK_ROWS));
    }
    blob_unref(r->chunk);
    free(r->ring);
    map_release(&r->fetched);
    free(r->missed);
}

uint8_t *records_add(struct records *r, struct revision revision, size_t size)
{
    ASSERT(size > 0);
    if (r->first < r->end && ring_at(r, r->end - 1)->main != revision.main - !revision.sub) {
        ASSERT(ring_at(r, r->end - 1)->main < revision.main - LEAP_REVISIONS);
        r->after_leap = r->end;
    }
    if (r->end % BLOCK_ROWS == 0) {
        block_add(r);
    }
    struct record *e = ring_at(r, r->end++);
    *e = (struct record){.main = revision.main, .sub = (uint32_t) revision.sub};
    r->pending_bytes += ROW_RECORD_KEY_SIZE + size;
    if (size > SMALL_MAX) {
        e->blob = blob_new(size);
        return e->blob->data;
    }
    if (r->chunk == NULL || r->chunk_used + size > CHUNK_SIZE) {
        blob_unref(r->chunk);
        r->chunk = blob_new(CHUNK_SIZE);
        r->chunk_used = 0;
    }
    e->blob = blob_ref(r->chunk);
    e->offset = (uint16_t) r->chunk_used;
    e->size = (uint16_t) size;
    r->chunk_used += size;
    return e->blob->data + e->offset;
}

/* Whether the row was offered to the cache not long ago; it remembers this offer. Most rows of a
 * list, or of random reads in a large store, are read once. They would push out the rows that are
 * in use, and each would take memory that the CPU has not seen for a long time. */
static bool offered_before(struct records *r, struct revision revision)
{
    const size_t count = 1 + u64_min(r->clean_bytes_max / MISSED_SHARE, MISSED_MAX);
    const uint64_t hash = hash64_mix(0, fetched_key(revision));
    if (r->missed == NULL) {
        r->missed = xcalloc(count, sizeof *r->missed);
    }
    uint32_t *slot = &r->missed[(uint32_t) hash % count];
    const bool found = *slot == hash >> 32;
    *slot = (uint32_t) (hash >> 32);
    return found;
}

bool records_has_room(const struct records *r, const struct blob *row)
{
    return r->clean_bytes + row->size + FETCHED_OVERHEAD <= r->clean_bytes_max;
}

bool records_can_hold(const struct records *r, struct records_stored stored)
{
    return stored.bytes <= r->clean_bytes_max &&
           stored.count <= (r->clean_bytes_max - stored.bytes) / FETCHED_OVERHEAD;
}

uint64_t records_capacity(const struct records *r, uint64_t weight)
{
    return r->clean_bytes_max / (weight + FETCHED_OVERHEAD - ROW_RECORD_KEY_SIZE);
}

void records_cache(struct records *r, struct revision revision, struct blob *row)
{
    const size_t size = row->size + FETCHED_OVERHEAD;
    const bool full = !records_has_room(r, row);
    if (size > r->clean_bytes_max ||
        (full && row->size > SMALL_MAX && !offered_before(r, revision))) {
        return;
    }
    struct fetched *f = xmalloc(sizeof *f);
    if (map_put(&r->fetched, fetched_key(revision), f) != OK) {
        free(f); /* another reader has brought it, too */
        return;
    }
    *f = (struct fetched){.revision = revision, .used = r->end, .row = blob_ref(row)};
    list_push_back(&r->by_use, &f->node);
    /* What a large flush has left beyond the limit is the job of records_trim. */
    size_t bytes_max = u64_max(r->clean_bytes, r->clean_bytes_max);
    r->clean_bytes += size;
    evict(r, bytes_max, UINT64_MAX);
}

struct bytes records_get(struct records *r, struct revision revision)
{
    const struct record *e = ring_find(r, revision);
    return e != NULL ? record_row(e) : blob_bytes(fetched_use(r, revision));
}

struct blob *records_get_new(struct records *r, struct revision revision)
{
    const struct record *e = ring_find(r, revision);
    if (e == NULL) {
        return blob_ref(fetched_use(r, revision));
    }
    return e->size == 0 ? blob_ref(e->blob) : blob_copy(record_row(e));
}

struct records_flush records_flush_begin(struct records *r)
{
    ASSERT(r->durable == r->flushed);
    struct records_flush f = {.offset = r->flushed % BLOCK_ROWS, .count = r->end - r->flushed};
    const uint64_t blocks = (f.offset + f.count + BLOCK_ROWS - 1) / BLOCK_ROWS;
    f.blocks = xmalloc(blocks * sizeof *f.blocks);
    for (uint64_t i = 0; i < blocks; i++) {
        f.blocks[i] = *block_at(r, r->flushed / BLOCK_ROWS + i);
    }
    r->flushed = r->end;
    r->flushing_bytes = r->pending_bytes;
    r->pending_bytes = 0;
    return f;
}

struct bytes records_flush_row(const struct records_flush *f, uint64_t i,
                               struct revision *ret_revision)
{
    const uint64_t at = f->offset + i;
    const struct record *e = &f->blocks[at / BLOCK_ROWS][at % BLOCK_ROWS];
    *ret_revision = record_revision(e);
    return record_row(e);
}

void records_flush_release(struct records_flush *f)
{
    free(f->blocks);
}

void records_flush_done(struct records *r)
{
    uint64_t count = r->flushed - r->durable;
    r->clean_bytes += r->flushing_bytes + count * (RING_OVERHEAD - ROW_RECORD_KEY_SIZE);
    r->flushing_bytes = 0;
    r->durable = r->flushed;
    evict(r, r->clean_bytes_max, TRIM_ROWS_MAX);
}

bool records_trim(struct records *r, struct records_stored stored)
{
    /* The margin spares the live rows of a small store, which may be older than its garbage. */
    uint64_t useful = 2 * (stored.bytes + stored.count * FETCHED_OVERHEAD) + GARBAGE_KEPT;
    size_t bytes_max = u64_min(r->clean_bytes_max, useful);
    evict(r, bytes_max, TRIM_ROWS_MAX);
    return r->clean_bytes <= bytes_max;
}

void records_resize(struct records *r, size_t clean_bytes_max)
{
    if (clean_bytes_max != r->clean_bytes_max) {
        r->clean_bytes_max = clean_bytes_max;
        free(r->missed); /* its size follows the limit */
        r->missed = NULL;
    }
}
