/* watch_leap.c - see watch_leap.h. The unit of all costs is the look at one key of the index. */
#include "kv/watch/watch_leap.h"

#include "base/assert.h"
#include "base/mem.h"
#include "kv/state/mvcc/history.h"

enum {
    SEEK_COST = 4,
    ROW_COST = 6,
    ROW_BYTES_PER_COST = 128,
    RETRY_FACTOR = 128, /* Unsuccessful searches add one part in this many to a replay. */
    /* These two scale with history_step, so that the simulator's short histories leap as well. */
    LANDINGS_PER_STEP = 16, /* A landing takes a turn of the loop and a job of a read thread. */
    SEARCH_STEPS_MAX = 16,
};

/* Returns how many revisions a leap saves, given these changes. A short leap counts as an average
 * one, because it leads to the longer ones. */
static uint64_t revisions_saved(const struct leap_query *q, const struct index_changes *changes)
{
    const uint64_t lag = (uint64_t) (q->end - q->from);
    if (changes->first >= q->end) {
        return lag;
    }
    ASSERT(changes->count > 0);
    return u64_max((uint64_t) (changes->first - q->from), lag / changes->count);
}

struct leap leap_find(const struct state *s, const struct leap_query *q)
{
    ASSERT(q->from > state_compact_revision(s));
    ASSERT(q->from < q->end);
    ASSERT(q->sharers > 0);
    const uint64_t row_cost = ROW_COST + history_row_bytes_mean(s) / ROW_BYTES_PER_COST;
    const uint64_t landing_cost = row_cost + history_step(s) / LANDINGS_PER_STEP;
    const uint64_t work_max = (uint64_t) history_step(s) * SEARCH_STEPS_MAX;
    uint64_t work = SEEK_COST;
    struct index_changes changes;
    index_changes_begin(history_index(s), &q->range, q->from, &changes);
    /* Each further key can only raise the cost and lower the gain. */
    do {
        const uint64_t cost = work + (changes.first < q->end ? landing_cost : 0);
        if (work > work_max || cost * q->sharers > revisions_saved(q, &changes) * row_cost) {
            const int64_t pause = (int64_t) (RETRY_FACTOR * work / row_cost);
            return (struct leap) {.to = q->from, .retry_at = q->from + pause + 1, .work = work};
        }
        work++;
    } while (index_changes_next(&changes));
    const int64_t to = changes.first < q->end ? changes.first : q->end;
    return (struct leap) {.to = to, .retry_at = to + 1, .work = work};
}
