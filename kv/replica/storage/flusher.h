/*
 * flusher.h - decides when the changes of the state machine are written to the state database.
 *
 * A flush holds whole entries, and never goes beyond what this node's own log holds durably.
 * Otherwise a power cut could leave a state that is ahead of its log.
 */
#ifndef SYNOD_KV_REPLICA_STORAGE_FLUSHER_H
#define SYNOD_KV_REPLICA_STORAGE_FLUSHER_H

#include "kv/replica/core/context.h"
#include "kv/replica/core/output.h"

/* Invariant: durable <= pos.index <= the state's applied index. */
struct flusher {
    struct context *ctx;
    struct output *output;

    bool flushing;      /* a flush is in flight */
    struct log_pos pos; /* the last entry of the last flush that has begun */
    uint64_t durable;   /* the last entry of the last flush that has succeeded */
    uint64_t due_us;    /* when the oldest unflushed change must go; UINT64_MAX if none exists */
    uint64_t since_us;  /* when the last flush began */
    uint64_t took_us;   /* how long the last finished flush took */
    uint64_t flushing_bytes; /* the size of the last flush that has begun */
    uint64_t flushed_bytes;  /* the size of all finished flushes of this incarnation */
};

/* Begins with a state whose database ends at this entry: at the start, or after a snapshot. */
void flusher_reset(struct flusher *f, struct log_pos pos);
/* Ends a flush that the driver has not taken yet. */
void flusher_release(struct flusher *f);

struct flush_facts {
    bool entry_open; /* an entry is partly applied */
    uint64_t epoch;  /* of the last entry that was applied */
    bool awaited;    /* a call waits for the next flush */
};

/* Begins a flush if one is due and possible. */
void flusher_run(struct flusher *f, struct flush_facts facts);
/* Implements replica_state_flushed. */
void flusher_done(struct flusher *f, struct state_flush *flush, int err);

/* Whether a flush is long overdue because this node's log lags, so that applying must pause. That
 * is rare, because a flush usually finds its moment right after a write of the log. */
bool flusher_starves(const struct flusher *f);
/* Whether the changes are old or large enough for a flush. */
bool flusher_is_due(const struct flusher *f);

#endif
