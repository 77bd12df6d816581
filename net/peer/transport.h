/*
 * transport.h - connections between the nodes of a cluster: frames over TLS over TCP, by libuv.
 *
 * Each node connects to every peer and sends on the connections it opened; what it receives comes
 * on connections that peers opened. Both ends show their key and say hello, and a connection counts
 * when each has accepted the other. A full queue drops frames, as a broken connection does, and the
 * owner is told of both. What is queued for a connection in one loop turn leaves as one run of TLS
 * records with one write. Loop thread only. Not here: what the bytes mean, and who is welcome (the
 * owner's callbacks).
 *
 * A link to a peer has two lanes, and each lane is a TCP connection. An urgent frame therefore does
 * not wait behind bulk frames in any queue, socket buffer, congestion window or proxy. Each lane
 * keeps its order, either may overtake the other, and when one breaks, the link closes both. The
 * bulk lane is the connection that carried the hellos. The urgent lane is dialled next. Until it is
 * up, urgent frames use the bulk lane, where later ones may overtake them. An urgent lane that
 * times out while the bulk lane is sending is replaced alone.
 *
 * Strangers, which is anybody who can reach the port, cannot keep the peers out. At most
 * TRANSPORT_STRANGERS_MAX connections wait for their greeting, each with less than 100 kB, whatever
 * it announces; a newer one takes the place of the oldest from the address (IPv6: the network) that
 * has most of them. At most TRANSPORT_HANDSHAKES_MAX of them a second begin TLS, which is what
 * costs time; the next is one from the address that has fewest. So a flood from one address
 * competes with itself. A peer behind that same address gets its share of the handshakes, and tries
 * again. The addresses that this node dials its peers at go first, so a flood from many others does
 * not keep out a peer that connects from where it listens.
 *
 * The process ignores SIGPIPE: libuv writes with writev. The loop's idea of now is the only clock.
 */
#ifndef SYNOD_NET_PEER_TRANSPORT_H
#define SYNOD_NET_PEER_TRANSPORT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/blob.h"
#include "base/buf.h"
#include "base/bytes.h"
#include "base/error.h"

enum {
    TRANSPORT_HELLO_MAX = 16 * 1024,    /* bytes of a hello */
    TRANSPORT_PROOF_MAX = 8 * 1024 + 8, /* more for a certificate in it */
    TRANSPORT_FRAME_MAX = 1 << 30,      /* bytes of a frame between members */
    TRANSPORT_STRANGERS_MAX = 32,
    TRANSPORT_HANDSHAKES_MAX = 100,
};

enum transport_lane { TRANSPORT_BULK, TRANSPORT_URGENT };

struct tls_identity;
struct uv_loop_s;
struct transport;

struct transport_peer {
    uint32_t id;
    const char *host; /* address, or a name: resolved anew for each attempt to connect */
    uint16_t port;
};

/* What the other end of a new connection shows and says. */
struct transport_greeting {
    const uint8_t *key; /* its public key, which it has proved to have; TLS_KEY_SIZE bytes */
    struct bytes body;  /* its hello */
    uint32_t dialled;   /* the peer whose address this node dialled; 0: it dialled this node */
};

struct transport_options {
    const char *listen_host; /* numeric, "::" for all; NULL: it only dials, without on_frame */
    uint16_t listen_port;    /* 0: any, see transport_port */
    uint32_t self;
    size_t queue_bytes_max;    /* per peer and lane, bytes waiting to be written */
    uint32_t queue_frames_max; /* per peer and lane */
    uint32_t frame_size_max;   /* a larger frame costs the connection, unless is_member */
    uint64_t reconnect_min_ms; /* back-off, doubling with jitter, at least 1 */
    uint64_t reconnect_max_ms;
    uint64_t connect_timeout_ms;   /* also: written bytes must be acknowledged within */
    uint64_t handshake_timeout_ms; /* from the first connection to both hellos */
    uint64_t seed;
    bool urgent_lane; /* Without it, this node dials only the bulk lane. */
    const struct tls_identity *identity; /* borrowed for the life of the transport */
    /* Appends this node's hello, as it is now, within the two limits above. `to`: the peer
     * that was dialled; 0: an answer to a node that dialled this one, after on_hello, whatever
     * on_hello has returned. An error closes the connection. */
    int (*make_hello)(void *ctx, uint32_t to, struct buf *out);
    /* The other end's hello. OK accepts it; whose connection it is goes to ret_peer, unless this
     * node dialled it. An error refuses it, and `why` gets the reason, for on_link or on_refused.
     * ERR_AGAIN: it has only asked something, which on_refused does not hear of.
     * Of the connections that a peer has dialled, only the one that was accepted last is kept, even
     * if an older one says hello after it. */
    int (*on_hello)(void *ctx, const struct transport_greeting *g, uint32_t *ret_peer,
                    struct buf *why);
    /* Whether this key (TLS_KEY_SIZE bytes) proves that an accepted peer is a member. From then on,
     * its connection may carry frames up to TRANSPORT_FRAME_MAX. May be NULL: no key does. */
    bool (*is_member)(void *ctx, uint32_t peer, const uint8_t *key);
    /* A frame from that peer, who has shown that key (TLS_KEY_SIZE bytes, borrowed). body: borrowed
     * (take a reference to keep), and never empty: empty frames only keep a connection in use. A
     * negative return closes the connection, nothing else. */
    int (*on_frame)(void *ctx, uint32_t peer, const uint8_t *key, struct blob *body);
    /* The connection to a peer that this node dials came up or went down, or it does not come up
     * for another reason than on_link had last. reason: for the log, to stand behind a colon
     * ("connection refused", "it does not answer in time"). May be NULL. */
    void (*on_link)(void *ctx, uint32_t peer, bool up, const char *reason);
    /* Frames to or from the peer may have been lost, and the direction that lost them works again:
     * the link to the peer has come up or has given up its urgent lane, the peer's first frame has
     * arrived since it connected, or a queue that dropped frames is half empty. The other direction
     * may be down. May be NULL. */
    void (*on_loss)(void *ctx, uint32_t peer);
    /* The peer's process has ended: the connections in both directions have closed, all its frames
     * have been delivered, and its port refuses. Once for each time that the link was up. May be
     * NULL. */
    void (*on_down)(void *ctx, uint32_t peer);
    /* Bytes of the peer's bulk lane have come, but have not completed a frame. May be NULL. */
    void (*on_fragment)(void *ctx, uint32_t peer);
    /* Somebody who connected was not let in, from this address ("10.0.0.3:41234"). reason: as in
     * on_link. As often as strangers like, so do not log each. May be NULL. */
    void (*on_refused)(void *ctx, const char *address, const char *reason);
    void *ctx; /* of the callbacks, which may call all but transport_remove_peer */
};

struct transport_stats {
    uint64_t frames_sent; /* hellos too, as in frames_received */
    uint64_t bytes_sent;  /* encrypted */
    uint64_t writes;      /* system calls */
    uint64_t frames_received;
    uint64_t dropped_full; /* frames: queue limit */
    uint64_t bad_frames;   /* of peers: size, or refused by on_frame */
    uint64_t refused;      /* calls of on_refused */
};

/*
 * Binds and listens at once. `error` (NULL legal) gets one line on failure. After a failure the
 * next turns of the loop close what the call has opened.
 * Errors: ERR_ADDRESS_IN_USE, ERR_INVALID (address, limits), ERR_IO.
 */
int transport_new(struct uv_loop_s *loop, const struct transport_options *options,
                  struct transport **ret_transport, struct error *error) MUST_USE;

enum { TRANSPORT_LISTENERS_MAX = 8 };

/* Listens at one more numeric address. Errors: those of transport_new; the transport stays open. */
int transport_listen(struct transport *t, const char *host, uint16_t port,
                     struct error *error) MUST_USE;

/* The port of its last listener. */
uint16_t transport_port(const struct transport *t);

/* Connects to one more peer. Errors: ERR_EXISTS, ERR_INVALID (its id is ours),
 * ERR_CLOSED. */
int transport_add_peer(struct transport *t, const struct transport_peer *peer) MUST_USE;

/* Closes all connections of a peer, without on_link, and dials it no more. Not from a callback. */
void transport_remove_peer(struct transport *t, uint32_t peer);

/*
 * Queues a frame: `head` is copied, each part's bytes are borrowed from `owners[i]`, of which a
 * reference is taken until written. An owner that is NULL stands for bytes that live as long as the
 * transport. Small parts are copied, without a reference. A queue that is half empty has room for a
 * frame of any size, so it may exceed queue_bytes_max by one frame.
 * Errors: ERR_NOT_FOUND (no such peer), ERR_CLOSED (not connected: dropped), ERR_LIMIT (queue full:
 * dropped), ERR_TOO_LARGE (above TRANSPORT_FRAME_MAX).
 */
int transport_send(struct transport *t, uint32_t peer, enum transport_lane lane, struct bytes head,
                   const struct bytes *parts, struct blob *const *owners, uint32_t count) MUST_USE;

/* Writes what was queued; the owner calls it once per loop turn. */
void transport_flush(struct transport *t);

/* Dials all peers again, at once, so that each hears the hello of this node as it is now, and
 * answers. A connection that has not said hello yet is left alone: it will say the newest. */
void transport_redial(struct transport *t);

/* Tests whether a new connection reaches a connected peer. The two exchange hellos on a probe,
 * which is a connection that neither end keeps. Only on_hello hears of the answer. The answer does
 * not say whether the peer would accept a connection that stays. */
void transport_probe(struct transport *t, uint32_t peer);

/* Dials a connected peer again, as if the link had broken for this reason. */
void transport_disconnect(struct transport *t, uint32_t peer, const char *reason);

/* The peer has shown that it runs: ends a back-off from it after reconnect_min_ms at the latest. */
void transport_hurry(struct transport *t, uint32_t peer);

/* Whether frames to the peer are queued rather than dropped now. */
bool transport_connected(const struct transport *t, uint32_t peer);

/* Whether urgent frames to the peer have a connection of their own now. */
bool transport_has_urgent_lane(const struct transport *t, uint32_t peer);

void transport_stats(const struct transport *t, struct transport_stats *ret_stats);

/* Closes everything; on_closed (NULL legal) is called from the loop when the last handle is gone
 * and t is freed. No other callback comes after this call. Call it once. */
void transport_close(struct transport *t, void (*on_closed)(void *ctx), void *ctx);

#endif
