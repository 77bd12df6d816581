/*
 * roles.c - the roles by which a step names its targets. See roles.h.
 */
#include "lab/scenario/roles.h"

#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/text/parse.h"
#include "base/text/text.h"
#include "lab/scenario/scenario_field.h"

static const char *const NAMES[] = {"leader",    "follower1", "follower2", "follower3",
                                    "follower4", "follower5", "follower6"};
STATIC_ASSERT(ARRAY_SIZE(NAMES) == SCENARIO_ROLES, "each role has a name");

bool is_role(uint32_t target)
{
    return target == SCENARIO_NODE_LEADER || (target >= SCENARIO_NODE_FOLLOWER &&
                                              target < SCENARIO_NODE_FOLLOWER + SCENARIO_ROLES - 1);
}

uint32_t role_index(uint32_t role)
{
    ASSERT(is_role(role));
    return role == SCENARIO_NODE_LEADER ? 0 : role - SCENARIO_NODE_FOLLOWER + 1;
}

uint32_t role_at(uint32_t index)
{
    ASSERT(index < SCENARIO_ROLES);
    return index == 0 ? SCENARIO_NODE_LEADER : SCENARIO_NODE_FOLLOWER + index - 1;
}

const char *role_name(uint32_t role)
{
    return NAMES[role_index(role)];
}

uint32_t role_by_name(struct bytes word)
{
    for (uint32_t i = 0; i < SCENARIO_ROLES; i++) {
        if (bytes_equal(word, bytes_str(NAMES[i]))) {
            return role_at(i);
        }
    }
    return bytes_equal(word, bytes_str("follower")) ? SCENARIO_NODE_FOLLOWER : 0;
}

bool target_by_name(struct bytes word, uint32_t *ret_node)
{
    uint64_t node = word_is(word, "all")  ? SCENARIO_NODE_ALL
                    : word_is(word, "it") ? SCENARIO_NODE_IT
                                          : role_by_name(word);
    if (word.size > 1 && word.data[0] == 'n') { /* A local cluster calls node 1 "n1". */
        word = bytes_after(word, 1);
    }
    bool good =
        node != 0 || (parse_digits(word, &node) == OK && node >= 1 && node <= SCENARIO_NODES_MAX);
    *ret_node = (uint32_t) node;
    return good;
}

struct roles roles_assign(const bool voters[SCENARIO_NODES_MAX + 1], uint32_t last_leader,
                          bool leads)
{
    struct roles roles = {{leads ? last_leader : 0}};
    uint32_t count = 1;
    for (uint32_t i = 1; i < SCENARIO_NODES_MAX && last_leader != 0; i++) {
        uint32_t node = (last_leader - 1 + i) % SCENARIO_NODES_MAX + 1;
        if (voters[node]) {
            roles.nodes[count++] = node;
        }
    }
    return roles;
}

static bool resolve_target(const struct roles *roles, uint32_t *target)
{
    if (!is_role(*target)) {
        return true;
    }
    *target = roles->nodes[role_index(*target)];
    return *target != 0;
}

uint32_t partition_named(const struct scenario_step *step)
{
    uint32_t count = 0;
    for (uint32_t node = 1; node <= SCENARIO_NODES_MAX; node++) {
        count += step->group[node] != 0;
    }
    for (uint32_t i = 0; i < SCENARIO_ROLES; i++) {
        count += step->role_group[i] != 0;
    }
    return count;
}

static bool resolve_groups(const struct roles *roles, uint32_t nodes, struct scenario_step *step)
{
    for (uint32_t i = 0; i < SCENARIO_ROLES; i++) {
        if (step->role_group[i] == 0) {
            continue;
        }
        if (roles->nodes[i] == 0) {
            return false;
        }
        step->group[roles->nodes[i]] = step->role_group[i];
    }
    for (uint32_t node = 1; node <= nodes; node++) {
        step->group[node] = step->group[node] != 0 ? step->group[node] : step->rest_group;
    }
    memset(step->role_group, 0, sizeof step->role_group);
    step->rest_group = 0;
    return true;
}

bool roles_resolve(const struct roles *roles, const struct scenario_step *step, uint32_t nodes,
                   struct scenario_step *ret_step)
{
    struct scenario_step resolved = *step;
    if (!resolve_target(roles, &resolved.a) || !resolve_target(roles, &resolved.b) ||
        !resolve_groups(roles, nodes, &resolved) ||
        (scenario_step_names_link(step->kind) && resolved.a == resolved.b &&
         resolved.a != SCENARIO_NODE_ALL)) {
        return false;
    }
    *ret_step = resolved;
    return true;
}

void role_holders_add(struct role_holders *holders, const struct roles *roles,
                      const struct scenario_step *step)
{
    STATIC_ASSERT(SCENARIO_NODES_MAX < 8, "a set of nodes fits into a byte");
    for (uint32_t i = 0; i < SCENARIO_ROLES; i++) {
        if (step->a == role_at(i) || step->b == role_at(i) || step->role_group[i] != 0) {
            holders->nodes[i] |= (uint8_t) (1U << roles->nodes[i]);
        }
    }
}

bool role_holders_describe(const struct role_holders *holders, struct buf *out)
{
    bool said = false;
    for (uint32_t i = 0; i < SCENARIO_ROLES && holders->stand_in; i++) {
        const char *before = said ? ", and node" : "node";
        for (uint32_t nodes = holders->nodes[i]; nodes != 0; nodes &= nodes - 1) {
            text_add(out, "%s %d", before, __builtin_ctz(nodes));
            before = " or";
        }
        if (holders->nodes[i] != 0) {
            text_add(out, " for `%s`", NAMES[i]);
            said = true;
        }
    }
    return said;
}
