/*
 * peer_links.h - the links to the other nodes, between the transport and the replica: whom to dial,
 * hellos, frames in, messages out, and what the log says about a link that fails.
 */
#ifndef SYNOD_KV_SERVER_PEER_LINKS_H
#define SYNOD_KV_SERVER_PEER_LINKS_H

#include "base/arena.h"
#include "base/error.h"
#include "kv/server/access/peer_trust.h"
#include "kv/server/disk_workers.h"

enum {
    PEER_REPEAT_MS = 60 * 1000, /* the log repeats a lasting condition after this time */
    PEER_REFUSALS_KEPT = 8,
};

/* A reason that the log has given for a failed or refused connection. */
struct logged_reason {
    char reason[REASON_SIZE];
    uint64_t logged_ms; /* on the loop's clock */
};

/* A node that the transport dials. All fields restart when the peer's address changes. */
struct peer_link {
    uint32_t id; /* 0: this slot is free */
    char name[MEMBER_TEXT_SIZE];
    struct address_text address;
    char client_urls[MEMBER_TEXT_SIZE]; /* from its latest hello */
    bool leaving;
    bool linked;
    bool dropped; /* this node dropped a message from it, and has not told the replica yet */
    struct logged_reason news; /* why it is not connected */

    /* With tls.peer_ca, the certificates of its latest accepted hello in each direction. */
    struct peer_proofs answered;
    struct peer_proofs dialled_in;

    /* What status_log.c has last logged about the peer. */
    bool sending;    /* it gets a snapshot */
    bool beyond_log; /* it is silent, and will need a snapshot */
    bool odd;        /* it has a wrong state */

    /* Traffic statistics. */
    uint64_t sent_bytes;
    uint64_t received_bytes;
    uint64_t send_failures;
    uint64_t disconnects;
    struct metric_histogram round_trips;
    uint64_t last_sample_us; /* the latest round trip that was measured; 0: none was */
    uint64_t round_trip_us;  /* an estimate that falls at once, and rises slowly */
    uint64_t ping_us;        /* its oldest ping that has no echo yet; 0: none */
    uint64_t ping_came_us;   /* when that ping arrived, on this node's clock */
};

struct peer_links {
    struct server_context *context;
    const struct disk_workers *disk;
    struct transport *transport;
    struct fault_filter *faults; /* NULL unless the node belongs to a local cluster */
    struct peer_link peers[NODES_MAX];
    struct arena arena;                                /* for decoding a message */
    struct buf head;                                   /* for encoding a message */
    struct logged_reason refusals[PEER_REFUSALS_KEPT]; /* a ring */
    uint32_t refused_next;                             /* counts the refusals that were logged */
    uint64_t refused_ms;                               /* when the last refusal was logged */
    bool uncertified;        /* the last hello was refused for its certificate */
    uint64_t reloads;        /* of the TLS files, when the peers' certificates were last checked */
    uint64_t frames_refused; /* dropped because the log's disk was too far behind */
    uint64_t stale_seen;     /* after ERR_STALE: the writes that a peer has seen of this node */
    uint32_t stale_configuration; /* after ERR_STALE: that peer's configuration */
};

extern const struct metric_bounds peer_round_trip_bounds;

/* Returns the client URLs that a peer or this node announces, or "" if they are not known. */
const char *peer_links_client_urls(struct peer_links *l, uint32_t id);

/* Checks the certificate in a hello, if this node demands one. `dialled` is the HOST:PORT at which
 * the other end has answered, or NULL if it has dialled. A member counts only once it answers at
 * its address, so checking the host there is enough. Errors, with a line in `why`: ERR_INVALID
 * (also if the other end has refused this node's certificate). */
MUST_USE int peer_check_certificate(const struct server_context *context, const uint8_t *key,
                                    const struct peer_hello *hello, const char *dialled,
                                    struct buf *why);

/* Listens at `place`, and dials the replica's peers. `l` must be zero. Errors: those of
 * transport_new. */
MUST_USE int peer_links_start(struct peer_links *l, struct server_context *context,
                              const struct disk_workers *disk, const struct server_place *place,
                              struct error *error);

/* Closes all connections. The loop must run once more before peer_links_release. */
void peer_links_close(struct peer_links *l);
void peer_links_release(struct peer_links *l);

/* Dials the replica's peers as they are now, and no others. */
void peer_links_update(struct peer_links *l);

/* After a reload, disconnects the peers whose certificates are revoked or no longer trusted. */
void peer_links_recheck(struct peer_links *l);

/* Carries out the output's `probe` and `redial`. */
void peer_links_repair(struct peer_links *l, const struct replica_output *output);

/* Sends the messages, and frees them. */
void peer_links_send(struct peer_links *l, struct list *messages);

/* Returns the link to this node, or NULL if there is none. */
struct peer_link *peer_links_find(struct peer_links *l, uint32_t id);

/* Returns the name of this node or of a peer, and otherwise "removed". */
const char *peer_links_name(struct peer_links *l, uint32_t id);

/* Lets any transport dial HOST:PORT under a new id, or logs that this is no address. */
void peer_dial(struct transport *t, uint32_t id, const char *address);

/* server_limits.c. Puts into a hello the limits that should be equal on all nodes. */
void server_limits_tell(const struct server_options *o, struct peer_hello *hello);

/* Logs a warning for each of this node's limits that differs from that in a member's hello. */
void server_limits_compare(const struct server_options *o, const struct peer_hello *member);

#endif
