/*
 * mem.c - allocation that aborts instead of failing.
 */

#include "base/mem.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/diag.h"
#include "base/mem_failure.h"

static void (*end_process)(void) = abort;

void mem_on_failure(void (*end)(void))
{
    end_process = end;
}

/* Ends the process: nothing here can go on without the memory. */
static _Noreturn void out_of_memory(size_t size)
{
    diag_fatal("out of memory: %zu bytes could not be allocated", size);
    end_process();
    abort();
}

void *xmalloc(size_t size)
{
    void *p = malloc(size == 0 ? 1 : size);
    if (p == NULL) {
        out_of_memory(size);
    }
    return p;
}

void *xcalloc(size_t count, size_t size)
{
    bool empty = count == 0 || size == 0;
    void *p = empty ? calloc(1, 1) : calloc(count, size);
    if (p == NULL) {
        out_of_memory(size > SIZE_MAX / u64_max(count, 1) ? SIZE_MAX : count * size);
    }
    return p;
}

void *xrealloc(void *ptr, size_t size)
{
    void *p = realloc(ptr, size == 0 ? 1 : size);
    if (p == NULL) {
        out_of_memory(size);
    }
    return p;
}

void *xmemdup(const void *ptr, size_t size)
{
    ASSERT(ptr != NULL || size == 0);
    void *p = xmalloc(size);
    if (size > 0) {
        memcpy(p, ptr, size);
    }
    return p;
}

char *xstrdup(const char *s)
{
    ASSERT(s != NULL);
    return xmemdup(s, strlen(s) + 1);
}

void *array_grow(void *array, uint32_t *capacity, size_t size)
{
    ASSERT(*capacity < UINT32_MAX / 2);
    *capacity = *capacity == 0 ? 4 : *capacity * 2;
    return xrealloc(array, *capacity * size);
}
