/*
 * watch_draft.c - the events of a revision that is read in parts (watch_internal.h).
 *
 * All parts go into one series, so a watcher of the whole range has one slice in the end, however
 * many parts there were.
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

void draft_release(struct draft *d)
{
    for (size_t i = 0; i < ARRAY_SIZE(d->series); i++) {
        if (d->series[i].series != NULL) {
            free(d->series[i].series->at);
            free(d->series[i].series);
        }
    }
}

uint8_t *draft_event_add(struct draft *d, bool prev_kv, size_t size)
{
    struct draft_series *ds = &d->series[prev_kv];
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
    return (uint8_t *) series + begin;
}

void draft_slice_add(struct draft *d, struct watcher *w, struct slice slice)
{
    if (w->drafts_count == 0) {
        list_push_back(&d->drafted, &w->waits);
    } else if (w->drafts[w->drafts_count - 1].end == slice.first) {
        w->drafts[w->drafts_count - 1].end = slice.end;
        return;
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
        w->drafts_count = 0;
        w->drafts_capacity = 0;
        w->late = false;
    }
}

/* Queues the watcher's slices of this series, or parks the watcher. */
static void watcher_deliver(struct watch_hub *hub, struct watcher *w, struct series *series)
{
    struct slice *slices = w->drafts;
    const uint32_t count = w->drafts_count;
    w->drafts = NULL;
    draft_leave(w);
    for (uint32_t i = 0; i < count && w->cohort != NULL; i++) {
        slices[i].series = series;
        watcher_offer(w, slices[i]);
    }
    hub->work += count;
    free(slices);
}

void draft_deliver(struct watch_hub *hub, struct draft *d, int64_t revision)
{
    struct series *series[ARRAY_SIZE(d->series)];
    struct list watchers;
    list_init(&watchers);
    list_splice_back(&watchers, &d->drafted);
    list_splice_back(&watchers, &d->late);
    for (size_t i = 0; i < ARRAY_SIZE(series); i++) {
        series[i] = d->series[i].series;
        if (series[i] != NULL) {
            series[i]->refs = 1;
            series[i]->revision = revision;
            series[i]->bytes += d->series[i].count * sizeof *series[i]->at;
        }
    }
    draft_init(d);
    while (!list_empty(&watchers)) {
        struct watcher *w = list_entry(list_first(&watchers), struct watcher, waits);
        if (w->late) {
            cohort_leave(w);
            list_push_back(&hub->joining, &w->waits);
        } else {
            watcher_deliver(hub, w, series[w->prev_kv]);
        }
    }
    for (size_t i = 0; i < ARRAY_SIZE(series); i++) {
        if (series[i] != NULL) {
            hub->bytes += series[i]->bytes;
            series_unref(hub, series[i]);
        }
    }
}
