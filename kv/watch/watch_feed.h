/*
 * watch_feed.h - the hub as the replica sees it: it reads the history of a state, and asks for the
 * rows that are not in memory. It keeps no pointer to the state, so a snapshot may replace that
 * while no rows are under way.
 */
#ifndef SYNOD_KV_WATCH_WATCH_FEED_H
#define SYNOD_KV_WATCH_WATCH_FEED_H

#include "base/pressure.h"
#include "kv/state/state.h"
#include "kv/watch/watch.h"

struct watch_reader;

struct watch_hub *watch_hub_new(const struct watch_options *options);
void watch_hub_free(struct watch_hub *hub); /* it has no streams */

/* Takes new watchers in, and brings events to the streams: as many as fit into one turn. */
void watch_hub_run(struct watch_hub *hub, struct state *s, uint64_t now_us);

/* Returns how often a watcher has skipped revisions without reading them. */
uint64_t watch_hub_leaps(const struct watch_hub *hub);

/* Whether the events that are queued or being encoded exceed bytes_max. */
bool watch_hub_borrows_memory(const struct watch_hub *hub);
/* Under pressure, a run cancels the watchers whose events of one revision exceed bytes_max. */
void watch_hub_set_pressure(struct watch_hub *hub, enum pressure pressure);

/* Whether no more events are read until the stream that watch_hub_overdrawn names has ended. */
bool watch_hub_awaits_stream_end(const struct watch_hub *hub);

enum { WATCH_BYTES_FLOOR = 4 << 20 };

/* Changes watch_options.bytes_max. Without pressure, watch_hub_overdrawn follows a lowered limit
 * only down to WATCH_BYTES_FLOOR, so that a few large events end no stream. */
void watch_hub_set_bytes_max(struct watch_hub *hub, size_t bytes);

/* When it has to run again, even if the state stays the same; UINT64_MAX: never. */
uint64_t watch_hub_deadline(const struct watch_hub *hub);

/* Whether state_work should wait, because it would sweep events that are about to be delivered. A
 * client that does not read cannot cause this. */
bool watch_hub_delays_sweep(const struct watch_hub *hub, const struct state *s);

struct watch_fetch {
    struct watch_reader *reader;
    struct revision *revisions; /* the caller frees them */
    uint32_t count;
    uint32_t optional; /* this many at the end may be left out */
};

/* After a run: rows that the hub wants from the store; false: no more. */
bool watch_hub_next_fetch(struct watch_hub *hub, struct watch_fetch *ret_fetch);

/* Brings the first `count` of them, borrowed; NULL: not found. Run the hub again.
 * Errors: ERR_CORRUPT, ERR_VERSION (a row does not check, or lacks though it is not compacted). */
MUST_USE int watch_fetched(struct watch_reader *reader, const struct state *s,
                           struct blob *const *rows, uint32_t count);

/* Takes the place of watch_fetched if a row is unreadable. The hub finds out which one, and cancels
 * the watchers that may need it with ERR_UNREADABLE. Run the hub again. */
void watch_fetch_failed(struct watch_reader *reader);

#endif
