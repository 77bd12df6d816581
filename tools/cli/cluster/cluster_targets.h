/*
 * cluster_targets.h - turns the names, ids and roles that a user types into nodes of a local
 * cluster. The roles are those of fault scripts: `leader`, `follower`, `followerN` and `all`.
 *
 * A set of nodes has one bit for each index into the members of the cluster's configuration.
 * Functions that return an int give an enum cli_exit, and have explained any failure.
 */
#ifndef SYNOD_TOOLS_CLI_CLUSTER_CLUSTER_TARGETS_H
#define SYNOD_TOOLS_CLI_CLUSTER_CLUSTER_TARGETS_H

#include "tools/cli/cluster/cluster.h"
#include "kv/why/why.h"

struct Api__NodeView;

struct targets {
    struct cluster *cluster;
    const struct config_member *members;
    uint32_t count;
    uint32_t all;
    bool named_all; /* targets_parse has read the word `all`. */
    /* What targets_look has found. A node that it skipped has neither a view nor an error. */
    const struct Api__NodeView *views[CLIENT_ENDPOINTS_MAX];
    const char *errors[CLIENT_ENDPOINTS_MAX];
    /* The leader's index, and then the followers'. All roles of a command are assigned at once. */
    uint32_t roles[CLIENT_ENDPOINTS_MAX];
    uint32_t roles_count;
};

static inline bool targets_has(uint32_t set, uint32_t index)
{
    return (set >> index & 1) != 0;
}

/* Finds the current members, and makes them the command's endpoints. */
int targets_init(struct targets *t, struct cluster *c);

/* Asks each node that runs and is not paused for its view. That also makes it reread the faults. */
int targets_look(struct targets *t);

/* Returns the views that targets_look has found. */
struct why_views targets_views(const struct targets *t);

/* Returns whether the node runs, and is a voter in the view of q->witness. */
bool targets_votes(const struct targets *t, const struct why_quorum *q, uint32_t index);

/* After cluster_read_members, returns whether a member's data is not in DIR. It asks no node. */
bool targets_may_miss_member(const struct cluster *c);

/* After targets_look, fails if a member runs with its data outside the cluster's directory. */
int targets_check_complete(const struct targets *t);

/* Reads words that are comma-separated lists of nodes. Only roles need the nodes to respond. */
int targets_parse(struct targets *t, char *const *words, uint32_t count, uint32_t *ret_set);

/* Returns "n1,n2", which lives as long as the command. */
const char *targets_names(const struct targets *t, uint32_t set);

#endif
