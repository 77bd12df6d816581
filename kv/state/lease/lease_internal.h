/*
 * lease_internal.h - the part of the state that holds leases. Private to kv/state/.
 *
 *     lease.c         the part: requests
 *     lease_keys.c    the keys of one lease
 *     key_listing.c   a list of those keys, made in steps
 *     lease_outlook.c renewals behind a paused command
 *     lease_rows.c    rows written and restored; the journal of renewals
 *     lease_timer.c   this node's timers
 */
#ifndef SYNOD_KV_STATE_LEASE_LEASE_INTERNAL_H
#define SYNOD_KV_STATE_LEASE_LEASE_INTERNAL_H

#include "base/map.h"
#include "base/timer_wheel.h"
#include "kv/state/lease/lease.h"
#include "kv/state/lease/lease_keys.h"
#include "kv/state/state_internal.h"

/* The second byte of a row's key: see lease_rows.c. */
enum row_kind { KIND_HEAD = 'h', KIND_LEASE = 'l', KIND_JOURNAL = 'r' };
enum { LEASE_KEY_SIZE = 2 + 8 };

#define LEASE_TTL_MAX INT64_C(9000000000) /* seconds; etcd's limit */
#define LEASE_SECOND_US INT64_C(1000000)

struct lease {
    struct list_node node; /* in `timed` or `fresh` */
    struct timer timer;    /* set while in `timed` */
    int64_t renewed_us;    /* by this node's clock; may be negative */
    uint64_t renewal;      /* the number of the command that granted or renewed it last */
    struct list_node all;
    uint64_t serial; /* rises along leases.all */
    int64_t id;
    int64_t ttl;      /* seconds */
    struct lease_keys keys; /* the index's own copies */
    uint64_t writer; /* names a user who may write all keys, or is 0: see auth_rules.c */
    uint64_t doubted; /* see lease_outlook.c */
};

/* How far a command that ends leases has come. */
struct lease_removal {
    struct lease *lease; /* the lease whose keys are being deleted, or NULL */
    struct run run;      /* makes the revision of that lease */
    size_t done;         /* how many leases of an expiry have been dealt with */
};

struct leases {
    struct map by_id;
    struct lease_removal removal;
    const struct list_node *admitted; /* in `all`: how far the caller of a listing is checked */
    uint64_t renewal;       /* the last number given; it never repeats, though an id may */
    uint64_t expiries;
    uint64_t keys_count;  /* how many keys have a lease */
    uint64_t peak_count;  /* no lease has ever had more keys than this */
    uint64_t peak_bytes;  /* the keys of no lease have ever had a larger total size than this */
    uint64_t all_doubted; /* see lease_outlook.c */

    struct list all; /* in the order in which this process got them */
    uint64_t serial;
    struct list listings; /* of struct listing */

    struct list journal; /* of struct journal_row, oldest first */
    uint64_t journal_ids;
    struct rows unwritten;
    size_t unwritten_bytes;
    uint64_t restore_leases; /* as the head row counts them */
    uint64_t restore_journal_ids;

    struct list timed; /* by renewal number */
    struct list fresh; /* the same, behind those; the next ticks start their timers */
    struct timer_wheel wheel;
    struct list due; /* of struct timer: those that have run out */
    /* A correction walks `timed` backwards. It has ended when it is at the head of that list. */
    struct list_node *correcting;
    int64_t corrected_us; /* when these leases had been renewed; INT64_MAX: as they say */
    bool busy;            /* see leases_busy */
    int64_t now_us;
    int64_t resumed_us;    /* when the last outage ended; INT64_MAX before the first tick */
    int64_t settled_us;    /* until then, what peers tell of outages may predate the last one */
    size_t ages_cursor; /* in by_id */
    struct buf ages_heard;
};

static inline struct lease *lease_find(const struct leases *t, int64_t id)
{
    return map_get(&t->by_id, (uint64_t) id);
}

/* ---- lease.c ---- */

/* A lease with an unused id. It has no timer yet. */
struct lease *lease_add(struct leases *t, int64_t id);

/* Offers the next lease of its listing to the result; false: there is none. */
bool leases_list_next(struct leases *t, struct result *res);

/* `key` is the index's own copy of a live key. The lease exists, or is 0 for none. */
void lease_attach(struct state *s, int64_t id, struct bytes key);
void lease_detach(struct state *s, int64_t id, struct bytes key);

/* ---- lease_rows.c ---- */

/* Adds the row of this kind and name, which lists these numbers; without numbers, its deletion. */
void lease_rows_add(struct rows *rows, enum row_kind kind, uint64_t name, const int64_t *numbers,
                    size_t count);
void lease_row_put(struct leases *t, const struct lease *lease);
void lease_row_delete(struct leases *t, int64_t id); /* after the lease is gone */
/* Records that those of these leases that exist have got the newest renewal number. */
void lease_journal_add(struct leases *t, const int64_t *ids, size_t count);

/* See struct part. */
int leases_restore(struct state *s, struct bytes key, struct bytes row);
int leases_restore_done(struct state *s);
void leases_pending(const struct state *s, struct state_pending *pending);
void leases_rows(struct state *s, struct rows *rows, struct row_meta *meta);

/* ---- lease_timer.c ---- */

/* When its TTL ends by this node's clock. */
static inline int64_t lease_end_us(const struct lease *lease)
{
    return lease->renewed_us + lease->ttl * LEASE_SECOND_US;
}

/* How long ago it was renewed by this node's clock. */
static inline int64_t lease_age_us(const struct leases *t, const struct lease *lease)
{
    return timer_is_set(&lease->timer) ? t->now_us - lease->renewed_us : 0;
}

void lease_timer_restart(struct leases *t, struct lease *lease);
void lease_timer_stop(struct leases *t, struct lease *lease);

#endif
