/*
 * server_context.h - what the modules of a running node share: its options, its data directory, its
 * replica, and the error that ends this run. Only the loop's thread may use it.
 */
#ifndef SYNOD_KV_SERVER_SERVER_CONTEXT_H
#define SYNOD_KV_SERVER_SERVER_CONTEXT_H

#include "kv/server/server.h"
#include "net/address.h"

struct server_tls;
struct uv_loop_s;

enum { REASON_SIZE = 1024 };

/* An address at which the node listens. */
struct server_place {
    struct address_text host; /* numeric */
    uint16_t port;
};

struct server_context {
    const struct server_options *options; /* a reload changes them in place */
    struct uv_loop_s *loop;
    struct datadir *dir;
    struct replica *replica;
    struct server_tls *peer_tls;   /* the certificates for peers */
    struct server_tls *client_tls; /* those for clients */
    char name[MEMBER_TEXT_SIZE];   /* of this member */
    uint64_t tick_us;              /* the time that the replica was told last */
    struct error error;            /* the first fatal error; then the next turn ends the run */
};

/* Microseconds of the monotonic clock. Any thread. */
uint64_t server_now_us(void);

/* Tells the replica the time if the loop has slept. Otherwise a follower would count its timeout
 * from the heartbeat before the one that it hears. */
void server_wake(struct server_context *c);

/* Stops the node for this cause. Only the first call counts: it returns the error, so that the
 * caller can add advice, and later calls return NULL. */
struct error *server_fail(struct server_context *c, int err, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Calls server_fail with the message for a fatal error of the replica. */
void server_fail_replica(struct server_context *c, int err);

#endif
