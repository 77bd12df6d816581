/*
 * cut_space.c - orbits of sets of directed cuts. See cut_space.h.
 */
#include "lab/compare/cut_space.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"

enum { ORBIT_MAX = 120 }; /* 5! renamings */

uint32_t cut_space_links(uint32_t nodes)
{
    ASSERT(nodes >= 2 && nodes <= CUT_NODES_MAX);
    return nodes * (nodes - 1);
}

uint32_t cut_space_bit(uint32_t nodes, uint32_t from, uint32_t to)
{
    ASSERT(from >= 1 && from <= nodes);
    ASSERT(to >= 1 && to <= nodes);
    ASSERT(from != to);
    return (from - 1) * (nodes - 1) + (to < from ? to - 1 : to - 2);
}

/* The mask when nodes x and x + 1 take each other's names. */
static uint32_t swapped(uint32_t nodes, uint32_t cuts, uint32_t x)
{
    uint32_t image = 0;
    for (uint32_t a = 1; a <= nodes; a++) {
        for (uint32_t b = 1; b <= nodes; b++) {
            uint32_t from = a == x ? x + 1 : a == x + 1 ? x : a;
            uint32_t to = b == x ? x + 1 : b == x + 1 ? x : b;
            if (a != b && (cuts >> cut_space_bit(nodes, a, b) & 1) != 0) {
                image |= UINT32_C(1) << cut_space_bit(nodes, from, to);
            }
        }
    }
    return image;
}

/* Marks all that swaps of neighbours make of these cuts, which is every renaming; how many. */
static uint32_t mark_orbit(uint32_t nodes, bool marked, uint32_t cuts, uint8_t *seen)
{
    uint32_t orbit[ORBIT_MAX] = {cuts};
    uint32_t size = 1;
    seen[cuts] = 1;
    for (uint32_t i = 0; i < size; i++) {
        for (uint32_t x = marked ? 2 : 1; x < nodes; x++) {
            uint32_t image = swapped(nodes, orbit[i], x);
            if (seen[image] == 0) {
                ASSERT(size < ORBIT_MAX);
                seen[image] = 1;
                orbit[size++] = image;
            }
        }
    }
    return size;
}

uint32_t cut_space_classes(uint32_t nodes, bool marked, struct cut_class **ret_classes)
{
    uint32_t masks = UINT32_C(1) << cut_space_links(nodes);
    uint8_t *seen = xcalloc(masks, 1);
    struct cut_class *classes = NULL;
    uint32_t count = 0;
    for (uint32_t cuts = 0; cuts < masks; cuts++) {
        if (seen[cuts] == 0) {
            classes = xrealloc(classes, (count + 1) * sizeof *classes);
            classes[count++] = (struct cut_class){cuts, mark_orbit(nodes, marked, cuts, seen)};
        }
    }
    free(seen);
    *ret_classes = classes;
    return count;
}

static bool linked_both_ways(uint32_t nodes, uint32_t cuts, uint32_t set)
{
    for (uint32_t a = 1; a <= nodes; a++) {
        for (uint32_t b = 1; b <= nodes; b++) {
            bool both = (set >> (a - 1) & 1) != 0 && (set >> (b - 1) & 1) != 0;
            if (a != b && both && (cuts >> cut_space_bit(nodes, a, b) & 1) != 0) {
                return false;
            }
        }
    }
    return true;
}

uint32_t cut_space_core(uint32_t nodes, uint32_t cuts)
{
    uint32_t best = 1;
    int best_size = 1;
    for (uint32_t set = 1; set < UINT32_C(1) << nodes; set++) {
        int size = __builtin_popcount(set);
        if (size > best_size && linked_both_ways(nodes, cuts, set)) {
            best = set;
            best_size = size;
        }
    }
    return best;
}

bool cut_space_has_core(uint32_t nodes, uint32_t cuts)
{
    return 2 * (uint32_t) __builtin_popcount(cut_space_core(nodes, cuts)) > nodes;
}

bool cut_space_has_hub(uint32_t nodes, uint32_t cuts)
{
    for (uint32_t a = 1; a <= nodes; a++) {
        uint32_t links = 1;
        for (uint32_t b = 1; b <= nodes; b++) {
            uint32_t pair = UINT32_C(1) << (a - 1) | UINT32_C(1) << (b - 1);
            links += a != b && linked_both_ways(nodes, cuts, pair) ? 1 : 0;
        }
        if (2 * links > nodes) {
            return true;
        }
    }
    return false;
}
