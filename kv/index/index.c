/*
 * index.c - the index's operations on one key, and walks.
 */

#include "kv/index/index.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash/crc32c.h"
#include "base/mem.h"
#include "kv/index/index_internal.h"

STATIC_ASSERT(sizeof(struct index_key) == 40, "the memory of a key is part of the design");

enum { PAST_DOUBLES_BELOW = 256 };

struct index *index_new(void)
{
    struct index *x = xcalloc(1, sizeof *x);
    index_tree_init(x);
    return x;
}

void index_past_free(struct index *x, struct index_key *k)
{
    if (k->past != NULL) {
        x->bytes -= index_past_memory(k->past->capacity);
        free(k->past);
        k->past = NULL;
    }
}

void index_key_free(struct index *x, struct index_key *k)
{
    index_past_free(x, k);
    x->bytes -= heap_size(sizeof *k + k->size);
    free(k);
}

void index_free(struct index *x)
{
    if (x == NULL) {
        return;
    }
    (void) index_shed(x, UINT64_MAX);
    free(x->orphans.revs);
    free(x);
}

bool index_shed(struct index *x, uint64_t keys)
{
    for (uint64_t freed = 0; freed < keys; freed += NODE_FANOUT) {
        if (x->root == NULL) {
            return true;
        }
        index_tree_shed(x);
    }
    return false;
}

uint64_t index_live(const struct index *x)
{
    return x->live;
}

uint64_t index_size(const struct index *x)
{
    return x->size;
}

size_t index_memory(const struct index *x)
{
    return x->bytes + x->orphans.count * sizeof x->orphans.revs[0];
}

/* Room for one more old revision. Most keys that are changed once are changed again soon. A long
 * past grows in small steps, or a few puts could double the memory of the index. */
static struct index_past *past_reserve(struct index *x, struct index_key *k)
{
    struct index_past *p = k->past;
    if (p != NULL && p->count < p->capacity) {
        return p;
    }
    uint32_t capacity = p == NULL ? 0 : p->capacity;
    size_t old = p == NULL ? 0 : index_past_memory(capacity);
    capacity += capacity < PAST_DOUBLES_BELOW ? (uint32_t) u64_max(capacity, 1) : capacity / 8;
    size_t size = index_past_size(capacity);
    p = xrealloc(p, size);
    if (k->past == NULL) {
        p->lease = 0;
        p->lease_changed = 0;
        p->count = 0;
        p->swept = 0;
    }
    p->capacity = capacity;
    x->bytes += index_past_memory(capacity) - old;
    k->past = p;
    return p;
}

/* The newest revision becomes the last of the old ones. */
static void past_push(struct index *x, struct index_key *k)
{
    struct index_past *p = past_reserve(x, k);
    if (p->count == 0) {
        p->lease_changed = 0;
    }
    if (k->create < 0) {
        p->revs[p->count++] = index_key_deleted(k);
        p = past_reserve(x, k);
    }
    p->revs[p->count].main = k->main;
    p->revs[p->count].sub = k->sub;
    p->revs[p->count].tombstone = !index_key_live(k);
    p->revs[p->count].weight = index_key_weight(k) & INT32_MAX;
    p->count++;
}

static void key_set_lease(struct index *x, struct index_key *k, int64_t lease)
{
    if (k->past == NULL && lease == 0) {
        return;
    }
    struct index_past *p = k->past != NULL ? k->past : past_reserve(x, k);
    if (k->version == 1) {
        p->lease_changed = 0;
    } else if (p->lease != lease) {
        p->lease_changed = 1;
    }
    p->lease = lease;
}

static struct revision key_mod(const struct index_key *k)
{
    return (struct revision){k->main, k->sub};
}

static int64_t key_lease(const struct index_key *k)
{
    return k->past == NULL || !index_key_live(k) ? 0 : k->past->lease;
}

static void key_old(const struct index_key *k, struct index_old *ret_old)
{
    ret_old->live = index_key_live(k);
    ret_old->weight = index_key_weight(k);
    ret_old->mod = key_mod(k);
    ret_old->create = ret_old->live ? k->create : 0;
    ret_old->version = ret_old->live ? k->version : 0;
    ret_old->lease = key_lease(k);
}

/* Of a key that is live. */
static struct index_item key_latest(const struct index_key *k)
{
    return (struct index_item){index_key_bytes(k), key_mod(k), index_key_weight(k), true,
                               k->create,          k->version, key_lease(k)};
}

/* What comes behind all changes of this revision. */
static struct revision end_of(int64_t at)
{
    return (struct revision){at, INT64_MAX};
}

bool index_key_item(const struct index_key *k, struct revision before, struct index_item *ret_item)
{
    if (revision_compare(key_mod(k), before) < 0) {
        if (!index_key_live(k)) {
            return false;
        }
        *ret_item = key_latest(k);
        return true;
    }
    const struct index_past_rev put = index_key_deleted(k);
    if (put.main > 0 && revision_compare((struct revision){put.main, put.sub}, before) < 0) {
        *ret_item = (struct index_item){
            .key = index_key_bytes(k), .mod = {put.main, put.sub}, .weight = put.weight};
        return true;
    }
    if (k->past == NULL) {
        return false;
    }
    const struct index_past_rev *revs = k->past->revs;
    uint32_t low; /* the first old revision that is too new */
    LOWER_BOUND(low, k->past->count,
                revision_compare((struct revision){revs[low].main, revs[low].sub}, before) < 0);
    if (low == 0 || k->past->revs[low - 1].tombstone != 0) {
        return false;
    }
    const struct index_past_rev *r = &k->past->revs[low - 1];
    *ret_item = (struct index_item){
        .key = index_key_bytes(k), .mod = {r->main, (int64_t) r->sub}, .weight = r->weight};
    /* The newest `version` revisions of a live key are the puts since its creation. A sweep takes
     * the oldest revisions first, so none that follows this one is missing. */
    const uint64_t newer = k->past->count - low + 1;
    if (index_key_live(k) && newer < k->version && k->past->lease_changed == 0) {
        ret_item->known = true;
        ret_item->create = k->create;
        ret_item->version = (int64_t) (k->version - newer);
        ret_item->lease = k->past->lease;
    }
    return true;
}

/* The key's entry if index_look_ahead has left a hint of it, else NULL. */
static struct index_key *key_hinted(const struct index *x, struct bytes key)
{
    uint32_t hash = crc32c_bytes(0, key);
    const struct index_hint *hint = &x->hints[hash % HINTS_COUNT];
    bool fits =
        hint->hash == hash && hint->key != NULL && bytes_equal(index_key_bytes(hint->key), key);
    return fits ? hint->key : NULL;
}

bool index_get(const struct index *x, struct bytes key, int64_t at, struct index_item *ret_item)
{
    struct index_path path;
    const struct index_key *k = key_hinted(x, key);
    if (k == NULL && index_tree_find(x, key, &path)) {
        k = path.leaf->keys[path.slot];
    }
    return k != NULL && index_key_item(k, end_of(at), ret_item);
}

void index_look_ahead(struct index *x, const struct bytes *keys, uint32_t count,
                      struct revision *ret_mods)
{
    struct index_key *found[INDEX_AHEAD_MAX];
    index_tree_find_many(x, keys, count, found);
    for (uint32_t i = 0; i < count; i++) {
        uint32_t hash = crc32c_bytes(0, keys[i]);
        x->hints[hash % HINTS_COUNT] = (struct index_hint){hash, found[i]};
        if (found[i] != NULL) {
            __builtin_prefetch(found[i]->past);
        }
        ret_mods[i] = found[i] != NULL ? key_mod(found[i]) : (struct revision){0, 0};
    }
}

/* The key's entry, with its newest revision moved to the old ones; made when there is none. Its
 * live count becomes that of a key that is `live`. */
static struct index_key *key_advance(struct index *x, struct bytes key, struct revision mod,
                                     bool live, struct index_old *ret_old)
{
    struct index_key *k = key_hinted(x, key);
    ASSERT(mod.sub >= 0);
    ASSERT(mod.sub <= (int64_t) UINT32_MAX);
    if (k == NULL || live != index_key_live(k)) {
        struct index_path path;
        k = index_tree_find(x, key, &path) ? path.leaf->keys[path.slot]
                                           : index_tree_insert(x, key, &path);
        if (live != index_key_live(k)) {
            index_path_count(x, &path, live, mod.main);
        }
    }
    ASSERT(revision_compare(mod, key_mod(k)) > 0);
    key_old(k, ret_old);
    if (k->main != 0) {
        past_push(x, k);
    }
    k->main = mod.main;
    k->sub = (uint32_t) mod.sub;
    return k;
}

void index_put(struct index *x, struct bytes key, struct revision mod, int64_t lease,
               struct index_old *ret_old, struct index_item *ret_new)
{
    struct index_key *k = key_advance(x, key, mod, true, ret_old);
    if (!index_key_live(k)) {
        k->create = mod.main;
        k->version = 0;
    }
    k->version++;
    key_set_lease(x, k, lease);
    *ret_new = key_latest(k);
}

/* Implements index_delete for the key at the end of a path. */
static bool key_delete(struct index *x, const struct index_path *path, struct revision mod,
                       struct index_old *ret_old)
{
    ASSERT(mod.sub >= 0);
    ASSERT(mod.sub <= (int64_t) UINT32_MAX);
    struct index_key *k = path->leaf->keys[path->slot];
    if (!index_key_live(k)) {
        return false;
    }
    ASSERT(revision_compare(mod, key_mod(k)) > 0);
    key_old(k, ret_old);
    if (k->weight == WEIGHT_GREAT) {
        past_push(x, k);
        k->create = 0;
        k->version = 0;
    } else {
        k->create = -k->main;
        k->version = ((uint64_t) k->sub << 16 | k->weight) & ((UINT64_C(1) << 48) - 1);
    }
    index_path_count(x, path, false, mod.main);
    k->main = mod.main;
    k->sub = (uint32_t) mod.sub;
    key_set_lease(x, k, 0);
    return true;
}

bool index_delete(struct index *x, struct bytes key, struct revision mod, struct index_old *ret_old)
{
    struct index_path path;
    return index_tree_find(x, key, &path) && key_delete(x, &path, mod, ret_old);
}

/* Restores a tombstone in as little memory as a delete or a sweep has left it, if it can. */
static bool tombstone_restore(struct index *x, struct bytes key, const struct index_state *state,
                              struct index_old *ret_old)
{
    struct index_path path;
    if (!index_tree_find(x, key, &path)) {
        *ret_old = (struct index_old){.live = false};
        return index_orphan_add(x, state->mod, state->weight);
    }
    bool deleted = key_delete(x, &path, state->mod, ret_old);
    if (deleted) {
        index_weigh(x, index_key_bytes(path.leaf->keys[path.slot]), state->weight);
    }
    return deleted;
}

void index_restore(struct index *x, struct bytes key, const struct index_state *state,
                   struct index_old *ret_old)
{
    if (state->version == 0 && tombstone_restore(x, key, state, ret_old)) {
        return;
    }
    struct index_key *k = key_advance(x, key, state->mod, state->version > 0, ret_old);
    k->create = state->create;
    k->version = (uint64_t) state->version & ((UINT64_C(1) << 48) - 1);
    index_weigh(x, index_key_bytes(k), state->weight);
    key_set_lease(x, k, state->lease);
}

void index_weigh(struct index *x, struct bytes own_key, uint32_t weight)
{
    ASSERT(weight <= INT32_MAX);
    struct index_key *k = container_of(own_key.data, struct index_key, key);
    k->weight = weight < WEIGHT_GREAT ? (uint16_t) weight : WEIGHT_GREAT;
    if (k->weight == WEIGHT_GREAT) {
        (k->past != NULL ? k->past : past_reserve(x, k))->weight = weight & INT32_MAX;
    }
}

void index_seek(const struct index *x, const struct index_range *range, int64_t at,
                struct index_cursor *c)
{
    struct index_path path;
    (void) index_tree_find(x, range->key, &path);
    c->leaf = path.leaf;
    c->slot = path.slot;
    c->range = *range;
    c->at = at;
}

static bool range_past(const struct index_range *range, struct bytes key)
{
    if (bytes_empty(range->end)) {
        return !bytes_equal(range->key, key);
    }
    return !index_range_open(range) && bytes_compare(key, range->end) >= 0;
}

const struct index_key *index_cursor_step(struct index_cursor *c)
{
    while (c->leaf != NULL) {
        if (c->slot >= c->leaf->node.count) {
            c->leaf = c->leaf->next;
            c->slot = 0;
            continue;
        }
        const struct index_key *k = c->leaf->keys[c->slot];
        if (range_past(&c->range, index_key_bytes(k))) {
            c->leaf = NULL;
            return NULL;
        }
        c->slot++;
        return k;
    }
    return NULL;
}

bool index_next(struct index_cursor *c, struct index_item *ret_item)
{
    for (const struct index_key *k; (k = index_cursor_step(c)) != NULL;) {
        if (index_key_item(k, end_of(c->at), ret_item)) {
            return true;
        }
    }
    return false;
}
