/*
 * swarm_grpc.c - seeds whose clients call through the API, beside floods, lists and health checks.
 */
#include "base/mem.h"
#include "lab/scenario/swarm_internal.h"

/* Bytes are expensive to simulate, so there is only this much load in each span_us. */
enum { FLOOD_BYTES = 3 << 20, FLOOD_PUTS = 600, LISTS = 12, CHECKS = 20 };

/* The length of a typical run. The real one depends on other domains. */
static uint64_t span_us(const struct swarm *w)
{
    return u64_min(150 * w->election_us, UINT64_C(35000000));
}

static void draw_flood(struct swarm *w)
{
    struct scenario *s = w->s;
    uint64_t *o = s->options;
    const uint64_t value =
        swarm_chance(w, 75) ? swarm_draw(w, 1 << 14, 40000) : swarm_magnitude(w, 16, 1 << 12);
    const uint64_t bursts = swarm_magnitude(w, 2, 16);
    const uint64_t puts = u64_min(FLOOD_PUTS, FLOOD_BYTES / value);
    o[OPTION_FLOOD_VALUE] = value;
    o[OPTION_FLOOD_CONNECTIONS] = swarm_draw(w, 1, 4);
    o[OPTION_FLOOD] = puts / bursts / o[OPTION_FLOOD_CONNECTIONS];
    o[OPTION_FLOOD_EVERY] = span_us(w) / bursts;
    o[OPTION_FLOOD_LEASE] = swarm_chance(w, 50);
    o[OPTION_MESSAGE_BYTES] = u64_max(o[OPTION_MESSAGE_BYTES], value);
    o[OPTION_SNAPSHOT_RATE] = s->link_rate;
}

void swarm_grpc(struct swarm *w)
{
    struct scenario *s = w->s;
    uint64_t *o = s->options;
    swarm_domain(w, DOMAIN_GRPC);
    if (s->mode != SCENARIO_SAFETY || scenario_coordinates(s) || o[OPTION_DISK_FILL] != 0 ||
        !swarm_chance(w, 25)) {
        return;
    }
    o[OPTION_GRPC] = 1;
    o[OPTION_CLIENTS_BYTES] = swarm_magnitude(w, 1 << 18, 1 << 23);
    o[OPTION_PIPE_FAULTS] = swarm_chance(w, 75) ? span_us(w) / swarm_magnitude(w, 10, 200) : 0;
    o[OPTION_LISTERS] = swarm_draw(w, 1, 3);
    o[OPTION_LIST_EVERY] = span_us(w) * o[OPTION_LISTERS] / LISTS;
    o[OPTION_HEALTH_CHECK] = span_us(w) / CHECKS;
    draw_flood(w);
}
