/*
 * index_sweep.c - forgetting compacted revisions, a few keys at a time; and the tree's self-check.
 */

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/index/index_internal.h"

enum { REVISIONS_PER_KEY = 32 }; /* a step names this many for each key that it may look at */

struct sweep {
    struct index *x;
    int64_t at;
    index_swept_fn *fn;
    void *ctx;
    uint64_t revisions; /* how many more old revisions this step may name */
};

static void swept(const struct sweep *s, struct index_past_rev rev)
{
    struct revision r = {rev.main, (int64_t) rev.sub};
    s->fn(s->ctx, r, rev.weight, rev.tombstone != 0);
}

bool index_orphan_add(struct index *x, struct revision mod, uint32_t weight)
{
    struct index_orphans *o = &x->orphans;
    if (o->count > 0 && o->revs[o->count - 1].main > mod.main) {
        return false;
    }
    ARRAY_GROW(o->revs, o->count, o->capacity);
    o->revs[o->count++] =
        (struct index_past_rev){mod.main, (uint32_t) mod.sub, 1, weight & INT32_MAX};
    return true;
}

/* Forgets the orphans before the compaction. Returns false if they are too many for this step. */
static bool orphans_compact(struct sweep *s)
{
    struct index_orphans *o = &s->x->orphans;
    for (; o->named < o->count && o->revs[o->named].main < s->at; o->named++, s->revisions--) {
        if (s->revisions == 0) {
            return false;
        }
        swept(s, o->revs[o->named]);
    }
    if (o->named == o->count) {
        free(o->revs);
        *o = (struct index_orphans){0};
    }
    return true;
}

/* Drops the first revisions of a key's past. */
static void past_drop(struct index *x, struct index_key *k, uint32_t drop)
{
    struct index_past *p = k->past;
    if (drop == p->count && p->lease == 0 && k->weight != WEIGHT_GREAT) {
        index_past_free(x, k);
        return;
    }
    p->count -= drop;
    p->swept = 0;
    memmove(p->revs, p->revs + drop, p->count * sizeof p->revs[0]);
    if (p->count < p->capacity - p->capacity / 8) { /* the memory alarm counts the capacity */
        x->bytes -= index_past_memory(p->capacity) - index_past_memory(p->count);
        p->capacity = p->count;
        k->past = xrealloc(p, sizeof *p + p->capacity * sizeof p->revs[0]);
    }
}

/* Forgets the old revisions of a key that the compaction makes invisible. Returns false if they are
 * too many for this step. */
static bool past_compact(struct sweep *s, struct index_key *k)
{
    struct index_past *p = k->past;
    uint32_t drop; /* the changes at `at` stay: a watcher may start there */
    LOWER_BOUND(drop, p->count, p->revs[drop].main < s->at);
    int64_t next = drop < p->count ? p->revs[drop].main : k->create < 0 ? -k->create : k->main;
    if (next > s->at && drop > 0 && p->revs[drop - 1].tombstone == 0) {
        drop--; /* what a read at `at` sees */
    }
    for (; p->swept < drop; p->swept++, s->revisions--) {
        if (s->revisions == 0) {
            return false;
        }
        swept(s, p->revs[p->swept]);
    }
    if (p->swept > 0) { /* more than `drop` if an earlier step was for a later compaction */
        past_drop(s->x, k, p->swept);
    }
    return true;
}

/* Returns for how many of these keys it has forgotten the old revisions. */
static uint32_t pasts_compact(struct sweep *s, struct index_key *const *keys, uint32_t count)
{
    uint32_t done = 0;
    while (done < count && (keys[done]->past == NULL || past_compact(s, keys[done]))) {
        done++;
    }
    return done;
}

/* Forgets an old tombstone and the put that it holds. Returns false if the key can go. */
static bool key_compact(const struct sweep *s, struct index_key *k)
{
    const struct revision mod = {k->main, k->sub};
    if (index_key_live(k) || k->main > s->at) {
        return true;
    }
    if (k->create < 0 && index_key_deleted(k).main < s->at) {
        swept(s, index_key_deleted(k));
        k->create = 0;
        k->version = 0;
    }
    if (k->main < s->at) {
        s->fn(s->ctx, mod, index_key_weight(k), true);
        return false;
    }
    bool alone = k->create == 0 && (k->past == NULL || k->past->count == 0);
    return !alone || !index_orphan_add(s->x, mod, index_key_weight(k));
}

/* Compacts the slots [path->slot, end) of the path's leaf. The path is void afterwards. */
static void leaf_compact(const struct sweep *s, struct index_path *path, uint32_t end)
{
    struct index_leaf *leaf = path->leaf;
    struct index_key *dead[NODE_FANOUT];
    uint32_t dead_count = 0;
    uint32_t kept = path->slot;
    for (uint32_t i = path->slot; i < end; i++) {
        struct index_key *k = leaf->keys[i];
        if (key_compact(s, k)) {
            leaf->keys[kept] = k;
            leaf->node.heads[kept] = leaf->node.heads[i];
            kept++;
        } else {
            dead[dead_count++] = k;
        }
    }
    if (dead_count > 0) {
        path->slot = kept;
        index_tree_remove(s->x, path, dead_count);
    }
    for (uint32_t i = 0; i < dead_count; i++) {
        index_key_free(s->x, dead[i]);
    }
}

bool index_sweep(struct index *x, struct buf *cursor, int64_t at, uint32_t keys, index_swept_fn *fn,
                 void *ctx)
{
    struct sweep s = {x, at, fn, ctx, (uint64_t) keys * REVISIONS_PER_KEY};
    memset(x->hints, 0, sizeof x->hints);
    if (!orphans_compact(&s)) { /* first, because their keys may have newer revisions by now */
        return true;
    }
    while (keys > 0) {
        struct index_path path;
        if (index_tree_find(x, cursor->size > 0 ? buf_bytes(cursor) : bytes_str(""), &path)) {
            path.slot++;
        }
        const struct index_leaf *leaf = path.leaf;
        uint32_t slot = path.slot;
        while (leaf != NULL && slot >= leaf->node.count) {
            leaf = leaf->next;
            slot = 0;
        }
        if (leaf == NULL) {
            return false;
        }
        if (leaf != path.leaf) {
            (void) index_tree_find(x, index_key_bytes(leaf->keys[slot]), &path);
        }
        uint32_t left = leaf->node.count - path.slot;
        uint32_t count = left < keys ? left : keys;
        count = pasts_compact(&s, path.leaf->keys + path.slot, count);
        if (count == 0) {
            break;
        }
        buf_clear(cursor);
        /* Keys are bounded by the request size, far below the cursor's limit. */
        int err = buf_append_bytes(cursor, index_key_bytes(path.leaf->keys[path.slot + count - 1]));
        ASSERT(err == OK);
        leaf_compact(&s, &path, path.slot + count);
        keys -= count;
    }
    return true;
}

/* Keys and live keys of a leaf, checked against its neighbours. */
static uint64_t leaf_verify(const struct index_leaf *leaf, struct bytes *last)
{
    uint64_t live = 0;
    for (uint32_t i = 0; i < leaf->node.count; i++) {
        const struct index_key *k = leaf->keys[i];
        struct bytes key = index_key_bytes(k);
        ASSERT(last->data == NULL || bytes_compare(*last, key) < 0);
        ASSERT(index_leaf_lower(leaf, key) == i);
        ASSERT(k->create < 0 || (k->version != 0) == (k->create != 0));
        live += index_key_live(k);
        *last = key;
    }
    return live;
}

void index_verify(const struct index *x)
{
    struct index_path path = {.depth = 0};
    const struct index_node *n = x->root;
    uint64_t size = 0;
    uint64_t live = 0;
    struct bytes last = {NULL, 0};
    while (!n->leaf) {
        n = index_node_inner(n)->children[0];
    }
    for (const struct index_leaf *leaf = index_node_leaf(n); leaf != NULL; leaf = leaf->next) {
        uint64_t in_leaf = leaf_verify(leaf, &last);
        size += leaf->node.count;
        live += in_leaf;
        if (leaf->node.count == 0) {
            continue;
        }
        ASSERT(index_tree_find(x, index_key_bytes(leaf->keys[0]), &path));
        ASSERT(path.leaf == leaf);
        for (uint32_t i = 0; i < path.depth; i++) {
            const struct index_inner *inner = path.inner[i];
            uint64_t below = 0;
            const struct index_node *child = inner->children[path.child[i]];
            if (child->leaf) {
                below = in_leaf;
            } else {
                for (uint32_t j = 0; j < child->count; j++) {
                    below += index_node_inner(child)->live[j];
                }
            }
            ASSERT(inner->live[path.child[i]] == below);
        }
    }
    ASSERT(size == x->size);
    ASSERT(live == x->live);
}
