/*
 * api_internal.h - what the files share that carry calls between connections and services. The
 * services themselves see only api_call.h. These files call each other in one direction only, which
 * scripts/check-modules enforces.
 */
#ifndef SYNOD_KV_API_API_INTERNAL_H
#define SYNOD_KV_API_API_INTERNAL_H

#include "base/buf.h"
#include "kv/api/api_call.h"
#include "kv/api/http/api_exchange.h"
#include "kv/api/stream_set.h"
#include "kv/api/token_cache.h"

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
    uint64_t connections; /* streams that found connections_max connections with streams */
};

/* Whether its method takes any number of requests. */
static inline bool api_takes_many(const struct api_call *call)
{
    return call->method->stream != NULL && call->method->stream->requests;
}

struct api {
    struct api_options options;
    struct replica *replica;
    struct api_node node;
    bool stopping;
    bool leaderless;  /* the streams that require a leader were told to end */
    bool disk_failed; /* The streams were told that the disk fails calls, and a peer is sound. */
    bool users;       /* Users were on when the streams were last told. */
    uint64_t lost_us; /* since when api_serving is false; UINT64_MAX: it is true */
    uint64_t next_id;
    struct map calls;        /* id -> struct api_call */
    struct list connections; /* of struct api_connection */
    struct list dirty;       /* of struct api_connection */
    size_t bytes;            /* what the connections cost */
    struct stream_set streams;
    struct api_share share;
    uint32_t large_count; /* the streams that send a large answer (api_large.c) */
    size_t large_bytes;   /* the sum of the connections' large_bytes */
    struct token_cache tokens;
    struct api_services services;
    struct api_tally *tallies; /* one for each method */
    uint32_t tallies_count;
    uint64_t received_bytes; /* of messages, as the next one */
    uint64_t sent_bytes;
    struct api_slow slow;
    struct api_refusals refused;
    struct arena arena; /* reset per request */
    struct buf out;     /* encoding of one message of a stream */
};

/* api_dispatch.c: how the protocol of c tells of its calls. They do not use their `struct grpc`. */
struct grpc_callbacks api_callbacks(struct api_connection *c);

/* There may be output. */
void api_mark_dirty(struct api_connection *c);

/* Gives a read to the replica, now or when its turn comes; `read`, `serializable` and the message
 * are set. Errors: those of replica_read. */
MUST_USE int api_read(struct api_call *call);

/* Submits the waiting reads of the connection for whose answers there is room now. */
void api_reads_resume(struct api_connection *c);

/* Starts the request timeout anew for a call that has waited for its client or its turn. The
 * client's own timeout has been running since the call began. Returns false if that is over. */
MUST_USE bool api_keep_deadline(struct api_call *call);

/* The call will get a reply, from the replica or from the queue before it. */
void api_count_submitted(struct api_call *call);

/* Input of the connection has been handled, with this result. */
void api_connection_took(struct api_connection *c, int err);

/* Updates what the connection costs. */
void api_connection_count(struct api_connection *c);

/* Whether more answers may be made for the connection while others wait to be read. */
bool api_connection_has_room(const struct api_connection *c);

/* Returns what all connections may cost. Open streams are outside the memory plan, so they may
 * overdraw a pool that the plan has shrunk, up to a quarter of the node's memory. */
uint64_t api_bytes_max(const struct api *a);

/* Updates what an exchange of HTTP/2 adds to the cost of its connection. */
void api_exchange_count(struct api_exchange *e);

/* An answer was put into the connection. */
void api_answered(struct api_connection *c);

/* The connection has just been of use to its client. */
void api_connection_refresh(struct api_connection *c);

/* Answers an HTTP request for the live page, /health, /livez, /readyz, /version and /metrics. */
void api_http(struct api *a, const struct http1_request *request, const struct http_exchange *x);

/* Whether the metrics port serves this path: /metrics, or that of a probe. */
bool api_http_is_probe(struct bytes path);

/* Frees a call that has ended with this enum grpc_status, and tells its client nothing. */
void api_call_free(struct api_call *call, int status);

/* Appends the metrics of this node as Prometheus reads them. */
void api_metrics(struct api *a, struct buf *out);

/* Fills in who answers; NULL is legal. */
void api_header(const struct api *a, struct Api__ResponseHeader *header);

/* ---- api_page.c ---- */

/* Who sends an HTTP request. Each may do what those before it may. */
enum api_sender {
    API_FOREIGN_PAGE,
    API_PAGE,       /* the live page of this cluster */
    API_LOCAL_PAGE, /* that, opened on loopback */
    API_PROGRAM,    /* no page of a browser */
};

/* For the live page it also adds the headers that let it read the answer. */
enum api_sender api_page_sender(const struct api *a, const struct http1_request *request,
                                const struct http_exchange *x);

/* Gives the type of the page's file with this path, and adds its headers; NULL: there is none. */
const char *api_page_file(const struct api *a, struct bytes path, const struct http_exchange *x,
                          struct bytes *ret_body);

/* ---- api_caller.c ---- */

void api_token_keep(struct api_call *call, struct bytes text); /* of its metadata */

/* Finds the caller, and whether the method is for it. Errors: ERR_AGAIN (the node catches up first,
 * and then calls `caught_up`), those of auth_check_root and replica_read. */
MUST_USE int api_admit(struct api_call *call,
                       void (*caught_up)(struct api_call *, const struct replica_reply *));

/* While users are off, a private node gives other accounts only the answers of probes. Ends any
 * other call of theirs, and returns whether it has. */
MUST_USE bool api_shut_out(struct api_call *call);

/* ---- api_wire.c: as their namesakes in net/http/grpc.h, for whatever protocol c speaks ---- */

void api_wire_reply(struct api_connection *c, uint32_t call, struct blob *message);
void api_wire_finish(struct api_connection *c, uint32_t call, int status, const char *text);
void api_wire_pull(struct api_connection *c, uint32_t call);
void api_wire_cancel(struct api_connection *c, uint32_t call);
void api_wire_set_user(struct api_connection *c, uint32_t call, struct api_call *user);
struct api_call *api_wire_user(const struct api_connection *c, uint32_t call);

/* The call may stay open for ever. */
void api_wire_lasting(struct api_connection *c, uint32_t call);

/* ---- api_stream.c ---- */

struct api_stream {
    struct api_call *call;
    const struct api_stream_ops *ops;
    struct stream_entry entry;
    struct watch_stream *watchers;
    int err; /* ends the stream behind the current message */
    int timeout_err; /* See api_fail_at. */

    /* The current message. */
    struct buf own;             /* its prefix, and the fields that are not shared */
    struct bytes piece;         /* what goes next: the rest of `own`, or of a shared field */
    const struct bytes *shared; /* the fields behind that */
    uint32_t shared_count;
    uint64_t owed; /* bytes of it that api_send_part has yet to give */
};

static inline bool api_stream_half_sent(const struct api_stream *s)
{
    return s->piece.size > 0 || s->shared_count > 0 || s->owed > 0;
}

static inline void api_stream_release_own(struct api_stream *s)
{
    s->call->connection->requests -= s->own.cap;
    buf_release(&s->own);
}

/* The next bytes of a message that has `size` in all; copied. Errors: ERR_LIMIT. */
MUST_USE int api_send_part(struct api_call *call, struct bytes part, uint64_t size);

/* The part of a stream's current message that was not pulled yet: `piece`, and then `shared`. */
struct api_message_rest {
    struct bytes piece;
    const struct bytes *shared;
    uint32_t shared_count;
};

/* The result is valid until the next pull, or the end of the call. */
struct api_message_rest api_stream_rest(const struct api_call *call);

/* Makes the call a stream of this kind, whatever its method and the limits say. */
void api_stream_open(struct api_call *call, const struct api_stream_ops *ops);

/* Errors: ERR_STOPPED, ERR_TOO_MANY_REQUESTS (streams_max). */
MUST_USE int api_stream_begin(struct api_call *call);
size_t api_stream_pull(struct api_call *call, uint8_t *to, size_t max); /* as on_pull of grpc.h */

/* In each turn that has streams: the first tells them of the node's health and ends those that have
 * timed out, and the second lets the woken ones work. They are due at api_streams_deadline. */
void api_streams_tick(struct api *a, bool healthy);
void api_streams_work(struct api *a);
uint64_t api_streams_deadline(const struct api *a);

/* ---- api_slow.c ---- */

/* The call makes this request, which is decoded from its `message`. */
void api_slow_begin(struct api_call *call, const struct ProtobufCMessage *request);

/* The replica is done with it. err: of its reply; ERR_CLOSED: the call has ended before that. */
void api_slow_end(struct api_call *call, const struct stages *stages, int err);

/* In each turn: tells how many lines were left out, when that is due. */
void api_slow_work(struct api *a);

/* ---- api_large.c ---- */

/* In each turn: wakes the calls whose records have come. */
void api_large_wake(struct api *a);

/* As api_answer, over as many turns as it takes. The call is no stream. */
void api_answer_large_take(struct api_call *call, struct state_result *result);

/* Ends the call, whose answer of about this size exceeds response_bytes_max; the call is gone.
 * The size 0 means that the node has no memory for the answer. */
void api_refuse_size(struct api_call *call, uint64_t size);

/* Ends a call whose response cannot be sent. Client libraries retry `status`, so a request that has
 * written gets FailedPrecondition instead. One with a session keeps `status`: its retry is applied
 * only once, and Synod's client takes FailedPrecondition to mean that nothing has changed. */
void api_drop_response(struct api_call *call, int status, const char *text);

#endif
