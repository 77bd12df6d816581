/*
 * process_config.c - the configuration file of the nodes, made of a scenario.
 */
#include <inttypes.h>
#include <string.h>

#include "base/assert.h"
#include "kv/config/config.h"
#include "lab/real/etcd/etcd.h"
#include "lab/real/process_internal.h"
#include "lab/scenario/scenario_hint.h"

/* A healed link is to be used again at once; half of the wait is random. */
#define RECONNECT_MIN_MS 20
#define RECONNECT_MAX_MS 100
/* In network namespaces a cut also swallows the answers to new connections: these are tried again
 * soon after it ends. Through the proxy connecting always succeeds, and this is how long a peer may
 * be paused until its connections break: the default. */
#define NETNS_CONNECT_MS 500

enum { CONFIG_TEXT_MAX = 1 << 16 };

/* The row of the configuration for an option; NULL: there is none. */
static const struct config_key *option_key(enum scenario_option option)
{
    ASSERT((uint32_t) option < SCENARIO_OPTIONS);
    if (scenario_option_setting(option) == NULL) {
        return NULL;
    }
    for (uint32_t i = 0; config_key_at(i) != NULL; i++) {
        if (strcmp(config_key_at(i)->key, scenario_option_setting(option)) == 0) {
            return config_key_at(i);
        }
    }
    return NULL;
}

bool process_option_supported(enum scenario_option option)
{
    return option == OPTION_HEAL || option_key(option) != NULL;
}

/* The value of an option as its key counts it. */
static int option_number(const struct scenario *s, enum scenario_option option,
                         uint64_t *ret_number, struct buf *error)
{
    const struct config_key *key = option_key(option);
    uint64_t number = s->options[option];
    if (key->type == CONFIG_DURATION) {
        if (number % 1000 != 0) {
            ERR_IGNORE(buf_printf(error,
                                  "option %s is %" PRIu64 " us: processes are configured in "
                                  "whole milliseconds",
                                  scenario_option_words[option], number));
            return ERR_UNSUPPORTED;
        }
        number /= 1000;
    }
    if (key->type != CONFIG_BOOL && (number < key->min || number > key->max)) {
        ERR_IGNORE(
            buf_printf(error,
                       "option %s is %" PRIu64 ": %s.%s of a process takes %" PRIu64 " to %" PRIu64,
                       scenario_option_words[option], number, key->section, key->key, key->min,
                       key->max));
        return ERR_UNSUPPORTED;
    }
    *ret_number = number;
    return OK;
}

static uint64_t milliseconds(uint64_t us)
{
    return (us + 999) / 1000;
}

void real_fit_options(struct scenario *scenario)
{
    for (uint32_t i = 0; i < SCENARIO_OPTIONS; i++) {
        const struct config_key *key = option_key((enum scenario_option) i);
        if (key != NULL && key->type != CONFIG_BOOL) {
            uint64_t unit = key->type == CONFIG_DURATION ? 1000 : 1;
            uint64_t number = (scenario->options[i] + unit / 2) / unit;
            scenario->options[i] = unit * u64_min(u64_max(number, key->min), key->max);
        }
    }
}

/* What follows from the options, because a configuration relates keys to each other. */
static void put_consequences(const struct processes_options *o, const char *section,
                             struct buf *out)
{
    const struct scenario *s = o->scenario;
    bool netns = o->real != NULL && o->real->netns;
    int rc = OK;
    if (strcmp(section, "timing") == 0) {
        uint64_t request_ms =
            u64_max(milliseconds(s->options[OPTION_ELECTION]),
                    u64_max(DEFAULT_REQUEST_TIMEOUT_MS, milliseconds(s->timeout_us)));
        rc = buf_printf(out, "  request_timeout_ms: %" PRIu64 "\n", request_ms);
        ASSERT(rc == OK);
        rc = buf_printf(out, "  reconnect_min_ms: %d\n  reconnect_max_ms: %d\n", RECONNECT_MIN_MS,
                        RECONNECT_MAX_MS);
        ASSERT(rc == OK);
        if (netns) {
            rc = buf_printf(out, "  connect_timeout_ms: %d\n", NETNS_CONNECT_MS);
        }
    } else if (strcmp(section, "limits") == 0) {
        rc = buf_printf(out, "  request_bytes_max: %" PRIu64 "\n",
                        u64_min(DEFAULT_REQUEST_BYTES, s->options[OPTION_CALL_BYTES]));
    } else if (strcmp(section, "storage") == 0) {
        rc = buf_printf(out, "  reserve: false\n"); /* a loop disk is smaller than the reserve */
        if (rc == OK && o->real != NULL && o->real->store != NULL) {
            rc = buf_printf(out, "  log: %s\n", o->real->store);
        }
    }
    ASSERT(rc == OK);
}

/* One section with the options that belong there. */
static int put_section(const struct processes_options *o, const char *section, struct buf *out,
                       struct buf *error)
{
    int rc = buf_printf(out, "%s:\n", section);
    ASSERT(rc == OK);
    for (uint32_t i = 0; i < SCENARIO_OPTIONS; i++) {
        const struct config_key *key = option_key((enum scenario_option) i);
        uint64_t number = 0;
        if (key == NULL || strcmp(key->section, section) != 0) {
            continue;
        }
        rc = option_number(o->scenario, (enum scenario_option) i, &number, error);
        if (rc != OK) {
            return rc;
        }
        if (key->type == CONFIG_BOOL) {
            rc = buf_printf(out, "  %s: %s\n", key->key, number != 0 ? "true" : "false");
        } else {
            rc = buf_printf(out, "  %s: %" PRIu64 "\n", key->key, number);
        }
        ASSERT(rc == OK);
    }
    put_consequences(o, section, out);
    return OK;
}

static void put_members(const struct processes_options *o, const char *const *hosts,
                        struct buf *out)
{
    int rc = buf_printf(out, "cluster:\n  name: compare\n  engine: %s\n  members:\n",
                        engine_name(o->scenario->engine));
    ASSERT(rc == OK);
    for (uint32_t i = 1; i <= scenario_founders(o->scenario); i++) {
        uint8_t priority = o->scenario->priorities[i];
        rc = buf_printf(out, "    - {id: %u, name: n%u, peer: \"%s:%u\", client: \"%s:%u\"", i, i,
                        hosts[i - 1], o->peer_ports[i - 1], hosts[i - 1], o->client_ports[i - 1]);
        ASSERT(rc == OK);
        rc = buf_printf(out, priority == 0 ? "}\n" : ", priority: %u}\n", priority);
        ASSERT(rc == OK);
    }
    rc = buf_printf(out, "node:\n  log_level: info\n  heal: %s\n",
                    o->scenario->options[OPTION_HEAL] != 0 ? "auto" : "ask");
    ASSERT(rc == OK);
    if (o->real != NULL && o->real->tls) {
        rc = buf_printf(out, "tls: {cert: '%s/node.crt', key: '%s/node.key', ca: '%s/ca.crt'}\n",
                        o->folder, o->folder, o->folder);
        ASSERT(rc == OK);
    }
}

int process_config(const struct processes_options *o, const char *const *hosts, struct buf *out,
                   struct buf *error)
{
    static const char *const sections[] = {"timing", "consensus", "limits", "storage"};
    put_members(o, hosts, out);
    for (size_t i = 0; i < ARRAY_SIZE(sections); i++) {
        int rc = put_section(o, sections[i], out, error);
        if (rc != OK) {
            return rc;
        }
    }
    /* What must hold between keys, the program itself knows best. */
    struct config *c = NULL;
    if (config_parse(buf_bytes(out), "configuration", &c, error) != OK) {
        return ERR_UNSUPPORTED;
    }
    config_free(c);
    return OK;
}

int processes_supported(const struct scenario *scenario, struct buf *error)
{
    uint16_t peers[SCENARIO_NODES_MAX];
    uint16_t clients[SCENARIO_NODES_MAX];
    const char *hosts[SCENARIO_NODES_MAX];
    struct scenario copy = *scenario; /* its steps are not looked at */
    struct processes_options o = {.scenario = &copy, .peer_ports = peers, .client_ports = clients};
    struct buf out;
    ASSERT(scenario->nodes <= SCENARIO_NODES_MAX);
    for (uint32_t i = 0; i < scenario->nodes; i++) {
        hosts[i] = "127.0.0.1";
        peers[i] = (uint16_t) (i + 1);
        clients[i] = (uint16_t) (i + 1001);
    }
    if (copy.engine == NULL || copy.engine == &etcd_engine) {
        copy.engine = engine_at(0); /* any: options are the same for all */
    }
    buf_init(&out, CONFIG_TEXT_MAX);
    int rc = process_config(&o, hosts, &out, error);
    buf_release(&out);
    return rc;
}
