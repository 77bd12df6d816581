/* etcd_flags.c - see etcd_flags.h. */
#include "kv/config/etcd/etcd_flags.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/text/text.h"

/* The rows of one fate stand together. OLD is for a flag that was once called experimental-NAME. */
#define ROW(name, kind, preset, text) {name, ETCD_##kind, FATE, preset, text, NULL}
#define OLD(name, kind, preset, text) {name, ETCD_##kind, FATE, preset, text, "experimental-" name}

static const struct etcd_flag FLAGS[] = {
#define FATE ETCD_HONOURED
    ROW("version", SWITCH, "",
        "prints the etcd API version that Synod serves, then Synod's version"),
    ROW("config-file", TEXT, "", "reads etcd's YAML file, in place of all flags and variables"),
    ROW("name", TEXT, "default", "the member's name: up to 255 letters, digits, '.', '_' or '-'"),
    ROW("data-dir", TEXT, "", "node.data_dir; the default is NAME.etcd"),
    ROW("wal-dir", TEXT, "", "at the first start, DIR/member/log becomes a link to this directory"),
    ROW("listen-client-urls", TEXT, "http://localhost:2379", NULL),
    ROW("listen-client-http-urls", TEXT, "",
        "node.listen_client; each address serves both gRPC and HTTP"),
    ROW("enable-grpc-gateway", SWITCH, "true",
        "node.gateway; if false, --listen-client-http-urls serve only probes, metrics and "
        "/version"),
    ROW("listen-metrics-urls", TEXT, "", "node.listen_metrics"),
    ROW("advertise-client-urls", TEXT, "http://localhost:2379",
        "the client URLs in the member list; a node announces them at each start"),
    ROW("listen-peer-urls", TEXT, "http://localhost:2380", "where the node listens for peers"),
    ROW("initial-advertise-peer-urls", TEXT, "http://localhost:2380", NULL),
    ROW("initial-cluster", TEXT, "", "cluster.members, with one URL for each member"),
    ROW("initial-cluster-state", TEXT, "new",
        "without data, 'new' is like --init and 'existing' like --join"),
    ROW("initial-cluster-token", TEXT, "etcd-cluster", "cluster.name"),
    ROW("cert-file", TEXT, "", NULL),
    ROW("key-file", TEXT, "", "tls.cert and tls.key"),
    ROW("trusted-ca-file", TEXT, "", "tls.ca: clients must present a certificate"),
    ROW("client-cert-auth", SWITCH, "false", "a certificate's common name is the client's user"),
    ROW("client-crl-file", TEXT, "", "tls.crl"),
    ROW("client-cert-allowed-cn", TEXT, "",
        "tls.client_names; etcd has it only in its file, as allowed-cn"),
    ROW("client-cert-allowed-hostname", TEXT, "", "tls.client_hosts"),
    ROW("client-cert-file", TEXT, "", NULL),
    ROW("client-key-file", TEXT, "",
        "not read: etcd's gateway connects to its own node with them, and Synod's needs no "
        "connection"),
    ROW("auto-tls", SWITCH, "false", NULL),
    ROW("self-signed-cert-validity", NUMBER, "1",
        "without --cert-file, the node creates a certificate in DIR/fixtures/client"),
    ROW("cipher-suites", TEXT, "", "tls.cipher_suites"),
    ROW("tls-min-version", TEXT, "TLS1.2", NULL),
    ROW("tls-max-version", TEXT, "",
        "tls.min_version and tls.max_version, for clients; peers always use TLS 1.3"),
    ROW("peer-cert-file", TEXT, "", NULL),
    ROW("peer-key-file", TEXT, "", "tls.peer_cert and tls.peer_key"),
    ROW("peer-client-cert-file", TEXT, "", NULL),
    ROW("peer-client-key-file", TEXT, "", "tls.peer_client_cert and tls.peer_client_key"),
    ROW("peer-crl-file", TEXT, "", "tls.peer_crl"),
    ROW("peer-trusted-ca-file", TEXT, "", NULL),
    ROW("peer-client-cert-auth", SWITCH, "false", "tls.peer_ca: peers must present a certificate"),
    ROW("peer-cert-allowed-cn", TEXT, "", NULL),
    ROW("peer-cert-allowed-hostname", TEXT, "", "tls.peer_names and tls.peer_hosts"),
    OLD("peer-skip-client-san-verification", SWITCH, "false",
        "a certificate must always match the host of the member's peer URL, never the source "
        "address of the connection"),
    ROW("peer-auto-tls", SWITCH, "false", "peers always use TLS, with keys that they generate"),
    ROW("auth-token", TEXT, "simple",
        "tokens are always Synod's own; with 'jwt' they expire after its ttl even while in use, "
        "and 'jwt' without a priv-key is refused"),
    ROW("auth-token-ttl", NUMBER, "300", "auth.token_ttl_ms, in seconds, unless tokens are 'jwt'"),
    ROW("bcrypt-cost", NUMBER, "10", "auth.bcrypt_cost"),
    ROW("heartbeat-interval", NUMBER, "100", "timing.heartbeat_ms"),
    ROW("election-timeout", NUMBER, "1000",
        "timing.election_ms; timing.request_timeout_ms is twice that, plus 5 s"),
    ROW("pre-vote", SWITCH, "true", "consensus.pre_vote"),
    ROW("quota-backend-bytes", NUMBER, "0", "limits.quota_bytes; 0 means 2 GiB, and -1 no quota"),
    ROW("memory-bytes", NUMBER, "0", "limits.memory_bytes; etcd lacks this flag"),
    ROW("memory-alarm", SWITCH, "true", "limits.memory_alarm; etcd lacks this flag"),
    ROW("auto-compaction-mode", TEXT, "periodic", NULL),
    ROW("auto-compaction-retention", TEXT, "0",
        "limits.history_keep_ms or limits.history_keep_revisions"),
    ROW("max-request-bytes", NUMBER, "1572864",
        "limits.request_bytes_max, and the limits that must be larger"),
    ROW("max-txn-ops", NUMBER, "128", "limits.txn_ops_max"),
    ROW("max-concurrent-streams", NUMBER, "", "limits.streams_max"),
    OLD("watch-progress-notify-interval", DURATION, "10m", "timing.watch_progress_ms"),
    OLD("warning-unary-request-duration", DURATION, "300ms", "timing.slow_request_ms"),
    ROW("log-level", TEXT, "info", NULL),
    ROW("debug", SWITCH, "false", "node.log_level; 'panic' and 'fatal' mean 'error'"),
    ROW("log-format", TEXT, "json", "node.log_format; 'console' means 'text'"),
    {"log-outputs", ETCD_TEXT, FATE, "default",
     "the log goes to the first target: stderr, stdout or a file", "log-output"},
    ROW("unsafe-no-fsync", SWITCH, "false",
        "the node does not sync, so a crash of its machine can lose acknowledged writes"),
    ROW("experimental-initial-corrupt-check", SWITCH, "", NULL),
    ROW("experimental-compact-hash-check-enabled", SWITCH, "", NULL),
    OLD("compact-hash-check-time", DURATION, "", NULL),
    OLD("corrupt-check-time", DURATION, "",
        "members always compare their states: when they connect, and continuously"),
    ROW("experimental-enable-lease-checkpoint", SWITCH, "", NULL),
    ROW("experimental-enable-lease-checkpoint-persist", SWITCH, "",
        "a lease always keeps its remaining time when the leader changes"),
    ROW("feature-gates", TEXT, "",
        "the gates for corruption checks and lease checkpoints are always on; the log says that "
        "the others have no effect"),
#undef FATE

#define FATE ETCD_NO_EFFECT
    ROW("snapshot-count", NUMBER, "", NULL),
    OLD("snapshot-catchup-entries", NUMBER, "", NULL),
    ROW("max-snapshots", NUMBER, "", NULL),
    ROW("max-wals", NUMBER, "", "Synod trims its log by size, and keeps no snapshot files"),
    ROW("backend-batch-interval", DURATION, "", NULL),
    ROW("backend-batch-limit", NUMBER, "", NULL),
    OLD("backend-bbolt-freelist-type", TEXT, "", NULL),
    OLD("bootstrap-defrag-threshold-megabytes", NUMBER, "", NULL),
    OLD("compaction-batch-limit", NUMBER, "", NULL),
    OLD("compaction-sleep-interval", DURATION, "", NULL),
    OLD("memory-mlock", SWITCH, "", NULL),
    ROW("experimental-stop-grpc-service-on-defrag", SWITCH, "", NULL),
    ROW("experimental-txn-mode-write-with-shared-buffer", SWITCH, "",
        "it tunes etcd's storage engine"),
    ROW("initial-election-tick-advance", SWITCH, "", NULL),
    ROW("raft-read-timeout", DURATION, "", NULL),
    ROW("raft-write-timeout", DURATION, "", NULL),
    ROW("grpc-keepalive-min-time", DURATION, "", NULL),
    ROW("grpc-keepalive-interval", DURATION, "", NULL),
    ROW("grpc-keepalive-timeout", DURATION, "", NULL),
    ROW("socket-reuse-address", SWITCH, "", NULL),
    ROW("socket-reuse-port", SWITCH, "", "Synod has its own timers and socket options"),
    ROW("strict-reconfig-check", SWITCH, "", NULL),
    OLD("max-learners", NUMBER, "",
        "a change through etcd's API is always checked, and allows one learner; 'synod member' "
        "can do more"),
    ROW("metrics", TEXT, "", "Synod has one set of metrics"),
    ROW("logger", TEXT, "", NULL),
    ROW("log-package-levels", TEXT, "", NULL),
    ROW("enable-log-rotation", SWITCH, "", NULL),
    ROW("log-rotation-config-json", TEXT, "", NULL),
    OLD("warning-apply-duration", DURATION, "", "Synod has its own log, and does not rotate it"),
    ROW("enable-pprof", SWITCH, "", NULL),
    OLD("enable-distributed-tracing", SWITCH, "", NULL),
    OLD("distributed-tracing-address", TEXT, "", NULL),
    OLD("distributed-tracing-service-name", TEXT, "", NULL),
    OLD("distributed-tracing-instance-id", TEXT, "", NULL),
    OLD("distributed-tracing-sampling-rate", NUMBER, "",
        "Synod has neither Go's profiler nor OpenTelemetry"),
    OLD("downgrade-check-time", DURATION, "", NULL),
    ROW("next-cluster-version-compatible", SWITCH, "", "Synod has its own formats and upgrades"),
    ROW("enable-v2", SWITCH, "", NULL),
    ROW("experimental-enable-v2v3", TEXT, "", NULL),
    ROW("v2-deprecation", TEXT, "", NULL),
    ROW("proxy-failure-wait", NUMBER, "", NULL),
    ROW("proxy-refresh-interval", NUMBER, "", NULL),
    ROW("proxy-dial-timeout", NUMBER, "", NULL),
    ROW("proxy-write-timeout", NUMBER, "", NULL),
    ROW("proxy-read-timeout", NUMBER, "", "Synod serves only the v3 API"),
    ROW("discovery-fallback", TEXT, "", NULL),
    ROW("discovery-proxy", TEXT, "", NULL),
    ROW("discovery-dial-timeout", DURATION, "", NULL),
    ROW("discovery-request-timeout", DURATION, "", NULL),
    ROW("discovery-keepalive-time", DURATION, "", NULL),
    ROW("discovery-keepalive-timeout", DURATION, "", "Synod has no discovery"),
    ROW("cluster-active-size", RELIC, "", NULL),
    ROW("cluster-remove-delay", RELIC, "", NULL),
    ROW("cluster-sync-interval", RELIC, "", NULL),
    ROW("config", RELIC, "", NULL),
    ROW("force", RELIC, "", NULL),
    ROW("max-result-buffer", RELIC, "", NULL),
    ROW("max-retry-attempts", RELIC, "", NULL),
    ROW("peer-heartbeat-interval", RELIC, "", NULL),
    ROW("peer-election-timeout", RELIC, "", NULL),
    ROW("retry-interval", RELIC, "", NULL),
    ROW("snapshot", RELIC, "", NULL),
    ROW("v", RELIC, "", NULL),
    ROW("vv", RELIC, "", "etcd ignores it too"),
#undef FATE

#define FATE ETCD_REFUSED
    ROW("force-new-cluster", SWITCH, "false",
        "it can lose acknowledged writes unnoticed; 'synod repair plan' shows what a repair keeps"),
    ROW("cors", TEXT, "*", NULL),
    ROW("host-whitelist", TEXT, "*",
        "the gateway refuses all cross-origin requests, and has no list of origins or hosts"),
    ROW("proxy", TEXT, "off", "Synod is not a proxy"),
    ROW("discovery", TEXT, "", NULL),
    ROW("discovery-srv", TEXT, "", NULL),
    ROW("discovery-srv-name", TEXT, "", NULL),
    ROW("discovery-endpoints", TEXT, "", NULL),
    ROW("discovery-token", TEXT, "", NULL),
    ROW("discovery-cacert", TEXT, "", NULL),
    ROW("discovery-cert", TEXT, "", NULL),
    ROW("discovery-key", TEXT, "", NULL),
    ROW("discovery-user", TEXT, "", NULL),
    ROW("discovery-password", TEXT, "", NULL),
    ROW("discovery-insecure-transport", SWITCH, "true", NULL),
    ROW("discovery-insecure-skip-tls-verify", SWITCH, "false",
        "Synod has no discovery; list the members in --initial-cluster"),
#undef FATE
};

STATIC_ASSERT(ARRAY_SIZE(FLAGS) <= ETCD_FLAGS_MAX, "struct etcd_input has a value for each flag");

const struct etcd_flag *etcd_flag_at(uint32_t row)
{
    return row < ARRAY_SIZE(FLAGS) ? &FLAGS[row] : NULL;
}

uint32_t etcd_flag_find(struct bytes name)
{
    for (uint32_t row = 0; row < ARRAY_SIZE(FLAGS); row++) {
        const char *old = FLAGS[row].old_name;
        if (bytes_equal(name, bytes_str(FLAGS[row].name)) ||
            (old != NULL && bytes_equal(name, bytes_str(old)))) {
            return row;
        }
    }
    return UINT32_MAX;
}

const char *etcd_flag_text(uint32_t row)
{
    while (FLAGS[row].text == NULL) {
        row++;
    }
    return FLAGS[row].text;
}

void etcd_flags_describe(struct buf *out)
{
    static const char *const headings[] = {
        [ETCD_HONOURED] = "Honoured",
        [ETCD_NO_EFFECT] = "Accepted, but logged as having no effect",
        [ETCD_REFUSED] = "Refused, unless they are empty or have the value shown",
    };
    for (uint32_t row = 0; row < ARRAY_SIZE(FLAGS); row++) {
        const struct etcd_flag *f = &FLAGS[row];
        if (row == 0 || f->fate != FLAGS[row - 1].fate) {
            text_add(out, "\n%s:\n", headings[f->fate]);
        }
        text_add(out, "  --%s", f->name);
        if (f->preset[0] != '\0') {
            text_add(out, " '%s'", f->preset);
        }
        if (f->old_name != NULL) {
            text_add(out, "\n  --%s", f->old_name);
        }
        text_add(out, "\n");
        if (f->text != NULL) {
            text_add(out, "    %s\n", f->text);
        }
    }
}
