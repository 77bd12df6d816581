/*
 * link_news.h - what the driver of an engine knows about messages that are still on their way.
 *
 * An engine sees only whole messages, and a large one may need minutes on a slow link. With this
 * news, a timeout for a payload does not run out while bytes arrive. The news is optional, is not
 * part of the library, and safety does not depend on it. It is kept in the engine's flows.
 */
#ifndef SYNOD_CONSENSUS_LINK_NEWS_H
#define SYNOD_CONSENSUS_LINK_NEWS_H

#include "consensus/engine.h"

/* Replaces the news about the link to this node. A node that is not a voter is ignored. */
void consensus_link_news(struct consensus *c, uint32_t node, struct flow_news news);

/* Returns a bitmap by rank of the peers from which a part of a message has come in this time. */
uint64_t engine_arriving(const struct engine *e, uint64_t within_us);
/* Returns a bitmap by rank of the peers to or from which a large message is under way. */
uint64_t engine_carrying(const struct engine *e);

/* Whether one of these peers, a bitmap by rank, may still deliver a payload that has been awaited
 * since this time. */
bool engine_awaits_payload(const struct engine *e, uint64_t peers, uint64_t since_us);

#endif
