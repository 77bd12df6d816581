/*
 * replica_damage.h - what a driver does so that the last copy of a state survives (D15).
 *
 * A job that meets damage does not end the run. The driver reports what it has found, reports the
 * job as described here, and follows replica_disk_order. A snapshot job goes to
 * replica_snapshot_done as usual, with ERR_UNREADABLE.
 */
#ifndef SYNOD_KV_REPLICA_REPLICA_DAMAGE_H
#define SYNOD_KV_REPLICA_REPLICA_DAMAGE_H

#include "kv/membership/heal.h"

struct replica;

enum disk_damage { DAMAGE_LOG = 1, DAMAGE_STATE = 2 };

enum trouble_kind {
    TROUBLE_NONE,
    TROUBLE_UNREADABLE, /* A read has failed with an errno. */
    TROUBLE_AWAY,       /* A file is missing or empty. */
    TROUBLE_ROTTEN,     /* A file has wrong bytes, but a trim or a compaction may delete it. */
    TROUBLE_BROKEN,     /* Only a new store helps, or a new run. */
};

/* The log and the state have one each, so the errors of one never convict the other. */
struct trouble {
    enum trouble_kind kind;
    struct heal_doubt doubt; /* Its since_us is 0 unless the kind is TROUBLE_UNREADABLE. */
    uint64_t wait_until_us;  /* The node keeps the store until then, because it may recover. */
};

struct damage_status {
    struct trouble log;
    struct trouble state;
    bool blocked; /* A failed job on the state holds up applying or flushing. */
};

/* Returns the stores that have any trouble, as bits of enum disk_damage. */
static inline uint8_t damage_bits(const struct damage_status *s)
{
    return (s->log.kind != TROUBLE_NONE ? DAMAGE_LOG : 0) |
           (s->state.kind != TROUBLE_NONE ? DAMAGE_STATE : 0);
}

/* Without its log, the node can make no write durable, so it neither votes nor acknowledges. */
static inline bool damage_log_is_gone(const struct damage_status *s)
{
    return s->log.kind == TROUBLE_BROKEN;
}

static inline bool damage_stops_writes(const struct damage_status *s)
{
    return s->blocked || damage_log_is_gone(s);
}

/* Returns the doubt about the log if there is one, and otherwise that about the state. While there
 * is one, the driver repeats its scrub after each heal_doubt_pause_us. */
static inline const struct heal_doubt *damage_doubt(const struct damage_status *s)
{
    return s->log.kind == TROUBLE_UNREADABLE ? &s->log.doubt : &s->state.doubt;
}

const struct damage_status *replica_damage(const struct replica *r);

enum disk_found {
    FOUND_ERRNO,
    FOUND_FILE_LOST,
    FOUND_BAD_BYTES, /* A scrub or a load from the log has met wrong bytes. */
    FOUND_BROKEN,    /* A job has met wrong bytes in the state, or the whole log is gone. */
    FOUND_ALL_FILES,
    FOUND_CLEAN_PASS,
    FOUND_NEW_STORE,
};

struct disk_finding {
    enum disk_damage store;
    enum disk_found what;
    uint64_t scrub_us; /* If a scrub has found it, its round began then. Otherwise it is 0. */
    bool for_good;     /* With FOUND_BROKEN for the log: its files cannot come back. */
};

/* Returns false if an earlier finding outweighs this one, and so remains the cause to report. */
bool replica_disk_found(struct replica *r, struct disk_finding finding);

enum disk_order {
    DISK_SERVE,
    DISK_REOPEN, /* An open store is of no use. Begin a new run once its files are whole. */
    DISK_HEAL,   /* End the run, and give up the log if it has any trouble, or else the state. */
};

enum disk_order replica_disk_order(const struct replica *r);

/* Takes the place of replica_rows_fetched. Only the calls and watchers that need the rows fail.
 * Returns true if applying needs them, which blocks the node. The driver may then repeat the
 * fetch, and replica_rows_fetched lets the node go on. */
bool replica_fetch_failed(struct replica *r, uint64_t fetch_id);
/* The driver keeps the flush, and calls replica_state_flushed only when the run ends. */
void replica_flush_failed(struct replica *r);

/* Returns a number other than 0 while a node waits for a scrub of this node's log and state. */
uint64_t replica_scrub_wanted(const struct replica *r);
/* A whole scrub has ended, and replica_disk_found has its findings. `wanted` is what
 * replica_scrub_wanted returned before that scrub began. */
void replica_scrubbed(struct replica *r, uint64_t wanted);

#endif
