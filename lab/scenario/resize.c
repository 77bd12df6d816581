/*
 * resize.c - see resize.h.
 */
#include "lab/scenario/resize.h"

#include "lab/scenario/roles.h"

enum { NODES_MIN = 3 }; /* A smaller cluster survives no fault. */

static bool fits_any_size(uint32_t target)
{
    return target == 0 || target == SCENARIO_NODE_LEADER || target == SCENARIO_NODE_FOLLOWER ||
           target == SCENARIO_NODE_ALL || target == SCENARIO_NODE_IT;
}

/* One node is a minority at any size, but two nodes are a majority of three and not of five. */
static bool splits_off_one_role(const struct scenario_step *step)
{
    return step->rest_group != 0 && partition_named(step) == 1 &&
           (step->role_group[role_index(SCENARIO_NODE_LEADER)] != 0 ||
            step->role_group[role_index(SCENARIO_NODE_FOLLOWER)] != 0);
}

static bool steps_fit_any_size(const struct scenario *s)
{
    for (uint32_t i = 0; i < s->steps_count; i++) {
        const struct scenario_step *step = &s->steps[i];
        if ((step->kind == STEP_PARTITION && !splits_off_one_role(step)) ||
            !fits_any_size(step->a) || !fits_any_size(step->b)) {
            return false;
        }
    }
    return true;
}

bool scenario_resize(struct scenario *s, uint32_t nodes)
{
    struct scenario resized = *s;
    resized.nodes = nodes;
    if (nodes >= NODES_MIN && s->spare == 0 && s->voters == 0 && s->mode == SCENARIO_SAFETY &&
        s->sites.count == 0 && steps_fit_any_size(s) && scenario_check(&resized, NULL) == OK) {
        s->nodes = nodes;
    }
    return s->nodes == nodes;
}
