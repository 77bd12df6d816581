/*
 * time_map.c - see time_map.h.
 */
#include "tools/offline/archive/time_map.h"

#include <string.h>

static void add_period(struct time_map *m, struct archive_point to)
{
    if (!m->merging) {
        if (m->periods_count == TIME_MAP_PERIODS_MAX) {
            m->periods_count--;
            memmove(m->periods, m->periods + 1, m->periods_count * sizeof *m->periods);
        }
        m->periods[m->periods_count++].from = m->last;
    }
    m->periods[m->periods_count - 1].to = to;
}

static void take_step(struct time_map *m, struct archive_point to)
{
    /* The difference wraps around if the clock has stepped back. */
    const bool watched =
        !m->late && to.time_us - m->last.time_us <= ARCHIVE_HEARTBEAT_US + ARCHIVE_LATE_US;
    const bool unknown = !watched && to.revision != m->last.revision;
    if (unknown) {
        add_period(m, to);
    }
    m->merging = unknown;
    if (watched && m->last.time_us <= m->target_us && m->target_us < to.time_us) {
        m->watched.from = m->watched.from.revision != 0 ? m->watched.from : m->last;
        m->watched.to = m->last;
    }
}

void time_map_add(struct time_map *m, const struct archive_block *block, bool begins_segment)
{
    const struct archive_point point = {block->last, block->revision, block->time_us};
    /* Release 1.1.0 marked no block as late, but each of its restarts began a segment. */
    const bool restarted = begins_segment && block->time_us - m->last.time_us > ARCHIVE_LATE_US;
    m->late = m->late || block->late || restarted;
    if (point.revision == 0) {
        return;
    }
    if (m->last.revision != 0) {
        take_step(m, point);
    }
    if (point.time_us <= m->target_us) {
        m->nearest.from = point.time_us >= m->nearest.from.time_us ? point : m->nearest.from;
    } else if (m->nearest.to.revision == 0 || point.time_us < m->nearest.to.time_us) {
        m->nearest.to = point;
    }
    m->last = point;
    m->late = false;
}

void time_map_break(struct time_map *m)
{
    m->last = (struct archive_point) {0};
    m->merging = false;
}

struct archive_period time_map_resolve(const struct time_map *m)
{
    const struct archive_point before = m->nearest.from;
    struct archive_period p = m->watched;
    if (p.from.revision == 0) {
        p.from = p.to = before.time_us == m->target_us ? before : m->nearest.to;
    }
    if (p.to.revision == 0) {
        return m->nearest;
    }
    return (struct archive_period) {before.revision < p.from.revision ? before : p.from,
                                    before.revision > p.to.revision ? before : p.to};
}
