/*
 * start_check.h - whether nodes of a local cluster could start, for the commands that must know it
 * before they stop a node or delete data. Both functions return an exit code.
 */
#ifndef SYNOD_TOOLS_CLI_NODE_START_CHECK_H
#define SYNOD_TOOLS_CLI_NODE_START_CHECK_H

#include "tools/cli/cluster/cluster.h"

/* Fails if the member's settings, files or addresses would keep it from starting again. */
int start_check_member(const struct cluster *c, const char *name);

/* Fails if the cluster `wanted` could not take the place of `old`, which is down. It also waits for
 * the ports, and creates the certificates that the new cluster needs. `restores` says that a
 * backup will supply the data, which may have users. */
int start_check_successor(const struct cluster *old, struct config *wanted, bool restores);

#endif
