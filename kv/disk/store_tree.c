/*
 * store_tree.c - rows in key order, in a search tree that is shared instead of copied.
 *
 * A treap: a search tree by key and a heap by priority, which is a hash of the key, so that its
 * shape depends on nothing but the keys in it. Equal keys have equal priorities, so a walk to the
 * place of a key meets the node that has it before the place where a new one would go.
 */

#include "kv/disk/store_tree.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash/hash.h"
#include "base/hash/secret.h"
#include "base/mem.h"
#include "kv/disk/store_internal.h"

struct tree_node {
    uint64_t priority;
    struct store_row *row;
    struct tree_node *left;
    struct tree_node *right;
    uint32_t refs;
};

struct store_row *store_row_new(struct bytes key, struct bytes value, bool deleted)
{
    ASSERT(key.size <= UINT32_MAX);
    ASSERT(value.size <= UINT32_MAX);
    struct store_row *r = xmalloc(sizeof *r + key.size + value.size);
    r->refs = 1;
    r->key_size = (uint32_t) key.size;
    r->value_size = (uint32_t) value.size;
    r->deleted = deleted;
    r->priority = hash64_bytes(process_secret, key);
    if (key.size > 0) {
        memcpy(r->data, key.data, key.size);
    }
    if (value.size > 0) {
        memcpy(r->data + key.size, value.data, value.size);
    }
    return r;
}

struct store_row *store_row_ref(struct store_row *r)
{
    if (r != NULL) {
        r->refs++;
    }
    return r;
}

void store_row_unref(struct store_row *r)
{
    if (r == NULL) {
        return;
    }
    ASSERT(r->refs > 0);
    r->refs--;
    if (r->refs == 0) {
        free(r);
    }
}

int store_row_get(const struct store_row *r, struct buf *ret_value)
{
    return r == NULL ? ERR_NOT_FOUND : store_value_give(store_row_value(r), ret_value);
}

void store_row_show(const struct store_row *r, struct store_iter *it)
{
    it->valid = r != NULL;
    if (r != NULL) {
        it->key = store_row_key(r);
        it->value = store_row_value(r);
    }
}

static struct tree_node *node_ref(struct tree_node *n)
{
    if (n != NULL) {
        n->refs++;
    }
    return n;
}

/* Drops a reference. Nodes whose last one went wait in a list, linked through `left`, until their
 * left side is done, so that nothing recurses. */
static void node_unref(struct tree_node *n)
{
    struct tree_node *pending = NULL;
    for (;;) {
        if (n != NULL) {
            ASSERT(n->refs > 0);
            n->refs--;
        }
        if (n != NULL && n->refs == 0) {
            struct tree_node *left = n->left;
            n->left = pending;
            pending = n;
            n = left;
            continue;
        }
        if (pending == NULL) {
            return;
        }
        struct tree_node *dead = pending;
        pending = dead->left;
        n = dead->right;
        store_row_unref(dead->row);
        free(dead);
    }
}

/* Gives a node that only the caller refers to, in exchange for the reference to `n`. */
static struct tree_node *own(struct tree_node *n)
{
    if (n->refs == 1) {
        return n;
    }
    struct tree_node *copy = xmalloc(sizeof *copy);
    *copy = *n;
    copy->refs = 1;
    store_row_ref(copy->row);
    node_ref(copy->left);
    node_ref(copy->right);
    n->refs--; /* Not the last one. */
    return copy;
}

void store_tree_copy(struct store_tree *to, const struct store_tree *from)
{
    struct tree_node *root = node_ref(from->root);
    node_unref(to->root);
    *to = *from;
    to->root = root;
}

void store_tree_clear(struct store_tree *t)
{
    node_unref(t->root);
    memset(t, 0, sizeof *t);
}

static uint64_t row_bytes(const struct store_row *r)
{
    return (uint64_t) r->key_size + r->value_size;
}

/* Links a node for a row that is not there at the place where the heap wants it. */
static void insert_at(struct tree_node **link, struct store_row *row)
{
    struct tree_node *added = xmalloc(sizeof *added);
    added->priority = row->priority;
    added->row = store_row_ref(row);
    added->refs = 1;
    /* What is below goes left or right of the new node, by key. */
    struct tree_node *rest = *link;
    struct tree_node **lower = &added->left;
    struct tree_node **higher = &added->right;
    while (rest != NULL) {
        rest = own(rest);
        if (bytes_compare(store_row_key(rest->row), store_row_key(row)) < 0) {
            *lower = rest;
            lower = &rest->right;
            rest = rest->right;
        } else {
            *higher = rest;
            higher = &rest->left;
            rest = rest->left;
        }
    }
    *lower = NULL;
    *higher = NULL;
    *link = added;
}

static void tree_put(struct store_tree *t, struct store_row *row)
{
    const struct bytes key = store_row_key(row);
    struct tree_node **link = &t->root;
    t->bytes += row_bytes(row);
    while (*link != NULL && (*link)->priority >= row->priority) {
        struct tree_node *n = own(*link);
        *link = n;
        int order = bytes_compare(key, store_row_key(n->row));
        if (order == 0) {
            t->bytes -= row_bytes(n->row);
            store_row_ref(row);
            store_row_unref(n->row);
            n->row = row;
            return;
        }
        link = order < 0 ? &n->left : &n->right;
    }
    t->rows++;
    insert_at(link, row);
}

/* Takes out a row that is there. */
static void tree_remove(struct store_tree *t, struct bytes key)
{
    struct tree_node **link = &t->root;
    struct tree_node *gone = NULL;
    while (gone == NULL) {
        ASSERT(*link != NULL);
        struct tree_node *n = own(*link);
        *link = n;
        int order = bytes_compare(key, store_row_key(n->row));
        if (order == 0) {
            gone = n;
        } else {
            link = order < 0 ? &n->left : &n->right;
        }
    }
    struct tree_node *left = gone->left;
    struct tree_node *right = gone->right;
    while (left != NULL && right != NULL) {
        if (left->priority >= right->priority) {
            left = own(left);
            *link = left;
            link = &left->right;
            left = left->right;
        } else {
            right = own(right);
            *link = right;
            link = &right->left;
            right = right->left;
        }
    }
    *link = left != NULL ? left : right;
    gone->left = NULL;
    gone->right = NULL;
    t->rows--;
    t->bytes -= row_bytes(gone->row);
    node_unref(gone);
}

void store_tree_apply(struct store_tree *t, struct store_row *row)
{
    if (!row->deleted) {
        tree_put(t, row);
    } else if (store_tree_find(t, store_row_key(row)) != NULL) {
        tree_remove(t, store_row_key(row));
    }
}

struct store_row *store_tree_seek(const struct store_tree *t, struct bytes key, bool behind)
{
    struct store_row *best = NULL;
    for (const struct tree_node *n = t->root; n != NULL;) {
        int order = bytes_compare(store_row_key(n->row), key);
        if (order > 0 || (order == 0 && !behind)) {
            best = n->row;
            n = n->left;
        } else {
            n = n->right;
        }
    }
    return best;
}

void store_tree_put(struct store_tree *t, struct bytes key, struct bytes value, bool deleted)
{
    struct store_row *row = store_row_new(key, value, deleted);
    store_tree_apply(t, row);
    store_row_unref(row);
}

struct store_row *store_tree_find(const struct store_tree *t, struct bytes key)
{
    struct store_row *row = store_tree_seek(t, key, false);
    return row != NULL && bytes_equal(store_row_key(row), key) ? row : NULL;
}
