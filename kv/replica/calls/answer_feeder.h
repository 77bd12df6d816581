/*
 * answer_feeder.h - fetches the pages of large answers as their clients read them (answer_feed.h).
 *
 * A feed gets a page only when its sender asks for one, so nothing is done for a client that does
 * not read. All pages share results_bytes_max, and each connection has a few at most. A page that
 * is not being read is dropped, and fetched again when its client goes on. So a slow client holds
 * up no other.
 *
 * An answer may take any time, unless a compaction or other answers wait for it. Then it is given
 * up if its client stands still for FEED_STALL_US, or has kept them waiting for FEED_DELAY_US.
 * Under critical memory pressure, an answer that exceeds results_bytes_max is given up at once.
 */
#ifndef SYNOD_KV_REPLICA_CALLS_ANSWER_FEEDER_H
#define SYNOD_KV_REPLICA_CALLS_ANSWER_FEEDER_H

#include "kv/replica/answer_feed.h"
#include "kv/replica/calls/result_queue.h"

enum { FEED_STALL_US = 30 * 1000 * 1000, FEED_DELAY_US = 300 * 1000 * 1000 };

struct answer_feeder {
    struct context *ctx;
    struct row_fetcher *fetcher;
    struct result_queue *results;

    struct list open;     /* all feeds that have not failed */
    struct list admitted; /* those that wait for memory for a page */
    struct list runnable; /* those whose page can take a step */
    struct list loaded;   /* those that have a page */
    struct list ready;    /* those whose senders have yet to hear the news */
    uint32_t loading;     /* how many pages are being made */
    size_t page_bytes;    /* the memory of all pages */
    size_t stream_bytes;  /* see answer_feeder_stream_above */
    uint64_t evict_us;    /* when to look for idle pages next */
    uint64_t review_us;   /* when to look next for feeds that hold others up */
};

void answer_feeder_init(struct answer_feeder *a);

/* Call it once in each turn. Errors: ERR_CORRUPT. */
MUST_USE int answer_feeder_run(struct answer_feeder *a);
/* Gives up the answers that read the state, because it is being replaced. */
void answer_feeder_leave_state(struct answer_feeder *a);
/* The rows of a fetch that serves a page have come. */
void answer_feeder_fetched(struct answer_feeder *a, struct fetch *f, struct blob *const *rows,
                           uint32_t count);

/* Returns when answer_feeder_run has work next: 0 for at once, UINT64_MAX for never. */
uint64_t answer_feeder_deadline(const struct answer_feeder *a);

/* The fetch has met damage. Fails its feed, and frees it. */
void answer_feeder_fetch_failed(struct answer_feeder *a, struct fetch *f);

#endif
