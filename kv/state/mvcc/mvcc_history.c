/*
 * mvcc_history.c - see history.h. Revisions above the floor have no gaps, and most of them change
 * one key. So a list of the others is enough to name every row.
 */
#include "kv/state/mvcc/history.h"

#include <string.h>

#include "kv/state/mvcc/mvcc.h"

static struct revision *wide_at(const struct mvcc *m, uint32_t at)
{
    return &m->wide[at < m->wide_moved ? at : at + m->wide_gap];
}

/* Where the revision is in `wide`, or belongs. */
static uint32_t wide_position(const struct mvcc *m, int64_t revision)
{
    uint32_t at;
    LOWER_BOUND(at, m->wide_count, wide_at(m, at)->main < revision);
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
    bool wide = at < m->wide_count && wide_at(m, at)->main == revision;
    return wide ? (uint32_t) wide_at(m, at)->sub + 1 : 1;
}

uint32_t history_step(const struct state *s)
{
    return s->options.step / 2 + 1;
}

uint64_t history_row_bytes_mean(const struct state *s)
{
    return s->mvcc->rows_bytes / u64_max(s->mvcc->rows_count, 1);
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
    if (m->wide_count == 0 || wide_at(m, m->wide_count - 1)->main != change.main) {
        ARRAY_GROW(m->wide, m->wide_count + m->wide_gap, m->wide_capacity);
        m->wide_count++;
    }
    *wide_at(m, m->wide_count - 1) = change;
}

bool mvcc_history_trim(struct mvcc *m, uint64_t count)
{
    if (m->wide_gap == 0) {
        if (m->wide_count == 0 || m->wide[0].main >= m->floor) {
            return true;
        }
        m->wide_gap = wide_position(m, m->floor);
        m->wide_count -= m->wide_gap;
        m->wide_moved = 0;
    }
    struct revision *to = m->wide + m->wide_moved;
    count = u64_min(count, m->wide_count - m->wide_moved);
    memmove(to, to + m->wide_gap, count * sizeof *to);
    m->wide_moved += (uint32_t) count;
    m->wide_gap = m->wide_moved == m->wide_count ? 0 : m->wide_gap;
    return false;
}
