/*
 * serve_options.c - see serve_options.h.
 */
#include "tools/cli/node/serve_options.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/text/url.h"
#include "consensus/member_urls.h"
#include "kv/config/config_apply.h"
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

void serve_map_tls(struct cli *cli, const struct config *c, const struct cli_args *args,
                   struct server_options *o)
{
    const char *dir = args->values[SERVE_TLS_DIR].text;
    if (dir != NULL) {
        o->tls = cli_cert_files(cli, dir, CLI_CERT_NODE, text_or(args, SERVE_NAME, c->self->name));
        o->tls.crl = c->tls_crl;
    }
    o->tls_role = strcmp(c->tls.client_certs, "optional") == 0 ? TLS_SERVER : TLS_SERVER_STRICT;
    o->tls_policy.without_1_2 = strcmp(c->tls.min_version, "1.3") == 0;
    o->tls_policy.without_1_3 = strcmp(c->tls.max_version, "1.2") == 0;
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
                 (v[SERVE_WAIT_FOR_INIT].set || !node_dir_lacks(o->dir.path, SERVER_NEEDS_INIT)),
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
    map_places(cli, s->config, args, o);
    config_apply(s->config, o);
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
    map_places(cli, s->config, args, &s->options);
    config_apply(s->config, &s->options);
    return map_cluster(cli, s);
}
