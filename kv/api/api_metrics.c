/*
 * api_metrics.c - the figures of a node in Prometheus' text format: etcd's names where the meaning
 * is the same, so that its dashboards and alerts work, and synod_... for the rest.
 */
#include <inttypes.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/version.h"
#include "kv/api/api_internal.h"
#include "kv/watch/watch.h"

enum kind { GAUGE, COUNTER };

struct metric {
    const char *name;
    enum kind kind;
    const char *help;
    uint64_t value;
};

static void head(struct buf *out, const char *name, enum kind kind, const char *help)
{
    int err = buf_printf(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name,
                         kind == COUNTER ? "counter" : "gauge");

    ASSERT(err == OK); /* no limit but memory */
}

static void write_all(struct buf *out, const struct metric *metrics, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const struct metric *m = &metrics[i];
        head(out, m->name, m->kind, m->help);
        int err = buf_printf(out, "%s %" PRIu64 "\n", m->name, m->value);
        ASSERT(err == OK);
    }
}

static void write_consensus(const struct api *a, const struct replica_status *s, struct buf *out)
{
    const struct consensus_status *c = &s->consensus;
    const struct configuration *members = replica_members(a->replica);
    struct membership voters;
    configuration_voters(members, &voters);
    const struct metric metrics[] = {
        {"etcd_server_has_leader", GAUGE, "1 when this node is in touch with a working cluster.",
         api_serving(a)},
        {"etcd_server_is_leader", GAUGE, "1 on the leader.", c->role == ROLE_LEADER},
        {"etcd_server_is_learner", GAUGE, "1 on a member without a vote.",
         c->role == ROLE_OBSERVER},
        {"etcd_server_leader_changes_seen_total", COUNTER, "Changes of the leader seen here.",
         c->leader_changes},
        {"etcd_server_proposals_committed_total", GAUGE, "Index of the last entry committed.",
         c->commit},
        {"etcd_server_proposals_applied_total", GAUGE, "Index of the last entry applied.",
         s->applied},
        {"etcd_server_proposals_pending", GAUGE, "Entries in the log that are not committed.",
         c->last - c->commit},
        {"etcd_server_proposals_failed_total", COUNTER, "Requests that ran out of time.",
         s->timeouts},
        {"synod_configuration", GAUGE, "Number of the configuration that runs here.",
         c->configuration},
        {"synod_epoch", GAUGE, "Term or highest ballot within that configuration.",
         epoch_local(c->epoch)},
        {"synod_members", GAUGE, "Members: voters, observers and invited ones.",
         members->members.count},
        {"synod_voters", GAUGE, "Members with a vote.", voters.count},
        {"synod_heard_members", GAUGE,
         "Voters heard from within an election time-out; a voter counts itself.",
         (uint64_t) __builtin_popcountll(c->heard)},
        {"synod_elections_total", COUNTER, "Elections, or first phases, begun here.", c->elections},
        {"synod_proposals_dropped_total", COUNTER, "Values that the engine did not take.",
         c->proposals_dropped},
        {"synod_proposals_displaced_total", COUNTER,
         "Basic Paxos: values that lost their slot to another.", c->displaced},
        {"synod_messages_dropped_total", COUNTER,
         "Messages of another engine, of no member, or for another node.", c->messages_dropped},
        {"synod_log_writes_total", COUNTER, "Atomic writes of the log.", c->writes},
        {"synod_log_first_index", GAUGE, "Oldest entry kept.", s->log_first},
        {"synod_log_last_index", GAUGE, "Newest entry.", c->last},
        {"synod_log_stable_index", GAUGE, "Newest entry that is durable here.", c->stable},
    };

    write_all(out, metrics, ARRAY_SIZE(metrics));
}

static void write_state(const struct api_figures *f, const struct replica_status *s,
                        struct buf *out)
{
    const struct metric metrics[] = {
        {"etcd_mvcc_db_total_size_in_bytes", GAUGE, "Size of log and state on disk.", f->disk_size},
        {"etcd_mvcc_db_total_size_in_use_in_bytes", GAUGE,
         "Size of the rows of the state that are not garbage.", s->size_in_use},
        {"etcd_debugging_mvcc_keys_total", GAUGE, "Keys.", s->keys},
        {"synod_leases", GAUGE, "Leases.", s->leases},
        {"etcd_debugging_mvcc_current_revision", GAUGE, "Revision of the store.",
         (uint64_t) s->revision},
        {"etcd_debugging_mvcc_compact_revision", GAUGE, "Revision of the last compaction.",
         (uint64_t) (s->compact_revision < 0 ? 0 : s->compact_revision)},
        {"synod_state_durable_index", GAUGE, "Last entry whose effects are durable in the state.",
         s->durable_applied},
        {"synod_snapshot_sender", GAUGE, "The member whose snapshot is on its way here; 0: none.",
         s->snapshot_from},
        {"synod_snapshot_received_bytes", GAUGE, "What has come of that snapshot, or of the last.",
         s->snapshot_bytes},
        {"synod_snapshots_installed_total", COUNTER, "Snapshots that replaced the state here.",
         s->snapshots},
        {"synod_incarnation", GAUGE, "How many times this node has started.", s->incarnation},
    };

    write_all(out, metrics, ARRAY_SIZE(metrics));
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

    write_all(out, metrics, ARRAY_SIZE(metrics));
}

static void write_requests(const struct api *a, const struct api_figures *f,
                           const struct replica_status *s, struct buf *out)
{
    const struct metric metrics[] = {
        {"synod_calls", GAUGE, "Requests under way.", s->calls},
        {"synod_streams", GAUGE, "What counts towards limits.node_streams_max.", a->streams_count},
        {"synod_writes_total", COUNTER, "Writes taken.", s->writes},
        {"synod_reads_total", COUNTER, "Reads taken.", s->reads},
        {"synod_refused_total", COUNTER, "Requests refused because too many were under way.",
         s->refused},
        {"synod_retries_total", COUNTER, "Batches of writes proposed or forwarded again.",
         s->retries},
        {"synod_forwards_total", COUNTER, "Batches of writes forwarded to another node.",
         s->forwards},
        {"synod_connections", GAUGE, "Client connections.", f->connections},
        {"synod_connections_refused_total", COUNTER,
         "Client connections refused because all others had requests under way.",
         f->connections_refused},
        {"synod_connections_idle_total", COUNTER,
         "Idle client connections closed to make room for new ones.", f->connections_idle},
        {"synod_connections_greedy_total", COUNTER,
         "Client connections closed because limits.clients_bytes_max was exceeded.",
         f->connections_greedy},
        {"synod_clients_bytes", GAUGE, "What counts towards limits.clients_bytes_max.", a->bytes},
    };

    write_all(out, metrics, ARRAY_SIZE(metrics));
}

static void write_transport(const struct api_figures *f, const struct replica_status *s,
                            struct buf *out)
{
    const struct transport_stats *t = &f->transport;
    const struct metric metrics[] = {
        {"synod_peer_frames_sent_total", COUNTER, "Frames sent to peers.", t->frames_sent},
        {"synod_peer_bytes_sent_total", COUNTER, "Bytes sent to peers.", t->bytes_sent},
        {"synod_peer_writes_total", COUNTER, "System calls that sent them.", t->writes},
        {"synod_peer_frames_received_total", COUNTER, "Frames of peers.", t->frames_received},
        {"synod_peer_bytes_received_total", COUNTER, "Bytes of peers.", t->bytes_received},
        {"synod_peer_dropped_full_total", COUNTER, "Frames dropped: the queue to a peer was full.",
         t->dropped_full},
        {"synod_peer_dropped_down_total", COUNTER, "Frames dropped: no connection to the peer.",
         t->dropped_down},
        {"synod_peer_bad_frames_total", COUNTER, "Frames of peers that were damaged or refused.",
         t->bad_frames},
        {"synod_peer_refused_connections_total", COUNTER,
         "Connections to the peer port that were not let in.", t->refused},
        {"synod_peer_reconnects_total", COUNTER, "Times that a peer was connected again.",
         t->reconnects},
        {"synod_peer_frames_refused_total", COUNTER,
         "Frames of peers dropped because the disk of the log was far behind.",
         f->peer_frames_refused},
        {"synod_peer_strays_total", COUNTER, "Messages that were not for this cluster or node.",
         s->strays},
    };

    write_all(out, metrics, ARRAY_SIZE(metrics));
}

/* One series a peer; nothing of those that were never heard, or were removed. */
static void write_peers(const struct api *a, const struct replica_status *s, struct buf *out)
{
    static const char *const names[][2] = {
        {"synod_peer_applied_index", "Last entry the peer has applied, as it said."},
        {"synod_peer_silent_seconds", "Time since it said so."},
        {"synod_peer_snapshot_sending", "1 while this node sends it a snapshot."},
    };

    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        head(out, names[i][0], GAUGE, names[i][1]);
        for (uint32_t k = 0; k < s->peers_count; k++) {
            const struct replica_peer_status *p = &s->peers[k];
            const uint64_t values[] = {p->applied, (a->now_us - p->heard_us) / 1000000,
                                       p->snapshot};
            int err = OK;
            if (p->heard_us != 0 && !p->leaving) {
                err =
                    buf_printf(out, "%s{peer=\"%u\"} %" PRIu64 "\n", names[i][0], p->id, values[i]);
            }
            ASSERT(err == OK);
        }
    }
}

void api_metrics(struct api *a, struct buf *out)
{
    struct replica_status status;
    struct api_figures figures;
    replica_status(a->replica, &status);
    a->options.figures(a->options.ctx, &figures);
    head(out, "synod_info", GAUGE, "What runs here.");
    int err =
        buf_printf(out, "synod_info{version=\"%s\",engine=\"%s\",role=\"%s\",member=\"%u\"} 1\n",
                   SYNOD_VERSION, engine_name(engine_by_id(status.consensus.engine)),
                   consensus_role_name(status.consensus.role), status.consensus.self);
    ASSERT(err == OK);
    write_consensus(a, &status, out);
    write_state(&figures, &status, out);
    write_watches(a, out);
    write_requests(a, &figures, &status, out);
    write_transport(&figures, &status, out);
    write_peers(a, &status, out);
}
