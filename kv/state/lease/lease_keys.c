/* lease_keys.c - a search tree by key that is also a heap by a hash of the key. */
#include "kv/state/lease/lease_keys.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/hash/hash.h"
#include "base/hash/secret.h"
#include "base/mem.h"

struct lease_key {
    struct lease_key *left;
    struct lease_key *right;
    const uint8_t *data;
    uint32_t size;
    uint32_t priority; /* no node below has a higher one */
};

static struct bytes key_of(const struct lease_key *node)
{
    return bytes_of(node->data, node->size);
}

void lease_keys_add(struct lease_keys *keys, struct bytes key)
{
    struct lease_key *node = xmalloc(sizeof *node);
    node->data = key.data;
    node->size = (uint32_t) key.size;
    node->priority = (uint32_t) hash64_bytes(process_secret, key);
    struct lease_key **link = &keys->root;
    while (*link != NULL && (*link)->priority > node->priority) {
        link = bytes_compare(key, key_of(*link)) < 0 ? &(*link)->left : &(*link)->right;
    }
    /* The new node takes the place of a subtree, which it splits into its two children. */
    struct lease_key **lower = &node->left;
    struct lease_key **higher = &node->right;
    for (struct lease_key *rest = *link; rest != NULL;) {
        if (bytes_compare(key_of(rest), key) < 0) {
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
    *link = node;
    keys->count++;
    keys->bytes += key.size;
}

/* Frees the node at this link, and merges its two children in its place. */
static void node_remove(struct lease_keys *keys, struct lease_key **link)
{
    keys->bytes -= (*link)->size;
    struct lease_key *lower = (*link)->left;
    struct lease_key *higher = (*link)->right;
    free(*link);
    while (lower != NULL && higher != NULL) {
        if (lower->priority > higher->priority) {
            *link = lower;
            link = &lower->right;
            lower = lower->right;
        } else {
            *link = higher;
            link = &higher->left;
            higher = higher->left;
        }
    }
    *link = lower != NULL ? lower : higher;
    keys->count--;
}

void lease_keys_remove(struct lease_keys *keys, struct bytes key)
{
    struct lease_key **link = &keys->root;
    for (;;) {
        ASSERT(*link != NULL);
        int order = bytes_compare(key, key_of(*link));
        if (order == 0) {
            node_remove(keys, link);
            return;
        }
        link = order < 0 ? &(*link)->left : &(*link)->right;
    }
}

static struct bytes first_key(const struct lease_keys *keys, struct bytes bound, bool inclusive)
{
    struct bytes found = {0};
    for (const struct lease_key *node = keys->root; node != NULL;) {
        int order = bytes_compare(key_of(node), bound);
        if (order > 0 || (order == 0 && inclusive)) {
            found = key_of(node);
            node = node->left;
        } else {
            node = node->right;
        }
    }
    return found;
}

struct bytes lease_keys_from(const struct lease_keys *keys, struct bytes from)
{
    return first_key(keys, from, true);
}

struct bytes lease_keys_after(const struct lease_keys *keys, struct bytes key)
{
    return first_key(keys, key, false);
}

struct bytes lease_keys_last(const struct lease_keys *keys)
{
    const struct lease_key *node = keys->root;
    while (node->right != NULL) {
        node = node->right;
    }
    return key_of(node);
}

void lease_keys_shed(struct lease_keys *keys)
{
    struct lease_key **link = &keys->root;
    while ((*link)->left != NULL) {
        link = &(*link)->left;
    }
    node_remove(keys, link);
}
