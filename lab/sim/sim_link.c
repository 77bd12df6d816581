/*
 * sim_link.c - see sim_link.h.
 */
#include "lab/sim/sim_link.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"

enum {
    SECOND_US = 1000000,
    PACKET_BYTES = 1500,
    ROUTER_BUFFER_US = 50000, /* how long the slowest router takes to send a full buffer */
};

static struct flight *flight_of(struct list_node *node)
{
    /* NOLINTNEXTLINE(bugprone-casting-through-void): container_of has no other way in C. */
    return list_entry(node, struct flight, node);
}

static uint64_t rate_of(const struct link *link)
{
    return u64_min(link->state.rate, link->card_share);
}

static uint64_t wire_us(const struct link *link, uint64_t size)
{
    return size * SECOND_US / rate_of(link);
}

static struct flight *unlink_flight(struct link *link, struct list_node *node)
{
    struct flight *flight = flight_of(node);
    list_remove(node);
    struct lane *lane = &link->lanes[flight->lane];
    lane->bytes -= flight->size;
    if (lane->lost_tail == flight) {
        lane->lost_tail = NULL;
    }
    return flight;
}

void sim_flight_free(struct flight *flight)
{
    if (flight == NULL) {
        return;
    }
    blob_unref(flight->wire);
    message_free(flight->message);
    free(flight);
}

void link_init(struct link *link, const struct link_state *state)
{
    *link = (struct link) {.state = *state, .card_share = UINT64_MAX};
    list_init(&link->lanes[LANE_URGENT].flights);
    list_init(&link->lanes[LANE_BULK].flights);
}

void link_release(struct link *link)
{
    (void) link_break(link, 0, 0); /* nobody counts the losses any more */
}

void link_change(struct link *link, const struct link_state *state, uint64_t now_us)
{
    bool same_rate = state->rate == link->state.rate;
    link->state = *state;
    if (same_rate) {
        return;
    }
    uint64_t free_us = now_us;
    for (struct lane *lane = link->lanes; lane <= &link->lanes[LANE_BULK]; lane++) {
        LIST_FOR_EACH(&lane->flights, node) {
            struct flight *flight = flight_of(node);
            if (flight->left_us > now_us) {
                free_us += wire_us(link, flight->size);
                flight->left_us = free_us;
            }
        }
        lane->free_us = free_us;
    }
}

/* Moves a time at which some byte would have left at old_rate to when it leaves now. */
static void retime(const struct link *link, uint64_t old_rate, uint64_t *at_us, uint64_t now_us)
{
    if (*at_us > now_us) {
        *at_us = now_us + ((((*at_us - now_us) * old_rate) + (rate_of(link) / 2)) / rate_of(link));
    }
}

/* Sends the bytes that have not left yet at the rate that this share of the card allows. */
static void link_limit(struct link *link, uint64_t card_share, uint64_t now_us)
{
    const uint64_t old_rate = rate_of(link);
    link->card_share = card_share;
    if (rate_of(link) == old_rate) {
        return;
    }
    for (struct lane *lane = link->lanes; lane <= &link->lanes[LANE_BULK]; lane++) {
        LIST_FOR_EACH(&lane->flights, node) {
            retime(link, old_rate, &flight_of(node)->left_us, now_us);
        }
        retime(link, old_rate, &lane->free_us, now_us);
    }
}

uint64_t link_backlog(const struct link *link, enum message_lane which, uint64_t now_us)
{
    const struct lane *lane = &link->lanes[which];
    if (!link->state.reorder) {
        return lane->bytes; /* TCP keeps what the receiver has not taken */
    }
    return (lane->free_us - u64_min(lane->free_us, now_us)) * rate_of(link) / SECOND_US;
}

void link_transmit(struct link *link, struct flight *flight, uint64_t now_us)
{
    struct lane *urgent = &link->lanes[LANE_URGENT];
    struct lane *bulk = &link->lanes[LANE_BULK];
    uint64_t takes_us = wire_us(link, flight->size);
    uint64_t idle_us = u64_max(bulk->free_us, now_us);
    bulk->free_us = idle_us + takes_us;
    if (flight->lane == LANE_BULK) {
        flight->left_us = bulk->free_us;
        flight->sent_us = now_us;
        if (link->state.reorder && flight->size > PACKET_BYTES) {
            bulk->datagram_us = flight->left_us;
        }
        return;
    }
    uint64_t begin_us = u64_max(urgent->free_us, u64_min(idle_us, now_us + ROUTER_BUFFER_US));
    urgent->free_us = begin_us + takes_us;
    flight->left_us = urgent->free_us;
    for (struct list_node *node = bulk->flights.head.prev;
         node != &bulk->flights.head && flight_of(node)->left_us > begin_us; node = node->prev) {
        flight_of(node)->left_us += takes_us;
    }
}

void link_insert_take(struct link *link, struct flight *flight)
{
    list_push_back(&link->lanes[flight->lane].flights, &flight->node);
    link->lanes[flight->lane].bytes += flight->size;
}

uint64_t link_due_us(const struct link *link, const struct flight *flight)
{
    return u64_max(flight->left_us, flight->clogged ? link->state.clog_until_us : 0) +
           flight->delay_us;
}

static uint64_t lane_next_us(const struct link *link, enum message_lane lane)
{
    struct list_node *first = list_first(&link->lanes[lane].flights);
    return first == NULL ? UINT64_MAX : link_due_us(link, flight_of(first));
}

uint64_t link_next_us(const struct link *link)
{
    return u64_min(lane_next_us(link, LANE_URGENT), lane_next_us(link, LANE_BULK));
}

bool link_delivers_fragment(const struct link *link, uint64_t now_us)
{
    const struct lane *bulk = &link->lanes[LANE_BULK];
    struct list_node *first = list_first(&bulk->flights);
    if (link->state.cut || link->state.clog_until_us > now_us) {
        return false;
    }
    if (first == NULL) {
        return bulk->datagram_us > now_us;
    }
    const struct flight *flight = flight_of(first);
    return flight->size > PACKET_BYTES && flight->sent_us + flight->delay_us <= now_us &&
           now_us < link_due_us(link, flight);
}

struct flight *link_detach(struct link *link)
{
    bool bulk = lane_next_us(link, LANE_BULK) < lane_next_us(link, LANE_URGENT);
    return unlink_flight(link, list_first(&link->lanes[bulk ? LANE_BULK : LANE_URGENT].flights));
}

uint64_t link_break(struct link *link, uint64_t kept_us, uint64_t now_us)
{
    uint64_t count = 0;
    for (struct lane *lane = link->lanes; lane <= &link->lanes[LANE_BULK]; lane++) {
        bool broken = false;
        LIST_FOR_EACH_SAFE(&lane->flights, node, after) {
            const struct flight *flight = flight_of(node);
            broken = broken || flight->left_us > now_us || link_due_us(link, flight) > kept_us;
            if (broken) {
                sim_flight_free(unlink_flight(link, node));
                count++;
            }
        }
        lane->free_us = now_us;
        lane->blocked = false;
        lane->tcp = (struct tcp_sender) {0};
    }
    link->reset_us = 0;
    return count;
}

static uint64_t fair_share(const struct scenario *s, const struct link *links,
                           const struct link *sending, uint64_t now_us)
{
    uint64_t share = 0;
    for (;;) { /* Each round raises the share by what the slower links leave unused. */
        uint64_t spare = s->card_rate;
        uint32_t limited = 0;
        for (const struct link *link = links + 1; link <= links + s->nodes; link++) {
            const bool busy = link == sending || link->lanes[LANE_BULK].free_us > now_us;
            if (busy && link->state.rate <= share) {
                spare -= link->state.rate;
            } else if (busy) {
                limited++;
            }
        }
        if (limited == 0) {
            return s->card_rate;
        }
        if (spare / limited == share) {
            return u64_max(share, 1);
        }
        share = spare / limited;
    }
}

uint64_t card_divide(const struct scenario *s, struct link *links, const struct link *sending,
                     uint64_t now_us)
{
    ASSERT(s->card_rate > 0);
    const uint64_t share = fair_share(s, links, sending, now_us);
    uint64_t next_us = UINT64_MAX;
    for (struct link *link = links + 1; link <= links + s->nodes; link++) {
        const bool was_busy = link->lanes[LANE_BULK].free_us > now_us;
        link_limit(link, share, now_us);
        if (was_busy) {
            next_us = u64_min(next_us, link->lanes[LANE_BULK].free_us);
        }
    }
    return next_us;
}
