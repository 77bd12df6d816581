/*
 * api_internal.h - what the service files (api_*.c) share: calls, methods, and how to answer.
 */
#ifndef SYNOD_KV_API_API_INTERNAL_H
#define SYNOD_KV_API_API_INTERNAL_H

#include "base/arena.h"
#include "base/buf.h"
#include "base/map.h"
#include "base/rng.h"
#include "base/timer_wheel.h"
#include "kv/api/api.h"
#include "net/metrics.h"

struct Api__ConfigurationResponse;
struct Api__ResponseHeader;
struct Api__StatusResponse;
struct ProtobufCMessage;
struct ProtobufCMessageDescriptor;
struct api_call;
struct api_password;
struct api_stream;
struct watch_stream;

/*
 * What makes a method a stream: a call that lasts until one side ends it, or the client's own
 * time-out does. It may have a single request and a single answer, as Lock has. A node that stops
 * ends it at once, unless it is finite. Each function may be NULL.
 */
struct api_stream_ops {
    size_t state_size; /* of api_call.state */
    bool requests;     /* any number of them: `execute` gets each, and the half-close wakes */
    bool finite;       /* it ends by itself, so a node that stops waits for it */
    bool reserve;      /* it may exceed streams_max by a quarter */
    /* After api_wake, whether the client reads or not. It may end the call; an error does. */
    int (*work)(struct api_call *call);
    /*
     * After api_wake, again and again while the client has room: gives one message to api_send, or
     * asks for it by api_request.
     * A method that has this function ends its calls only by returning an error, or by api_fail
     * from outside it. NULL: the one answer goes by api_answer.
     * Errors: ERR_AGAIN (nothing until the next api_wake), ERR_CLOSED (that was all: status OK).
     */
    int (*pull)(struct api_call *call);
    /* The call is over, for whatever reason: frees what the state holds. */
    void (*release)(struct api_call *call);
};

/* Whom a method is for while auth is on. This node's state decides, but it catches up before it
 * refuses anybody. The state machine judges the requests of a method again where they run. */
enum api_access {
    API_ROOT = 0,  /* the node catches up in any case */
    API_ROOT_HERE, /* it needs no quorum, or the state machine has the last word */
    API_USER,
    API_USER_HERE, /* it shows no keys, and works at a node that is far behind the token */
    API_GUEST,     /* the same, and for nobody too: without a quorum nobody can log in */
    API_WATCHER,   /* the hub refuses each watcher, as etcd's clients expect */
    API_LOGIN,     /* everybody; the node catches up first */
    API_OPEN,      /* no token is looked at */
};

/* `execute` gets the decoded request and either answers at once (api_answer, api_finish), hands the
 * call to the replica, or lets a stream go on; an error it returns is answered by the caller. */
struct api_method {
    const char *path;
    int (*execute)(struct api_call *call, const struct ProtobufCMessage *request);
    const struct ProtobufCMessageDescriptor *request; /* NULL: nothing is decoded for `execute` */
    uint8_t tag;                         /* enum request_tag, for api_execute; else 0 */
    const struct api_stream_ops *stream; /* NULL: the request time-out ends the call */
    enum api_access access;
};

/* The calls of one method, since the start. */
struct api_tally {
    const struct api_method *method;
    uint64_t started;
    uint64_t handled[GRPC_UNAUTHENTICATED + 1]; /* by status */
    struct metric_histogram durations;
};

/* What the log says of a read or write if it is slow. Times are by api.clock_us. */
struct api_request_note {
    uint64_t came_us;      /* 0: the call has made none */
    uint64_t submitted_us; /* to the replica */
    uint32_t size;
    uint32_t key_size; /* of its first key, of which this is the start: */
    uint8_t key[96];
};

struct api_slow {
    uint64_t count; /* since the start; the rest is of the present period */
    uint64_t until_us;
    uint32_t lines;
    uint64_t left_out;
    uint64_t left_out_max_us;
};

/* How often each limit has refused something. */
struct api_refusals {
    struct grpc_refusals wire; /* also in HTTP/1.1 */
    uint64_t requests;
    uint64_t transactions;
    uint64_t answers;
    uint64_t streams;
};

struct api_call {
    struct api *api;
    struct api_connection *connection;
    const struct api_method *method;
    struct api_tally *tally;
    uint64_t began_us; /* by api.clock_us */
    uint64_t id;       /* what the replica calls it */
    uint32_t grpc_call;
    uint8_t tag;       /* of `message` */
    bool needs_leader; /* metadata "hasleader" */
    bool half_closed;  /* the last request has come */
    bool submitted;    /* the replica owes an answer */
    bool read;         /* the request only reads; and the state of any node may answer it: */
    bool serializable;
    bool caught_up;        /* api_admit has waited for that */
    struct list_node node; /* while a read, a keep-alive or a password waits for its turn */
    uint64_t timeout_us;   /* the client's; UINT64_MAX: none */
    uint64_t deadline_us;  /* of what the replica is asked */
    uint64_t session;      /* 0: none */
    uint64_t sequence;
    struct caller caller; /* from api_admit on */
    struct blob *token;   /* NULL: it has none */
    struct blob *message; /* the request, until the replica has it */
    /* Gets the replica's reply, also an error, and borrows it. NULL: the client gets it. */
    void (*answer)(struct api_call *call, const struct replica_reply *reply);
    struct api_stream *stream; /* NULL unless it is one */
    void *state;               /* of a stream: its method's own, zeroed at first */
    struct api_request_note note;
    /* Of api_change. */
    uint8_t kind;    /* enum change_kind */
    uint16_t format; /* that a change asks for */
    uint32_t member;
};

/* Whether its method takes any number of requests. */
static inline bool api_takes_many(const struct api_call *call)
{
    return call->method->stream != NULL && call->method->stream->requests;
}

struct api {
    struct api_options options;
    struct replica *replica;
    uint64_t started_us; /* the first api_tick */
    uint64_t now_us;
    uint64_t clock_us;   /* of api_clock; never before now_us */
    uint64_t cluster_id; /* this and the next three: as of the last api_status */
    uint64_t epoch;      /* term or ballot */
    uint32_t self;
    bool learner;
    bool stopping;
    bool healthy;     /* as the streams were told last */
    bool leaderless;  /* the same: those that require a leader must end */
    uint64_t lost_us; /* since when api_serving is false; UINT64_MAX: it is true */
    struct rng rng;
    uint64_t next_id;
    struct map calls;        /* id -> struct api_call */
    struct map abandoned;    /* id -> blob: key and caller of a waiter that ended during its put */
    struct list connections; /* of struct api_connection */
    struct list dirty;       /* of struct api_connection */
    struct list streams;     /* of struct api_stream */
    struct list woken;       /* those of them that wait for api_work */
    uint32_t streams_count;
    uint32_t finite_count;       /* of them */
    uint32_t large_count;        /* of those: api_large.c */
    uint32_t streaming;          /* connections that have any */
    struct timer_wheel timeouts; /* of streams */
    struct list renewing;        /* of struct api_call: streams whose keep-alives wait */
    uint32_t renewals;           /* keep-alives that the replica has */
    size_t bytes;                /* what the connections cost */
    struct api_tally *tallies;   /* one for each method */
    uint32_t tallies_count;
    uint64_t received_bytes; /* of messages, as the next one */
    uint64_t sent_bytes;
    struct map uses; /* of tokens, see api_caller.c */
    struct list uses_by_age;
    struct list passwords;         /* of struct api_call: they wait to be hashed */
    struct api_password *password; /* the one whose turn it is; NULL: none */
    uint64_t hashes;               /* turns so far */
    uint64_t hashed_address;       /* who had the last one */
    struct api_slow slow;
    struct api_refusals refused;
    struct arena arena; /* reset per request */
    struct buf out;     /* encoding of one message of a stream */
};

/* Tables of the service files, each ended by a NULL path. */
extern const struct api_method api_kv_methods[];
extern const struct api_method api_watch_methods[];
extern const struct api_method api_lease_methods[];
extern const struct api_method api_lock_methods[];
extern const struct api_method api_maintenance_methods[];
extern const struct api_method api_auth_methods[];
extern const struct api_method api_cluster_methods[];
extern const struct api_method api_health_methods[];
extern const struct api_method api_configuration_methods[];
extern const struct api_method api_live_methods[];

/* api.c: how the protocol of c tells of its calls. They do not use their `struct grpc`. */
struct grpc_callbacks api_callbacks(struct api_connection *c);

/* Executes the call if api_admit lets it in. It may end the call. */
void api_start(struct api_call *call);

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

/*
 * Makes a request of the method's own, a read or a write, within the request time-out. One at a
 * time; `answer` may make the next. Resets the arena, but `request` may lie in it.
 * Errors: those of api_execute.
 */
MUST_USE int api_request(struct api_call *call, uint8_t tag, const struct ProtobufCMessage *request,
                         void (*answer)(struct api_call *, const struct replica_reply *));

/* Replaces the blob in `slot`, which counts as memory of the connection. Either may be NULL. */
void api_retain(struct api_call *call, struct blob **slot, struct blob *take);

/* The replica has the call and its own copy of the request, or has it no more. */
void api_submitted(struct api_call *call);
void api_returned(struct api_call *call);

/* `err` is what the replica said to the call, and is returned. With OK, `answer` gets its reply. */
MUST_USE int api_await(struct api_call *call, int err,
                       void (*answer)(struct api_call *, const struct replica_reply *));

/* An answer was put into the connection. */
void api_answered(struct api_connection *c);

/* Answers what http1_next gave: the live page, /health, /livez, /readyz, /version and /metrics. */
void api_http(struct api *a, const struct http1_request *request, struct http1 *h);

/* Why clients should go to another node; NULL: they need not. */
const char *api_unhealthy(const struct api *a);

/* Of api_tally.durations. */
extern const struct metric_bounds api_call_bounds;

/* Counts a call that ends with this enum grpc_status. */
void api_count_end(const struct api_call *call, int status);

/* Appends the metrics of this node as Prometheus reads them. */
void api_metrics(struct api *a, struct buf *out);

/* Fills in who answers; NULL is legal. */
void api_header(const struct api *a, struct Api__ResponseHeader *header);

/* Sends the response and ends the call; the call is gone. header: the one in the response, which
 * this fills in; NULL: it has none. */
void api_answer(struct api_call *call, struct Api__ResponseHeader *header,
                const struct ProtobufCMessage *response);

/* Ends the call with this status; the call is gone. */
void api_finish(struct api_call *call, int status, const char *text);

/* Ends the call with an error; take it as gone. A stream completes its current message first. */
void api_fail(struct api_call *call, int err);

/* As api_finish, with a text of our own behind "synod: ". Returns OK, for a method to return. */
int api_refuse(struct api_call *call, int status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* What Status answers, but for api_header; and a local Configuration.Get. Both from the arena. */
struct Api__StatusResponse *api_status_response(struct api_call *call);
struct Api__ConfigurationResponse *api_configuration_known(struct api *a, bool describe);

/* ---- api_page.c ---- */

/* Who sends a request of HTTP/1.1. Each may do what those before it may. */
enum api_sender {
    API_FOREIGN_PAGE,
    API_PAGE,       /* the live page of this cluster */
    API_LOCAL_PAGE, /* that, opened on loopback */
    API_PROGRAM,    /* no page of a browser */
};

/* For the live page it also adds the headers that let it read the answer. */
enum api_sender api_page_sender(struct api_connection *c, const struct http1_request *request);

/* Gives the type of the page's file with this path, and adds its headers; NULL: there is none. */
const char *api_page_file(const struct api *a, struct bytes path, struct http1 *h,
                          struct bytes *ret_body);

/* Whether HOST:PORT is on loopback, whatever any DNS says. */
bool api_is_loopback(const char *address);

/* ---- api_caller.c ---- */

enum { API_TOKEN_TEXT_SIZE = 64 };

void api_token_make(const struct api *a, struct caller caller,
                    char ret_text[API_TOKEN_TEXT_SIZE + 1]);   /* while auth is on */
void api_token_keep(struct api_call *call, struct bytes text); /* of its metadata */
void api_tokens_forget(struct api *a, size_t keep); /* those that were not used for longest */

/* Finds the caller, and whether the method is for it. Errors: ERR_AGAIN (the node catches up first,
 * and then calls api_start), those of auth_check_root and replica_read. */
MUST_USE int api_admit(struct api_call *call);

/* Whether the caller is root now. Errors: those of auth_check_root. */
MUST_USE int api_check_root(const struct api_call *call);

/* ---- api_wire.c: as their namesakes in net/http/grpc.h, for whatever protocol c speaks ---- */

void api_wire_reply(struct api_connection *c, uint32_t call, struct blob *message);
void api_wire_finish(struct api_connection *c, uint32_t call, int status, const char *text);
void api_wire_pull(struct api_connection *c, uint32_t call);
void api_wire_cancel(struct api_connection *c, uint32_t call);
void api_wire_hold(struct api_connection *c, uint32_t call, bool held);
void api_wire_set_user(struct api_connection *c, uint32_t call, struct api_call *user);
struct api_call *api_wire_user(const struct api_connection *c, uint32_t call);

/* One more call may stay open for ever. */
void api_wire_lasting(struct api_connection *c);

/* ---- api_stream.c ---- */

/* The stream's `work` and `pull` are called soon, never from in here. A stream is also
 * woken when it begins, and when the health of the node changes. */
void api_wake(struct api_call *call);
void api_wake_all(struct api *a);

/* The stream's watchers, at first none. Their responses wake it, and they end with it. */
struct watch_stream *api_watchers(struct api_call *call);
void api_watchers_end(struct api_call *call); /* now, with their unread responses */

/* The message of a `pull`. Also legal outside, if `pull` was called since the last message; then
 * api_wake must follow. header: as in api_answer. Errors: ERR_LIMIT (response_bytes_max). */
MUST_USE int api_send(struct api_call *call, struct Api__ResponseHeader *header,
                      const struct ProtobufCMessage *response);

/* The same for encoded fields: `own` is copied now, `shared` behind it only as the client reads.
 * Those are borrowed until the next `pull` or the `release`. Errors: ERR_LIMIT (also 2 GiB in all).
 */
MUST_USE int api_send_encoded(struct api_call *call, struct bytes own, const struct bytes *shared,
                              uint32_t shared_count);

/* The next bytes of a message that has `size` in all; copied. Errors: ERR_LIMIT. */
MUST_USE int api_send_part(struct api_call *call, struct bytes part, uint64_t size);

/* Makes the call a stream of this kind, whatever its method and the limits say. */
void api_stream_open(struct api_call *call, const struct api_stream_ops *ops);

/* For api.c. Errors: ERR_STOPPED, ERR_TOO_MANY_REQUESTS (streams_max). */
MUST_USE int api_stream_begin(struct api_call *call);
void api_stream_free(struct api_call *call);
size_t api_stream_pull(struct api_call *call, uint8_t *to, size_t max); /* as on_pull of grpc.h */
/* Whether a message is half sent; the stream then ends with `err` behind it. */
bool api_stream_fail_later(struct api_call *call, int err);

/* ---- api_slow.c ---- */

/* The call makes this request, which is decoded from its `message`. */
void api_slow_begin(struct api_call *call, const struct ProtobufCMessage *request);

/* The replica is done with it. err: of its reply; ERR_CLOSED: the call has ended before that. */
void api_slow_end(struct api_call *call, const struct stages *stages, int err);

/* In each turn: tells how many lines were left out, when that is due. */
void api_slow_work(struct api *a);

/* ---- api_large.c ---- */

/* As api_answer, over as many turns as it takes. The call is no stream. */
void api_answer_large_take(struct api_call *call, struct state_result *result);

/* Ends the call, whose answer of about this size exceeds response_bytes_max; the call is gone. */
void api_refuse_size(struct api_call *call, uint64_t size);

/* ---- api_lease.c ---- */

/* Gives the replica as many waiting keep-alives as there is room for. */
void api_renew(struct api *a);

/* ---- api_lock.c ---- */

/* Borrows a reply whose call has ended. If it has put a waiter's key, takes that back. */
void api_lock_abandoned(struct api *a, const struct replica_reply *reply);

/* ---- api_snapshot.c ---- */

int api_snapshot(struct api_call *call, const struct ProtobufCMessage *request);
extern const struct api_stream_ops api_snapshot_stream;

/* ---- api_change.c ---- */

/* Hands the call to replica_change. `answer` gets the reply, also an error, and must end the call.
 * Errors: those of replica_change. */
MUST_USE int api_change(struct api_call *call, struct replica_change_args args,
                        void (*answer)(struct api_call *, const struct replica_reply *));

/* Ends the call with the reason against its change, and a remedy. Errors: the one to end it with
 * instead, if the reply is no such refusal. */
MUST_USE int api_refuse_change(struct api_call *call, const struct replica_reply *reply);

/* Says that the cluster does not run this format yet, and which member keeps it from that: this
 * one, or with 0 any. Returns OK. */
int api_refuse_format(struct api_call *call, uint16_t format, uint32_t member);

/* The newest format that this member's program knows; 0: it has not answered. */
uint16_t api_format_of(const struct replica_status *status, uint32_t member);

/* A client's id as the replica's. What cannot be one becomes an id that no member has. */
uint32_t api_member_id(uint64_t id);

/* HOST:PORT in its usual form, from the arena. NULL: another machine could not dial it. */
const char *api_address(struct api *a, const char *text);

#endif
