/* index_changes.c - finds out when the keys of a range have changed. */
#include "base/assert.h"
#include "base/mem.h"
#include "kv/index/index_internal.h"

/* Adds `count` changes, the first of which has this revision, unless that is before the walk's. */
static void add(struct index_changes *c, int64_t revision, uint64_t count)
{
    if (revision >= c->cursor.at) {
        c->first = revision < c->first ? revision : c->first;
        c->count += count;
    }
}

static void add_ascending(struct index_changes *c, const struct index_past_rev *revs,
                          uint32_t count)
{
    uint32_t at;
    LOWER_BOUND(at, count, revs[at].main < c->cursor.at);
    if (at < count) {
        add(c, revs[at].main, count - at);
    }
}

void index_changes_begin(const struct index *x, const struct index_range *range, int64_t from,
                         struct index_changes *c)
{
    ASSERT(from > 0);
    *c = (struct index_changes) {.first = INDEX_LATEST};
    index_seek(x, range, from, &c->cursor);
    add_ascending(c, x->orphans.revs, x->orphans.count);
}

bool index_changes_next(struct index_changes *c)
{
    const struct index_key *k = index_cursor_step(&c->cursor);
    if (k == NULL) {
        return false;
    }
    if (k->main >= c->cursor.at) {
        add(c, k->main, 1);
        add(c, index_key_deleted(k).main, 1);
        if (k->past != NULL) {
            add_ascending(c, k->past->revs, k->past->count);
        }
    }
    return true;
}
