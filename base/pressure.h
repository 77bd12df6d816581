/*
 * pressure.h - how close the node is to its memory limit.
 *
 * The events of one revision and a sorted result have to be complete before they can be sent, so
 * they may outgrow their pools of memory. They borrow whatever the node has free, and give
 * it back under pressure. A reader that stays within its pool is never refused.
 */
#ifndef SYNOD_BASE_PRESSURE_H
#define SYNOD_BASE_PRESSURE_H

#include "base/mem.h"

enum pressure {
    PRESSURE_NONE,
    PRESSURE_HIGH,     /* borrowers that are still growing give way */
    PRESSURE_CRITICAL, /* borrowers that are being sent give way, too */
};

struct memory_use {
    uint64_t used; /* bytes that the kernel cannot reclaim */
    uint64_t limit;
};

/* The margin is for the program's code, the kernel's buffers, and the growth of one turn. The gap
 * between the two levels lets a response that has just fitted be sent. */
static inline enum pressure pressure_of(struct memory_use m)
{
    const uint64_t margin = u64_max(m.limit / 8, 20 << 20);
    if (m.used + margin <= m.limit) {
        return PRESSURE_NONE;
    }
    return m.used + margin / 3 * 2 <= m.limit ? PRESSURE_HIGH : PRESSURE_CRITICAL;
}

#endif
