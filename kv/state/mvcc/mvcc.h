/*
 * mvcc.h - the part of the state that holds keys: their values, and their history up to the last
 * compaction. Private to kv/state/.
 *
 *     mvcc.c          the part: requests, rows written and restored, rows wanted
 *     mvcc_check.c    rules of a request that need no state
 *     mvcc_change.c   put, delete, and the events they leave
 *     mvcc_txn.c      transactions: which way, may it, do it
 *     mvcc_range.c    which keys a read wants, and as of when
 *     mvcc_compact.c  compaction and the sweep behind it
 *     mvcc_history.c  the changes by revision, for watchers
 *     index*.c        keys and revisions, in memory
 *     key_table.c     keys of a state that only checks its rows
 *     read_ahead.c    rows that the next requests will want
 *     records.c       rows in memory, by revision
 */
#ifndef SYNOD_KV_STATE_MVCC_MVCC_H
#define SYNOD_KV_STATE_MVCC_MVCC_H

#include "kv/index/index.h"
#include "kv/state/mvcc/key_table.h"
#include "kv/state/mvcc/read_ahead.h"
#include "kv/state/mvcc/records.h"
#include "kv/state/state_internal.h"

struct Api__RequestOp;
struct Api__TxnResponse;

/* A row that was wanted and came; NULL: the store does not have it. */
struct provided_row {
    struct revision revision;
    struct blob *row;
};

enum { TXN_DEPTH_MAX = 16 }; /* how deep transactions may nest */

/* How far the plan of a transaction has come with its compares. */
struct guards {
    size_t settled;    /* this many bytes of the path are final */
    size_t compare;    /* of the next transaction on the path, this many compares hold */
    struct buf cursor; /* the next compare holds for the keys before this one; empty: for none */
    bool any_key;      /* its range has a key */
};

/* A transaction that is being run. */
struct txn_frame {
    struct Api__RequestOp *const *ops;
    size_t count;
    size_t done;
    struct Api__TxnResponse *response; /* NULL: none is wanted */
};

/* How far a delete has come. */
struct deletion {
    bool running;
    struct index_range rest;
    struct revision before;    /* of its first event */
    struct index_old replaced; /* by its last event */
};

/* What a snapshot adds to a record of this size, with its row key: the sizes before both. */
static inline uint32_t row_record_frame_size(uint32_t size)
{
    return 1 + (uint32_t) enc_varint_size(size - ROW_RECORD_KEY_SIZE);
}

struct mvcc {
    struct index *index;
    struct records records;
    struct buf path; /* of the transaction being run: one byte a Txn entered, 1: success */
    int64_t revision;
    int64_t raised; /* a revision that no change has made, above records: see state_begin_at */

    /* The request that may take several steps (task.h). */
    struct guards guards;
    size_t path_at;
    struct txn_frame frames[TXN_DEPTH_MAX];
    uint32_t frames_count;
    struct deletion deletion;
    bool hiding;          /* it has paused, and the index has a part of `revision` + 1 */
    uint64_t keys_before; /* how many keys were live before that revision */

    int64_t floor;         /* see history_floor */
    struct revision *wide; /* the last change of each revision from there on that has several */
    uint32_t wide_count;
    uint32_t wide_capacity;
    uint32_t wide_moved; /* while it is trimmed: after this many elements, */
    uint32_t wide_gap;   /* this many places are unused */

    /* Compaction. A sweep runs through all keys; a compaction that comes meanwhile takes effect at
     * once for the rest of the keys and has another sweep behind this one. */
    int64_t compact;
    bool sweeping;
    int64_t sweep_revision; /* of all keys, when this sweep ends */
    struct buf sweep_cursor;
    int64_t swept; /* all rows of this compaction are in `garbage`, up to garbage_swept */
    int64_t swept_flushed;
    int64_t swept_durable;
    int64_t compact_flushed;
    /* Oldest first; for one key in revision order, so that a crash between two flushes never leaves
     * an older row without the tombstone above it. */
    struct revision *garbage;
    uint32_t garbage_head;
    uint32_t garbage_count; /* behind the head */
    uint32_t garbage_capacity;
    uint64_t garbage_taken; /* ever */
    uint64_t garbage_swept; /* the value of garbage_taken at which `swept` is in a flush */

    struct list results; /* of struct result: those that are not done */

    struct revision *wanted;
    uint32_t wanted_count;
    uint32_t wanted_capacity;
    struct provided_row *provided; /* in revision order */
    uint32_t provided_count;
    uint32_t provided_capacity;

    uint64_t stored;     /* record rows in the store, the flush that is out included */
    uint64_t rows_count; /* that are not garbage */
    uint64_t rows_bytes;
    uint64_t frames_bytes; /* what a snapshot adds to those */
    uint64_t stored_bytes; /* see state_size_of_stored_records */
    uint64_t puts_bytes; /* of those that are no tombstones */
    uint64_t keys_bytes; /* of the live keys, without values */
    size_t tombstones_pending; /* the bytes of tombstones in records.pending_bytes */
    size_t tombstones_flushing;
    size_t tombstone_rows_pending; /* how many tombstones those are */
    size_t tombstone_rows_flushing;

    /* While restoring. */
    struct revision restore_last;
    int64_t restore_next;   /* the next revision above `compact`; none may lack */
    uint64_t restore_bytes; /* see footprint_expect_rows; 0: the rows are not kept */
    uint64_t restore_leased; /* how many of the keys restored so far have a lease */
    struct key_table *key_table; /* Unless this is NULL, it gets the keys instead of the index. */

    struct read_ahead ahead;
};

/* ---- mvcc.c ---- */

/* The record at a revision that is live: from memory, or provided, or wanted from now on.
 * Errors: ERR_AGAIN, ERR_CORRUPT. */
MUST_USE int mvcc_record(struct mvcc *m, struct revision revision, struct row_record *ret_record);
/* If the row is in memory, it counts as provided, and so stays while the command pauses. */
void mvcc_record_keep(struct mvcc *m, struct revision revision);
/* Forgets what was wanted and provided for a command or a read, which has run. */
void mvcc_provided_clear(struct mvcc *m);
/* Sorts what is wanted and removes doubles. */
void mvcc_wanted_settle(struct mvcc *m);

/* ---- mvcc_check.c ---- */

/* See struct request_type. */
int mvcc_check_range(struct request *request, uint32_t txn_ops_max);
int mvcc_check_put(struct request *request, uint32_t txn_ops_max);
int mvcc_check_delete(struct request *request, uint32_t txn_ops_max);
int mvcc_check_txn(struct request *request, uint32_t txn_ops_max);

/* ---- mvcc_change.c, mvcc_range.c, mvcc_txn.c ---- */

/* See struct request_type. */
int mvcc_plan_put(struct state *s, const struct ProtobufCMessage *message, bool in_txn);
int mvcc_plan_range(struct state *s, const struct ProtobufCMessage *message, bool in_txn);
int mvcc_plan_txn(struct state *s, const struct ProtobufCMessage *message, bool in_txn);
struct ProtobufCMessage *mvcc_put(struct run *run, const struct ProtobufCMessage *message);
struct ProtobufCMessage *mvcc_delete(struct run *run, const struct ProtobufCMessage *message);
struct ProtobufCMessage *mvcc_range(struct run *run, const struct ProtobufCMessage *message);
struct ProtobufCMessage *mvcc_page(struct run *run, const struct ProtobufCMessage *message);
/* Runs it the way that mvcc_plan_txn found. */
struct ProtobufCMessage *mvcc_txn(struct run *run, const struct ProtobufCMessage *message);

/* Deletes a live key, given as the index's own copy. Returns what this replaces. */
struct index_old mvcc_delete_key(struct run *run, struct bytes own_key);
/* Notes what mvcc_pause has to show, unless the run has made a change already. */
void mvcc_revision_begin(struct run *run);
/* Pauses the run, and hides the changes that it has made until mvcc_resume. */
void mvcc_pause(struct run *run);
void mvcc_resume(struct mvcc *m);

/* ---- mvcc_history.c ---- */

void mvcc_history_add(struct mvcc *m, struct revision change); /* in order */
/* Forgets what is below the floor, and moves at most `count` of the revisions above it for that.
 * Returns whether there was nothing to do. */
bool mvcc_history_trim(struct mvcc *m, uint64_t count);

/* ---- mvcc_compact.c ---- */

/* See struct request_type. */
int mvcc_plan_compact(struct state *s, const struct ProtobufCMessage *message, bool in_txn);
struct ProtobufCMessage *mvcc_compact(struct run *run, const struct ProtobufCMessage *message);
void mvcc_compact_begin(struct mvcc *m, int64_t revision);
bool mvcc_sweep(struct mvcc *m, uint32_t keys); /* as state_work */

#endif
