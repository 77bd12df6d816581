/* heap_trimmer.c - see heap_trimmer.h. */
#include "kv/server/heap_trimmer.h"

#include <uv.h>

#include "base/libc.h"
#include "base/mem.h"
#include "kv/server/server_context.h"

enum {
    PAUSE_MIN_US = 5 * 1000 * 1000,
    PAUSE_MAX_US = 60 * 1000 * 1000,
    PAUSE_FACTOR = 1000, /* times the duration of a trim that was not worthwhile */
    HURRIED_PAUSE_MIN_US = 200 * 1000,
    HURRIED_PAUSE_FACTOR = 10, /* times the duration of the last trim */
    WORTHWHILE_BYTES = 16 << 20,
    ONE_HEAP_BELOW = 1 << 30,
    KEPT_SHARE = 64,
    TIGHT_BYTES = 80 << 20, /* with less free memory, the gaps between large buffers matter */
    TIGHT_MAPPED_BYTES = 512 << 10,
};

static size_t resident_bytes(void)
{
    size_t bytes = 0;
    (void) uv_resident_set_memory(&bytes); /* without /proc, no trim counts as worthwhile */
    return bytes;
}

/* A buffer with a mapping of its own is slower to make, but leaves no gap in the heap. */
static void choose_mapped_size(uint64_t limit, uint64_t resident)
{
    if (limit < ONE_HEAP_BELOW) {
        const bool tight = resident + u64_min(TIGHT_BYTES, limit / 2) > limit;
        LIBC_TUNE_MALLOC(M_MMAP_THRESHOLD,
                         tight ? TIGHT_MAPPED_BYTES : (int) (2 * limit / KEPT_SHARE));
    }
}

/* Each thread has a heap of its own, whose free memory no other thread can use, and whose end no
 * trim returns. So the peaks of all threads would add up. */
void heap_trimmer_fit(uint64_t limit)
{
    enum { KEPT_MAX = 256 << 20 };
    LIBC_TUNE_MALLOC(M_TRIM_THRESHOLD, (int) u64_min(limit / KEPT_SHARE, KEPT_MAX));
    if (limit < ONE_HEAP_BELOW) {
        LIBC_TUNE_MALLOC(M_ARENA_MAX, 1);
    }
    choose_mapped_size(limit, 0);
}

uint64_t heap_trimmer_run(struct heap_trimmer *t, uint64_t now_us)
{
    if (now_us < (t->hurries ? t->hurried_due_us : t->due_us)) {
        return 0;
    }
    size_t before_bytes = resident_bytes();
    uint64_t before_us = server_now_us();
    libc_return_memory();
    uint64_t took_us = server_now_us() - before_us;
    uint64_t backoff_us = u64_min(PAUSE_FACTOR * took_us, PAUSE_MAX_US);
    t->hurried_due_us = now_us + u64_max(HURRIED_PAUSE_MIN_US, HURRIED_PAUSE_FACTOR * took_us);
    size_t after_bytes = resident_bytes();
    choose_mapped_size(t->limit, after_bytes);
    bool worthwhile = after_bytes + WORTHWHILE_BYTES <= before_bytes;
    bool small = t->limit < 4 * (uint64_t) TIGHT_BYTES; /* it can fill within a long pause */
    t->due_us = now_us + u64_max(PAUSE_MIN_US, worthwhile || small ? 0 : backoff_us);
    return after_bytes;
}
