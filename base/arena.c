/*
 * arena.c - the bump allocator.
 *
 * Chunks form a list from the first to the newest. Small allocations come from `current`; one that
 * is larger than a chunk gets its own, linked in after `current`, whose rest stays in use.
 */

#include "base/arena.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/spare.h"

/* AddressSanitizer sees only whole chunks, unless the arena says which bytes are handed out. */
#if defined(__has_feature) && !defined(__SANITIZE_ADDRESS__)
#if __has_feature(address_sanitizer)
#define __SANITIZE_ADDRESS__ 1
#endif
#endif
#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/asan_interface.h>
#else
#define ASAN_POISON_MEMORY_REGION(at, size) ((void) 0)
#define ASAN_UNPOISON_MEMORY_REGION(at, size) ((void) 0)
#endif

struct arena_chunk {
    struct arena_chunk *next;
    size_t size; /* bytes in `data` */
    size_t used; /* bytes of `data` handed out */
    _Alignas(ARENA_ALIGN) uint8_t data[];
};

static struct arena_chunk *arena_chunk_new(size_t size)
{
    ASSERT(size <= SIZE_MAX - sizeof(struct arena_chunk));
    struct arena_chunk *c = spare_alloc(sizeof(struct arena_chunk) + size);
    *c = (struct arena_chunk){.size = size};
    ASAN_POISON_MEMORY_REGION(c->data, size);
    return c;
}

void arena_init(struct arena *a, size_t chunk_size, size_t size_max)
{
    ASSERT(chunk_size > 0);
    ASSERT(chunk_size <= SIZE_MAX - ARENA_ALIGN);
    a->first = NULL;
    a->current = NULL;
    a->chunk_size = (chunk_size + ARENA_ALIGN - 1) & ~(ARENA_ALIGN - 1);
    a->size_max = size_max;
    a->used = 0;
}

/* The chunk that has room for `size` more bytes, made when there is none. */
static struct arena_chunk *arena_chunk_for(struct arena *a, size_t size)
{
    if (a->current != NULL && size <= a->current->size - a->current->used) {
        return a->current;
    }
    if (a->first == NULL) {
        /* Always of the usual size, since it is the one that a reset keeps. */
        a->first = arena_chunk_new(a->chunk_size);
        a->current = a->first;
        if (size <= a->chunk_size) {
            return a->first;
        }
    }
    struct arena_chunk *c = arena_chunk_new(size > a->chunk_size ? size : a->chunk_size);
    c->next = a->current->next;
    a->current->next = c;
    if (size <= a->chunk_size) {
        a->current = c;
    }
    return c;
}

/* What an allocation of `size` bytes takes: whole units of ARENA_ALIGN, at least one. */
static size_t arena_rounded(size_t size)
{
    return size == 0 ? ARENA_ALIGN : (size + ARENA_ALIGN - 1) & ~(ARENA_ALIGN - 1);
}

static void *arena_take(struct arena *a, size_t size)
{
    size_t rounded = arena_rounded(size);
    struct arena_chunk *c = arena_chunk_for(a, rounded);
    void *p = c->data + c->used;
    c->used += rounded;
    a->used += rounded;
    ASSERT(c->used <= c->size);
    ASAN_UNPOISON_MEMORY_REGION(p, size);
    return p;
}

void *arena_alloc(struct arena *a, size_t size)
{
    ASSERT(size <= SIZE_MAX - ARENA_ALIGN);
    return arena_take(a, size);
}

void *arena_try_alloc(struct arena *a, size_t size)
{
    size_t left = a->used >= a->size_max ? 0 : a->size_max - a->used;
    size_t rounded = arena_rounded(size); /* 0: too large for that */
    return rounded == 0 || rounded > left ? NULL : arena_take(a, size);
}

struct bytes arena_copy(struct arena *a, struct bytes src)
{
    void *p = arena_alloc(a, src.size);
    if (src.size > 0) {
        memcpy(p, src.data, src.size);
    }
    return bytes_of(p, src.size);
}

char *arena_strdup(struct arena *a, const char *s)
{
    size_t size = strlen(s) + 1;
    return memcpy(arena_alloc(a, size), s, size);
}

void arena_widen(struct arena *a, size_t chunk_size)
{
    a->chunk_size = u64_max(a->chunk_size, arena_rounded(chunk_size));
}

size_t arena_shed(struct arena *a)
{
    struct arena_chunk *c = a->first == NULL ? NULL : a->first->next;
    if (c == NULL) {
        return 0;
    }
    size_t size = c->size;
    a->first->next = c->next;
    a->current = a->first;
    spare_free(c);
    return size;
}

/* Frees `c` and the chunks after it. */
static void arena_free_chunks(struct arena_chunk *c)
{
    while (c != NULL) {
        struct arena_chunk *next = c->next;
        spare_free(c);
        c = next;
    }
}

void arena_reset(struct arena *a)
{
    if (a->first != NULL) {
        arena_free_chunks(a->first->next);
        a->first->next = NULL;
        ASAN_POISON_MEMORY_REGION(a->first->data, a->first->used);
        a->first->used = 0;
    }
    a->current = a->first;
    a->used = 0;
}

void arena_release(struct arena *a)
{
    arena_free_chunks(a->first);
    a->first = NULL;
    a->current = NULL;
    a->used = 0;
}
