/*
 * index_internal.h - the tree behind kv/index/index.h, shared by index*.c only.
 *
 * Every node lies between two fences, the separators left and right of it on the way from the root;
 * all keys in it, and every key searched in it, begin with what the fences have in common.
 * `prefix` is that many bytes (or fewer), and heads[i] the next four bytes of key i, big-endian and
 * padded with zeros. Equal heads decide nothing: then the keys themselves are compared.
 *
 * The root has no fences, and keys often begin alike. So an inner node whose heads would all be
 * equal is `tight`: its prefix is what its separators have in common, and a search checks that
 * first.
 */
#ifndef SYNOD_KV_INDEX_INDEX_INTERNAL_H
#define SYNOD_KV_INDEX_INDEX_INTERNAL_H

#include "kv/index/index.h"

enum {
    NODE_FANOUT = 64,
    NODE_MERGE_BELOW = 16, /* a node that shrank below this looks for a neighbour ... */
    NODE_MERGE_MAX = 48,   /* ... with which it has at most this much together */
    TREE_DEPTH_MAX = 24,   /* inner levels; each splits at 32 at least */
    HINTS_COUNT = 128,
};

struct index_past_rev {
    int64_t main;
    uint32_t sub;
    uint32_t tombstone : 1;
    uint32_t weight : 31;
};

/* What most keys do not have: a lease, a great weight, and older revisions, oldest first. */
struct index_past {
    int64_t lease;
    uint32_t weight : 31;       /* if the key says WEIGHT_GREAT */
    uint32_t lease_changed : 1; /* An old put since the key's creation may have another lease. */
    uint32_t count;
    uint32_t capacity;
    uint32_t swept; /* a sweep has named this many of the first revisions, but not dropped them */
    struct index_past_rev revs[];
};

/* A key and its newest revision. A tombstone needs neither `create` nor `version`, so it usually
 * keeps the put that it has deleted there (index_key_deleted), and a delete allocates nothing. */
struct index_key {
    int64_t main;
    int64_t create;        /* 0 or less: tombstone */
    uint64_t version : 48; /* A million puts a second take nine years to fill it */
    uint64_t weight : 16;
    struct index_past *past;
    uint32_t sub;
    uint32_t size;
    uint8_t key[];
};

enum { WEIGHT_GREAT = UINT16_MAX };

static inline bool index_key_live(const struct index_key *k)
{
    return k->create > 0;
}

/* Returns the put that a tombstone holds, which follows all of its past. Its main is 0 or less if
 * the key holds none. */
static inline struct index_past_rev index_key_deleted(const struct index_key *k)
{
    const uint64_t packed = k->version;
    return (struct index_past_rev) {-k->create, (uint32_t) (packed >> 16), 0, (uint16_t) packed};
}

/* Returns what malloc takes for this many bytes. The difference matters for small keys. */
static inline size_t heap_size(size_t size)
{
    return (size + sizeof(size_t) + 15) & ~(size_t) 15;
}

static inline size_t index_past_size(uint32_t capacity)
{
    return sizeof(struct index_past) + capacity * sizeof(struct index_past_rev);
}

/* Growing pasts move, and the gaps that they leave in the heap add up to nearly a third of them. */
static inline size_t index_past_memory(uint32_t capacity)
{
    return heap_size(index_past_size(capacity)) + capacity * sizeof(struct index_past_rev) / 3;
}

static inline uint32_t index_key_weight(const struct index_key *k)
{
    return k->weight == WEIGHT_GREAT ? k->past->weight : (uint32_t) k->weight;
}

/* A key that divides two children; the tree's own, it need not be in any leaf. */
struct index_sep {
    uint32_t size;
    uint8_t key[];
};

struct index_node {
    uint16_t count; /* keys of a leaf, children of an inner node */
    bool leaf;
    bool tight;
    uint32_t prefix;
    int64_t changed;             /* no key below came to life or died after this revision */
    uint32_t heads[NODE_FANOUT]; /* inner: of seps, so heads[0] is not used */
};

struct index_leaf {
    struct index_node node;
    struct index_leaf *next;
    struct index_key *keys[NODE_FANOUT];
};

struct index_inner {
    struct index_node node;
    struct index_node *children[NODE_FANOUT];
    struct index_sep *seps[NODE_FANOUT]; /* children[i] holds keys >= seps[i], i > 0 */
    uint64_t live[NODE_FANOUT];          /* live keys below children[i] */
};

/* Where a key with this hash was found lately. */
struct index_hint {
    uint32_t hash;
    struct index_key *key;
};

/* Tombstones that are all that a compaction has left of their keys, oldest first. No lookup needs
 * them, so the keys are gone, but a later sweep still has to name them. */
struct index_orphans {
    struct index_past_rev *revs;
    uint32_t named; /* a sweep has named this many of the first ones */
    uint32_t count;
    uint32_t capacity;
};

struct index {
    struct index_node *root;
    uint64_t live;
    uint64_t size;
    size_t bytes; /* of nodes, separators, keys and pasts */
    struct index_orphans orphans;
    struct index_hint hints[HINTS_COUNT]; /* by hash; a sweep clears them */
};

/* The way from the root to a slot of a leaf. */
struct index_path {
    struct index_inner *inner[TREE_DEPTH_MAX];
    uint32_t child[TREE_DEPTH_MAX];
    uint32_t depth; /* inner nodes on the way */
    struct index_leaf *leaf;
    uint32_t slot;
};

static inline struct index_leaf *index_node_leaf(const struct index_node *n)
{
    return (struct index_leaf *) (uintptr_t) n;
}

static inline struct index_inner *index_node_inner(const struct index_node *n)
{
    return (struct index_inner *) (uintptr_t) n;
}

static inline struct bytes index_key_bytes(const struct index_key *k)
{
    return bytes_of(k->key, k->size);
}

/* Whether it has every key from its first one on. */
static inline bool index_range_open(const struct index_range *range)
{
    return range->end.size == 1 && range->end.data[0] == 0;
}

/* Whether the key was live before this revision; then *ret_item is its state there. */
bool index_key_item(const struct index_key *k, struct revision before, struct index_item *ret_item);

/* Returns the next key of the range, whether it is live or not, or NULL at the end. */
const struct index_key *index_cursor_step(struct index_cursor *c);

/* The first slot of the leaf whose key is >= `key`, which lies between the leaf's fences. */
uint32_t index_leaf_lower(const struct index_leaf *leaf, struct bytes key);

/* The child that `key` belongs to. */
uint32_t index_inner_child(const struct index_inner *inner, struct bytes key);

/* The way to where `key` is or would be; true when it is there. */
bool index_tree_find(const struct index *x, struct bytes key, struct index_path *ret_path);

/* For each of some keys, INDEX_AHEAD_MAX at most: its entry if it has one, else another or NULL. */
void index_tree_find_many(const struct index *x, const struct bytes *keys, uint32_t count,
                          struct index_key **ret_found);

/* Adds the key as a tombstone of main 0, where index_tree_find has missed it. Then the path leads
 * to it. */
struct index_key *index_tree_insert(struct index *x, struct bytes key, struct index_path *path);

/* Removes `count` slots of the path's leaf, from its slot on. Their keys are not live, and the
 * caller frees them. The path is void afterwards. */
void index_tree_remove(struct index *x, struct index_path *path, uint32_t count);

/* The live counts along the path go up (live) or down by one. */
void index_path_count(struct index *x, const struct index_path *path, bool live, int64_t revision);

/* The first frees what a key has beside its newest revision, the second the key itself. */
void index_past_free(struct index *x, struct index_key *k);
void index_key_free(struct index *x, struct index_key *k);

/* Adds a tombstone to the orphans. Returns false if they have a newer one. */
bool index_orphan_add(struct index *x, struct revision mod, uint32_t weight);

/* An empty leaf as the whole tree. */
void index_tree_init(struct index *x);
/* Frees the last leaf with its keys, and the inner nodes that this leaves empty. The tree is no
 * longer valid then. The root is NULL at the end. */
void index_tree_shed(struct index *x);

#endif
