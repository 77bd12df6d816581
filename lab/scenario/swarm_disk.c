/*
 * swarm_disk.c - seeds whose disks have a size, and fill up. That comes on top of all other faults.
 */
#include "base/mem.h"
#include "lab/scenario/swarm_internal.h"

enum { SPACE_PERCENT = 20, CALL_BYTES = 50 /* that a call adds to the state, roughly */ };

/* Returns a time for a trouble. Nothing may keep a node down when an old image is put back, so it
 * comes after the reserved time. */
static uint64_t draw_time(struct swarm *w)
{
    return swarm_draw(w, u64_max(w->begin_us, w->reserved_at_us), w->end_us);
}

/* Returns the step by which other files leave about this many bytes free. */
static struct scenario_step leaving(const struct swarm *w, uint32_t node, uint64_t bytes)
{
    const uint64_t share = u64_min(bytes * 10000 / w->s->options[OPTION_DISK_SIZE], 9999);
    return (struct scenario_step) {
        .kind = STEP_DISK_FILL, .a = node, .amount = (int64_t) (10000 - share)};
}

/* Returns about how much space a node keeps free for this many members. */
static uint64_t reserve_for(const struct scenario *s, uint32_t members)
{
    const uint64_t *o = s->options;
    return 2 * o[OPTION_TRIM_KEEP_BYTES] + 6 * o[OPTION_DISK_BUFFER] +
           members * o[OPTION_CALL_BYTES];
}

/* Other programs take a part of the reserve, or all of it. The node may then hang or restart. */
static void crowd(struct swarm *w)
{
    static const uint8_t kinds[] = {STEP_STATE_HANG, STEP_STATE_HANG, STEP_DISK_HANG, STEP_CRASH};
    const uint64_t reserve = reserve_for(w->s, scenario_founders(w->s));
    const uint8_t kind = kinds[swarm_draw(w, 0, ARRAY_SIZE(kinds) - 1)];
    const bool all = swarm_chance(w, kind == STEP_CRASH ? 60 : 10);
    const uint32_t node = all ? SCENARIO_NODE_ALL : swarm_node(w);
    const uint64_t left = swarm_chance(w, 20) ? 0 : swarm_draw(w, reserve / 4, reserve);
    struct scenario_step step = leaving(w, node, left);
    step.at_us = draw_time(w);
    step.for_us = swarm_draw(w, w->election_us, 30 * w->election_us);
    swarm_emit(w, step);
    if (swarm_chance(w, 75)) {
        const uint64_t for_us = kind == STEP_CRASH ? w->election_us : step.for_us;
        swarm_emit(w, (struct scenario_step) {.at_us = step.at_us + step.for_us / 3,
                                              .kind = kind,
                                              .a = node,
                                              .for_us = for_us});
    }
}

void swarm_space(struct swarm *w)
{
    struct scenario *s = w->s;
    uint64_t *o = s->options;
    swarm_domain(w, DOMAIN_SPACE);
    if (s->mode != SCENARIO_SAFETY || !swarm_chance(w, SPACE_PERCENT)) {
        return;
    }
    /* The reserve follows from these limits, and has to be small beside what a run writes. */
    const uint64_t value = u64_max(s->value.max, o[OPTION_GRPC] != 0 ? o[OPTION_FLOOD_VALUE] : 0);
    const uint64_t unit = u64_max(swarm_magnitude(w, 1 << 10, 1 << 13), value);
    if (value < 1 << 10) {
        swarm_shorten_logs(w);
    }
    o[OPTION_TRIM_KEEP_BYTES] = u64_min(o[OPTION_TRIM_KEEP_BYTES], 4 * unit);
    o[OPTION_CALL_BYTES] = u64_min(o[OPTION_CALL_BYTES], 2 * unit);
    o[OPTION_UNWRITTEN] = u64_min(o[OPTION_UNWRITTEN], unit);
    o[OPTION_DISK_BUFFER] = 4096;
    o[OPTION_MIXED_LIMITS] = 0;
    o[OPTION_DISK_FREE] = 0;
    const uint64_t calls = s->clients * w->end_us / ((s->think.min + s->think.max) / 2);
    const uint64_t growth = (CALL_BYTES + s->value.max / 2) * (calls + 8);
    o[OPTION_DISK_SIZE] = 8 * (reserve_for(s, SCENARIO_NODES_MAX) + growth);

    for (uint64_t i = swarm_is_calm(w) ? 0 : swarm_draw(w, 0, 6); i > 0; i--) {
        crowd(w);
    }
    /* The system's files leave less space than the store will need. */
    if (w->reserved_us == 0 && swarm_chance(w, 50)) {
        const uint32_t node = swarm_chance(w, 25) ? SCENARIO_NODE_ALL : swarm_node(w);
        const uint64_t room = swarm_magnitude(w, growth / 64, growth / 2);
        swarm_add(w, leaving(w, node, reserve_for(s, s->nodes) + room));
    }
}
