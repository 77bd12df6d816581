/*
 * watch_internal.h - what the files of the hub share; nobody else includes it.
 *
 *     watch_stream.c  requests in, queues, responses out
 *     watch_hub.c     cohorts: which watchers wait for which revision; the turn
 *     watch_reader.c  rows of the history, matched with a cohort and encoded
 *     watch_draft.c   the events of a revision that is read in parts
 *     watch_leap.c    how far a watcher of quiet keys can skip ahead
 *
 * A watcher is in one of these places:
 *
 *     joining -> in a cohort -> parked (its stream is full) -> joining ...
 *                            -> joining (a revision is too much for one turn)
 *                            -> in a later cohort (its keys have not changed in between)
 *                            -> canceled, until its client has been told
 *
 * A cohort that merges with another, or that a sweep has overtaken, is dissolved: it stands still,
 * and some of its watchers join again in each turn.
 *
 * A revision with many changes or bytes is read in parts. Its cohort collects the events in
 * a draft, and the watchers get them together when the last part has been read. A watcher that
 * enters the cohort after the first part is late: it gets nothing, and joins again afterwards.
 */
#ifndef SYNOD_KV_WATCH_WATCH_INTERNAL_H
#define SYNOD_KV_WATCH_WATCH_INTERNAL_H

#include "base/list.h"
#include "base/map.h"
#include "base/rng.h"
#include "kv/state/rows.h"
#include "kv/watch/interval_tree.h"
#include "kv/watch/watch_feed.h"

/* The events of one put, or of deletes of ascending keys in one revision. Each watcher gets one
 * slice of a series, so a large delete costs it no more memory than a put. */
struct series {
    uint32_t refs;
    int64_t revision;
    size_t bytes; /* of this struct, the encoded events behind it, and `at` */
    /* Where each event begins and the last one ends, counted from the struct; without and with
     * prev_kv. Only those that somebody gets are there. */
    size_t (*at)[2];
    size_t own_at[][2]; /* is `at`, unless the series has grown in a draft */
};

struct slice {
    struct series *series;
    uint32_t first;
    uint32_t end;
};

/* A series that grows with each part of a revision. It serves one value of prev_kv. */
struct draft_series {
    struct series *series; /* NULL until a watcher matches */
    size_t capacity;       /* bytes that are allocated for `series` */
    uint32_t count;        /* events that `at` has places for */
    uint32_t at_capacity;
};

struct draft_slice {
    uint32_t series; /* its position in draft.series */
    uint32_t first;
    uint32_t end;
};

/* What a cohort has read of a revision that takes several parts. */
struct draft {
    uint32_t changes;              /* how many were read; 0: there is no draft */
    bool alone;                    /* it began again for one watcher: see draft_give_way */
    struct draft_series *series;   /* in pairs, by prev_kv; only the last pair grows */
    uint32_t series_count, series_capacity;
    size_t bytes;                  /* the memory of all its events */
    size_t closed_bytes;           /* the part of `bytes` that is not in the last pair */
    struct list drafted;           /* the watchers that have slices in it */
    struct list late;
};

/* The watchers whose queues have everything before the revision `next`. Never empty. */
struct cohort {
    int64_t next;
    int64_t first; /* where it began */
    bool landed;   /* A leap has begun it, so only its first revision is likely to matter. */
    struct interval *tree;
    uint32_t count;
    uint32_t prev_kv_count; /* of them */
    struct draft draft;     /* of the revision `next` */
    struct list_node node;  /* in hub.dissolving; it is in hub.cohorts otherwise */
};

struct watcher {
    struct interval range;
    struct watch_stream *stream;
    struct cohort *cohort;  /* NULL: it is in none */
    struct list_node node;  /* in stream.watchers */
    struct list_node waits; /* in hub.joining, stream.parked, or a list of its cohort's draft */
    struct list_node ready; /* in stream.ready */
    struct list_node trial; /* in hub.judged or hub.unjudged, once it has joined */
    int64_t id;
    int64_t start;      /* as asked */
    int64_t next;       /* it wants no revision before this one; its cohort may be further */
    int64_t created_at; /* revision; 0 until it has joined once */
    int64_t leap_at;    /* It tries no leap before this revision. */
    int64_t compact_revision;
    struct slice *queue;
    struct slice single; /* is the queue while one is enough, as for most watchers */
    uint32_t queue_head, queue_count, queue_capacity;
    uint32_t drafts_head, drafts_count, drafts_capacity;
    struct draft_slice *drafts; /* its events in its cohort's draft */
    int refusal;
    int denial; /* why its caller may not have it, or no longer */
    bool no_put, no_delete, prev_kv, fragment, progress_notify; /* as asked */
    bool announced;                                             /* `created` is out */
    bool canceled;
    bool denied_at_once; /* to its client it is a refusal */
    bool late;           /* it has missed a part of its cohort's draft */
    bool evicted;        /* see watch_stream_evict */
    bool active;         /* it had events in this interval of progress */
    uint8_t keys[];
};

struct watch_stream {
    struct watch_hub *hub;
    void *owner;
    struct caller caller;
    struct list_node node;     /* in hub.streams */
    struct list_node announce; /* in hub.ready */
    struct list_node asks;     /* in hub.asking */
    struct list_node holds;    /* in hub.holding */
    struct list watchers;
    struct list ready; /* those that have a response */
    struct list parked;
    struct map ids; /* of those that are not canceled */
    int64_t id_next;
    uint32_t refusals;
    int denial; /* see watch_stream_deny */
    const struct watch_sharing *sharing; /* NULL: it takes no other stream's room */

    size_t bytes;           /* queued since it was empty last */
    bool full;              /* decided once for a revision, which is atomic */
    uint64_t revision_seen; /* hub.revisions at that time */
    uint64_t room_turn;     /* the last hub.turn in which it was within its limit */
    struct series **held;   /* those in `bytes`, a reference each; queues and `taken` borrow them */
    uint32_t held_count, held_capacity;

    uint64_t progress_at_us;
    uint64_t progress_requests;
    int64_t progress_min;      /* the revision at the last of them */
    uint64_t progress_answers; /* that go before all other responses, */
    int64_t progress_revision; /* with this revision */

    struct bytes *taken; /* the pieces of the last response, one for a slice */
    uint32_t taken_count, taken_capacity;
};

/* A row that a reader needs. */
struct row_slot {
    struct revision revision;
    struct blob *row;
    enum { SLOT_UNUSED = 0, SLOT_MISSING, SLOT_LOADED, SLOT_NONE } state;
    bool tombstone; /* this and the key: once loaded */
    struct bytes key;
};

struct key_change {
    struct row_slot now;
    struct row_slot before;
};

/* A page of whole revisions, or one part of a revision. It serves whichever cohort waits for its
 * first change. */
struct watch_reader {
    struct key_change *page;
    uint32_t head, count, capacity;
    struct row_slot **wanted; /* while it has any, it waits */
    uint32_t wanted_count, wanted_capacity;
    bool fetching;
    bool parted;   /* the page holds only a part of a revision */
    int64_t floor; /* of the history, when the page was opened */
    bool singly;   /* A fetch has failed, so it asks for one row at a time. */
    struct row_slot *unreadable; /* This row of the page's first revision has failed. */
};

struct match {
    struct watcher *watcher;
    struct slice slice;
};

enum { WORK_MAX = 32768 }; /* of one reader in one turn, give or take a part */

/* See reader_task. */
enum { READER_NEWEST, READER_SECOND, READER_OLDEST, READERS };

struct watch_hub {
    struct watch_options options;
    size_t bytes_floor; /* see watch_hub_set_bytes_max */
    struct rng rng;
    uint64_t now_us;
    uint64_t turn;           /* counts the calls of watch_hub_run */
    int64_t revision;        /* of the state, at the last run */
    int64_t revision_before; /* the state's revision at the run before the last */
    bool busy;               /* a request came since, or watchers remain to be judged */
    uint32_t step;           /* how many watchers a turn judges, or takes out of a cohort */
    struct list streams;     /* by progress_at_us */
    struct list ready;       /* of streams */
    struct list asking;      /* streams with progress_requests */
    struct list holding;     /* streams that hold a series, by the age of their first */
    struct list joining;     /* of watchers */
    struct cohort **cohorts; /* by `next`, which no two share */
    uint32_t cohorts_count, cohorts_capacity;
    struct list dissolving; /* of cohorts */

    /* After a change of permissions, a round judges all watchers again. */
    struct list unjudged; /* the watchers that this round has not come to */
    struct list judged;
    uint64_t auth_changes;  /* of the state, when the last round began */
    int64_t round_revision; /* of the state, when the last round began */
    int64_t cleared;        /* the readers deliver no revision after this one */

    struct watch_reader readers[READERS];
    struct match *matches; /* of one series */
    uint32_t matches_count, matches_capacity;
    uint64_t revisions; /* delivered so far, as the next one */
    uint64_t work;      /* done so far, in units of about 50 ns */
    uint64_t leaps;     /* see watch_hub_leaps */
    uint64_t weight;    /* of all watchers: see watchers_max */
    uint64_t evicted;   /* the weight of evicted watchers whose clients have not been told yet */
    uint32_t refusals;  /* of all streams */
    size_t bytes;       /* of all streams; a series counts once */
    size_t draft_bytes; /* the memory of all drafts */
    enum pressure pressure;
    struct watch_figures figures;
};

/* A part of a revision ends once its rows have this size, which is 1 MiB in a server. */
static inline uint64_t part_bytes(const struct watch_hub *hub)
{
    return (uint64_t) hub->step * 512;
}

/* Returns the position in draft.series of the series that takes new events. */
static inline uint32_t draft_open_series(const struct draft *d, bool prev_kv)
{
    return d->series_count - 2 + prev_kv;
}

/* watch_stream.c */
void watcher_ready(struct watcher *w); /* it has a response */
void watcher_cancel(struct watcher *w);
void watcher_offer(struct watcher *w, struct slice slice); /* queues it, or parks the watcher */
void watch_streams_progress(struct watch_hub *hub);
void series_unref(struct watch_hub *hub, struct series *series);

/* watch_hub.c */
struct cohort *cohort_at(const struct watch_hub *hub, int64_t next); /* NULL: there is none */
void cohort_leave(struct watcher *w); /* frees the cohort with its last watcher */
void cohort_advance(struct watch_hub *hub, int64_t revision); /* it was delivered */

/* watch_draft.c */
void draft_init(struct draft *d);
/* Frees the events, so that the revision is read from its beginning. Late watchers stay late. */
void draft_clear(struct watch_hub *hub, struct draft *d);
/* Call it before adding the events of a part. */
void draft_part_begin(const struct watch_hub *hub, struct draft *d);
/* Appends an event to a series of the draft, and returns where its `size` bytes go. An event that
 * nobody gets has the size 0. */
uint8_t *draft_event_add(struct watch_hub *hub, struct draft *d, bool prev_kv, size_t size);
/* The watcher will get these events of the draft. */
void draft_slice_add(struct draft *d, struct watcher *w, struct draft_slice slice);
/* Takes a watcher of the draft's cohort out of the draft, if it is in it. */
void draft_leave(struct watcher *w);
/* Gives the events to the watchers, and ends the draft. That may free its cohort. */
void draft_deliver(struct watch_hub *hub, struct draft *d, int64_t revision);
/* Clears a draft for which the node has no memory, and cancels the watchers that need nearly all of
 * it. If there are none, the next attempt serves half as many watchers, and the others come later.
 * That may free the cohort. */
void draft_give_way(struct watch_hub *hub, struct cohort *c);

/* watch_reader.c */
/* The page ends at the revision `last`, or earlier. */
void reader_open(struct watch_reader *reader, const struct state *s, const struct cohort *c,
                 int64_t last);
/* Delivers the first revision of the page or adds it to a draft, or wants rows, or drops a page
 * that nobody waits for. */
void reader_step(struct watch_hub *hub, struct watch_reader *reader, struct state *s);
void reader_close(struct watch_reader *reader);

#endif
