/*
 * secret.h - a random number of this process, which shapes its hash tables and random trees.
 *
 * Clients choose ids and keys. If they knew the shape, they could choose those that make every
 * search slow. The shape decides nothing that nodes must agree on. The simulator and the tests
 * leave the number at 0, so their runs repeat. Never show it, or anything that follows from it.
 */
#ifndef SYNOD_BASE_HASH_SECRET_H
#define SYNOD_BASE_HASH_SECRET_H

#include <stdint.h>

#include "base/bytes.h"

/* Only a main sets it, before there is a map or a second thread. */
extern uint64_t process_secret;

/* Hashes a key that a client has chosen. hash64_bytes will not do for that, because it is easy to
 * make any number of keys that collide under every seed. */
uint64_t secret_hash(struct bytes key);

#endif
