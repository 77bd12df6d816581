/*
 * cluster_access.h - explains why this user, or this file system, cannot run a local cluster.
 *
 * All texts are in the cluster's arena.
 */
#ifndef SYNOD_TOOLS_CLI_CLUSTER_CLUSTER_ACCESS_H
#define SYNOD_TOOLS_CLI_CLUSTER_CLUSTER_ACCESS_H

struct cluster;

/* Returns NULL if this user can tell which nodes run. Otherwise it returns the cause, with the
 * owner and the command for that user. c->config and c->cli may be NULL. */
const char *cluster_access_denied(const struct cluster *c);

/* Returns a clause that begins with "; " and sends the user to the owner of `path`, or "" if that
 * is this user. */
const char *cluster_access_advice(const struct cluster *c, const char *path);

/* Tries what a node needs from its file system. Returns NULL, or a text that names the file system
 * and what it cannot do. Other failures, such as a full disk, are left for the nodes to report. */
const char *cluster_access_probe(const struct cluster *c);

#endif
