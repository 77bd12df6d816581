/* heap_trimmer.c - see heap_trimmer.h. */
#include "kv/server/heap_trimmer.h"

#include <stdbool.h>
#include <uv.h>

#include "base/libc.h"
#include "base/mem.h"
#include "kv/server/server_context.h"

enum {
    PAUSE_MIN_US = 5 * 1000 * 1000,
    PAUSE_MAX_US = 60 * 1000 * 1000,
    PAUSE_FACTOR = 1000, /* times the duration of a trim that was not worthwhile */
    WORTHWHILE_BYTES = 16 << 20,
};

static size_t resident_bytes(void)
{
    size_t bytes = 0;
    (void) uv_resident_set_memory(&bytes); /* without /proc, no trim counts as worthwhile */
    return bytes;
}

/* Each thread has a heap of its own, whose free memory no other thread can use, and whose end no
 * trim returns. So the peaks of all threads would add up. */
void heap_trimmer_fit(uint64_t limit)
{
    enum { ONE_HEAP_BELOW = 1 << 30, KEPT_SHARE = 64, KEPT_MAX = 256 << 20 };
    LIBC_TUNE_MALLOC(M_TRIM_THRESHOLD, (int) u64_min(limit / KEPT_SHARE, KEPT_MAX));
    if (limit < ONE_HEAP_BELOW) {
        LIBC_TUNE_MALLOC(M_ARENA_MAX, 1);
        LIBC_TUNE_MALLOC(M_MMAP_THRESHOLD, (int) (2 * limit / KEPT_SHARE));
    }
}

uint64_t heap_trimmer_run(struct heap_trimmer *t, uint64_t now_us)
{
    if (now_us < t->due_us) {
        return 0;
    }
    size_t before_bytes = resident_bytes();
    uint64_t before_us = server_now_us();
    libc_return_memory();
    uint64_t backoff_us = u64_min(PAUSE_FACTOR * (server_now_us() - before_us), PAUSE_MAX_US);
    size_t after_bytes = resident_bytes();
    bool worthwhile = after_bytes + WORTHWHILE_BYTES <= before_bytes;
    t->due_us = now_us + u64_max(PAUSE_MIN_US, worthwhile ? 0 : backoff_us);
    return after_bytes;
}
