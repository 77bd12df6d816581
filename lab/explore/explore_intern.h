/*
 * explore_intern.h - equal byte strings get equal numbers: 0, 1, 2 ... in the order in which they
 * were first seen.
 *
 * A state of the cluster is made of a few such numbers, so that millions fit into memory, and two
 * states are equal exactly if their numbers are.
 */
#ifndef SYNOD_LAB_EXPLORE_EXPLORE_INTERN_H
#define SYNOD_LAB_EXPLORE_EXPLORE_INTERN_H

#include <stdbool.h>
#include <stdint.h>

#include "base/bytes.h"

struct intern_item {
    uint64_t hash;
    uint64_t offset;
    uint32_t size;
};

struct intern {
    struct intern_item *items;
    uint32_t count;
    uint8_t *bytes;
    uint64_t used;
    uint64_t room;
    uint64_t *table; /* half of the hash, and the number + 1 below it; 0: free */
    uint64_t mask;
};

void intern_init(struct intern *t);
void intern_release(struct intern *t);

/* The number of these bytes; *ret_fresh (may be NULL) tells whether it is new. */
uint32_t intern_put(struct intern *t, struct bytes bytes, bool *ret_fresh);

/* The bytes of a number, 8-aligned, valid until the next put; and their hash, the same in every
 * run. */
struct bytes intern_get(const struct intern *t, uint32_t number);
uint64_t intern_hash(const struct intern *t, uint32_t number);

/* Makes room for one more element in an array that grows only by this, and returns it. */
void *row_grow(void *at, uint64_t count, size_t size);

#endif
