/*
 * swarm_memory.c - seeds whose nodes are nearly full, so that their pools are small and two states
 * don't fit (lab/sim/sim_limits.h).
 */
#include "base/mem.h"
#include "kv/replica/replica_defaults.h"
#include "lab/scenario/swarm_internal.h"

/* A node falls behind the logs. When it returns, so many others go down that the rest has no quorum
 * without it. Faults then hit its snapshot. */
static void need_the_straggler(struct swarm *w)
{
    const uint32_t nodes = w->s->nodes;
    uint32_t order[SCENARIO_NODES_MAX];
    swarm_shuffle(w, order);
    struct scenario_step step = {.kind = STEP_CRASH, .a = order[0]};
    step.at_us = swarm_draw(w, w->end_us / 8, w->end_us / 2);
    step.for_us = swarm_draw(w, 4 * w->election_us, 12 * w->election_us);
    swarm_emit(w, step);
    step.at_us += step.for_us;
    step.for_us = swarm_draw(w, 10 * w->election_us, 30 * w->election_us);
    for (uint32_t i = 1; i <= (nodes - 1) / 2; i++) {
        step.a = order[i];
        swarm_emit(w, step);
    }
    for (uint64_t i = swarm_draw(w, 0, 2); i > 0; i--) {
        swarm_aim_at_snapshot(w, step.at_us);
    }
    /* The sender stops after its first chunk, for longer than the receiver waits. */
    if (swarm_chance(w, 67)) {
        step.kind = STEP_PAUSE;
        step.a = SCENARIO_NODE_IT;
        step.when = (struct scenario_when) {.kind = WHEN_CHUNK_LEAVES, .times = 2};
        step.for_us = swarm_draw(w, 5 * w->election_us, 8 * w->election_us);
        swarm_emit(w, step);
    }
}

void swarm_memory(struct swarm *w)
{
    struct scenario *s = w->s;
    uint64_t *o = s->options;
    const bool short_logs = o[OPTION_TRIM_KEEP] < DEFAULT_LOG_KEEP_ENTRIES ||
                            o[OPTION_TRIM_KEEP_BYTES] < DEFAULT_LOG_KEEP_BYTES;
    swarm_domain(w, DOMAIN_MEMORY);
    uint32_t percent = 10;
    if (o[OPTION_GRPC] != 0) {
        percent = 50;
    } else if (short_logs || s->streams > 0) {
        percent = 25;
    }
    if (!swarm_chance(w, percent)) {
        return;
    }
    if (s->mode == SCENARIO_LIVENESS) {
        o[OPTION_MEMORY_POOLS] = 1 << 22; /* Answers must come in time, so no call may wait. */
    } else if (o[OPTION_GRPC] != 0) {
        o[OPTION_MEMORY_POOLS] = swarm_magnitude(w, 1 << 10, 1 << 18); /* A flood must get in. */
    } else {
        o[OPTION_MEMORY_POOLS] = swarm_magnitude(w, 1 << 8, 1 << 12);
    }
    /* Short logs come with small messages, which large values would not fit into. */
    const bool small_values = o[OPTION_GRPC] == 0 && s->value.max < 1 << 10;
    if (small_values) {
        swarm_shorten_logs(w);
    }
    if (small_values && s->mode == SCENARIO_SAFETY) { /* even a small state takes many chunks */
        o[OPTION_MESSAGE_BYTES] = swarm_magnitude(w, 256, 1024);
    }
    /* Only the faults may depend on the nodes and on other faults, and not the options. */
    if (s->nodes < 3 || w->reserved_us != 0 || swarm_is_calm(w)) {
        return;
    }
    if (small_values || short_logs) {
        need_the_straggler(w);
    }
}
