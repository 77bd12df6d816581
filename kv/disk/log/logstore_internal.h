/*
 * logstore_internal.h - the log store from the inside: logstore.c writes, logstore_read.c reads,
 * logstore_witness.c counts in a second place, logstore_salvage.c reads a damaged log. Only these
 * include it.
 */
#ifndef SYNOD_KV_DISK_LOG_LOGSTORE_INTERNAL_H
#define SYNOD_KV_DISK_LOG_LOGSTORE_INTERNAL_H

#include "base/error.h"
#include "kv/disk/log/logrow.h"
#include "kv/disk/log/logstore.h"
#include "kv/disk/store.h"

/* Where the log is. A write changes a copy, which replaces this once the write is durable. */
struct log_cursors {
    struct logrow_trimmed trimmed;
    uint64_t last;         /* no entry is above; exact in a log without holes */
    uint64_t promise_last; /* no promise is above */
    uint64_t written;      /* see struct logstore_recovery */
    uint64_t snapshots;    /* see logstore_snapshots */
};

struct logstore {
    struct store *store;
    char *path;
    bool read_only;
    bool frugal;   /* see store_options */
    bool salvaged; /* any entry may be missing, also under Raft */
    struct identity identity;
    uint16_t format_max;
    uint16_t format_signed;  /* The last stop-sign that went into a batch has this format. */
    _Atomic uint16_t format; /* See logstore_format. */
    _Atomic bool contiguous; /* Raft runs, so holes are damage; readers look at it too */
    uint64_t incarnation;
    bool condemned; /* this and `seen`: see struct logstore_recovery */
    uint64_t seen;
    uint32_t forgotten; /* The configuration that the witness of a stale log names, or 0. */
    struct log_cursors at;
    uint64_t sweep_step; /* See logstore_options. */
    /* These three are for logstore_leftovers, which other threads call. */
    _Atomic uint64_t swept;     /* at.trimmed.swept */
    _Atomic bool unswept;       /* Trimmed rows are left above that index. */
    _Atomic uint64_t reclaimed; /* what `swept` was when logstore_reclaim last began */
    int failure; /* of a write: `at` stays behind it, so later writes do not fit */
    struct store_batch *batch;
    uint64_t epoch; /* of the hard state, for the witness */
    char *witness;  /* its path; NULL: there is none, and the next two mean nothing */
    int witness_fd;
    uint32_t witness_seed;
    bool witness_unreadable;
    bool end_verified; /* See logstore_end_verified. */
};

/* Tells the witness where the log is. Errors: as logstore_write. */
MUST_USE int logstore_tell_witness(struct logstore *s);

/* Says that the log lacks write `seen`. Returns ERR_STALE. */
MUST_USE int logstore_stale(const struct logstore *s, uint64_t seen, struct error *error);

/*
 * Reads from the store what the fields above say. `condemned`: as in logstore_options.
 * Errors: ERR_VERSION, ERR_STALE, ERR_CORRUPT, ERR_IO.
 */
MUST_USE int logstore_load(struct logstore *s, bool condemned, struct error *error);

/* Moves `swept` over the indexes that have no row. Errors: ERR_CORRUPT, ERR_IO. */
MUST_USE int logstore_skip_holes(struct logstore *s, struct logrow_trimmed *trimmed);

/* For store_options.note: 1 + the epoch of an entry whose checksums all fit; else 0. */
uint64_t logstore_note(struct bytes key, struct bytes value);

/* Each reads its row. Errors: ERR_CORRUPT, ERR_IO. */
MUST_USE int logstore_load_forgotten(struct logstore *s, uint64_t *ret_configuration,
                                     struct error *error);
MUST_USE int logstore_load_hard(struct logstore *s, struct hard_state *ret_hard,
                                struct error *error);

#endif
