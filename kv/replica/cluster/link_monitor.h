/*
 * link_monitor.h - finds connections that are open but carry nothing, so that they are redialled.
 *
 * TCP cannot notice a proxy that acknowledges data and then drops it. But a peer sends reports
 * (link_meter.h) only while this node's gossip reaches it, and they say whether the bulk lane is
 * blocked. A link is stalled while no reports come, or while that lane is blocked.
 *
 * A redial loses the messages in flight, and fails if a certificate has expired since the link was
 * dialled. So during a long stall, this node first tries a new connection, which is called a probe.
 * It redials only if the stall outlasts the probe's answer by a timeout, because a paused peer
 * answers when it resumes. A redial cannot help against a slow disk or a slow link, so each one
 * doubles the wait for the next probe. That wait shrinks again while the link works, but not while
 * the peer has a large message in flight, which the next redial could begin once more. That holds
 * for a message of another node too, or the node that redials first would be given the lead.
 */
#ifndef SYNOD_KV_REPLICA_CLUSTER_LINK_MONITOR_H
#define SYNOD_KV_REPLICA_CLUSTER_LINK_MONITOR_H

#include "kv/replica/core/link_meter.h"

struct link_stall {
    bool overdue;        /* This node has asked for a probe in this stall. */
    bool answered;       /* The peer has answered that probe. */
    uint64_t waited_us;  /* since the stall began, or since the last probe or answer */
    uint64_t backoff_us; /* what earlier redials add to the wait for a probe */
};

struct link_monitor {
    const struct context *ctx;
    const struct members *members;
    const struct link_meter *meter;

    struct link_stall stalls[NODES_MAX]; /* by peer.slot */
    uint32_t probe;                      /* for the next replica_output */
    uint32_t redial;                     /* for the next replica_output */
};

void link_monitor_forget(struct link_monitor *m, const struct peer *peer);

/* The peer has answered the hello on a new connection that is not a probe. */
void link_monitor_connected(struct link_monitor *m, const struct peer *peer);
void link_monitor_probe_answered(struct link_monitor *m, const struct peer *peer);

/* Call it once in each round of gossip. */
void link_monitor_tick(struct link_monitor *m);

/* Moves `probe` and `redial` into the output. */
void link_monitor_take(struct link_monitor *m, struct replica_output *ret_output);

#endif
