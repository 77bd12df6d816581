/*
 * cluster_ports.h - where the node c->config->self of a local cluster listens, and whether it can.
 */
#ifndef SYNOD_TOOLS_CLI_CLUSTER_CLUSTER_PORTS_H
#define SYNOD_TOOLS_CLI_CLUSTER_CLUSTER_PORTS_H

#include <signal.h>

#include "base/text/url.h"
#include "tools/cli/cluster/cluster.h"

/* The addresses and unix sockets for clients, peers and metrics. */
struct cluster_listeners {
    struct url at[3 * URLS_MAX];
    uint32_t count;
};

struct cluster_listeners cluster_listeners_of(const struct cluster *c);

/* Waits while one of the node's ports is in use: briefly for a listener, and longer for a
 * connection. One of the blocked `signals`, except SIGCHLD, ends the wait. Returns an exit code. */
int cluster_await_ports(struct cluster *c, const sigset_t *signals);

#endif
