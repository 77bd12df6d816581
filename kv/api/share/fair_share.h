/*
 * fair_share.h - who holds how much of a node, and who has to give way. No I/O and no clock.
 *
 * The accounts form a tree. Below the root are the parties: users, and client addresses for calls
 * without a user. Below a party are its flows, one for each connection that it uses. A client may
 * take all of a limit that nobody else wants. Once the limit is full, the largest party gives way
 * to a smaller one, and within a party the largest flow does, which leads to max-min fairness.
 *
 * An account's demand is the cost of its calls that run or wait. It is modest if its peak demand is
 * at most a quarter of that of the largest account beside it. While a modest account is active, the
 * node is contended, and fair_queue.h holds the others back. So it is while another node has a
 * steady client that would be modest here, because all nodes write into one log.
 */
#ifndef SYNOD_KV_API_SHARE_FAIR_SHARE_H
#define SYNOD_KV_API_SHARE_FAIR_SHARE_H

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

/* Calls of one lane never wait for those of another. */
enum fair_lane {
    FAIR_CONTROL, /* an operator's commands, and logins */
    FAIR_WRITE,
    FAIR_GET,
    FAIR_LIST,
    FAIR_LANES,
};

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
    FAIR_CONTENDED_US = 3 * 1000 * 1000, /* this long after the last call of a modest account */
    FAIR_SPAN_US = 500 * 1000,           /* a party is steady if it was active in two such spans */
    FAIR_MODEST_RATIO = 4,
    FAIR_NAME_SIZE = 48,
    FAIR_RATE_SCALE = 1000,
};

/* An account's place in one lane of the fair_queue. */
struct fair_turn {
    struct list_node node; /* in the parent's `waiting`, while its own is not empty */
    struct list waiting;   /* the turns of its children, or the tickets of a flow */
    int64_t credit;
};

struct fair_account {
    struct fair_account *parent;
    struct list_node node; /* in the parent's `children` */
    struct list children;
    uint64_t demand;
    uint64_t peak;        /* the highest demand in this period and the one before */
    uint64_t period_peak; /* the highest demand in this period */
    uint64_t child_peak;  /* the highest peak among the children */
    uint64_t held[FAIR_RESOURCES];
    uint64_t child_held[FAIR_RESOURCES]; /* no child holds more than this */
    struct fair_turn turns[FAIR_LANES];
};

struct fair_party {
    struct fair_account account;
    uint64_t key;
    uint64_t span_peaks[2];         /* its highest demand in this span, and in the one before */
    char name[FAIR_NAME_SIZE];      /* the owner's; empty at first */
    uint64_t counts[FAIR_COUNTERS]; /* in this period */
    uint64_t rates[FAIR_COUNTERS];  /* of the last seconds: per second, times FAIR_RATE_SCALE */
};

struct fair_share {
    struct fair_account root;
    struct map parties;
    uint64_t period_us; /* when this period began */
    uint64_t contended_until_us;
    uint64_t span_us;       /* when this span began */
    uint64_t steady_demand; /* the lowest peak of a steady party, or 0 */
    uint64_t remote_demand; /* the owner sets it to the lowest fair_share_least_demand of a peer */
    bool contended;
};

void fair_share_init(struct fair_share *share);
void fair_share_release(struct fair_share *share); /* after all flows have left */

/* Ends the period if it is over. Its time grows with the number of active flows. */
void fair_share_tick(struct fair_share *share, uint64_t now_us);

/* Returns the demand for which other nodes should make room, or 0 if there is none. */
uint64_t fair_share_least_demand(const struct fair_share *share);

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

static inline void fair_account_demand(struct fair_account *account, uint64_t cost)
{
    account->demand += cost;
    if (account->demand > account->period_peak) {
        account->period_peak = account->demand;
        account->peak = u64_max(account->peak, account->demand);
        account->parent->child_peak = u64_max(account->parent->child_peak, account->demand);
    }
}

static inline bool fair_is_modest(const struct fair_account *account)
{
    return account->peak * FAIR_MODEST_RATIO <= account->parent->child_peak;
}

#endif
