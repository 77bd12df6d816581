/*
 * api.h - the client API, etcd's v3: gRPC calls in, replica requests out; answers back. Without
 * I/O.
 *
 * One file per service (etcd's api_kv and so on, and our own api_configuration) fills a table of
 * methods; this module finds the method, keeps the call while the replica works on it and writes
 * the answer into the connection it came from (api_connection). A call may also
 * come as JSON (api_gateway); what else HTTP asks (api_http) is answered at once. A call is
 * known to the replica by a number, never by a pointer: its client may vanish meanwhile. Loop
 * thread only.
 */
#ifndef SYNOD_KV_API_API_H
#define SYNOD_KV_API_API_H

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"
#include "kv/admission/read_gate.h"
#include "kv/replica/answer_feed.h"
#include "kv/replica/replica.h"
#include "net/http/grpc.h"
#include "net/http/http1.h"
#include "net/metrics.h"

struct api;
struct api_flow;
struct api_password;

/* The connection to a peer. */
struct api_link {
    uint32_t id;
    bool up;
    bool beyond_log;        /* the peer is silent, and will need a snapshot */
    uint64_t round_trip_us; /* 0: unknown */
    const char *error;      /* why it is not up; "": unknown */
};

/* Snapshot files (docs/internals/storage-format.md). etcdctl finds the checksum by what is left of
 * the length behind whole blocks. */
#define SNAPSHOT_FILE_MAGIC "Synod snapshot, format "
enum { SNAPSHOT_FILE_FORMAT = 1, SNAPSHOT_FILE_BLOCK = 512 };

/* What the owner knows and the replica does not. */
struct api_figures {
    uint64_t disk_size;    /* bytes of the state database; at least those in use */
    uint64_t scrub_rounds; /* since the start, as the next one */
    uint64_t scrub_bytes;
    uint32_t scrub_percent; /* of the round under way, 1 to 99; 0: there is none */
    const char *damage;     /* what the scrubber has found; NULL: nothing */
    struct api_link links[NODES_MAX];
    const char *cluster;  /* its name */
    const char *settings; /* lines for people and `synod serve --check` */
    const char *log_store; /* the names of the stores in use; both may be NULL */
    const char *state_store;
    uint64_t memory_limit; /* how many bytes the process may use */
    uint64_t index_memory; /* how many bytes the key index takes */
    uint32_t sessions_max;
    bool exposed; /* other machines need no certificate at some client address */
    bool needs_users; /* the node was allowed to start only because users are on */
    bool reload_failed;
    bool tls_files_refused;
    int64_t certificate_expiry_s; /* since 1970; 0: no TLS */
    int64_t ca_expiry_s;
    int64_t peer_certificate_expiry_s;
    int64_t peer_ca_expiry_s;
    struct metric_histogram log_syncs;
    const struct metric_bounds *log_sync_bounds;
};

/* What the process and its machine have used: see Usage in proto/live.proto. */
struct api_usage {
    uint64_t clock_us;
    uint64_t cpu_us;
    uint64_t switches;
    uint64_t resident;
    uint64_t disk_wait_us;
    uint32_t cores;
    uint64_t interrupts;
    uint64_t ticks;
    uint64_t busy_ticks;
    uint64_t iowait_ticks;
    uint64_t interrupt_ticks;
    uint64_t stolen_ticks;
};

/* The words of a command: synod cluster VERB [NODES [OPTION]]. Those that it lacks are NULL. */
struct api_process {
    const char *verb;
    const char *nodes;
    const char *option;
};

enum { API_RECORDING_SIZE = 4096 };

/* The newest trace events of a node. Event n is at ring[n % API_RECORDING_SIZE]. */
struct api_recording {
    struct trace_event *ring;
    uint64_t count;    /* The events so far, including those that were overwritten. */
    uint64_t id;       /* It is never 0, and differs between recordings. */
    uint64_t clock_us; /* The present, by the clock of the events. */
};

struct api_options {
    uint64_t seed; /* of the ids of changes; another at each node and in each life */
    bool tls;      /* clients reach the members by https */
    bool peer_tls; /* peers show certificates, so their addresses are listed with https */
    bool etcd_snapshots; /* Snapshot sends etcd's format, unless the client asks for Synod's */
    bool awaits_bootstrap; /* that of the replica */
    bool without_gateway;  /* plain HTTP serves only probes, metrics and the version */
    bool without_token_renewal; /* a token expires even while it is in use */
    uint64_t token_ttl_us;      /* 0: the default */
    uint32_t bcrypt_cost;       /* of new password hashes; 0: the default */
    uint32_t stalled_s; /* how long a client may read nothing while memory is scarce; 0: 30 */
    uint32_t txn_ops_max;
    uint32_t request_bytes_max; /* etcd: 1.5 MiB; a larger write is "too large" */
    size_t response_bytes_max;  /* of one encoded answer */
    size_t bytes_max;           /* what all connections may cost, see api_greediest */
    struct grpc_limits grpc;
    uint64_t request_timeout_us; /* of a call whose client set none, and the longest any may wait */
    uint32_t streams_max;        /* of all connections: calls that last, without that time-out */
    uint32_t waiting_max;        /* reads and writes that wait for their turn at the replica */
    uint64_t waiting_bytes_max;  /* the bytes of their requests */
    uint32_t watchers_max;       /* that of the replica */
    uint32_t renewals_max;       /* keep-alives at the replica; further ones wait */
    uint64_t election_us;        /* measures the patience of calls that require a leader */
    uint64_t slow_us; /* a read or write that takes so long gets a line in the log; 0: none does */
    void (*figures)(void *ctx, struct api_figures *ret_figures); /* as they are now */
    void (*metrics)(void *ctx, struct buf *out); /* appends the owner's own (net/metrics.h) */
    const struct api_usage *(*usage)(void *ctx); /* of late; NULL: the owner measures none */
    /* Has another thread run api_password_hash(job). Not again before api_password_done. */
    void (*hash)(void *ctx, struct api_password *job);
    /* Returns the client URLs that a member is about to announce, or "". May be NULL. */
    const char *(*client_urls)(void *ctx, uint32_t member);
    /* Makes the node reread its local cluster's faults, and returns them. The function and its
     * result may be NULL. */
    const struct fault_list *(*faults)(void *ctx);
    /* Records trace events for at least keep_us from now. It may be NULL if `process` is. */
    const struct api_recording *(*record)(void *ctx, uint64_t keep_us);
    uint64_t (*wall_us)(void); /* since 1970: the nodes compare the age of a token by it */
    void *ctx;
    /* Starts `synod cluster`, and does not wait. NULL unless the cluster is a local one.
     * Errors: ERR_TOO_MANY_REQUESTS, ERR_IO (it has logged why). */
    int (*process)(void *process_ctx, const struct api_process *order);
    void *process_ctx;
};

/* The account of this machine that is at the other end of a connection. */
enum api_account { API_ACCOUNT_OWNER, API_ACCOUNT_OTHER, API_ACCOUNT_UNKNOWN };

/* A client's connection, embedded by its owner, who has the socket. To be read by api*.c only. */
struct api_connection {
    struct api *api;
    struct list_node node;  /* the one that has not been of use to its client longest is first */
    struct list_node dirty; /* linked while there may be output */
    uint8_t protocol;       /* enum protocol in api_connection.c */
    uint8_t preface_size;   /* how much of the preface of HTTP/2 the first bytes were */
    bool failed;            /* what came breaks the protocol */
    struct grpc *grpc;      /* NULL unless it speaks HTTP/2 */
    struct http1 http1;     /* empty unless it speaks HTTP/1.1 */
    struct api_exchange *exchange; /* NULL until it makes a request of HTTP/1.1 */
    struct list exchanges_woken;   /* the struct api_exchange of HTTP/2 that have work */
    size_t requests;             /* bytes that its calls keep outside `grpc` */
    size_t answers;              /* and those of JSON answers over HTTP/2 that are not sent yet */
    size_t bytes;                /* what it costs, as counted last */
    uint32_t submitted;          /* calls that the replica works on */
    uint32_t reads;              /* of them */
    uint32_t reads_max;
    uint32_t streams;
    size_t large_bytes;          /* what the replica keeps for its large answers; not in `bytes` */
    struct answer_client feeds;  /* of those answers */
    struct list reads_waiting; /* of struct api_call */
    struct blob *common_name;  /* of its certificate; NULL: none */
    uint64_t hashed;           /* password_queue.turns at the last turn of this connection */
    uint64_t address;          /* see api_connection_locate */
    struct list flows;         /* of struct api_flow */
    struct api_flow *flow;     /* the one that the connection itself counts for */
    struct gate_entry gate;
    uint8_t held_tags;         /* a bit for the tag of each kind of write that is being held */
    uint64_t heard_us;         /* when its last bytes came */
    bool abandoned;            /* the client has closed its side long after its last request */
    bool probes_only;          /* it came to the metrics port; the server sets it */
    enum api_account account;  /* Only a private node tells others from its owner. */
    bool maybe_browser;        /* its TLS offered HTTP/1.1, as no library for gRPC does */
    bool loopback;             /* the same, in a local cluster: both ends are on loopback */
};

struct api *api_new(const struct api_options *options, struct replica *replica);
void api_free(struct api *a); /* after all connections are gone */

/* Replaces the options, for later calls. They may differ from those of api_new only in settings
 * that reload. */
void api_reload(struct api *a, const struct api_options *options);

/* Whether reads and writes can be served here: by this node, which hears a quorum, or by the one
 * that it gives them to. A change of the configuration only makes them wait. */
bool api_serving(const struct api *a);

/* Returns why the health checks of this replica's node fail, as a static text, or NULL. */
const char *api_replica_unhealthy(const struct replica *r, bool learner);

/* Time of this turn. */
void api_tick(struct api *a, uint64_t now_us);

/* Time between two ticks, from which the durations and deadlines of calls count. Before input from
 * a client, before output that a write has held up, and after each replica_take. */
void api_clock(struct api *a, uint64_t now_us);

/* Lets the streams go on. After each replica_take, behind its replies. */
void api_work(struct api *a);

/* When the next turn is due; UINT64_MAX: none is. Ask after the output was written, and ask the
 * replica then too: a stream that was emptied may have given it work. */
uint64_t api_deadline(const struct api *a);

/* A new connection. The owner feeds what it read; whenever api_next_dirty gives the connection, and
 * when a write is done, it writes the output and says so with api_connection_sent until the output
 * is empty; then it closes if api_connection_finished. */
void api_connection_init(struct api *a, struct api_connection *c);
void api_connection_release(struct api_connection *c); /* ends its calls */

/* Tells where the client is: a hash of its address without the port, and that address as text,
 * which is copied. Call it once, after `probes_only` is set and before the first feed. */
void api_connection_locate(struct api_connection *c, uint64_t address, const char *name);

/* The client has proved a certificate with this common name, which is copied. Its calls of gRPC
 * that bring no token are those of the user of that name. Once, before the first feed. */
void api_connection_certify(struct api_connection *c, struct bytes common_name);

/* Errors: those of grpc_feed and http1_feed, and of making a connection of gRPC. All of them: read
 * no more; the connection is finished when its output is sent. */
MUST_USE int api_connection_feed(struct api_connection *c, struct bytes in);

/* Feed nothing until, after more output, this is false again. */
bool api_connection_full(const struct api_connection *c);

/* Returns how much the next read should take, which is at most `size`. */
size_t api_connection_read_size(const struct api_connection *c, size_t size);

/* The client has closed its side. False: close now. Else it may still wait for answers. */
bool api_connection_feed_end(struct api_connection *c);

/* Valid until the next call for this connection but api_connection_feed and api_reply. */
struct bytes api_connection_output(struct api_connection *c);
void api_connection_sent(struct api_connection *c, size_t size);
bool api_connection_finished(const struct api_connection *c);
/* Close at once, without waiting for a write. */
bool api_connection_broken(const struct api_connection *c);

/* Puts into the output which calls were seen, so that a client may send others again: for a
 * connection that is closed after one more flush. */
void api_connection_goodbye(struct api_connection *c);

/* Endless streams end with api_work. Connections finish when their other calls are answered. */
void api_shutdown(struct api *a);

/* Whether a client is in the middle of a call: from its first byte in to its last byte out. The
 * unread messages of an endless stream do not count: its client gets them from another node. */
bool api_calls_open(const struct api *a);

/* Any connection, or NULL. */
struct api_connection *api_first_connection(const struct api *a);

/* Returns the connection with `probes_only` that has gone without use longest, or NULL. */
struct api_connection *api_oldest_probe(const struct api *a);

/* A node takes this many connections beyond its limit of `max`, to hear every new client. */
#define API_CONNECTIONS_SPARE(max) u64_min(4 + (max) / 32, 256)

/* A new client has come, and the limit is `max`. Returns the connection that has to be closed for
 * it, or NULL if there is room. Those with `probes_only` do not count. */
struct api_connection *api_connection_to_close(struct api *a, uint32_t max);

/* What the client of a connection would lose with it, the least first. */
enum api_connection_use {
    API_CONNECTION_IDLE,
    API_CONNECTION_CALLS,
    API_CONNECTION_RENEWS, /* one stream of renewals or of an operator, or large answers */
    API_CONNECTION_STREAMS,
};

enum api_connection_use api_connection_use(const struct api_connection *c);

/* If all connections cost more than bytes_max, returns the dearest one of the client that costs
 * most: close it and ask again. Otherwise returns one that result_gate_evicts, or NULL. */
struct api_connection *api_greediest(struct api *a);

/* Hands an answer of the replica to its call; takes the result over. A call that is gone is fine.
 */
void api_reply(struct api *a, const struct replica_reply *reply);

/* Any thread: the work that api_options.hash asks for. It touches nothing but the job. */
void api_password_hash(struct api_password *job);

/* That work is done. After api_clock. */
void api_password_done(struct api *a);

/* The next connection that may have new output since it was last returned, or NULL. */
struct api_connection *api_next_dirty(struct api *a);
/* Whether api_next_dirty has exactly one connection to return. */
bool api_one_dirty(const struct api *a);

#endif
