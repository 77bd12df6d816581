/*
 * mvcc_history.c - see history.h. Revisions above the floor have no gaps, and most of them change
 * one key. So a list of the others is enough to name every row.
 */
#include "kv/state/mvcc/history.h"

#include <string.h>

#include "kv/state/mvcc/mvcc.h"

/* Where the revision is in `wide`, or belongs. */
static uint32_t wide_position(const struct mvcc *m, int64_t revision)
{
    uint32_t at;
    LOWER_BOUND(at, m->wide_count, m->wide[at].main < revision);
    return at;
}

int64_t history_floor(const struct state *s)
{
    return s->mvcc->floor;
}

const struct index *history_index(const struct state *s)
{
    return s->mvcc->index;
}

uint32_t history_changes(const struct state *s, int64_t revision)
{
    const struct mvcc *m = s->mvcc;
    uint32_t at = wide_position(m, revision);
    return at < m->wide_count && m->wide[at].main == revision ? (uint32_t) m->wide[at].sub + 1 : 1;
}

uint32_t history_step(const struct state *s)
{
    return s->options.step / 2 + 1;
}

struct blob *history_row(struct state *s, struct revision change)
{
    return records_get_new(&s->mvcc->records, change);
}

bool history_previous(const struct state *s, struct bytes key, int64_t revision,
                      struct revision *ret_change)
{
    struct index_item item;
    if (revision <= s->mvcc->floor || !index_get(s->mvcc->index, key, revision - 1, &item)) {
        return false;
    }
    *ret_change = item.mod;
    return true;
}

void mvcc_history_add(struct mvcc *m, struct revision change)
{
    if (change.sub == 0 || change.main < m->floor) {
        return;
    }
    if (m->wide_count == 0 || m->wide[m->wide_count - 1].main != change.main) {
        ARRAY_GROW(m->wide, m->wide_count, m->wide_capacity);
        m->wide_count++;
    }
    m->wide[m->wide_count - 1] = change;
}

void mvcc_history_forget(struct mvcc *m)
{
    m->floor = m->compact;
    uint32_t gone = wide_position(m, m->floor);
    if (gone > 0) {
        m->wide_count -= gone;
        memmove(m->wide, m->wide + gone, m->wide_count * sizeof *m->wide);
    }
}
