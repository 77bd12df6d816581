/*
 * grpc_internal.h - what the files of the gRPC module share; private to net/http/.
 *
 * grpc.c         life of a connection, its calls, nghttp2's callbacks, input and output
 * grpc_message.c messages: cut out of DATA, and packed into DATA
 * grpc_gzip.c    inflates a compressed message
 * grpc_window.c  flow control of what is received
 * grpc_server.c  request headers, answers, shutdown
 * grpc_client.c  requests, response headers
 * http2.c        a server's requests that are not gRPC
 *
 * A call object lives from the first byte of its stream until nghttp2 closes the stream, because
 * nghttp2 keeps a pointer to it as the source of its data. The owner's view is shorter: from
 * on_begin (`begun`) to its end, by either side (`ended`).
 */
#ifndef SYNOD_NET_HTTP_GRPC_INTERNAL_H
#define SYNOD_NET_HTTP_GRPC_INTERNAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/blob.h"
#include "base/buf.h"
#include "base/bytes.h"
#include "base/err.h"
#include "base/list.h"
#include "base/map.h"
#include "net/http/grpc.h"

struct grpc_gzip;
struct http2_callbacks;
struct http2_stream;
struct nghttp2_session;

/* A message that waits for output. */
struct grpc_out {
    struct grpc_out *next;
    struct blob *blob;
};

struct grpc_call {
    void *user;
    struct http2_stream *http; /* NULL unless the request is not gRPC */
    uint32_t id;
    bool begun;         /* the owner knows the call */
    bool ended;         /* the owner is done with it: every function answers ERR_NOT_FOUND */
    bool remote_closed; /* the other end has sent its last frame */
    bool submitted;     /* server: response headers are with nghttp2 */
    bool deferred;      /* nghttp2 waits for nghttp2_session_resume_data */
    bool last;          /* nothing is queued after what is queued now */
    bool sent;          /* client: the request headers are in the output */
    bool has_status;    /* client: grpc-status was seen */
    bool pulled;        /* server: its messages come from on_pull */
    bool more;          /* which may have some */
    bool held;          /* grpc_hold */
    bool may_gzip;      /* server: its grpc-encoding is gzip */
    size_t unconsumed;  /* bytes received while it is held, or waits for a grant */

    /* The message being received. */
    uint8_t prefix[GRPC_PREFIX_SIZE];
    uint8_t prefix_size;
    size_t message_size;  /* received so far */
    struct blob *message; /* larger than that, and not larger than announced */
    struct list_node ungranted; /* server: linked while it is large and has no grant */
    bool granted;
    bool widened; /* a grant has enlarged the stream's window */

    /* Messages to be sent. */
    struct grpc_out *out_first;
    struct grpc_out *out_last;
    size_t out_offset; /* bytes of the first one, prefix included, that are gone */
    size_t out_size;   /* bytes to go */

    int status;      /* server: to be sent; client: received */
    int http_status; /* client: :status, 0 before */
    char *text;      /* grpc-message: server: percent-encoded; client: decoded; NULL for none */
};

/* The header block being received; those of a connection never interleave (RFC 9113, 4.3). */
struct grpc_block {
    uint32_t call;
    size_t size; /* as SETTINGS_MAX_HEADER_LIST_SIZE counts */
    struct arena arena;
    struct bytes path;
    struct bytes method; /* server: unless it is POST */
    struct bytes authority;
    uint64_t timeout_us;
    struct grpc_metadata *metadata; /* in the arena, as all bytes here */
    uint32_t metadata_count;
    uint32_t metadata_capacity;
    uint8_t pseudo; /* server: which pseudo headers were seen */
    bool regular;   /* server: another header was seen */
    bool malformed; /* server: a header that no HTTP/2 request has */
    bool post;
    bool content_type_ok;
    bool too_large;
    bool timeout_bad;
    bool status_seen;
    struct bytes encoding; /* grpc-encoding unless identity */
    struct bytes status;
    struct bytes text;
    int http_status;
};

struct grpc {
    struct nghttp2_session *session;
    struct grpc_callbacks callbacks;
    const struct http2_callbacks *http; /* NULL: requests that are not gRPC are refused */
    struct grpc_limits limits;
    bool server;
    bool inside;        /* a call into nghttp2, and so maybe a callback, is running */
    bool closing;       /* grpc_free runs */
    bool broken;        /* nothing more goes in or out */
    bool lost;          /* a protocol error ended the input */
    bool shutting_down; /* server: grpc_shutdown was called */
    bool in_headers;    /* the input has stopped inside a header block, or behind a refused one */
    bool going_away;    /* client: GOAWAY was received */
    bool foreign;       /* client: a protocol error has kept a call from being sent */
    char *authority;

    struct map calls;            /* by stream id */
    struct grpc_call *last_call; /* the latest one looked up, or NULL */
    uint32_t pulled;             /* of the calls */
    struct grpc_block block;

    bool data_sent;                   /* see grpc_progressed */
    bool (*defers)(const void *user); /* see grpc_defer */

    /* Server: see grpc_ration. */
    bool rationed;
    struct list ungranted; /* of struct grpc_call, the oldest message first */
    uint32_t granted;

    /* Server: the input stands still while a message waits for limits.inflate_budget. */
    struct grpc_gzip *gzip; /* that message, or NULL */
    uint32_t gzip_call;
    struct blob *gzip_rest; /* the DATA of that call that nghttp2 has given with the message */
    struct buf backlog;     /* the input that nghttp2 has not seen yet */

    /* Server: what tells a flood of resets from a client that cancels many calls. */
    uint32_t streams_begun;
    uint32_t rapid_resets;      /* came in the same input as the headers of their stream */
    int32_t stream_before_feed; /* the newest stream when the running grpc_feed began */

    struct buf out;
    size_t chunk;       /* nghttp2 is asked for more only while `out` is smaller */
    bool out_ends_call; /* `out` holds the end of a call that is not pulled */
    size_t queued;      /* bytes in the calls' queues */
    size_t kept;        /* of the messages there: each is whole until its last byte is gone */
    size_t received;    /* of messages that are not complete */
    size_t in_session;  /* what nghttp2 holds beside the calls */
};

/* ---- grpc.c */

/* The call with this stream id; NULL when the owner does not know it (any more). */
struct grpc_call *grpc_find_open(struct grpc *g, uint32_t id);
struct grpc_call *grpc_call_add(struct grpc *g, uint32_t id);
/* Ends the call for the owner, once, and tells. `text` may point into the call. */
void grpc_call_end(struct grpc *g, struct grpc_call *call, int status, struct bytes text,
                   bool refused);
/* Something failed that cannot: the connection is finished without a word. */
void grpc_break(struct grpc *g);
/* Looks whether `rv` of nghttp2 is an error, which here can only be one of memory or state. */
void grpc_expect(struct grpc *g, int rv);
void grpc_reset(struct grpc *g, struct grpc_call *call, uint32_t error_code);

/* ---- grpc_message.c */

/* Received DATA of a call. If g->gzip is set afterwards, no further DATA may follow. */
void grpc_message_receive(struct grpc *g, struct grpc_call *call, struct bytes in);
/* Goes on with g->gzip and the DATA behind it. Returns whether that message is done with. */
bool grpc_message_inflate(struct grpc *g);
/* Whether the input stops inside a message. */
bool grpc_message_partial(const struct grpc_call *call);
/* Queues a message; the caller tells nghttp2. Errors: ERR_LIMIT. */
int grpc_message_queue(struct grpc *g, struct grpc_call *call, struct blob *message) MUST_USE;
/*
 * How much of the queue goes into a frame of at most `max` bytes, and whether that is the last of
 * the call. ERR_AGAIN: nothing now, nghttp2 is to wait for grpc_message_resume.
 */
int grpc_message_pack(struct grpc_call *call, size_t max, size_t *ret_size,
                      bool *ret_last) MUST_USE;
/* Wakes up nghttp2 for a call that has something to send again. */
void grpc_message_resume(struct grpc *g, struct grpc_call *call);
/* Writes the next `size` bytes of the queue to the output. Errors: ERR_LIMIT. */
int grpc_message_write(struct grpc *g, struct grpc_call *call, size_t size) MUST_USE;
/* Drops queue and partial message. */
void grpc_message_clear(struct grpc *g, struct grpc_call *call);

/* ---- grpc_window.c */

/* Whether a stream begins with a window of only a few bytes. */
static inline bool grpc_is_narrow(const struct grpc *g)
{
    return g->rationed || g->defers != NULL;
}

/* A large message of this size begins. */
void grpc_window_fit(struct grpc *g, uint32_t size);

/* So many bytes of the call's DATA have been handled. */
void grpc_window_used(struct grpc *g, struct grpc_call *call, size_t size);
/* The call's large message is complete, or dropped. */
void grpc_window_message_end(struct grpc *g, struct grpc_call *call);
/* The other end has acknowledged settings. */
void grpc_window_settled(struct grpc *g);

/* ---- grpc_server.c */

void grpc_server_header(struct grpc *g, struct bytes name, struct bytes value);
void grpc_server_headers_done(struct grpc *g, struct grpc_call *call);
void grpc_server_half_close(struct grpc *g, struct grpc_call *call);
/* Ends a call whose input is bad: status to the client, on_end to the owner. */
void grpc_server_fail(struct grpc *g, struct grpc_call *call, int status, const char *text);
/* Lets the answer share the connection with others frame by frame. */
void grpc_server_interleave(struct grpc *g, struct grpc_call *call);
/* The PING came back, which only a shutdown sends. */
void grpc_server_shutdown_acked(struct grpc *g);

/* ---- http2.c */

/* Hands the request in g->block to the owner, and sets call->http. */
void http2_request_begin(struct grpc *g, struct grpc_call *call);
/* Takes received DATA; `data` is empty at the end of the body. */
void http2_receive(struct http2_stream *s, struct bytes data);
/* Tells the owner, and frees the stream. */
void http2_close(struct http2_stream *s);

/* ---- grpc_client.c */

void grpc_client_header(struct grpc *g, struct bytes name, struct bytes value);
void grpc_client_headers_done(struct grpc *g, struct grpc_call *call);
/* The server has sent its last frame. */
void grpc_client_end_stream(struct grpc *g, struct grpc_call *call);
void grpc_client_fail(struct grpc *g, struct grpc_call *call, int status, const char *text);

/* Bytes of a header in a header list beyond name and value (RFC 9113, 6.5.2). */
enum { GRPC_HEADER_OVERHEAD = 32 };

/* An nghttp2_nv of two literals. */
#define NV_STATIC (NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE)
#define NV(name, value)                                                                            \
    {                                                                                              \
        (uint8_t *) (name), (uint8_t *) (value), sizeof(name) - 1, sizeof(value) - 1, NV_STATIC    \
    }

/* Counts in a member of struct grpc_refusals. */
#define GRPC_REFUSED(g, what) ((void) ((g)->limits.refusals && ++(g)->limits.refusals->what))

/* "name" of a literal: comparison by size first. */
#define GRPC_IS(bytes, literal)                                                                    \
    ((bytes).size == sizeof(literal) - 1 &&                                                        \
     memcmp((bytes).data, (literal), sizeof(literal) - 1) == 0)

#endif
