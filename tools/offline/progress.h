/*
 * progress.h - tells a person how far a pass over a large file has come.
 *
 * It reports after each tenth, but not more often than every PROGRESS_STEP_MIN bytes. So a small
 * file passes in silence, and the output does not depend on the speed of the machine.
 */
#ifndef SYNOD_TOOLS_OFFLINE_PROGRESS_H
#define SYNOD_TOOLS_OFFLINE_PROGRESS_H

#include "base/mem.h"

enum { PROGRESS_STEP_MIN = 32 << 20 };

struct progress;

struct progress_sink {
    void (*show)(void *ctx, const struct progress *p); /* NULL: nobody looks */
    void *ctx;
};

struct progress {
    struct progress_sink sink;
    const char *activity; /* such as "reading" */
    uint64_t total;       /* bytes; it may be an upper bound */
    uint64_t done;
    uint64_t shown; /* `done` at the last report */
};

static inline void progress_add(struct progress *p, uint64_t bytes)
{
    p->done += bytes;
    if (p->sink.show != NULL && p->done - p->shown >= u64_max(p->total / 10, PROGRESS_STEP_MIN)) {
        p->shown = p->done;
        p->sink.show(p->sink.ctx, p);
    }
}

#endif
