/*
 * index_scan.c - walks that are cut into steps.
 *
 * An inner node knows how many keys are live below each child. Where no key came or went since the
 * revision of the walk, that number was the same then. So keys that are only counted cost nothing
 * there, and a client that pages at an old revision does not pay for the rest with each page.
 *
 * The recursion is as deep as the tree.
 */

#include "base/mem.h"
#include "kv/index/index_internal.h"

/* Which ends of the range lie within a node. */
struct edges {
    bool low;
    bool high;
};

static bool scan_leaf(const struct index_leaf *leaf, struct edges e, struct index_scan *s)
{
    uint32_t end = e.high ? index_leaf_lower(leaf, s->range.end) : leaf->node.count;
    uint32_t i = e.low ? index_leaf_lower(leaf, s->range.key) : 0;
    if (i < end && leaf->node.changed < s->before.main && s->budget > 0) {
        uint32_t counted = (uint32_t) u64_min(end - i, s->skip);
        uint32_t live = 0;
        for (uint32_t stop = i + counted; i < stop; i++) {
            live += index_key_live(leaf->keys[i]);
        }
        s->skip -= live;
        s->budget -= u64_min(s->budget, counted);
    }
    for (; i < end; i++) {
        struct index_item skipped;
        if (s->budget == 0 || (s->skip == 0 && s->take == 0)) {
            s->range.key = index_key_bytes(leaf->keys[i]);
            return false;
        }
        s->budget--;
        if (s->skip > 0) {
            s->skip -= index_key_item(leaf->keys[i], s->before, &skipped);
        } else if (index_key_item(leaf->keys[i], s->before, s->items)) {
            s->items++;
            s->take--;
        }
    }
    return true;
}

static bool scan_node(const struct index_node *n, struct edges e, struct index_scan *s)
{
    if (n->leaf) {
        return scan_leaf(index_node_leaf(n), e, s);
    }
    const struct index_inner *inner = index_node_inner(n);
    uint32_t first = e.low ? index_inner_child(inner, s->range.key) : 0;
    uint32_t last = e.high ? index_inner_child(inner, s->range.end) : n->count - 1U;
    bool quiet = n->changed < s->before.main;
    for (uint32_t i = first; i <= last; i++) {
        if (quiet && i > first) { /* the rule below, in the loop that a count spends its time in */
            uint64_t skip = s->skip;
            for (; i < last && inner->live[i] <= skip; i++) {
                skip -= inner->live[i];
            }
            s->skip = skip;
        }
        struct edges child = {e.low && i == first, e.high && i == last};
        if (!child.low && !child.high && inner->live[i] <= s->skip &&
            (quiet || inner->children[i]->changed < s->before.main)) {
            s->skip -= inner->live[i];
        } else if (!scan_node(inner->children[i], child, s)) {
            return false;
        }
    }
    return true;
}

bool index_scan(const struct index *x, struct index_scan *s)
{
    return scan_node(x->root, (struct edges){true, !index_range_open(&s->range)}, s);
}
