/*
 * space_plan.c - see space_plan.h.
 */
#include "kv/replica/space_plan.h"

#include <string.h>

#include "base/assert.h"
#include "base/mem.h"

#define MIB (UINT64_C(1) << 20)

/* LevelDB copies some 20 MB at once, however short the log is. */
#define LOG_MARGIN (64 * MIB)
/* Segments need only a few spare files, and space for the entries that the state lacks yet. */
#define SEGMENTS_MARGIN (16 * MIB)

enum { HALVINGS_MAX = 6 };

static uint64_t minimum(const struct space_request *request, enum space_limit limit)
{
    switch (limit) {
    case SPACE_LOG_KEEP:
        return 4 * MIB;
    case SPACE_CALLS:
        return u64_max(2 * MIB, request->request_bytes);
    case SPACE_UNWRITTEN:
        return u64_max(4 * MIB, request->flush_bytes);
    default:
        return MIB;
    }
}

static struct space_plan halved(const struct space_request *request, uint32_t halvings)
{
    struct space_plan plan = {0};
    for (enum space_limit i = 0; i < SPACE_LIMITS; i++) {
        uint64_t given = request->limits[i];
        uint64_t lowered = u64_min(given, u64_max(given >> halvings, minimum(request, i)));
        plan.limits[i] = (request->defaults & (1U << i)) != 0 ? lowered : given;
    }
    plan.scaled = memcmp(plan.limits, request->limits, sizeof plan.limits) != 0;
    uint64_t margin = plan.scaled && !request->log_compacts
                          ? u64_max(LOG_MARGIN >> halvings, SEGMENTS_MARGIN)
                          : LOG_MARGIN;
    plan.log_margin = u64_max(plan.limits[SPACE_LOG_KEEP], margin);
    return plan;
}

static uint64_t log_size(const struct space_plan *plan)
{
    return plan->limits[SPACE_LOG_KEEP] + plan->log_margin;
}

/* The reserve that space_monitor.c computes for one node with an empty store. */
static uint64_t reserve(const struct space_request *request, const struct space_plan *plan)
{
    return log_size(plan) + (request->members * plan->limits[SPACE_CALLS]) +
           (2 * plan->limits[SPACE_STATE_BUFFER]);
}

static bool fits(const struct space_request *request, const struct space_plan *plan, uint32_t nodes)
{
    return nodes * reserve(request, plan) <= request->capacity / 2 &&
           log_size(plan) <= request->log_capacity - (request->log_capacity / 8);
}

struct space_plan space_plan_make(const struct space_request *request)
{
    ASSERT(request->local_members >= 1);
    ASSERT(request->local_members <= request->members);
    const struct space_plan configured = halved(request, 0);
    if (fits(request, &configured, 1)) {
        return configured;
    }
    struct space_plan plan = halved(request, 1);
    for (uint32_t n = 2; n <= HALVINGS_MAX && !fits(request, &plan, request->local_members); n++) {
        plan = halved(request, n);
    }
    /* Explicit limits may keep the reserve large. Counting the neighbours must then not demand
     * more space than the configured limits would have. */
    uint64_t affordable = reserve(request, &configured) / reserve(request, &plan);
    plan.neighbours = (uint32_t) u64_min(request->local_members, affordable) - 1;
    return plan;
}
