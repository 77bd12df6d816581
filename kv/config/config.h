/*
 * config.h - the configuration of a node, read from a YAML file and checked.
 *
 * One file describes a cluster and is shared by its nodes; a node learns which of them it is at its
 * start (config_set_node, `synod serve --node N`), or from node.id in a file of its own. Keys,
 * ranges and defaults are in config_keys.h. What is read is immutable but for config_set_node and
 * config_reload.
 *
 * Not here: what the values are used for (config_apply.h passes them on).
 */
#ifndef SYNOD_KV_CONFIG_CONFIG_H
#define SYNOD_KV_CONFIG_CONFIG_H

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/buf.h"
#include "base/bytes.h"
#include "base/err.h"
#include "consensus/configuration.h"
#include "consensus/message.h"
#include "kv/config/config_keys.h"

/* How the text of a value is read and written. */
enum config_type {
    CONFIG_COUNT,    /* 4096 */
    CONFIG_DURATION, /* in ms: 250, 2s, 1h30m */
    CONFIG_SIZE,     /* in bytes: 4096, 64KiB, 1.5GB */
    CONFIG_BOOL,     /* true or false */
    CONFIG_TEXT,
};

/* A row of the table. min, max and number are the default's for numbers and booleans. */
struct config_key {
    const char *section;
    const char *key;
    enum config_type type;
    bool reloads;
    uint64_t min;
    uint64_t max;
    uint64_t number;  /* default */
    const char *text; /* default of CONFIG_TEXT, else NULL */
    const char *help;
};

/* host:port taken apart. */
struct config_address {
    const char *host; /* without the brackets of an IPv6 address */
    uint16_t port;
};

struct config_member {
    uint32_t id;
    const char *name; /* "node<id>" when the file gives none */
    struct config_address peer;
    struct config_address client;
    uint8_t priority; /* to lead */
    uint32_t line;    /* where it begins in the file */
    /* Only in config_parse_translated, where `peer` is a URL and `client` a list of them. */
    bool peer_https;
    const char *client_urls; /* NULL if the member has none; `client` is the last of them */
};

/* Something that the file may say, but that is probably a mistake or out of date. */
struct config_warning {
    struct config_warning *next;
    uint32_t line;
    const char *place; /* "file:line" */
    const char *text;  /* one line, with advice */
};

#define CONFIG_NUMBER_FIELD(section, key, ...) uint64_t key;
#define CONFIG_BOOL_FIELD(section, key, ...) bool key;
#define CONFIG_TEXT_FIELD(section, key, ...) const char *key;

/* All strings live as long as the configuration. */
struct config {
    struct {
        CONFIG_CLUSTER_KEYS(CONFIG_NUMBER_FIELD, CONFIG_BOOL_FIELD, CONFIG_TEXT_FIELD)
        const struct config_member *members; /* ascending by id */
        uint32_t members_count;
    } cluster;
    struct {
        CONFIG_NODE_KEYS(CONFIG_NUMBER_FIELD, CONFIG_BOOL_FIELD, CONFIG_TEXT_FIELD)
    } node;
    struct {
        CONFIG_TLS_KEYS(CONFIG_NUMBER_FIELD, CONFIG_BOOL_FIELD, CONFIG_TEXT_FIELD)
    } tls;
    struct {
        CONFIG_AUTH_KEYS(CONFIG_NUMBER_FIELD, CONFIG_BOOL_FIELD, CONFIG_TEXT_FIELD)
    } auth;
    struct {
        CONFIG_TIMING_KEYS(CONFIG_NUMBER_FIELD, CONFIG_BOOL_FIELD, CONFIG_TEXT_FIELD)
    } timing;
    struct {
        CONFIG_CONSENSUS_KEYS(CONFIG_NUMBER_FIELD, CONFIG_BOOL_FIELD, CONFIG_TEXT_FIELD)
    } consensus;
    struct {
        CONFIG_LIMITS_KEYS(CONFIG_NUMBER_FIELD, CONFIG_BOOL_FIELD, CONFIG_TEXT_FIELD)
    } limits;
    struct {
        CONFIG_STORAGE_KEYS(CONFIG_NUMBER_FIELD, CONFIG_BOOL_FIELD, CONFIG_TEXT_FIELD)
    } storage;

    /* What follows from node.id; set by config_set_node, which config_load calls when the file
     * has a node.id. Before that `self` is NULL. */
    const struct config_member *self;
    uint8_t priority; /* of `self`, or what config_reload has taken since */
    struct config_address listen_peer;
    struct config_address listen_client; /* the first of node.listen_client that has a port */
    const char *data_dir;   /* placeholders and ~ replaced */
    const char *trace_path; /* as data_dir; NULL: no trace */
    const char *tls_cert;   /* the same; NULL: none */
    const char *tls_key;
    const char *tls_ca;
    const char *tls_peer_cert;
    const char *tls_peer_key;
    const char *tls_peer_ca;
    const char *tls_crl;
    const char *tls_peer_crl;
    const char *tls_peer_client_cert;
    const char *tls_peer_client_key;

    bool joined;      /* of config_load_joined */
    bool alone;       /* its member comes from config_set_only_member */
    bool translated;  /* of config_parse_translated */
    const char *file; /* name in error messages */
    uint32_t *lines;  /* of each key in the file, as in config_key_at; 0: the default holds */
    struct config_warning *warnings; /* a list; config_set_node may add to it */
    struct arena arena;
};

/*
 * Reads and checks the file at `path`. On failure `error` is replaced by one line,
 * "file:line: what is wrong and what to do"; here and below it may be NULL.
 * Errors: ERR_NOT_FOUND, ERR_IO, ERR_TOO_LARGE (1 MiB), ERR_INVALID (everything that is wrong with
 * the contents).
 */
MUST_USE int config_load(const char *path, struct config **ret_config, struct buf *error);

/* The same for a node that knows its cluster without a file: that need not list members. Without a
 * path (NULL), all settings have their defaults. */
MUST_USE int config_load_joined(const char *path, struct config **ret_config, struct buf *error);

/* The file as it is, into `text`, which has room for 1 MiB and one byte. Errors: as above, without
 * ERR_INVALID. */
MUST_USE int config_read(const char *path, struct buf *text, struct buf *error);

/* As config_load, for text in memory; `file` names it in errors. Errors: ERR_INVALID. */
MUST_USE int config_parse(struct bytes text, const char *file, struct config **ret_config,
                          struct buf *error);

/* Like config_parse, for the UTF-8 text that kv/config/etcd makes. It need not list members, and a
 * member has URLs. If none for clients has a port, the host of its client address is NULL. */
MUST_USE int config_parse_translated(struct bytes text, const char *file,
                                     struct config **ret_config, struct buf *error);

/* What config_reload has done with a setting that the file gives another value. */
enum config_fate {
    CONFIG_TAKEN,
    CONFIG_RESTART,  /* it counts from the next start on */
    CONFIG_FOUNDING, /* it counts only for a new cluster */
    CONFIG_FLAG,     /* the command line overrides it */
    CONFIG_WARNING,  /* no difference, but a config_warning about the new text */
};

struct config_listener {
    const char *flagged; /* the settings that flags override, as " tls.cert tls.key " */
    /* `what` is borrowed: "node.log_level from info to debug". */
    void (*hear)(void *ctx, enum config_fate fate, const char *what);
    void *ctx;
};

/*
 * Takes the keys that reload and the node's own priority from `text`, the new contents of the
 * file of a chosen node. So `c` remains what the node runs with, and strings from it stay valid.
 * Then tells of each difference.
 * Errors: ERR_INVALID (as config_parse; or the new values do not fit those that must stay). Then
 * `c` is unchanged, and the listener hears nothing.
 */
MUST_USE int config_reload(struct config *c, struct bytes text,
                           const struct config_listener *listener, struct buf *error);

void config_free(struct config *c); /* NULL is legal */

/*
 * Makes this the configuration of member `id`: sets node.id and what follows from it.
 * Errors: ERR_NOT_FOUND (no such member), ERR_INVALID (an unknown placeholder, or no home for a ~);
 * `c` is unchanged.
 */
MUST_USE int config_set_node(struct config *c, uint32_t id, struct buf *error);

/* The same for a node that the file does not list: `self` has this name (borrowed), id 0 and no
 * addresses. Errors: ERR_INVALID (a placeholder). */
MUST_USE int config_set_unlisted(struct config *c, const char *name, struct buf *error);

/* Gives a configuration without members the one member of a new one-node store, and chooses it.
 * `member` is YAML, as in cluster.members. Errors: ERR_INVALID. */
MUST_USE int config_set_only_member(struct config *c, const char *member, struct buf *error);

/* The member with this id, or NULL. */
const struct config_member *config_find_member(const struct config *c, uint32_t id);

/* The i-th row of the table, NULL past the end. */
const struct config_key *config_key_at(uint32_t i);

/* Lines of "limits.quota_bytes: 8GiB" for the sections timing, consensus, limits and storage, which
 * hold no path. The text is in the arena. */
const char *config_settings(const struct config *c, struct arena *a);

/* Appends a configuration that sets every key to its default, with its meaning and range in a
 * comment. Errors: ERR_LIMIT. */
MUST_USE int config_print_help(struct buf *out);

#endif
