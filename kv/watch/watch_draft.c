/*
 * watch_draft.c - the events of a revision that is read in parts (watch_internal.h).
 *
 * Many parts share one series, so that a watcher of the whole range has few slices in the end. A
 * series still ends at a fixed size, because growing it may take its memory twice.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "kv/watch/watch_internal.h"

void draft_init(struct draft *d)
{
    *d = (struct draft) {0};
    list_init(&d->drafted);
    list_init(&d->late);
}

void draft_clear(struct watch_hub *hub, struct draft *d)
{
    while (!list_empty(&d->drafted)) {
        draft_leave(list_entry(list_first(&d->drafted), struct watcher, waits));
    }
    for (uint32_t i = 0; i < d->series_count; i++) {
        if (d->series[i].series != NULL) {
            free(d->series[i].series->at);
            free(d->series[i].series);
        }
    }
    free(d->series);
    hub->draft_bytes -= d->bytes;
    d->series = NULL;
    d->series_count = 0;
    d->series_capacity = 0;
    d->changes = 0;
    d->bytes = 0;
}

void draft_part_begin(const struct watch_hub *hub, struct draft *d)
{
    if (d->series_count > 0 && d->bytes - d->closed_bytes < part_bytes(hub)) {
        return;
    }
    d->closed_bytes = d->bytes;
    for (int prev_kv = false; prev_kv <= true; prev_kv++) {
        if (d->series_count >= 2 && d->series[d->series_count - 2].series != NULL) {
            struct draft_series *full = &d->series[d->series_count - 2];
            full->series = xrealloc(full->series, full->series->bytes);
        }
        ARRAY_GROW(d->series, d->series_count, d->series_capacity);
        d->series[d->series_count++] = (struct draft_series) {0};
    }
}

uint8_t *draft_event_add(struct watch_hub *hub, struct draft *d, bool prev_kv, size_t size)
{
    struct draft_series *ds = &d->series[draft_open_series(d, prev_kv)];
    if (ds->series == NULL) {
        ds->series = xcalloc(1, sizeof *ds->series);
        ds->series->bytes = sizeof *ds->series;
        ds->capacity = sizeof *ds->series;
        ARRAY_GROW(ds->series->at, 0, ds->at_capacity);
    }
    const size_t begin = ds->series->bytes;
    if (begin + size > ds->capacity) {
        ds->capacity = 2 * (begin + size);
        ds->series = xrealloc(ds->series, ds->capacity);
    }
    struct series *series = ds->series;
    series->at[ds->count++][prev_kv] = begin;
    ARRAY_GROW(series->at, ds->count, ds->at_capacity);
    series->bytes += size;
    series->at[ds->count][prev_kv] = series->bytes;
    d->bytes += size + sizeof *series->at;
    hub->draft_bytes += size + sizeof *series->at;
    return (uint8_t *) series + begin;
}

void draft_slice_add(struct draft *d, struct watcher *w, struct draft_slice slice)
{
    if (w->drafts_count == 0) {
        list_push_back(&d->drafted, &w->waits);
    } else {
        struct draft_slice *last = &w->drafts[w->drafts_count - 1];
        if (last->series == slice.series && last->end == slice.first) {
            last->end = slice.end;
            return;
        }
    }
    ARRAY_GROW(w->drafts, w->drafts_count, w->drafts_capacity);
    w->drafts[w->drafts_count++] = slice;
}

void draft_leave(struct watcher *w)
{
    if (w->late || w->drafts_count > 0) {
        list_remove(&w->waits);
        free(w->drafts);
        w->drafts = NULL;
        w->drafts_head = 0;
        w->drafts_count = 0;
        w->drafts_capacity = 0;
        w->late = false;
    }
}

/* Queues the watcher's slices of one series, or parks the watcher. The watcher leaves its list when
 * it is parked or has got its last slice. */
static void watcher_deliver(struct watcher *w, struct series *series, uint32_t number)
{
    while (w->drafts != NULL && w->drafts[w->drafts_head].series == number) {
        const struct draft_slice slice = w->drafts[w->drafts_head++];
        if (w->drafts_head == w->drafts_count) {
            draft_leave(w);
        }
        w->stream->hub->work++;
        watcher_offer(w, (struct slice) {series, slice.first, slice.end});
    }
}

void draft_deliver(struct watch_hub *hub, struct draft *d, int64_t revision)
{
    struct draft done = *d;
    list_init(&done.drafted);
    list_init(&done.late);
    list_splice_back(&done.drafted, &d->drafted);
    list_splice_back(&done.late, &d->late);
    draft_init(d);
    /* A stream counts a series only once if its watchers get that series one after the other. */
    for (uint32_t i = 0; i < done.series_count; i++) {
        struct series *series = done.series[i].series;
        if (series == NULL) {
            continue;
        }
        done.series[i].series = NULL;
        series->refs = 1;
        series->revision = revision;
        series->bytes += done.series[i].count * sizeof *series->at;
        LIST_FOR_EACH_SAFE(&done.drafted, node, after) {
            watcher_deliver(list_entry(node, struct watcher, waits), series, i);
        }
        hub->bytes += series->bytes;
        series_unref(hub, series);
    }
    while (!list_empty(&done.late)) {
        struct watcher *w = list_entry(list_first(&done.late), struct watcher, waits);
        cohort_leave(w);
        list_push_back(&hub->joining, &w->waits);
    }
    draft_clear(hub, &done);
}

/* Returns how large the draft would be for this watcher alone. */
static size_t watcher_draft_bytes(const struct draft *d, const struct watcher *w)
{
    size_t bytes = 0;
    for (const struct draft_slice *s = w->drafts; s < w->drafts + w->drafts_count; s++) {
        size_t (*at)[2] = d->series[s->series].series->at;
        bytes += at[s->end][w->prev_kv] - at[s->first][w->prev_kv];
        bytes += (s->end - s->first) * sizeof *at;
    }
    return bytes;
}

/* Makes all watchers of the cohort late, except the first `count` that have events in its draft. */
static void cohort_postpone(struct cohort *c, uint32_t count)
{
    LIST_FOR_EACH_SAFE(&c->draft.drafted, node, after) {
        if (count > 0) {
            count--;
        } else {
            draft_leave(list_entry(node, struct watcher, waits));
        }
    }
    for (struct interval *i = NULL; (i = interval_after(c->tree, i)) != NULL;) {
        struct watcher *w = container_of(i, struct watcher, range);
        if (!w->late && w->drafts_count == 0) {
            w->late = true;
            list_push_back(&c->draft.late, &w->waits);
        }
    }
}

void draft_give_way(struct watch_hub *hub, struct cohort *c)
{
    struct draft *d = &c->draft;
    struct list heavy;
    uint32_t count = 0;
    list_init(&heavy);
    LIST_FOR_EACH_SAFE(&d->drafted, node, after) {
        struct watcher *w = list_entry(node, struct watcher, waits);
        count++;
        if (d->alone || watcher_draft_bytes(d, w) >= d->bytes - d->bytes / 8) {
            list_remove(node);
            list_push_back(&heavy, node);
        }
    }
    d->alone = list_empty(&heavy) && count == 1;
    if (list_empty(&heavy)) {
        cohort_postpone(c, (count + 1) / 2);
    }
    draft_clear(hub, d);
    const int64_t revision = c->next;
    while (!list_empty(&heavy)) {
        struct watcher *w = list_entry(list_first(&heavy), struct watcher, waits);
        w->denial = ERR_LIMIT;
        w->compact_revision = revision + 1;
        watcher_cancel(w);
    }
}
