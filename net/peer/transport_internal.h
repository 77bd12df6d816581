/*
 * transport_internal.h - what the files of the transport share.
 *
 *     transport.c         the interface, listening, the table of links
 *     transport_link.c    dialling one peer: resolve, connect, greet, add the urgent lane
 *     transport_accept.c  connections that others dialled: who is let in, and when
 *     transport_conn.c    one connection, whoever dialled it: TLS, frames in and out, hellos
 */
#ifndef SYNOD_NET_PEER_TRANSPORT_INTERNAL_H
#define SYNOD_NET_PEER_TRANSPORT_INTERNAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/blob.h"
#include "base/buf.h"
#include "base/bytes.h"
#include "base/err.h"
#include "base/list.h"
#include "base/rng.h"
#include "net/address.h"
#include "net/peer/send_limit.h"
#include "net/peer/transport.h"
#include "net/tls/tls.h"

struct uv_tcp_s;

enum { READ_SIZE = 64 * 1024, HOMES_COUNT = 64 };

/* What all connections of a transport share. The buffers are for the length of one call. */
struct transport_shared {
    struct uv_loop_s *loop;
    struct transport_options options; /* without the borrowed text */
    struct transport_stats stats;
    struct porter *porter;
    struct rng rng;
    uint64_t homes[HOMES_COUNT]; /* origins of the addresses dialled last, by peer; 0: none */
    bool closing;
    uint32_t pending; /* handles and requests that a callback of libuv still refers to */
    void (*on_idle)(struct transport_shared *shared); /* pending is 0 and closing */
    struct buf out;                                   /* encrypted, to be written */
    uint8_t record[TLS_RECORD_SIZE];                  /* small parts, to be encrypted together */
    uint8_t plain[TLS_RECORD_SIZE];                   /* decrypted */
    uint8_t read[READ_SIZE];                          /* received */
};

/* Takes or drops a share in the life of the transport. */
void transport_hold(struct transport_shared *shared);
void transport_drop(struct transport_shared *shared);

/* Makes sure that transport_flush runs within SEND_LIMIT_POLL_MS. */
void transport_flush_soon(struct transport_shared *shared);

/* An address without its port, as a number: equal for those of one host, and not 0. An IPv6 host
 * has a whole network of addresses. */
uint64_t transport_origin(const struct sockaddr *address);

/* ---- transport_conn.c */

struct conn;

/* Callbacks to the owner of a connection, which may close it in each of them. */
struct conn_events {
    /* Dialled: it is connected. Accepted: the first bytes are there. conn_begin starts TLS. */
    void (*on_ready)(void *owner);
    void (*on_secured)(void *owner);                  /* the handshake is over: conn_key */
    void (*on_frame)(void *owner, struct blob *body); /* borrowed */
    /* It is of no use any more; the owner closes it. reason: as for on_link; NULL: the other end
     * has closed it. */
    void (*on_lost)(void *owner, const char *reason);
    void (*on_fragment)(void *owner); /* a read has completed no frame; may be NULL */
    bool (*is_member)(void *owner);   /* as in transport_options; may be NULL */
};

/* A connection without the other end; NULL when there is no handle for it. */
struct conn *conn_new(struct transport_shared *shared, const struct conn_events *events,
                      void *owner);

/* Each returns an error of libuv. */
int conn_dial(struct conn *c, const struct sockaddr *address) MUST_USE;
int conn_accept(struct conn *c, struct uv_tcp_s *listener) MUST_USE;

void conn_begin(struct conn *c);

/* Says whether TCP gives the connection up if it waits for options.connect_timeout_ms, be it for an
 * acknowledgment or for a closed window. After conn_begin it does. */
void conn_limit_silence(struct conn *c, bool limits);

struct tcp_path conn_path(const struct conn *c);

/* Closes it: no callback comes any more, queued frames are lost, and it frees itself. Until the
 * callback returns in which the owner did so, conn_closed may be asked. */
void conn_close(struct conn *c);
bool conn_closed(const struct conn *c);

/* Whether the other machine has answered the dial with a reset, as when nobody listens. */
bool conn_refused(const struct conn *c);

/* Whether TCP has given the connection up (conn_limit_silence). */
bool conn_timed_out(const struct conn *c);

const uint8_t *conn_key(const struct conn *c);

/* The address of the other end; false: it has gone. */
bool conn_address(const struct conn *c, struct sockaddr_storage *ret_address);

/* Says who this node is. `to`: as for make_hello. `welcome`: this end takes the other one's frames.
 * Errors: those of make_hello, ERR_LIMIT (too large). */
int conn_say_hello(struct conn *c, uint32_t to, bool welcome) MUST_USE;

/* Hears the other end's. `dialled`: as in the greeting. Errors: those of on_hello, ERR_MALFORMED,
 * ERR_CLOSED (it is not welcome there, without a reason that on_hello would know); `why` has a
 * reason. */
int conn_hear_hello(struct conn *c, const struct blob *body, uint32_t dialled, uint32_t *ret_peer,
                    struct buf *why) MUST_USE;

/* Both ends of an urgent lane say a fixed hello, because the bulk lane has carried the owners'. The
 * key that each end has proved ties the two lanes together. */
void conn_say_urgent_hello(struct conn *c);
bool conn_is_urgent_hello(const struct blob *body);

/* Sends an empty frame, unless frames are queued. */
void conn_keep_alive(struct conn *c);

/* After the hellos: takes frames as large as the options allow. */
void conn_trust(struct conn *c);

/* As transport_send, but for ERR_NOT_FOUND, and as transport_flush. */
int conn_send(struct conn *c, struct bytes head, const struct bytes *parts,
              struct blob *const *owners, uint32_t count) MUST_USE;
void conn_flush(struct conn *c);

/* True once after conn_send has dropped frames, as soon as the queue is half empty again. */
bool conn_take_loss(struct conn *c);

/* ---- transport_link.c */

struct link {
    struct list_node node; /* in the transport's list of peers */
    uint32_t peer;
};

/* Starts to connect in the next turn of the loop. The caller links it into its list. */
struct link *link_new(struct transport_shared *shared, const struct transport_peer *peer);

/* As transport_send, transport_flush, transport_redial and transport_hurry. */
int link_send(struct link *link, enum transport_lane lane, struct bytes head,
              const struct bytes *parts, struct blob *const *owners, uint32_t count) MUST_USE;
void link_flush(struct link *link);
void link_redial(struct link *link);
void link_hurry(struct link *link);

/* As transport_probe and transport_disconnect. The link has to be connected. */
void link_probe(struct link *link);
void link_disconnect(struct link *link, const char *reason);

bool link_connected(const struct link *link);
bool link_has_urgent_lane(const struct link *link);

/* Closes and frees `link`, which is in no list any more, when libuv has let go of it. */
void link_close(struct link *link);

/* ---- transport_accept.c */

struct porter;

/* Takes what the listeners accept from now on. It never fails. */
struct porter *porter_new(struct transport_shared *shared);

/* For the listener's callback: somebody is there. */
void porter_connection(struct porter *p, struct uv_tcp_s *listener);

/* Whether a connection that this peer has dialled is open. */
bool porter_has_peer(const struct porter *p, uint32_t peer);

/* Closes what this peer has dialled. */
void porter_close_peer(struct porter *p, uint32_t peer);

/* Closes all, and frees `p` when libuv has let go of it. */
void porter_close(struct porter *p);

#endif
