/* sim_limits.c - see sim_limits.h. */
#include "lab/sim/sim_limits.h"

#include <inttypes.h>

#include "base/mem.h"
#include "base/rng.h"
#include "kv/replica/replica.h"
#include "kv/replica/replica_defaults.h"
#include "lab/sim/sim_internal.h"

enum {
    DOUBLINGS_MAX = 10,
    MEMORY_LIMIT = 4,                /* it leaves one byte for the state */
    POOL_BYTES_PER_ENTRY = 32,       /* the log keeps one entry for this many bytes of a pool */
    API_CLIENTS_BYTES_MIN = 1 << 18, /* the API needs room for the largest request of a flood */
    LEASED_KEY_BYTES_MIN = 1 << 14,  /* It would take too many smaller keys to fill a lease. */
    LEASE_MEMORY_LIMIT = 4 << 20,    /* A lease may take a tenth of it, and the state a quarter. */
};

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
    if (s->options[OPTION_MIXED_LIMITS] != 0 && rng_chance(&rng, 1, 3)) {
        own.options[OPTION_RESERVE_PROMISES] = 0; /* The setting may change at any restart. */
    }
    scenario_release(&usual);
    scenario_replica_options(&own, o);
    return own.options[OPTION_PEER_QUEUE];
}

bool sim_limits_fill_a_lease(const struct scenario *s)
{
    const uint64_t *o = s->options;
    return o[OPTION_MEMORY_POOLS] != 0 && o[OPTION_FLOOD_LEASE] != 0 &&
           o[OPTION_FLOOD_VALUE] >= LEASED_KEY_BYTES_MIN;
}

void sim_limits_draw_pools(const struct scenario *s, uint64_t now_us, struct replica_options *o)
{
    const uint64_t most = s->options[OPTION_MEMORY_POOLS];
    if (most == 0) {
        return;
    }
    struct rng rng;
    rng_init(&rng, o->consensus.seed ^ now_us);
    const uint64_t pool = rng_between(&rng, 1 + most / 4, most);
    const uint64_t api = s->options[OPTION_CLIENTS_BYTES];
    const uint64_t clients = s->options[OPTION_GRPC] != 0
                                 ? rng_between(&rng, u64_min(api, API_CLIENTS_BYTES_MIN), api)
                                 : pool;
    o->memory_limit = sim_limits_fill_a_lease(s) ? LEASE_MEMORY_LIMIT : 0;
    o->memory = (struct memory_request) {.limit = MEMORY_LIMIT,
                                         .request_bytes = clients / 4,
                                         .members = s->nodes};
    for (enum memory_size i = 0; i < MEMORY_SIZES; i++) {
        o->memory.sizes[i] = (struct memory_range) {.given = pool, .set = true};
    }
    o->memory.sizes[MEMORY_CLIENTS].given = u64_max(clients, 4); /* readers get a quarter */
    o->memory.sizes[MEMORY_LOG_ENTRIES].given = pool / POOL_BYTES_PER_ENTRY;
    o->memory.sizes[MEMORY_LOG_BYTES].given = o->trim_keep_bytes;
    /* The API treats sizes that the plan has chosen differently from those that a user has set. */
    if (s->options[OPTION_GRPC] != 0 && rng_chance(&rng, 1, 2)) {
        o->memory.sizes[MEMORY_CLIENTS] = (struct memory_range) {.usual = DEFAULT_CLIENTS_BYTES};
        o->memory.sizes[MEMORY_CALLS] = (struct memory_range) {.usual = pool};
    }
}

enum pressure sim_limits_draw_pressure(const struct scenario *s, uint64_t now_us,
                                       const struct replica_options *o)
{
    if (s->mode != SCENARIO_SAFETY || now_us >= s->length_us) {
        return PRESSURE_NONE;
    }
    struct rng rng;
    rng_init(&rng, ~o->consensus.seed ^ now_us);
    return (enum pressure) rng_between(&rng, PRESSURE_NONE, PRESSURE_CRITICAL);
}

void sim_limits_check_backlog(struct sim *sim, struct node *n, bool starting)
{
    const struct log *log = replica_log(n->replica);
    const struct replica_options *o = replica_current_options(n->replica);
    const struct state *state = replica_state(n->replica);
    const uint64_t commit = log_commit(log);
    /* A start needs the last committed entry, whatever its size. */
    if (log_mem_first(log) < u64_min(commit, log_stable(log)) &&
        log_memory(log) > o->log_memory_max) {
        run_fail(sim->run, "M1",
                 "node %u keeps %zu bytes of its log in memory, and its limit is %zu", n->number,
                 log_memory(log), o->log_memory_max);
    }
    /* A node inherits a backlog from its disk, from the time without a state, and from a new
     * leader, who must commit all entries of earlier epochs and one of its own. */
    const struct log_pos last = log_last_pos(log);
    const bool new_epoch = last.epoch != n->backlog.epoch;
    n->backlog.epoch = last.epoch;
    if (starting || state_applied(state) < log_applied(log)) {
        n->backlog.inherited = last.index;
    }
    if (last.index <= u64_max(state_applied(state), n->backlog.inherited) + o->log_slots_max) {
        return;
    }
    struct replica_status status;
    replica_status(n->replica, &status);
    if (new_epoch || last.epoch < status.consensus.epoch) {
        n->backlog.inherited = last.index;
    } else {
        run_fail(sim->run, "M1",
                 "node %u has logged entry %" PRIu64 " and applied entry %" PRIu64
                 ", which is too far behind for %" PRIu64 " slots",
                 n->number, last.index, state_applied(state), o->log_slots_max);
    }
}
