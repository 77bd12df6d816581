/*
 * api_internal.h - what the service files (api_*.c) share: calls, methods, and how to answer.
 */
#ifndef SYNOD_KV_API_API_INTERNAL_H
#define SYNOD_KV_API_API_INTERNAL_H

#include "base/arena.h"
#include "base/buf.h"
#include "base/map.h"
#include "base/rng.h"
#include "kv/api/api.h"

struct Api__ResponseHeader;
struct ProtobufCMessage;
struct ProtobufCMessageDescriptor;
struct api_call;

/* A unary method. `execute` gets the decoded request and either answers at once (api_answer,
 * api_finish) or hands the call to the replica; an error it returns is answered by the caller. */
struct api_method {
    const char *path;
    int (*execute)(struct api_call *call, const struct ProtobufCMessage *request);
    const struct ProtobufCMessageDescriptor *request; /* NULL: nothing is decoded for `execute` */
    uint8_t tag; /* enum request_tag, for api_execute; else 0 */
};

struct api_call {
    struct api *api;
    struct api_connection *connection;
    const struct api_method *method;
    uint64_t id; /* what the replica calls it */
    uint32_t grpc_call;
    bool submitted; /* the replica owes an answer */
    bool read;      /* the request only reads; and the state of any node may answer it: */
    bool serializable;
    struct list_node node; /* a read that waits for its turn */
    uint64_t deadline_us;
    uint64_t session; /* 0: none */
    uint64_t sequence;
    struct blob *message; /* the request, until the replica has it */
    /* Of api_change. */
    void (*answer)(struct api_call *call, const struct replica_reply *reply);
    uint8_t kind; /* enum change_kind */
    uint32_t member;
};

struct api {
    struct api_options options;
    struct replica *replica;
    uint64_t now_us;
    uint64_t cluster_id; /* this and the next three: as of the last api_status */
    uint64_t epoch;      /* term or ballot */
    uint32_t self;
    bool learner;
    struct rng rng;
    uint64_t next_id;
    struct map calls;        /* id -> struct api_call */
    struct list connections; /* of struct api_connection */
    struct list dirty;       /* of struct api_connection */
    size_t bytes;            /* what the connections cost */
    struct arena arena;      /* reset per request */
    struct buf out;          /* encoding of one answer */
};

/* Tables of the service files, each ended by a NULL path. */
extern const struct api_method api_kv_methods[];
extern const struct api_method api_maintenance_methods[];
extern const struct api_method api_cluster_methods[];
extern const struct api_method api_health_methods[];
extern const struct api_method api_configuration_methods[];

/* api.c: makes the gRPC connection of c. Errors: those of grpc_new_server. */
MUST_USE int api_grpc_new(struct api_connection *c);

/* There may be output. */
void api_mark_dirty(struct api_connection *c);

/* timeout_us from now, or the longest that a call may take: the nearer one. */
void api_set_deadline(struct api_call *call, uint64_t timeout_us);

/* Gives a read to the replica, now or when its turn comes; `read`, `serializable` and the message
 * are set. Errors: those of replica_read. */
MUST_USE int api_read(struct api_call *call);

/* The status of now, which the headers of answers follow from then on. */
void api_status(struct api *a, struct replica_status *ret_status);

/* The method of every request that the state machine answers: decodes and checks it, and gives it
 * to the replica (api_kv.c). */
int api_execute(struct api_call *call, const struct ProtobufCMessage *none);

/* The request is not needed any more. */
void api_message_drop(struct api_call *call);

/* The replica has the call and its own copy of the request, or has it no more. */
void api_submitted(struct api_call *call);
void api_returned(struct api_call *call);

/* An answer was put into the connection. */
void api_answered(struct api_connection *c);

/* Answers what http1_next gave: /health, /livez, /readyz, /version and /metrics. */
void api_http(struct api *a, const struct http1_request *request, struct http1 *h);

/* Whether reads and writes can be served here: by this node, which hears a quorum, or by the one
 * that it gives them to. A change of the configuration only makes them wait. */
bool api_serving(const struct api *a);

/* Why clients should go to another node; NULL: they need not. */
const char *api_unhealthy(const struct api *a);

/* Appends the metrics of this node as Prometheus reads them. */
void api_metrics(struct api *a, struct buf *out);

/* Sends the response and ends the call; the call is gone. header: the one in the response, which
 * this fills in; NULL: it has none. */
void api_answer(struct api_call *call, struct Api__ResponseHeader *header,
                const struct ProtobufCMessage *response);

/* Ends the call with this status; the call is gone. */
void api_finish(struct api_call *call, int status, const char *text);

/* Ends the call with an error; the call is gone. */
void api_fail(struct api_call *call, int err);

/* As api_finish, with a text of our own behind "synod: ". Returns OK, for a method to return. */
int api_refuse(struct api_call *call, int status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* ---- api_change.c ---- */

/* Hands the call to replica_change. `answer` gets the reply, also an error, and must end the call.
 * Errors: those of replica_change. */
MUST_USE int api_change(struct api_call *call, struct replica_change_args args,
                        void (*answer)(struct api_call *, const struct replica_reply *));

/* Ends the call with the reason against its change, and a remedy. Errors: the one to end it with
 * instead, if the reply is no such refusal. */
MUST_USE int api_refuse_change(struct api_call *call, const struct replica_reply *reply);

/* A client's id as the replica's. What cannot be one becomes an id that no member has. */
uint32_t api_member_id(uint64_t id);

/* HOST:PORT in its usual form, from the arena. NULL: another machine could not dial it. */
const char *api_address(struct api *a, const char *text);

#endif
