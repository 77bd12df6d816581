/*
 * config_apply.c - see config_apply.h.
 */
#include "kv/config/config_apply.h"

#include <stddef.h>

#include "base/assert.h"
#include "kv/admission/budget.h"
#include "kv/config/config_internal.h"
#include "kv/config/memory_limit.h"
#include "kv/datadir/node_dir.h"
#include "kv/disk/store_kind.h"
#include "kv/server/server.h"

STATIC_ASSERT(CONFIG_GIB <= TRANSPORT_FRAME_MAX, "a member receives what any settings allow");

enum field_type { FIELD_NONE, FIELD_BOOL, FIELD_U32, FIELD_U64, FIELD_TEXT };

/* A field of struct server_options that gets a setting. */
struct field {
    size_t offset;
    enum field_type type;
    uint32_t factor;
    bool negated;
};

enum { FIELDS_PER_KEY = 2 };

#define TYPE_OF(name)                                                                              \
    _Generic(((struct server_options *) NULL)->name,                                               \
        bool: FIELD_BOOL,                                                                          \
        uint32_t: FIELD_U32,                                                                       \
        uint64_t: FIELD_U64,                                                                       \
        const char *: FIELD_TEXT)
#define TO(name) {offsetof(struct server_options, name), TYPE_OF(name), 1, false},
#define TO_US(name) {offsetof(struct server_options, name), TYPE_OF(name), 1000, false},
#define TO_NOT(name) {offsetof(struct server_options, name), TYPE_OF(name), 1, true},
#define DERIVED {.type = FIELD_NONE}
#define NUMBER_FIELDS(section, key, type, min, max, number, when, where, help) {where},
#define OTHER_FIELDS(section, key, value, when, where, help) {where},

static const struct field FIELDS[CONFIG_KEYS_COUNT][FIELDS_PER_KEY] = {
    CONFIG_KEYS(NUMBER_FIELDS, OTHER_FIELDS, OTHER_FIELDS)};

static void field_set(const struct field *f, const struct config *c, uint32_t row,
                      struct server_options *o)
{
    void *to = (char *) o + f->offset;
    switch (f->type) {
    case FIELD_NONE:
        break;
    case FIELD_BOOL:
        *(bool *) to = (config_number(c, row) != 0) != f->negated;
        break;
    case FIELD_U32:
        ASSERT(config_key_at(row)->max * f->factor <= UINT32_MAX);
        *(uint32_t *) to = (uint32_t) (config_number(c, row) * f->factor);
        break;
    case FIELD_U64:
        *(uint64_t *) to = config_number(c, row) * f->factor;
        break;
    case FIELD_TEXT:
        *(const char **) to = config_text(c, row);
        break;
    }
}

/* Applies either the rows that reload, or the others. */
static void rows_apply(const struct config *c, bool reloads, struct server_options *o)
{
    for (uint32_t row = 0; row < CONFIG_KEYS_COUNT; row++) {
        for (uint32_t i = 0; i < FIELDS_PER_KEY && config_key_at(row)->reloads == reloads; i++) {
            field_set(&FIELDS[row][i], c, row, o);
        }
    }
}

void config_apply(const struct config *c, struct server_options *o)
{
    struct replica_options *r = &o->replica;
    o->memory_limit = c->limits.memory_bytes != 0 ? c->limits.memory_bytes : memory_limit_read("");
    const char *log = o->dir.path == NULL
                          ? c->storage.log
                          : store_kind_at(node_dir_path(o->dir.path, "log").text, c->storage.log);
    r->memory = memory_limit_request(c, o->memory_limit, store_by_name(log)->memory);
    const struct config fitted = memory_limit_fit(c, &r->memory);
    rows_apply(&fitted, false, o);
    if (r->consensus.heartbeat_us == 0) {
        r->consensus.heartbeat_us = r->consensus.election_us / DEFAULT_HEARTBEATS_PER_ELECTION;
    }
    r->results_bytes_max = budget_plan(o->api.bytes_max).results;
    r->watch.bytes_max = budget_plan(o->api.bytes_max).events;
    r->watch.fragment_bytes = REPLICA_FRAGMENT_BYTES(c->limits.request_bytes_max);
    o->api.renewals_max = (r->calls_max + 1) / 2;
    config_apply_reloaded(c, o);
}

/* Returns datadir_options.space_defaults: the limits that the file leaves to the node. */
static uint32_t space_defaults(const struct config *c)
{
    const uint32_t rows[SPACE_LIMITS] = {
        [SPACE_LOG_KEEP] = config_key_find("limits", "log_keep_bytes"),
        [SPACE_CALLS] = config_key_find("limits", "call_bytes_max"),
        [SPACE_UNWRITTEN] = config_key_find("limits", "state_unwritten_bytes_max"),
        [SPACE_STATE_BUFFER] = config_key_find("storage", "state_write_buffer_bytes"),
    };
    uint32_t defaults = 0;
    for (uint32_t i = 0; i < SPACE_LIMITS; i++) {
        defaults |= c->lines[rows[i]] == 0 ? 1U << i : 0;
    }
    return defaults;
}

void config_apply_reloaded(const struct config *c, struct server_options *o)
{
    o->replica.memory = memory_limit_request(c, o->memory_limit, o->replica.memory.log);
    const struct config fitted = memory_limit_fit(c, &o->replica.memory);
    rows_apply(&fitted, true, o);
    o->dir.space_defaults = space_defaults(c);
    o->replica.memory_limit = c->limits.memory_alarm ? o->memory_limit : 0;
    o->replica.priority = c->priority;
    o->tls = (struct tls_files) {.cert = c->tls_cert,
                                 .key = c->tls_key,
                                 .ca = c->tls_ca,
                                 .crl = c->tls_crl};
    o->peer_tls = (struct tls_files) {.cert = c->tls_peer_cert,
                                      .key = c->tls_peer_key,
                                      .ca = c->tls_peer_ca,
                                      .crl = c->tls_peer_crl,
                                      .client_cert = c->tls_peer_client_cert,
                                      .client_key = c->tls_peer_client_key};
}
