/* answer_feeder.c - the pages of the answers that are being sent. */
#include "kv/replica/calls/answer_feeder.h"

#include <stdlib.h>

#include "base/mem.h"
#include "kv/state/state_stream.h"

enum {
    CLIENT_PAGES_MAX = 4,
    LOADING_MAX = 8, /* a small read waits at the disk behind this many pages at most */
    TURN_STEPS = 2,
    EVICT_WANTED_US = 100 * 1000, /* a page may lie idle this long while other feeds wait */
    EVICT_US = 1000 * 1000,       /* and this long otherwise */
    REVIEW_US = 1000 * 1000,
    /* Giving up a smaller result would not be worth its memory, so nobody may wait for it. */
    SMALL_BYTES = 16 * 1024,
};

/* From FEED_ADMITTED on, a feed counts among the pages of its client. */
enum feed_phase { FEED_IDLE, FEED_WAITING, FEED_ADMITTED, FEED_LOADING, FEED_LOADED };

struct answer_feed {
    struct answer_feeder *feeder;
    struct answer_client *client;
    void *user;
    struct list_node open;
    struct list_node ready;
    struct list_node node;       /* in the list of its phase, unless it is idle or being fetched */
    struct state_result *result; /* NULL once it has failed */
    struct fetch *fetch;         /* the rows that are on their way, or NULL */
    size_t bytes;                /* the memory of the result, without a page; 0 if it is small */
    size_t offset;               /* how much of the page has been read; it outlasts an eviction */
    uint64_t used_us;            /* when the client last read, or got something to read */
    uint64_t delayed_us;         /* for how long others have waited for it */
    enum feed_phase phase;
    int err;
};

void answer_feeder_init(struct answer_feeder *a)
{
    list_init(&a->open);
    list_init(&a->admitted);
    list_init(&a->runnable);
    list_init(&a->loaded);
    list_init(&a->ready);
}

void answer_feeder_stream_above(struct answer_feeder *a, size_t size)
{
    a->stream_bytes = size;
}

bool answer_feeder_borrows_memory(const struct answer_feeder *a)
{
    return result_queue_borrows(a->results, a->results->bytes + a->results->sending_bytes);
}

bool answer_feeder_returns_memory(const struct answer_feeder *a)
{
    return a->results->returning != NULL;
}

void answer_feeder_set_pressure(struct answer_feeder *a, enum pressure pressure)
{
    a->results->pressure = pressure;
}

void *answer_feeder_next_ready(struct answer_feeder *a)
{
    struct list_node *node = list_pop_front(&a->ready);
    return node == NULL ? NULL : list_entry(node, struct answer_feed, ready)->user;
}

static void feed_announce(struct answer_feed *feed)
{
    if (!list_node_linked(&feed->ready)) {
        list_push_back(&feed->feeder->ready, &feed->ready);
    }
}

static void client_admit(struct answer_feeder *a, struct answer_client *client)
{
    while (client->pages < CLIENT_PAGES_MAX && !list_empty(&client->waiting)) {
        struct list_node *node = list_pop_front(&client->waiting);
        list_entry(node, struct answer_feed, node)->phase = FEED_ADMITTED;
        list_push_back(&a->admitted, node);
        client->pages++;
        a->ctx->dirty = true;
    }
}

/* Gives up the feed's page, or its claim to one. With `again`, the same page comes next. */
static void feed_rest(struct answer_feed *feed, bool again)
{
    struct answer_feeder *a = feed->feeder;
    if (list_node_linked(&feed->node)) {
        list_remove(&feed->node);
    }
    if (feed->phase == FEED_LOADED) {
        a->page_bytes -= state_stream_page(feed->result).size;
        state_stream_drop_page(feed->result, again);
    } else if (feed->fetch != NULL) {
        feed->fetch->feed = NULL; /* it counts as loading until its rows have come */
        feed->fetch = NULL;
    } else if (feed->phase == FEED_LOADING) {
        a->loading--;
    }
    feed->client->pages -= feed->phase >= FEED_ADMITTED ? 1 : 0;
    feed->phase = FEED_IDLE;
    client_admit(a, feed->client);
}

static void feed_close(struct answer_feed *feed)
{
    struct answer_feeder *a = feed->feeder;
    feed_rest(feed, false);
    list_remove(&feed->open);
    result_queue_end_sending(a->results, feed->bytes);
    result_queue_discard(a->results, feed->result);
    feed->result = NULL;
    if (state_compact_revision(a->ctx->state) > 0) {
        a->ctx->dirty = true; /* a sweep may have waited for it */
    }
}

static void feed_fail(struct answer_feed *feed, int err)
{
    feed_close(feed);
    feed->err = err;
    feed_announce(feed);
}

struct answer_feed *answer_feed_new_take(struct answer_feeder *a, struct state_result *result,
                                         struct answer_client *client, void *user)
{
    struct answer_feed *feed = xmalloc(sizeof *feed);
    ASSERT(result->done);
    *feed = (struct answer_feed) {.feeder = a,
                                  .client = client,
                                  .user = user,
                                  .result = result,
                                  .bytes = result->bytes > SMALL_BYTES ? result->bytes : 0,
                                  .used_us = a->ctx->now_us};
    list_push_back(&a->open, &feed->open);
    result_queue_begin_sending(a->results, feed->bytes);
    if (result->streamed && context_switching(a->ctx)) {
        feed_fail(feed, ERR_STOPPED);
    }
    return feed;
}

void answer_feed_free(struct answer_feed *feed)
{
    if (feed->result != NULL) {
        feed_close(feed);
    }
    if (list_node_linked(&feed->ready)) {
        list_remove(&feed->ready);
    }
    free(feed);
}

int answer_feed_error(const struct answer_feed *feed)
{
    return feed->err;
}

void answer_feed_touch(struct answer_feed *feed)
{
    feed->used_us = feed->feeder->ctx->now_us;
}

int answer_feed_read(struct answer_feed *feed, struct buf *out, size_t size_max)
{
    ASSERT(feed->err == OK);
    if (feed->phase == FEED_IDLE) {
        feed->phase = FEED_WAITING;
        list_push_back(&feed->client->waiting, &feed->node);
        client_admit(feed->feeder, feed->client);
    }
    if (feed->phase != FEED_LOADED) {
        return ERR_AGAIN;
    }
    const struct bytes page = state_stream_page(feed->result);
    ASSERT(feed->offset < page.size); /* the records are as large as they were measured */
    const size_t size = u64_min(page.size - feed->offset, size_max);
    int err = buf_append(out, page.data + feed->offset, size);
    ASSERT(err == OK);
    answer_feed_touch(feed);
    feed->offset += size;
    if (feed->offset == page.size) {
        feed->offset = 0;
        feed_rest(feed, false);
    }
    return OK;
}

/* Making pages. */

static bool may_load(const struct answer_feeder *a)
{
    /* A page may turn out to be as large as a request. */
    const uint64_t loading_bytes = a->loading * a->ctx->options.memory.request_bytes;
    return !list_empty(&a->admitted) && a->loading < LOADING_MAX &&
           loading_bytes < a->ctx->pools.results &&
           a->page_bytes < a->ctx->options.results_bytes_max;
}

static void feed_fetch(struct answer_feed *feed)
{
    struct fetch *f = row_fetcher_new(feed->feeder->fetcher);
    f->for_page = true;
    f->feed = feed;
    row_fetcher_list_missing(f, feed->result);
    f->optional = 0; /* The page was planned by the sizes of its rows, so all of them fit. */
    feed->fetch = f;
    row_fetcher_start(feed->feeder->fetcher, f);
}

void answer_feeder_fetched(struct answer_feeder *a, struct fetch *f, struct blob *const *rows,
                           uint32_t count)
{
    struct answer_feed *feed = f->feed;
    if (feed == NULL) {
        a->loading--;
    } else {
        for (uint32_t i = 0; i < count; i++) {
            state_result_provide(feed->result, i, rows[i]);
        }
        feed->fetch = NULL;
        list_push_back(&a->runnable, &feed->node);
    }
    row_fetcher_free(a->fetcher, f);
}

void answer_feeder_fetch_failed(struct answer_feeder *a, struct fetch *f)
{
    if (f->feed != NULL) {
        feed_fail(f->feed, ERR_UNREADABLE);
    }
    ASSERT(f->feed == NULL);
    answer_feeder_fetched(a, f, NULL, 0);
}

/* Errors: ERR_CORRUPT. */
static int feed_step(struct answer_feed *feed)
{
    struct answer_feeder *a = feed->feeder;
    struct state_result *result = feed->result;
    state_result_step(a->ctx->state, result);
    if (result->err != OK) {
        feed_fail(feed, result->err);
        return feed->err == ERR_CORRUPT ? ERR_CORRUPT : OK;
    }
    if (result->done) {
        a->loading--;
        a->page_bytes += state_stream_page(result).size;
        feed->phase = FEED_LOADED;
        list_push_back(&a->loaded, &feed->node);
        answer_feed_touch(feed);
        feed_announce(feed);
    } else if (result->missing > 0) {
        feed_fetch(feed);
    } else {
        list_push_back(&a->runnable, &feed->node);
    }
    return OK;
}

/* Slow clients. */

static void evict(struct answer_feeder *a)
{
    const bool full = a->page_bytes >= a->ctx->options.results_bytes_max;
    LIST_FOR_EACH_SAFE(&a->loaded, node, after) {
        struct answer_feed *feed = list_entry(node, struct answer_feed, node);
        bool wanted = full || !list_empty(&feed->client->waiting);
        if (a->ctx->now_us - feed->used_us >= (wanted ? EVICT_WANTED_US : EVICT_US)) {
            context_mark_planned(a->ctx, MARK_MEMORY_PAGE_EVICTED);
            feed_rest(feed, true);
        }
    }
    a->evict_us = a->ctx->now_us + EVICT_WANTED_US;
}

/* Returns the error with which the feed ends if it goes on holding others up, or OK. */
static int feed_harm(const struct answer_feed *feed)
{
    const struct answer_feeder *a = feed->feeder;
    if (state_stream_delays_sweep(a->ctx->state, feed->result)) {
        return ERR_COMPACTED;
    }
    return feed->bytes > 0 && result_queue_waits_for_senders(a->results) ? ERR_LIMIT : OK;
}

static void review(struct answer_feeder *a)
{
    LIST_FOR_EACH_SAFE(&a->open, node, after) {
        struct answer_feed *feed = list_entry(node, struct answer_feed, open);
        const int harm = feed_harm(feed);
        const bool stalled =
            feed->phase == FEED_IDLE && a->ctx->now_us - feed->used_us >= FEED_STALL_US;
        feed->delayed_us += harm != OK ? REVIEW_US : 0;
        if (harm != OK && (stalled || feed->delayed_us > FEED_DELAY_US)) {
            feed_fail(feed, harm);
        }
    }
    a->review_us = a->ctx->now_us + REVIEW_US;
}

static void relieve(struct answer_feeder *a)
{
    LIST_FOR_EACH_SAFE(&a->open, node, after) {
        struct answer_feed *feed = list_entry(node, struct answer_feed, open);
        if (result_queue_borrows(a->results, feed->bytes)) {
            feed_fail(feed, ERR_LIMIT);
        }
    }
}

void answer_feeder_leave_state(struct answer_feeder *a)
{
    LIST_FOR_EACH_SAFE(&a->open, node, after) {
        struct answer_feed *feed = list_entry(node, struct answer_feed, open);
        if (feed->result->streamed) {
            feed_fail(feed, ERR_STOPPED);
        }
    }
}

int answer_feeder_run(struct answer_feeder *a)
{
    state_stream_above(a->ctx->state, a->stream_bytes);
    if (list_empty(&a->open)) {
        return OK;
    }
    if (context_switching(a->ctx)) {
        answer_feeder_leave_state(a);
    } else if (a->results->pressure == PRESSURE_CRITICAL) {
        relieve(a);
    }
    if (a->ctx->now_us >= a->evict_us) {
        evict(a);
    }
    if (a->ctx->now_us >= a->review_us) {
        review(a);
    }
    while (may_load(a)) {
        struct list_node *node = list_pop_front(&a->admitted);
        struct answer_feed *feed = list_entry(node, struct answer_feed, node);
        feed->phase = FEED_LOADING;
        a->loading++;
        state_stream_begin_page(feed->result);
        list_push_back(&a->runnable, node);
    }
    if (!list_empty(&a->admitted)) {
        context_mark_planned(a->ctx, MARK_MEMORY_PAGE_WAITS);
    }
    int err = OK;
    for (uint32_t i = 0; i < TURN_STEPS && err == OK && !list_empty(&a->runnable); i++) {
        err = feed_step(list_entry(list_pop_front(&a->runnable), struct answer_feed, node));
    }
    return err;
}

uint64_t answer_feeder_deadline(const struct answer_feeder *a)
{
    if (list_empty(&a->open)) {
        return UINT64_MAX;
    }
    if (!list_empty(&a->runnable) || may_load(a)) {
        return 0;
    }
    return list_empty(&a->loaded) ? a->review_us : u64_min(a->review_us, a->evict_us);
}
