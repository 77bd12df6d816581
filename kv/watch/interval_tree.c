/*
 * interval_tree.c - see interval_tree.h.
 */
#include "kv/watch/interval_tree.h"

enum { LEFT, RIGHT };

static void update(struct interval *i)
{
    i->highest = i;
    for (int side = LEFT; side <= RIGHT; side++) {
        const struct interval *child = i->child[side];
        if (child != NULL && i->highest->end.size > 0 &&
            interval_ends_after(child->highest, i->highest->end)) {
            i->highest = child->highest;
        }
    }
}

static void update_to_root(struct interval *i)
{
    for (; i != NULL; i = i->parent) {
        update(i);
    }
}

static int side_of(const struct interval *i)
{
    return i->parent->child[RIGHT] == i ? RIGHT : LEFT;
}

static struct interval **link_to(struct interval **tree, const struct interval *i)
{
    return i->parent == NULL ? tree : &i->parent->child[side_of(i)];
}

static void attach(struct interval *i, struct interval *parent, struct interval **link)
{
    *link = i;
    if (i != NULL) {
        i->parent = parent;
    }
}

/* Makes the node the parent of its parent. The caller updates it and all above it. */
static void rotate_up(struct interval **tree, struct interval *i)
{
    struct interval *parent = i->parent;
    int side = side_of(i);
    attach(i, parent->parent, link_to(tree, parent));
    attach(i->child[!side], parent, &parent->child[side]);
    attach(parent, i, &i->child[!side]);
    update(parent);
}

void interval_insert(struct interval **tree, struct interval *i)
{
    struct interval *parent = NULL;
    struct interval **link = tree;
    while (*link != NULL) {
        parent = *link;
        /* Equal beginnings need an order that has nothing to do with the priority. Arrival may. */
        int order = bytes_compare(i->begin, parent->begin);
        bool left = order != 0 ? order < 0 : (uint32_t) i->priority < (uint32_t) parent->priority;
        link = &parent->child[left ? LEFT : RIGHT];
    }
    i->child[LEFT] = NULL;
    i->child[RIGHT] = NULL;
    attach(i, parent, link);
    while (i->parent != NULL && i->parent->priority < i->priority) {
        rotate_up(tree, i);
    }
    update_to_root(i);
}

void interval_remove(struct interval **tree, struct interval *i)
{
    struct interval **child = i->child;
    while (child[LEFT] != NULL && child[RIGHT] != NULL) {
        rotate_up(tree, child[child[LEFT]->priority > child[RIGHT]->priority ? LEFT : RIGHT]);
    }
    attach(child[child[LEFT] != NULL ? LEFT : RIGHT], i->parent, link_to(tree, i));
    update_to_root(i->parent);
}

/* The first node of the subtree, leaving out subtrees that end before the key. */
static struct interval *leftmost(struct interval *i, struct bytes key)
{
    struct interval *found = NULL;
    for (; i != NULL && interval_ends_after(i->highest, key); i = i->child[LEFT]) {
        found = i;
        __builtin_prefetch(i->child[RIGHT]); /* a walk waits for memory, and little else */
    }
    return found;
}

static struct interval *successor(struct interval *i, struct bytes key)
{
    struct interval *below = leftmost(i->child[RIGHT], key);
    if (below != NULL) {
        return below;
    }
    while (i->parent != NULL && side_of(i) == RIGHT) {
        i = i->parent;
    }
    return i->parent;
}

struct interval *interval_next(struct interval *tree, struct bytes first, struct bytes last,
                               struct interval *after)
{
    struct interval *i = after == NULL ? leftmost(tree, first) : successor(after, first);
    for (; i != NULL && bytes_compare(i->begin, last) <= 0; i = successor(i, first)) {
        if (interval_ends_after(i, first)) {
            return i;
        }
    }
    return NULL;
}

struct interval *interval_after(struct interval *tree, struct interval *i)
{
    if (i == NULL || i->child[0] != NULL) {
        return i == NULL ? tree : i->child[0];
    }
    for (const struct interval *from = NULL; i != NULL; from = i, i = i->parent) {
        if (i->child[1] != NULL && i->child[1] != from) {
            return i->child[1];
        }
    }
    return NULL;
}
