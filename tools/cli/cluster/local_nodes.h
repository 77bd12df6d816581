/*
 * local_nodes.h - finds the local cluster that owns an endpoint.
 *
 * The nodes are found by their command lines in /proc, so nothing is stored that could go stale.
 * Only this user's processes in this network namespace count. A node that listens on all addresses
 * counts as one on 127.0.0.1.
 */
#ifndef SYNOD_TOOLS_CLI_CLUSTER_LOCAL_NODES_H
#define SYNOD_TOOLS_CLI_CLUSTER_LOCAL_NODES_H

#include "base/arena.h"
#include "tools/client/endpoints.h"

/*
 * Lists the default endpoint and the other running nodes of its owner, and returns their number.
 * With `running_only`, the default is left out if the owner's node there is down.
 *
 * A cluster owns the default endpoint if one of its nodes runs there. If nothing listens there, the
 * owner is the only running cluster whose file lists it. Without an owner, the list has only the
 * default, because a command must never fail over from one cluster to another.
 */
uint32_t local_nodes_default(struct arena *a, bool running_only,
                             const char *ret_endpoints[CLIENT_ENDPOINTS_MAX]);

/* Returns the cluster directory of the first endpoint at which a node runs, or NULL. */
const char *local_nodes_owner(struct arena *a, const char *const *endpoints, uint32_t count);

/* Returns whether an endpoint, as a user has typed it, is this HOST:PORT. */
bool local_nodes_same(const char *endpoint, const char *address);

/* Returns whether a list of endpoints, as a user has typed it, has this HOST:PORT. */
bool local_nodes_among(struct arena *a, const char *list, const char *address);

/* Returns whether nothing listens at the default endpoint. */
bool local_nodes_default_is_vacant(void);

/* Returns whether another user runs a node of a local cluster at the default endpoint. */
bool local_nodes_of_other_user_at_default(struct arena *a);

/* Returns the --listen-client of this process, or else the setting in its --config, or NULL. */
const char *local_nodes_listeners(struct arena *a, int64_t pid);

enum local_listing {
    LOCAL_NO_CLUSTER, /* The cluster's file is missing, invalid, or not a regular file. */
    LOCAL_NOT_LISTED,
    LOCAL_LISTED,
};

/* Returns whether the cluster's file in `dir` gives a node this endpoint, as a user types it. */
enum local_listing local_nodes_listing(struct arena *a, const char *dir, const char *endpoint);

#endif
