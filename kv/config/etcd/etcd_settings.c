/* etcd_settings.c - translates etcd's flags for timing, limits, TLS, logins and the log. */
#include <inttypes.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/text/json.h"
#include "base/text/parse.h"
#include "base/text/unicode.h"
#include "kv/config/config_internal.h"
#include "kv/config/etcd/etcd_translation.h"

/* These numbers are etcd's. */
enum {
    HEARTBEATS_PER_ELECTION_MIN = 5,
    REQUEST_BASE_MS = 5000,
    GRPC_OVERHEAD = 512 * 1024,
    HOUR_MS = 3600 * 1000,
    YEAR_DAYS = 365,
};
enum { YEARS_MAX = 1000 };
#define REQUEST_RECOMMENDED_MAX (10 * CONFIG_MIB) /* etcd warns of a larger limit. */
#define QUOTA_DEFAULT (2 * CONFIG_GIB)

char *etcd_list_next(struct etcd_translation *t, const char **list)
{
    if (**list == '\0') {
        return NULL;
    }
    size_t size = strcspn(*list, ",");
    const struct bytes element = unicode_trim(bytes_of(*list, size));
    *list += size + ((*list)[size] == ',');
    return text_in(t->in->arena, "%.*s", (int) element.size, (const char *) element.data);
}

static bool list_has(struct etcd_translation *t, const char *list, const char *word)
{
    for (const char *element; (element = etcd_list_next(t, &list)) != NULL;) {
        if (strcmp(element, word) == 0) {
            return true;
        }
    }
    return false;
}

void etcd_set_text(struct etcd_translation *t, const char *setting, const char *text)
{
    text_add(&t->yaml, "%s: ", setting);
    json_text(&(struct json) {.out = &t->yaml}, NULL, bytes_str(text));
    text_add(&t->yaml, "\n");
}

static const struct config_key *key_of(const char *section, const char *key)
{
    const struct config_key *k = config_key_at(config_key_find(section, key));
    ASSERT(k != NULL);
    return k;
}

/* Sets a number that follows from a flag, which the error then names. Errors: ERR_INVALID. */
static int set_number(struct etcd_translation *t, const struct etcd_value *from,
                      const struct config_key *k, int64_t number)
{
    char min[32];
    char max[32];
    if (number < 0 || (uint64_t) number < k->min || (uint64_t) number > k->max) {
        return ETCD_FAIL(t, "%s %.40s is out of range: it sets %s.%s, which ranges from %s to %s",
                         from->origin, from->text, k->section, k->key,
                         config_value_format(k->type, k->min, min),
                         config_value_format(k->type, k->max, max));
    }
    const char *unit = k->type == CONFIG_DURATION ? "ms" : k->type == CONFIG_SIZE ? "B" : "";
    text_add(&t->yaml, "%s.%s: %" PRId64 "%s\n", k->section, k->key, number, unit);
    return OK;
}

/* People lift a limit of etcd by giving it a huge value. Returns the flag's number, or `instead` if
 * that is above `max`. */
static int64_t lower(struct etcd_translation *t, const struct etcd_value *v,
                     const struct config_key *k, uint64_t max, uint64_t instead)
{
    char most[32];
    char used[32];
    if (v->number < 0 || (uint64_t) v->number <= max) {
        return v->number;
    }
    etcd_input_note(t->in, "%s %.40s is above the maximum of %s, so this node uses %s", v->origin,
                    v->text, config_value_format(k->type, max, most),
                    config_value_format(k->type, instead, used));
    return (int64_t) instead;
}

/* ---- Timing and limits. Each function fails only with ERR_INVALID. */

static int translate_numbers(struct etcd_translation *t)
{
    static const struct {
        const char *flag;
        const char *section;
        const char *key;
        bool zero_is_default;
        bool may_lower; /* A timeout is never lowered, because it would then fire too early. */
    } rows[] = {
        {"election-timeout", "timing", "election_ms", false, false},
        {"heartbeat-interval", "timing", "heartbeat_ms", false, false},
        {"pre-vote", "consensus", "pre_vote", false, false},
        {"memory-bytes", "limits", "memory_bytes", true, false},
        {"memory-alarm", "limits", "memory_alarm", false, false},
        {"max-txn-ops", "limits", "txn_ops_max", false, true},
        {"watch-progress-notify-interval", "timing", "watch_progress_ms", true, false},
        {"warning-unary-request-duration", "timing", "slow_request_ms", true, true},
    };
    int err = OK;
    for (size_t i = 0; err == OK && i < ARRAY_SIZE(rows); i++) {
        const struct etcd_value *v = etcd_value(t, rows[i].flag);
        if (v->number != 0 || !rows[i].zero_is_default) {
            const struct config_key *k = key_of(rows[i].section, rows[i].key);
            const int64_t number = rows[i].may_lower ? lower(t, v, k, k->max, k->max) : v->number;
            err = set_number(t, v, k, number);
        }
    }
    return err;
}

/* translate_numbers has checked the ranges. */
static int translate_timeouts(struct etcd_translation *t)
{
    const struct etcd_value *election = etcd_value(t, "election-timeout");
    const struct etcd_value *heartbeat = etcd_value(t, "heartbeat-interval");
    if (heartbeat->number == 0 ||
        heartbeat->number * HEARTBEATS_PER_ELECTION_MIN > election->number) {
        return ETCD_FAIL(t, "%s (%s ms) must be above 0, and at most a fifth of %s (%s ms)",
                         heartbeat->origin, heartbeat->text, election->origin, election->text);
    }
    return set_number(t, election, key_of("timing", "request_timeout_ms"),
                      REQUEST_BASE_MS + (2 * election->number));
}

/* Also raises the limits that a request must fit into. Near the maximum, those no longer keep a
 * node within its memory, so a size above it becomes a modest one, and the same on every node. */
static int translate_request_size(struct etcd_translation *t)
{
    static const struct {
        const char *key;
        uint64_t margin;
    } rows[] = {
        {"receive_bytes_max", GRPC_OVERHEAD},    {"call_bytes_max", 0},
        {"frame_bytes_max", CONFIG_FRAME_HEADS}, {"peer_queue_bytes_max", CONFIG_FRAME_HEADS},
        {"response_bytes_max", GRPC_OVERHEAD},   {"clients_bytes_max", GRPC_OVERHEAD + CONFIG_MIB},
    };
    const struct etcd_value *v = etcd_value(t, "max-request-bytes");
    const struct config_key *request = key_of("limits", "request_bytes_max");
    const uint64_t max = key_of("limits", "frame_bytes_max")->max - CONFIG_FRAME_HEADS;
    const int64_t size = lower(t, v, request, max, REQUEST_RECOMMENDED_MAX);
    int err = set_number(t, v, request, size);
    for (size_t i = 0; err == OK && i < ARRAY_SIZE(rows); i++) {
        const struct config_key *k = key_of("limits", rows[i].key);
        uint64_t needed = (uint64_t) size + rows[i].margin;
        err = needed > k->number ? set_number(t, v, k, (int64_t) needed) : OK;
    }
    return err;
}

static int translate_capacity(struct etcd_translation *t)
{
    const struct etcd_value *quota = etcd_value(t, "quota-backend-bytes");
    const struct etcd_value *streams = etcd_value(t, "max-concurrent-streams");
    int64_t bytes = quota->number == 0 ? (int64_t) QUOTA_DEFAULT : quota->number;
    const struct config_key *limit = key_of("limits", "quota_bytes");
    if (quota->number > 0) {
        bytes = lower(t, quota, limit, limit->max, limit->max);
    }
    int err = set_number(t, quota, limit, bytes < 0 ? 0 : bytes);
    if (err != OK || streams->number == 0) {
        return err;
    }
    /* etcd's way to say "no limit" is 2^32 - 1. */
    const struct config_key *k = key_of("limits", "streams_max");
    return set_number(t, streams, k,
                      streams->number > (int64_t) k->max ? (int64_t) k->max : streams->number);
}

static int translate_compaction(struct etcd_translation *t)
{
    const struct etcd_value *mode = etcd_value(t, "auto-compaction-mode");
    const struct etcd_value *keep = etcd_value(t, "auto-compaction-retention");
    bool periodic = strcmp(mode->text, "periodic") == 0;
    if (!periodic && strcmp(mode->text, "revision") != 0) {
        return ETCD_FAIL(t, "%s must be periodic or revision, not '%.40s'", mode->origin,
                         mode->text);
    }
    uint64_t count = 0;
    int64_t amount = 0;
    if (parse_digits(bytes_str(keep->text), &count) == OK) {
        amount = (int64_t) u64_min(count, INT64_MAX / HOUR_MS) * (periodic ? HOUR_MS : 1);
    } else if (!periodic || etcd_duration_parse(keep->text, &amount) != OK) {
        return ETCD_FAIL(t, "%s must be %s, not '%.40s'", keep->origin,
                         periodic ? "a number of hours, or a duration such as 30m"
                                  : "a number of revisions",
                         keep->text);
    }
    const char *key = periodic ? "history_keep_ms" : "history_keep_revisions";
    int err = set_number(t, keep, key_of("limits", key), amount);
    /* etcd compacts once in each period of retention, so a short one also sets the interval. */
    const struct config_key *interval = key_of("timing", "compaction_ms");
    bool sooner = periodic && amount > 0 && (uint64_t) amount < interval->number;
    return err == OK && sooner ? set_number(t, keep, interval, amount) : err;
}

static int translate_gates(struct etcd_translation *t)
{
    static const char always[] =
        "InitialCorruptCheck,CompactHashCheck,LeaseCheckpoint,LeaseCheckpointPersist";
    static const char idle[] = "AllAlpha,AllBeta,FastLeaseKeepAlive,PriorityRequest,"
                               "SetMemberLocalAddr,StopGRPCServiceOnDefrag,"
                               "TxnModeWriteWithSharedBuffer";
    const struct etcd_value *v = etcd_value(t, "feature-gates");
    const char *list = v->text;
    for (char *gate; (gate = etcd_list_next(t, &list)) != NULL;) {
        char *equals = strchr(gate, '=');
        bool on = false;
        if (equals == NULL || parse_bool(bytes_str(equals + 1), &on) != OK) {
            return ETCD_FAIL(t, "%s needs NAME=true or NAME=false, not '%.60s'", v->origin, gate);
        }
        *equals = '\0';
        if (list_has(t, idle, gate)) {
            etcd_input_note(t->in, "%s: %s has no effect: it tunes etcd itself", v->origin, gate);
        } else if (!list_has(t, always, gate)) {
            return ETCD_FAIL(t, "%s: etcd has no feature gate '%.60s'", v->origin, gate);
        } else if (!on) {
            etcd_input_note(t->in, "%s: %s is always on in Synod", v->origin, gate);
        }
    }
    return OK;
}

/* ---- TLS */

static int translate_version(struct etcd_translation *t, const char *flag, const char *setting)
{
    const struct etcd_value *v = etcd_value(t, flag);
    if (v->given && !list_has(t, "TLS1.2,TLS1.3", v->text)) {
        return ETCD_FAIL(t, "%s must be TLS1.2 or TLS1.3, not '%.40s'", v->origin, v->text);
    }
    if (v->given) {
        etcd_set_text(t, setting, v->text + strlen("TLS"));
    }
    return OK;
}

static int translate_protocols(struct etcd_translation *t)
{
    etcd_set_text(t, "tls.cipher_suites", etcd_value(t, "cipher-suites")->text);
    int err = translate_version(t, "tls-min-version", "tls.min_version");
    return err != OK ? err : translate_version(t, "tls-max-version", "tls.max_version");
}

/* Returns the first of these flags that is given and is not a switch that is off, or NULL. */
static const struct etcd_value *first_on(struct etcd_translation *t, const char *flags)
{
    for (const char *flag; (flag = etcd_list_next(t, &flags)) != NULL;) {
        const struct etcd_value *v = etcd_value(t, flag);
        const bool is_switch = etcd_flag_at(etcd_flag_find(bytes_str(flag)))->kind == ETCD_SWITCH;
        if (is_switch ? v->number != 0 : v->given) {
            return v;
        }
    }
    return NULL;
}

/* The paths are etcd's, because clients may be given the certificate from there. */
static int translate_self_signed(struct etcd_translation *t)
{
    const struct etcd_value *years = etcd_value(t, "self-signed-cert-validity");
    if (years->number < 1 || years->number > YEARS_MAX) {
        return ETCD_FAIL(t, "%s must be from 1 to %d years", years->origin, YEARS_MAX);
    }
    const char *dir = text_in(t->in->arena, "%s/fixtures/client", t->node.data_dir);
    etcd_set_text(t, "tls.cert", text_in(t->in->arena, "%s/cert.pem", dir));
    etcd_set_text(t, "tls.key", text_in(t->in->arena, "%s/key.pem", dir));
    t->node.self_signed_days = (uint32_t) years->number * YEAR_DAYS;
    return OK;
}

static int translate_client_tls(struct etcd_translation *t)
{
    const struct etcd_value *cert = etcd_value(t, "cert-file");
    const struct etcd_value *key = etcd_value(t, "key-file");
    const struct etcd_value *ca = etcd_value(t, "trusted-ca-file");
    const struct etcd_value *auth = etcd_value(t, "client-cert-auth");
    if (t->https == NULL) {
        const struct etcd_value *idle =
            first_on(t, "client-cert-auth,trusted-ca-file,key-file,cert-file,auto-tls");
        return idle != NULL ? ETCD_FAIL(t,
                                        "%s would protect nothing, because %s has no https URL; "
                                        "write https there, or remove the TLS flags",
                                        idle->origin, etcd_value(t, "listen-client-urls")->origin)
                            : OK;
    }
    if (auth->number != 0 && !ca->given) {
        return ETCD_FAIL(t,
                         "%s needs --trusted-ca-file: Synod does not trust the system's CAs for "
                         "client certificates",
                         auth->origin);
    }
    etcd_set_text(t, "tls.ca", ca->text);
    etcd_set_text(t, "tls.cert_users", auth->number != 0 ? "true" : "false");
    if (!cert->given && !key->given && etcd_value(t, "auto-tls")->number != 0) {
        return translate_self_signed(t);
    }
    if (!cert->given || !key->given) {
        return ETCD_FAIL(t, "%s has an https URL, which needs --cert-file and --key-file",
                         t->https->origin);
    }
    etcd_set_text(t, "tls.cert", cert->text);
    etcd_set_text(t, "tls.key", key->text);
    return OK;
}

/* Translates the flags that would protect nothing without another one. Peers always speak TLS, so
 * their flags count whatever the scheme of the peer URLs is. */
static int translate_dependent_tls(struct etcd_translation *t)
{
    static const struct {
        const char *flag;
        const char *setting; /* NULL: the row only checks what the flag needs */
        const char *needs;
    } rows[] = {
        {"client-crl-file", "tls.crl", "trusted-ca-file"},
        {"client-cert-allowed-cn", "tls.client_names", "trusted-ca-file"},
        {"client-cert-allowed-hostname", "tls.client_hosts", "trusted-ca-file"},
        {"peer-client-cert-file", "tls.peer_client_cert", "peer-client-key-file"},
        {"peer-client-key-file", "tls.peer_client_key", "peer-client-cert-file"},
        {"peer-client-cert-file", NULL, "peer-cert-file"},
        {"peer-crl-file", "tls.peer_crl", "peer-trusted-ca-file"},
        {"peer-cert-file", "tls.peer_cert", "peer-key-file"},
        {"peer-key-file", "tls.peer_key", "peer-cert-file"},
        {"peer-trusted-ca-file", "tls.peer_ca", "peer-cert-file"},
        {"peer-client-cert-auth", NULL, "peer-trusted-ca-file"},
        {"peer-cert-allowed-cn", "tls.peer_names", "peer-trusted-ca-file"},
        {"peer-cert-allowed-hostname", "tls.peer_hosts", "peer-trusted-ca-file"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        const struct etcd_value *v = first_on(t, rows[i].flag);
        if (v != NULL && !etcd_value(t, rows[i].needs)->given) {
            return ETCD_FAIL(t, "%s needs --%s", v->origin, rows[i].needs);
        }
        if (v != NULL && rows[i].setting != NULL) {
            etcd_set_text(t, rows[i].setting, v->text);
        }
    }
    const struct etcd_value *cert = etcd_value(t, "peer-cert-file");
    if (cert->given && !etcd_value(t, "peer-trusted-ca-file")->given) {
        etcd_input_note(t->in,
                        "%s: this node presents the certificate, but without "
                        "--peer-trusted-ca-file it identifies its peers only by their own keys",
                        cert->origin);
    }
    return OK;
}

/* ---- Logins */

/* Clients never look into a token, so Synod's own do the job of those that etcd signs itself. */
static int translate_jwt(struct etcd_translation *t, const struct etcd_value *v,
                         const char *options)
{
    int64_t ttl_ms = DEFAULT_TOKEN_TTL_MS;
    bool signs = false;
    for (char *name; (name = etcd_list_next(t, &options)) != NULL;) {
        char *value = strchr(name, '=');
        if (value == NULL) {
            return ETCD_FAIL(t, "%s needs NAME=VALUE after jwt, not '%.40s'", v->origin, name);
        }
        *value++ = '\0';
        signs = signs || (strcmp(name, "priv-key") == 0 && value[0] != '\0');
        if (strcmp(name, "ttl") == 0 && value[0] != '\0' &&
            etcd_duration_parse(value, &ttl_ms) != OK) {
            return ETCD_FAIL(t, "%s: ttl must be a duration such as 10m, not '%.40s'", v->origin,
                             value);
        }
        if (!list_has(t, "priv-key,pub-key,sign-method,ttl", name)) {
            etcd_input_note(t->in, "%s: %.40s has no effect: etcd has no such option", v->origin,
                            name);
        }
    }
    if (!signs) {
        return ETCD_FAIL(t,
                         "%s is refused: jwt without a priv-key means that another party signs "
                         "the tokens, and Synod accepts only its own",
                         v->origin);
    }
    char ttl[32];
    etcd_input_note(t->in,
                    "%s: Synod issues its own signed tokens instead of JWTs, and does not read the "
                    "keys; a token is valid on every member for %s",
                    v->origin, config_value_format(CONFIG_DURATION, (uint64_t) ttl_ms, ttl));
    etcd_set_text(t, "auth.token_renewal", "false");
    return set_number(t, v, key_of("auth", "token_ttl_ms"), ttl_ms);
}

static int translate_tokens(struct etcd_translation *t)
{
    const struct etcd_value *v = etcd_value(t, "auth-token");
    const char *options = v->text;
    const char *kind = etcd_list_next(t, &options);
    if (strcmp(kind, "jwt") == 0) {
        return translate_jwt(t, v, options);
    }
    if (strcmp(kind, "simple") != 0) {
        return ETCD_FAIL(t, "%s must be simple or jwt, not '%.40s'", v->origin, kind);
    }
    const struct etcd_value *ttl = etcd_value(t, "auth-token-ttl");
    const int64_t ms = (int64_t) u64_min((uint64_t) ttl->number, INT64_MAX / 1000) * 1000;
    return ms == 0 ? OK : set_number(t, ttl, key_of("auth", "token_ttl_ms"), ms);
}

/* As in etcd, a cost that bcrypt does not have stands for the default. */
static int translate_bcrypt(struct etcd_translation *t)
{
    const struct etcd_value *cost = etcd_value(t, "bcrypt-cost");
    const struct config_key *k = key_of("auth", "bcrypt_cost");
    if (cost->number >= (int64_t) k->min && cost->number <= (int64_t) k->max) {
        return set_number(t, cost, k, cost->number);
    }
    etcd_input_note(t->in, "%s %.40s is not from %d to %d, so the cost is %d", cost->origin,
                    cost->text, (int) k->min, (int) k->max, DEFAULT_BCRYPT_COST);
    return OK;
}

/* ---- The log */

static int translate_log(struct etcd_translation *t)
{
    const struct etcd_value *level = etcd_value(t, "log-level");
    const struct etcd_value *format = etcd_value(t, "log-format");
    const struct etcd_value *outputs = etcd_value(t, "log-outputs");
    bool quiet = list_has(t, "dpanic,panic,fatal", level->text);
    if (!quiet && !list_has(t, "debug,info,warn,error", level->text)) {
        return ETCD_FAIL(t, "%s must be debug, info, warn, error, panic or fatal, not '%.40s'",
                         level->origin, level->text);
    }
    if (!list_has(t, "json,console", format->text)) {
        return ETCD_FAIL(t, "%s must be json or console, not '%.40s'", format->origin,
                         format->text);
    }
    bool debug = etcd_value(t, "debug")->number != 0;
    etcd_set_text(t, "node.log_level", debug ? "debug" : quiet ? "error" : level->text);
    etcd_set_text(t, "node.log_format", strcmp(format->text, "json") == 0 ? "json" : "text");
    const char *rest = outputs->text;
    const char *first = etcd_list_next(t, &rest);
    t->node.log_to_stdout = strcmp(first, "stdout") == 0;
    t->node.log_file = list_has(t, "default,stderr,stdout,systemd/journal", first) ? NULL : first;
    if (rest[0] != '\0') {
        etcd_input_note(t->in, "%s: the log goes only to %s, not to %s", outputs->origin, first,
                        rest);
    }
    return OK;
}

int etcd_settings_translate(struct etcd_translation *t)
{
    int err = translate_numbers(t);
    err = err != OK ? err : translate_timeouts(t);
    err = err != OK ? err : translate_request_size(t);
    err = err != OK ? err : translate_capacity(t);
    err = err != OK ? err : translate_compaction(t);
    err = err != OK ? err : translate_gates(t);
    err = err != OK ? err : translate_client_tls(t);
    err = err != OK ? err : translate_protocols(t);
    err = err != OK ? err : translate_dependent_tls(t);
    err = err != OK ? err : translate_tokens(t);
    err = err != OK ? err : translate_bcrypt(t);
    return err != OK ? err : translate_log(t);
}
