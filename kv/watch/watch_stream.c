/*
 * watch_stream.c - a stream's requests, the queues of its watchers, and its responses.
 */
#include <stdlib.h>
#include <string.h>

#include "kv/watch/watch_internal.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum {
    WATCHER_BYTES = 256,         /* see watchers_max */
    REFUSALS_MAX = 4096,         /* unread, of one stream */
    HUB_REFUSALS_MAX = 65536,    /* of all; beyond, a stream may have one */
    RESPONSE_BYTES = 128 * 1024, /* a response of this size takes no further revision */
    SCARCE_SHARE = 32,           /* see bytes_max */
    BURST_SHARE = 8,             /* see stream_has_room */
    OVERDRAFT = 4,               /* see watch_hub_overdrawn */
    ARRAYS_KEEP = 64,            /* elements; an empty stream gives back more */
};

static void unlink_node(struct list_node *node)
{
    if (list_node_linked(node)) {
        list_remove(node);
    }
}

static void link_node(struct list *list, struct list_node *node)
{
    if (!list_node_linked(node)) {
        list_push_back(list, node);
    }
}

/* ---- queues ---- */

void series_unref(struct watch_hub *hub, struct series *series)
{
    if (--series->refs == 0) {
        hub->bytes -= series->bytes;
        if (series->at != series->own_at) {
            free(series->at);
        }
        free(series);
    }
}

static void queue_push(struct watcher *w, struct slice slice)
{
    if (w->queue == NULL) {
        w->queue = &w->single;
        w->queue_capacity = 1;
    } else if (w->queue == &w->single) {
        w->queue = xmemdup(&w->single, sizeof w->single);
    }
    ARRAY_GROW(w->queue, w->queue_count, w->queue_capacity);
    w->queue[w->queue_count++] = slice;
}

static void queue_clear(struct watcher *w)
{
    if (w->queue != &w->single) {
        free(w->queue);
    }
    w->queue = NULL;
    w->queue_head = w->queue_count = w->queue_capacity = 0;
}

void watcher_ready(struct watcher *w)
{
    link_node(&w->stream->ready, &w->ready);
    link_node(&w->stream->hub->ready, &w->stream->announce);
}

/* Nothing is sent during a turn, so even the fastest client's buffer can fill in one. Parking its
 * watchers would waste the rows that were read for them. So a stream that had room in this turn
 * takes the rest of it too, while all streams together hold little. */
static bool stream_has_room(struct watch_stream *stream)
{
    const struct watch_hub *hub = stream->hub;
    size_t share = hub->bytes > hub->options.bytes_max ? SCARCE_SHARE : 1;
    if (stream->bytes <= hub->options.stream_bytes_max / share) {
        stream->room_turn = hub->turn;
        return true;
    }
    return stream->room_turn == hub->turn && hub->bytes < hub->options.bytes_max / BURST_SHARE;
}

void watcher_offer(struct watcher *w, struct slice slice)
{
    struct watch_stream *stream = w->stream;
    struct watch_hub *hub = stream->hub;
    if (stream->revision_seen != hub->revisions) {
        stream->revision_seen = hub->revisions;
        stream->full = !stream_has_room(stream);
    }
    if (stream->full) {
        cohort_leave(w);
        list_push_back(&stream->parked, &w->waits);
        return;
    }
    if (stream->held_count == 0 || stream->held[stream->held_count - 1] != slice.series) {
        ARRAY_GROW(stream->held, stream->held_count, stream->held_capacity);
        stream->held[stream->held_count++] = slice.series;
        slice.series->refs++;
        stream->bytes += slice.series->bytes;
        link_node(&hub->holding, &stream->holds);
    }
    stream->bytes += sizeof slice;
    hub->bytes += sizeof slice;
    queue_push(w, slice);
    w->active = true;
    watcher_ready(w);
}

/* ---- watchers ---- */

static uint64_t weight_of(const struct interval *range)
{
    return 1 + (range->begin.size + range->end.size) / WATCHER_BYTES;
}

static void weigh(struct watch_stream *stream, int64_t weight)
{
    stream->hub->weight += (uint64_t) weight;
    if (stream->sharing != NULL) {
        stream->sharing->weigh(stream->owner, weight);
    }
}

void watcher_cancel(struct watcher *w)
{
    (void) map_remove(&w->stream->ids, (uint64_t) w->id);
    w->canceled = true;
    if (w->cohort != NULL) {
        cohort_leave(w);
    }
    if (w->created_at != 0) { /* else its `created` waits for those before it */
        watcher_ready(w);
    }
}

static void watcher_free(struct watcher *w)
{
    if (w->cohort != NULL) {
        cohort_leave(w);
    }
    if (w->refusal != OK) {
        w->stream->refusals--;
        w->stream->hub->refusals--;
    } else {
        const uint64_t weight = weight_of(&w->range);
        w->stream->hub->evicted -= w->evicted ? weight : 0;
        weigh(w->stream, w->evicted ? 0 : -(int64_t) weight);
        w->stream->hub->figures.watchers--;
    }
    list_remove(&w->node);
    unlink_node(&w->waits);
    unlink_node(&w->ready);
    unlink_node(&w->trial);
    queue_clear(w);
    free(w);
}

static struct watcher *watcher_new(const Api__WatchCreateRequest *request)
{
    const struct bytes zero = bytes_of("", 1);
    const struct bytes key = request->key.len > 0 ? PB_BYTES(request->key) : zero;
    const struct bytes end = PB_BYTES(request->range_end);
    struct watcher *w = xcalloc(1, sizeof *w + key.size + end.size + 1);
    w->range.begin = bytes_of(memcpy(w->keys, key.data, key.size), key.size);
    if (end.size == 0) {
        w->range.end = bytes_of(w->keys, key.size + 1); /* the next key has a zero byte more */
    } else if (!bytes_equal(end, zero)) {
        w->range.end = bytes_of(memcpy(w->keys + key.size, end.data, end.size), end.size);
    }
    for (size_t i = 0; i < request->n_filters; i++) {
        w->no_put |= request->filters[i] == API__WATCH_CREATE_REQUEST__FILTER_TYPE__NOPUT;
        w->no_delete |= request->filters[i] == API__WATCH_CREATE_REQUEST__FILTER_TYPE__NODELETE;
    }
    w->id = request->watch_id;
    w->start = request->start_revision;
    w->prev_kv = request->prev_kv;
    w->fragment = request->fragment;
    w->progress_notify = request->progress_notify;
    return w;
}

/* Gives the watcher its id. Errors: see watch_response.refusal. */
static int watcher_admit(struct watch_stream *stream, struct watcher *w)
{
    if (w->start < 0) {
        return ERR_COMPACTED;
    }
    if (!interval_ends_after(&w->range, w->range.begin)) {
        return ERR_INVALID;
    }
    if (stream->denial != OK) {
        return stream->denial;
    }
    if (w->id != 0 && map_get(&stream->ids, (uint64_t) w->id) != NULL) {
        return ERR_EXISTS;
    }
    const uint64_t weight = weight_of(&w->range);
    while (stream->hub->weight + weight > stream->hub->options.watchers_max) {
        if (stream->sharing == NULL || !stream->sharing->make_room(stream->owner, weight)) {
            return ERR_TOO_MANY_REQUESTS;
        }
    }
    if (w->id == 0) {
        do {
            w->id = stream->id_next++;
        } while (map_get(&stream->ids, (uint64_t) w->id) != NULL);
    }
    return map_put(&stream->ids, (uint64_t) w->id, w);
}

int watch_create(struct watch_stream *stream, const Api__WatchCreateRequest *request)
{
    struct watch_hub *hub = stream->hub;
    if (stream->refusals >= (hub->refusals < HUB_REFUSALS_MAX ? REFUSALS_MAX : 1)) {
        return ERR_TOO_MANY_REQUESTS;
    }
    struct watcher *w = watcher_new(request);
    int err = watcher_admit(stream, w);
    if (err == OK) {
        w->range.priority = rng_u64(&hub->rng);
        weigh(stream, (int64_t) weight_of(&w->range));
        hub->figures.watchers++;
    } else {
        w = xrealloc(w, sizeof *w); /* without its keys */
        *w = (struct watcher){.id = WATCH_ID_NONE, .refusal = err, .canceled = true};
        stream->refusals++;
        hub->refusals++;
    }
    w->stream = stream;
    list_push_back(&stream->watchers, &w->node);
    list_push_back(&hub->joining, &w->waits);
    return OK;
}

void watch_cancel(struct watch_stream *stream, int64_t id)
{
    struct watcher *w = map_get(&stream->ids, (uint64_t) id);
    if (w != NULL) {
        watcher_cancel(w);
        stream->hub->busy = true;
    }
}

/* ---- progress ---- */

static void progress_schedule(struct watch_stream *stream)
{
    stream->progress_at_us = stream->hub->now_us + stream->hub->options.progress_us;
    list_push_back(&stream->hub->streams, &stream->node);
}

void watch_request_progress(struct watch_stream *stream)
{
    stream->progress_requests++;
    stream->progress_min = stream->hub->revision;
    stream->hub->busy = true;
    link_node(&stream->hub->asking, &stream->asks);
}

void watch_streams_progress(struct watch_hub *hub)
{
    LIST_FOR_EACH(&hub->asking, node) {
        struct watch_stream *stream = list_entry(node, struct watch_stream, asks);
        if (list_empty(&stream->ready)) {
            link_node(&hub->ready, &stream->announce);
        }
    }
    while (!list_empty(&hub->streams)) {
        struct watch_stream *stream =
            list_entry(list_first(&hub->streams), struct watch_stream, node);
        if (stream->progress_at_us > hub->now_us) {
            break;
        }
        LIST_FOR_EACH(&stream->watchers, node) {
            struct watcher *w = list_entry(node, struct watcher, node);
            if (w->progress_notify && !w->active && w->cohort != NULL &&
                w->start < w->cohort->next) {
                watcher_ready(w);
            }
            w->active = false;
        }
        list_remove(&stream->node);
        progress_schedule(stream);
    }
}

/* Clients resume all watchers behind this revision. So all must be exactly there: one that is
 * further would get events twice (K5). The queues are empty. One walk serves all requests. */
static void progress_check(struct watch_stream *stream)
{
    const struct cohort *c = NULL;
    bool future = false;
    LIST_FOR_EACH(&stream->watchers, node) {
        const struct watcher *w = list_entry(node, struct watcher, node);
        c = c == NULL ? w->cohort : c;
        if (c == NULL || c != w->cohort || c->next <= stream->progress_min) {
            return;
        }
        future = future || w->start >= c->next;
    }
    if (c != NULL && !future) {
        stream->progress_answers = stream->progress_requests;
        stream->progress_revision = c->next - 1;
    }
    stream->progress_requests = 0;
    list_remove(&stream->asks);
}

/* ---- responses ---- */

/* The first events of the watcher's next slice. */
static struct bytes slice_front(const struct watcher *w, uint32_t count)
{
    const struct slice *slice = &w->queue[w->queue_head];
    size_t begin = slice->series->at[slice->first][w->prev_kv];
    size_t end = slice->series->at[slice->first + count][w->prev_kv];
    return bytes_of((const uint8_t *) slice->series + begin, end - begin);
}

/* Spends no time or memory on each event: very many streams may get one large delete. */
static void events_take(struct watcher *w, struct watch_response *response)
{
    struct watch_stream *stream = w->stream;
    stream->taken_count = 0;
    while (w->queue_head < w->queue_count) {
        struct slice *slice = &w->queue[w->queue_head];
        bool inside = slice->series->revision == response->revision;
        uint32_t count = slice->end - slice->first;
        if (w->fragment) {
            LOWER_BOUND(count, slice->end - slice->first,
                        response->events_bytes + slice_front(w, count + 1).size <=
                            stream->hub->options.fragment_bytes);
        }
        bool enough = !inside && response->events_bytes + slice_front(w, 1).size > RESPONSE_BYTES;
        if (stream->taken_count > 0 && (enough || count == 0)) {
            response->fragment = inside;
            break;
        }
        count = count > 0 ? count : 1;
        const struct bytes piece = slice_front(w, count);
        ARRAY_GROW(stream->taken, stream->taken_count, stream->taken_capacity);
        stream->taken[stream->taken_count++] = piece;
        stream->hub->figures.events += count;
        response->events_bytes += piece.size;
        response->revision = slice->series->revision;
        slice->first += count;
        w->queue_head += slice->first == slice->end ? 1 : 0;
    }
    response->pieces = stream->taken;
    response->pieces_count = stream->taken_count;
}

/* Watchers take turns, but nothing comes between two fragments, which clients join blindly. Nor
 * may a new watcher of the same id overtake one that is canceled. */
static struct watch_response watcher_respond(struct watcher *w)
{
    struct watch_stream *stream = w->stream;
    struct watch_response response = {.id = w->id, .created = !w->announced};
    if (w->refusal != OK || w->denied_at_once ||
        (w->announced && w->canceled && w->queue == NULL)) {
        response.id = w->denied_at_once ? WATCH_ID_NONE : w->id;
        response.refusal = w->refusal != OK ? w->refusal
                           : w->evicted     ? ERR_TOO_MANY_REQUESTS
                                            : w->denial;
        response.canceled = true;
        response.compact_revision = w->compact_revision;
        response.revision = w->compact_revision == 0 ? stream->hub->revision : 0; /* as etcd */
        watcher_free(w);
        return response;
    }
    if (!w->announced) {
        w->announced = true;
        response.revision = w->created_at;
    } else {
        events_take(w, &response);
        if (w->queue_head == w->queue_count) {
            /* Some clients resume behind the header, so it tells the progress too. */
            response.revision = (w->cohort != NULL ? w->cohort->next : w->next) - 1;
            queue_clear(w);
        }
    }
    if (!w->canceled && !response.fragment) {
        list_remove(&w->ready);
        if (w->queue != NULL) {
            list_push_back(&stream->ready, &w->ready);
        }
    }
    return response;
}

static void stream_emptied(struct watch_stream *stream)
{
    while (stream->held_count > 0) {
        struct series *series = stream->held[--stream->held_count];
        stream->bytes -= series->bytes;
        series_unref(stream->hub, series);
    }
    if (stream->held_capacity + stream->taken_capacity > ARRAYS_KEEP) {
        free(stream->held);
        free(stream->taken);
        stream->held = NULL;
        stream->taken = NULL;
        stream->held_capacity = stream->taken_capacity = 0;
    }
    unlink_node(&stream->holds);
    stream->hub->bytes -= stream->bytes;
    stream->bytes = 0;
    list_splice_back(&stream->hub->joining, &stream->parked);
}

bool watch_stream_next(struct watch_stream *stream, struct watch_response *ret_response)
{
    if (stream->progress_answers == 0 && list_empty(&stream->ready)) {
        stream_emptied(stream);
        if (stream->progress_requests > 0) {
            progress_check(stream);
        }
    }
    if (stream->progress_answers > 0) {
        stream->progress_answers--;
        *ret_response =
            (struct watch_response){.id = WATCH_ID_NONE, .revision = stream->progress_revision};
        return true;
    }
    if (list_empty(&stream->ready)) {
        return false;
    }
    *ret_response = watcher_respond(list_entry(list_first(&stream->ready), struct watcher, ready));
    return true;
}

void *watch_hub_next_ready(struct watch_hub *hub)
{
    struct list_node *node = list_pop_front(&hub->ready);
    return node == NULL ? NULL : list_entry(node, struct watch_stream, announce)->owner;
}

void *watch_hub_overdrawn(const struct watch_hub *hub)
{
    if (list_empty(&hub->holding)) {
        return NULL;
    }
    const struct watch_stream *oldest =
        list_entry(list_first(&hub->holding), struct watch_stream, holds);
    /* A revision that passes under pressure must not end its stream, or the client would retry it
     * forever. Its last events may exceed the pool, and fragment_bytes bounds each value. */
    if (hub->pressure == PRESSURE_CRITICAL &&
        hub->bytes > hub->options.bytes_max + OVERDRAFT * hub->options.fragment_bytes) {
        return oldest->owner;
    }
    const size_t others = hub->bytes - oldest->bytes;
    const size_t max = hub->options.bytes_max;
    if (hub->pressure == PRESSURE_NONE) {
        return others / OVERDRAFT > u64_max(max, hub->bytes_floor) ? oldest->owner : NULL;
    }
    return others > max ? oldest->owner : NULL;
}

/* ---- streams ---- */

struct watch_stream *watch_stream_new(struct watch_hub *hub, void *owner)
{
    struct watch_stream *stream = xcalloc(1, sizeof *stream);
    stream->hub = hub;
    stream->owner = owner;
    list_init(&stream->watchers);
    list_init(&stream->ready);
    list_init(&stream->parked);
    map_init(&stream->ids, hub->options.watchers_max);
    progress_schedule(stream);
    hub->figures.streams++;
    return stream;
}

void watch_stream_set_caller(struct watch_stream *stream, struct caller caller)
{
    stream->caller = caller;
}

void watch_stream_deny(struct watch_stream *stream, int err)
{
    stream->denial = err;
}

void watch_stream_share(struct watch_stream *stream, const struct watch_sharing *sharing)
{
    stream->sharing = sharing;
}

/* Watchers that it has looked at go to the front, so that the next call need not pass them. */
bool watch_stream_evict(struct watch_stream *stream)
{
    struct watch_hub *hub = stream->hub;
    const struct list_node *first = list_first(&stream->watchers);
    struct list_node *node = NULL;
    while (node != first && hub->evicted < hub->options.watchers_max) {
        node = list_last(&stream->watchers);
        list_remove(node);
        list_push_front(&stream->watchers, node);
        struct watcher *w = list_entry(node, struct watcher, node);
        if (w->refusal == OK && !w->evicted) {
            w->evicted = true;
            hub->evicted += weight_of(&w->range);
            weigh(stream, -(int64_t) weight_of(&w->range));
            if (!w->canceled) {
                watcher_cancel(w);
            }
            hub->busy = true;
            return true;
        }
    }
    return false;
}

void watch_stream_free(struct watch_stream *stream)
{
    if (stream == NULL) {
        return;
    }
    LIST_FOR_EACH_SAFE(&stream->watchers, node, after) {
        watcher_free(list_entry(node, struct watcher, node));
    }
    stream_emptied(stream);
    free(stream->held);
    free(stream->taken);
    map_release(&stream->ids);
    list_remove(&stream->node);
    unlink_node(&stream->announce);
    unlink_node(&stream->asks);
    stream->hub->figures.streams--;
    free(stream);
}
