/*
 * api_metrics.c - the figures of a node in Prometheus' text format: etcd's names where the meaning
 * is the same, so that its dashboards and alerts work, and synod_... for the rest.
 */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/version.h"
#include "kv/api/api_internal.h"
#include "kv/replica/replica_conditions.h"
#include "kv/watch/watch.h"
#include "net/metrics.h"

/* The state machine keeps some counters, so they begin at 0 whenever it is loaded. */
#define SINCE_LOAD " since the node started or installed a snapshot."

static void write_consensus(const struct api *a, const struct replica_status *s, struct buf *out)
{
    const struct consensus_status *c = &s->consensus;
    const struct configuration *members = replica_members(a->replica);
    struct membership voters;
    uint8_t priority = 0;
    uint32_t saturated = 0;
    configuration_voters(members, &voters);
    ERR_IGNORE(replica_priority(a->replica, c->self, &priority)); /* a removed node has none */
    for (uint32_t i = 0; i < s->peers_count; i++) {
        saturated += s->peers[i].saturated;
    }
    const struct metric metrics[] = {
        {"etcd_server_has_leader", GAUGE,
         "1 when this node is in touch with a working cluster. Basic Paxos needs no leader.",
         api_serving(a)},
        {"synod_format", GAUGE, "The format that the cluster runs.", s->format},
        {"synod_format_max", GAUGE, "The newest format that this program supports.", FORMAT_NEWEST},
        {"etcd_server_is_leader", GAUGE, "1 on the leader.", c->role == ROLE_LEADER},
        {"etcd_server_is_learner", GAUGE, "1 on a member without a vote.",
         c->role == ROLE_OBSERVER},
        {"etcd_server_leader_changes_seen_total", COUNTER, "Leader changes seen by this node.",
         c->leader_changes},
        {"synod_leader_priority", GAUGE, "The leader priority of this member.", priority},
        {"synod_priority_hand_overs_total", COUNTER,
         "Leadership transfers to a voter of higher priority that this node has started.",
         s->priority_hand_overs},
        {"synod_link_hand_overs_total", COUNTER,
         "Times that this node has given up leadership because of its links.", s->link_hand_overs},
        {"synod_writes_stuck", GAUGE,
         "1 if writes at this node have waited for several election timeouts without progress.",
         s->stuck_us != 0},
        {"synod_saturated_links", GAUGE,
         "Peers that cannot keep up with what this node sends them.", saturated},
        {"etcd_server_proposals_committed_total", GAUGE,
         "Index of the last entry committed. An entry holds a batch of writes.", c->commit},
        {"etcd_server_proposals_applied_total", GAUGE,
         "Index of the last entry applied. An entry holds a batch of writes.", s->applied},
        {"etcd_server_proposals_pending", GAUGE, "Client writes waiting to be applied.",
         s->writes_pending},
        {"etcd_server_proposals_failed_total", COUNTER,
         "Writes that timed out before they were applied, or whose clients gave up.",
         s->writes_failed},
        {"synod_configuration", GAUGE, "Number of this node's current configuration.",
         c->configuration},
        {"synod_epoch", GAUGE, "Term or highest ballot within the current configuration.",
         epoch_local(c->epoch)},
        {"synod_members", GAUGE, "Members: voters, observers and invited ones.",
         members->members.count},
        {"synod_voters", GAUGE, "Members with a vote.", voters.count},
        {"synod_heard_members", GAUGE,
         "Voters heard from within an election timeout; a voter counts itself.",
         (uint64_t) __builtin_popcountll(c->heard)},
        {"synod_elections_total", COUNTER,
         "Elections, or Paxos prepare phases, started by this node.", c->elections},
        {"synod_proposals_dropped_total", COUNTER, "Values that the engine rejected.",
         c->proposals_dropped},
        {"synod_proposals_displaced_total", COUNTER,
         "Basic Paxos: values that lost their slot to another.", c->displaced},
        {"synod_messages_dropped_total", COUNTER,
         "Dropped messages: from another engine, from a non-member, or for another node.",
         c->messages_dropped},
        {"synod_peer_strays_total", COUNTER, "Messages that were not for this cluster or node.",
         s->strays},
        {"synod_log_writes_total", COUNTER, "Atomic writes of the log.", c->writes},
        {"synod_log_first_index", GAUGE, "Index of the oldest log entry kept.", s->log_first},
        {"synod_log_last_index", GAUGE, "Index of the newest log entry.", c->last},
        {"synod_log_stable_index", GAUGE,
         "Index of the newest log entry that is durable on this node.", c->stable},
    };

    metrics_write(out, metrics, ARRAY_SIZE(metrics));
}

static void write_state(const struct api_figures *f, const struct replica_status *s,
                        struct buf *out)
{
    const struct metric metrics[] = {
        {"etcd_mvcc_db_total_size_in_bytes", GAUGE, "Size of the state on disk.", f->disk_size},
        {"etcd_mvcc_db_total_size_in_use_in_bytes", GAUGE,
         "Size of the rows of the state that are not garbage.", s->size_in_use},
        {"etcd_debugging_mvcc_keys_total", GAUGE, "Keys.", s->keys},
        {"etcd_mvcc_put_total", COUNTER, "Puts applied" SINCE_LOAD, s->counts.puts},
        {"etcd_mvcc_delete_total", COUNTER, "Deletes of a key or a range applied" SINCE_LOAD,
         s->counts.deletes},
        {"synod_leases", GAUGE, "Leases.", s->leases},
        {"etcd_debugging_lease_granted_total", COUNTER, "Leases granted" SINCE_LOAD,
         s->counts.granted},
        {"etcd_debugging_lease_renewed_total", COUNTER, "Leases renewed" SINCE_LOAD,
         s->counts.renewed},
        {"etcd_debugging_lease_revoked_total", COUNTER, "Leases revoked or expired" SINCE_LOAD,
         s->counts.revoked},
        {"etcd_debugging_server_lease_expired_total", COUNTER, "Leases expired" SINCE_LOAD,
         s->counts.expired},
        {"etcd_debugging_mvcc_current_revision", GAUGE, "Revision of the store.",
         (uint64_t) s->revision},
        {"etcd_debugging_mvcc_compact_revision", GAUGE, "Revision of the last compaction.",
         (uint64_t) (s->compact_revision < 0 ? 0 : s->compact_revision)},
        {"synod_state_durable_index", GAUGE, "Last entry whose effects are durable in the state.",
         s->durable_applied},
        {"synod_snapshot_sender", GAUGE,
         "The member from which this node is receiving a snapshot; 0: none.", s->snapshot_from},
        {"synod_snapshot_received_bytes", GAUGE, "Bytes received of the current or last snapshot.",
         s->snapshot_bytes},
        {"synod_snapshots_installed_total", COUNTER, "Snapshots that replaced the state here.",
         s->snapshots},
        {"synod_incarnation", GAUGE, "How many times this node has started.", s->incarnation},
    };

    metrics_write(out, metrics, ARRAY_SIZE(metrics));
}

static void write_space(const struct replica_status *s, uint32_t conditions, struct buf *out)
{
    const struct metric quota = {
        "etcd_server_quota_backend_bytes", GAUGE,
        "limits.quota_bytes, which limits the size in use, not that of the files.", s->space.quota};
    const struct metric metrics[] = {
        {"etcd_disk_defrag_inflight", GAUGE, "1 during a defragmentation.", s->defragmenting},
        {"synod_disk_hangs", GAUGE,
         "1 while a job has waited for the disk for more than timing.disk_stuck_ms.",
         conditions_have(conditions, CONDITION_DISK_HANGS)},
        {"synod_disk_unreadable", GAUGE,
         "1 while a lack of permissions or resources keeps this node from applying writes.",
         conditions_have(conditions, CONDITION_CANNOT_READ)},
        {"synod_disk_free_bytes", GAUGE,
         "Free space on the data disk, or on the log disk if that is fuller.", s->space.disk_free},
        {"synod_disk_reserve_bytes", GAUGE, "With less than this free, a voter may raise NOSPACE.",
         s->space.disk_reserve},
        {"synod_disk_crowded", GAUGE,
         "1 while other programs' files leave this voter less than its disk reserve.",
         s->space.crowded},
        {"synod_state_memory_bytes", GAUGE,
         "Memory for keys, their history and leases, without caches and buffers.", s->space.memory},
        {"synod_state_memory_max_bytes", GAUGE,
         "At this much state memory, a voter raises NOSPACE; 0 if limits.memory_alarm is off.",
         s->space.memory_max},
    };
    const char *name = "synod_alarms";
    uint64_t nospace = 0;
    uint64_t corrupt = 0;

    metrics_write(out, &quota, quota.value > 0); /* a quota of 0 would look used up */
    metrics_write(out, metrics, ARRAY_SIZE(metrics));
    for (uint32_t i = 0; i < s->alarms_count; i++) {
        nospace += s->alarms[i].type == ALARM_NOSPACE;
        corrupt += s->alarms[i].type == ALARM_CORRUPT;
    }
    metric_head(out, name, GAUGE, "Active alarms in the cluster.");
    metric_series(out, name, "type=\"NOSPACE\"", nospace);
    metric_series(out, name, "type=\"CORRUPT\"", corrupt);
}

static void write_scrub(const struct api_figures *f, struct buf *out)
{
    const struct metric metrics[] = {
        {"synod_scrub_rounds_total", COUNTER, "Rounds in which this node has reread its files.",
         f->scrub_rounds},
        {"synod_scrub_bytes_total", COUNTER, "Bytes reread and checked.", f->scrub_bytes},
        {"synod_scrub_percent", GAUGE, "Progress of the current scrub round; 0: none is running.",
         f->scrub_percent},
        {"synod_scrub_damaged", GAUGE, "1 while this node serves with known damage.",
         f->damage != NULL},
    };

    metrics_write(out, metrics, ARRAY_SIZE(metrics));
}

static void write_watches(const struct api *a, struct buf *out)
{
    const struct watch_figures w = watch_hub_figures(replica_watch_hub(a->replica));
    const struct metric metrics[] = {
        {"etcd_debugging_mvcc_watch_stream_total", GAUGE, "Watch streams.", w.streams},
        {"etcd_debugging_mvcc_watcher_total", GAUGE, "Watchers.", w.watchers},
        {"etcd_debugging_mvcc_slow_watcher_total", GAUGE,
         "Watchers that wait for their clients, or read the history.", w.behind},
        {"etcd_debugging_mvcc_events_total", COUNTER, "Events sent to watchers.", w.events},
    };

    metrics_write(out, metrics, ARRAY_SIZE(metrics));
}

static void write_requests(const struct api *a, const struct replica_status *s, struct buf *out)
{
    const struct metric metrics[] = {
        {"etcd_network_client_grpc_received_bytes_total", COUNTER,
         "Bytes of messages received from clients.", a->received_bytes},
        {"etcd_network_client_grpc_sent_bytes_total", COUNTER, "Bytes of messages sent to clients.",
         a->sent_bytes},
        {"synod_calls", GAUGE, "Requests in flight.", s->calls},
        {"synod_calls_bytes", GAUGE, "Current usage of limits.call_bytes_max.", s->call_bytes},
        {"synod_streams", GAUGE, "Current usage of limits.node_streams_max.", a->streams.count},
        {"synod_writes_total", COUNTER, "Writes accepted.", s->writes},
        {"synod_reads_total", COUNTER, "Reads accepted.", s->reads},
        {"synod_slow_requests_total", COUNTER,
         "Reads and writes that took timing.slow_request_ms or more.", a->slow.count},
        {"synod_refused_total", COUNTER, "Requests refused because too many were in flight.",
         s->refused + a->share.refused_calls + a->share.refused_bytes + a->share.expired},
        {"synod_calls_waiting", GAUGE, "Reads and writes that wait for their turn.",
         a->share.accounts.root.held[FAIR_WAITING]},
        {"synod_calls_delayed_total", COUNTER, "Reads and writes that had to wait for their turn.",
         a->share.queue.delayed},
        {"synod_streams_displaced_total", COUNTER,
         "Streams and watchers that were ended for a client with a smaller share.",
         a->share.displaced},
        {"synod_retries_total", COUNTER, "Batches of writes proposed or forwarded again.",
         s->retries},
        {"synod_forwards_total", COUNTER, "Batches of writes forwarded to another node.",
         s->forwards},
        {"synod_clients_bytes", GAUGE, "Current usage of limits.clients_bytes_max.", a->bytes},
    };

    metrics_write(out, metrics, ARRAY_SIZE(metrics));
}

static void write_limits(const struct api *a, const struct replica_status *s, struct buf *out)
{
    const char *name = "synod_limit_refusals_total";
    metric_head(out, name, COUNTER, "Requests, streams or connections that a limit has refused.");
    metric_series(out, name, "limit=\"streams_max\"", a->refused.wire.streams);
    metric_series(out, name, "limit=\"node_streams_max\"", a->refused.streams);
    metric_series(out, name, "limit=\"connections_max\"", a->refused.connections);
    metric_series(out, name, "limit=\"headers_bytes_max\"", a->refused.wire.headers);
    metric_series(out, name, "limit=\"receive_bytes_max\"", a->refused.wire.messages);
    metric_series(out, name, "limit=\"request_bytes_max\"", a->refused.requests);
    metric_series(out, name, "limit=\"txn_ops_max\"", a->refused.transactions);
    metric_series(out, name, "limit=\"response_bytes_max\"", a->refused.answers);
    metric_series(out, name, "limit=\"calls_max\"", s->refused_calls + a->share.refused_calls);
    metric_series(out, name, "limit=\"call_bytes_max\"",
                  s->refused_bytes + a->share.refused_bytes);
    metric_series(out, name, "limit=\"frames\"", a->refused.wire.floods);
}

/* ---- Calls by method */

/* `code`: NULL for none. */
static const char *method_labels(const struct api_method *m, const char *code,
                                 char labels[METRIC_LABELS_SIZE])
{
    const char *slash = strrchr(m->path, '/');
    const char *type = m->stream == NULL || m->stream->pull == NULL ? "unary"
                       : m->stream->requests                        ? "bidi_stream"
                                                                    : "server_stream";
    int size = code == NULL ? 0 : snprintf(labels, METRIC_LABELS_SIZE, "grpc_code=\"%s\",", code);
    (void) snprintf(labels + size, METRIC_LABELS_SIZE - (size_t) size,
                    "grpc_method=\"%s\",grpc_service=\"%.*s\",grpc_type=\"%s\"", slash + 1,
                    (int) (slash - m->path - 1), m->path + 1, type); /* it fits */
    return labels;
}

/* A query for failures must find a series also while there are none, so two statuses are always
 * there. All of them would make a scrape five times as long. */
static void write_methods(const struct api *a, struct buf *out)
{
    const struct api_tally *end = a->tallies + a->tallies_count;
    char labels[METRIC_LABELS_SIZE];
    const char *name = "grpc_server_started_total";
    metric_head(out, name, COUNTER, "Calls started, over gRPC or JSON.");
    for (const struct api_tally *t = a->tallies; t < end; t++) {
        metric_series(out, name, method_labels(t->method, NULL, labels), t->started);
    }
    name = "grpc_server_handled_total";
    metric_head(out, name, COUNTER, "Calls completed.");
    for (const struct api_tally *t = a->tallies; t < end; t++) {
        for (int i = 0; i < (int) ARRAY_SIZE(t->handled); i++) {
            if (t->handled[i] > 0 || i == GRPC_OK || i == GRPC_UNAVAILABLE) {
                metric_series(out, name, method_labels(t->method, grpc_status_name(i), labels),
                              t->handled[i]);
            }
        }
    }
    name = "grpc_server_handling_seconds";
    metric_head(out, name, HISTOGRAM,
                "Latency of calls that, unlike watches and locks, do not wait for other clients.");
    for (const struct api_tally *t = a->tallies; t < end; t++) {
        /* Clients decide how long a watch lasts or a lock waits. That must raise no alert. */
        if (t->started > 0 && (t->method->stream == NULL || t->method->stream->finite)) {
            metric_buckets(out, name, method_labels(t->method, NULL, labels), &t->durations,
                           &api_call_bounds);
        }
    }
}

/* ---- Members */

/* One series a peer; nothing of those that were never heard, or were removed. */
static void write_peers(const struct api *a, const struct replica_status *s, struct buf *out)
{
    static const char *const names[][2] = {
        {"synod_peer_applied_index", "Last entry that the peer has reported as applied."},
        {"synod_peer_silent_seconds", "Time since the peer last reported its progress."},
    };
    char labels[METRIC_LABELS_SIZE];

    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        metric_head(out, names[i][0], GAUGE, names[i][1]);
        for (uint32_t k = 0; k < s->peers_count; k++) {
            const struct replica_peer_status *p = &s->peers[k];
            const uint64_t values[] = {p->applied, (a->node.now_us - p->heard_us) / 1000000};
            if (p->heard_us != 0 && !p->leaving) {
                (void) snprintf(labels, sizeof labels, "peer=\"%u\"", p->id); /* it fits */
                metric_series(out, names[i][0], labels, values[i]);
            }
        }
    }
}

/* A metric whose labels are all that it says. */
static void write_fact(struct buf *out, const char *name, const char *labels, const char *help)
{
    metric_head(out, name, GAUGE, help);
    metric_series(out, name, labels, 1);
}

static void write_identity(const struct consensus_status *c, struct buf *out)
{
    char labels[METRIC_LABELS_SIZE]; /* all fit */
    (void) snprintf(labels, sizeof labels, "version=\"%s\",engine=\"%s\",role=\"%s\",member=\"%u\"",
                    SYNOD_VERSION, engine_name(engine_by_id(c->engine)),
                    consensus_role_name(c->role), c->self);
    write_fact(out, "synod_info", labels, "Information about this node, in the labels.");
    (void) snprintf(labels, sizeof labels, "server_id=\"%x\"", c->self);
    write_fact(out, "etcd_server_id", labels, "The id of this member, hexadecimal.");
    write_fact(out, "etcd_server_version", "server_version=\"" SYNOD_API_VERSION "\"",
               "The version of etcd whose API this node serves.");
}

void api_metrics(struct api *a, struct buf *out)
{
    struct replica_status status;
    struct api_figures figures;
    replica_status(a->replica, &status);
    a->options.figures(a->options.ctx, &figures);
    write_identity(&status.consensus, out);
    write_consensus(a, &status, out);
    write_state(&figures, &status, out);
    write_space(&status, replica_conditions(a->replica, &status), out);
    write_scrub(&figures, out);
    write_watches(a, out);
    write_requests(a, &status, out);
    write_limits(a, &status, out);
    write_methods(a, out);
    write_peers(a, &status, out);
    a->options.metrics(a->options.ctx, out);
}
