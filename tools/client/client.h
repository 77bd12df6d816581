/*
 * client.h - an etcd v3 client over net/http/grpc and libuv: several endpoints, deadlines, retry.
 *
 * Calls are asynchronous; struct client_blocking below wraps them for programs that do one thing at
 * a time. It knows paths and bytes, not messages: encode and decode with proto/pb.
 *
 * One connection per endpoint, made when it is needed. Calls go to the current endpoint until it
 * fails; a program that wants several connections makes several clients. What is submitted in one
 * loop turn leaves with one write. Calls beyond the server's limit for a connection wait in order.
 *
 * Retry. A read is sent again, at another endpoint, when an attempt breaks, is answered Unavailable
 * or is late. A write is sent again when the server certainly never applied it; and when it may
 * have, only to a Synod server: there each write carries a session (of 64 random bits, bit 63 set)
 * and a sequence, a repetition carries the same two, and the cluster applies it once. A
 * plain etcd names no engine in its status and gets no second copy. A session has one write under
 * way; writes side by side take one each. A session whose last write did not end well is not used
 * again. A call that a learner refuses goes on to the next endpoint.
 * While an attempt of a write is without an answer, every failure of that write is `unknown`,
 * whatever another attempt is told.
 *
 * Dates. With `retry`, sessions are dated (kv/state/session/session.h), so that a late copy cannot
 * outlive its session. A write takes the newest date that a server's Status has given. Unless it
 * has a current one from the last second, it waits for a probe of its node. If that node calls its
 * date old, the write asks all other endpoints at once, and goes to one with a current date. Once a
 * majority has answered without one, after a second, or in the last third of its time, the write
 * settles for an old date, which is safe but may be refused. If its wait has run out within a
 * second of an answer, it prefers a node that has only greeted so far. If all copies of a write are
 * refused as expired, it gets a new session and date. If even a date that it has just asked for is
 * refused, the table turns over faster than the client can follow. The write is then sent without a
 * session, and gets no second copy, as at etcd.
 *
 * Late nodes. When a node is late, a call keeps its attempt open, asks the next one, and uses the
 * first answer. A node is late if it has not greeted a new connection within 250 ms, or has not
 * answered within attempt_ms. The call is sent only to a node that has greeted. Copies may share a
 * thin link, so a large message that is on course to arrive in time is not late until only
 * attempt_ms is left. A call has at most one open attempt at each endpoint. It repeats failed ones
 * after a back-off, which gets shorter near the deadline, and cancels the rest when it ends. Only a
 * late renewal of a lease at etcd is taken back, so that the node can be asked again.
 *
 * A node is avoided if it has failed a call, has taken longer than attempt_ms, or has let another
 * greet first. Calls for any endpoint go to the one whose last failure is longest ago. Answers to
 * other calls do not change that order, because a node with a bad disk still answers many. A call
 * for one endpoint never moves, but its failure counts, too.
 *
 * Without `retry`, no server sees a call twice. Only a call for any endpoint that HTTP/2 proves
 * unseen goes on to the next one, as in gRPC's own libraries. Calls return to the first endpoint
 * as soon as it is back, so that a restart does not change how a load is spread.
 *
 * Streams. A request with on_message opens a stream, and its `message` is the first one on it.
 * Until the first answer, a stream is a read: it has a deadline and may go on to another endpoint.
 * Then it stays where it is, without a deadline. If it breaks it ends: only its owner knows how to
 * resume.
 *
 * Login. With a `user`, calls wait until the client has logged in, and carry its token. If a server
 * refuses the token, the client logs in again and repeats the call, also without `retry`: the
 * refused copy was not applied. A write that may be applied keeps its session and sequence. A wrong
 * password ends the calls that wait; a cluster whose auth is off accepts any. A password with a
 * BOM, or with spaces at an end, is tried as it is, and then without them.
 *
 * Loop thread only. The process ignores SIGPIPE.
 */
#ifndef SYNOD_TOOLS_CLIENT_CLIENT_H
#define SYNOD_TOOLS_CLIENT_CLIENT_H

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/blob.h"
#include "base/buf.h"
#include "base/bytes.h"
#include "base/err.h"
#include "net/tls/tls_channel.h"

struct uv_loop_s;
struct client;

/* Methods, for `path`. */
#define CLIENT_RANGE "/etcdserverpb.KV/Range"
#define CLIENT_PUT "/etcdserverpb.KV/Put"
#define CLIENT_DELETE "/etcdserverpb.KV/DeleteRange"
#define CLIENT_TXN "/etcdserverpb.KV/Txn"
#define CLIENT_COMPACT "/etcdserverpb.KV/Compact"
#define CLIENT_WATCH "/etcdserverpb.Watch/Watch" /* a stream */
#define CLIENT_LEASE_GRANT "/etcdserverpb.Lease/LeaseGrant"
#define CLIENT_LEASE_REVOKE "/etcdserverpb.Lease/LeaseRevoke"
#define CLIENT_LEASE_KEEP_ALIVE "/etcdserverpb.Lease/LeaseKeepAlive" /* a stream */
#define CLIENT_LEASE_TTL "/etcdserverpb.Lease/LeaseTimeToLive"
#define CLIENT_LEASE_LIST "/etcdserverpb.Lease/LeaseLeases"
#define CLIENT_LOCK "/v3lockpb.Lock/Lock"
#define CLIENT_CAMPAIGN "/v3electionpb.Election/Campaign"
#define CLIENT_OBSERVE "/v3electionpb.Election/Observe" /* a stream */
#define CLIENT_STATUS "/etcdserverpb.Maintenance/Status"
#define CLIENT_DEFRAGMENT "/etcdserverpb.Maintenance/Defragment"
#define CLIENT_HASH_KV "/etcdserverpb.Maintenance/HashKV"
#define CLIENT_SNAPSHOT "/etcdserverpb.Maintenance/Snapshot" /* a stream */
#define CLIENT_MEMBER_LIST "/etcdserverpb.Cluster/MemberList"
#define CLIENT_ALARM "/etcdserverpb.Maintenance/Alarm"
#define CLIENT_AUTH_STATUS "/etcdserverpb.Auth/AuthStatus"
#define CLIENT_LOOK "/synod.Live/Look"
#define CLIENT_WATCHERS "/synod.Live/Watchers"
#define CLIENT_LEAD "/synod.Configuration/Lead"
#define CLIENT_CONFIGURATION "/synod.Configuration/Get"
#define CLIENT_CHANGE "/synod.Configuration/Change" /* a write */

enum { CLIENT_ENDPOINTS_MAX = 32, CLIENT_ANY = -1, CLIENT_TEXT_MAX = 512 };

struct client_options {
    const char *const *endpoints; /* "host:port", "https://host:port", "[::1]:port"; copied */
    uint32_t endpoints_count;
    /* With any of these files, an endpoint without a scheme is https. Each new connection reads
     * them again, so the paths must outlive the client. */
    struct tls_files tls;
    void (*on_unusable_tls)(struct bytes reason); /* See client_tls.h. It may be NULL. */
    const struct client
        *twin;      /* NULL, or an open client with the same `tls`, which has read them already */
    uint32_t first; /* where to begin: index of an endpoint */
    uint64_t connect_ms;     /* of one attempt to connect */
    uint64_t attempt_ms;     /* A node is late after this long. 0: the call's timeout divided by
                                one more than the number of endpoints, but at least 250 ms */
    uint64_t step_ms;        /* A login gets at least this long, and a probe two thirds of it. */
    uint64_t backoff_min_ms; /* between two rounds over the endpoints, doubling, with jitter */
    uint64_t backoff_max_ms;
    bool retry;               /* false: each call is sent once, as for measuring */
    uint64_t seed;            /* sessions and jitter; give every process another one */
    uint64_t (*now_us)(void); /* a monotonic clock */
    int64_t (*wall_s)(void);  /* seconds since 1970, for the dates of certificates */
    uint32_t answer_max;      /* bytes of one answer */
    const char *user;         /* NULL: it does not log in; copied, as the password */
    const char *password;
};

/* Defaults for everything but endpoints and seed: connect 2 s, back-off 20 ms to 1 s, retry,
 * answers of up to 256 MiB. */
void client_options_init(struct client_options *o);

enum client_outcome {
    CLIENT_OK,          /* answered: message */
    CLIENT_REFUSED,     /* the server said no: status, text. Not applied, unless `unknown` */
    CLIENT_UNREACHABLE, /* no endpoint could be reached. Certainly not applied */
    CLIENT_TIMED_OUT,   /* no answer in time; `unknown` says whether a write may be applied */
};

/* What went wrong on the way to the server, for callers that treat some causes differently. */
enum client_failure {
    CLIENT_FAILURE_OTHER,     /* none of the following, or the text is the server's */
    CLIENT_FAILURE_TIMEOUT,   /* the connection, or the attempt to make it, timed out */
    CLIENT_FAILURE_TLS,       /* the two ends disagree about TLS or a certificate */
    CLIENT_FAILURE_NOT_GRPC,  /* the program at the endpoint does not speak gRPC */
};

/* Borrowed for the callback, but for what a reference is taken of. */
struct client_result {
    uint8_t outcome; /* enum client_outcome */
    bool unknown;    /* a write that may be applied, now or later */
    uint8_t failure; /* enum client_failure: what `text` says */
    int status; /* enum grpc_status: the server's last word, or Unavailable, DeadlineExceeded */
    int cause;  /* client_cause_of(text) if the call has failed, and otherwise OK */
    const char *text;     /* never NULL: the server's, or what went wrong on the way */
    struct blob *message; /* CLIENT_OK: the answer; else, and at the end of a stream, NULL */
    int32_t endpoint;     /* index of the one that answered, or that `text` is about; -1: none */
    uint32_t attempts;    /* times it was sent */
    /* If the call timed out or reached nobody, these describe the other endpoints that it tried.
     * `alike` has a bit for each one of which `text` is true, too. `others` lists the rest, as far
     * as they fit, each as ", CAUSE (ENDPOINT)". */
    uint32_t alike;
    char others[CLIENT_TEXT_MAX];
};

struct client_request {
    const char *path;     /* static storage */
    struct blob *message; /* encoded; a reference is taken */
    bool write;           /* changes something: see "Retry" above */
    uint64_t timeout_ms;  /* for all attempts together; above 0. A write that was sent may end up to
                             100 ms later, as the server's last word says what became of it */
    int32_t endpoint;     /* CLIENT_ANY, or only this one */
    bool once;            /* as without `retry` */
    bool needs_leader;    /* `hasleader`: a node without a leader refuses or ends the call */
    bool public;     /* goes without a login if none succeeds in attempt_ms: it needs a quorum */
    bool guest;      /* goes at once, without a token; not even a refusal leads to a login */
    bool half_close; /* of a stream: `message` is the only one to send */
    /* Each answer of a stream, in order, from the loop, before on_done. NULL: not a stream. */
    void (*on_message)(void *ctx, const struct client_result *result);
    void (*on_done)(void *ctx, const struct client_result *result);
    void *ctx;
};

/*
 * Makes a client on `loop`, which stays alive until client_close. `error` (NULL legal) gets one
 * line. After a failure the next turns of the loop close what the call has opened.
 * Errors: ERR_INVALID (an endpoint does not parse, there is none or too many, or a file of `tls` is
 * of no use).
 */
MUST_USE int client_new(struct uv_loop_s *loop, const struct client_options *options,
                        struct client **ret_client, struct buf *error);

/* Adds an endpoint, and keeps the connections to the others. There must be fewer than
 * CLIENT_ENDPOINTS_MAX. Errors: as for client_new. */
MUST_USE int client_add_endpoint(struct client *c, const char *name, struct buf *error);

/* Ends all calls (without on_done) and closes. The loop must run on, and then frees the client.
 * Legal in on_done and on_message. */
void client_close(struct client *c);

/* Begins a call; on_done comes later, exactly once, from the loop, never from in here. The result
 * names the call for client_cancel. */
uint64_t client_call(struct client *c, const struct client_request *request);

/*
 * Sends one more message on a stream, and takes a reference to it.
 * Errors: ERR_AGAIN (the stream has had no answer yet), ERR_CLOSED (it has ended or is half
 * closed), ERR_LIMIT (64 MiB wait for a server that does not read).
 */
MUST_USE int client_send(struct client *c, uint64_t call, struct blob *message);

/* Whether a stream has received a part of its next message. */
bool client_is_receiving(const struct client *c, uint64_t call);

/* Drops a call: no more callbacks. A write may be applied all the same. One that ended is legal. */
void client_cancel(struct client *c, uint64_t call);

/* Counts a failure of this endpoint that only the caller can see, such as a stalled stream. */
void client_avoid(struct client *c, int32_t endpoint);

/* Returns the index of the endpoint that a call has turned to last, or -1. */
int32_t client_call_endpoint(const struct client *c, uint64_t call);

/* Whether a client with these files speaks TLS to this endpoint. */
bool client_speaks_tls(const struct tls_files *files, const char *endpoint);

/* As given, without the scheme. */
const char *client_endpoint(const struct client *c, uint32_t index);

/* Returns the enum err that an error text stands for, or OK if client_error.c does not list it.
 * A request that exceeds the transport's limit gives ERR_TOO_LARGE, and one that exceeds the
 * store's limit gives ERR_REQUEST_TOO_LARGE. */
int client_cause_of(const char *text);

/* Whether this text of a server says that a token is missing, invalid or old. */
bool client_wants_login(const char *text);

/* ---- One thing at a time ---- */

/* A loop with a client on it. */
struct client_blocking;

MUST_USE int client_blocking_new(const struct client_options *options,
                                 struct client_blocking **ret_blocking, struct buf *error);
void client_blocking_free(struct client_blocking *b); /* NULL is legal */

/*
 * Makes `count` calls side by side and returns when all have ended. on_done and ctx of the requests
 * are ignored. ret_results: texts and messages live until the next call or the free.
 */
void client_blocking_call(struct client_blocking *b, const struct client_request *requests,
                          uint32_t count, struct client_result *ret_results);

/* Runs the loop for `ms`, or until `fd` is readable or a callback calls client_blocking_wake.
 * fd: -1, or always the same descriptor, which epoll accepts; it becomes non-blocking. */
void client_blocking_wait(struct client_blocking *b, uint64_t ms, int fd);
void client_blocking_wake(struct client_blocking *b);

/* The client inside. Calls that are begun on it go on during the calls and waits above. */
struct client *client_blocking_client(struct client_blocking *b);

#endif
