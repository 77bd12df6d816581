/*
 * server.c - the life of a node and its turn.
 *
 * A turn runs once per loop iteration, just before the loop would wait for I/O: time goes in, then
 * everything that the iteration's callbacks have caused comes out and is carried out: writes to the
 * log worker, messages to peers, answers to clients, each flushed once.
 *
 * Stopping (docs/restarts.md): SIGINT or SIGTERM closes the listener and asks the clients to leave.
 * The node serves on until they have left and its peers do not need it, for grace_us at most. A
 * second signal, or a fatal error, closes at once.
 *
 * If its data is of no use, a node gets new data (server_heal.c) and lives again in the same
 * process.
 */
#include "kv/server/server.h"

#include <inttypes.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>
#include <uv.h>

#include "base/assert.h"
#include "base/diag.h"
#include "base/mem.h"
#include "base/text.h"
#include "base/version.h"
#include "kv/disk/remedy.h"
#include "kv/server/server_internal.h"
#include "net/tls/tls.h"

enum {
    TURN_ROUNDS_MAX = 16,
    ERROR_MAX = 4096,
    GOODBYE_US = 500 * 1000, /* stopping: clients have this long to leave after the last call */
    SLEPT_US = 10 * 1000,
    FILES_MIN = 128,
    FILES_OWN = 64, /* stores, threads, listeners; about 25, more to compact or take a snapshot */
};

struct server_loop {
    uv_prepare_t prepare;
    uv_timer_t timer;
    uv_idle_t idle; /* active while background work waits: the loop does not sleep */
    bool removed;
    bool stopping;
    bool closed;
    uint64_t tick_us; /* the time that the replica knows */
    uint64_t grace_end_us;
    uint64_t goodbye_end_us;
    uint32_t configuration; /* as last logged, like the next four */
    uint32_t leader;
    uint64_t epoch;
    uint32_t snapshot_from;
    uint64_t snapshots;
    uint64_t priority_hand_overs; /* as last logged */
    bool refusing;                /* as last logged */
};

uint64_t server_now_us(void)
{
    return uv_hrtime() / 1000;
}

void server_fail(struct server *s, int err, const char *format, ...)
{
    char text[DIAG_TEXT_MAX];
    va_list args;

    if (s->fatal != OK) {
        return;
    }
    va_start(args, format);
    (void) vsnprintf(text, sizeof text, format, args); /* a longer line is cut */
    va_end(args);
    s->fatal = err;
    s->serving = false;
    ERR_IGNORE(buf_append(&s->error, (const uint8_t *) text, strlen(text)));
}

void server_fail_replica(struct server *s, int err)
{
    struct replica_status status;
    replica_status(s->replica, &status);
    if (err == ERR_DIVERGED) {
        server_fail(s, err,
                    "state database in %s: a majority of the members has another state; " REMEDY,
                    s->dir.path);
    } else if (err == ERR_CORRUPT) {
        server_fail(s, ERR_STATE_DAMAGED, "state database in %s: a row is damaged", s->dir.path);
    } else if (err == ERR_VERSION && status.format > FORMAT_NEWEST) {
        server_fail(s, err, "data directory %s: " FORMAT_LACKED, s->dir.path, status.format,
                    FORMAT_NEWEST);
    } else if (err == ERR_FORKED) {
        server_fail(s, err,
                    "data directory %s: another member has another configuration of the same "
                    "number, so the cluster has two histories; this happens when nodes run from "
                    "old copies of their data; keep all directories, and start only the nodes "
                    "of one history: their logs show each configuration",
                    s->dir.path);
    } else {
        server_fail(s, err,
                    "the log holds an entry that this version of synod cannot apply: %s; run the "
                    "version that wrote it",
                    err_text(err));
    }
}

uint64_t server_wall_us(void)
{
    uv_timeval64_t now = {0};
    ERR_IGNORE(uv_gettimeofday(&now)); /* cannot fail */
    return (uint64_t) now.tv_sec * 1000000 + (uint64_t) now.tv_usec;
}

static void figures(void *ctx, struct api_figures *ret_figures)
{
    struct server *s = ctx;
    struct replica_status status;
    replica_status(s->replica, &status);
    *ret_figures = (struct api_figures) {
        .disk_size = u64_max(s->disk_size, status.size_in_use),
        .cluster = logstore_identity(s->dir.data.log)->name,
        .settings = s->options->settings,
        .sessions_max = s->dir.machine.sessions_max,
        .certificate_expiry_s = server_tls_expiry_s(s->process->tls),
        .log_syncs = s->log_syncs,
        .log_sync_bounds = &server_sync_bounds,
    };
    for (size_t i = 0; i < ARRAY_SIZE(s->peers); i++) {
        const struct server_peer *p = &s->peers[i];
        ret_figures->links[i] = (struct api_link){.id = p->id,
                                                  .up = p->linked,
                                                  .beyond_log = p->beyond_log,
                                                  .round_trip_us = p->round_trip_us,
                                                  .error = p->news.reason};
    }
    server_scrub_figures(s, ret_figures);
}

static void on_idle(uv_idle_t *idle)
{
    (void) idle; /* its being active is the point */
}

static void on_timer(uv_timer_t *timer)
{
    (void) timer; /* wakes the loop; the turn does the work */
}

static void log_beyond_log(struct server_peer *p, const struct replica_peer_status *peer,
                           uint64_t log_first)
{
    bool beyond =
        peer->heard_us != 0 && !peer->present && !peer->leaving && peer->applied + 1 < log_first;
    if (beyond && !p->beyond_log) {
        DIAG_WARN("node %u (%s) is further behind than the log here reaches: it was last heard at "
                  "entry %" PRIu64 "; start it, and it catches up by a snapshot",
                  p->id, p->name, peer->applied);
    }
    p->beyond_log = beyond;
}

static void log_snapshots_out(struct server *s, const struct replica_status *status)
{
    for (uint32_t i = 0; i < status->peers_count; i++) {
        const struct replica_peer_status *peer = &status->peers[i];
        struct server_peer *p = server_peer(s, peer->id);
        if (p != NULL) {
            log_beyond_log(p, peer, status->log_first);
        }
        if (p == NULL || peer->snapshot == p->sending) {
            continue;
        }
        p->sending = peer->snapshot;
        if (peer->snapshot) {
            DIAG_INFO("sending a snapshot to node %u (%s): the log here begins at entry %" PRIu64
                      ", and that node needs older ones",
                      peer->id, server_node_name(s, peer->id), status->log_first);
        } else {
            DIAG_INFO("no longer sending a snapshot to node %u (%s)", peer->id,
                      server_node_name(s, peer->id));
        }
    }
}

static void log_snapshot_in(struct server *s, const struct replica_status *status)
{
    struct server_loop *h = s->handles;
    uint32_t from = status->snapshot_from;
    if (status->snapshots != h->snapshots) {
        DIAG_INFO("installed the snapshot of node %u (%s): %" PRIu64 " keys at revision %" PRId64,
                  h->snapshot_from, server_node_name(s, h->snapshot_from), status->keys,
                  status->revision);
    } else if (from == h->snapshot_from) {
        return;
    } else if (h->snapshot_from != 0) {
        DIAG_INFO("gave up the snapshot of node %u (%s); this node keeps its state",
                  h->snapshot_from, server_node_name(s, h->snapshot_from));
    }
    if (from != 0 && status->stateless) {
        DIAG_INFO("rebuilding the state by a snapshot from node %u (%s)", from,
                  server_node_name(s, from));
    } else if (from != 0) {
        DIAG_WARN("catching up by a snapshot from node %u (%s), whose log no longer has entry "
                  "%" PRIu64,
                  from, server_node_name(s, from), status->consensus.commit + 1);
    }
    h->snapshots = status->snapshots;
    h->snapshot_from = from;
}

/* R5: nobody can know yet which state is right. */
static void log_refusing(const struct replica_status *status)
{
    uint64_t index = 0;
    DIAG_ERROR("clients are refused: the state of this node differs from that of another, and no "
               "majority has decided yet which of the two is right");
    for (uint32_t i = 0; i < status->peers_count; i++) {
        if (status->peers[i].differs != 0) {
            index = u64_max(index, status->peers[i].differs);
            DIAG_ERROR("node %u has another state than this node at index %" PRIu64,
                       status->peers[i].id, status->peers[i].differs);
        }
    }
    for (uint32_t i = 0; i < status->peers_count; i++) {
        if (status->peers[i].differs == 0 && status->peers[i].agreed < index) {
            DIAG_ERROR("waiting for node %u to show its state; start it if it is down",
                       status->peers[i].id);
        }
    }
}

/* R5: which member has a wrong state. */
static void log_states(struct server *s, const struct replica_status *status)
{
    struct server_loop *h = s->handles;
    for (uint32_t i = 0; i < status->peers_count; i++) {
        const struct replica_peer_status *peer = &status->peers[i];
        struct server_peer *p = server_peer(s, peer->id);
        if (p != NULL && peer->differs == 0) {
            p->odd = false;
        } else if (p != NULL && !p->odd && !status->contested) {
            p->odd = true;
            DIAG_ERROR("node %u has a wrong state: at index %" PRIu64 " it differs from that of "
                       "a majority, which goes on without it",
                       peer->id, peer->differs);
        }
    }
    if (status->refusing && !h->refusing) {
        log_refusing(status);
    } else if (!status->refusing && h->refusing) {
        DIAG_INFO("a majority has confirmed the state of this node: it serves clients again");
    }
    h->refusing = status->refusing;
}

static void log_configuration(struct server *s, const struct consensus_status *c)
{
    if (c->configuration != s->handles->configuration) {
        s->handles->configuration = c->configuration;
        DIAG_INFO("configuration %u has begun, engine %s", c->configuration,
                  engine_name(engine_by_id(c->engine)));
    }
}

/* One line for each change of the leader or its epoch. */
static void log_leader(struct server *s, const struct consensus_status *c)
{
    struct server_loop *h = s->handles;
    uint64_t epoch = epoch_local(c->epoch);
    if (c->changing || !engine_has_leader(engine_by_id(c->engine))) {
        return; /* nobody waits for an election */
    }
    if (c->leader == h->leader && (c->epoch == h->epoch || c->leader == 0)) {
        return;
    }
    h->leader = c->leader;
    h->epoch = c->epoch;
    if (c->leader == 0) {
        DIAG_INFO("no leader; waiting for an election");
    } else if (c->engine == ENGINE_RAFT) {
        DIAG_INFO("node %u (%s) leads, term %" PRIu64, c->leader, server_node_name(s, c->leader),
                  epoch);
    } else {
        DIAG_INFO("node %u (%s) leads, ballot %" PRIu64 ".%u", c->leader,
                  server_node_name(s, c->leader), ballot_round(epoch), ballot_node(epoch));
    }
}

static void log_hand_over(struct server *s, const struct replica_status *status)
{
    if (status->priority_hand_overs > s->handles->priority_hand_overs) {
        DIAG_INFO("handing over to a voter of higher priority");
    }
    s->handles->priority_hand_overs = status->priority_hand_overs;
}

static void begin_stop(struct server *s, const char *why)
{
    struct server_loop *h = s->handles;
    if (h->stopping) {
        return;
    }
    DIAG_INFO("%s: stopping after the open requests", why);
    h->stopping = true;
    h->grace_end_us = server_now_us() + s->options->grace_us;
    h->goodbye_end_us = u64_min(h->grace_end_us, server_now_us() + GOODBYE_US);
    replica_stop(s->replica);
    server_clients_shutdown(s);
}

static void follow_status(struct server *s)
{
    struct replica_status status;
    replica_status(s->replica, &status);
    log_snapshots_out(s, &status);
    log_snapshot_in(s, &status);
    server_peer_await(s, &status);
    log_states(s, &status);
    server_alarm_note(s, &status);
    log_configuration(s, &status.consensus);
    log_hand_over(s, &status);
    log_leader(s, &status.consensus);
    if (status.begun) {
        server_members_note(s);
        server_disk_save_card(s);
        server_disk_ask_scrub(s, s->handles->tick_us);
    }
    if (status.disk.may_mend && !s->handles->stopping) {
        server_scrub_mend(s);
    }
    if (status.removed) {
        s->handles->removed = true;
        begin_stop(s, "the cluster has removed this node");
    }
}

/* Wakes the loop at the next deadline; rounded up, so that it is due when we look. */
static void set_timer(struct server *s, uint64_t now)
{
    struct server_loop *h = s->handles;
    uint64_t deadline = replica_deadline(s->replica);
    /* Until the cluster has begun, nothing scrubs, and the log says now and then whom it lacks. */
    deadline = u64_min(deadline, replica_phase(s->replica) == FORMATION_BEGUN
                                     ? s->scrub.due_us
                                     : now + (s->await_ms - uv_now(s->loop)) * 1000);
    deadline = u64_min(deadline, api_deadline(s->api));
    if (h->stopping) {
        deadline = u64_min(deadline, now < h->goodbye_end_us ? h->goodbye_end_us : h->grace_end_us);
    }
    ERR_IGNORE(uv_timer_start(&h->timer, on_timer, (u64_max(deadline, now) - now + 999) / 1000, 0));
}

/* Closes every handle; the loop ends when their callbacks have run. */
static void close_all(struct server *s)
{
    struct server_loop *h = s->handles;
    if (h->closed) {
        return;
    }
    h->closed = true;
    s->serving = false;
    s->doing = NULL;
    server_disk_stop(s); /* what is queued still becomes durable */
    server_clients_close(s);
    if (s->transport != NULL) {
        transport_close(s->transport, NULL, NULL);
        s->transport = NULL;
    }
    uv_close((uv_handle_t *) &h->prepare, NULL);
    uv_close((uv_handle_t *) &h->timer, NULL);
    uv_close((uv_handle_t *) &h->idle, NULL);
}

/* On this thread: until its cluster has begun a node has nothing else to do, and the log's writer
 * has had nothing to write. */
static void configure(struct server *s, const struct configuration *configuration)
{
    int err = logstore_configure(s->dir.data.log, configuration);
    if (err != OK) {
        server_fail(s, err,
                    "log database in %s: write failed: %s: %s; mend the disk and start the "
                    "node again",
                    s->dir.path, err_text(err), logstore_last_error(s->dir.data.log));
        return;
    }
    if (configuration->begun) {
        DIAG_INFO("the cluster has begun: its id is %016" PRIx64, configuration->cluster_id);
    }
    replica_configured(s->replica);
}

static void carry_out(struct server *s)
{
    struct replica_output output;
    for (uint32_t round = 0; round < TURN_ROUNDS_MAX && s->fatal == OK; round++) {
        /* Work that is too much for one turn goes on in the next, so that others get their turn. */
        if (round > 0 && (replica_busy(s->replica) || !replica_has_output(s->replica))) {
            break;
        }
        int err = replica_take(s->replica, &output);
        if (err != OK) {
            server_fail_replica(s, err);
            break;
        }
        if (output.configuration != NULL) {
            configure(s, output.configuration);
        }
        if (output.peers) {
            server_members_dial(s);
        }
        if (output.greet) {
            transport_redial(s->transport);
        }
        server_disk_carry_out(s, &output);
        api_clock(s->api, server_now_us());
        for (uint32_t i = 0; i < output.replies_count; i++) {
            api_reply(s->api, &output.replies[i]);
            server_clients_bound(s);
        }
        server_peer_send(s, &output.messages);
        api_work(s->api);
    }
}

/* Stopping: every call is answered, the others have taken over, and the connections are gone or had
 * their time. */
static bool may_close(const struct server *s, uint64_t now)
{
    const struct server_loop *h = s->handles;
    bool calls = !replica_idle(s->replica) || api_calls_open(s->api);
    if (!calls && !replica_needed(s->replica)) {
        return s->clients_count == 0 || now >= h->goodbye_end_us;
    }
    if (now >= h->grace_end_us) {
        DIAG_WARN("timing.grace_ms is over: this node stops although %s",
                  calls ? "requests are open" : "the others have not taken over");
    }
    return now >= h->grace_end_us;
}

void server_wake(struct server *s)
{
    uint64_t now = server_now_us();
    if (now - s->handles->tick_us > SLEPT_US && s->fatal == OK) {
        s->handles->tick_us = now;
        replica_tick(s->replica, now);
    }
}

static void turn(uv_prepare_t *prepare)
{
    struct server *s = prepare->data;
    struct server_loop *h = s->handles;
    uint64_t now = server_now_us();
    if (h->closed) {
        return;
    }
    if (s->fatal == OK) {
        h->tick_us = now;
        replica_tick(s->replica, now);
        api_tick(s->api, now);
        carry_out(s);
    }
    if (s->fatal != OK) {
        close_all(s);
        return;
    }
    if (h->stopping && api_calls_open(s->api)) {
        h->goodbye_end_us = u64_min(h->grace_end_us, now + GOODBYE_US);
    }
    transport_flush(s->transport);
    follow_status(s);
    server_disk_ask_size(s, now);
    server_clients_flush(s);
    if (s->trace != NULL) {
        trace_json_flush(s->trace);
    }
    if (h->stopping && may_close(s, now)) {
        server_clients_dismiss(s);
        close_all(s);
        return;
    }
    bool busy = replica_busy(s->replica) || replica_has_output(s->replica);
    ERR_IGNORE(busy ? uv_idle_start(&h->idle, on_idle) : uv_idle_stop(&h->idle)); /* cannot fail */
    set_timer(s, now);
}

static void on_signal(uv_signal_t *handle, int number)
{
    struct server *s = handle->data;
    bool second = s->process->signalled;
    s->process->signalled = true;
    server_notify(s);
    if (s->handles->closed) {
        return;
    }
    if (!s->serving) {
        uv_stop(s->loop); /* it waits for its address, or for an id */
    } else if (second) {
        DIAG_INFO("second signal: stopping at once");
        close_all(s);
    } else {
        begin_stop(s, number == SIGINT ? "SIGINT" : "SIGTERM");
    }
}

/*
 * Connections get the open files that nothing else needs: if LevelDB could not open its next file,
 * the write would fail and the node stop (D6), and any client could cause that.
 * LevelDB keeps at most a fifth of the limit open for reading (MaxOpenFiles in its env_posix.cc),
 * which it asks for when the first database is opened.
 */
static int share_files(struct server *s, struct buf *error)
{
    const struct server_options *o = s->options;
    struct rlimit limit = {0};
    ERR_IGNORE(getrlimit(RLIMIT_NOFILE, &limit)); /* fails only for a bad argument */
    limit.rlim_cur = limit.rlim_max;
    ERR_IGNORE(setrlimit(RLIMIT_NOFILE, &limit)); /* else it stays as it was, and is read below */
    ERR_IGNORE(getrlimit(RLIMIT_NOFILE, &limit));
    uint64_t files = limit.rlim_cur;
    if (files < FILES_MIN) {
        return TEXT_FAIL(error, ERR_LIMIT,
                         "the limit of open files is %" PRIu64 ", at least %d are needed; "
                         "raise it (ulimit -n)",
                         files, FILES_MIN);
    }
    /* Each peer has two lanes in each direction. */
    uint64_t peers = UINT64_C(4) * u64_max(o->replica.consensus.members.count, MEMBERS_MAX) +
                     TRANSPORT_STRANGERS_MAX;
    files -= u64_min(files, FILES_OWN + files / 5 + peers);
    s->clients_max = (uint32_t) u64_min(o->connections_max, u64_max(files, 1));
    return OK;
}

void server_take_options(struct server *s)
{
    server_tls_move(s->process->tls, &s->options->tls);
    if (s->serving) { /* else the start reads them */
        const struct replica_options replica = datadir_replica_options(&s->dir);
        replica_reload(s->replica, &replica);
        api_reload(s->api, &s->options->api);
        server_scrub_plan(s);
        ERR_IGNORE(share_files(s, &s->error)); /* it has worked at the start */
    }
}

/* A command that lacks a flag must not open the port to everybody. */
static int keep_tls(struct server *s, struct buf *error)
{
    const char *dir = s->dir.path;
    bool had = node_dir_has(dir, "tls");
    if (had && !s->options->api.tls) {
        return TEXT_FAIL(error, ERR_INVALID,
                         "this node has served its clients with TLS, and now has no "
                         "certificate; give --tls-dir DIR, or a --config FILE with tls.cert; "
                         "to serve in plain text, delete %s/tls",
                         dir);
    }
    const struct bytes text = bytes_str("While this file exists, the node starts only with TLS.\n");
    return had || !s->options->api.tls ? OK : node_dir_write(dir, "tls", text, error);
}

static int start(struct server *s, struct buf *error)
{
    struct api_options api = s->options->api;
    int err = share_files(s, error);
    err = err != OK ? err : server_open(s, error);
    err = err != OK ? err : keep_tls(s, error);
    if (err != OK) {
        return err;
    }
    s->disk_size = store_disk_size(s->dir.data.state);
    server_scrub_start(s);
    api.seed = s->options->transport.seed + s->dir.data.id + (s->dir.data.incarnation << 32);
    api.figures = figures;
    api.metrics = server_metrics;
    api.usage = server_usage;
    api.hash = server_hash_password;
    api.wall_us = server_wall_us;
    api.ctx = s;
    s->api = api_new(&api, s->replica);
    err = server_disk_start(s, error);
    if (err != OK) {
        return err;
    }
    replica_tick(s->replica, server_now_us());
    api_tick(s->api, server_now_us());
    err = server_peer_start(s, error);
    return err != OK ? err : server_clients_start(s, error);
}

static void log_start(struct server *s)
{
    const struct server_options *o = s->options;
    struct replica_status status;
    replica_status(s->replica, &status);
    const char *engine = engine_name(engine_by_id(status.consensus.engine));
    s->handles->configuration = status.consensus.configuration;
    DIAG_INFO("node %u (%s), configuration %u, engine %s, start %" PRIu64 ": %s %s with %" PRIu64
              " keys at revision %" PRId64 ", log up to entry %" PRIu64 ", applied up to %" PRIu64,
              s->dir.data.id, s->name, status.consensus.configuration, engine,
              s->dir.data.incarnation, s->dir.data.created ? "created" : "opened", o->dir.path,
              status.keys, status.revision, status.consensus.last, status.applied);
    if (o->dir.identity.engine != 0 && status.consensus.engine != o->dir.identity.engine) {
        DIAG_INFO("the file names engine %s, which counts only for a new cluster; this node goes "
                  "on with %s, as its data says; 'synod cluster engine' changes the engine",
                  engine_name(engine_by_id(o->dir.identity.engine)), engine);
    }
    datadir_log_plan(&s->dir);
    uint64_t first = o->replica.first_revision;
    if (status.begun && first != 0 && first != status.first_revision) {
        DIAG_WARN("first revision %" PRIu64
                  " counts only for a new cluster; this one has begun at %" PRIu64,
                  first, u64_max(status.first_revision, 1));
    }
    if (status.stateless) {
        DIAG_WARN("this node has no state: calls wait for a peer that has applied entry %" PRIu64,
                  status.log_first - 1);
    }
    DIAG_INFO("serving clients on %s%s, peers on %s", o->api.tls ? "https://" : "",
              address_text(s->client_place.host.text, s->client_place.port).text,
              address_text(s->peer_place.host.text, s->peer_place.port).text);
    if (!o->api.tls && !address_is_loopback(s->client_place.host.text)) {
        DIAG_WARN("this node listens beyond loopback without TLS: others on the network can read "
                  "and change its clients' traffic; 'synod cert --help' says how to turn TLS on");
    }
}

static void release(struct server *s)
{
    server_clients_free(s);
    api_free(s->api);
    replica_free(s->replica);
    if (s->fatal == ERR_STALE) {
        /* Else it would come nearer to what it forgot with each start, and pass at last. If this
         * fails, a peer detects it again at the next start, as a rule. */
        ERR_IGNORE(logstore_condemn(s->dir.data.log, s->stale_seen, s->stale_configuration));
    }
    trace_json_free(s->trace);
    node_snapshot_abandon(&s->dir.data);
    datadir_release(&s->dir);
    arena_release(&s->peer_arena);
    buf_release(&s->peer_head);
    buf_release(&s->scrub.error);
    buf_release(&s->error);
}

static int serve(struct server *s, struct buf *error)
{
    const char *dir = s->dir.path;
    int err = start(s, error);
    if (err != OK) {
        return err;
    }
    s->serving = true;
    ERR_IGNORE(uv_prepare_start(&s->handles->prepare, turn)); /* cannot fail */
    log_start(s);
    ERR_IGNORE(uv_run(s->loop, UV_RUN_DEFAULT)); /* until close_all has closed every handle */
    bool given_up = s->fatal == ERR_FORKED && configuration_forced(replica_members(s->replica));
    if (!given_up && (s->fatal != OK || !s->handles->removed)) {
        ERR_IGNORE(buf_append(error, s->error.data, s->error.size));
        return s->fatal;
    }
    struct replica_status status;
    replica_status(s->replica, &status);
    err = given_up
              ? datadir_give_up(&s->dir, replica_members(s->replica), status.consensus.last, error)
              : node_dir_write(dir, "removed", bytes_str("The cluster has removed this member.\n"),
                               error);
    bool successor = server_ticket_unspent(s) || node_dir_has(dir, "joining/key");
    return err == OK && (successor || given_up) ? datadir_was_removed(&s->dir, error) : err;
}

/* One life. It serves, unless the last one has ended with a `cause`. */
static int live(struct server *s, int cause, struct buf *error)
{
    struct server_loop *h = s->handles;
    *h = (struct server_loop){.prepare.data = s};
    *s = (struct server){.options = s->options,
                         .loop = s->loop,
                         .process = s->process,
                         .handles = h,
                         .timer = &h->timer};
    datadir_init(&s->dir, &s->options->dir, &s->options->replica);
    buf_init(&s->error, ERROR_MAX);
    ERR_IGNORE(uv_prepare_init(s->loop, &h->prepare)); /* these make no system call */
    ERR_IGNORE(uv_timer_init(s->loop, &h->timer));
    ERR_IGNORE(uv_idle_init(s->loop, &h->idle));
    server_notify_opening(s);
    int err = datadir_prepare(&s->dir, cause == OK, &s->process->lock_fd, error);
    if (err == OK) {
        datadir_identify(&s->dir, s->options->self.name);
        err = cause == OK ? serve(s, error) : server_heal(s, cause, error);
    }
    close_all(s);
    ERR_IGNORE(uv_run(s->loop, UV_RUN_DEFAULT));
    release(s);
    return err == ERR_CLOSED && s->process->signalled ? OK : err;
}

static int live_on(struct server *s, struct buf *error)
{
    for (;;) {
        int err = live(s, OK, error);
        if (s->process->signalled || !server_heal_may(s, err)) {
            return err;
        }
        err = live(s, err, error);
        if (s->process->signalled || err != OK) {
            return err;
        }
        buf_clear(error);
    }
}

int server_run(const struct server_options *options, struct buf *error)
{
    static const int numbers[] = {SIGINT, SIGTERM};
    uv_loop_t loop;
    uv_signal_t signals[ARRAY_SIZE(numbers)];
    struct server_process process = {.lock_fd = -1};
    struct server_loop handles = {0};
    struct server s = {.options = options, .loop = &loop, .process = &process, .handles = &handles};
    if (uv_loop_init(&loop) != 0) {
        return TEXT_FAIL(error, ERR_IO,
                         "cannot make an event loop: raise the limit of open files (ulimit -n)");
    }
    for (size_t i = 0; i < ARRAY_SIZE(signals); i++) {
        signals[i].data = &s;
        ERR_IGNORE(uv_signal_init(&loop, &signals[i])); /* the loop has made the pipe */
        ERR_IGNORE(uv_signal_start(&signals[i], on_signal, numbers[i])); /* the number is legal */
        uv_unref((uv_handle_t *) &signals[i]); /* they outlast each life */
    }
    process.started_s = server_wall_us() / 1000000;
    int err = server_tls_new(&options->tls, options->tls_role, &process.tls, error);
    err = err != OK ? err : server_reload_start(&s, error);
    if (err == OK) {
        server_notify_start(&s);
        err = live_on(&s, error);
        server_notify_stop(&s);
        server_reload_stop(&s);
    }
    server_tls_free(process.tls);
    for (size_t i = 0; i < ARRAY_SIZE(signals); i++) {
        uv_close((uv_handle_t *) &signals[i], NULL);
    }
    ERR_IGNORE(uv_run(&loop, UV_RUN_DEFAULT));
    if (uv_loop_close(&loop) != 0) {
        DIAG_ERROR("a handle was left open at the end");
    }
    if (err == OK) {
        DIAG_INFO("stopped");
    }
    if (process.lock_fd >= 0) {
        (void) close(process.lock_fd); /* nothing was written */
    }
    return err;
}
