/*
 * cli_serve.c - `synod serve`: from the configuration to the options of the server, and runs it.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "base/assert.h"
#include "base/diag.h"
#include "base/mem.h"
#include "base/text/url.h"
#include "consensus/member_urls.h"
#include "kv/cli/cli_internal.h"
#include "kv/cli/node/cli_cluster.h"
#include "kv/cli/node/cli_review.h"
#include "kv/config/config.h"
#include "kv/config/etcd/etcd_node.h"
#include "kv/datadir/node_dir.h"
#include "kv/disk/store_dir.h"
#include "kv/offline/offline.h"
#include "kv/server/server.h"
#include "net/address.h"

enum {
    SERVE_CONFIG,
    SERVE_NODE,
    SERVE_DATA_DIR,
    SERVE_JOIN,
    SERVE_NAME,
    SERVE_PEER,
    SERVE_CLIENT,
    SERVE_LISTEN_PEER,
    SERVE_LISTEN_CLIENT,
    SERVE_LISTEN_METRICS,
    SERVE_TLS_DIR,
    SERVE_TRACE,
    SERVE_LOG_LEVEL,
    SERVE_LOG_FORMAT,
    SERVE_CHECK,
    SERVE_INIT,
    SERVE_WAIT_FOR_INIT,
    SERVE_INIT_DELAY,
    SERVE_FIRST_REVISION,
    SERVE_LOCAL_CLUSTER,
    SERVE_HELP_CONFIG,
};

enum { INIT_DELAY_MAX_MS = 3600 * 1000 };

/* In the order of enum diag_level. */
static const char *const levels[] = {"error", "warn", "info", "debug", NULL};
static const char *const formats[] = {"text", "json", NULL};

static const struct cli_flag serve_flags[] = {
    [SERVE_CONFIG] = {"config", 'c', FLAG_TEXT, "FILE", "members of a new cluster, and settings",
                      NULL},
    [SERVE_NODE] = {"node", 0, FLAG_TEXT, "N|NAME",
                    "which member of the configuration, by id or name", NULL},
    [SERVE_DATA_DIR] = {"data-dir", 0, FLAG_TEXT, "DIR",
                        "data directory, overriding the one in FILE", NULL},
    [SERVE_JOIN] = {"join", 0, FLAG_TEXT, "TOKEN",
                    "join a cluster; 'synod member add' prints the command", NULL},
    [SERVE_NAME] = {"name", 0, FLAG_TEXT, "NAME",
                    "name of a member that joins, or of a new one-node store", NULL},
    [SERVE_PEER] = {"peer", 0, FLAG_TEXT, "HOST:PORT", "advertised peer address of that member",
                    NULL},
    [SERVE_CLIENT] = {"client", 0, FLAG_TEXT, "HOST:PORT",
                      "advertised client address of that member", NULL},
    [SERVE_LISTEN_PEER] = {"listen-peer", 0, FLAG_TEXT, "HOST:PORT",
                           "listen for peers here, not at the member's address", NULL},
    [SERVE_LISTEN_CLIENT] = {"listen-client", 0, FLAG_TEXT, "URL,...",
                             "listen for clients here: HOST:PORT, or http, https, unix or unixs "
                             "URLs",
                             NULL},
    [SERVE_LISTEN_METRICS] = {"listen-metrics", 0, FLAG_TEXT, "URL,...",
                              "also listen here, but serve only probes and metrics", NULL},
    [SERVE_TLS_DIR] = {"tls-dir", 0, FLAG_TEXT, "DIR",
                       "require TLS from clients; DIR holds the files from 'synod cert'", NULL},
    [SERVE_TRACE] = {"trace", 0, FLAG_TEXT, "FILE", "write trace events to FILE", NULL},
    [SERVE_LOG_LEVEL] = {"log-level", 0, FLAG_CHOICE, "LEVEL",
                         "error, warn, info, or debug: also logs failed calls", levels},
    [SERVE_LOG_FORMAT] = {"log-format", 0, FLAG_CHOICE, "FORMAT",
                          "text, or json: one object per line", formats},
    [SERVE_INIT] = {"init", 0, FLAG_SWITCH, NULL,
                    "if there is no data, bootstrap a new cluster; use it only the first time",
                    NULL},
    [SERVE_WAIT_FOR_INIT] = {"wait-for-init", 0, FLAG_SWITCH, NULL,
                             "if there is no data, wait for 'synod cluster init'; safe to leave on",
                             NULL},
    [SERVE_INIT_DELAY] = {"init-delay", 0, FLAG_DELAY, "TIME",
                          "before bootstrap, check this long for an existing cluster "
                          "($SYNOD_INIT_DELAY)",
                          NULL},
    [SERVE_FIRST_REVISION] = {"first-revision", 0, FLAG_NUMBER, "N",
                              "first revision of a new cluster; the same on all initial members",
                              NULL},
    [SERVE_CHECK] = {"check", 0, FLAG_SWITCH, NULL,
                     "check FILE and compare it with the running nodes; changes nothing", NULL},
    [SERVE_LOCAL_CLUSTER] = {"local-cluster", 0, FLAG_TEXT, "DIR",
                             "set by 'cluster up': lets the live page stop and start nodes", NULL},
    [SERVE_HELP_CONFIG] = {"help-config", 0, FLAG_SWITCH, NULL,
                           "print a configuration with every setting and its default", NULL},
};

/* ---- Which node ---- */

/* The member that `text` names, by name or id; NULL when there is none. */
static const struct config_member *find_member(const struct config *c, const char *text)
{
    int64_t id = 0;
    for (uint32_t i = 0; i < c->cluster.members_count; i++) {
        if (strcmp(c->cluster.members[i].name, text) == 0) {
            return &c->cluster.members[i];
        }
    }
    if (cli_parse_number(text, &id) != OK || id > UINT32_MAX) {
        return NULL;
    }
    return config_find_member(c, (uint32_t) id);
}

/* "1 (node1), 2 (node2)" */
static const char *list_members(struct cli *cli, const struct config *c)
{
    const char *all = "";
    for (uint32_t i = 0; i < c->cluster.members_count; i++) {
        const struct config_member *m = &c->cluster.members[i];
        all = cli_format(cli, "%s%s%u (%s)", all, i == 0 ? "" : ", ", m->id, m->name);
    }
    return all;
}

static int choose_node(struct cli *cli, struct config *c, const char *node)
{
    const struct config_member *m = NULL;
    const char *members = list_members(cli, c);
    if (node != NULL) {
        m = find_member(c, node);
        if (m == NULL) {
            return cli_fail(cli, CLI_LOCAL, "%s has no member '%.60s'; members: %s", c->file, node,
                            members);
        }
    } else if (c->self == NULL && c->cluster.members_count == 1) {
        m = &c->cluster.members[0];
    } else if (c->self == NULL) {
        return cli_fail(cli, CLI_USAGE,
                        "%s has several members: add --node N to choose one; members: %s", c->file,
                        members);
    }
    if (m == NULL) {
        return CLI_OK; /* the file says it */
    }
    return config_set_node(c, m->id, &cli->error) == OK ? CLI_OK : cli_fail_error(cli, CLI_LOCAL);
}

static const char *text_or(const struct cli_args *args, uint32_t flag, const char *otherwise)
{
    return args->values[flag].set ? args->values[flag].text : otherwise;
}

bool cli_has_member_file(const char *dir)
{
    return node_dir_has(dir, "members") || node_dir_has(dir, "joining/members");
}

/* Whether the command may make a founder's directory. */
static bool may_found(const struct cli_args *args)
{
    return args->values[SERVE_INIT].set || args->values[SERVE_WAIT_FOR_INIT].set;
}

/* A node that joins or has a directory need not be in the file. */
static int choose_joined(struct cli *cli, struct config *c, const struct cli_args *args)
{
    const char *dir = args->values[SERVE_DATA_DIR].text;
    const char *node = args->values[SERVE_NODE].text;
    const char *name = args->values[SERVE_NAME].text;
    if (name == NULL && dir != NULL) {
        struct node_card card;
        bool settling = node_dir_has(dir, "joining/members");
        node_card_load(&card, settling ? node_dir_path(dir, "joining").text : dir);
        name = card.id == 0 || (!settling && node_card_is_foreign(&card, dir))
                   ? NULL
                   : arena_strdup(&cli->arena, configuration_member(&card.members, card.id)->name);
    }
    if (node != NULL ? name == NULL || strcmp(node, name) != 0 : c->self != NULL) {
        return choose_node(cli, c, node);
    }
    if (name == NULL && dir == NULL) {
        return cli_fail(cli, CLI_USAGE, "--join needs --data-dir DIR or --name NAME");
    }
    const struct config_member *m = name == NULL ? NULL : find_member(c, name);
    if (m != NULL && strcmp(m->name, name) == 0) {
        return choose_node(cli, c, name);
    }
    int err = config_set_unlisted(c, name == NULL ? "" : name, &cli->error);
    return err == OK ? CLI_OK : cli_fail_error(cli, CLI_LOCAL);
}

/* ---- From struct config to struct server_options ---- */

/* What the options point to. */
struct serve {
    struct cli *cli;
    const struct cli_args *args;
    uint32_t changes; /* that the last reload has found */
    struct config *config;
    struct server_options options;
    struct configuration file;
    struct ticket ticket;
    struct cluster_buttons buttons;
    const struct etcd_node *etcd; /* NULL unless etcd's flags describe the node */
};

/* Returns the `client` of a member that has URLs. `client_urls` may be NULL. */
static const char *urls_text(struct cli *cli, bool peer_https, const char *client_urls)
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
            .client = c->translated ? urls_text(cli, m->peer_https, m->client_urls)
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

/* The configuration has checked that each fits. */
static void map_limits(const struct config *c, struct server_options *o)
{
    struct replica_options *r = &o->replica;
    r->consensus.pre_vote = c->consensus.pre_vote;
    r->consensus.check_quorum = c->consensus.check_quorum;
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
    r->results_bytes_max = REPLICA_CLIENTS_SHARE(c->limits.clients_bytes_max);
    r->watch.stream_bytes_max = c->limits.watch_buffer_bytes;
    r->watch.bytes_max = REPLICA_CLIENTS_SHARE(c->limits.clients_bytes_max);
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

/* The CONFIG_RELOADED_KEYS that are numbers. No thread but the loop may read these options. */
static void map_reloaded(const struct config *c, struct server_options *o)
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
    r->priority = c->priority;
    r->snapshot_rate = c->limits.snapshot_bytes_per_second;
    r->space.quota_bytes = c->limits.quota_bytes;
}

static void map_places(const struct config *c, const struct cli_args *args,
                       struct server_options *o)
{
    o->self = (struct member_attributes){
        .name = text_or(args, SERVE_NAME, c->self->name),
        .peer = text_or(args, SERVE_PEER, ""),
        .client = text_or(args, SERVE_CLIENT, ""),
    };
    o->dir.path = text_or(args, SERVE_DATA_DIR, c->data_dir);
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

static struct tls_files peer_files(const struct config *c)
{
    return (
        struct tls_files) {.cert = c->tls_peer_cert, .key = c->tls_peer_key, .ca = c->tls_peer_ca};
}

static void map_tls(struct cli *cli, const struct config *c, const struct cli_args *args,
                    struct server_options *o)
{
    const char *dir = args->values[SERVE_TLS_DIR].text;
    o->tls = dir != NULL
                 ? cli_cert_files(cli, dir, CLI_CERT_NODE, text_or(args, SERVE_NAME, c->self->name))
                 : (struct tls_files){.cert = c->tls_cert, .key = c->tls_key, .ca = c->tls_ca};
    o->tls_role = strcmp(c->tls.client_certs, "optional") == 0 ? TLS_SERVER : TLS_SERVER_STRICT;
    o->tls_policy = (struct tls_policy) {.without_1_2 = strcmp(c->tls.min_version, "1.3") == 0,
                                         .without_1_3 = strcmp(c->tls.max_version, "1.2") == 0,
                                         .suites = c->tls.cipher_suites};
    o->cert_users = c->tls.cert_users;
    o->peer_tls = peer_files(c);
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

static int map_options(struct cli *cli, const struct cli_args *args, struct serve *s)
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
    map_limits(s->config, o);
    map_reloaded(s->config, o);
    map_places(s->config, args, o);
    map_tls(cli, s->config, args, o);
    code = check_tls(cli, s);
    if (code != CLI_OK) {
        return code;
    }
    /* Only jitter; the server mixes node and incarnation into its own choices. */
    o->transport.seed = cli->env->seed;
    o->notify_socket = cli->env->notify_socket;
    o->watchdog_us = cli->env->watchdog_us;
    o->replica.own_client =
        s->etcd == NULL ? NULL : urls_text(cli, s->etcd->peer_https, s->etcd->client);
    o->api.etcd_snapshots = s->etcd != NULL;
    return map_gate(cli, args, s);
}

/* ---- The command ---- */

static void set_log(const struct config *c, const struct cli_args *args)
{
    int64_t level = DIAG_LEVEL_INFO;
    for (int64_t i = 0; levels[i] != NULL; i++) {
        if (strcasecmp(levels[i], c->node.log_level) == 0) {
            level = i;
        }
    }
    if (args->values[SERVE_LOG_LEVEL].set) {
        level = args->values[SERVE_LOG_LEVEL].number;
    }
    diag_set_level((enum diag_level) level);
    diag_set_json(strcmp(text_or(args, SERVE_LOG_FORMAT, c->node.log_format), "json") == 0);
}

static void tell_change(void *ctx, enum config_fate fate, const char *what)
{
    static const char *const reasons[] = {
        [CONFIG_RESTART] = "needs a restart",
        [CONFIG_FOUNDING] = "applies only to a new cluster",
        [CONFIG_FLAG] = "has no effect, because a flag of this node overrides it",
    };
    struct serve *s = ctx;
    if (fate == CONFIG_WARNING) {
        DIAG_WARN("reload: %s", what);
        return;
    }
    s->changes++;
    if (fate == CONFIG_TAKEN) {
        DIAG_INFO("reload: changed %s", what);
    } else {
        DIAG_WARN("reload: the change of %s %s", what, reasons[fate]);
    }
}

/* For server_reload_options.take. */
static int reload(void *ctx, struct bytes text, struct buf *error)
{
    static const char *const overridden[ARRAY_SIZE(serve_flags)] = {
        [SERVE_DATA_DIR] = "node.data_dir ",
        [SERVE_LISTEN_PEER] = "node.listen_peer ",
        [SERVE_LISTEN_CLIENT] = "node.listen_client ",
        [SERVE_LISTEN_METRICS] = "node.listen_metrics ",
        [SERVE_TLS_DIR] = "tls.cert tls.key tls.ca ",
        [SERVE_TRACE] = "node.trace ",
        [SERVE_LOG_LEVEL] = "node.log_level ",
        [SERVE_LOG_FORMAT] = "node.log_format ",
    };
    struct serve *s = ctx;
    struct config *c = s->config;
    char flagged[256] = " ";
    for (size_t i = 0; i < ARRAY_SIZE(overridden); i++) {
        if (overridden[i] != NULL && s->args->values[i].set) {
            strcat(flagged, overridden[i]); /* all fit */
        }
    }
    s->changes = 0;
    diag_set_level(DIAG_LEVEL_INFO); /* who sends the signal wants an answer */
    int err = config_reload(c, text, &(struct config_listener){flagged, tell_change, s}, error);
    if (err == OK && s->changes == 0) {
        DIAG_INFO("reload: %s matches the running settings", c->file);
    }
    set_log(c, s->args);
    map_reloaded(c, &s->options);
    arena_reset(&s->cli->scratch);
    s->options.settings = config_settings(c, &s->cli->scratch);
    s->options.peer_tls = peer_files(c);
    if (!s->args->values[SERVE_TLS_DIR].set) {
        s->options.tls =
            (struct tls_files){.cert = c->tls_cert, .key = c->tls_key, .ca = c->tls_ca};
    }
    return err;
}

/* A file for all nodes needs no node to be checked: then it takes the TLS files of each. */
static int check(struct cli *cli, const struct cli_args *args, struct serve *s)
{
    struct config *c = s->config;
    struct server_options *o = &s->options;
    const char *node = args->values[SERVE_NODE].text;
    bool all = c->self == NULL && node == NULL;
    int code = choose_node(cli, c, all ? c->cluster.members[0].name : node);
    code = code != CLI_OK ? code : map_options(cli, args, s);
    struct review r = {.cli = cli,
                       .config = c,
                       .data_dir = all ? NULL : o->dir.path,
                       .listen_peer = o->listen_peer,
                       .listen_client = o->listen_client,
                       .findings.arena = &cli->arena};
    for (uint32_t i = 0; i < (all ? c->cluster.members_count : 1); i++) {
        code = code != CLI_OK || !all ? code : choose_node(cli, c, c->cluster.members[i].name);
        map_tls(cli, c, args, o);
        code = code != CLI_OK ? code : review_tls(&r, c->self, o);
    }
    return code != CLI_OK ? code : review_run(&r, &o->tls);
}

/* Whoever puts Synod where etcd was may believe that etcd's settings still protect the store. */
static void warn_of_etcd_variables(const struct cli_env *env)
{
    for (char *const *v = env->variables; v != NULL && *v != NULL; v++) {
        if (strncmp(*v, "ETCD_", strlen("ETCD_")) == 0) { /* its value may be a secret */
            DIAG_WARN("the variable %.*s is ignored: 'synod serve' takes none of etcd's settings; "
                      "'synod etcd' does",
                      (int) u64_min(strcspn(*v, "=\r\n"), 100), *v);
        }
    }
}

int cli_refuse_etcd_directory(struct cli *cli, const char *dir)
{
    if (!node_dir_has(dir, "member/.") || node_dir_has(dir, "key") || cli_has_member_file(dir)) {
        return CLI_OK;
    }
    return cli_fail(cli, CLI_LOCAL,
                    "data directory %s holds the data of etcd (member/); stop etcd, import it with "
                    "'synod snapshot restore %s/member/snap/db --data-dir NEW', and start from "
                    "NEW; for several members, see docs/guide/moving-from-etcd.md",
                    dir, dir);
}

static int serve(struct cli *cli, const struct cli_args *args, struct serve *s)
{
    set_log(s->config, args);
    if (s->etcd == NULL) {
        warn_of_etcd_variables(cli->env);
    }
    int code = s->config->joined ? choose_joined(cli, s->config, args)
                                 : choose_node(cli, s->config, args->values[SERVE_NODE].text);
    if (code == CLI_OK) {
        code = map_options(cli, args, s);
    }
    code = code != CLI_OK ? code : cli_refuse_etcd_directory(cli, s->options.dir.path);
    if (code != CLI_OK) {
        return code;
    }
    for (const struct config_warning *w = s->config->warnings; w != NULL; w = w->next) {
        DIAG_WARN("%s: %s", w->place, w->text);
    }
    s->cli = cli;
    s->args = args;
    s->options.reload = (struct server_reload_options){.path = args->values[SERVE_CONFIG].text,
                                                       .read = config_read,
                                                       .take = reload,
                                                       .ctx = s};
    /* The processes of a service belong to its manager. */
    if (args->values[SERVE_LOCAL_CLUSTER].set && cli->env->notify_socket == NULL) {
        cluster_buttons_init(&s->buttons, cli->env, args->values[SERVE_LOCAL_CLUSTER].text);
        s->options.api.process = cluster_buttons_press;
        s->options.api.process_ctx = &s->buttons;
    }
    int err = server_run(&s->options, &cli->failure);
    if (err == OK) {
        return CLI_OK;
    }
    if (cli->failure.code == OK) {
        error_add(&cli->failure, err, "%s", err_text(err));
    }
    code = err == ERR_ADDRESS_IN_USE ? CLI_PORT_IN_USE : CLI_LOCAL;
    if (s->options.self.name[0] == '\0') {
        return cli_fail_error(cli, code);
    }
    return cli_fail(cli, code, "node %s: %s", s->options.self.name, error_line(&cli->failure).text);
}

/* --join and the flags that go with it. */
static int read_join(struct cli *cli, const struct cli_args *args, struct serve *s)
{
    const struct cli_value *v = args->values;
    int given = v[SERVE_NAME].set + v[SERVE_PEER].set + v[SERVE_CLIENT].set;
    struct address_text host;
    uint16_t port;
    for (uint32_t i = SERVE_LISTEN_CLIENT; i <= SERVE_LISTEN_METRICS; i++) {
        struct url_list urls = {0};
        const char *cause = "it is empty";
        if (v[i].set && (url_list_parse(v[i].text, &urls, &cause) != OK || urls.count == 0)) {
            return cli_fail(cli, CLI_USAGE,
                            "--%s must be HOST:PORT or a list of URLs, not '%.80s': %s",
                            serve_flags[i].name, v[i].text, cause);
        }
    }
    for (uint32_t i = SERVE_PEER; i <= SERVE_LISTEN_PEER; i++) {
        if (v[i].set && address_split(v[i].text, &host, &port) != OK) {
            return cli_fail(cli, CLI_USAGE, "--%s must be HOST:PORT, not '%.80s'",
                            serve_flags[i].name, v[i].text);
        }
        if (v[i].set && i <= SERVE_CLIENT && !v[SERVE_JOIN].set &&
            (strcmp(host.text, "0.0.0.0") == 0 || strcmp(host.text, "::") == 0)) {
            return cli_fail(cli, CLI_USAGE,
                            "others would connect to --%s, so it must name this machine; to listen "
                            "on all addresses, give --listen-%s %.80s",
                            serve_flags[i].name, serve_flags[i].name, v[i].text);
        }
    }
    if (!v[SERVE_JOIN].set && v[SERVE_CONFIG].set && given > 0) {
        return cli_fail(cli, CLI_USAGE,
                        "with --config, --name, --peer and --client need --join; "
                        "--node chooses a member of a file");
    }
    const char *name = v[SERVE_NAME].text;
    if (v[SERVE_NAME].set &&
        (!configuration_name_valid(name) || name[strspn(name, "0123456789")] == '\0')) {
        return cli_fail(cli, CLI_USAGE,
                        "--name must be 1 to 63 letters, digits, '.', '_' or '-', and not a "
                        "number");
    }
    if (!v[SERVE_JOIN].set) {
        return CLI_OK;
    }
    if (ticket_parse(v[SERVE_JOIN].text, &s->ticket, &cli->error) != OK) {
        return cli_fail_error(cli, CLI_USAGE);
    }
    if (s->ticket.pins_count == 0 && given < 3) {
        return cli_fail(cli, CLI_USAGE,
                        "--join with addresses alone needs --name, --peer and --client");
    }
    s->options.join = &s->ticket;
    return CLI_OK;
}

/* The file that a one-node store would have. */
static int load_alone(struct cli *cli, const struct cli_args *args, struct serve *s)
{
    const char *text =
        cli_format(cli, "{cluster: {members: [{id: 1, name: '%s', peer: '%s', client: '%s'}]}}",
                   text_or(args, SERVE_NAME, "n1"), text_or(args, SERVE_PEER, "127.0.0.1:2380"),
                   text_or(args, SERVE_CLIENT, ENDPOINT_DEFAULT));
    return config_parse(bytes_str(text), "the flags", &s->config, &cli->error);
}

int cli_serve_restore(struct cli *cli, struct config *c, const char *node, const char *dir,
                      const char *initial, const struct snapshot_file *file,
                      uint64_t first_revision)
{
    const struct restore_plan plan = {
        .file = file,
        .first_revision = first_revision,
        .note_name = c == NULL         ? RESTORED_ALONE
                     : initial != NULL ? RESTORED_MEMBERS
                                       : NULL,
        .note = c == NULL ? "Restored as a one-node store.\n" : initial,
    };
    const char *path = dir == NULL && c == NULL ? CLUSTER_DIR_DEFAULT : dir;
    const struct cli_args args = {.values[SERVE_DATA_DIR] = {.set = path != NULL, .text = path}};
    struct serve s = {.config = c};
    int err = c == NULL ? load_alone(cli, &args, &s) : OK;
    ASSERT(err == OK); /* the defaults are valid */
    int code = choose_node(cli, s.config, node);
    code = code != CLI_OK ? code : map_cluster(cli, &s);
    if (code == CLI_OK) {
        map_limits(s.config, &s.options);
        map_reloaded(s.config, &s.options);
        map_places(s.config, &args, &s.options);
        err = offline_restore(&s.options.dir, &s.options.replica, &plan, &cli->failure);
        code = err == OK ? CLI_OK : cli_fail_error(cli, CLI_LOCAL);
    }
    if (code == CLI_OK && c != NULL) {
        cli_print(cli, "restored member %s of the new cluster '%s' in %.1000s\n", c->self->name,
                  c->cluster.name, s.options.dir.path);
    } else if (code == CLI_OK) {
        cli_print(cli, "restored a one-node store; start it with: synod serve%s%.1000s\n",
                  dir == NULL ? "" : " --data-dir ", dir == NULL ? "" : dir);
    }
    config_free(c == NULL ? s.config : NULL);
    return code;
}

int cli_serve_etcd(struct cli *cli, struct config *c, const struct etcd_node *node,
                   const struct etcd_input *in)
{
    struct serve s = {.config = c, .etcd = node, .options.unasked = node->local};
    const struct cli_args args = {
        .values = {
            [SERVE_DATA_DIR] = {.set = true, .text = node->data_dir},
            [SERVE_NAME] = {.set = true, .text = node->name},
            [SERVE_LISTEN_PEER] = {.set = true, .text = node->listen_peer},
            [SERVE_PEER] = {.set = node->join != NULL, .text = node->peer},
            [SERVE_CLIENT] = {.set = node->join != NULL,
                              .text = urls_text(cli, node->peer_https, node->client)},
            [SERVE_INIT] = {.set = node->bootstraps},
        }};
    diag_set_sink(diag_stderr_sink, NULL);
    set_log(c, &args);
    for (uint32_t i = 0; i < in->notes_count; i++) {
        DIAG_WARN("%s", in->notes[i]);
    }
    if (node->join != NULL && ticket_parse(node->join, &s.ticket, &cli->error) != OK) {
        return cli_fail_error(cli, CLI_USAGE);
    }
    s.options.join = node->join != NULL ? &s.ticket : NULL;
    return serve(cli, &args, &s);
}

/* Whether the directory is absent, or holds only an empty `log` that somebody has prepared. An
 * empty directory does not count, because it may be a disk that is not mounted. */
static bool is_new(const char *dir)
{
    struct stat st;
    if (lstat(dir, &st) != 0) {
        return errno == ENOENT;
    }
    return node_dir_count(dir, "") == 1 + node_dir_count(dir, "lost+found") &&
           store_dir_is_vacant(node_dir_path(dir, "log").text);
}

/* Gives CLI_OK if a node without a file may open or make its data in `dir`. */
static int admit_alone(struct cli *cli, const struct cli_args *args, const char *dir, bool absent)
{
    if (cli_has_member_file(dir) || node_dir_has(dir, "log")) {
        return CLI_OK;
    }
    if (node_dir_has(dir, "cluster.yaml")) {
        return cli_fail(cli, CLI_LOCAL,
                        "%s is the directory of a whole cluster; start that with 'synod cluster up "
                        "--dir %s', or run this command in another directory",
                        dir, dir);
    }
    if (absent || may_found(args)) {
        return CLI_OK;
    }
    return cli_fail(cli, args->values[SERVE_DATA_DIR].set ? CLI_USAGE : CLI_LOCAL,
                    "data directory %s has no data; correct the path, or mount its disk; if the "
                    "data is lost, run 'synod member replace NAME', or for a one-node store 'synod "
                    "snapshot restore'; for a new node, --config FILE is needed, or --join; for a "
                    "new one-node store, give --init once",
                    dir);
}

/* Reads the file, or finds what stands in for it. Completes the flags. */
static int load(struct cli *cli, struct cli_args *args, struct serve *s)
{
    struct cli_value *v = args->values;
    const char *path = v[SERVE_CONFIG].text;
    const char *dir = v[SERVE_DATA_DIR].text;
    bool alone = false;
    if (path == NULL && (v[SERVE_CHECK].set || v[SERVE_NODE].set)) {
        return cli_fail(cli, CLI_USAGE,
                        "--config FILE is required for --node and --check; ready-made files are in "
                        "cluster-configs/");
    }
    if (path == NULL && !v[SERVE_JOIN].set) {
        s->options.unasked = dir == NULL && !may_found(args) && is_new(CLUSTER_DIR_DEFAULT);
        /* A named directory that has lost its card may be that of any member. */
        alone = dir == NULL || may_found(args) || node_dir_has(dir, RESTORED_ALONE);
        dir = dir == NULL ? CLUSTER_DIR_DEFAULT : dir;
        int code = admit_alone(cli, args, dir, s->options.unasked);
        if (code != CLI_OK) {
            return code;
        }
        v[SERVE_DATA_DIR] = (struct cli_value){.set = true, .text = dir};
    }
    bool used = dir != NULL && cli_has_member_file(dir);
    bool joined = !v[SERVE_CHECK].set && (used || v[SERVE_JOIN].set || path == NULL);
    int err = alone && !used
                  ? load_alone(cli, args, s)
                  : (joined ? config_load_joined : config_load)(path, &s->config, &cli->error);
    return err == OK ? CLI_OK : cli_fail_error(cli, CLI_LOCAL);
}

static int run_serve(struct cli *cli, const struct cli_args *given)
{
    struct cli_args args = *given;
    struct serve s = {0};
    if (args.values[SERVE_HELP_CONFIG].set) {
        ERR_IGNORE(config_print_help(&cli->out)); /* it has no limit */
        return CLI_OK;
    }
    if (!args.values[SERVE_CHECK].set) { /* already for a file that cannot be read */
        diag_set_sink(diag_stderr_sink, NULL);
        diag_set_json(strcmp(text_or(&args, SERVE_LOG_FORMAT, ""), "json") == 0);
    }
    int code = read_join(cli, &args, &s);
    code = code != CLI_OK ? code : load(cli, &args, &s);
    if (code == CLI_OK) {
        code = args.values[SERVE_CHECK].set ? check(cli, &args, &s) : serve(cli, &args, &s);
    }
    config_free(s.config);
    return code;
}

const struct cli_command cli_serve = {
    .group = "Nodes and clusters",
    .name = "serve",
    .summary = "run a cluster node, or a one-node store",
    .description =
        "Without a file, this runs a one-node store in ./" CLUSTER_DIR_DEFAULT ", at\n"
        "" ENDPOINT_DEFAULT ". The store is created only if that directory does not exist or\n"
        "holds only an empty 'log', or with --init. You can grow it with 'synod member add'.\n\n"
        "On SIGINT or SIGTERM the node transfers leadership, finishes in-flight requests and\n"
        "exits; a second signal stops it immediately. One configuration file describes the\n"
        "whole cluster and is the same on all nodes. SIGHUP reloads it; --help-config shows\n"
        "which settings are reloaded. The log goes to stderr.\n\n"
        "A node without data exits, unless a flag says what to do. With --wait-for-init it\n"
        "waits until 'synod cluster init' bootstraps the cluster. Use that flag in a service:\n"
        "nodes whose disks are not mounted then wait instead of bootstrapping. --init overrides\n"
        "it and bootstraps without that command, so use --init only the first time. Bootstrap\n"
        "needs all members; later a majority is enough.\n\n"
        "In both cases the node first listens for --init-delay (default: twice\n"
        "timing.reconnect_max_ms). If a member shows that the cluster is already bootstrapped,\n"
        "the node exits, because it has lost its votes and promises. Also give --data-dir: the\n"
        "default path contains the cluster and node names, so a renamed node would start in an\n"
        "empty directory.\n\n"
        "A new member starts with the command that 'synod member add' or 'replace' prints.\n"
        "After 'etcdctl member add', TOKEN is the peer address of a member. The same command\n"
        "restarts it, and so does --data-dir alone (with --tls-dir, if it had that). Without\n"
        "--config, all settings have their defaults.\n\n"
        "--check reads FILE, queries the running nodes, and reports differences and risky\n"
        "settings. It exits with 1 if it finds a problem, with 5 if no node can use FILE, and\n"
        "otherwise with 0.\n",
    .examples =
        "  synod serve\n"
        "  synod serve --config cluster-configs/nodes-3.yaml --node 1 --wait-for-init\n"
        "  synod serve --config cluster.yaml --node n2 --data-dir /var/lib/synod\n"
        "  synod serve --join 10.0.0.1:2380 --name n4 --peer 10.0.0.4:2380 --client 10.0.0.4:2379\n"
        "  synod serve --config cluster.yaml --check\n",
    CLI_FLAGS(serve_flags),
    .run = run_serve,
};
