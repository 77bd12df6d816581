/*
 * index.h - the ordered index of keys, in memory: for each key its newest revision with create
 * revision, version and lease, and the revisions before it that were not compacted yet.
 *
 * It knows no values and no rows. A B+ tree with wide nodes: a slot of a node holds four bytes of
 * its key, so that a search reads a key only where those are equal. Per key it takes 40 bytes for
 * the entry and about 18 in the tree, beside the key itself; older revisions take 16 bytes each.
 *
 * Everything borrowed from the index is valid until its next change, but the bytes of a key stay
 * in their place until a sweep removes the key. Owner's thread only.
 */
#ifndef SYNOD_KV_INDEX_INDEX_H
#define SYNOD_KV_INDEX_INDEX_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/bytes.h"
#include "kv/index/revision.h"

struct index;
struct index_leaf;

/* As `at` of a lookup: the newest state. */
#define INDEX_LATEST INT64_MAX

/* A key as it was at some revision, where it was live. */
struct index_item {
    struct bytes key;
    struct revision mod;
    uint32_t weight; /* see index_weigh */
    /* Whether the next three are valid; otherwise they are 0. The index knows them unless the key
     * has been deleted since, or its lease has changed in the history that the index holds. */
    bool known;
    int64_t create;
    int64_t version;
    int64_t lease;
};

/* What a change of a key replaced. */
struct index_old {
    bool live;
    uint32_t weight;     /* see index_weigh */
    struct revision mod; /* main 0: the key was not in the index at all */
    int64_t create;      /* 0 unless live, as the next two */
    int64_t version;
    int64_t lease;
};

/* A newest state that is known from elsewhere, for a restart. */
struct index_state {
    struct revision mod;
    int64_t create;
    int64_t version; /* 0: a tombstone */
    int64_t lease;
    uint32_t weight; /* see index_weigh */
};

/* Which keys: etcd's rule for key and range_end. */
struct index_range {
    struct bytes key;
    struct bytes end; /* empty: `key` only; one zero byte: every key >= `key` */
};

struct index *index_new(void);
void index_free(struct index *x); /* NULL is legal */
/* Frees about this many keys, and returns whether all are gone. Only index_shed and index_free may
 * follow. */
bool index_shed(struct index *x, uint64_t keys);

uint64_t index_live(const struct index *x); /* keys that are live at the newest revision */

/* Whether `key` is live at revision `at`; then *ret_item is its state there. */
bool index_get(const struct index *x, struct bytes key, int64_t at, struct index_item *ret_item);

/* Asks the CPU for memory that will be used soon, and does not wait for it. */
static inline void prefetch(const void *p, size_t size)
{
    for (uintptr_t at = (uintptr_t) p & ~(uintptr_t) 63; at < (uintptr_t) p + size; at += 64) {
        __builtin_prefetch((const void *) at);
    }
}

enum { INDEX_AHEAD_MAX = 16 };

/* These keys, INDEX_AHEAD_MAX at most, will be read or changed next. It looks them up together and
 * remembers where they are, which changes no result. ret_mods: for each key
 * what is probably its newest revision, or main 0. */
void index_look_ahead(struct index *x, const struct bytes *keys, uint32_t count,
                      struct revision *ret_mods);

/*
 * Sets a key at revision `mod`, which is newer than all of the key's: creates it (version 1,
 * created by `mod`) or raises its version. *ret_old is what was there before, *ret_new the state
 * now (key included). Copies the key.
 */
void index_put(struct index *x, struct bytes key, struct revision mod, int64_t lease,
               struct index_old *ret_old, struct index_item *ret_new);

/* Makes a live key a tombstone at revision `mod` and returns true; false when it is not live. The
 * nodes of the tree stay as they are: cursors remain valid. */
bool index_delete(struct index *x, struct bytes key, struct revision mod,
                  struct index_old *ret_old);

/* Appends a state as told, without rules of its own; the caller judges *ret_old. `mod` is newer
 * than all of the key's revisions. */
void index_restore(struct index *x, struct bytes key, const struct index_state *state,
                   struct index_old *ret_old);

/* Notes a number below 2^31 with the newest revision of a key; items and sweeps have it. `own_key`
 * is the index's copy, as in an item. */
void index_weigh(struct index *x, struct bytes own_key, uint32_t weight);

/* A walk over the keys of a range in key order. Valid until a key is added or swept. */
struct index_cursor {
    const struct index_leaf *leaf;
    uint32_t slot;
    struct index_range range;
    int64_t at;
};

/* Places `c` before the first key of the range; the range's bytes stay the caller's. */
void index_seek(const struct index *x, const struct index_range *range, int64_t at,
                struct index_cursor *c);

/* Gives the next live key; false at the end. */
bool index_next(struct index_cursor *c, struct index_item *ret_item);

/* A walk that sums up the changes of a range from some revision on. Valid as long as a cursor. */
struct index_changes {
    struct index_cursor cursor;
    int64_t first;  /* the earliest change that it has met, or INDEX_LATEST */
    uint64_t count; /* how many changes it has met */
};

/* No sweep may have been for a revision after `from`. A delete whose key the index has forgotten
 * counts as a change of every range, so `first` may be too early, but is never too late. */
void index_changes_begin(const struct index *x, const struct index_range *range, int64_t from,
                         struct index_changes *c);

/* Adds the changes of the next key, whether it is live or not. Returns false at the end. */
bool index_changes_next(struct index_changes *c);

/* A walk in steps over the keys that were live before a revision; the index may change between. */
struct index_scan {
    struct index_range range; /* what is left; its end is not empty */
    struct revision before;
    uint64_t skip;            /* so many keys are only counted, in logarithmic time as a rule; */
    uint32_t take;            /* then so many go */
    struct index_item *items; /* here */
    uint64_t budget;          /* keys that it may look at */
};

/* Counts `skip`, `take` and `budget` down and moves `items` on. True: the range is at its end.
 * Else range.key is where it goes on, borrowed from the index. */
bool index_scan(const struct index *x, struct index_scan *s);

/* Receives a revision that a sweep removed. For one key they come oldest first. */
typedef void index_swept_fn(void *ctx, struct revision revision, uint32_t weight, bool tombstone);

/*
 * One step of a compaction at revision `at`: looks at up to `keys` keys behind the cursor, forgets
 * the revisions that no read or watcher at `at` or later can see, and names each to `fn`. The
 * cursor holds the last key looked at (empty: begins anew), so keys may come and go between two
 * steps. A key with a long history takes several steps. Returns false when the end was reached.
 */
bool index_sweep(struct index *x, struct buf *cursor, int64_t at, uint32_t keys, index_swept_fn *fn,
                 void *ctx);

/* All keys in the tree, also those that are not live; and the bytes that the index takes. */
uint64_t index_size(const struct index *x);
size_t index_memory(const struct index *x);

/* Checks the tree's own order, counts and prefixes by ASSERT. For tests; linear. */
void index_verify(const struct index *x);

#endif
