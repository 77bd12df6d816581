/*
 * run_watcher.c - see run_watcher.h.
 */
#include "lab/run/workloads/run_watcher.h"

#include <inttypes.h>

#include "lab/support/api_make.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

struct witness run_watcher_witness(const struct run *r, const struct run_watcher *w,
                                   enum witness_kind kind)
{
    struct witness who = w->name;
    who.at_us = run_now(r);
    who.kind = (uint8_t) kind;
    return who;
}

static void note_move(struct run_watcher *w, struct witness who)
{
    w->moved_by = who;
    w->moved_to = w->next;
}

void run_watcher_create(struct run *r, struct run_watcher *w, uint32_t stream, bool progress_notify)
{
    Api__WatchCreateRequest__FilterType filter = API__WATCH_CREATE_REQUEST__FILTER_TYPE__NOPUT;
    if (w->deeds == DEED_PUT) {
        filter = API__WATCH_CREATE_REQUEST__FILTER_TYPE__NODELETE;
    }
    w->state = WATCHER_ASKED;
    w->next.key = 0; /* a fragment may have left a part */
    w->start = w->next.revision;
    note_move(w, run_watcher_witness(r, w, WITNESS_REQUEST));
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

/* Verdicts. */

static struct witness witness(const struct run *r, const struct run_watcher *w)
{
    const Api__WatchResponse *p = w->response;
    bool progress =
        p != NULL && p->n_events == 0 && !p->created && !p->canceled && p->compact_revision == 0;
    return run_watcher_witness(r, w,
                               p == NULL  ? WITNESS_WAITING
                               : progress ? WITNESS_PROGRESS
                                          : WITNESS_WATCH);
}

static struct observation said_position(const struct run *r, const struct run_watcher *w)
{
    const struct ledger_cell to = w->moved_to;
    if (w->moved_by.kind == WITNESS_REQUEST) {
        return to.revision == 0
                   ? observed(w->moved_by, "watch from now on")
                   : observed(w->moved_by, "watch from revision %" PRId64 " on", to.revision);
    }
    return to.key == 0
               ? observed(w->moved_by, "all events up to revision %" PRId64 " are delivered",
                          to.revision - 1)
               : observed(w->moved_by, "revision %" PRId64 " changes key %s", to.revision,
                          r->ledger->keys[to.key - 1].text);
}

static struct observation said_event(struct run *r, const struct run_watcher *w)
{
    const Api__Event *e = w->event;
    const struct witness who = witness(r, w);
    const struct ledger_key *keys = r->ledger->keys;
    const struct ledger_cell at = run_ledger_find(r, e->kv, who);
    uint32_t previous = e->prev_kv == NULL ? at.key : run_ledger_find(r, e->prev_kv, who).key;
    bool puts = e->type == API__EVENT__EVENT_TYPE__PUT;
    const char *remark = !w->covers[at.key] ? ", which is outside the watched range"
                         : (w->deeds & (puts ? DEED_PUT : DEED_DELETE)) == 0
                             ? ", which the watch's filter excludes"
                             : "";
    return observed(who, "revision %" PRId64 " %s key %s%s%s%s", at.revision,
                    puts ? "puts" : "deletes", keys[at.key].text, remark,
                    previous == at.key ? "" : ", with a previous value of key ",
                    previous == at.key ? "" : keys[previous].text);
}

static struct observation said_response(const struct run *r, const struct run_watcher *w)
{
    const Api__WatchResponse *p = w->response;
    const struct witness who = witness(r, w);
    if (p == NULL) {
        return observed(who, "the store is at revision %" PRId64, r->values->revision_floor);
    }
    if (p->compact_revision != 0) {
        return observed(who,
                        "the watch ends, because the revisions before %" PRId64
                        " are compacted (the highest compaction was at %" PRId64 ")",
                        p->compact_revision, r->ledger->compacted);
    }
    return observed(who, "%s revision %" PRId64,
                    p->canceled   ? "the watch is canceled at"
                    : p->created  ? "the watch is created at"
                    : p->fragment ? "this is a fragment at"
                                  : "all events are delivered up to",
                    p->header == NULL ? 0 : p->header->revision);
}

/* Responses. */

bool run_watcher_require(struct run *r, const struct run_watcher *w, bool holds,
                         const char *otherwise)
{
    if (!holds && !r->result->red) {
        const struct observation what =
            observed(w->name, "%s, but this one %s", violation_of_property("K5"), otherwise);
        run_violate(r, VIOLATION("K5", what.text, said_position(r, w),
                                 w->event != NULL ? said_event(r, w) : said_response(r, w)));
    }
    return !r->result->red;
}

static void skip_to(struct run *r, struct run_watcher *w, struct ledger_cell cell)
{
    struct ledger *l = r->ledger->checker;
    const struct witness who = witness(r, w);
    for (uint32_t key = 0; key < r->ledger->width; key++) {
        struct ledger_cell from = cell_from(w->next, key);
        int64_t end = cell_from(cell, key).revision;
        if (w->covers[key] && from.revision < end) {
            struct ledger_cell owed = owed_from(r, w, key);
            ledger_exclude(l, DEED_PUT, from, owed.revision, who);
            ledger_exclude(l, w->deeds, owed, end, who);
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
    struct ledger_cell cell = run_ledger_find(r, event->prev_kv, witness(r, w));
    if (run_watcher_require(r, w, w->prev_kv, "gets a previous value it did not request") &&
        run_watcher_require(r, w, cell.key == w->next.key, "gets a wrong previous value")) {
        cell.revision = w->next.revision - 1;
        run_ledger_show(r, cell, event->prev_kv, run_watcher_witness(r, w, WITNESS_PREVIOUS));
    }
}

static void take_events(struct run *r, struct run_watcher *w, const Api__WatchResponse *response)
{
    for (size_t i = 0; i < response->n_events; i++) {
        const Api__Event *event = response->events[i];
        w->event = event;
        uint8_t deed = event->type == API__EVENT__EVENT_TYPE__PUT ? DEED_PUT : DEED_DELETE;
        struct ledger_cell cell = run_ledger_find(r, event->kv, witness(r, w));
        if (!run_watcher_require(r, w, !is_before(cell, w->next), "gets an earlier event") ||
            !run_watcher_require(r, w, w->covers[cell.key] && (w->deeds & deed) != 0,
                                 "gets an event it did not request")) {
            return;
        }
        skip_to(r, w, cell);
        if (deed == DEED_PUT) {
            run_ledger_show(r, cell, event->kv, witness(r, w));
        } else {
            run_ledger_show_delete(r, cell, witness(r, w));
        }
        take_previous(r, w, event);
        w->next.key = (cell.key + 1) % r->ledger->width;
        w->next.revision += w->next.key == 0;
        w->event = NULL;
        note_move(w, witness(r, w));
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
                            "gets a progress notification for an earlier revision") &&
        is_before(w->next, cell)) {
        skip_to(r, w, cell);
        note_move(w, witness(r, w));
    }
}

/* It will go on at the oldest revision that is left. */
static void take_compacted(struct run *r, struct run_watcher *w, int64_t revision)
{
    /* After a snapshot, etcd forgets the progress that it has reported. */
    bool forgets = r->world->foreign && r->scenario->progress == SWITCH_ON;
    int64_t needed = forgets ? w->start : w->next.revision;
    if (run_watcher_require(r, w, needed < revision && revision <= r->ledger->compacted,
                            "ends for a compaction without cause")) {
        w->state = w->cancels ? WATCHER_FREE : WATCHER_WANTED;
        w->next = (struct ledger_cell) {revision, 0};
        run_count(r, COUNT_OUTRUN);
    }
}

static void take(struct run *r, struct run_watcher *w, const Api__WatchResponse *response)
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
    } else if (!r->world->foreign && !run_ledger_has(r, revision, witness(r, w))) {
        return;
    } else if (response->created) {
        w->state = WATCHER_CREATED;
        w->next.revision = w->next.revision != 0 ? w->next.revision : revision + 1;
        if (w->start == 0) {
            note_move(w, witness(r, w));
        }
    } else if (response->fragment) {
        (void) run_watcher_require(r, w, w->fragment, "gets a fragment it did not request");
        take_events(r, w, response);
    } else {
        take_events(r, w, response);
        int64_t seen = cell_from(w->next, 0).revision - 1;
        /* etcd's notification for the remaining watchers may overtake its answer to a cancel. */
        bool notifies = r->scenario->progress == SWITCH_ON && response->n_events == 0 &&
                        revision > seen && !w->cancels;
        take_progress(r, w, r->world->foreign && !notifies ? seen : revision);
    }
}

void run_watcher_take(struct run *r, struct run_watcher *w, const Api__WatchResponse *response)
{
    w->response = response;
    take(r, w, response);
    w->response = NULL;
    w->event = NULL;
}
