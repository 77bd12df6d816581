/*
 * link_monitor.h - finds connections that are open but carry nothing, so that they are redialled.
 *
 * TCP cannot notice a proxy that acknowledges data and then drops it. But a peer sends reports
 * (link_meter.h) only while this node's gossip reaches it, and they say whether the bulk lane is
 * blocked. A link is stalled while no reports come, or while that lane is blocked. During a long
 * stall, this node regularly asks the driver for new connections.
 *
 * New connections lose the messages in flight, and cannot help against a slow disk or a slow link.
 * So each replacement doubles the wait for the next one. The wait shrinks while the link works.
 */
#ifndef SYNOD_KV_REPLICA_CLUSTER_LINK_MONITOR_H
#define SYNOD_KV_REPLICA_CLUSTER_LINK_MONITOR_H

#include "kv/replica/core/link_meter.h"

struct link_stall {
    bool overdue;        /* This node has asked for new connections, and has none yet. */
    uint64_t stalled_us; /* for how long the link has been stalled, since the last request */
    uint64_t backoff_us; /* what earlier replacements add to the wait */
};

struct link_monitor {
    const struct context *ctx;
    const struct members *members;
    const struct link_meter *meter;

    struct link_stall stalls[NODES_MAX]; /* by peer.slot */
    uint32_t redial;                     /* the peer for the next replica_output.redial, or 0 */
};

void link_monitor_forget(struct link_monitor *m, const struct peer *peer);

/* The peer has answered the hello on a new connection. */
void link_monitor_connected(struct link_monitor *m, const struct peer *peer);

/* Call it once in each round of gossip. */
void link_monitor_tick(struct link_monitor *m);

/* Returns `redial`, and clears it. */
uint32_t link_monitor_take_redial(struct link_monitor *m);

#endif
