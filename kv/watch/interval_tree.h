/*
 * interval_tree.h - ranges of keys, found by the keys that they cover. A treap ordered by the
 * beginning, in which each node knows the highest end below it (Cormen et al., 14.3). Intrusive:
 * it allocates nothing. A tree is the pointer to its root, NULL when empty.
 */
#ifndef SYNOD_KV_WATCH_INTERVAL_TREE_H
#define SYNOD_KV_WATCH_INTERVAL_TREE_H

#include <stdbool.h>

#include "base/bytes.h"

struct interval {
    struct bytes begin; /* the caller sets these three */
    struct bytes end;   /* the first key behind it; empty: there is none */
    uint64_t priority;  /* looks random */
    struct interval *parent;
    struct interval *child[2];
    const struct interval *highest; /* has the highest end in this subtree */
};

static inline bool interval_ends_after(const struct interval *i, struct bytes key)
{
    return i->end.size == 0 || bytes_compare(i->end, key) > 0;
}

void interval_insert(struct interval **tree, struct interval *i);
void interval_remove(struct interval **tree, struct interval *i);

/* Walks the intervals that cover any key from `first` to `last`, by their beginnings. Gives the one
 * behind `after`, or the first one for NULL; NULL at the end. */
struct interval *interval_next(struct interval *tree, struct bytes first, struct bytes last,
                               struct interval *after);

/* Walks all intervals, parents first. Returns the one after `i`, the first for NULL, and NULL at
 * the end. */
struct interval *interval_after(struct interval *tree, struct interval *i);

#endif
