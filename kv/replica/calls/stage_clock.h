/*
 * stage_clock.h - runs the stopwatches of kv/replica/stages.h. No decision depends on them.
 *
 *     write:  QUEUE -sent-> QUORUM <-> DISK -committed-> APPLY -> DISK, if the answer needs rows
 *     read:   QUEUE -asked-> QUORUM -read index committed-> APPLY -> DISK, if the answer needs rows
 *
 * Two hindrances hold up all calls in a stage at once. In QUEUE, there may be no node that could
 * take them. In APPLY, the state machine may be waiting for the disk. The clock adds up how long
 * each hindrance has lasted, and a stopwatch books that time under QUORUM or DISK.
 */
#ifndef SYNOD_KV_REPLICA_CALLS_STAGE_CLOCK_H
#define SYNOD_KV_REPLICA_CALLS_STAGE_CLOCK_H

#include "base/assert.h"
#include "kv/replica/core/context.h"

struct stage_clock {
    const struct context *ctx;

    bool hindered[STAGES_COUNT]; /* replica.c sets these at the end of each turn */
    uint64_t hindered_us[STAGES_COUNT];
};

/* Call it before context.now_us moves to `now_us`. */
static inline void stage_clock_tick(struct stage_clock *c, uint64_t now_us)
{
    ASSERT(now_us >= c->ctx->now_us);
    for (uint32_t i = 0; i < STAGES_COUNT; i++) {
        c->hindered_us[i] += c->hindered[i] ? now_us - c->ctx->now_us : 0;
    }
}

/* Returns the stage under which hindered time in `stage` is booked. */
static inline uint8_t stage_clock_hindrance(uint8_t stage)
{
    return stage == STAGE_QUEUE ? STAGE_QUORUM : STAGE_DISK;
}

static inline void stage_clock_start(const struct stage_clock *c, struct stages *t,
                                     enum stage stage)
{
    t->stage = (uint8_t) stage;
    t->since_us = c->ctx->now_us;
    t->hindered_us = c->hindered_us[stage];
}

/* Books the time in the stopwatch's current stage, and lets it run on in `stage`. */
static inline void stage_clock_enter(const struct stage_clock *c, struct stages *t,
                                     enum stage stage)
{
    uint64_t hindered_us = c->hindered_us[t->stage] - t->hindered_us;
    t->spent_us[stage_clock_hindrance(t->stage)] += hindered_us;
    t->spent_us[t->stage] += c->ctx->now_us - t->since_us - hindered_us;
    stage_clock_start(c, t, stage);
}

/* Returns a copy of the stopwatch for the driver, which knows nothing of hindrances. */
static inline struct stages stage_clock_read(const struct stage_clock *c, struct stages t)
{
    stage_clock_enter(c, &t, c->hindered[t.stage] ? stage_clock_hindrance(t.stage) : t.stage);
    return t;
}

#endif
