/*
 * watch.h - the watchers of one node (K5, docs/internals/watches-and-leases.md). Ring 2: no I/O,
 * clock or threads.
 *
 * A stream is a client's Watch call, and a watcher one range of keys on it. The owner of a stream
 * takes responses out as fast as its client reads them. A stream that is not emptied stops growing;
 * its watchers fall behind, and catch up from the history later. Nothing here is replicated.
 *
 * The replica owns the hub (replica_watch_hub) and feeds it (watch_feed.h). Its thread only.
 */
#ifndef SYNOD_KV_WATCH_WATCH_H
#define SYNOD_KV_WATCH_WATCH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/bytes.h"
#include "base/err.h"
#include "kv/state/request.h"

struct Api__WatchCreateRequest;
struct watch_hub;
struct watch_stream;

enum { WATCH_ID_NONE = -1 };

struct watch_options {
    uint32_t watchers_max;   /* a watcher counts once more for each 256 bytes of its keys */
    size_t stream_bytes_max; /* a stream that has queued so much takes nothing in later turns */
    size_t bytes_max;        /* while all streams have queued more, each may queue a 32nd only */
    size_t fragment_bytes;   /* of events in one response, for watchers that allow fragments */
    uint64_t progress_us;    /* interval of progress notifications */
};

/* A WatchResponse. One without events that is neither created nor canceled tells the progress. */
struct watch_response {
    int64_t id;       /* WATCH_ID_NONE: a refusal, or the progress of all watchers of the stream */
    int64_t revision; /* for the header */
    bool created;
    bool canceled;
    bool fragment;
    /* Why a watcher is refused (created and canceled): ERR_EXISTS (its id), ERR_INVALID (its range
     * is empty), ERR_COMPACTED (its start is negative), ERR_TOO_MANY_REQUESTS (watchers_max),
     * those of auth_check_read. With the last ones it is also canceled later, when its caller loses
     * the permission: before any event that is applied behind the loss. ERR_LIMIT cancels it when
     * the node has no memory for its events of the revision before compact_revision, and
     * ERR_UNREADABLE when its next event may be damaged. */
    int refusal;
    int64_t compact_revision; /* canceled because its next event may be compacted; else 0 */
    /* Each piece is one or more encoded fields `events` with tag and length, shared by all watchers
     * that get them. The encoded other fields, followed by these bytes, are the whole message. */
    const struct bytes *pieces;
    uint32_t pieces_count;
    size_t events_bytes;
};

/* A stream without watchers. watch_hub_next_ready names it by `owner`, which is not NULL. The
 * caller limits the number of streams, and frees all of them before the replica. */
struct watch_stream *watch_stream_new(struct watch_hub *hub, void *owner);
/* Whose it is, if anybody's; before the first watcher. */
void watch_stream_set_caller(struct watch_stream *stream, struct caller caller);
/* Refuses its new watchers with this error, before they count towards watchers_max. OK: no more. */
void watch_stream_deny(struct watch_stream *stream, int err);

/* How the owner of a stream shares watchers_max with others. Both get the stream's `owner`. */
struct watch_sharing {
    void (*weigh)(void *owner, int64_t weight); /* its watchers count this much more, or less */
    /* watchers_max has no room for a watcher of this weight. It calls watch_stream_evict for
     * another stream and returns true, or it returns false and the watcher is refused. */
    bool (*make_room)(void *owner, uint64_t weight);
};

/* Call it before the first watcher. `sharing` is borrowed for the life of the stream. */
void watch_stream_share(struct watch_stream *stream, const struct watch_sharing *sharing);
/* Cancels the newest watcher with ERR_TOO_MANY_REQUESTS; it stops counting at once. Returns false
 * if there is none, or if the unread evictions of all streams weigh as much as watchers_max. */
bool watch_stream_evict(struct watch_stream *stream);

void watch_stream_free(struct watch_stream *stream); /* with its watchers; NULL is legal */

/*
 * The three requests of a stream. Their responses come after the next replica_take, or when the
 * node has a state to show. Each watch_create gets one `created`, in the order of the calls.
 * Errors: ERR_TOO_MANY_REQUESTS (very many refusals are unread: end the stream).
 */
MUST_USE int watch_create(struct watch_stream *stream,
                          const struct Api__WatchCreateRequest *request);
/* Events that are queued still come, before `canceled`. It ignores an unknown id. */
void watch_cancel(struct watch_stream *stream, int64_t id);
/* The answer waits until all watchers have caught up. As in etcd, there is none if the stream has
 * no watcher, or one that starts in the future. */
void watch_request_progress(struct watch_stream *stream);

/* The owner of a stream that may have new responses since it was last named, or NULL. Ask after
 * each replica_take. A stream that was not emptied need not be named again. */
void *watch_hub_next_ready(struct watch_hub *hub);

/* The owner of a stream that has to be freed now, or NULL. Each stream may queue a revision of any
 * size. So the one with the oldest events goes when the others hold 4 * bytes_max beside them.
 * Under pressure, bytes_max is enough for that. Under critical pressure, it also goes when all
 * streams together hold well over bytes_max. */
void *watch_hub_overdrawn(const struct watch_hub *hub);

/* Takes the next response; false: there is none now. Its events are borrowed until the next call of
 * this function for the stream. Emptying a stream may give the replica work (replica_busy). */
bool watch_stream_next(struct watch_stream *stream, struct watch_response *ret_response);

struct watch_figures {
    uint32_t streams;
    uint32_t watchers;
    uint32_t behind; /* of them: those that wait for their clients, or read the history */
    uint64_t events; /* taken out since the start */
};

struct watch_figures watch_hub_figures(const struct watch_hub *hub);

/* A watcher, for people. The keys are borrowed until the next call for the hub or a stream. */
struct watch_listed {
    struct bytes begin;
    struct bytes end; /* the first key behind the range; empty: there is none */
    int64_t next;     /* the revision that it waits for */
    bool stalled;     /* its stream is full */
};

/* The caller sets the first two, and zeroes the rest. */
struct watch_listing {
    struct watch_listed *at;
    uint32_t count_max;
    uint32_t count;
    bool more; /* it has not looked at all */
};

/* Lists the watchers that this user has made, or (NULL) those of all. It looks at 10,000 streams
 * and watchers at most. */
void watch_hub_list(const struct watch_hub *hub, const struct caller *only,
                    struct watch_listing *listing);

#endif
