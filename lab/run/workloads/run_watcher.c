/*
 * run_watcher.c - see run_watcher.h.
 */
#include "lab/run/workloads/run_watcher.h"

#include <inttypes.h>

#include "lab/support/api_make.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

void run_watcher_create(struct run *r, struct run_watcher *w, uint32_t stream, bool progress_notify)
{
    Api__WatchCreateRequest__FilterType filter = API__WATCH_CREATE_REQUEST__FILTER_TYPE__NOPUT;
    if (w->deeds == DEED_PUT) {
        filter = API__WATCH_CREATE_REQUEST__FILTER_TYPE__NODELETE;
    }
    w->state = WATCHER_ASKED;
    w->next.key = 0; /* a fragment may have left a part */
    w->start = w->next.revision;
    Api__WatchCreateRequest *request =
        API_NEW(WatchCreateRequest, watch_create_request, .key = PB_DATA(w->key),
                .range_end = PB_DATA(w->end), .start_revision = w->next.revision,
                .progress_notify = progress_notify, .filters = &filter,
                .n_filters = w->deeds == (DEED_PUT | DEED_DELETE) ? 0 : 1, .prev_kv = w->prev_kv,
                .watch_id = w->id, .fragment = w->fragment);
    r->world->ops->send(r->world, stream,
                        API_NEW(WatchRequest, watch_request, .create_request = request,
                                .request_union_case =
                                    API__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST));
}

static bool is_before(struct ledger_cell a, struct ledger_cell b)
{
    return a.revision < b.revision || (a.revision == b.revision && a.key < b.key);
}

/* Returns the key's first cell that is not before `position`. */
static struct ledger_cell cell_from(struct ledger_cell position, uint32_t key)
{
    return (struct ledger_cell) {position.revision + (key < position.key), key};
}

/* Returns the key's first cell from which the watcher is owed every event. Somebody else may have
 * compacted an unmanaged store at the start revision, whose deletes etcd 3.4 then drops. */
static struct ledger_cell owed_from(const struct run *r, const struct run_watcher *w, uint32_t key)
{
    struct ledger_cell from = cell_from(w->next, key);
    from.revision += r->world->unmanaged && from.revision == w->start;
    return from;
}

struct ledger_cell run_watcher_owed(const struct run *r, const struct run_watcher *w)
{
    const struct ledger *l = r->ledger->checker;
    struct ledger_cell owed = {0};
    for (uint32_t key = 0; key < r->ledger->width && owed.revision == 0; key++) {
        if (w->covers[key]) {
            owed =
                (struct ledger_cell) {ledger_next_change(l, owed_from(r, w, key), w->deeds), key};
        }
    }
    return owed;
}

/* Responses. */

bool run_watcher_require(struct run *r, const struct run_watcher *w, bool holds,
                         const char *otherwise)
{
    if (!holds) {
        run_fail(r, "K5", "%s, at revision %" PRId64 ", %s", w->name, w->next.revision, otherwise);
    }
    return !r->result->red;
}

static struct ledger_witness witness(const struct run_watcher *w)
{
    return (struct ledger_witness) {w->name, "K5"};
}

static void skip_to(struct run *r, struct run_watcher *w, struct ledger_cell cell)
{
    struct ledger *l = r->ledger->checker;
    for (uint32_t key = 0; key < r->ledger->width; key++) {
        struct ledger_cell from = cell_from(w->next, key);
        int64_t end = cell_from(cell, key).revision;
        if (w->covers[key] && from.revision < end) {
            struct ledger_cell owed = owed_from(r, w, key);
            ledger_exclude(l, DEED_PUT, from, owed.revision, witness(w));
            ledger_exclude(l, w->deeds, owed, end, witness(w));
        }
    }
    w->next = cell;
}

static void take_previous(struct run *r, const struct run_watcher *w, const Api__Event *event)
{
    if (event->prev_kv == NULL) {
        bool has_none = event->kv->version == 1 || event->kv->mod_revision <= r->ledger->compacted;
        (void) run_watcher_require(r, w, !w->prev_kv || has_none || r->world->foreign,
                                   "gets no previous value");
        return;
    }
    struct ledger_cell cell = run_ledger_find(r, event->prev_kv, w->name);
    if (run_watcher_require(r, w, w->prev_kv, "gets a previous value it did not request") &&
        run_watcher_require(r, w, cell.key == w->next.key, "gets a wrong previous value")) {
        cell.revision = w->next.revision - 1;
        run_ledger_show(r, cell, event->prev_kv, witness(w));
    }
}

static void take_events(struct run *r, struct run_watcher *w, const Api__WatchResponse *response)
{
    for (size_t i = 0; i < response->n_events; i++) {
        const Api__Event *event = response->events[i];
        uint8_t deed = event->type == API__EVENT__EVENT_TYPE__PUT ? DEED_PUT : DEED_DELETE;
        struct ledger_cell cell = run_ledger_find(r, event->kv, w->name);
        if (!run_watcher_require(r, w, !is_before(cell, w->next), "gets an earlier event") ||
            !run_watcher_require(r, w, w->covers[cell.key] && (w->deeds & deed) != 0,
                                 "gets an event it did not request")) {
            return;
        }
        skip_to(r, w, cell);
        if (deed == DEED_PUT) {
            run_ledger_show(r, cell, event->kv, witness(w));
        } else {
            run_ledger_show_delete(r, cell, witness(w));
        }
        take_previous(r, w, event);
        w->next.key = (cell.key + 1) % r->ledger->width;
        w->next.revision += w->next.key == 0;
        if (r->phase == PHASE_DRAIN) {
            run_progress(r);
        }
        run_count(r, COUNT_WATCHED);
    }
}

/* Clients resume behind the header of any response that is no fragment. */
static void take_progress(struct run *r, struct run_watcher *w, int64_t revision)
{
    const struct ledger_cell cell = {revision + 1, 0};
    if (run_watcher_require(r, w, !is_before(cell, w->next),
                            "gets a progress notification for an earlier revision")) {
        skip_to(r, w, cell);
    }
}

/* It will go on at the oldest revision that is left. */
static void take_compacted(struct run *r, struct run_watcher *w, int64_t revision)
{
    if (run_watcher_require(r, w, w->next.revision < revision && revision <= r->ledger->compacted,
                            "is told that this is compacted")) {
        w->state = w->cancels ? WATCHER_FREE : WATCHER_WANTED;
        w->next = (struct ledger_cell) {revision, 0};
        run_count(r, COUNT_OUTRUN);
    }
}

void run_watcher_take(struct run *r, struct run_watcher *w, const Api__WatchResponse *response)
{
    int64_t revision = response->header == NULL ? 0 : response->header->revision;
    if (!run_watcher_require(r, w, (bool) response->created == (w->state == WATCHER_ASKED),
                             "does not get `created` first and exactly once")) {
        return;
    }
    if (response->compact_revision != 0) {
        take_compacted(r, w, response->compact_revision);
    } else if (response->canceled) {
        (void) run_watcher_require(r, w, w->cancels, "is canceled without a request");
        w->state = WATCHER_FREE;
    } else if (!r->world->foreign && !run_ledger_has(r, revision, w->name)) {
        return;
    } else if (response->created) {
        w->state = WATCHER_CREATED;
        w->next.revision = w->next.revision != 0 ? w->next.revision : revision + 1;
    } else if (response->fragment) {
        (void) run_watcher_require(r, w, w->fragment, "gets a fragment it did not request");
        take_events(r, w, response);
    } else {
        take_events(r, w, response);
        take_progress(r, w, r->world->foreign ? cell_from(w->next, 0).revision - 1 : revision);
    }
}
