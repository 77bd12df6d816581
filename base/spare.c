/*
 * spare.c - a stack of free blocks for each size; the sizes are those of glibc's malloc.
 */

#include "base/spare.h"

#include <malloc.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

/* A block on shelf i has at least SMALLEST + i * STEP bytes. */
enum { SMALLEST = 24, STEP = 16, SHELVES = (SPARE_BLOCK_MAX - SMALLEST + STEP - 1) / STEP + 1 };

struct shelf {
    void *top;   /* each block begins with the address of the next */
    size_t room; /* for more blocks */
};

static _Thread_local struct shelf shelves[SHELVES];

/* Only a program with AddressSanitizer has it, whichever compiler made it. */
void __asan_init(void) __attribute__((weak));

bool spare_start(void)
{
    if (__asan_init != NULL) {
        return false;
    }
    for (size_t i = 0; i < SHELVES; i++) {
        shelves[i].room = SPARE_KEPT_BYTES / (SMALLEST + i * STEP);
    }
    return true;
}

void *spare_alloc(size_t size)
{
    size_t i = size <= SMALLEST ? 0 : (size - SMALLEST - 1) / STEP + 1;
    if (i >= SHELVES || shelves[i].top == NULL) {
        return xmalloc(size);
    }
    void *block = shelves[i].top;
    memcpy(&shelves[i].top, block, sizeof block);
    __builtin_prefetch(shelves[i].top, 1);
    shelves[i].room++;
    return block;
}

void *spare_zalloc(size_t size)
{
    return memset(spare_alloc(size), 0, size);
}

void spare_free(void *block)
{
    if (block == NULL) {
        return;
    }
    size_t i = (malloc_usable_size(block) - SMALLEST) / STEP; /* a smaller one wraps */
    if (i >= SHELVES || shelves[i].room == 0) {
        free(block);
        return;
    }
    memcpy(block, &shelves[i].top, sizeof block);
    shelves[i].top = block;
    shelves[i].room--;
}
