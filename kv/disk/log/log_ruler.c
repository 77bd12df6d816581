/*
 * log_ruler.c - see log_ruler.h.
 */
#include "kv/disk/log/log_ruler.h"

#include <string.h>

enum { PARTS = 32 };

/* Is the log behind the notch that long, by one of the two measures? */
static bool reaches(const struct log_ruler *r, const struct log_notch *from,
                    struct log_length length)
{
    return r->end.pos.index - from->pos.index >= length.entries ||
           r->end.bytes - from->bytes >= length.bytes;
}

void log_ruler_init(struct log_ruler *r, struct log_pos trimmed)
{
    *r = (struct log_ruler){.begin.pos = trimmed, .end.pos = trimmed};
}

void log_ruler_add(struct log_ruler *r, struct log_pos pos, uint64_t size)
{
    if (pos.index <= r->end.pos.index) {
        return;
    }
    r->end.pos = pos;
    r->end.bytes += LOG_RULER_ENTRY_SIZE + size;
    const struct log_length part = {.entries = (pos.index - r->begin.pos.index) / PARTS,
                                    .bytes = (r->end.bytes - r->begin.bytes) / PARTS};
    if (r->count > 0 && !reaches(r, &r->notches[r->count - 1], part)) {
        return;
    }
    if (r->count == LOG_RULER_NOTCHES_MAX) {
        /* The log has grown many times over since the first: that one would cut off nothing. */
        memmove(r->notches, r->notches + 1, --r->count * sizeof *r->notches);
    }
    r->notches[r->count++] = r->end;
}

struct log_pos log_ruler_cut(struct log_ruler *r, struct log_length keep, uint64_t index_max)
{
    uint32_t passed = 0;
    while (passed < r->count && r->notches[passed].pos.index <= index_max &&
           reaches(r, &r->notches[passed], keep)) {
        passed++;
    }
    if (passed == 0) {
        return (struct log_pos){0};
    }
    r->begin = r->notches[passed - 1];
    r->count -= passed;
    memmove(r->notches, r->notches + passed, r->count * sizeof *r->notches);
    return r->begin.pos;
}
