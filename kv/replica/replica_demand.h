/*
 * replica_demand.h - lets nodes tell each other how little their most modest clients ask for.
 *
 * All nodes write into one log, so a flood at one node slows the clients of all. A node learns here
 * that it should hold back its greedy clients for a client of another node.
 */
#ifndef SYNOD_KV_REPLICA_REPLICA_DEMAND_H
#define SYNOD_KV_REPLICA_REPLICA_DEMAND_H

#include <stdint.h>

struct replica;

/* Sets the number that this node's gossip carries; 0 means that it has no such client. Returns the
 * lowest number above 0 among the peers that it hears, or 0. */
uint8_t replica_exchange_demand(struct replica *r, uint8_t own);

#endif
