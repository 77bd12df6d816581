/*
 * proxy_internal.h - what the files of the proxy share: proxy.c has the links, proxy_conn.c the
 * connections on them and the bytes that wait.
 */
#ifndef SYNOD_LAB_REAL_PROXY_INTERNAL_H
#define SYNOD_LAB_REAL_PROXY_INTERNAL_H

#include "base/list.h"
#include "base/rng.h"
#include "lab/real/proxy.h"

enum {
    PROXY_READ_MAX = 64 << 10, /* bytes of one read */
    PROXY_CONNS_MAX = 64,      /* open on one link; more are reset at once */
};

/* The ways through a connection. */
enum {
    PROXY_MESSAGES, /* from the end that dialled */
    PROXY_ANSWERS,
    PROXY_WAYS,
};

struct proxy;
struct proxy_conn;

/* What the connections of a link share, for each way. */
struct proxy_line {
    uint64_t free_us; /* when it has sent what it is sending */
    uint64_t held;    /* bytes that wait */
};

struct proxy_link {
    struct proxy *proxy;
    uint32_t to;
    bool gate; /* See proxy_options.identify. */
    uint16_t port; /* of the listener */
    struct link_state state;
    struct link_stats stats;
    struct proxy_line lines[PROXY_WAYS];
    struct list conns; /* struct proxy_conn */
    uint32_t conns_count;
};

/* A look at all links for what is due, no later than at_us; proxy.c. */
void proxy_wake(struct proxy *p, uint64_t at_us);
uint64_t proxy_now(const struct proxy *p);
struct rng *proxy_rng(struct proxy *p);
struct uv_loop_s *proxy_loop(struct proxy *p);
uint8_t *proxy_scratch(struct proxy *p); /* PROXY_READ_MAX bytes for one read */
uint16_t proxy_peer_port(const struct proxy *p, uint32_t node);
/* Returns the link for a connection that has sent `first` to a gate, or NULL to refuse it. */
struct proxy_link *proxy_identify(struct proxy_link *gate, struct bytes first);
/* Handles that keep the proxy alive. */
void proxy_hold(struct proxy *p);
void proxy_drop(struct proxy *p);

/* Takes a connection from the listener; it belongs to the link from then on. */
struct uv_stream_s;
void proxy_conn_accept(struct proxy_link *link, struct uv_stream_s *listener);

/* Passes on what is due; gives the time to come back at the latest, UINT64_MAX: when something
 * happens. It may end the connection. */
uint64_t proxy_conn_run(struct proxy_conn *c, uint64_t now_us);

/* Reads, or reads no more, as the state and the bytes that wait want it. */
void proxy_conn_update(struct proxy_conn *c);

/* The link loses less from now on, so the chunks that it has lost arrive sooner. */
void proxy_conn_loss_ends(struct proxy_conn *c, uint64_t now_us);

/* Ends it at both sides, with a reset. */
void proxy_conn_reset(struct proxy_conn *c);

struct proxy_conn *proxy_conn_of(struct list_node *node);

#endif
