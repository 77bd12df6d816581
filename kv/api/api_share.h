/*
 * api_share.h - applies the rules of kv/admission/ to connections and calls.
 *
 *     share_calls.c     reads and writes on their way to the replica
 *     share_results.c   writes that may return data, before they take that way
 *     share_limits.c    connections, streams, watchers and memory
 *     share_report.c    who causes the load
 */
#ifndef SYNOD_KV_API_API_SHARE_H
#define SYNOD_KV_API_API_SHARE_H

#include "base/err.h"
#include "kv/admission/read_gate.h"
#include "kv/admission/result_gate.h"

struct Api__ConfigurationResponse;
struct ProtobufCMessage;
struct api;
struct api_call;
struct api_connection;
struct replica_reply;
struct state_result;

/* This bit is set in the key of a party that is an address. No user's number has it. */
#define API_ADDRESS_BIT (UINT64_C(1) << 63)

/* What one user, or nobody, does on one connection. It lives as long as the connection. */
struct api_flow {
    struct fair_account account;
    struct list_node node; /* in api_connection.flows */
    struct api_connection *connection;
    uint64_t user;       /* 0: the flow belongs to the client's address */
    struct list streams; /* of struct api_call, the oldest first */
    bool has_exempt;     /* see api_call_share.exempt */
    struct result_account results;
    /* The latest unbroken series of snapshots that were refused for lack of a quorum. */
    struct refusal_series {
        uint64_t began_us; /* The first call began at this time. */
        uint64_t last_us;  /* The last call was refused at this time. 0: there is no series. */
    } snapshots;
};

/* The part of a call that belongs to this module. */
struct api_call_share {
    struct api_flow *flow; /* its connection's latest flow, until the caller is known */
    struct fair_ticket ticket;
    struct result_ticket result;
    struct list_node stream; /* in api_flow.streams */
    uint32_t watchers;       /* their weight */
    bool exempt;   /* it is its flow's one stream of renewals or commands that no limit touches */
    bool reserved; /* it counts in api_share.reserved */
    bool syncing;  /* the replica is asked only to catch up, and does not get the request */
};

struct api_share {
    struct budget budget;
    struct fair_share accounts;
    struct fair_queue queue;
    struct read_gate gate;
    struct result_gate results;
    uint64_t review_us; /* when to look next for clients that do not read */
    bool reviewed;      /* the last review may have left connections for api_results_stalled */
    uint32_t reserved;  /* how many calls use the replica's room for operators */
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

/* Moves the call, and its connection, to the flow of call->caller. The call holds nothing yet. */
void api_share_identify(struct api_call *call);

/* Makes the connection's first flow, which is that of its address; and frees all its flows. */
void api_share_connect(struct api_connection *c);
void api_share_disconnect(struct api_connection *c);

/* Gives the call's read or write to the replica, now or when its turn comes. Either way the call
 * counts as submitted, and ends with api_reply. Errors: those of replica_read and replica_write,
 * except for a lack of room. */
MUST_USE int api_submit(struct api_call *call);

/* Counts the result of a submitted call, which may be NULL, as load of its client. */
void api_share_count_result(struct api_call *call, const struct state_result *result);

/* Begins waiting calls for as long as the replica has room. Those that cannot wait any longer get
 * their error through `reply`. */
void api_share_work(struct api *a, void (*reply)(struct api *, const struct replica_reply *));

/* Counts a call whose time ran out before it began, and returns its error. */
int api_share_expired(struct api *a);

/* Returns when api_share_work or the read_gate is due, or UINT64_MAX. */
uint64_t api_share_deadline(const struct api *a);

/* ---- share_results.c */

void api_results_init(struct api *a);

/* Like api_submit, for a write with this decoded request, which may first be held.
 * Errors: those of api_submit, ERR_TOO_MANY_REQUESTS (there is no memory to hold it). */
MUST_USE int api_write(struct api_call *call, const struct ProtobufCMessage *request);

/* Call this before each output of the connection, which may have room for its held writes now. */
void api_results_resume(struct api_connection *c);

/* The client has read a part of a response. */
void api_results_progress(struct api_connection *c);

/* Submits the held writes for whose results there is room. It is due at the deadline. */
void api_results_work(struct api *a);
uint64_t api_results_deadline(const struct api *a);

/* Returns a connection to close because it has stopped reading, or NULL. Call it only while
 * api_share.reviewed is set. */
struct api_connection *api_results_stalled(struct api *a);

/* ---- share_limits.c */

/* Admits a stream, for which one of a greedier flow may end. Errors: ERR_TOO_MANY_REQUESTS. */
MUST_USE int api_share_stream_begin(struct api_call *call);

/* ---- share_report.c */

/* Adds the clients that cause most load, from the arena. Only root gets the names of others. */
void api_share_report(const struct api_call *call, struct Api__ConfigurationResponse *response);

#endif
