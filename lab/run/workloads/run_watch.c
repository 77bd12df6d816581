/*
 * run_watch.c - clients that watch, and what their responses must be (K5).
 *
 * Each has one stream with a few watchers. It creates and cancels them, asks for progress, stops
 * reading, and resumes at another node. A watcher is a position in the ledger: a response moves it
 * forwards, and so says that the cells in between hold nothing for it.
 *
 * Responses only change what a client knows. It acts in its next turn.
 *
 * On a foreign store, only events move a watcher. etcd's headers may be ahead of its events, its
 * gRPC proxy ignores progress requests, and it may leave out a previous value.
 */
#include <inttypes.h>
#include <stdio.h>

#include "lab/run/run_internal.h"
#include "lab/support/api_make.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum {
    PAST_MAX = 300, /* revisions */
    FUTURE_MAX = 20,
    ALL_WATCHERS = -1, /* as an id */
    FOLLOW_TURN_US = 50000,
    REOPEN_US = 250000,
    ROAM_ONE_IN = 10, /* turns */
    REWIND_MAX = 20,  /* revisions */
};

static bool is_before(struct ledger_cell a, struct ledger_cell b)
{
    return a.revision < b.revision || (a.revision == b.revision && a.key < b.key);
}

/* Returns the key's first cell that is not before `position`. */
static struct ledger_cell cell_from(struct ledger_cell position, uint32_t key)
{
    return (struct ledger_cell){position.revision + (key < position.key), key};
}

/* Returns the key's first cell from which the watcher is owed every event. Somebody else may have
 * compacted an unmanaged store at the start revision, whose deletes etcd 3.4 then drops. */
static struct ledger_cell owed_from(const struct run *r, const struct run_watcher *w, uint32_t key)
{
    struct ledger_cell from = cell_from(w->next, key);
    from.revision += r->world->unmanaged && from.revision == w->start;
    return from;
}

/* Returns a cell whose event the watcher has yet to get, or one of revision 0. */
static struct ledger_cell owed_event(const struct run *r, const struct run_watcher *w)
{
    const struct ledger *l = r->ledger.checker;
    struct ledger_cell owed = {0};
    for (uint32_t key = 0; key < r->ledger.width && owed.revision == 0; key++) {
        if (w->covers[key]) {
            owed = (struct ledger_cell){ledger_next_change(l, owed_from(r, w, key), w->deeds), key};
        }
    }
    return owed;
}

/* Responses. */

static bool require(struct run *r, const struct run_watcher *w, bool holds, const char *otherwise)
{
    if (!holds) {
        run_fail(r, "K5", "%s, at revision %" PRId64 ", %s", w->name, w->next.revision,
                 otherwise);
    }
    return !r->result->red;
}

static struct ledger_witness witness(const struct run_watcher *w)
{
    return (struct ledger_witness){w->name, "K5"};
}

static void skip_to(struct run *r, struct run_watcher *w, struct ledger_cell cell)
{
    struct ledger *l = r->ledger.checker;
    for (uint32_t key = 0; key < r->ledger.width; key++) {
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
        bool has_none = event->kv->version == 1 || event->kv->mod_revision <= r->ledger.compacted;
        (void) require(r, w, !w->prev_kv || has_none || r->world->foreign,
                       "gets no previous value");
        return;
    }
    struct ledger_cell cell = run_ledger_find(r, event->prev_kv, w->name);
    if (require(r, w, w->prev_kv, "gets a previous value it did not request") &&
        require(r, w, cell.key == w->next.key, "gets a wrong previous value")) {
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
        if (!require(r, w, !is_before(cell, w->next), "gets an earlier event") ||
            !require(r, w, w->covers[cell.key] && (w->deeds & deed) != 0,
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
        w->next.key = (cell.key + 1) % r->ledger.width;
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
    if (require(r, w, !is_before(cell, w->next),
                "gets a progress notification for an earlier revision")) {
        skip_to(r, w, cell);
    }
}

/* It will go on at the oldest revision that is left. */
static void take_compacted(struct run *r, struct run_watcher *w, int64_t revision)
{
    if (require(r, w, w->next.revision < revision && revision <= r->ledger.compacted,
                "is told that this is compacted")) {
        w->state = w->cancels ? WATCHER_FREE : WATCHER_WANTED;
        w->next = (struct ledger_cell){revision, 0};
        run_count(r, COUNT_OUTRUN);
    }
}

static void take(struct run *r, struct run_watcher *w, const Api__WatchResponse *response)
{
    int64_t revision = response->header == NULL ? 0 : response->header->revision;
    if (!require(r, w, (bool) response->created == (w->state == WATCHER_ASKED),
                 "does not get `created` first and exactly once")) {
        return;
    }
    if (response->compact_revision != 0) {
        take_compacted(r, w, response->compact_revision);
    } else if (response->canceled) {
        (void) require(r, w, w->cancels, "is canceled without a request");
        w->state = WATCHER_FREE;
    } else if (!r->world->foreign && !run_ledger_has(r, revision, w->name)) {
        return;
    } else if (response->created) {
        w->state = WATCHER_CREATED;
        w->next.revision = w->next.revision != 0 ? w->next.revision : revision + 1;
    } else if (response->fragment) {
        (void) require(r, w, w->fragment, "gets a fragment it did not request");
        take_events(r, w, response);
    } else {
        take_events(r, w, response);
        take_progress(r, w, r->world->foreign ? cell_from(w->next, 0).revision - 1 : revision);
    }
}

/* K9: its user could read the range when the watcher began, and at each event or later. */
static void judge(struct run *r, const struct run_stream *s, const struct run_watcher *w,
                  const Api__WatchResponse *response, int refusal)
{
    const struct rights_ask ask = {s->caller, TAG_RANGE, API_RANGE(w->key, API_TO(w->end))};
    size_t count = response->n_events;
    int64_t revision = count > 0 ? response->events[count - 1]->kv->mod_revision : 0;
    bool begins = response->created && !w->cancels; /* else the node need not have judged it */
    if (refusal != OK || (r->scenario->users > 0 && (count > 0 || begins))) {
        run_user_judge(r, (struct rights_window){w->since, revision, INT64_MAX}, &ask, refusal,
                       w->name);
    }
}

/* The refusal of a new watcher has no id. It answers the oldest request. */
static int64_t watcher_meant(const struct run_stream *s, const Api__WatchResponse *response)
{
    int64_t oldest = INT64_MAX;
    for (const struct run_watcher *w = s->watchers; w < s->watchers + STREAM_WATCHERS; w++) {
        oldest = w->state == WATCHER_ASKED && w->id < oldest ? w->id : oldest;
    }
    return response->created && response->canceled ? oldest : response->watch_id;
}

/* An unmanaged store may end a watch at any time, and choose its id. */
static void take_unmanaged(struct run *r, struct run_stream *s, const Api__WatchResponse *response)
{
    struct run_watcher *w = &s->watchers[0];
    int64_t compacted = response->compact_revision;
    if (s->node == 0) {
        return;
    }
    if (compacted > w->next.revision && run_ledger_has(r, compacted, w->name)) {
        w->next = (struct ledger_cell){compacted, 0};
        s->follow.compacted = true;
        s->follow.last_try = false;
    }
    if (response->canceled || compacted != 0) {
        run_stream_ended(r, s->number);
        return;
    }
    take(r, w, response);
    if (response->n_events > 0) {
        s->follow.resumes += s->follow.midway && s->follow.heard_id != s->ids;
        s->follow.heard_id = s->ids;
        s->follow.heard_us = run_now(r);
        s->follow.last_try = false;
    }
}

void run_watched(struct run *r, uint32_t stream, const Api__WatchResponse *response, int refusal)
{
    if (r->world->unmanaged) {
        take_unmanaged(r, &r->streams[stream], response);
        return;
    }
    int64_t id = watcher_meant(&r->streams[stream], response);
    bool to_all = response->watch_id == ALL_WATCHERS && !response->created;
    bool expected = to_all || (response->canceled && !response->created); /* two may cross */
    for (uint32_t i = 0; i < STREAM_WATCHERS; i++) {
        struct run_watcher *w = &r->streams[stream].watchers[i];
        if (to_all ? w->state == WATCHER_CREATED : w->state >= WATCHER_ASKED && w->id == id) {
            judge(r, &r->streams[stream], w, response, refusal);
            w->cancels = w->cancels || refusal != OK;
            take(r, w, response);
            expected = true;
        } else if (w->state == WATCHER_CREATED) {
            (void) require(r, w, w->next.key == 0, "has its fragments interrupted");
        }
    }
    if (!expected) {
        run_fail(r, "K5", "stream %u gets a response for watcher %" PRId64 ", which it does not "
                          "have",
                 stream, response->watch_id);
    }
}

void run_stream_ended(struct run *r, uint32_t stream)
{
    struct run_stream *s = &r->streams[stream];
    s->node = 0;
    for (uint32_t i = 0; i < STREAM_WATCHERS; i++) {
        struct run_watcher *w = &s->watchers[i];
        w->state = w->state == WATCHER_FREE || w->cancels ? WATCHER_FREE : WATCHER_WANTED;
    }
}

/* Requests. */

static bool is_user(const struct run *r, const struct run_stream *s)
{
    return r->scenario->users > 0 && s->number % 2 == 0;
}

static struct bytes any_key(const struct run *r, struct run_stream *s)
{
    struct rng *rng = &s->rng;
    if (is_user(r, s)) {
        return rights_probe((uint32_t) rng_between(rng, 1, RIGHTS_PROBES - 1));
    }
    return r->ledger.keys[rng_below(rng, r->ledger.width)].name;
}

static void choose(const struct run *r, struct run_stream *s, struct run_watcher *w)
{
    struct rng *rng = &s->rng;
    const struct bytes open = bytes_of("", 1);
    *w = (struct run_watcher){.state = WATCHER_WANTED, .deeds = DEED_PUT | DEED_DELETE};
    w->key = any_key(r, s);
    if (rng_chance(rng, 2, 3)) {
        w->key = rng_chance(rng, 1, 3) ? open : w->key;
        w->end = any_key(r, s);
        w->end = bytes_compare(w->key, w->end) < 0 && rng_chance(rng, 1, 2) ? w->end : open;
    }
    for (uint32_t i = 0; i < r->ledger.width; i++) {
        struct bytes name = r->ledger.keys[i].name;
        bool below_end = bytes_equal(w->end, open) || bytes_compare(name, w->end) < 0;
        w->covers[i] = bytes_equal(name, w->key) || (bytes_compare(name, w->key) > 0 && below_end);
    }
    if (rng_chance(rng, 1, 4)) {
        w->deeds = rng_chance(rng, 1, 2) ? DEED_PUT : DEED_DELETE;
    }
    w->prev_kv = rng_chance(rng, 1, 2);
    w->fragment = rng_chance(rng, 1, 2);
    int64_t distance = (int64_t) rng_below(rng, PAST_MAX);
    const int64_t starts[] = {0, r->revision_floor - distance,
                              r->revision_floor + distance % FUTURE_MAX,
                              r->ledger.compacted - distance % 2};
    int64_t start = starts[rng_below(rng, ARRAY_SIZE(starts))];
    if (start == 0 && r->world->foreign) {
        start = r->revision_floor + 1;
    }
    w->next.revision = start < 0 ? 1 : start;
}

#define SEND(r, s, KIND, ...)                                                                      \
    (r)->world->ops->send((r)->world, (s)->number,                                                 \
                          API_NEW(WatchRequest, watch_request, __VA_ARGS__,                        \
                                  .request_union_case =                                            \
                                      API__WATCH_REQUEST__REQUEST_UNION_##KIND##_REQUEST))

static void create(struct run *r, struct run_stream *s, struct run_watcher *w)
{
    Api__WatchCreateRequest__FilterType filter = API__WATCH_CREATE_REQUEST__FILTER_TYPE__NOPUT;
    if (w->deeds == DEED_PUT) {
        filter = API__WATCH_CREATE_REQUEST__FILTER_TYPE__NODELETE;
    }
    w->state = WATCHER_ASKED;
    w->id = ++s->ids;
    w->since = r->scenario->users > 0 ? r->world->ops->applied(r->world, s->node) : 0;
    w->next.key = 0; /* a fragment may have left a part */
    w->start = w->next.revision;
    (void) snprintf(w->name, sizeof w->name, "watcher %" PRId64 " of stream %u on node %u", w->id,
                    s->number, s->node);
    Api__WatchCreateRequest *request =
        API_NEW(WatchCreateRequest, watch_create_request, .key = PB_DATA(w->key),
                .range_end = PB_DATA(w->end), .start_revision = w->next.revision,
                .progress_notify = rng_chance(&s->rng, 1, 2), .filters = &filter,
                .n_filters = w->deeds == (DEED_PUT | DEED_DELETE) ? 0 : 1, .prev_kv = w->prev_kv,
                .watch_id = w->id, .fragment = w->fragment);
    SEND(r, s, CREATE, .create_request = request);
}

static void cancel(struct run *r, struct run_stream *s, struct run_watcher *w)
{
    if (w->state >= WATCHER_ASKED && !w->cancels) {
        w->cancels = true;
        SEND(r, s, CANCEL,
             .cancel_request =
                 API_NEW(WatchCancelRequest, watch_cancel_request, .watch_id = w->id));
    }
}

static void ask_progress(struct run *r, const struct run_stream *s)
{
    if (!r->world->foreign) {
        SEND(r, s, PROGRESS,
             .progress_request = API_NEW(WatchProgressRequest, watch_progress_request));
    }
}

static void move(struct run *r, struct run_stream *s)
{
    run_stream_ended(r, s->number);
    s->node = run_any_node(r, &s->rng);
    s->caller = is_user(r, s) ? run_login(r, &s->rng) : run_root(r);
    r->world->ops->watch(r->world, s->number, s->node, s->caller);
}

static void act(struct run *r, struct run_stream *s)
{
    struct run_watcher *w = &s->watchers[rng_below(&s->rng, STREAM_WATCHERS)];
    uint64_t percent = rng_below(&s->rng, 100);
    if (is_user(r, s) && percent >= 95) {
        move(r, s); /* and log in again */
    } else if (w->state == WATCHER_FREE) {
        choose(r, s, w);
    } else if (percent < 2) {
        move(r, s);
    } else if (percent < 15) {
        cancel(r, s, w);
    } else if (percent < 40) {
        ask_progress(r, s);
    } else if (percent < 55) {
        r->world->ops->read(r->world, s->number, rng_below(&s->rng, 4));
    } else if (percent < 80) {
        r->world->ops->read(r->world, s->number, UINT64_MAX);
    }
}

/* An unmanaged store. Each node has a stream with one watcher of all keys, which resumes when it
 * breaks or stalls. A further stream keeps moving to any node, where it resumes in the past. */

static void reopen(struct run *r, struct run_stream *s, bool roams)
{
    struct run_watcher *w = &s->watchers[0];
    int64_t start = w->next.revision - (roams ? (int64_t) rng_below(&s->rng, REWIND_MAX) : 0);
    *w = (struct run_watcher){.deeds = DEED_PUT | DEED_DELETE, .prev_kv = true};
    w->next.revision = start > r->world->origin ? start : r->world->origin + 1;
    for (uint32_t key = 0; key < r->ledger.width; key++) {
        w->covers[key] = true;
    }
    s->node = roams ? run_any_node(r, &s->rng) : s->number + 1;
    s->follow.heard_us = run_now(r);
    s->follow.midway = start > r->world->origin + 1;
    s->follow.last_try = r->phase == PHASE_DRAIN;
    r->world->ops->watch(r->world, s->number, s->node, s->caller);
    create(r, s, w);
    (void) snprintf(w->name, sizeof w->name, "the %swatch on node %u", s->ids > 1 ? "resumed " : "",
                    s->node);
}

static void follow(struct run *r, struct run_stream *s)
{
    uint64_t now = run_now(r);
    bool roams = s->number >= r->scenario->nodes;
    bool current = owed_event(r, &s->watchers[0]).revision == 0;
    if (current && s->node != 0) {
        s->follow.heard_us = now;
    }
    bool broken = now >= s->follow.heard_us + (s->node == 0 ? REOPEN_US : r->scenario->timeout_us);
    s->wake_us = now + FOLLOW_TURN_US;
    if (r->phase == PHASE_DRAIN &&
        (current || roams || r->result->red || (broken && s->follow.last_try))) {
        s->follow.done = true;
        s->follow.current = current;
        s->wake_us = UINT64_MAX;
    } else if (s->ids == 0 || broken || (roams && rng_chance(&s->rng, 1, ROAM_ONE_IN))) {
        reopen(r, s, roams);
    }
}

void run_streams_cover(const struct run *r, struct run_coverage *coverage)
{
    for (uint32_t i = 0; i < r->scenario->streams; i++) {
        const struct run_stream *s = &r->streams[i];
        uint32_t node = i < r->scenario->nodes ? 1U << i : 0;
        bool current = s->follow.current || owed_event(r, &s->watchers[0]).revision == 0;
        coverage->resumes += s->follow.resumes;
        coverage->unwatched |= s->follow.heard_id == 0 ? node : 0;
        coverage->behind |= s->follow.heard_id != 0 && !current ? node : 0;
        coverage->compacted |= s->follow.compacted ? node : 0;
    }
}

/* The end. */

/* Events must come unasked. Then a progress shows that there are no others, and the watchers go. */
static void drain(struct run *r, struct run_stream *s)
{
    r->world->ops->read(r->world, s->number, UINT64_MAX);
    for (uint32_t i = 0; i < STREAM_WATCHERS; i++) {
        if (s->watchers[i].state != WATCHER_FREE && owed_event(r, &s->watchers[i]).revision != 0) {
            return;
        }
    }
    for (uint32_t i = 0; i < STREAM_WATCHERS; i++) {
        if (r->world->foreign || s->watchers[i].next.revision > r->revision_floor) {
            cancel(r, s, &s->watchers[i]);
        }
    }
    ask_progress(r, s);
}

bool run_streams_done(struct run *r, bool late)
{
    for (uint32_t i = 0; i < r->scenario->streams * STREAM_WATCHERS; i++) {
        const struct run_stream *s = &r->streams[i / STREAM_WATCHERS];
        const struct run_watcher *w = &s->watchers[i % STREAM_WATCHERS];
        if (w->state == WATCHER_FREE || s->follow.done) {
            continue;
        }
        struct ledger_cell owed = late && !w->cancels ? owed_event(r, w) : (struct ledger_cell){0};
        if (owed.revision != 0) { /* The ledger names the missing event. */
            ledger_exclude(r->ledger.checker, w->deeds, owed, owed.revision + 1, witness(w));
        }
        (void) require(r, w, !late, w->cancels ? "is not canceled" : "does not catch up");
        return false;
    }
    return true;
}

void run_stream_turn(struct run *r, struct run_stream *s)
{
    if (r->world->unmanaged) {
        follow(r, s);
        return;
    }
    bool drains = r->phase == PHASE_DRAIN;
    s->wake_us = run_now(r) + rng_between(&s->rng, 1, r->scenario->options[OPTION_ELECTION] / 2);
    if (s->node == 0 || (drains && !run_is_well(r, s->node))) {
        move(r, s);
    } else if (drains) {
        drain(r, s);
    } else {
        act(r, s);
    }
    for (uint32_t i = 0; i < STREAM_WATCHERS && s->node != 0; i++) {
        if (s->watchers[i].state == WATCHER_WANTED) {
            create(r, s, &s->watchers[i]);
        }
    }
}
