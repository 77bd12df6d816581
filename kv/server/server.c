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
 */
#include "kv/server/server.h"

#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <uv.h>

#include "base/assert.h"
#include "base/diag.h"
#include "base/mem.h"
#include "kv/disk/remedy.h"
#include "kv/server/server_internal.h"
#include "net/tls.h"

enum {
    TURN_ROUNDS_MAX = 16,
    ERROR_MAX = 4096,
    GOODBYE_US = 500 * 1000, /* stopping: clients have this long to leave after the last call */
    NAME_RETRY_MS = 500,
    NAME_WARN_EVERY = 120, /* attempts */
    FILES_MIN = 128,
    FILES_OWN = 64, /* stores, threads, listeners; about 25, more to compact or take a snapshot */
};

struct server_loop {
    uv_loop_t loop;
    uv_prepare_t prepare;
    uv_timer_t timer;
    uv_idle_t idle; /* active while background work waits: the loop does not sleep */
    uv_signal_t signals[2];
    bool idling;
    bool stopping;
    bool closed;
    uint64_t grace_end_us;
    uint64_t goodbye_end_us;
    uint32_t configuration; /* as last logged, like the next four */
    uint32_t leader;
    uint64_t epoch;
    uint32_t snapshot_from;
    uint64_t snapshots;
    uint64_t sending; /* bitmap by peer, as last logged: gets a snapshot */
    uint64_t odd;     /* the same: has a wrong state */
    bool refusing;    /* as last logged */
};

static uint64_t now_us(void)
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
    ERR_IGNORE(buf_append(&s->error, (const uint8_t *) text, strlen(text)));
}

void server_fail_replica(struct server *s, int err)
{
    if (err == ERR_DIVERGED) {
        server_fail(s, err,
                    "state database in %s: a majority of the members has another state, so this "
                    "node stops; " REMEDY,
                    s->options->data_dir);
    } else if (err == ERR_FORKED) {
        server_fail(s, err,
                    "data directory %s: another member has another configuration of the same "
                    "number, so the cluster has two histories; this happens when nodes run from "
                    "old copies of their data; keep all directories, and start only the nodes "
                    "of one history: their logs show each configuration",
                    s->options->data_dir);
    } else {
        server_fail(s, err,
                    "the log holds an entry that this version of synod cannot apply: %s; run the "
                    "version that wrote it",
                    err_text(err));
    }
}

static void figures(void *ctx, struct api_figures *ret_figures)
{
    struct server *s = ctx;
    server_disk_ask_size(s, now_us());
    *ret_figures = (struct api_figures){
        .disk_size = s->disk_size,
        .connections = s->clients_count,
        .connections_refused = s->clients_refused,
        .connections_idle = s->clients_idle,
        .connections_greedy = s->clients_greedy,
        .peer_frames_refused = s->peer_frames_refused,
    };
    transport_stats(s->transport, &ret_figures->transport);
}

static void on_idle(uv_idle_t *idle)
{
    (void) idle; /* its being active is the point */
}

static void on_timer(uv_timer_t *timer)
{
    (void) timer; /* wakes the loop; the turn does the work */
}

static void log_snapshots_out(struct server *s, const struct replica_status *status)
{
    for (uint32_t i = 0; i < status->peers_count; i++) {
        const struct replica_peer_status *peer = &status->peers[i];
        uint64_t bit = UINT64_C(1) << i;
        if (peer->snapshot == ((s->handles->sending & bit) != 0)) {
            continue;
        }
        s->handles->sending ^= bit;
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
    if (from != 0) {
        DIAG_INFO("catching up by a snapshot from node %u (%s), whose log no longer has entry "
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
        uint64_t bit = UINT64_C(1) << i;
        if (peer->differs == 0) {
            h->odd &= ~bit;
        } else if ((h->odd & bit) == 0 && !status->contested) {
            h->odd |= bit;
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

static void log_changes(struct server *s)
{
    struct replica_status status;
    replica_status(s->replica, &status);
    log_snapshots_out(s, &status);
    log_snapshot_in(s, &status);
    server_peer_await(s, &status);
    log_states(s, &status);
    log_configuration(s, &status.consensus);
    log_leader(s, &status.consensus);
}

static void set_idle(struct server_loop *h, bool on)
{
    if (on == h->idling) {
        return;
    }
    h->idling = on;
    if (on) {
        ERR_IGNORE(uv_idle_start(&h->idle, on_idle)); /* fails only without a callback */
    } else {
        ERR_IGNORE(uv_idle_stop(&h->idle));
    }
}

/* Wakes the loop at the replica's deadline; rounded up, so that it is due when we look. */
static void set_timer(struct server *s, uint64_t now)
{
    uint64_t deadline = replica_deadline(s->replica);
    struct server_loop *h = s->handles;
    uint64_t wait_ms = 0;
    if (h->stopping) {
        deadline = u64_min(deadline, now < h->goodbye_end_us ? h->goodbye_end_us : h->grace_end_us);
    }
    if (deadline == UINT64_MAX) { /* the cluster has not begun: the log says so now and then */
        wait_ms = s->await_ms - uv_now(s->loop);
    } else if (deadline > now) {
        wait_ms = (deadline - now + 999) / 1000;
    }
    ERR_IGNORE(uv_timer_start(&h->timer, on_timer, wait_ms, 0));
}

static void close_all(struct server *s);

/* On this thread: until its cluster has begun a node has nothing else to do, and the log's writer
 * has had nothing to write. */
static void configure(struct server *s, const struct configuration *configuration)
{
    int err = logstore_configure(s->data.log, configuration);
    if (err != OK) {
        server_fail(s, err,
                    "log database in %s: write failed: %s: %s; mend the disk and start the "
                    "node again",
                    s->options->data_dir, err_text(err), logstore_last_error(s->data.log));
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
        if (output.greet) {
            transport_redial(s->transport);
        }
        server_disk_carry_out(s, &output);
        for (uint32_t i = 0; i < output.replies_count; i++) {
            api_reply(s->api, &output.replies[i]);
            server_clients_bound(s);
        }
        server_peer_send(s, &output.messages);
    }
}

/* Stopping: every call is answered, the others have taken over, and the connections are gone or had
 * their time. */
static bool may_close(const struct server *s, uint64_t now)
{
    const struct server_loop *h = s->handles;
    bool calls = !replica_idle(s->replica) || api_calls_open(s->api);
    if (!calls && !replica_needed(s->replica)) {
        return server_clients_gone(s) || now >= h->goodbye_end_us;
    }
    if (now >= h->grace_end_us) {
        DIAG_WARN("timing.grace_ms is over: this node stops although %s",
                  calls ? "requests are open" : "the others have not taken over");
    }
    return now >= h->grace_end_us;
}

static void turn(uv_prepare_t *prepare)
{
    struct server *s = prepare->data;
    struct server_loop *h = s->handles;
    uint64_t now = now_us();
    if (h->closed) {
        return;
    }
    if (s->fatal == OK) {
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
    server_clients_flush(s);
    if (s->trace != NULL) {
        trace_json_flush(s->trace);
    }
    log_changes(s);
    if (h->stopping && may_close(s, now)) {
        server_clients_dismiss(s);
        close_all(s);
        return;
    }
    set_idle(h, replica_busy(s->replica) || replica_has_output(s->replica));
    set_timer(s, now);
}

static void on_signal(uv_signal_t *handle, int number)
{
    struct server *s = handle->data;
    struct server_loop *h = s->handles;
    if (s->replica == NULL) { /* it still waits for its name */
        h->stopping = true;
        uv_stop(s->loop);
        return;
    }
    if (h->stopping) {
        DIAG_INFO("second signal: stopping at once");
        close_all(s);
        return;
    }
    DIAG_INFO("%s: stopping after the open requests", number == SIGINT ? "SIGINT" : "SIGTERM");
    h->stopping = true;
    h->grace_end_us = now_us() + s->options->grace_us;
    h->goodbye_end_us = u64_min(h->grace_end_us, now_us() + GOODBYE_US);
    replica_stop(s->replica);
    server_clients_shutdown(s);
}

static void on_transport_closed(void *ctx)
{
    struct server *s = ctx;
    s->transport = NULL;
}

/* Closes every handle; the loop ends when their callbacks have run. */
static void close_all(struct server *s)
{
    struct server_loop *h = s->handles;
    if (h->closed) {
        return;
    }
    h->closed = true;
    server_disk_stop(s); /* what is queued still becomes durable */
    server_clients_close(s);
    if (s->transport != NULL) {
        transport_close(s->transport, on_transport_closed, s);
    }
    uv_close((uv_handle_t *) &h->prepare, NULL);
    uv_close((uv_handle_t *) &h->timer, NULL);
    uv_close((uv_handle_t *) &h->idle, NULL);
    for (size_t i = 0; i < ARRAY_SIZE(h->signals); i++) {
        uv_close((uv_handle_t *) &h->signals[i], NULL);
    }
}

/* Initialising these handles makes no system call that can fail, except for signals. */
static int start_handles(struct server *s, struct buf *error)
{
    const int numbers[] = {SIGINT, SIGTERM};
    struct server_loop *h = s->handles;
    ERR_IGNORE(uv_prepare_init(s->loop, &h->prepare));
    ERR_IGNORE(uv_timer_init(s->loop, &h->timer));
    ERR_IGNORE(uv_idle_init(s->loop, &h->idle));
    h->prepare.data = s;
    for (size_t i = 0; i < ARRAY_SIZE(numbers); i++) {
        ERR_IGNORE(uv_signal_init(s->loop, &h->signals[i]));
        h->signals[i].data = s;
    }
    for (size_t i = 0; i < ARRAY_SIZE(numbers); i++) {
        if (uv_signal_start(&h->signals[i], on_signal, numbers[i]) != 0) {
            ERR_IGNORE(buf_printf(error, "cannot watch for signals"));
            return ERR_IO;
        }
    }
    return OK;
}

STATIC_ASSERT((int) SIGNATURE_SIZE == (int) TLS_SIGNATURE_SIZE, "a node signs with its TLS key");

static void sign(void *identity, struct bytes text, uint8_t ret_signature[SIGNATURE_SIZE])
{
    tls_identity_sign(identity, text, ret_signature);
}

static bool verify(const struct node_key *key, struct bytes text,
                   const uint8_t signature[SIGNATURE_SIZE])
{
    return tls_verify(key->bytes, text, signature);
}

static int make_replica(struct server *s, struct buf *error)
{
    struct replica_options options = s->options->replica;
    int err;
    options.name = s->options->identity.name;
    options.engine = engine_by_id(logstore_identity(s->data.log)->engine);
    options.key = s->data.key;
    options.consensus.signer = (struct signer){.sign = sign, .verify = verify, .ctx = s->key};
    options.incarnation = s->data.incarnation;
    if (s->options->trace_path != NULL) {
        err = trace_json_new(s->options->trace_path, &s->trace, error);
        if (err != OK) {
            return err;
        }
        options.consensus.trace = trace_json_sink(s->trace);
    }
    /* Random choices differ between nodes and between lives of a node. */
    options.consensus.seed =
        uv_hrtime() ^ ((uint64_t) s->options->identity.node << 32) ^ (s->data.incarnation << 40);
    err = replica_new(&options, &s->data.recovery, s->data.machine, &s->replica);
    if (err != OK) {
        ERR_IGNORE(buf_printf(error,
                              "data directory %s: %s: log and state do not fit together; " REMEDY,
                              s->options->data_dir, err_text(err)));
        return err;
    }
    s->data.machine = NULL; /* the replica's now */
    return OK;
}

/* Locks the file until this process ends. By this lock `synod cluster` finds the process of a data
 * directory, whoever started it; a node without it serves all the same. */
static void hold_lock(const char *path)
{
    const struct flock lock = {.l_type = F_RDLCK, .l_whence = SEEK_SET};
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    (void) fcntl(fd, F_SETLK, &lock);
}

static int open_key(void *ctx, const char *path, bool create, struct node_key *ret_key,
                    struct buf *error)
{
    struct server *s = ctx;
    int err = create ? tls_identity_create(path, error) : OK;
    if (err == OK) {
        err = tls_identity_open(path, &s->key, error);
    }
    if (err == OK) {
        memcpy(ret_key->bytes, tls_identity_key(s->key), NODE_KEY_SIZE);
        hold_lock(path);
    }
    return err;
}

static int open_data(struct server *s, struct buf *error)
{
    const struct server_options *o = s->options;
    const struct node_data_options options = {
        .dir = o->data_dir,
        .log_store = store_by_name(o->log_store),
        .state_store = store_by_name(o->state_store),
        .log_write_buffer = server_space_write_buffer(s),
        .state_write_buffer = o->state_write_buffer,
        .state_cache = o->state_cache,
        .identity = &o->identity,
        .members = &o->replica.consensus.members,
        .machine = &o->replica.state,
        .create = o->create,
        .open_key = open_key,
        .ctx = s,
    };

    if (options.log_store == NULL || options.state_store == NULL) {
        bool log = options.log_store == NULL;
        ERR_IGNORE(buf_printf(error, "storage.%s: no store is called '%s'", log ? "log" : "state",
                              log ? o->log_store : o->state_store));
        return ERR_INVALID;
    }
    return node_data_open(&options, &s->data, error);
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
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0) {
        ERR_IGNORE(buf_printf(error, "cannot read the limit of open files"));
        return ERR_IO;
    }
    limit.rlim_cur = limit.rlim_max;
    ERR_IGNORE(setrlimit(RLIMIT_NOFILE, &limit)); /* else it stays as it was, and is read below */
    ERR_IGNORE(getrlimit(RLIMIT_NOFILE, &limit)); /* worked just now */
    uint64_t files = limit.rlim_cur;
    if (files < FILES_MIN) {
        ERR_IGNORE(buf_printf(error,
                              "the limit of open files is %" PRIu64 ", at least %d are needed; "
                              "raise it (ulimit -n)",
                              files, FILES_MIN));
        return ERR_LIMIT;
    }
    uint64_t peers = UINT64_C(2) * o->transport.peers_count + TRANSPORT_STRANGERS_MAX;
    files -= u64_min(files, FILES_OWN + files / 5 + peers);
    s->clients_max = (uint32_t) u64_min(o->connections_max, u64_max(files, 1));
    return OK;
}

/* The wait for a name to listen on. */
struct own_name {
    struct server *server;
    const char *key; /* of the configuration */
    const char *host;
    uint16_t port;
    struct address_text *found;
    struct address_lookup *lookup;
    uint32_t failures;
};

static void on_own_name(void *ctx, const struct addresses *addresses)
{
    struct own_name *n = ctx;
    n->lookup = NULL;
    if (addresses_own(addresses, n->found)) {
        uv_stop(n->server->loop);
    } else if (n->failures++ % NAME_WARN_EVERY == 0) {
        DIAG_WARN("cannot listen on %s yet: %s; trying again; if this lasts, "
                  "correct the name or set node.%s",
                  address_text(n->host, n->port).text,
                  addresses->count == 0 ? addresses->why
                                        : "the name has no address of this machine",
                  n->key);
    }
}

static void ask_own_name(uv_timer_t *timer)
{
    struct own_name *n = timer->data;
    if (n->lookup == NULL) {
        n->lookup = address_lookup_start(timer->loop, n->host, n->port, on_own_name, n);
    }
}

/* Runs the loop until the host has an address of this machine: a container may start before its
 * name points to it. False if a signal ends the wait. */
static bool await_own_name(struct server *s, const char *key, const char *host, uint16_t port,
                           struct address_text *ret_host)
{
    struct server_loop *h = s->handles;
    struct own_name n = {.server = s, .key = key, .host = host, .port = port, .found = ret_host};
    struct sockaddr_storage numeric;
    if (address_parse(host, port, &numeric) == OK) {
        (void) snprintf(ret_host->text, sizeof ret_host->text, "%s", host); /* it fits */
        return true;
    }
    h->timer.data = &n;
    ERR_IGNORE(uv_timer_start(&h->timer, ask_own_name, 0, NAME_RETRY_MS)); /* not closing */
    ERR_IGNORE(uv_run(s->loop, UV_RUN_DEFAULT));                           /* until uv_stop */
    ERR_IGNORE(uv_timer_stop(&h->timer));
    h->timer.data = NULL;
    address_lookup_cancel(n.lookup);
    return !h->stopping;
}

static int start(struct server *s, struct buf *error)
{
    struct api_options api = s->options->api;
    int err = share_files(s, error);
    if (err != OK) {
        return err;
    }
    err = open_data(s, error);
    if (err != OK) {
        return err;
    }
    err = make_replica(s, error);
    if (err != OK) {
        return err;
    }
    s->disk_size = logstore_disk_size(s->data.log) + store_disk_size(s->data.state);
    api.figures = figures;
    api.ctx = s;
    s->api = api_new(&api, s->replica);
    err = server_disk_start(s, error);
    if (err != OK) {
        return err;
    }
    replica_tick(s->replica, now_us());
    api_tick(s->api, now_us());
    err = server_peer_start(s, error);
    if (err != OK) {
        return err;
    }
    return server_clients_start(s, error);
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
              o->identity.node, o->node_name, status.consensus.configuration, engine,
              s->data.incarnation, s->data.created ? "created" : "opened", o->data_dir, status.keys,
              status.revision, status.consensus.last, status.applied);
    if (status.consensus.engine != o->identity.engine) {
        DIAG_INFO("the file names engine %s, which counts only for a new cluster; this node goes "
                  "on with %s, as its data says; 'synod cluster engine' changes the engine",
                  engine_name(engine_by_id(o->identity.engine)), engine);
    }
    DIAG_INFO("serving clients on %s, peers on %s",
              address_text(s->client_host.text, o->client_port).text,
              address_text(s->peer_host.text, o->transport.listen_port).text);
}

static void release(struct server *s)
{
    server_clients_free(s);
    api_free(s->api);
    replica_free(s->replica);
    if (s->fatal == ERR_STALE) {
        /* Else it would come nearer to what it forgot with each start, and pass at last. If this
         * fails, a peer detects it again at the next start, as a rule. */
        ERR_IGNORE(logstore_condemn(s->data.log, s->stale_seen, s->stale_configuration));
    }
    trace_json_free(s->trace);
    node_snapshot_abandon(&s->data);
    node_data_close(&s->data);
    arena_release(&s->peer_arena);
    buf_release(&s->peer_head);
    tls_identity_free(s->key);
    buf_release(&s->error);
}

int server_run(const struct server_options *options, struct buf *error)
{
    struct server_loop handles = {0};
    struct server s = {.options = options, .handles = &handles, .loop = &handles.loop};
    buf_init(&s.error, ERROR_MAX);
    arena_init(&s.peer_arena, 1024, 1024); /* replaced when peers start */
    if (uv_loop_init(s.loop) != 0) {
        ERR_IGNORE(
            buf_printf(error,
                       "cannot make an event loop: raise the limit of open files (ulimit -n)"));
        return ERR_IO;
    }
    int err = start_handles(&s, error);
    if (err == OK &&
        await_own_name(&s, "listen_peer", options->transport.listen_host,
                       options->transport.listen_port, &s.peer_host) &&
        await_own_name(&s, "listen_client", options->client_host, options->client_port,
                       &s.client_host)) {
        err = start(&s, error);
    }
    if (err == OK && !handles.stopping) {
        ERR_IGNORE(uv_prepare_start(&handles.prepare, turn)); /* cannot fail */
        log_start(&s);
        ERR_IGNORE(uv_run(s.loop, UV_RUN_DEFAULT)); /* until close_all has closed every handle */
        err = s.fatal;
        ERR_IGNORE(buf_append(error, s.error.data, s.error.size));
    } else {
        close_all(&s);
        ERR_IGNORE(uv_run(s.loop, UV_RUN_DEFAULT));
    }
    release(&s);
    if (uv_loop_close(s.loop) != 0) {
        DIAG_ERROR("a handle was left open at the end");
    }
    if (err == OK) {
        DIAG_INFO("stopped");
    }
    return err;
}
