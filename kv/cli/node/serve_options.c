/*
 * serve_options.c - see serve_options.h.
 */
#include "kv/cli/node/serve_options.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/text/url.h"
#include "consensus/member_urls.h"
#include "kv/admission/budget.h"
#include "kv/config/memory_limit.h"
#include "kv/datadir/layout.h"
#include "kv/datadir/node_dir.h"

enum { INIT_DELAY_MAX_MS = 3600 * 1000 };

const char *serve_urls_text(struct cli *cli, bool peer_https, const char *client_urls)
{
    return cli_format(cli, "%s%s", member_urls_head(peer_https),
                      client_urls == NULL ? "" : client_urls);
}

/* Name, engine and members of the cluster, if the file describes one. */
static int map_cluster(struct cli *cli, struct serve *s)
{
    const struct config *c = s->config;
    struct server_options *o = &s->options;
    if (c->cluster.members_count == 0) {
        return CLI_OK;
    }
    o->dir.identity = (struct identity) {
        .node = c->self->id,
        .engine = engine_number(engine_by_name(c->cluster.engine)), /* config_check knew it */
    };
    (void) snprintf(o->dir.identity.name, sizeof o->dir.identity.name, "%s",
                    c->cluster.name); /* it fits */
    for (uint32_t i = 0; i < c->cluster.members_count; i++) {
        const struct config_member *m = &c->cluster.members[i];
        s->file.members.ids[s->file.members.count++] = m->id;
        s->file.attributes[i] = (struct member_attributes) {
            .name = m->name,
            .peer = cli_address(cli, "", &m->peer),
            .client = c->translated ? serve_urls_text(cli, m->peer_https, m->client_urls)
                                    : cli_address(cli, "", &m->client),
        };
    }
    s->file.number = 1; /* the first change takes the texts into the log */
    if (!configuration_texts_valid(&s->file)) {
        return cli_fail(
            cli, CLI_LOCAL,
            "%s: the names and addresses of the members have more than %d characters; shorten them",
            c->file, CONFIGURATION_TEXT_MAX);
    }
    o->replica.consensus.members = s->file.members;
    o->replica.file = &s->file;
    return CLI_OK;
}

static void map_timing(const struct config *c, struct server_options *o)
{
    struct consensus_options *consensus = &o->replica.consensus;
    consensus->election_us = c->timing.election_ms * 1000;
    consensus->election_spread_us = c->timing.election_spread_ms * 1000;
    consensus->candidate_us = c->timing.candidate_ms * 1000;
    consensus->candidate_spread_us = c->timing.candidate_spread_ms * 1000;
    consensus->heartbeat_us = c->timing.heartbeat_ms != 0
                                  ? c->timing.heartbeat_ms * 1000
                                  : consensus->election_us / DEFAULT_HEARTBEATS_PER_ELECTION;
    consensus->resend_us = c->timing.resend_ms * 1000;
    consensus->backoff_min_us = c->timing.backoff_min_ms * 1000;
    consensus->backoff_max_us = c->timing.backoff_max_ms * 1000;
    consensus->disk_stuck_us = c->timing.disk_stuck_ms * 1000;
    o->replica.retry_us = c->timing.retry_ms * 1000;
    o->replica.read_retry_us = c->timing.read_retry_ms * 1000;
    o->replica.gossip_us = c->timing.gossip_ms * 1000;
    o->replica.flush_us = c->storage.flush_ms * 1000;
    o->replica.watch.progress_us = c->timing.watch_progress_ms * 1000;
    o->api.election_us = c->timing.election_ms * 1000;
    o->transport.reconnect_min_ms = c->timing.reconnect_min_ms;
    o->transport.reconnect_max_ms = c->timing.reconnect_max_ms;
    o->transport.connect_timeout_ms = c->timing.connect_timeout_ms;
    o->transport.handshake_timeout_ms = c->timing.handshake_timeout_ms;
}

static void map_access(const struct config *c, struct api_options *o)
{
    o->without_gateway = !c->node.gateway;
    o->token_ttl_us = c->auth.token_ttl_ms * 1000;
    o->without_token_renewal = !c->auth.token_renewal;
    o->bcrypt_cost = (uint32_t) c->auth.bcrypt_cost;
}

/* The configuration has checked that each fits. */
static void map_limits(const struct config *c, struct server_options *o)
{
    struct replica_options *r = &o->replica;
    r->consensus.pre_vote = c->consensus.pre_vote;
    r->consensus.check_quorum = c->consensus.check_quorum;
    r->replace_slow_leader = c->consensus.replace_slow_leader;
    r->consensus.quorum_connected = c->consensus.quorum_connected;
    r->consensus.candidate_backoff = c->consensus.candidate_backoff;
    r->consensus.message_bytes_max = (uint32_t) c->limits.message_bytes_max;
    r->consensus.inflight_max = (uint32_t) c->limits.inflight_max;
    r->consensus.reads_max = (uint32_t) c->limits.reads_max;
    r->log_memory_max = c->limits.log_memory_bytes;
    r->log_slots_max = c->limits.log_slots_max;
    r->batch_bytes_max = (uint32_t) c->limits.batch_bytes_max;
    r->batch_commands_max = (uint32_t) c->limits.batch_commands_max;
    r->calls_max = (uint32_t) c->limits.calls_max;
    r->unwritten_max = c->limits.state_unwritten_bytes_max;
    r->trim_keep = c->limits.log_keep_entries;
    r->trim_keep_bytes = c->limits.log_keep_bytes;
    r->flush_operations = (uint32_t) c->storage.flush_operations;
    r->flush_bytes = c->storage.flush_bytes;
    r->state.cache_bytes_max = c->limits.values_cache_bytes;
    r->state.sessions_max = (uint32_t) c->limits.sessions_max;
    r->watch.watchers_max = (uint32_t) c->limits.watchers_max;
    r->state.answer_bytes_max = c->limits.response_bytes_max;
    r->results_bytes_max = budget_plan(c->limits.clients_bytes_max).results;
    r->watch.stream_bytes_max = c->limits.watch_buffer_bytes;
    r->watch.bytes_max = budget_plan(c->limits.clients_bytes_max).events;
    r->watch.fragment_bytes = REPLICA_FRAGMENT_BYTES(c->limits.request_bytes_max);
    r->leases_max = (uint32_t) c->limits.leases_max;
    o->api.waiting_max = r->calls_max;
    o->api.watchers_max = (uint32_t) c->limits.watchers_max;
    o->api.renewals_max = (r->calls_max + 1) / 2;
    o->api.txn_ops_max = (uint32_t) c->limits.txn_ops_max;
    o->api.request_bytes_max = (uint32_t) c->limits.request_bytes_max;
    o->api.response_bytes_max = c->limits.response_bytes_max;
    o->api.grpc.message_max = (uint32_t) c->limits.receive_bytes_max;
    o->api.grpc.streams_max = (uint32_t) c->limits.streams_max;
    o->api.grpc.headers_max = (uint32_t) c->limits.headers_bytes_max;
    o->api.grpc.output_max = c->limits.clients_bytes_max;
    o->api.bytes_max = c->limits.clients_bytes_max;
    o->api.grpc.window = (uint32_t) c->limits.window_bytes;
    o->transport.queue_bytes_max = c->limits.peer_queue_bytes_max;
    o->transport.queue_frames_max = (uint32_t) c->limits.peer_queue_frames_max;
    o->transport.frame_size_max = (uint32_t) c->limits.frame_bytes_max;
}

/* Returns datadir_options.space_defaults: the limits that the file leaves to the node. */
static uint32_t space_defaults(const struct config *c)
{
    static const char *const keys[SPACE_LIMITS] = {
        [SPACE_LOG_KEEP] = "log_keep_bytes",
        [SPACE_CALLS] = "call_bytes_max",
        [SPACE_UNWRITTEN] = "state_unwritten_bytes_max",
        [SPACE_STATE_BUFFER] = "state_write_buffer_bytes",
    };
    uint32_t defaults = 0;
    for (uint32_t row = 0; config_key_at(row) != NULL; row++) {
        for (uint32_t i = 0; i < SPACE_LIMITS && c->lines[row] == 0; i++) {
            defaults |= strcmp(config_key_at(row)->key, keys[i]) == 0 ? 1U << i : 0;
        }
    }
    return defaults;
}

void serve_map_reloaded(const struct config *c, struct server_options *o)
{
    struct replica_options *r = &o->replica;
    o->api.request_timeout_us = c->timing.request_timeout_ms * 1000;
    o->api.slow_us = c->timing.slow_request_ms * 1000;
    o->api.waiting_bytes_max = c->limits.call_bytes_max;
    o->api.streams_max = (uint32_t) c->limits.node_streams_max;
    o->connections_max = (uint32_t) c->limits.connections_max;
    o->grace_us = c->timing.grace_ms * 1000;
    o->handshakes_max = (uint32_t) c->limits.handshakes_max;
    o->scrub_pause_us = c->storage.scrub_pause_ms * 1000;
    o->scrub_rate = c->storage.scrub_bytes_per_second;
    o->dir.space_defaults = space_defaults(c);
    r->apply_lag_max = c->limits.apply_lag_max;
    r->call_bytes_max = c->limits.call_bytes_max;
    r->compaction.interval_us = c->timing.compaction_ms * 1000;
    r->compaction.keep_revisions = c->limits.history_keep_revisions;
    r->compaction.keep_us = c->limits.history_keep_ms * 1000;
    r->memory_limit = c->limits.memory_alarm ? o->memory_limit : 0;
    r->priority = c->priority;
    r->snapshot_rate = c->limits.snapshot_bytes_per_second;
    r->space.quota_bytes = c->limits.quota_bytes;
}

static void map_places(struct cli *cli, const struct config *c, const struct cli_args *args,
                       struct server_options *o)
{
    o->self = (struct member_attributes) {
        .name = text_or(args, SERVE_NAME, c->self->name),
        .peer = text_or(args, SERVE_PEER, ""),
        .client = text_or(args, SERVE_CLIENT, ""),
    };
    o->dir.path = layout_find(&cli->arena, text_or(args, SERVE_DATA_DIR, c->data_dir));
    o->dir.create = (may_found(args) || o->unasked) && o->join == NULL && c->self->id != 0;
    o->dir.heal = strcmp(c->node.heal, "auto") == 0;
    o->trace_path = text_or(args, SERVE_TRACE, c->trace_path);
    o->dir.log_store = c->storage.log;
    o->dir.state_store = c->storage.state;
    o->dir.log_write_buffer = c->storage.log_write_buffer_bytes;
    o->dir.state_write_buffer = c->storage.state_write_buffer_bytes;
    o->dir.request_bytes = c->limits.request_bytes_max;
    o->dir.reserve = c->storage.reserve;
    o->dir.state_cache = c->storage.state_cache_bytes;
    o->dir.state_filter_bits = (uint32_t) c->storage.state_filter_bits;
    o->listen_peer = text_or(args, SERVE_LISTEN_PEER, c->node.listen_peer);
    o->listen_client = text_or(args, SERVE_LISTEN_CLIENT, c->node.listen_client);
    o->listen_metrics = text_or(args, SERVE_LISTEN_METRICS, c->node.listen_metrics);
}

/* Maps the limits and the storage, with defaults that fit this machine's memory. */
static void map_fitted(struct cli *cli, const struct config *c, const struct cli_args *args,
                       struct server_options *o)
{
    o->memory_limit = c->limits.memory_bytes != 0 ? c->limits.memory_bytes : memory_limit_read("");
    const struct config fitted = memory_limit_fit(c, o->memory_limit);
    map_limits(&fitted, o);
    serve_map_reloaded(&fitted, o);
    map_places(cli, &fitted, args, o);
}

/* How many addresses of a valid list speak TLS, and how many do not. */
struct address_kinds {
    uint32_t tls;
    uint32_t plain;
};

/* `bare_tls`: whether an address without a scheme speaks TLS. */
static struct address_kinds kinds_of(const char *list, bool bare_tls)
{
    const struct url_list urls = url_list_of(list);
    struct address_kinds kinds = {0};
    for (uint32_t i = 0; i < urls.count; i++) {
        kinds.tls += url_speaks_tls(&urls.at[i], bare_tls);
    }
    kinds.plain = urls.count - kinds.tls;
    return kinds;
}

struct tls_files serve_peer_files(const struct config *c)
{
    return (struct tls_files) {.cert = c->tls_peer_cert,
                               .key = c->tls_peer_key,
                               .ca = c->tls_peer_ca,
                               .crl = c->tls_peer_crl,
                               .client_cert = c->tls_peer_client_cert,
                               .client_key = c->tls_peer_client_key};
}

void serve_map_tls(struct cli *cli, const struct config *c, const struct cli_args *args,
                   struct server_options *o)
{
    const char *dir = args->values[SERVE_TLS_DIR].text;
    o->tls = dir != NULL
                 ? cli_cert_files(cli, dir, CLI_CERT_NODE, text_or(args, SERVE_NAME, c->self->name))
                 : (struct tls_files) {.cert = c->tls_cert, .key = c->tls_key, .ca = c->tls_ca};
    o->tls.crl = c->tls_crl;
    o->tls_role = strcmp(c->tls.client_certs, "optional") == 0 ? TLS_SERVER : TLS_SERVER_STRICT;
    o->tls_policy = (struct tls_policy) {.without_1_2 = strcmp(c->tls.min_version, "1.3") == 0,
                                         .without_1_3 = strcmp(c->tls.max_version, "1.2") == 0,
                                         .suites = c->tls.cipher_suites,
                                         .client_names = c->tls.client_names,
                                         .client_hosts = c->tls.client_hosts};
    o->cert_users = c->tls.cert_users;
    o->peer_tls = serve_peer_files(c);
    o->peer_names = c->tls.peer_names;
    o->peer_hosts = c->tls.peer_hosts;
    o->api.peer_tls = o->peer_tls.cert != NULL;
    const struct address_kinds kinds = kinds_of(o->listen_client, o->tls.cert != NULL);
    o->api.tls = o->tls.cert != NULL && (kinds.tls > 0 || kinds.plain == 0);
    bool strict = o->tls.ca != NULL && o->tls_role == TLS_SERVER_STRICT;
    /* C14: a node is as open as its weakest address. */
    o->replica.client_security = !o->api.tls || kinds.plain > 0 ? CLIENT_SECURITY_PLAIN
                                 : strict                       ? CLIENT_SECURITY_CERTIFICATES
                                                                : CLIENT_SECURITY_TLS;
}

/* Refuses settings for TLS that contradict each other. Returns an exit code. */
static int check_tls(struct cli *cli, const struct serve *s)
{
    const struct server_options *o = &s->options;
    bool asked = kinds_of(o->listen_client, false).tls + kinds_of(o->listen_metrics, false).tls > 0;
    if (asked && o->tls.cert == NULL) {
        return cli_fail(cli, CLI_LOCAL,
                        "an https or unixs address needs a certificate; set tls.cert and tls.key, "
                        "or give --tls-dir");
    }
    if (!asked && o->tls.cert != NULL && !o->api.tls) {
        return cli_fail(cli, CLI_LOCAL,
                        "the certificate would protect nothing, because no address in %.200s uses "
                        "TLS; write https there, or remove the TLS settings",
                        o->listen_client);
    }
    if (o->tls.ca == NULL && strcmp(s->config->tls.client_certs, "required") == 0) {
        return cli_fail(cli, CLI_LOCAL,
                        "%s requires client certificates but names no CA for them; set tls.ca, or "
                        "give --tls-dir",
                        s->config->file);
    }
    if (o->tls.crl != NULL && o->tls.ca == NULL) {
        return cli_fail(cli, CLI_LOCAL, "%s: tls.crl needs tls.ca, or --tls-dir", s->config->file);
    }
    if ((o->tls_policy.client_names[0] != '\0' || o->tls_policy.client_hosts[0] != '\0') &&
        (o->tls.ca == NULL || o->tls_role != TLS_SERVER_STRICT)) {
        return cli_fail(cli, CLI_LOCAL,
                        "%s: tls.client_names and tls.client_hosts keep nobody out unless client "
                        "certificates are required; set tls.ca, and tls.client_certs to required",
                        s->config->file);
    }
    if (s->ticket.tls && !o->api.tls) {
        return cli_fail(cli, CLI_USAGE,
                        "this cluster's clients use TLS, and without a certificate this node would "
                        "serve its keys in plain text; give --tls-dir DIR");
    }
    return CLI_OK;
}

/* C13: what holds this node back if it has no data. --init overrides --wait-for-init, because the
 * unit file has the second, and the flags of a service may have the first. */
static int map_gate(struct cli *cli, const struct cli_args *args, struct serve *s)
{
    const struct cli_value *v = args->values;
    struct server_options *o = &s->options;
    const char *variable = cli->env->init_delay;
    /* Members dial a lost peer once in reconnect_max_ms. Other machines cannot have joined a store
     * that has only the default address. */
    int64_t ms = o->unasked && !v[SERVE_PEER].set ? 0 : 2 * (int64_t) o->transport.reconnect_max_ms;
    if (v[SERVE_INIT_DELAY].set) {
        ms = v[SERVE_INIT_DELAY].number;
    } else if (variable != NULL && variable[0] != '\0' &&
               cli_parse_value("SYNOD_INIT_DELAY", FLAG_DELAY, variable, &ms, &cli->error) != OK) {
        return cli_fail_error(cli, CLI_USAGE);
    }
    if (ms > INIT_DELAY_MAX_MS) {
        return cli_fail(cli, CLI_USAGE, "--init-delay and SYNOD_INIT_DELAY must be at most 1h");
    }
    o->replica.gate = (struct formation_gate) {
        .listen_us = (uint64_t) ms * 1000,
        .waits = !v[SERVE_INIT].set &&
                 (v[SERVE_WAIT_FOR_INIT].set || node_dir_has(o->dir.path, SERVER_NEEDS_INIT)),
    };
    /* Scripts call etcd as soon as they have started it, and etcd lets them wait. */
    o->as_etcd = s->etcd != NULL;
    o->replica.awaits_bootstrap = o->as_etcd;
    o->api.awaits_bootstrap = o->as_etcd;
    o->unasked = !v[SERVE_INIT].set; /* --wait-for-init needs no warning either */
    return CLI_OK;
}

int cli_first_revision(struct cli *cli, const struct cli_value *flag, uint64_t *revision)
{
    if (flag->set && (flag->number < 1 || (uint64_t) flag->number > FIRST_REVISION_MAX)) {
        return cli_fail(cli, CLI_USAGE, "--first-revision %lld: give a number from 1 to 2^62",
                        (long long) flag->number);
    }
    *revision = flag->set ? (uint64_t) flag->number : *revision;
    return CLI_OK;
}

int serve_map_options(struct cli *cli, const struct cli_args *args, struct serve *s)
{
    struct server_options *o = &s->options;
    replica_options_init(&o->replica);
    grpc_limits_init(&o->api.grpc);
    int code = map_cluster(cli, s);
    if (code != CLI_OK) {
        return code;
    }
    uint64_t first = s->config->cluster.first_revision;
    code = cli_first_revision(cli, &args->values[SERVE_FIRST_REVISION], &first);
    if (code != CLI_OK) {
        return code;
    }
    o->replica.first_revision = first == 1 ? 0 : first;
    o->settings = config_settings(s->config, &cli->arena);
    map_timing(s->config, o);
    map_access(s->config, &o->api);
    map_fitted(cli, s->config, args, o);
    serve_map_tls(cli, s->config, args, o);
    code = check_tls(cli, s);
    if (code != CLI_OK) {
        return code;
    }
    /* Only jitter; the server mixes node and incarnation into its own choices. */
    o->transport.seed = cli->env->seed;
    o->notify_socket = cli->env->notify_socket;
    o->watchdog_us = cli->env->watchdog_us;
    o->replica.own_client =
        s->etcd == NULL ? NULL : serve_urls_text(cli, s->etcd->peer_https, s->etcd->client);
    o->api.etcd_snapshots = s->etcd != NULL;
    return map_gate(cli, args, s);
}

int serve_map_directory(struct cli *cli, const struct cli_args *args, struct serve *s)
{
    map_fitted(cli, s->config, args, &s->options);
    return map_cluster(cli, s);
}
