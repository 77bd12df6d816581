/*
 * large_lists.c - see large_lists.h.
 */
#include "kv/state/large_lists.h"

#include "kv/state/mvcc/mvcc.h"
#include "kv/state/state_internal.h"

enum { PAGE_KEYS_MIN = 100 }; /* A smaller limit usually asks for the head of a range. */

static struct bookmark *bookmark_at(struct state *s, uint64_t hash)
{
    return &s->large_lists.bookmarks[hash % LARGE_LISTS_BOOKMARKS];
}

/* Whether the cache could hold this many records like those that the span has seen. */
static bool fit(const struct state *s, const struct span *span, uint64_t count)
{
    return count <= 1 ||
           count <= records_capacity(&s->mvcc->records, span->list.weight / span->list.records);
}

/* An ascending page begins with the last key and a zero byte. A descending one ends at that key. */
void large_lists_begin_page(struct state *s, struct span *span)
{
    struct bytes last_key = span->shape.descend ? span->range.end : span->range.key;
    if (!span->shape.descend && (last_key.size == 0 || last_key.data[last_key.size - 1] != 0)) {
        return;
    }
    last_key.size -= span->shape.descend ? 0 : 1;
    const uint64_t hash = hash64_bytes(0, last_key);
    struct bookmark *b = bookmark_at(s, hash);
    span->list.continues = last_key.size > 0 && b->hash == hash;
    b->followed = b->followed || span->list.continues;
}

void large_lists_end_page(struct state *s, struct span *span, struct bytes last_key)
{
    const uint64_t hash = hash64_bytes(0, last_key);
    struct bookmark *b = bookmark_at(s, hash);
    span->list.repeated = b->hash == hash && !b->followed;
    if (span->list.continues || !fit(s, span, span->found)) {
        *b = (struct bookmark) {.hash = hash};
    } else if (b->hash == hash) {
        *b = (struct bookmark) {0};
    }
}

bool large_lists_may_evict(const struct state *s, const struct span *span, bool selecting)
{
    const bool paged =
        span->more && !span->list.repeated && (span->page || span->count >= PAGE_KEYS_MIN);
    return !span->list.continues && fit(s, span, selecting || paged ? span->found : span->count);
}
