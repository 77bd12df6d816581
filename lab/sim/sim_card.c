/*
 * sim_card.c - see sim_card.h.
 */
#include "lab/sim/sim_card.h"

#include "base/assert.h"
#include "base/mem.h"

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
