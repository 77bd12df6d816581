/*
 * fair_share.h - who holds how much of a node, and who has to give way. No I/O and no clock.
 *
 * The accounts form a tree. Below the root are the parties: users, and client addresses for calls
 * without a user. Below a party are its flows, one for each connection that it uses. A client may
 * take all of a limit that nobody else wants. Once the limit is full, the largest party gives way
 * to a smaller one, and within a party the largest flow does, which leads to max-min fairness.
 */
#ifndef SYNOD_KV_ADMISSION_FAIR_SHARE_H
#define SYNOD_KV_ADMISSION_FAIR_SHARE_H

#include "base/list.h"
#include "base/map.h"

enum fair_resource {
    FAIR_CONNECTIONS,
    FAIR_STREAMING, /* connections that have streams, and so never become idle */
    FAIR_STREAMS,
    FAIR_WATCHERS,
    FAIR_MEMORY,
    FAIR_WAITING, /* calls in the fair_queue */
    FAIR_WAITING_BYTES,
    FAIR_RESOURCES,
};

/* Each lane has its own round robin, so nothing in it waits for another lane. */
enum fair_lane {
    FAIR_WRITE,
    FAIR_READ,
    FAIR_DELETE,  /* small deletes and revocations, which are the way out of a full node */
    FAIR_CONTROL, /* small calls of CLASS_CONTROL */
    FAIR_UPLOAD,  /* large requests that wait at the read_gate */
    FAIR_RESULT,  /* connections with writes that wait at the result_gate */
    FAIR_LANES,
};

enum { FAIR_CALL_LANES = FAIR_UPLOAD };

enum fair_counter {
    FAIR_CALLS,
    FAIR_BYTES, /* of requests, answers and events */
    FAIR_COST,
    FAIR_DELAYED, /* calls that had to wait */
    FAIR_REFUSED, /* calls, streams and watchers that a limit has refused or ended */
    FAIR_COUNTERS,
};

enum {
    FAIR_PERIOD_US = 50 * 1000,
    FAIR_NAME_SIZE = 48,
    FAIR_RATE_SCALE = 1000,
};

/* An account's place in the round robin of one lane. */
struct fair_turn {
    struct list_node node; /* in the parent's `waiting`, while its own is not empty */
    struct list waiting;   /* the turns of its children, or the items of a flow */
    int64_t credit;
};

struct fair_account {
    struct fair_account *parent;
    struct list_node node; /* in the parent's `children` */
    struct list children;
    uint64_t held[FAIR_RESOURCES];
    uint64_t child_held[FAIR_RESOURCES]; /* no child holds more than this */
    struct fair_turn turns[FAIR_LANES];
};

struct fair_party {
    struct fair_account account;
    uint64_t key;
    char name[FAIR_NAME_SIZE];      /* the owner's; empty at first */
    uint64_t counts[FAIR_COUNTERS]; /* in this period */
    uint64_t rates[FAIR_COUNTERS];  /* of the last seconds: per second, times FAIR_RATE_SCALE */
};

struct fair_share {
    struct fair_account root;
    struct map parties;
    uint64_t period_us; /* when this period began */
};

void fair_share_init(struct fair_share *share);
void fair_share_release(struct fair_share *share); /* after all flows have left */

/* Updates the rates if the period is over. Its time grows with the number of parties. */
void fair_share_tick(struct fair_share *share, uint64_t now_us);

/* Makes `flow` an account of the party with this key. A flow that leaves must hold nothing. Its
 * party stays for some seconds, so that a client with short connections keeps its rates. */
void fair_share_join(struct fair_share *share, struct fair_account *flow, uint64_t key);
void fair_share_leave(struct fair_share *share, struct fair_account *flow);

/* Records that the flow holds `amount` more, or less if that is negative. */
void fair_hold(struct fair_account *flow, enum fair_resource resource, int64_t amount);

/* Returns the largest child, to within an eighth, or NULL if they hold nothing. Repeated calls take
 * constant time on average. */
struct fair_account *fair_largest(struct fair_account *parent, enum fair_resource resource);

/* Returns the largest flow of the largest party, or NULL. */
struct fair_account *fair_greediest(struct fair_share *share, enum fair_resource resource);

/* A limit is full, and `flow` wants `amount` more. Returns the flow that has to give way, or NULL
 * if `flow` has its share already. A flow that has given way cannot take the same amount back. */
struct fair_account *fair_victim(struct fair_account *flow, enum fair_resource resource,
                                 uint64_t amount);

static inline struct fair_party *fair_party_of(const struct fair_account *flow)
{
    return container_of(flow->parent, struct fair_party, account);
}

static inline void fair_count(struct fair_account *flow, enum fair_counter counter, uint64_t amount)
{
    fair_party_of(flow)->counts[counter] += amount;
}

#endif
