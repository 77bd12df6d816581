/*
 * watch_feeder.h - runs the watch hub whenever watchers may see the state, and fetches its rows.
 */
#ifndef SYNOD_KV_REPLICA_CALLS_WATCH_FEEDER_H
#define SYNOD_KV_REPLICA_CALLS_WATCH_FEEDER_H

#include "kv/replica/calls/row_fetcher.h"
#include "kv/replica/core/state_check.h"

struct watch_feeder {
    const struct context *ctx;
    const struct state_check *check;
    struct row_fetcher *fetcher;

    struct watch_hub *hub; /* replica.c makes and frees it */
};

/* Call it once in each turn. */
void watch_feeder_run(struct watch_feeder *w);
/* Returns when watch_feeder_run next has work to do, or UINT64_MAX. */
uint64_t watch_feeder_deadline(const struct watch_feeder *w);
/* Gives a reader its rows, and frees the fetch. Errors: those of watch_fetched. */
MUST_USE int watch_feeder_fetched(struct watch_feeder *w, struct fetch *f, struct blob *const *rows,
                                  uint32_t count);

#endif
