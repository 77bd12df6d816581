/*
 * run_watch.c - clients that watch, and what their responses must be (K5).
 *
 * Each has one stream with a few watchers. It creates and cancels them, asks for progress, stops
 * reading, and resumes at another node. A watcher is a position in the ledger: a response moves it
 * forwards, and so says that the cells in between hold nothing for it.
 *
 * Responses only change what a client knows. It acts in its next turn.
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
};

static int64_t next_revision(const struct run *r, const struct run_watcher *w)
{
    return (int64_t) (w->next / r->ledger.width);
}

/* The deeds in this cell that the watcher must be told of. */
static uint8_t wanted(const struct run *r, const struct run_watcher *w, uint64_t cell)
{
    return w->covers[cell % r->ledger.width] ? w->deeds : 0;
}

/* Responses. */

static bool require(struct run *r, const struct run_watcher *w, bool holds, const char *otherwise)
{
    if (!holds) {
        run_fail(r, "K5", "%s, at revision %" PRId64 ", %s", w->name, next_revision(r, w),
                 otherwise);
    }
    return !run_over(r);
}

static void skip_to(struct run *r, struct run_watcher *w, uint64_t cell)
{
    for (; w->next < cell; w->next++) {
        if (wanted(r, w, w->next) != 0) {
            run_ledger_say(r, w->next, DEED_ANY ^ w->deeds, w->name);
        }
    }
}

static void take_previous(struct run *r, const struct run_watcher *w, const Api__Event *event)
{
    uint32_t width = r->ledger.width;
    if (event->prev_kv == NULL) {
        bool has_none = event->kv->version == 1 || event->kv->mod_revision <= r->ledger.compacted;
        (void) require(r, w, !w->prev_kv || has_none, "gets no previous value");
        return;
    }
    uint64_t cell = run_ledger_find(r, event->prev_kv, w->name);
    if (require(r, w, w->prev_kv, "gets a previous value it did not request") &&
        require(r, w, cell < w->next && (w->next - cell) % width == 0,
                "gets a wrong previous value")) {
        run_ledger_put(r, cell, event->prev_kv, w->name);
        for (cell += width; cell < w->next; cell += width) {
            run_ledger_say(r, cell, DEED_NOTHING, w->name);
        }
    }
}

static void take_events(struct run *r, struct run_watcher *w, const Api__WatchResponse *response)
{
    for (size_t i = 0; i < response->n_events; i++) {
        const Api__Event *event = response->events[i];
        uint8_t deed = event->type == API__EVENT__EVENT_TYPE__PUT ? DEED_PUT : DEED_DELETE;
        uint64_t cell = run_ledger_find(r, event->kv, w->name);
        if (!require(r, w, cell >= w->next, "gets an earlier event") ||
            !require(r, w, (wanted(r, w, cell) & deed) != 0, "gets an event it did not request")) {
            return;
        }
        skip_to(r, w, cell);
        if (deed == DEED_PUT) {
            run_ledger_put(r, cell, event->kv, w->name);
        } else {
            run_ledger_say(r, cell, deed, w->name);
        }
        take_previous(r, w, event);
        w->next++;
        if (r->phase == PHASE_DRAIN) {
            run_progress(r);
        }
        run_count(r, COUNT_WATCHED);
    }
}

/* Clients resume behind the header of any response that is no fragment. */
static void take_progress(struct run *r, struct run_watcher *w, int64_t revision)
{
    uint64_t cell = run_ledger_row(r, revision + 1);
    if (require(r, w, cell >= w->next, "gets a progress notification for an earlier revision")) {
        skip_to(r, w, cell);
    }
}

/* It will go on at the oldest revision that is left. */
static void take_compacted(struct run *r, struct run_watcher *w, int64_t revision)
{
    if (require(r, w, next_revision(r, w) < revision && revision <= r->ledger.compacted,
                "is told that this is compacted")) {
        w->state = w->cancels ? WATCHER_FREE : WATCHER_WANTED;
        w->next = run_ledger_row(r, revision);
        run_count(r, COUNT_OUTRUN);
    }
}

static void take(struct run *r, struct run_watcher *w, const Api__WatchResponse *response)
{
    int64_t revision = response->header->revision;
    if (!require(r, w, (bool) response->created == (w->state == WATCHER_ASKED),
                 "does not get `created` first and exactly once")) {
        return;
    }
    if (response->compact_revision != 0) {
        take_compacted(r, w, response->compact_revision);
    } else if (response->canceled) {
        (void) require(r, w, w->cancels, "is canceled without a request");
        w->state = WATCHER_FREE;
    } else if (!run_ledger_has(r, revision, w->name)) {
        return;
    } else if (response->created) {
        w->state = WATCHER_CREATED;
        w->next = w->next != 0 ? w->next : run_ledger_row(r, revision + 1);
    } else if (response->fragment) {
        (void) require(r, w, w->fragment, "gets a fragment it did not request");
        take_events(r, w, response);
    } else {
        take_events(r, w, response);
        take_progress(r, w, revision);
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

void run_watched(struct run *r, uint32_t stream, const Api__WatchResponse *response, int refusal)
{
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
            (void) require(r, w, w->next % r->ledger.width == 0, "has its fragments interrupted");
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
    w->next = run_ledger_row(r, start < 0 ? 1 : start);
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
    w->next = run_ledger_row(r, next_revision(r, w)); /* a fragment may have left a part */
    (void) snprintf(w->name, sizeof w->name, "watcher %" PRId64 " of stream %u on node %u", w->id,
                    s->number, s->node);
    Api__WatchCreateRequest *request =
        API_NEW(WatchCreateRequest, watch_create_request, .key = PB_DATA(w->key),
                .range_end = PB_DATA(w->end), .start_revision = next_revision(r, w),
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
    SEND(r, s, PROGRESS, .progress_request = API_NEW(WatchProgressRequest, watch_progress_request));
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

/* The end. */

static bool is_owed_an_event(const struct run *r, const struct run_watcher *w)
{
    for (uint64_t cell = w->next; cell < r->ledger.cells_count; cell++) {
        if ((run_ledger_deeds(r, cell) & ~wanted(r, w, cell)) == 0) {
            return true;
        }
    }
    return false;
}

/* Events must come unasked. Then a progress shows that there are no others, and the watchers go. */
static void drain(struct run *r, struct run_stream *s)
{
    r->world->ops->read(r->world, s->number, UINT64_MAX);
    for (uint32_t i = 0; i < STREAM_WATCHERS; i++) {
        if (s->watchers[i].state != WATCHER_FREE && is_owed_an_event(r, &s->watchers[i])) {
            return;
        }
    }
    for (uint32_t i = 0; i < STREAM_WATCHERS; i++) {
        if (next_revision(r, &s->watchers[i]) > r->revision_floor) {
            cancel(r, s, &s->watchers[i]);
        }
    }
    ask_progress(r, s);
}

bool run_streams_done(struct run *r, bool late)
{
    for (uint32_t i = 0; i < r->scenario->streams * STREAM_WATCHERS; i++) {
        const struct run_watcher *w =
            &r->streams[i / STREAM_WATCHERS].watchers[i % STREAM_WATCHERS];
        if (w->state != WATCHER_FREE) {
            (void) require(r, w, !late, w->cancels ? "is not canceled" : "does not catch up");
            return false;
        }
    }
    return true;
}

void run_stream_turn(struct run *r, struct run_stream *s)
{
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
