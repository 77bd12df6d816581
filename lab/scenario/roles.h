/*
 * roles.h - the roles by which a step names its targets: `leader`, and `follower1` to `follower6`.
 *
 * The followers are the other running voters, in the order of their numbers, beginning after the
 * leader. So if node 4 of five leads, they are 5, 1, 2 and 3. `follower` is short for `follower1`.
 * In a step, a role stands where a node's number would (SCENARIO_NODE_LEADER,
 * SCENARIO_NODE_FOLLOWER). This module does no I/O and keeps no state.
 */
#ifndef SYNOD_LAB_SCENARIO_ROLES_H
#define SYNOD_LAB_SCENARIO_ROLES_H

#include "lab/scenario/scenario.h"

/* Which node has which role at one moment. */
struct roles {
    uint32_t nodes[SCENARIO_ROLES]; /* by role_index; 0: no node has that role */
};

bool is_role(uint32_t target);

/* Roles count from 0, which is the leader. These two convert between a role and its index. */
uint32_t role_index(uint32_t role);
uint32_t role_at(uint32_t index);

/* The word for a role in a script; static. */
const char *role_name(uint32_t role);

/* Returns the role that a word names, or 0 if it names none. */
uint32_t role_by_name(struct bytes word);

/* Reads a node's number or name, a role, `all` or `it`. Returns false for any other word. */
bool target_by_name(struct bytes word, uint32_t *ret_node);

/* Returns how many nodes a partition names, by number or by role. */
uint32_t partition_named(const struct scenario_step *step);

/* Assigns the roles. `voters` says by node which voters run. `last_leader` is the node that leads,
 * or led last. If `leads` is false, it is neither leader nor follower. If it is 0, nobody has a
 * role. */
struct roles roles_assign(const bool voters[SCENARIO_NODES_MAX + 1], uint32_t last_leader,
                          bool leads);

/* Makes a copy of the step that names nodes by their numbers, in a cluster of `nodes` nodes.
 * Returns false if nobody has one of its roles, or if both ends of its link are one node. */
bool roles_resolve(const struct roles *roles, const struct scenario_step *step, uint32_t nodes,
                   struct scenario_step *ret_step);

/* Which nodes have had the roles that a script names. */
struct role_holders {
    uint8_t nodes[SCENARIO_ROLES]; /* by role_index, with a bit for each node's number */
    bool stand_in;                 /* The engine has no leader, so the roles went by number. */
};

/* Adds the nodes that have the roles which the step names. */
void role_holders_add(struct role_holders *holders, const struct roles *roles,
                      const struct scenario_step *step);

/* Adds "node 1 for `leader`, and node 2 for `follower1`". Returns false, and adds nothing,
 * if no node has stood in for a role. */
bool role_holders_describe(const struct role_holders *holders, struct buf *out);

#endif
