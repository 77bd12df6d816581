/*
 * wire_peer.h - consensus messages <-> bytes between nodes: the border that validates.
 *
 * Body of a frame (net/peer/frame.h adds the length):
 *
 *     head_size u32 LE | head: PeerMessage of proto/peer.proto (head_size bytes) |
 *     value bytes of each entry, one after another
 *
 * The head names kind, count, size and crc of every value; the bytes themselves are attached behind
 * it so that they are neither copied into nor out of protobuf: sending refers to the value,
 * receiving points into the frame's blob.
 */
#ifndef SYNOD_PROTO_WIRE_PEER_H
#define SYNOD_PROTO_WIRE_PEER_H

#include "base/arena.h"
#include "base/blob.h"
#include "base/buf.h"
#include "base/err.h"
#include "consensus/message.h"
#include "consensus/stop_sign.h"

/* Around every message: one of another key, or of or for an earlier life, is dropped and counted.
 */
struct envelope {
    struct node_key from_key; /* of the connection that it came on; does not travel */
    uint64_t from_incarnation;
    uint64_t to_incarnation; /* 0: not known yet, accepted by anyone */
    /* How many writes of its log are durable at the sender, over all its lives (logstore.h);
     * 0: it does not tell. */
    uint64_t from_written;
    /* The highest number of that kind that the sender had from the receiver. A receiver that is not
     * as far has lost writes that it promised by (D9). 0: none known. */
    uint64_t to_seen;
    /* For round-trip times; each may be 0. The sender's clock; and an earlier ping of the receiver
     * plus the time for which the sender has held it. */
    uint64_t ping_us;
    uint64_t echo_us;
};

/* Why a node without an id should get one (kv/membership/join.h). */
struct peer_claim {
    struct node_key proof;             /* a ticket, the node's old key, or none */
    uint8_t signature[SIGNATURE_SIZE]; /* by `proof`, of the node's new key */
    char name[MEMBER_TEXT_SIZE];       /* the three count only without a proof */
    char peer[MEMBER_TEXT_SIZE];
    char client[MEMBER_TEXT_SIZE];
};

/* Sent to peers: numbers never change. */
enum claim_verdict {
    CLAIM_PENDING = 0,
    CLAIM_WELCOME = 1, /* the chain is one stop-sign, whose configuration has the new key */
    CLAIM_UNKNOWN = 2, /* the chain is the newest stop-sign, or empty */
    CLAIM_IN_USE = 3,
};

/* What a node demands of its clients, from least to most. Sent to peers: numbers never change. */
enum client_security {
    CLIENT_SECURITY_UNKNOWN = 0, /* A node that heals is a member already, and does not tell. */
    CLIENT_SECURITY_PLAIN = 1,
    CLIENT_SECURITY_TLS = 2,
    CLIENT_SECURITY_CERTIFICATES = 3,
};

/* Places in peer_hello.limits. Sent to peers: numbers never change. */
enum peer_limit {
    PEER_LIMIT_QUOTA_BYTES = 0,
    PEER_LIMIT_HISTORY_KEEP_MS = 1,
    PEER_LIMIT_HISTORY_KEEP_REVISIONS = 2,
    PEER_LIMIT_COMPACTION_MS = 3,
    PEER_LIMIT_REQUEST_BYTES = 4,
    PEER_LIMIT_RESPONSE_BYTES = 5,
    PEER_LIMIT_TXN_OPS = 6,
    PEER_LIMITS,
};

enum { PEER_CHAIN_MAX = 4 + STOP_SIGN_SIZE_MAX };

enum {
    /* A release raises this number if its peers may come to rely on something new in it, so that a
     * later release can refuse those that lack it. No release refuses by it yet. */
    PEER_PROTOCOL = 1,
    /* A peer's program must know this format, even if the cluster runs an older one. */
    PEER_FORMAT_MIN = 6,
};

/* First message on every connection, both ways: what a node is now. */
struct peer_hello {
    uint16_t format;     /* that its cluster runs, as far as it knows: it speaks no older one */
    uint16_t format_max; /* the newest that its program knows */
    uint32_t protocol;   /* the PEER_PROTOCOL of its program */
    uint32_t from;       /* 0: it has no id, and only `claim` counts */
    uint32_t to;         /* whose address was dialled; 0: an answer */
    uint64_t incarnation;
    uint64_t start;          /* differs between two processes that share a key and an incarnation */
    uint8_t engine;          /* that the cluster was founded with */
    uint32_t sessions_max;   /* what the state machine depends on must be equal on all nodes */
    uint64_t first_revision; /* that it would begin the cluster with */
    uint64_t applied;
    uint64_t hash;                      /* of the state there */
    char name[CLUSTER_NAME_SIZE];       /* of the cluster */
    struct membership members;          /* the founders, at first as its file lists them */
    struct configuration configuration; /* the founders' table that it has on disk */
    uint32_t known;                     /* the newest configuration that it knows of */
    uint32_t settled; /* and the newest that it knows a quorum to have begun (C7) */
    struct peer_claim claim;
    uint8_t verdict; /* on the other end's claim; enum claim_verdict */
    uint8_t client_security; /* enum client_security */
    uint8_t damage;          /* in an answer: bits of enum disk_damage */
    struct bytes certificate; /* a proof (net/tls/tls_proof.h); borrowed, or in the arena */
    struct bytes client_certificate; /* the proof of a dialler's second certificate, or empty */
    bool certificate_refused; /* in an answer: the dialler's is missing or refused */
    const char
        *client_urls; /* that it announces, unchecked; borrowed or in the arena; may be NULL */
    uint32_t limits_count;   /* 0: it does not tell its limits */
    uint64_t limits[PEER_LIMITS];
    uint32_t chain_size;
    uint8_t chain[PEER_CHAIN_MAX]; /* C10: stop-signs that the other end lacks: size u32 | bytes */
};

enum { PEER_ENTRIES_MAX = 1 << 16 }; /* entries of one message */

/*
 * Appends head_size and head to `head`; the body is complete when the value bytes of m->entries
 * follow, in order. Entries ascend by index, except in the messages of the replica (type 64 and
 * above), whose entries have no place in the log.
 * Errors: ERR_LIMIT (the buffer's, which is then unchanged; more than PEER_ENTRIES_MAX entries).
 */
MUST_USE int wire_peer_encode(const struct message *m, const struct envelope *env,
                              struct buf *head);

/*
 * Decodes a body. Values of entries are adopted over `body` (a reference each, no copy). The
 * message is the caller's; what is in the arena is not needed by it. Whether the sender is a member
 * and speaks for itself, the engine's number and the envelope are for the caller to check.
 * Errors: ERR_MALFORMED (does not parse, unknown type, node ids out of range, an index above
 * LOG_INDEX_MAX, sizes do not add up, entries not ascending, more than PEER_ENTRIES_MAX of them, a
 * value that is none), ERR_CORRUPT (a value's checksum), ERR_LIMIT (the arena's limit).
 */
MUST_USE int wire_peer_decode(struct blob *body, struct arena *arena, struct message **ret_message,
                              struct envelope *ret_envelope);

/* Adds a stop-sign to the hello's chain. False: it is full; the first one always fits. */
bool wire_chain_add(struct peer_hello *hello, const struct stop_sign *sign);

/* The next stop-sign of the chain, whose value the caller owns; *cursor begins at 0. False at the
 * end, or at bytes that are none. */
bool wire_chain_next(const struct peer_hello *hello, uint32_t *cursor, struct stop_sign *ret_sign);

/* Appends a hello. Errors: ERR_LIMIT. */
MUST_USE int wire_hello_encode(const struct peer_hello *hello, struct buf *out);

/*
 * A hello decodes in every format, so that each side can say which formats the other one knows.
 * Errors: ERR_MALFORMED (does not parse, format 0, a name that cannot be printed, node ids or
 * engine out of range, ids not ascending, not a key for each member), ERR_LIMIT (the arena's
 * limit).
 */
MUST_USE int wire_hello_decode(struct bytes in, struct arena *arena, struct peer_hello *ret_hello);

/* Errors: ERR_MISMATCH, with advice in `why`, if the sender's release is too old to be a peer. */
MUST_USE int wire_hello_check_release(const struct peer_hello *hello, struct buf *why);

#endif
