/*
 * stop_signs.h - configurations and signed stop-signs, for tests that play a peer which tells of a
 * change. Member `id` has the key node_key_of(id).
 *
 *     struct configuration next = successor_of(&founders);
 *     next.cluster_id++;                                      whatever the peer lies about
 *     struct stop_sign sign = signed_by(2, &next, 7);         node 2 says: slot 7 holds it
 */
#ifndef SYNOD_TESTS_SUPPORT_STOP_SIGNS_H
#define SYNOD_TESTS_SUPPORT_STOP_SIGNS_H

#include "consensus/message.h"
#include "consensus/stop_sign.h"

/* Returns configuration 0 of the voters 1, 2 and 3, which run Raft. */
struct configuration three_founders(void);

/* Returns the next configuration, with the same members and with node 2 as its first leader. */
struct configuration successor_of(const struct configuration *now);

/* Returns the configuration that a repair at the member `survivor` forces after `now` (C9). */
struct configuration repair_of(const struct configuration *now, uint32_t survivor);

/* Adds the node `id` to the configuration, as the member of the highest rank. */
void member_append(struct configuration *c, uint32_t id, enum suffrage suffrage);

/* Returns the stop-sign that begins `next` in slot `index`, with the signature of `signer`. This
 * module owns the values that it hands out, and keeps the last 64. */
struct stop_sign signed_by(uint32_t signer, const struct configuration *next, uint64_t index);

/* Returns the entry in which a message carries the stop-sign. This module owns its value. */
struct entry stop_sign_entry(const struct stop_sign *sign);

#endif
