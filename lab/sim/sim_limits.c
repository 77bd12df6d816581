/* sim_limits.c - see sim_limits.h. */
#include "lab/sim/sim_limits.h"

#include "base/mem.h"
#include "base/rng.h"
#include "kv/replica/replica.h"

enum { DOUBLINGS_MAX = 10 };

static const enum scenario_option LIMITS[] = {
    OPTION_LOG_MEMORY, OPTION_LOG_SLOTS,     OPTION_BATCH_COMMANDS, OPTION_BATCH_BYTES,
    OPTION_INFLIGHT,   OPTION_MESSAGE_BYTES, OPTION_CALL_BYTES,     OPTION_APPLY_LAG,
    OPTION_UNWRITTEN,  OPTION_PEER_QUEUE,
};

uint64_t sim_limits_draw(const struct scenario *s, struct replica_options *o)
{
    struct scenario own = *s;
    struct scenario usual;
    struct rng rng;
    scenario_init(&usual, s->engine, s->seed);
    rng_init(&rng, o->consensus.seed ^ UINT64_C(0x6c696d697473));
    for (size_t i = 0; i < ARRAY_SIZE(LIMITS) && s->options[OPTION_MIXED_LIMITS] != 0; i++) {
        uint64_t *limit = &own.options[LIMITS[i]];
        if (rng_chance(&rng, 1, 2)) {
            uint64_t raised = *limit << rng_between(&rng, 1, DOUBLINGS_MAX);
            *limit = u64_min(raised, usual.options[LIMITS[i]]);
        }
    }
    scenario_release(&usual);
    scenario_replica_options(&own, o);
    return own.options[OPTION_PEER_QUEUE];
}
