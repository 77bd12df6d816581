/*
 * sim_card.h - the network card of a simulated node, which limits what its links send together.
 *
 * The links that have data to send get equal shares of the card. A link that is slower than its
 * share leaves the rest to the others (max-min fairness). Receiving is not limited.
 */
#ifndef SYNOD_LAB_SIM_SIM_CARD_H
#define SYNOD_LAB_SIM_SIM_CARD_H

#include "lab/sim/sim_link.h"

/* Divides the card of the scenario among one node's links, which are indexed by their receivers.
 * `sending` is a link that is about to get a message, or NULL. Returns when the next link runs out
 * of data, which changes the shares, or UINT64_MAX if all are idle. */
uint64_t card_divide(const struct scenario *s, struct link *links, const struct link *sending,
                     uint64_t now_us);

#endif
