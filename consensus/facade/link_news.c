/* link_news.c - see link_news.h. */
#include "consensus/link_news.h"

#include "consensus/facade/consensus_internal.h"

void consensus_link_news(struct consensus *c, uint32_t node, struct flow_news news)
{
    const int rank = membership_rank(&c->engine->options.members, node);
    if (rank >= 0) {
        c->engine->flows[rank].news = news;
    }
}

static uint64_t recent(const struct engine *e, bool arriving, uint64_t within_us)
{
    uint64_t set = 0;
    for (uint32_t rank = 0; rank < e->options.members.count; rank++) {
        const struct flow_news *news = &e->flows[rank].news;
        const uint64_t at_us = arriving ? news->arriving_us : news->carrying_us;
        if (at_us != 0 && e->now_us <= at_us + within_us) {
            set |= UINT64_C(1) << rank;
        }
    }
    return set;
}

uint64_t engine_arriving(const struct engine *e, uint64_t within_us)
{
    return recent(e, true, within_us);
}

uint64_t engine_carrying(const struct engine *e)
{
    return recent(e, false, engine_payload_timeout(e));
}

bool engine_awaits_payload(const struct engine *e, uint64_t peers, uint64_t since_us)
{
    const uint64_t timeout_us = engine_payload_timeout(e);
    if (e->now_us - since_us <= timeout_us) {
        return true;
    }
    const bool arriving = (engine_arriving(e, timeout_us) & peers) != 0;
    if (arriving) {
        engine_mark(e, MARK_PAYLOAD_AWAITED);
    }
    return arriving;
}
