/*
 * server_metrics.c - the figures that only the pump knows: disks, sockets, peers, the process.
 * Names, labels and buckets are etcd's where the meaning is the same (docs/guide/monitoring.md).
 */
#include <dirent.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <uv.h>

#include "base/mem.h"
#include "kv/server/server_internal.h"
#include "kv/server/stderr_queue.h"

enum { SECOND_US = 1000 * 1000, FILES_INTERVAL_MS = 1000, USAGE_INTERVAL_US = 250 * 1000 };

static void write_syncs(struct buf *out, const char *name, const char *help,
                        const struct metric_histogram *h)
{
    metric_head(out, name, HISTOGRAM, help);
    metric_buckets(out, name, "", h, &disk_sync_bounds);
}

static void write_sockets(const struct server *s, struct buf *out)
{
    struct transport_stats t;
    transport_stats(s->links.transport, &t);
    const struct metric metrics[] = {
        {"synod_connections", GAUGE, "Client connections.", s->clients.count},
        {"synod_connections_refused_total", COUNTER,
         "Busy connections of the client with the most, closed to make room for new ones.",
         s->clients.refused},
        {"synod_connections_idle_total", COUNTER,
         "Idle client connections closed to make room for new ones.", s->clients.idle},
        {"synod_connections_greedy_total", COUNTER,
         "Client connections closed because limits.clients_bytes_max was exceeded.",
         s->clients.greedy},
        {"synod_stderr_dropped_lines_total", COUNTER,
         "Log lines dropped because nothing read stderr.", stderr_queue_dropped()},
        {"synod_peer_frames_sent_total", COUNTER, "Frames sent to peers.", t.frames_sent},
        {"synod_peer_writes_total", COUNTER, "System calls that sent frames to peers.", t.writes},
        {"synod_peer_frames_received_total", COUNTER, "Frames received from peers.",
         t.frames_received},
        {"synod_peer_dropped_full_total", COUNTER, "Frames dropped: the queue to a peer was full.",
         t.dropped_full},
        {"synod_peer_bad_frames_total", COUNTER, "Frames from peers that were damaged or refused.",
         t.bad_frames},
        {"synod_peer_refused_connections_total", COUNTER,
         "Connections to the peer port that were refused.", t.refused},
        {"synod_peer_frames_refused_total", COUNTER,
         "Frames from peers dropped because the disk of the log was far behind.",
         s->links.frames_refused},
    };

    metrics_write(out, metrics, ARRAY_SIZE(metrics));
}

static bool is_active(const struct replica_status *status, const struct peer_link *p)
{
    for (uint32_t i = 0; i < status->peers_count; i++) {
        if (status->peers[i].id == p->id) {
            return p->linked && !status->peers[i].stalled;
        }
    }
    return false;
}

/* One series a peer. A removed one has none: its silence must raise no alert. */
static void write_peers(const struct server *s, struct buf *out)
{
    static const struct {
        const char *name;
        enum metric_kind kind;
        const char *label; /* NULL: Local and Remote */
        const char *help;
    } metrics[] = {
        {"etcd_network_active_peers", GAUGE, NULL, "1 while connected, and not long stalled."},
        {"etcd_network_disconnected_peers_total", COUNTER, NULL, "Connections to the peer lost."},
        {"etcd_network_peer_sent_bytes_total", COUNTER, "To",
         "Bytes of messages sent to the peer."},
        {"etcd_network_peer_received_bytes_total", COUNTER, "From",
         "Bytes of messages received from the peer."},
        {"etcd_network_peer_sent_failures_total", COUNTER, "To",
         "Messages dropped: no connection to the peer, or its queue was full."},
        {"etcd_network_snapshot_send_inflights_total", GAUGE, "To",
         "1 while this node sends the peer a snapshot."},
        {"etcd_network_peer_round_trip_time_seconds", HISTOGRAM, "To",
         "Round-trip time to the peer, including the event loops of both nodes."},
    };
    char labels[METRIC_LABELS_SIZE];
    struct replica_status status;
    replica_status(s->context.replica, &status);

    for (size_t i = 0; i < ARRAY_SIZE(metrics); i++) {
        metric_head(out, metrics[i].name, metrics[i].kind, metrics[i].help);
        for (const struct peer_link *p = s->links.peers;
             p < s->links.peers + ARRAY_SIZE(s->links.peers); p++) {
            const uint64_t values[] = {is_active(&status, p), p->disconnects,   p->sent_bytes,
                                       p->received_bytes,     p->send_failures, p->sending};
            if (p->id == 0 || p->leaving) {
                continue;
            }
            if (metrics[i].label == NULL) { /* both fit */
                (void) snprintf(labels, sizeof labels, "Local=\"%x\",Remote=\"%x\"", s->dir.data.id,
                                p->id);
            } else {
                (void) snprintf(labels, sizeof labels, "%s=\"%x\"", metrics[i].label, p->id);
            }
            if (i < ARRAY_SIZE(values)) {
                metric_series(out, metrics[i].name, labels, values[i]);
            } else {
                metric_buckets(out, metrics[i].name, labels, &p->round_trips,
                               &peer_round_trip_bounds);
            }
        }
    }
}

/* Thousands of files take a millisecond to count, and any client may ask as often as it likes. */
static uint64_t open_files(struct server *s)
{
    DIR *dir = uv_now(s->loop) >= s->files_due_ms ? opendir("/proc/self/fd") : NULL;
    if (dir != NULL) {
        s->files = 0;
        s->files_due_ms = uv_now(s->loop) + FILES_INTERVAL_MS;
        for (const struct dirent *entry; (entry = readdir(dir)) != NULL;) {
            s->files += entry->d_name[0] != '.';
        }
        (void) closedir(dir); /* nothing was written */
    }
    return s->files;
}

/* What the system does not tell is 0. */
static struct api_usage process_usage(void)
{
    struct rusage r = {0};
    size_t resident = 0;
    ERR_IGNORE(getrusage(RUSAGE_SELF, &r));
    ERR_IGNORE(uv_resident_set_memory(&resident));
    return (struct api_usage){
        .clock_us = server_now_us(),
        .cpu_us = (uint64_t) ((r.ru_utime.tv_sec + r.ru_stime.tv_sec) * SECOND_US +
                              r.ru_utime.tv_usec + r.ru_stime.tv_usec),
        .switches = (uint64_t) (r.ru_nvcsw + r.ru_nivcsw),
        .resident = resident,
    };
}

/* The kernel makes this file from memory, so no disk can hold up the loop. See proc(5). */
static void add_machine(struct api_usage *u)
{
    enum { USER, NICE, SYSTEM, IDLE, IOWAIT, IRQ, SOFTIRQ, STEAL, KINDS };
    uint64_t ticks[KINDS] = {0};
    char line[256];
    FILE *file = fopen("/proc/stat", "re");
    if (file == NULL) {
        return;
    }
    bool good = fscanf(file, "cpu %" SCNu64, &ticks[USER]) == 1;
    for (size_t i = NICE; good && i < KINDS; i++) {
        good = fscanf(file, "%" SCNu64, &ticks[i]) == 1;
    }
    while (good && fgets(line, sizeof line, file) != NULL &&
           sscanf(line, "intr %" SCNu64, &u->interrupts) != 1) {
        u->cores += strncmp(line, "cpu", 3) == 0;
    }
    (void) fclose(file); /* nothing was written */
    if (good) {
        u->interrupt_ticks = ticks[IRQ] + ticks[SOFTIRQ];
        u->busy_ticks = ticks[USER] + ticks[NICE] + ticks[SYSTEM] + u->interrupt_ticks;
        u->iowait_ticks = ticks[IOWAIT];
        u->stolen_ticks = ticks[STEAL];
        u->ticks = u->busy_ticks + ticks[IDLE] + ticks[IOWAIT] + ticks[STEAL];
    }
}

/* Any client may ask as often as it likes, and hundreds of cores take a millisecond to list. */
const struct api_usage *server_usage(void *ctx)
{
    struct server *s = ctx;
    if (server_now_us() >= s->usage.clock_us + USAGE_INTERVAL_US) {
        const uint64_t told_us = s->usage.disk_wait_us;
        s->usage = process_usage();
        add_machine(&s->usage);
        s->usage.disk_wait_us = u64_max(told_us, disk_workers_wait_us(&s->disk, s->usage.clock_us));
    }
    return &s->usage;
}

static void write_process(struct server *s, struct buf *out)
{
    const struct api_usage usage = process_usage();
    struct rlimit files = {0};
    ERR_IGNORE(getrlimit(RLIMIT_NOFILE, &files));
    const struct metric metrics[] = {
        {"process_resident_memory_bytes", GAUGE, "Resident memory.", usage.resident},
        {"process_open_fds", GAUGE, "Open files and sockets.", open_files(s)},
        {"process_max_fds", GAUGE, "Maximum number of open files and sockets.", files.rlim_cur},
        {"process_start_time_seconds", GAUGE,
         "Start time of the process, in seconds since the Unix epoch.", s->process->started_s},
        {"synod_config_reload_failed", GAUGE,
         "1 from a reload whose configuration file was refused until one succeeds.",
         s->process->reload_failed},
    };

    metrics_write(out, metrics, ARRAY_SIZE(metrics));
    metric_head(out, "process_cpu_seconds_total", COUNTER, "CPU time, user and system.");
    metric_seconds(out, "process_cpu_seconds_total", "", usage.cpu_us);
}

void server_metrics(void *ctx, struct buf *out)
{
    struct server *s = ctx;
    write_syncs(out, "etcd_disk_wal_fsync_duration_seconds",
                "Latency of writes to the log, including both the write and its sync.",
                &s->disk.log_syncs);
    write_syncs(out, "etcd_disk_backend_commit_duration_seconds",
                "Latency of synced writes to the state.", &s->disk.state_syncs);
    write_sockets(s, out);
    server_tls_metrics(s->process->tls, out);
    server_tls_metrics(s->process->peer_tls, out);
    write_peers(s, out);
    write_process(s, out);
}

void server_figures(void *ctx, struct api_figures *ret_figures)
{
    struct server *s = ctx;
    struct replica_status status;
    replica_status(s->context.replica, &status);
    *ret_figures = (struct api_figures) {
        .disk_size = u64_max(s->disk.state_size, status.size_in_use),
        .cluster = logstore_identity(s->dir.data.log)->name,
        .settings = s->options->settings,
        .log_store = s->log_store,
        .state_store = s->options->dir.state_store,
        .memory_limit = s->options->memory_limit,
        .index_memory = state_index_memory(replica_state(s->context.replica)),
        .sessions_max = s->dir.machine.sessions_max,
        .certificate_expiry_s = server_tls_expiry_s(s->process->tls),
        .ca_expiry_s = server_tls_ca_expiry_s(s->process->tls),
        .peer_certificate_expiry_s = server_tls_expiry_s(s->process->peer_tls),
        .peer_ca_expiry_s = server_tls_ca_expiry_s(s->process->peer_tls),
        .reload_failed = s->process->reload_failed,
        .tls_files_refused = server_tls_state(s->process->tls).refused ||
                             server_tls_state(s->process->peer_tls).refused,
        .log_syncs = s->disk.log_syncs,
        .log_sync_bounds = &disk_sync_bounds,
    };
    for (uint32_t i = 0; i < s->clients.addresses.count; i++) {
        const enum exposure exposure = s->clients.addresses.at[i].exposure;
        ret_figures->exposed |= exposure == EXPOSURE_INTENDED || exposure == EXPOSURE_NEEDS_USERS;
        ret_figures->needs_users |= exposure_needs_users(exposure);
    }
    for (size_t i = 0; i < ARRAY_SIZE(s->links.peers); i++) {
        const struct peer_link *p = &s->links.peers[i];
        ret_figures->links[i] = (struct api_link) {.id = p->id,
                                                   .up = p->linked,
                                                   .beyond_log = p->beyond_log,
                                                   .round_trip_us = p->round_trip_us,
                                                   .error = p->news.reason};
    }
    scrubber_statistics(&s->scrubber, s->disk.log_size + s->disk.state_size, ret_figures);
}
