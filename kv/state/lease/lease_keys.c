/* lease_keys.c - a search tree by key that is also a heap by a hash of the key. */
#include "kv/state/lease/lease_keys.h"

#include <stdlib.h>

#include "base/assert.h"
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
    node->priority = (uint32_t) secret_hash(key);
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

struct bytes lease_keys_from(const struct lease_keys *keys, struct bytes from)
{
    struct bytes found = {0};
    for (const struct lease_key *node = keys->root; node != NULL;) {
        if (bytes_compare(key_of(node), from) >= 0) {
            found = key_of(node);
            node = node->left;
        } else {
            node = node->right;
        }
    }
    return found;
}

uint32_t lease_keys_after(const struct lease_keys *keys, struct bytes key,
                          struct bytes ret_keys[LEASE_KEYS_BATCH])
{
    /* This stack holds the ancestors that are still to come. If it overflows, it loses its oldest
     * nodes, which come after a whole batch of others and so are not needed. */
    const struct lease_key *path[LEASE_KEYS_BATCH];
    uint32_t depth = 0;
    uint32_t count = 0;
    for (const struct lease_key *node = keys->root; count < LEASE_KEYS_BATCH;) {
        if (node == NULL && depth == 0) {
            break;
        }
        if (node == NULL) {
            node = path[--depth % LEASE_KEYS_BATCH];
            ret_keys[count++] = key_of(node);
            node = node->right;
        } else if (count > 0 || bytes_compare(key_of(node), key) > 0) {
            path[depth++ % LEASE_KEYS_BATCH] = node;
            node = node->left;
        } else {
            node = node->right;
        }
    }
    return count;
}

void lease_keys_shed(struct lease_keys *keys)
{
    struct lease_key **link = &keys->root;
    while ((*link)->left != NULL) {
        link = &(*link)->left;
    }
    node_remove(keys, link);
}
