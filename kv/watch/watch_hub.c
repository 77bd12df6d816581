/*
 * watch_hub.c - cohorts, and the turn of the hub.
 *
 * Watchers that wait for the same revision form a cohort. A cohort walks the history one revision
 * at a time, and merges with the next one when it gets there. New events and old ones take this one
 * way, so there is no hand-over between the two at which an event could be lost (K5).
 */
#include <stdlib.h>
#include <string.h>

#include "base/hash/secret.h"
#include "kv/state/auth/auth.h"
#include "kv/state/mvcc/history.h"
#include "kv/watch/watch_internal.h"
#include "kv/watch/watch_leap.h"

enum {
    JOINS_MAX = 2048,       /* in one turn */
    SWEEP_PATIENCE = 65536, /* revisions that a cohort may lag and still delay a sweep */
    REVISION_FIRST = 2,     /* that changes a key */
};

struct watch_hub *watch_hub_new(const struct watch_options *options)
{
    struct watch_hub *hub = xcalloc(1, sizeof *hub);
    hub->options = *options;
    hub->bytes_floor = u64_min(options->bytes_max, WATCH_BYTES_FLOOR);
    rng_init(&hub->rng, process_secret + 1);
    list_init(&hub->streams);
    list_init(&hub->ready);
    list_init(&hub->asking);
    list_init(&hub->holding);
    list_init(&hub->joining);
    list_init(&hub->dissolving);
    list_init(&hub->unjudged);
    list_init(&hub->judged);
    return hub;
}

void watch_hub_free(struct watch_hub *hub)
{
    ASSERT(list_empty(&hub->streams));
    ASSERT(hub->bytes == 0);
    ASSERT(hub->draft_bytes == 0);
    for (uint32_t i = 0; i < READERS; i++) {
        reader_close(&hub->readers[i]);
    }
    free(hub->cohorts);
    free(hub->matches);
    free(hub);
}

/* ---- cohorts ---- */

static uint32_t cohort_position(const struct watch_hub *hub, int64_t next)
{
    uint32_t at;
    LOWER_BOUND(at, hub->cohorts_count, hub->cohorts[at]->next < next);
    return at;
}

struct cohort *cohort_at(const struct watch_hub *hub, int64_t next)
{
    uint32_t at = cohort_position(hub, next);
    return at < hub->cohorts_count && hub->cohorts[at]->next == next ? hub->cohorts[at] : NULL;
}

static void cohort_enter(struct watcher *w, int64_t next)
{
    struct watch_hub *hub = w->stream->hub;
    struct cohort *c = cohort_at(hub, next);
    if (c == NULL) {
        uint32_t at = cohort_position(hub, next);
        c = xcalloc(1, sizeof *c);
        c->next = c->first = next;
        draft_init(&c->draft);
        ARRAY_GROW(hub->cohorts, hub->cohorts_count, hub->cohorts_capacity);
        memmove(hub->cohorts + at + 1, hub->cohorts + at, (hub->cohorts_count++ - at) * sizeof c);
        hub->cohorts[at] = c;
    }
    w->cohort = c;
    c->count++;
    c->prev_kv_count += w->prev_kv;
    interval_insert(&c->tree, &w->range);
    if (c->draft.changes > 0 || c->draft.alone) {
        w->late = true;
        list_push_back(&c->draft.late, &w->waits);
    }
}

/* Takes these cohorts out of hub.cohorts, so that nobody enters them and no reader serves them. */
static void cohorts_dissolve(struct watch_hub *hub, uint32_t at, uint32_t count)
{
    for (uint32_t i = at; i < at + count; i++) {
        list_push_back(&hub->dissolving, &hub->cohorts[i]->node);
    }
    hub->cohorts_count -= count;
    memmove(hub->cohorts + at, hub->cohorts + at + count,
            (hub->cohorts_count - at) * sizeof *hub->cohorts);
}

void cohort_leave(struct watcher *w)
{
    struct watch_hub *hub = w->stream->hub;
    struct cohort *c = w->cohort;
    draft_leave(w);
    w->cohort = NULL;
    w->next = w->next > c->next ? w->next : c->next;
    interval_remove(&c->tree, &w->range);
    c->prev_kv_count -= w->prev_kv;
    hub->work += 16;
    if (--c->count == 0) {
        if (!list_node_linked(&c->node)) {
            cohorts_dissolve(hub, cohort_position(hub, c->next), 1);
        }
        list_remove(&c->node);
        draft_clear(hub, &c->draft);
        free(c);
    }
}

static struct watcher *cohort_pop(struct cohort *c)
{
    struct watcher *w = container_of(c->tree, struct watcher, range);
    cohort_leave(w);
    return w;
}

void cohort_advance(struct watch_hub *hub, int64_t revision)
{
    struct cohort *c = cohort_at(hub, revision);
    struct cohort *ahead = cohort_at(hub, revision + 1);
    if (c == NULL) {
        return; /* all were parked */
    }
    if (ahead == NULL) {
        c->next = revision + 1;
        return;
    }
    struct cohort *smaller = c->count < ahead->count || ahead->draft.changes > 0 ? c : ahead;
    cohorts_dissolve(hub, cohort_position(hub, smaller->next), 1);
    c->next = revision + 1;
    for (uint64_t left = u64_min(smaller->count, hub->step); left > 0; left--) {
        cohort_enter(cohort_pop(smaller), revision + 1);
    }
}

/* Cancels the watcher unless its caller may read all of its keys. */
static void judge(struct watcher *w, const struct state *s)
{
    if (w->canceled) {
        return;
    }
    const struct bytes end = bytes_empty(w->range.end) ? bytes_of("", 1) : w->range.end;
    w->denial = auth_check_read(s, w->stream->caller, w->range.begin, end);
    if (w->denial != OK) {
        watcher_cancel(w);
    }
}

/* An event waits until every watcher has been judged at its state or a later one. A round that has
 * begun is finished first, so that a series of changes cannot stop the events. A new watcher is
 * judged when it joins. */
static void judge_some(struct watch_hub *hub, const struct state *s)
{
    if (list_empty(&hub->unjudged) && hub->auth_changes != auth_changes(s)) {
        list_splice_back(&hub->unjudged, &hub->judged);
        hub->auth_changes = auth_changes(s);
        hub->round_revision = hub->revision;
    }
    for (uint32_t i = 0; i < hub->step && !list_empty(&hub->unjudged); i++) {
        struct watcher *w = list_entry(list_pop_front(&hub->unjudged), struct watcher, trial);
        list_push_back(&hub->judged, &w->trial);
        judge(w, s);
    }
    if (list_empty(&hub->unjudged)) {
        hub->cleared = hub->auth_changes == auth_changes(s) ? hub->revision : hub->round_revision;
    }
}

/* Finds the place of a watcher that is new, was parked, or whose cohort cannot go on. */
static void join(struct watch_hub *hub, struct watcher *w, const struct state *s)
{
    int64_t floor = history_floor(s);
    if (w->created_at == 0) {
        floor = state_compact_revision(s); /* so that all nodes answer alike */
        w->created_at = hub->revision;
        w->next = w->start == 0 ? hub->revision + 1 : w->start;
        list_push_back(&hub->judged, &w->trial);
        judge(w, s);
        w->denied_at_once = w->denial != OK;
        watcher_ready(w);
    }
    if (w->canceled) {
        return;
    }
    if (w->next < floor) {
        w->compact_revision = state_compact_revision(s);
        watcher_cancel(w);
        return;
    }
    int64_t next = w->next < REVISION_FIRST ? REVISION_FIRST : w->next;
    cohort_enter(w, next <= hub->revision ? next : hub->revision + 1);
}

/* Moves one watcher of the cohort to its next change, and returns whether it did. That may free the
 * cohort. Any watcher will do: if one has to read the rows, the others get them for free. */
static bool leap(struct watch_hub *hub, struct cohort *c, const struct state *s)
{
    struct watcher *w = container_of(c->tree, struct watcher, range);
    const bool live = c->next > hub->revision_before; /* its rows are still in memory */
    const bool drafting = c->draft.changes > 0 || c->draft.alone;
    if (live || drafting || c->next < w->leap_at || c->next <= state_compact_revision(s)) {
        return false;
    }
    const struct leap_query query = {
        .range = {w->range.begin, bytes_empty(w->range.end) ? bytes_of("", 1) : w->range.end},
        .from = c->next,
        .end = hub->cleared + 1,
        .sharers = watch_hub_figures(hub).behind,
    };
    const struct leap found = leap_find(s, &query);
    hub->work += found.work;
    w->leap_at = found.retry_at;
    if (found.to == c->next) {
        return false;
    }
    cohort_leave(w);
    cohort_enter(w, found.to);
    if (w->cohort->count == 1) {
        w->cohort->landed = found.to < query.end;
    }
    hub->leaps++;
    return true;
}

/* ---- the turn ---- */

/* The revision at which this reader should open a page; 0: none. The newest cohort has a reader of
 * its own, so that old events do not delay new ones. The second will catch up soonest. The oldest
 * collects all others on its way, so that they read the history once. */
static int64_t reader_task(const struct watch_hub *hub, uint32_t reader)
{
    if (hub->cohorts_count <= reader) {
        return 0;
    }
    int64_t next =
        hub->cohorts[reader == READER_OLDEST ? 0 : hub->cohorts_count - 1 - reader]->next;
    for (const struct watch_reader *r = hub->readers; r < hub->readers + READERS; r++) {
        if (r->count > 0 && r->page[r->head].now.revision.main == next) {
            return 0;
        }
    }
    return next <= hub->cleared ? next : 0;
}

static bool reader_can_run(const struct watch_hub *hub, uint32_t i)
{
    const struct watch_reader *reader = &hub->readers[i];
    return reader->wanted_count == 0 && (reader->count > 0 || reader_task(hub, i) != 0);
}

uint64_t watch_hub_leaps(const struct watch_hub *hub)
{
    return hub->leaps;
}

bool watch_hub_borrows_memory(const struct watch_hub *hub)
{
    return hub->bytes + hub->draft_bytes > hub->options.bytes_max;
}

void watch_hub_set_bytes_max(struct watch_hub *hub, size_t bytes)
{
    hub->options.bytes_max = bytes;
}

void watch_hub_set_pressure(struct watch_hub *hub, enum pressure pressure)
{
    hub->pressure = pressure;
}

bool watch_hub_awaits_stream_end(const struct watch_hub *hub)
{
    return hub->pressure != PRESSURE_NONE && watch_hub_overdrawn(hub) != NULL;
}

/* Frees the drafts that no reader serves now (see reader_task), and then the largest one if it
 * exceeds the pool. The others may fit after that, so they wait for the next measurement. */
static void drafts_relieve(struct watch_hub *hub)
{
    struct cohort *largest = NULL;
    for (uint32_t i = 0; i < hub->cohorts_count; i++) {
        struct cohort *c = hub->cohorts[i];
        if (i > 0 && i + READER_OLDEST < hub->cohorts_count) {
            draft_clear(hub, &c->draft);
        } else if (c->draft.bytes > (largest ? largest->draft.bytes : hub->options.bytes_max)) {
            largest = c;
        }
    }
    if (largest != NULL) {
        draft_give_way(hub, largest);
    }
}

void watch_hub_run(struct watch_hub *hub, struct state *s, uint64_t now_us)
{
    ASSERT(state_revision(s) >= hub->revision);
    hub->revision_before = hub->revision;
    hub->revision = state_revision(s);
    hub->now_us = now_us;
    hub->turn++;
    hub->step = history_step(s);
    judge_some(hub, s);
    if (hub->cohorts_count > 0 && hub->cohorts[0]->next < history_floor(s)) {
        cohorts_dissolve(hub, 0, cohort_position(hub, history_floor(s)));
    }
    for (uint32_t i = 0; i < hub->step && !list_empty(&hub->dissolving); i++) {
        join(hub, cohort_pop(list_entry(list_first(&hub->dissolving), struct cohort, node)), s);
    }
    for (uint32_t i = 0; i < JOINS_MAX && !list_empty(&hub->joining); i++) {
        join(hub, list_entry(list_pop_front(&hub->joining), struct watcher, waits), s);
    }
    if (hub->pressure != PRESSURE_NONE && hub->draft_bytes > hub->options.bytes_max) {
        drafts_relieve(hub);
    }
    for (uint32_t i = 0; i < READERS; i++) {
        struct watch_reader *reader = &hub->readers[i];
        /* The pressure is measured only between turns, so a reader adds about one pool in each. */
        const size_t bytes_end = hub->bytes + hub->options.bytes_max;
        for (uint64_t end = hub->work + WORK_MAX; hub->work < end && reader_can_run(hub, i);) {
            if (hub->bytes > bytes_end || watch_hub_awaits_stream_end(hub)) {
                break;
            }
            if (reader->count == 0) {
                struct cohort *c = cohort_at(hub, reader_task(hub, i));
                if (leap(hub, c, s)) {
                    continue;
                }
                reader_open(reader, s, c, hub->cleared);
                hub->work += reader->count;
            }
            reader_step(hub, reader, s);
        }
    }
    watch_streams_progress(hub);
    hub->busy = !list_empty(&hub->unjudged) || hub->auth_changes != auth_changes(s);
}

uint64_t watch_hub_deadline(const struct watch_hub *hub)
{
    bool busy = hub->busy || !list_empty(&hub->joining) || !list_empty(&hub->dissolving);
    for (uint32_t i = 0; i < READERS; i++) {
        busy = busy || reader_can_run(hub, i);
    }
    if (busy) {
        return 0;
    }
    const struct list_node *first = list_first(&hub->streams);
    return first == NULL ? UINT64_MAX
                         : list_entry(first, const struct watch_stream, node)->progress_at_us;
}

bool watch_hub_delays_sweep(const struct watch_hub *hub, const struct state *s)
{
    int64_t oldest = state_revision(s) - SWEEP_PATIENCE;
    int64_t compact = state_compact_revision(s);
    if (history_floor(s) >= compact) {
        return false;
    }
    LIST_FOR_EACH(&hub->dissolving, node) {
        int64_t next = list_entry(node, const struct cohort, node)->next;
        if (oldest <= next && next <= compact) {
            return true;
        }
    }
    uint32_t at = cohort_position(hub, oldest);
    return at < hub->cohorts_count && hub->cohorts[at]->next <= compact;
}

struct watch_figures watch_hub_figures(const struct watch_hub *hub)
{
    struct watch_figures figures = hub->figures;
    const struct cohort *level = cohort_at(hub, hub->revision + 1);
    figures.behind = figures.watchers - (level == NULL ? 0 : level->count);
    return figures;
}

void watch_hub_list(const struct watch_hub *hub, const struct caller *only,
                    struct watch_listing *listing)
{
    enum { STEPS_MAX = 10000 };
    uint32_t steps = 0;
    listing->more = true;
    LIST_FOR_EACH(&hub->streams, at) {
        const struct watch_stream *stream = list_entry(at, struct watch_stream, node);
        if (++steps > STEPS_MAX) {
            return;
        }
        if (only != NULL && stream->caller.user != only->user) {
            continue;
        }
        LIST_FOR_EACH(&stream->watchers, node) {
            const struct watcher *w = list_entry(node, struct watcher, node);
            if (++steps > STEPS_MAX || listing->count == listing->count_max) {
                return;
            }
            if (!w->canceled) {
                listing->at[listing->count++] = (struct watch_listed){
                    .begin = w->range.begin,
                    .end = w->range.end,
                    .next =
                        w->cohort != NULL && w->cohort->next > w->next ? w->cohort->next : w->next,
                    .stalled = w->cohort == NULL && !list_empty(&stream->parked),
                };
            }
        }
    }
    listing->more = false;
}
