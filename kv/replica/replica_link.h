/*
 * replica_link.h - what a pump tells the replica about its links to peers.
 */
#ifndef SYNOD_KV_REPLICA_REPLICA_LINK_H
#define SYNOD_KV_REPLICA_REPLICA_LINK_H

#include <stdint.h>

struct replica;

/* The link to or from this peer may have lost messages, because it broke or its queue was full, and
 * it works again. A needless call costs only a few small probes. */
void replica_link_lost(struct replica *r, uint32_t peer);

/* The peer's process has ended: see consensus_peer_down. */
void replica_peer_down(struct replica *r, uint32_t peer);

/* A part of a message has arrived in this peer's bulk lane, so that link is not blocked. */
void replica_fragment_arrived(struct replica *r, uint32_t peer);

/* A turn of the event loop took this long. A busy loop makes all links look slow. */
void replica_turn_took(struct replica *r, uint64_t time_us);

#endif
