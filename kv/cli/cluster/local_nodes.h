/*
 * local_nodes.h - finds the local cluster that owns the default endpoint, so that a command without
 * --endpoints still works while that one node is down.
 *
 * The nodes are found by their command lines in /proc, so nothing is stored that could go stale.
 * Only this user's processes in this network namespace count.
 */
#ifndef SYNOD_KV_CLI_CLUSTER_LOCAL_NODES_H
#define SYNOD_KV_CLI_CLUSTER_LOCAL_NODES_H

#include "kv/cli/cli_internal.h"

/*
 * Appends the cluster's other running nodes to cli->endpoints, and returns its directory.
 *
 * A cluster owns the default endpoint if one of its nodes runs there. If nothing listens there, the
 * owner is the only running cluster whose file lists it. Without an owner, this returns NULL and
 * appends nothing, because a command must never fail over from one cluster to another.
 */
const char *local_nodes_add(struct cli *cli);

/* Returns whether the cluster's file in `dir` is valid, and gives a node the default endpoint. */
bool local_nodes_list_default(struct cli *cli, const char *dir);

#endif
