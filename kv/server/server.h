/*
 * server.h - the pump of a real node: libuv loop, sockets, threads and time around ring 2
 * (kv/replica/replica).
 *
 * Nothing is decided here: bytes go in, what replica_take() hands over is carried out. server.c has
 * the turn and the life cycle, and calls the modules client_port, peer_links, disk_workers,
 * scrubber and status_log. server_notify.c talks to a service manager, and server_reload.c serves
 * SIGHUP. server_heal.c and server_claim.c get an id for a node that has no data to serve from.
 */
#ifndef SYNOD_KV_SERVER_SERVER_H
#define SYNOD_KV_SERVER_SERVER_H

#include "base/buf.h"
#include "base/error.h"
#include "kv/api/api.h"
#include "kv/datadir/datadir.h"
#include "kv/replica/replica.h"
#include "kv/server/ticket.h"
#include "net/peer/transport.h"
#include "net/tls/tls_policy.h"

/* The file in a data directory that a node has made while it waited for the order to begin. */
#define SERVER_NEEDS_INIT "needs-init"

/* A node answers a SIGHUP that came by sigqueue with SIGURG, which harms no process. It does so
 * when it has taken or refused its configuration file and its TLS files. This is that value. */
enum server_reload_answer : int { SERVER_RELOAD_TAKEN, SERVER_RELOAD_REFUSED };

/* What SIGHUP does. The caller of server_run blocks that signal before it starts any thread. */
struct server_reload_options {
    const char *path; /* of the file; NULL: there is none */
    /* Reads it, on a thread that may outlive server_run. A failure has a line in `error`. */
    int (*read)(const char *path, struct buf *text, struct buf *error);
    /* Changes the server_options by that text, on the loop. A failure changes nothing, and has a
     * line in `error`. */
    int (*take)(void *ctx, struct bytes text, struct buf *error);
    void *ctx;
};

/* Everything a node needs to know; all strings and arrays are borrowed until server_run returns. */
struct server_options {
    struct datadir_options dir;
    struct member_attributes self; /* "": not given; the addresses count only for joining */
    const struct ticket *join;     /* NULL legal; counts if the directory holds no sound member */
    bool unasked;                  /* dir.create comes from no --init */
    bool as_etcd;                  /* it was started with etcd's flags */
    bool allow_open;               /* it may serve everybody (access/exposure.h) */
    bool allow_local;              /* it may serve every account of its machine */
    uint32_t sudo_uid;             /* who has started it with sudo; otherwise 0 */
    uint64_t scrub_rate;           /* bytes a second; 0: no scrubbing */
    uint64_t scrub_pause_us;
    uint64_t memory_limit; /* how many bytes the process may use */

    const char *listen_peer; /* HOST:PORT,...; "": the member's own address */
    /* These two are valid for url_list_parse. HOST:PORT speaks TLS if there is a certificate,
     * except in listen_metrics. */
    const char *listen_client;  /* "": the member's own address */
    const char *listen_metrics; /* serves only probes and metrics; "": there is no such port */
    uint32_t connections_max;
    struct tls_files tls; /* of the client port; without `cert` it speaks plain text */
    enum tls_role tls_role;
    struct tls_policy tls_policy;
    bool cert_users;         /* a client's certificate names its user */
    uint32_t handshakes_max; /* each lasts transport.handshake_timeout_ms at most */

    /* The node shows `cert` to its peers. With `ca`, it demands a certificate of them. */
    struct tls_files peer_tls;
    const char *peer_names; /* these two are the lists of struct tls_demands */
    const char *peer_hosts;

    struct transport_options transport; /* only limits, times and seed */
    struct replica_options replica;     /* the server fills in who the node is, and the trace */
    struct api_options api;             /* the server fills in seed, ctx and its functions */

    const char *settings;   /* all of these as text, which the node shows to whoever asks */
    uint64_t grace_us;      /* a graceful stop waits this long for open calls */
    const char *trace_path; /* NULL: no trace */

    const char *local_cluster; /* the directory with the faults that it obeys; NULL: none */

    struct server_reload_options reload;
    const char *notify_socket; /* of the service manager: a path, or @NAME; NULL: there is none */
    uint64_t watchdog_us;      /* it wants a sign of life this often; 0: it wants none */
};

/*
 * Opens or creates the data directory, serves until SIGINT or SIGTERM or until the
 * cluster removes the node, and stops gracefully. OK then. It joins and heals on the way.
 * On failure `error` has one line: what, where, remedy. Raises the process's limit of open
 * files as far as it may. Errors: all of logstore_open and store_open, ERR_MISMATCH (data of
 * another cluster, node or engine), ERR_ADDRESS_IN_USE, ERR_LIMIT (too few open files allowed),
 * ERR_MEMBER_UNKNOWN (removed before, or not invited), ERR_INVALID, and the fatal ones that stopped
 * a running node.
 */
MUST_USE int server_run(const struct server_options *options, struct error *error);

/* Whether server_run has failed over a disk or a lack of resources, so that a later start may work.
 * That is not so after bad settings, proven damage, or a refusal by the cluster. */
bool server_failure_may_pass(int err, const struct error *error);

/* This machine's clock: microseconds since 1970. Any thread. */
uint64_t server_wall_us(void);

#endif
