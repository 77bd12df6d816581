/*
 * run_watch.c - clients that watch. run_watcher.h checks their responses.
 *
 * Each has one stream with a few watchers. It creates and cancels them, asks for progress, stops
 * reading, and resumes at another node.
 *
 * Responses only change what a client knows. It acts in its next turn.
 */
#include <inttypes.h>

#include "lab/run/workloads/run_watcher.h"
#include "lab/run/workloads/workload.h"
#include "lab/scenario/timing/timing.h"
#include "lab/support/api_make.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum {
    PAST_MAX = 300, /* revisions */
    FUTURE_MAX = 20,
    ALL_WATCHERS = -1, /* as an id */
    STREAM_WATCHERS = 4,
};

struct run_stream {
    uint32_t number;
    struct rng rng;
    uint64_t wake_us;
    uint32_t node; /* 0: it is not open */
    struct caller caller;
    int64_t ids; /* the last one given to a watcher */
    struct run_watcher watchers[STREAM_WATCHERS];
};

struct watch_streams {
    struct workload workload;
    struct run_stream at[SCENARIO_STREAMS_MAX];
};

/* Responses. */

/* K9: its user could read the range when the watcher began, and at each event or later. */
static void judge(struct run *r, const struct run_stream *s, const struct run_watcher *w,
                  const Api__WatchResponse *response, int refusal)
{
    const struct rights_ask ask = {s->caller, TAG_RANGE, API_RANGE(w->key, API_TO(w->end))};
    size_t count = response->n_events;
    int64_t revision = count > 0 ? response->events[count - 1]->kv->mod_revision : 0;
    bool begins = response->created && !w->cancels; /* else the node need not have judged it */
    if (refusal != OK || (r->scenario->users > 0 && (count > 0 || begins))) {
        run_user_judge(r, (struct rights_window) {w->since, revision, INT64_MAX}, &ask, refusal,
                       run_watcher_witness(r, w, WITNESS_WATCH));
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

static void watched(struct workload *all, uint32_t stream, const Api__WatchResponse *response,
                    int refusal)
{
    struct run *r = all->run;
    struct run_stream *s = &((struct watch_streams *) all)->at[stream];
    int64_t id = watcher_meant(s, response);
    bool to_all = response->watch_id == ALL_WATCHERS && !response->created;
    bool expected = to_all || (response->canceled && !response->created); /* two may cross */
    for (uint32_t i = 0; i < STREAM_WATCHERS; i++) {
        struct run_watcher *w = &s->watchers[i];
        if (to_all ? w->state == WATCHER_CREATED : w->state >= WATCHER_ASKED && w->id == id) {
            if (refusal != ERR_UNREADABLE) { /* Only the world can judge damage. */
                judge(r, s, w, response, refusal);
            }
            w->cancels = w->cancels || refusal != OK;
            run_watcher_take(r, w, response);
            expected = true;
        } else if (w->state == WATCHER_CREATED) {
            (void) run_watcher_require(r, w, w->next.key == 0, "has its fragments interrupted");
        }
    }
    if (!expected) {
        run_violate(r, VIOLATION("K5", "A node serves a watcher that does not exist",
                                 observed(run_witness(WITNESS_WATCH, r, s->node),
                                          "it is for watcher %" PRId64
                                          ", which stream %u does not have",
                                          response->watch_id, stream)));
    }
}

static void close_stream(struct run_stream *s)
{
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
    return r->ledger->keys[rng_below(rng, r->ledger->width)].name;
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
    for (uint32_t i = 0; i < r->ledger->width; i++) {
        struct bytes name = r->ledger->keys[i].name;
        bool below_end = bytes_equal(w->end, open) || bytes_compare(name, w->end) < 0;
        w->covers[i] = bytes_equal(name, w->key) || (bytes_compare(name, w->key) > 0 && below_end);
    }
    if (rng_chance(rng, 1, 4)) {
        w->deeds = rng_chance(rng, 1, 2) ? DEED_PUT : DEED_DELETE;
    }
    w->prev_kv = rng_chance(rng, 1, 2);
    w->fragment = rng_chance(rng, 1, 2);
    int64_t distance = (int64_t) rng_below(rng, PAST_MAX);
    const int64_t starts[] = {0, r->values->revision_floor - distance,
                              r->values->revision_floor + distance % FUTURE_MAX,
                              r->ledger->compacted - distance % 2};
    int64_t start = starts[rng_below(rng, ARRAY_SIZE(starts))];
    if (start == 0 && r->world->foreign) {
        start = r->values->revision_floor + 1;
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
    w->id = ++s->ids;
    w->since = r->scenario->users > 0 ? r->world->ops->applied(r->world, s->node) : 0;
    w->name = (struct witness) {.node = (uint8_t) s->node,
                                .stream = (uint8_t) s->number,
                                .watcher = (uint32_t) w->id};
    run_watcher_create(r, w, s->number, rng_chance(&s->rng, 1, 2));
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
    if (!r->world->foreign || r->scenario->progress == SWITCH_ON) {
        SEND(r, s, PROGRESS,
             .progress_request = API_NEW(WatchProgressRequest, watch_progress_request));
    }
}

static void move(struct run *r, struct run_stream *s)
{
    close_stream(s);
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

/* Events must come unasked. Then a progress shows that there are no others, and the watchers go. */
static void drain(struct run *r, struct run_stream *s)
{
    r->world->ops->read(r->world, s->number, UINT64_MAX);
    for (uint32_t i = 0; i < STREAM_WATCHERS; i++) {
        if (s->watchers[i].state != WATCHER_FREE &&
            run_watcher_owed(r, &s->watchers[i]).revision != 0) {
            return;
        }
    }
    for (uint32_t i = 0; i < STREAM_WATCHERS; i++) {
        if (r->world->foreign || s->watchers[i].next.revision > r->values->revision_floor) {
            cancel(r, s, &s->watchers[i]);
        }
    }
    ask_progress(r, s);
}

static bool drained(struct workload *all, bool late)
{
    struct run *r = all->run;
    for (uint32_t i = 0; i < r->scenario->streams * STREAM_WATCHERS; i++) {
        const struct run_stream *s = &((struct watch_streams *) all)->at[i / STREAM_WATCHERS];
        const struct run_watcher *w = &s->watchers[i % STREAM_WATCHERS];
        if (w->state == WATCHER_FREE) {
            continue;
        }
        struct ledger_cell owed =
            late && !w->cancels ? run_watcher_owed(r, w) : (struct ledger_cell){0};
        if (owed.revision != 0) { /* The ledger names the missing event. */
            ledger_exclude(r->ledger->checker, w->deeds, owed, owed.revision + 1,
                           run_watcher_witness(r, w, WITNESS_WAITING));
        }
        (void) run_watcher_require(r, w, !late,
                                   w->cancels ? "is not canceled" : "does not catch up");
        return false;
    }
    return true;
}

static void run_stream_turn(struct workload *all, uint32_t index)
{
    struct run *r = all->run;
    struct run_stream *s = &((struct watch_streams *) all)->at[index];
    bool drains = r->phase == PHASE_DRAIN;
    s->wake_us = run_now(r) + rng_between(&s->rng, 1, timing_of(r->scenario).election_us / 2);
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

static void stream_ended(struct workload *w, uint32_t stream)
{
    close_stream(&((struct watch_streams *) w)->at[stream]);
}

static const struct workload_ops OPS = {
    .name = "watchers",
    .due = workload_timers_due,
    .turn = workload_timers_turn,
    .wake = run_stream_turn,
    .watched = watched,
    .stream_ended = stream_ended,
    .drained = drained,
};

struct workload *watch_streams_new(struct run *r)
{
    if (r->scenario->streams == 0 || r->world->unmanaged) {
        return NULL;
    }
    struct watch_streams *all = workload_new(r, &OPS, sizeof *all);
    for (uint32_t i = 0; i < r->scenario->streams; i++) {
        all->at[i].number = i;
        workload_add_timer(&all->workload, &all->at[i].wake_us);
        workload_seed(r, &all->at[i].rng, 0x7761746368, i);
    }
    return &all->workload;
}
