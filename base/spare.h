/*
 * spare.h - small blocks that a thread has freed, kept for its next allocations.
 *
 * A turn of the loop makes the objects of hundreds of calls, and a later turn frees them. malloc
 * keeps only 7 blocks of a size at hand; it merges the others and cuts them apart again. All blocks
 * are malloc's own: free and realloc take those of spare_alloc, and spare_free takes those of
 * malloc.
 */
#ifndef SYNOD_BASE_SPARE_H
#define SYNOD_BASE_SPARE_H

#include <stdbool.h>
#include <stddef.h>

enum {
    SPARE_BLOCK_MAX = 1024,       /* a block for more bytes is not kept */
    SPARE_KEPT_BYTES = 256 * 1024 /* of each of the 64 sizes */
};

/* From now on the calling thread keeps blocks, until the process ends: this is for a main. Under
 * AddressSanitizer it does nothing and returns false, so that each use after spare_free is seen. */
bool spare_start(void);

/* As xmalloc, and as xcalloc for one element. Any thread. */
void *spare_alloc(size_t size) __attribute__((malloc, returns_nonnull));
void *spare_zalloc(size_t size) __attribute__((malloc, returns_nonnull));

/* As free. Any thread. */
void spare_free(void *block);

#endif
