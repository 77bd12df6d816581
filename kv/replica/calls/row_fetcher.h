/*
 * row_fetcher.h - keeps track of the rows that the driver reads from the state database.
 *
 * A fetch serves a result, a page of an answer, a reader of the watch hub, or the state machine
 * itself. In the last case nothing is applied or evaluated until the rows have come. The state is
 * not replaced while any fetch exists.
 */
#ifndef SYNOD_KV_REPLICA_CALLS_ROW_FETCHER_H
#define SYNOD_KV_REPLICA_CALLS_ROW_FETCHER_H

#include "base/map.h"
#include "kv/replica/core/context.h"
#include "kv/replica/core/output.h"

struct fetch {
    struct list_node node; /* for the lists of the result queue */
    uint64_t id;
    struct revision *revisions; /* the rows to read; the fetch owns the array */
    uint32_t count;
    uint64_t bytes;              /* what the result queue expects the rows to take */
    uint32_t optional;           /* the driver may leave out this many at the end */
    bool heads_only;             /* See replica_fetch. */
    struct state_result *result; /* the result that it serves and owns, or NULL */
    struct call *call;           /* the call that waits for that result, or NULL */
    struct watch_reader *reader; /* the reader that it serves, or NULL */
    struct answer_feed *feed;    /* the feed that waits for the rows, or NULL */
    bool for_page;               /* it was started for a feed, which may have ended since */
};

/* Who has made the state machine ask for rows. WANTED_UNREADABLE means that applying waits for rows
 * that may never come, so reads go on without it. */
enum wanted_by { WANTED_NONE, WANTED_APPLY, WANTED_READ, WANTED_UNREADABLE };

struct row_fetcher {
    struct context *ctx;
    struct output *output;

    struct map fetches; /* by id */
    uint64_t last_id;
    enum wanted_by wanted_by;
    uint64_t wanted_us; /* when the state machine last asked for rows */
};

void row_fetcher_init(struct row_fetcher *rf);
void row_fetcher_release(struct row_fetcher *rf);

/* Returns a new fetch without rows. It lives until row_fetcher_free. */
struct fetch *row_fetcher_new(struct row_fetcher *rf);
/* Makes the rows that the result misses those of the fetch. */
void row_fetcher_list_missing(struct fetch *f, const struct state_result *result);
/* Asks the driver for the fetch's rows. */
void row_fetcher_start(struct row_fetcher *rf, const struct fetch *f);
/* Returns the fetch that the driver has answered with `count` rows. */
struct fetch *row_fetcher_answered(const struct row_fetcher *rf, uint64_t id, uint32_t count);
void row_fetcher_free(struct row_fetcher *rf, struct fetch *f);

/* Fetches the rows that the state machine wants, after it has returned ERR_AGAIN. */
void row_fetcher_want(struct row_fetcher *rf, enum wanted_by by);
/* Gives the state machine those rows, and frees the fetch. Errors: ERR_CORRUPT (one is missing). */
MUST_USE int row_fetcher_provide(struct row_fetcher *rf, struct fetch *f, struct blob *const *rows);

#endif
