/*
 * transport_end.h - nodes that record what their transport tells them, and strangers whose part the
 * test plays, over loopback sockets on one loop. Nothing sleeps and no time is measured: a test
 * runs the loop until a condition holds.
 *
 * All of them live until the tear-down, which fails when a handle stays open.
 */
#ifndef SYNOD_TESTS_SUPPORT_TRANSPORT_END_H
#define SYNOD_TESTS_SUPPORT_TRANSPORT_END_H

#include "base/buf.h"
#include "net/peer/transport.h"
#include "net/tls/tls.h"

enum { FRAME_MAX = 4 * 1024 * 1024, STRANGERS_MAX = 64, KEYS_COUNT = 4 };

/* An id that nobody accepts in a hello. */
#define NOBODY UINT32_MAX

struct end {
    struct transport *t; /* NULL when closed */
    struct transport_options options;
    uint32_t frames;
    uint64_t body_bytes;
    uint32_t last_peer;
    struct buf last; /* the latest body */
    uint32_t hellos; /* said */
    uint32_t answers; /* heard from nodes that this one has dialled */
    uint32_t last_to;
    uint8_t last_key[TLS_KEY_SIZE];
    uint32_t ups;
    uint32_t downs;
    uint32_t losses;
    uint32_t frames_before_loss; /* how many frames it had at the latest loss */
    char reason[128];
    uint32_t refused;
    char refused_reason[128];
    bool refuse_frames;
    bool close_in_frame;
};

/* The other end of a connection. */
struct stranger {
    int fd; /* 0: free */
    bool speaks_tls;
    bool deaf;   /* does not read */
    bool closed; /* by the node */
    struct tls tls;
    struct buf out; /* to be sent */
    struct buf heard;
};

extern struct tls_identity *transport_keys[KEYS_COUNT]; /* of node i: i % KEYS_COUNT */
extern struct stranger strangers[STRANGERS_MAX];

/* For TEST_GROUP and TEST_FIXTURE. */
int transport_group_setup(void **state);
int transport_group_teardown(void **state);
int transport_setup(void **state);
int transport_teardown(void **state);

/* One turn of the loop and of the strangers. */
void turn(void);
#define run_until(condition)                                                                       \
    do {                                                                                           \
        while (!(condition)) {                                                                     \
            turn();                                                                                \
        }                                                                                          \
    } while (0)

/* ---- Nodes ---- */

struct uv_loop_s *transport_loop(void);

/* A node that is not open yet, so that its options can be changed. */
struct end *end_new(uint32_t id);
void end_open(struct end *n);
/* Both, on 127.0.0.1. */
struct end *end_start(uint32_t id);
/* Closes the transport and waits until it is gone. */
void end_stop(struct end *n);

void end_dial(struct end *from, uint32_t id, const char *host, uint16_t port);
/* Two nodes, 1 and 2, each with a connection to the other. */
void start_two(struct end **ret_a, struct end **ret_b);

int send_to(struct end *n, uint32_t peer, const char *text);
struct transport_stats stats_of(const struct end *n);

/* ---- Strangers ---- */

/* Connects from 127.0.0.`host`, and says nothing. */
struct stranger *stranger_dial(const struct end *n, uint8_t host);
/* A port at which the kernel answers; the next two accept there, and close it. */
int listen_raw(uint16_t *ret_port);
struct stranger *stranger_accept(int listener);
void listen_end(int listener);

void stranger_begin_tls(struct stranger *s, const struct tls_identity *key, bool accepted);
void stranger_say(struct stranger *s, struct bytes body);
/* Waits for the handshake; false when the node has closed the connection. */
bool stranger_say_hello(struct stranger *s, uint32_t id);
/* As a peer of this id would, with key 0. */
struct stranger *stranger_greet(const struct end *n, uint32_t id);
void stranger_free(struct stranger *s);

/* Node 2 as `a` finds it: it greets and then reads nothing. */
struct stranger *start_deaf_peer(struct end *a);

/* ---- Lanes ---- */

/* Node 1, which dials node 2 at a port where the test accepts. */
struct dialler {
    struct end *node;
    int listener;
    struct stranger *bulk;
};

/* Opens a new node with an urgent lane, and returns when its bulk lane is up. */
struct dialler start_dialler(struct end *n);
struct stranger *accept_urgent_lane(const struct dialler *d, uint32_t key);
struct stranger *say_urgent_hello(struct stranger *s);

#endif
