/*
 * api_share.h - applies the fair share (fair_share.h, fair_queue.h) to connections and calls.
 *
 *     share_calls.c     reads and writes on their way to the replica
 *     share_limits.c    connections, streams, watchers and memory
 *     share_report.c    who causes the load
 */
#ifndef SYNOD_KV_API_SHARE_API_SHARE_H
#define SYNOD_KV_API_SHARE_API_SHARE_H

#include "base/err.h"
#include "kv/api/share/fair_queue.h"

struct Api__ConfigurationResponse;
struct api;
struct api_call;
struct api_connection;
struct state_result;
struct watch_stream;

/* This bit is set in the key of a party that is an address. No user's number has it. */
#define API_ADDRESS_BIT (UINT64_C(1) << 63)

/* What one user, or nobody, does on one connection. It lives as long as the connection. */
struct api_flow {
    struct fair_account account;
    struct list_node node;   /* in api_connection.flows */
    struct list_node paused; /* in api_share.paused, while its connection is not read */
    struct api_connection *connection;
    uint64_t user;                    /* 0: the flow belongs to the client's address */
    struct list streams;              /* of struct api_call, the oldest first */
    bool has_exempt;                  /* see api_call_share.exempt */
    uint32_t answer_cost[FAIR_LANES]; /* the average of recent calls, as a guess for the next */
};

/* The part of a call that belongs to this module. */
struct api_call_share {
    struct api_flow *flow; /* its connection's latest flow, until the caller is known */
    struct fair_ticket ticket;
    struct list_node stream; /* in api_flow.streams */
    uint32_t watchers;       /* their weight */
    bool exempt;  /* it is its flow's one stream of renewals or commands that no limit touches */
    bool list;    /* its request reads a range of keys */
    bool syncing; /* the replica is asked only to catch up, and does not get the request */
};

struct api_share {
    struct fair_share accounts;
    struct fair_queue queue;
    struct list paused; /* of struct api_flow */
    uint64_t resume_us; /* when the first of them is read again, even if the queue is full */
    uint32_t connections_max;
    /* Counters since the start. */
    uint64_t refused_calls; /* by the limits on waiting calls */
    uint64_t refused_bytes;
    uint64_t expired;   /* calls whose time ran out before they began */
    uint64_t displaced; /* streams and watchers that gave way */
};

/* ---- share_calls.c */

void api_share_init(struct api *a);
void api_share_reload(struct api *a); /* the options have changed */

void api_share_tick(struct api *a); /* in each turn */

/* Moves the call, and its connection, to the flow of call->caller. The call holds nothing yet. */
void api_share_identify(struct api_call *call);

/* Makes the connection's first flow, which is that of its address; and frees all its flows. */
void api_share_connect(struct api_connection *c);
void api_share_disconnect(struct api_connection *c);

/* Gives the call's read or write to the replica, now or when its turn comes. Either way the call
 * counts as submitted, and ends with api_reply. Errors: those of replica_read and replica_write,
 * except for a lack of room. */
MUST_USE int api_submit(struct api_call *call);

/* Learns from the result of a submitted call, which may be NULL, what its flow's calls cost. */
void api_share_learn(struct api_call *call, const struct state_result *result);

/* Begins the waiting calls that may begin, and fails those that cannot wait any longer. */
void api_share_work(struct api *a);

/* Returns when api_share_work is due, or UINT64_MAX. */
uint64_t api_share_deadline(const struct api *a);

/*
 * Bytes have come. While the queue is full, greedy connections take turns at being read, slowly.
 * So their calls wait at the client, and reading and refusing them does not take the loop from the
 * others. They are never shut out, because their cancellations must come, too. A connection that
 * renews leases is always read.
 */
void api_share_fed(struct api_connection *c);
bool api_share_paused(const struct api_connection *c);

/* Whether nobody waits for the answer to a call that has stood in a queue. */
bool api_given_up(const struct api_call *call);

/* ---- share_limits.c */

/* Returns how many connections the client of this one has. */
uint64_t api_party_connections(const struct api_connection *c);

/* Admits a stream, for which one of a greedier flow may end. Errors: ERR_TOO_MANY_REQUESTS. */
MUST_USE int api_share_stream_begin(struct api_call *call);
void api_share_stream_end(struct api_call *call); /* also for one that was never admitted */

/* Makes the call's new watchers count for its flow. */
void api_share_watchers(struct api_call *call, struct watch_stream *watchers);

/* ---- share_report.c */

/* Adds the clients that cause most load, from the arena. Only root gets the names of others. */
void api_share_report(const struct api_call *call, struct Api__ConfigurationResponse *response);

#endif
