/*
 * watch_leap.h - finds out from the index how far a watcher can skip ahead in the history.
 *
 * Only a row names its key, so a cohort reads every row on its way. A watcher of quiet keys saves
 * that by leaping to their next change. But a cohort shares its rows, while each watcher pays alone
 * for its search and for the read where it lands. So it leaps only if that is estimated to be
 * cheaper. The estimate decides whether it leaps, and never where to (K5).
 */
#ifndef SYNOD_KV_WATCH_WATCH_LEAP_H
#define SYNOD_KV_WATCH_WATCH_LEAP_H

#include "kv/index/index.h"
#include "kv/state/state.h"

struct leap_query {
    struct index_range range;
    int64_t from;     /* The watcher waits for this revision, which follows the compact revision. */
    int64_t end;      /* It may not get beyond this revision, which is greater than `from`. */
    uint32_t sharers; /* This many watchers may share its rows, itself included. */
};

struct leap {
    int64_t to;       /* The range has no change in [from, to). Without a leap, `to` is `from`. */
    int64_t retry_at; /* Another search is not worth its cost before this revision. */
    uint64_t work;    /* The search has cost this much, in the units of watch_hub.work. */
};

struct leap leap_find(const struct state *s, const struct leap_query *q);

#endif
