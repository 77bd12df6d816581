/*
 * send_limit.h - how many bytes one TCP connection may have in the kernel and on a long path.
 *
 * TCP finds the rate of a path by overfilling the queue of its slowest router. The urgent lane
 * shares that queue, and on a long path it needs more than an election timeout to repair a loss. So
 * a connection writes only what the path delivers in a little more than its shortest round trip.
 * The rest waits in the transport's queue. The windows of consensus/flow.h cannot do that, because
 * they count whole messages, and one value may be several times as large as the router's queue.
 *
 * Linux remembers the shortest round trip for five minutes, so a route that has become longer looks
 * like a queue. A probe tells the two apart, much as in BBR: for a few round trips, the connection
 * sends a little less than fills the path. A queue of its own then shrinks. If the round trip stays
 * as it was, it counts as the shortest from then on.
 */
#ifndef SYNOD_NET_PEER_SEND_LIMIT_H
#define SYNOD_NET_PEER_SEND_LIMIT_H

#include <stdint.h>

enum { SEND_LIMIT_POLL_MS = 4 }; /* a connection without room asks again after this time */

/* What the kernel knows of a connection. All zeros: nothing. */
struct tcp_path {
    uint64_t unacknowledged; /* bytes that were written, whether or not they have left */
    uint64_t rate;           /* bytes a second that were delivered lately */
    uint64_t shortest_us;    /* round trip */
    uint64_t smoothed_us;    /* round trip */
    bool window_closed;      /* Bytes wait for the receiver to read, and none are in flight. */
};

/* All zeros is a new connection. */
struct send_limit {
    uint64_t rates[2];  /* the highest rate in this period, and in the one before */
    uint64_t period_ms; /* when this period began */
    uint64_t longer_us; /* The shortest round trip since a probe found a longer route, or 0. */
    uint64_t asked_ms;  /* The time of the last call. */
    uint64_t calm_ms;   /* The last time at which the path had no queue, or was idle. */
    struct {
        uint64_t end_ms;    /* This is 0 unless a probe runs. */
        uint64_t before_us; /* The smoothed round trip at the start. */
        uint64_t limit;
    } probe;
};

/* Asks the kernel about a TCP socket. */
struct tcp_path tcp_path_of(int fd);

/* Returns how many bytes may be written before the next call; 0: none now. */
uint64_t send_limit_room(struct send_limit *l, struct tcp_path path, uint64_t now_ms);

#endif
