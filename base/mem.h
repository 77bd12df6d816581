/*
 * mem.h - allocation that does not fail, and a few macros every file needs.
 *
 * These abort when memory is exhausted. A size that comes from the network or the disk is checked
 * against a limit before it gets here.
 */
#ifndef SYNOD_BASE_MEM_H
#define SYNOD_BASE_MEM_H

#include <stddef.h>
#include <stdint.h>

/* The object of `type` whose `member` is at `ptr`. */
#define container_of(ptr, type, member) /* NOLINTNEXTLINE(bugprone-casting-through-void) */        \
    ((type *) (void *) (&((char *) (ptr))[-(ptrdiff_t) offsetof(type, member)]))

/* The number of elements of an array (not of a pointer). */
#define ARRAY_SIZE(array) (sizeof(array) / sizeof((array)[0]))

/* Allocates `size` uninitialised bytes; never NULL, even for size 0. The caller frees with free. */
void *xmalloc(size_t size) __attribute__((malloc, returns_nonnull));

/* Allocates `count` zeroed elements of `size` bytes; never NULL, aborts when the product overflows.
 * The caller frees with free. */
void *xcalloc(size_t count, size_t size) __attribute__((malloc, returns_nonnull));

/* Resizes `ptr` (NULL legal) to `size` bytes, taking it over; never NULL, even for size 0. */
void *xrealloc(void *ptr, size_t size) __attribute__((returns_nonnull));

/* A copy of the `size` bytes at `ptr` (NULL legal when size is 0); the caller frees it. */
void *xmemdup(const void *ptr, size_t size) __attribute__((malloc, returns_nonnull));

/* A copy of the C string `s`; the caller frees it. */
char *xstrdup(const char *s) __attribute__((malloc, returns_nonnull));

/* Makes room for one more element at the end of an array on the heap, which is NULL and has the
 * capacity 0 (a uint32_t) at first. */
#define ARRAY_GROW(array, count, capacity)                                                         \
    do {                                                                                           \
        if ((count) == (capacity)) {                                                               \
            (array) = array_grow((array), &(capacity), sizeof *(array));                           \
        }                                                                                          \
    } while (0)

/* Doubles the capacity of an array whose elements have this size. For ARRAY_GROW. */
void *array_grow(void *array, uint32_t *capacity, size_t size) __attribute__((returns_nonnull));

/* Binary search: sets the uint32_t `at` to the first position below `count` at which `before`, an
 * expression in `at`, is false; or to `count`. */
#define LOWER_BOUND(at, count, before)                                                             \
    do {                                                                                           \
        uint32_t bound_low = 0;                                                                    \
        for (uint32_t bound_high = (count); bound_low < bound_high;) {                             \
            (at) = bound_low + (bound_high - bound_low) / 2;                                       \
            if (before) {                                                                          \
                bound_low = (at) + 1;                                                              \
            } else {                                                                               \
                bound_high = (at);                                                                 \
            }                                                                                      \
        }                                                                                          \
        (at) = bound_low;                                                                          \
    } while (0)

/* The smaller of `a` and `b`. */
static inline uint64_t u64_min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* The larger of `a` and `b`. */
static inline uint64_t u64_max(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

#endif
