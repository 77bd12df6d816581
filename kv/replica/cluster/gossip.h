/*
 * gossip.h - what nodes regularly tell each other about their states and disks.
 *
 * Gossip belongs to no protocol, and losing it costs only time. Its fields are those of struct
 * gossip_message in replica_messages.h.
 */
#ifndef SYNOD_KV_REPLICA_CLUSTER_GOSSIP_H
#define SYNOD_KV_REPLICA_CLUSTER_GOSSIP_H

#include "kv/replica/cluster/leadership.h"
#include "kv/replica/storage/snapshot_sender.h"
#include "kv/replica/storage/space_monitor.h"

/* The module stores most of what it hears in struct peer. */
struct gossip {
    struct context *ctx;
    struct members *members;
    struct mailbox *mailbox;
    struct state_check *check;
    const struct flusher *flusher;
    const struct disk_monitor *disk;
    const struct snapshot_sender *sender;
    const struct space_monitor *space;
    struct leadership *leadership;
    struct verifier *verifier;
    struct link_meter *meter;
    struct leader_review *review;
};

/* Sends one message to each peer. */
void gossip_send(struct gossip *g);
/* Errors: ERR_DIVERGED (fatal). */
MUST_USE int gossip_receive(struct gossip *g, struct peer *peer, const struct message *m);

#endif
