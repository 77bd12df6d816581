/*
 * status_log.h - tells the node's log what has changed in the replica's status: the leader, the
 * members, the quorum, snapshots, states that differ, space and alarms. It decides nothing.
 */
#ifndef SYNOD_KV_SERVER_STATUS_LOG_H
#define SYNOD_KV_SERVER_STATUS_LOG_H

#include "kv/server/peer_links.h"

struct status_log {
    const struct server_context *context;
    struct peer_links *links;
    uint64_t await_ms;      /* when to log which members are missing, on the loop's clock */
    uint64_t last_at_start; /* the index of the log's last entry when the node started */
    uint64_t ready_ms;      /* The latest time for etcd's "ready"; 0 until the node serves. */
    uint32_t conditions;    /* What replica_conditions says in this turn. */

    /* The status as it was last logged. */
    uint32_t conditions_before;
    uint32_t configuration;
    uint32_t leader;
    uint64_t epoch;
    uint64_t priority_hand_overs;
    uint64_t link_hand_overs;
    uint32_t snapshot_from;
    uint64_t snapshots;
    uint64_t snapshot_bytes;
    enum snapshot_wait snapshot_wait;
    uint64_t states_dropped;
    bool unloaded;
    uint32_t alarms_count;
    bool quota_warned;
    bool memory_warned;
    bool disk_warned;
    bool open_warned;
    bool ready;
};

/* Logs what holds back a node that is about to bootstrap a cluster. */
void status_log_init(struct status_log *l, const struct server_context *context,
                     struct peer_links *links);

/* Logs what the node has found in its data directory. */
void status_log_start(struct status_log *l);

/* Logs what has changed since the last call, and repeats now and then whom the node waits for. */
void status_log_update(struct status_log *l, const struct replica_status *status);

/* Under the name etcd, logs once that the node serves, in the words that programs wait for. */
void status_log_ready(struct status_log *l, const struct replica_status *status,
                      const struct api *api);

/* Logs how these members differ from those of the member file, before that is updated. */
void status_log_members(const struct status_log *l, const struct configuration *now);

#endif
