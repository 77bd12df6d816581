/*
 * sim_link.h - one direction between two simulated nodes: what waits to be sent, and what is on the
 * wire.
 *
 * A link has an urgent lane and a bulk lane. Each is a TCP connection: its messages arrive in
 * order, and if it breaks, it loses the end of its stream. Either lane may overtake the other. Both
 * share the link's bandwidth and the buffer of its slowest router. So an urgent message waits for
 * the bulk data in that buffer, and then goes ahead of the rest, even in the middle of a message.
 *
 * A node's links may share a network card. Those that have data get equal shares, and a slower link
 * leaves its rest to the others (max-min fairness). A datagram keeps its planned time of arrival.
 *
 * This file knows no events, no nodes and no faults. sim_network.c adds those.
 */
#ifndef SYNOD_LAB_SIM_SIM_LINK_H
#define SYNOD_LAB_SIM_SIM_LINK_H

#include "base/blob.h"
#include "base/list.h"
#include "kv/replica/replica.h"
#include "lab/run/run.h"
#include "lab/run/tcp_loss.h"

/* A message on its way: as bytes or as an object. */
struct flight {
    struct list_node node; /* in lane.flights, if it travels in order */
    struct blob *wire;
    struct message *message;
    struct envelope envelope;
    uint32_t to;       /* an id */
    uint64_t number;   /* COUNT_MESSAGES when it was sent; the same in each copy */
    uint64_t size;     /* bytes of its frame */
    uint64_t sent_us;  /* when a bulk message was given to the link */
    uint64_t left_us;  /* when its last byte leaves the sender */
    uint64_t delay_us; /* from then until it arrives */
    enum message_lane lane;
    struct tcp_fate fate;
    bool clogged; /* it was sent while the link was clogged */
};

struct lane {
    struct list flights;  /* owned; in order */
    uint64_t bytes;       /* of these flights */
    uint64_t free_us;     /* when the last byte that was sent so far leaves */
    uint64_t datagram_us; /* when the last byte of its datagrams leaves */
    bool blocked;         /* a message that cannot get through holds up all that follow it */
    uint64_t arrival_us;  /* the latest arrival that was planned */
    struct tcp_sender tcp;
    struct flight *lost_tail; /* This flight was lost, and no later one has shown that; or NULL. */
};

struct link {
    struct link_state state;
    struct lane lanes[2]; /* by enum message_lane; the free_us of the bulk lane counts both */
    uint64_t card_share;  /* the bytes a second that the sender's card allows this link */
    uint64_t wake_us;     /* of the pending EVENT_LINK; 0: there is none */
    uint32_t wake_number; /* of that event; events with other numbers are void */
    uint64_t reset_us;    /* when TCP gives up the blocked lanes; 0: none is blocked */
    bool lost;            /* it has lost messages, and the sender has not been told */
    bool broken;          /* the receiver must be told, too, because the connections are new */
};

void sim_flight_free(struct flight *flight); /* flight may be NULL */

void link_init(struct link *link, const struct link_state *state);
void link_release(struct link *link);

/* Changes the state. What has not left yet is sent at the new rate. */
void link_change(struct link *link, const struct link_state *state, uint64_t now_us);

/* Divides the card of the scenario among one node's links, which are indexed by their receivers.
 * `sending` is a link that is about to get a message, or NULL. Returns when the next link runs out
 * of data, which changes the shares, or UINT64_MAX if all are idle. */
uint64_t card_divide(const struct scenario *s, struct link *links, const struct link *sending,
                     uint64_t now_us);

/* Returns how many bytes of one lane the sender still has to keep. */
uint64_t link_backlog(const struct link *link, enum message_lane which, uint64_t now_us);

/* Takes the flight's share of the bandwidth, and sets its left_us. */
void link_transmit(struct link *link, struct flight *flight, uint64_t now_us);

/* Puts a flight that has its left_us at the end of its lane. The link then owns it. */
void link_insert_take(struct link *link, struct flight *flight);

/* Returns when the flight arrives, unless an earlier one holds it up. */
uint64_t link_due_us(const struct link *link, const struct flight *flight);

/* Returns when the next flight arrives; UINT64_MAX if both lanes are empty. */
uint64_t link_next_us(const struct link *link);

/* Whether bytes of a bulk message are arriving now, and its end is still to come. */
bool link_delivers_fragment(const struct link *link, uint64_t now_us);

/* Takes the flight that arrives next out of its lane; there is one. The caller frees it. */
struct flight *link_detach(struct link *link);

/* Breaks both connections: of each lane, only what is due by kept_us stays, and only if it has
 * left. Returns how many messages are lost. */
uint64_t link_break(struct link *link, uint64_t kept_us, uint64_t now_us);

#endif
