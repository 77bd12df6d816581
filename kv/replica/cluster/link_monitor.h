/*
 * link_monitor.h - finds connections that are open but carry nothing, so that they are redialled.
 *
 * TCP cannot notice a proxy that acknowledges data and then drops it. A link works while the peer's
 * gossip brings reports (link_meter.h), which it does only if the peer hears this node, and while
 * no report says that the bulk lane is blocked. Otherwise the link is stalled. The end that notices
 * a long stall closes the connections of both directions, because either may be at fault.
 *
 * A redial loses the messages in flight, and cannot help against a slow disk or a slow link. So
 * each redial doubles the wait for the next one. The wait shrinks again while the link works.
 */
#ifndef SYNOD_KV_REPLICA_CLUSTER_LINK_MONITOR_H
#define SYNOD_KV_REPLICA_CLUSTER_LINK_MONITOR_H

#include "kv/replica/core/link_meter.h"

struct link_stall {
    bool connected;      /* The peer has answered since the last redial. */
    uint64_t stalled_us; /* for how long the link has been stalled */
    uint64_t backoff_us; /* what earlier redials add to the wait */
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
