/*
 * api_call.h - all that a service needs to read a request and answer it.
 *
 * A service is a file that ends in a table of struct api_method. It includes this header, and not
 * api_internal.h, which is for the code that carries calls between connections and services.
 */
#ifndef SYNOD_KV_API_API_CALL_H
#define SYNOD_KV_API_API_CALL_H

#include "base/arena.h"
#include "base/map.h"
#include "base/rng.h"
#include "kv/admission/call_class.h"
#include "kv/api/api.h"
#include "kv/api/api_share.h"
#include "kv/api/password_queue.h"
#include "net/metrics.h"

struct Api__ConfigurationResponse;
struct Api__ResponseHeader;
struct Api__StatusResponse;
struct ProtobufCMessage;
struct ProtobufCMessageDescriptor;
struct api_call;
struct api_stream;
struct watch_stream;

/*
 * These functions make a method a stream: a call that lasts until one side ends it, or until the
 * client's own timeout. It may have a single request and a single answer, as Lock has. A node that
 * stops ends its streams at once, unless they are finite. Each function may be NULL.
 */
struct api_stream_ops {
    size_t state_size; /* the size of api_call.state */
    bool requests; /* `execute` gets any number of requests, and the half-close wakes the call */
    bool finite;   /* the stream ends by itself, so a node that stops waits for it */
    /* The name of a method that gives the same answer, or NULL. etcd's client retries no stream,
     * but Kubernetes falls back to that method if the first answer is Unimplemented. So until
     * api_call.answering is set, that status takes the place of Unavailable. */
    const char *fallback;
    /* Runs after api_wake, whether or not the client reads. It may end the call; an error does. */
    int (*work)(struct api_call *call);
    /*
     * Runs after api_wake, repeatedly while the client has room. It gives one message to api_send,
     * or asks for one by api_request. A method that has this function ends its calls only by
     * returning an error from it, or by api_fail from outside it. Without it, the only answer goes
     * by api_answer.
     * Errors: ERR_AGAIN (nothing until the next api_wake), ERR_CLOSED (that was all: status OK).
     */
    int (*pull)(struct api_call *call);
    /* Frees what api_call.state holds, when the call has ended for any reason. */
    void (*release)(struct api_call *call);
};

/* Who may call a method while auth is on. This node's state decides, but the node catches up before
 * it refuses anybody. The state machine checks each request again when it applies it. */
enum api_access {
    API_ROOT = 0,  /* root; the node always catches up first */
    API_ROOT_HERE, /* root; the method needs no quorum, or the state machine has the last word */
    API_USER,
    API_USER_HERE, /* any user, even at a node that lags behind the token; it shows no keys */
    API_GUEST,     /* like API_USER_HERE, and also without a token, as a login needs a quorum */
    API_WATCHER,   /* anybody, because etcd's clients expect each watcher to be refused instead */
    API_LOGIN,     /* anybody; the node catches up first */
    API_OPEN,      /* anybody; tokens are ignored */
};

struct api_method {
    const char *path;
    /* Gets the decoded request. It answers at once (api_answer, api_finish), hands the call to the
     * replica, or lets a stream go on. If it returns an error, the call ends with that error. */
    int (*execute)(struct api_call *call, const struct ProtobufCMessage *request);
    const struct ProtobufCMessageDescriptor *request; /* NULL: nothing is decoded for `execute` */
    uint8_t tag;                         /* the enum request_tag for api_execute, and otherwise 0 */
    const struct api_stream_ops *stream; /* NULL: the request timeout ends the call */
    enum api_access access;
};

/* Counters of the calls of one method, since the start of the node. */
struct api_tally {
    const struct api_method *method;
    struct bytes path;
    enum call_class call_class;
    uint64_t started;
    uint64_t handled[GRPC_UNAUTHENTICATED + 1]; /* by status */
    struct metric_histogram durations;          /* with api_call_bounds */
};

extern const struct metric_bounds api_call_bounds;

/* What the log says about a read or write if it is slow. Times are by api_node.clock_us. */
struct api_request_note {
    uint64_t came_us;      /* 0 if the call has made no request */
    uint64_t submitted_us; /* when the replica got it */
    uint32_t size;
    uint32_t key_size; /* the full size of its first key */
    uint8_t key[96];   /* the start of its first key */
};

struct api_call {
    struct api *api;
    struct api_connection *connection;
    const struct api_method *method;
    struct api_tally *tally;
    uint64_t began_us; /* by api_node.clock_us */
    uint64_t id;       /* the number by which the replica knows the call */
    uint32_t grpc_call;
    uint16_t user_slot;    /* in password_queue.user_turns, while its password waits */
    uint8_t tag;           /* the enum request_tag of `message` */
    bool needs_leader;     /* the client has sent the metadata "hasleader" */
    bool takes_results;    /* `answer` takes over the result of each reply */
    bool answering;        /* see api_stream_ops.fallback */
    bool half_closed;      /* the last request has come */
    bool submitted;        /* the replica owes an answer */
    bool read;             /* the request only reads */
    bool wrote;            /* the request has changed keys */
    bool serializable;     /* the state of any node may answer the read */
    bool dated;            /* the sequence is a date (kv/state/session/session.h) */
    bool caught_up;        /* api_admit has waited for this node to catch up */
    struct list_node node; /* linked while a read, a keep-alive or a password waits for its turn */
    uint64_t timeout_us;   /* the client's timeout, or UINT64_MAX */
    uint64_t deadline_us;  /* the deadline of the request to the replica */
    uint64_t session;      /* the client's session, or 0 */
    uint64_t sequence;
    struct caller caller; /* set by api_admit */
    struct blob *token;   /* NULL if the call has none */
    struct blob *message; /* the request, until the replica has it */
    /* Borrows the replica's reply, even an error. If this is NULL, the client gets the reply. */
    void (*answer)(struct api_call *call, const struct replica_reply *reply);
    struct api_stream *stream; /* NULL unless the call is a stream */
    void *state;               /* a stream's memory for its method, zeroed at first */
    struct api_request_note note;
    struct api_call_share share;
    /* The change of the configuration that api_change has asked for. */
    enum change_kind kind;
    uint16_t format;
    uint32_t member;
};

/* ---- The node */

/* The node's clocks, and its place in the cluster as of the last api_status. */
struct api_node {
    uint64_t started_us; /* the time of the first api_tick */
    uint64_t now_us;     /* the time of the last api_tick */
    uint64_t clock_us;   /* the time of the last api_clock; never before now_us */
    uint64_t cluster_id;
    uint64_t epoch;
    uint32_t self;
    bool learner;
    bool healthy; /* what the streams were last told */
};

/* What services keep beyond a single call. Each field belongs to the service that is named. */
struct api_services {
    struct password_queue passwords; /* Auth */
    struct list renewing;            /* Lease: the streams whose keep-alives wait */
    uint32_t renewals;               /* Lease: the number of keep-alives that the replica has */
    struct map abandoned; /* Lock: by call id, key and caller of waiters that left during a put */
    struct rng rng;       /* Cluster: makes the ids of changes */
    uint64_t unreadable_since_us; /* Watch: when watchers began to meet unreadable rows */
    uint64_t unreadable_until_us; /* Watch: when that is forgotten, unless it happens again */
};

struct replica *api_replica(const struct api *a);
const struct api_options *api_options(const struct api *a);
const struct api_node *api_node(const struct api *a);
struct api_services *api_services(struct api *a);
const struct api_tally *api_tallies(const struct api *a, uint32_t *ret_count);

/* Returns the memory for building an answer. It is reset before each request and each reply. */
struct arena *api_arena(struct api *a);

/* Gets the replica's current status, and updates api_node and thus the headers of answers. */
void api_status(struct api *a, struct replica_status *ret_status);

/* Returns the reason why clients should go to another node, or NULL if they need not. */
const char *api_unhealthy(const struct api *a);

/* ---- Answering. A call that has ended is freed. */

/* Sends the response and ends the call. This function fills in `header`, which is the header inside
 * the response, or NULL if it has none. */
void api_answer(struct api_call *call, struct Api__ResponseHeader *header,
                const struct ProtobufCMessage *response);

/* Ends the call with this gRPC status. */
void api_finish(struct api_call *call, int status, const char *text);

/* Ends the call with this enum err. A stream completes its current message first. */
void api_fail(struct api_call *call, int err);

/* Returns the words for ERR_UNREADABLE. They speak of damage only if the node has found some. */
const char *api_unreadable_text(const struct api *a);

/* Like api_finish, with "synod: " in front of the text. Returns OK, for a method to return. */
int api_refuse(struct api_call *call, int status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* ---- Asking the replica */

/* Decodes and checks call->message, and gives it to the replica. This is the `execute` of every
 * method that the state machine answers. */
int api_execute(struct api_call *call, const struct ProtobufCMessage *none);

/*
 * Makes a read or write of the method's own, within the request timeout. A call has one at a time,
 * and `answer` may make the next. This function resets the arena, but `request` may lie in it.
 * Errors: those of api_execute.
 */
MUST_USE int api_request(struct api_call *call, uint8_t tag, const struct ProtobufCMessage *request,
                         void (*answer)(struct api_call *, const struct replica_reply *));

/* Takes and returns the result of handing the call to the replica. If that is OK, `answer` will get
 * the replica's reply. */
MUST_USE int api_await(struct api_call *call, int err,
                       void (*answer)(struct api_call *, const struct replica_reply *));

/* Records that the replica no longer works for the call. */
void api_returned(struct api_call *call);

/* Sets the deadline to timeout_us from now, or to the request timeout if that is shorter. */
void api_set_deadline(struct api_call *call, uint64_t timeout_us);

/* Whether nobody waits for the answer to a call that has stood in a queue. */
bool api_given_up(const struct api_call *call);

/* Returns a new id for a further request to the replica. Its reply goes to the call under which
 * api_route_add has registered the id. Errors of api_route_add: ERR_LIMIT. */
uint64_t api_new_id(struct api *a);
MUST_USE int api_route_add(struct api_call *call, uint64_t id);
void api_route_remove(struct api *a, uint64_t id);

/* Returns the call with this id, or NULL if it has ended. */
struct api_call *api_find_call(const struct api *a, uint64_t id);

/* Replaces the blob in `slot`, which counts as memory of the connection. Either may be NULL. */
void api_retain(struct api_call *call, struct blob **slot, struct blob *take);

/* ---- Callers */

enum { API_TOKEN_TEXT_SIZE = 64 };

/* Makes a token for `caller`. Auth must be on. */
void api_token_make(const struct api *a, struct caller caller,
                    char ret_text[API_TOKEN_TEXT_SIZE + 1]);

/* Checks that the caller is root now. Errors: those of auth_check_root, and ERR_NO_LEADER (this
 * node cannot know before it has caught up). */
MUST_USE int api_check_root(const struct api_call *call);

/* Whether HOST:PORT is on loopback, whatever any DNS says. */
bool api_is_loopback(const char *address);

/* ---- Streams */

/* Has the stream's `work` and `pull` called soon, but never from inside this function. A stream is
 * also woken when it begins, and when the health of the node changes. */
void api_wake(struct api_call *call);

/* Has api_fail end the stream at that time, which replaces its timeout. */
void api_fail_at(struct api_call *call, int err, uint64_t at_us);

/* Withholds new flow-control window from the client of a call, or grants it again. */
void api_wire_hold(struct api_connection *c, uint32_t call, bool held);

/* Returns the stream's watchers, at first none. Their responses wake the stream, and they end with
 * it. api_watchers_end ends them earlier, and drops their unread responses. */
struct watch_stream *api_watchers(struct api_call *call);
void api_watchers_end(struct api_call *call);

/* Sends the message of a `pull`, and fills in `header` as api_answer does. It may be called later,
 * if `pull` was called since the last message; then api_wake must follow.
 * Errors: ERR_LIMIT (response_bytes_max). */
MUST_USE int api_send(struct api_call *call, struct Api__ResponseHeader *header,
                      const struct ProtobufCMessage *response);

/* Like api_send, for encoded fields. `own` is copied now. The `shared` fields follow it, and are
 * borrowed until the next `pull` or the `release`. Errors: ERR_LIMIT (also at 2 GiB in all). */
MUST_USE int api_send_encoded(struct api_call *call, struct bytes own, const struct bytes *shared,
                              uint32_t shared_count);

/* Whether the result is too large to be encoded at once, or lacks its records because it is
 * streamed (kv/state/state_stream.h). */
bool api_is_large(const struct api *a, const struct state_result *result);

/* Begins to send `message` on a stream, over as many turns as it takes. The message is the response
 * of the result or contains it, and is borrowed until api_large_free. Meanwhile the stream's `work`
 * and `pull` must return what the next two functions do; ERR_CLOSED says that all has been sent. */
struct api_large *api_large_new_take(struct api_call *call, struct state_result *result,
                                     const struct ProtobufCMessage *message);
MUST_USE int api_large_work(struct api_large *l);
MUST_USE int api_large_pull(struct api_large *l);
void api_large_free(struct api_large *l); /* `l` may be NULL */

/* ---- What the services offer each other, and the rest of the API */

/* The table of each service ends with a NULL path. */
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
extern const struct api_method api_archive_methods[];
extern const struct api_method api_trace_methods[];

/* Whether this is a local cluster, and the caller's connection may start, break or trace nodes. */
bool api_may_control_cluster(const struct api_call *call);

/* These build the answers to Status and to a local Configuration.Get in the arena. The caller fills
 * in who answers. */
struct Api__StatusResponse *api_status_response(struct api_call *call);
struct Api__ConfigurationResponse *api_configuration_known(struct api_call *call, bool describe);

/* Gives the replica as many waiting keep-alives as there is room for. */
void api_renew(struct api *a);

/* Starts to hash the next password that waits, if that is possible now. */
void api_hash_next(struct api *a);

/* Borrows a reply whose call has ended. If it has put a lock waiter's key, deletes that key. */
void api_lock_abandoned(struct api *a, const struct replica_reply *reply);

/* The method Maintenance.Snapshot. */
int api_snapshot(struct api_call *call, const struct ProtobufCMessage *request);
extern const struct api_stream_ops api_snapshot_stream;

/* The method Live.Log. */
int api_log(struct api_call *call, const struct ProtobufCMessage *message);
extern const struct api_stream_ops api_log_stream;

/* Hands the call to replica_change. `answer` gets the reply, even an error, and must end the call.
 * Errors: those of replica_change. */
MUST_USE int api_change(struct api_call *call, struct replica_change_args args,
                        void (*answer)(struct api_call *, const struct replica_reply *));

/* Ends the call with the reason why its change was refused, and with advice. If the reply is no
 * such refusal, returns the error to end the call with instead. */
MUST_USE int api_refuse_change(struct api_call *call, const struct replica_reply *reply);

/* Ends the call because the cluster does not run this format yet. The message names `member` as the
 * obstacle, or any member that is one if `member` is 0. Returns OK. */
int api_refuse_format(struct api_call *call, uint16_t format, uint32_t member);

/* Returns the newest format that a member's program knows, or 0 if it has not answered. */
uint16_t api_format_of(const struct replica_status *status, uint32_t member);

/* Converts a member id from a client. One that is out of range becomes an id that no member has. */
uint32_t api_member_id(uint64_t id);

/* Returns HOST:PORT in its usual form, in the arena, or NULL if no other machine could dial it. */
const char *api_address(struct api *a, const char *text);

#endif
