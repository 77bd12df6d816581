/*
 * config.c - the table of keys, and filling a configuration from the items of a file.
 */

#include "kv/config/config.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/text/suggest.h"
#include "base/text/text.h"
#include "base/text/unicode.h"
#include "base/text/url.h"
#include "consensus/configuration.h"
#include "kv/config/config_internal.h"
#include "kv/config/home_path.h"

#define NUMBER_ROW(section, key, type, min, max, number, help)                                     \
    {#section, #key, type, min, max, number, NULL, help},
#define BOOL_ROW(section, key, number, help)                                                       \
    {#section, #key, CONFIG_BOOL, 0, 1, number, NULL, help},
#define TEXT_ROW(section, key, text, help) {#section, #key, CONFIG_TEXT, 0, 0, 0, text, help},

static const struct config_key KEYS[] = {CONFIG_KEYS(NUMBER_ROW, BOOL_ROW, TEXT_ROW)};

#define OFFSET(section, key, ...) offsetof(struct config, section.key),

/* Where the value of each row is. */
static const size_t OFFSETS[] = {CONFIG_KEYS(OFFSET, OFFSET, OFFSET)};

STATIC_ASSERT(ARRAY_SIZE(KEYS) == ARRAY_SIZE(OFFSETS), "every key has its field");

#define RELOADED_OFFSET(field) offsetof(struct config, field),

static const size_t RELOADED[] = {CONFIG_RELOADED_KEYS(RELOADED_OFFSET)};

enum {
    KEYS_COUNT = ARRAY_SIZE(KEYS),
    FILE_SIZE_MAX = 1 << 20,
    PATH_SIZE_MAX = 4096,
    ARENA_CHUNK = 16384,
};

const struct config_key *config_key_at(uint32_t i)
{
    return i < KEYS_COUNT ? &KEYS[i] : NULL;
}

uint32_t config_key_find(const char *section, const char *key)
{
    for (uint32_t i = 0; i < KEYS_COUNT; i++) {
        if (strcmp(KEYS[i].section, section) == 0 && strcmp(KEYS[i].key, key) == 0) {
            return i;
        }
    }
    return UINT32_MAX;
}

static void *field_of(struct config *c, uint32_t row)
{
    return (char *) c + OFFSETS[row];
}

static void number_set(struct config *c, uint32_t row, uint64_t number)
{
    if (KEYS[row].type == CONFIG_BOOL) {
        *(bool *) field_of(c, row) = number != 0;
    } else {
        *(uint64_t *) field_of(c, row) = number;
    }
}

uint64_t config_number(const struct config *c, uint32_t row)
{
    ASSERT(KEYS[row].type != CONFIG_TEXT);
    const void *field = (const char *) c + OFFSETS[row];
    return KEYS[row].type == CONFIG_BOOL ? *(const bool *) field : *(const uint64_t *) field;
}

static void defaults_set(struct config *c)
{
    for (uint32_t i = 0; i < KEYS_COUNT; i++) {
        if (KEYS[i].type == CONFIG_TEXT) {
            *(const char **) field_of(c, i) = KEYS[i].text;
        } else {
            number_set(c, i, KEYS[i].number);
        }
    }
}

/* ---- items of the file ---- */

/* Errors: ERR_INVALID. */
static int section_check(const struct config_source *s, const struct config_item *item)
{
    const char *names[KEYS_COUNT];
    for (uint32_t i = 0; i < KEYS_COUNT; i++) {
        if (strcmp(KEYS[i].section, item->section) == 0) {
            return OK;
        }
        names[i] = KEYS[i].section;
    }
    const char *meant = suggest(item->section, names, KEYS_COUNT);
    if (meant != NULL) {
        return config_fail(s, item->line, "unknown section %s; did you mean %s?", item->section,
                           meant);
    }
    return config_fail(s, item->line,
                       "unknown section %s; the sections are cluster, node, tls, timing, "
                       "consensus, limits and storage",
                       item->section);
}

static int key_unknown(const struct config_source *s, const struct config_item *item)
{
    if (section_check(s, item) != OK) { /* a dotted key has no item for its section */
        return ERR_INVALID;
    }
    const char *names[KEYS_COUNT + 1];
    uint32_t count = 0;
    for (uint32_t i = 0; i < KEYS_COUNT; i++) {
        if (strcmp(KEYS[i].key, item->key) == 0) {
            return config_fail(s, item->line, "unknown key %s.%s; did you mean %s.%s?",
                               item->section, item->key, KEYS[i].section, KEYS[i].key);
        }
        if (strcmp(KEYS[i].section, item->section) == 0) {
            names[count++] = KEYS[i].key;
        }
    }
    if (strcmp(item->section, "cluster") == 0) {
        names[count++] = "members";
    }
    const char *meant = suggest(item->key, names, count);
    if (meant != NULL) {
        return config_fail(s, item->line, "unknown key %s.%s; did you mean %s?", item->section,
                           item->key, meant);
    }
    return config_fail(s, item->line,
                       "unknown key %s.%s; 'synod serve --help-config' lists all keys",
                       item->section, item->key);
}

/* Whether the item leaves its value open. NULL and "" are values of a text, but not of a number. */
static bool is_unset(const struct config_item *item, enum config_type type)
{
    return item->value == NULL ||
           (type != CONFIG_TEXT && (item->value[0] == '\0' || strcmp(item->value, "Null") == 0 ||
                                    strcmp(item->value, "NULL") == 0));
}

/* The value of a text key. One that chooses among our own names may be written in any case. */
static const char *text_of(struct config *c, const struct config_item *item)
{
    static const char *const choices[] = {"engine",       "heal", "log_level", "log_format",
                                          "client_certs", "log",  "state"};
    char *text = arena_strdup(&c->arena, item->value);
    for (size_t i = 0; i < ARRAY_SIZE(choices); i++) {
        for (char *at = text; strcmp(choices[i], item->key) == 0 && *at != '\0'; at++) {
            *at = (char) tolower((unsigned char) *at);
        }
    }
    return text;
}

/* Sets a key of the table. Errors: ERR_INVALID. */
static int value_set(const struct config_source *s, struct config *c,
                     const struct config_item *item)
{
    uint32_t row = config_key_find(item->section, item->key);
    if (row == UINT32_MAX) {
        return config_take_retired(c, item) ? OK : key_unknown(s, item);
    }
    const struct config_key *k = &KEYS[row];
    if (is_unset(item, k->type) && !config_needs_value(item)) { /* a template may have lacked it */
        config_warn(c, item->line,
                    "%s.%s has no value, so its default applies; give one, or delete the line",
                    k->section, k->key);
        return OK;
    }
    c->lines[row] = item->line;
    config_warn_if_odd(c, item, row);
    if (k->type == CONFIG_TEXT) {
        *(const char **) field_of(c, row) = text_of(c, item);
        return OK;
    }
    uint64_t number;
    const char *cause;
    if (config_value_parse(k->type, item->value, &number, &cause) != OK) {
        return config_fail(s, item->line, "%s.%s must be %s, not \"%.40s\"%s%s", k->section, k->key,
                           config_type_shape(k->type), item->value, cause[0] == '\0' ? "" : "; ",
                           cause);
    }
    if (number < k->min || number > k->max) {
        char min[32];
        char max[32];
        char is[32];
        return config_fail(s, item->line, "%s.%s must be from %s to %s, not %s", k->section, k->key,
                           config_value_format(k->type, k->min, min),
                           config_value_format(k->type, k->max, max),
                           config_value_format(k->type, number, is));
    }
    number_set(c, row, number);
    return OK;
}

/* ---- members ---- */

/* Errors: ERR_INVALID. */
static int member_priority_set(const struct config_source *s, const struct config_item *item,
                               struct config_member *m)
{
    uint64_t priority;
    const char *cause;
    if (config_value_parse(CONFIG_COUNT, item->value, &priority, &cause) != OK ||
        priority > PRIORITY_MAX) {
        return config_fail(s, item->line,
                           "the priority of a member must be from 0 to %d, not \"%.80s\"",
                           PRIORITY_MAX, item->value);
    }
    m->priority = (uint8_t) priority;
    return OK;
}

/* Sets a member's peer URL or its client URLs, which kv/config/etcd has checked. */
static void member_urls_set(struct config *c, const char *text, bool peer, struct config_member *m)
{
    const struct url_list urls = url_list_of(text);
    const struct url *last = &urls.at[urls.count - 1];
    if (!last->is_path) {
        ERR_IGNORE(config_address_parse(last->address, &c->arena, peer ? &m->peer : &m->client));
    }
    if (peer) {
        m->peer_https = last->security == URL_TLS;
    } else {
        m->client_urls = text;
    }
}

/* Errors: ERR_INVALID. */
static int member_field_set(const struct config_source *s, struct config *c,
                            const struct config_item *item, struct config_member *m)
{
    uint64_t id;
    const char *cause;
    if (strcmp(item->field, "id") == 0) {
        if (config_value_parse(CONFIG_COUNT, item->value, &id, &cause) != OK || id == 0 ||
            id > NODE_ID_MAX) {
            return config_fail(s, item->line, "the id of a member must be from 1 to %d",
                               NODE_ID_MAX);
        }
        m->id = (uint32_t) id;
        return OK;
    }
    if (strcmp(item->field, "name") == 0) {
        if (!configuration_name_valid(item->value)) {
            return config_fail(s, item->line,
                               "the name of a member must be 1 to 63 letters, digits, '.', '_' or "
                               "'-', not \"%.80s\"",
                               item->value);
        }
        m->name = item->value;
        return OK;
    }
    if (strcmp(item->field, "priority") == 0) {
        return member_priority_set(s, item, m);
    }
    bool peer = strcmp(item->field, "peer") == 0;
    if (peer || strcmp(item->field, "client") == 0) {
        if (c->translated) {
            member_urls_set(c, item->value, peer, m);
        } else if (config_address_parse(item->value, &c->arena, peer ? &m->peer : &m->client) !=
                   OK) {
            return config_fail(s, item->line, "%s must be host:port, not \"%.80s\"", item->field,
                               item->value);
        }
        return OK;
    }
    static const char *const fields[] = {"id", "name", "peer", "client", "priority"};
    const char *meant = suggest(item->field, fields, ARRAY_SIZE(fields));
    return config_fail(s, item->line, "unknown field %s of a member; did you mean %s?", item->field,
                       meant == NULL ? "id, name, peer, client or priority" : meant);
}

/* Checks that a member is complete, and names it. Errors: ERR_INVALID. */
static int member_finish(const struct config_source *s, struct config *c, struct config_member *m)
{
    if (m->id == 0) {
        return config_fail(s, m->line, "this member has no id");
    }
    if (m->peer.host == NULL) {
        return config_fail(s, m->line, "member %u needs \"peer: host:port\"", m->id);
    }
    if (m->client.host == NULL && !c->translated) {
        return config_fail(s, m->line, "member %u needs \"client: host:port\"", m->id);
    }
    if (m->name == NULL) {
        char name[32];
        (void) snprintf(name, sizeof name, "node%u", m->id);
        m->name = arena_strdup(&c->arena, name);
    }
    return OK;
}

static int member_order(const void *a, const void *b)
{
    uint32_t x = ((const struct config_member *) a)->id;
    uint32_t y = ((const struct config_member *) b)->id;
    return x < y ? -1 : x > y;
}

/* ---- all items ---- */

/* Sets what one item says. `members` has room for NODES_MAX. Errors: ERR_INVALID. */
static int item_set(const struct config_source *s, struct config *c, const struct config_item *item,
                    struct config_member *members)
{
    if (item->kind == CONFIG_ITEM_SECTION) {
        return section_check(s, item);
    }
    if (item->tag != NULL) {
        config_warn(c, item->line, "the tag %.40s is ignored, and the value is read literally",
                    item->tag);
    }
    bool is_members = strcmp(item->section, "cluster") == 0 && strcmp(item->key, "members") == 0;
    if (item->kind == CONFIG_ITEM_VALUE && item->field == NULL) {
        if (is_members && item->value != NULL) {
            return config_fail(s, item->line,
                               "cluster.members must be a list, one \"- id: ...\" for each member");
        }
        return is_members ? OK : value_set(s, c, item);
    }
    if (!is_members) {
        return config_key_find(item->section, item->key) == UINT32_MAX
                   ? key_unknown(s, item)
                   : config_fail(s, item->line, "%s.%s must be a single value, not a list",
                                 item->section, item->key);
    }
    if (item->element >= NODES_MAX) {
        return config_fail(s, item->line, "a cluster has at most %d members", NODES_MAX);
    }
    struct config_member *m = &members[item->element];
    if (item->kind == CONFIG_ITEM_ELEMENT) {
        m->line = item->line;
        c->cluster.members_count = item->element + 1;
        return OK;
    }
    return member_field_set(s, c, item, m);
}

/* Errors: ERR_INVALID. */
static int items_set(const struct config_source *s, struct config *c,
                     const struct config_item *items, uint32_t count)
{
    struct config_member *members = arena_alloc(&c->arena, NODES_MAX * sizeof *members);
    memset(members, 0, NODES_MAX * sizeof *members);
    for (uint32_t i = 0; i < count; i++) {
        int rc = item_set(s, c, &items[i], members);
        if (rc != OK) {
            return rc;
        }
    }
    for (uint32_t i = 0; i < c->cluster.members_count; i++) {
        int rc = member_finish(s, c, &members[i]);
        if (rc != OK) {
            return rc;
        }
    }
    qsort(members, c->cluster.members_count, sizeof *members, member_order);
    c->cluster.members = members;
    return OK;
}

/* Where a text comes from, which decides what it may leave out. */
enum origin { ORIGIN_FILE, ORIGIN_JOINED, ORIGIN_TRANSLATED };

static int parse_utf8(struct bytes text, const char *file, enum origin origin,
                      struct config **ret_config, struct buf *error)
{
    struct config_source s = {.file = file, .error = error};
    struct config *c = xcalloc(1, sizeof *c);
    arena_init(&c->arena, ARENA_CHUNK, SIZE_MAX);
    c->file = arena_strdup(&c->arena, file);
    c->lines = arena_alloc(&c->arena, KEYS_COUNT * sizeof *c->lines);
    memset(c->lines, 0, KEYS_COUNT * sizeof *c->lines);
    c->joined = origin != ORIGIN_FILE;
    c->translated = origin == ORIGIN_TRANSLATED;
    defaults_set(c);
    const struct config_item *items;
    uint32_t count;
    int rc = config_yaml_read(&s, text, &c->arena, &items, &count);
    rc = rc != OK ? rc : items_set(&s, c, items, count);
    rc = rc != OK ? rc : config_check(&s, c);
    if (rc == OK && c->node.id != 0) {
        rc = config_set_node(c, (uint32_t) c->node.id, error);
    }
    if (rc != OK) {
        config_free(c);
        /* An unknown member or placeholder is a fault of this file, too. */
        return ERR_INVALID;
    }
    *ret_config = c;
    return OK;
}

/* To YAML, a no-break space is a letter, and a path may hold one. So such spaces count as plain
 * ones only in a file that cannot be read otherwise. */
static int parse(struct bytes raw, const char *file, bool joined, struct config **ret_config,
                 struct buf *error)
{
    const struct config_source s = {.file = file, .error = error};
    const enum origin origin = joined ? ORIGIN_JOINED : ORIGIN_FILE;
    struct buf storage;
    struct buf plain;
    struct bytes text = {NULL, 0};
    buf_init(&storage, SIZE_MAX / 2);
    buf_init(&plain, SIZE_MAX / 2);
    int rc =
        unicode_decode(raw, &storage, &text) == OK
            ? parse_utf8(text, file, origin, ret_config, error)
            : config_fail(&s, config_line_at(buf_bytes(&storage), storage.size), UNICODE_MALFORMED);
    size_t odd = unicode_find_odd_space(text);
    if (rc != OK && odd < text.size) {
        ERR_IGNORE(unicode_append_plain(&plain, text)); /* it has no limit */
        if (error != NULL) {
            buf_clear(error);
        }
        rc = parse_utf8(buf_bytes(&plain), file, origin, ret_config, error);
        if (rc == OK) {
            config_warn(*ret_config, config_line_at(text, odd),
                        "the file has no-break spaces, which are read as plain ones; replace them");
        }
    }
    buf_release(&storage);
    buf_release(&plain);
    return rc;
}

int config_parse(struct bytes text, const char *file, struct config **ret_config, struct buf *error)
{
    return parse(text, file, false, ret_config, error);
}

int config_parse_translated(struct bytes text, const char *file, struct config **ret_config,
                            struct buf *error)
{
    return parse_utf8(text, file, ORIGIN_TRANSLATED, ret_config, error);
}

int config_read(const char *path, struct buf *text, struct buf *error)
{
    const struct config_source source = {.file = path, .error = error};
    const struct config_source *s = &source;
    /* This avoids stdio, because exit() would wait for a thread that hangs inside fread. */
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        int rc = errno == ENOENT ? ERR_NOT_FOUND : ERR_IO;
        ERR_IGNORE(config_fail(s, 0, "%s", strerror(errno))); /* for its text */
        return rc;
    }
    int rc = buf_reserve(text, FILE_SIZE_MAX + 1);
    ASSERT(rc == OK);
    size_t size = 0;
    ssize_t got = 0;
    while (size <= FILE_SIZE_MAX &&
           (got = read(fd, text->data + size, FILE_SIZE_MAX + 1 - size)) > 0) {
        size += (size_t) got;
    }
    if (got < 0) {
        ERR_IGNORE(config_fail(s, 0, "%s", strerror(errno))); /* for its text */
        rc = ERR_IO;
    } else if (size > FILE_SIZE_MAX) {
        ERR_IGNORE(config_fail(s, 0, "larger than %d bytes", FILE_SIZE_MAX)); /* for its text */
        rc = ERR_TOO_LARGE;
    } else {
        buf_advance(text, size);
    }
    (void) close(fd); /* nothing was written */
    return rc;
}

static int load(const char *path, bool joined, struct config **ret_config, struct buf *error)
{
    struct buf text;
    buf_init(&text, FILE_SIZE_MAX + 1);
    int rc = config_read(path, &text, error);
    if (rc == OK) {
        rc = parse(buf_bytes(&text), path, joined, ret_config, error);
    }
    buf_release(&text);
    return rc;
}

int config_load(const char *path, struct config **ret_config, struct buf *error)
{
    return load(path, false, ret_config, error);
}

int config_load_joined(const char *path, struct config **ret_config, struct buf *error)
{
    return path != NULL ? load(path, true, ret_config, error)
                        : parse(bytes_str("node: {}"), "the defaults", true, ret_config, error);
}

void config_free(struct config *c)
{
    if (c != NULL) {
        arena_release(&c->arena);
        free(c);
    }
}

/* ---- the node ---- */

const struct config_member *config_find_member(const struct config *c, uint32_t id)
{
    for (uint32_t i = 0; i < c->cluster.members_count; i++) {
        if (c->cluster.members[i].id == id) {
            return &c->cluster.members[i];
        }
    }
    return NULL;
}

/* Appends to `out` what a placeholder stands for; false when there is no such one. `name` is its
 * text without braces. */
static bool placeholder_append(const struct config *c, const struct config_member *m,
                               struct bytes name, struct buf *out)
{
    char id[16];
    (void) snprintf(id, sizeof id, "%u", m->id);
    const char *value = bytes_equal(name, bytes_str("name"))      ? m->name
                        : bytes_equal(name, bytes_str("id"))      ? id
                        : bytes_equal(name, bytes_str("cluster")) ? c->cluster.name
                                                                  : NULL;
    return value != NULL && buf_append_bytes(out, bytes_str(value)) == OK;
}

/* Replaces the placeholders of a path; in the arena. Errors: ERR_INVALID. */
static int path_expand(struct config *c, const struct config_member *m, const char *path,
                       const char **ret_path)
{
    struct buf out;
    buf_init(&out, PATH_SIZE_MAX);
    int rc = OK;
    while (rc == OK && *path != '\0') {
        size_t plain = strcspn(path, "{");
        rc = buf_append(&out, path, plain);
        path += plain;
        if (rc == OK && *path == '{') {
            size_t size = strcspn(path, "}");
            if (path[size] != '}' ||
                !placeholder_append(c, m, bytes_of(path + 1, size - 1), &out)) {
                rc = ERR_INVALID;
            } else {
                path += size + 1;
            }
        }
    }
    if (rc == OK) {
        rc = buf_append(&out, "", 1);
    }
    if (rc == OK) {
        *ret_path = (const char *) arena_copy(&c->arena, buf_bytes(&out)).data;
    }
    buf_release(&out);
    return rc == OK ? OK : ERR_INVALID;
}

/* Replaces a ~ at the start of the path of this row; in the arena. Errors: ERR_INVALID. */
static int home_expand(const struct config_source *s, struct config *c, uint32_t row,
                       const char **path)
{
    char room[PATH_SIZE_MAX];
    const char *remark;
    if (home_path_expand(path, room, sizeof room, &remark) != OK) {
        return config_fail(s, c->lines[row], "%s.%s: %s", KEYS[row].section, KEYS[row].key, remark);
    }
    if (remark[0] != '\0') {
        config_warn(c, c->lines[row], "%s.%s: %s", KEYS[row].section, KEYS[row].key, remark);
    }
    *path = *path == room ? arena_strdup(&c->arena, room) : *path;
    return OK;
}

static int self_set(struct config *c, const struct config_member *m, struct buf *error)
{
    const struct config_source s = {.file = c->file, .error = error};
    struct {
        const char *section;
        const char *key;
        const char **field;
        const char *path;
    } paths[] = {
        {"node", "data_dir", &c->data_dir, c->node.data_dir},
        {"node", "trace", &c->trace_path, c->node.trace},
        {"tls", "cert", &c->tls_cert, c->tls.cert},
        {"tls", "key", &c->tls_key, c->tls.key},
        {"tls", "ca", &c->tls_ca, c->tls.ca},
        {"tls", "peer_cert", &c->tls_peer_cert, c->tls.peer_cert},
        {"tls", "peer_key", &c->tls_peer_key, c->tls.peer_key},
        {"tls", "peer_ca", &c->tls_peer_ca, c->tls.peer_ca},
    };
    int rc;
    for (size_t i = 0; i < ARRAY_SIZE(paths); i++) {
        if (path_expand(c, m, paths[i].path, &paths[i].path) != OK) {
            return config_fail(
                &s, c->lines[config_key_find(paths[i].section, paths[i].key)],
                "%s.%s may hold {cluster}, {name} and {id} and at most %d characters, "
                "not \"%.80s\"",
                paths[i].section, paths[i].key, PATH_SIZE_MAX - 1, paths[i].path);
        }
        if (home_expand(&s, c, config_key_find(paths[i].section, paths[i].key), &paths[i].path) !=
            OK) {
            return ERR_INVALID;
        }
    }
    struct config_address peer = m->peer;
    struct config_address client = m->client;
    if (c->node.listen_peer[0] != '\0') {
        rc = config_address_parse(c->node.listen_peer, &c->arena, &peer);
        ASSERT(rc == OK); /* config_check parsed it */
    }
    const struct url_list urls = url_list_of(c->node.listen_client);
    for (uint32_t i = urls.count; i-- > 0;) {
        if (!urls.at[i].is_path) {
            ERR_IGNORE(config_address_parse(urls.at[i].address, &c->arena, &client));
        }
    }
    c->node.id = m->id;
    c->priority = c->self == m ? c->priority : m->priority;
    c->self = m;
    c->listen_peer = peer;
    c->listen_client = client;
    for (size_t i = 0; i < ARRAY_SIZE(paths); i++) {
        *paths[i].field = paths[i].path[0] == '\0' ? NULL : paths[i].path;
    }
    return OK;
}

int config_set_node(struct config *c, uint32_t id, struct buf *error)
{
    struct config_source s = {.file = c->file, .error = error};
    const struct config_member *m = config_find_member(c, id);
    if (m == NULL) {
        ERR_IGNORE(config_fail(&s, c->lines[config_key_find("node", "id")],
                               "node %u is not among the %u members of the cluster", id,
                               c->cluster.members_count)); /* for its text */
        return ERR_NOT_FOUND;
    }
    return self_set(c, m, error);
}

int config_set_unlisted(struct config *c, const char *name, struct buf *error)
{
    struct config_member *m = arena_alloc(&c->arena, sizeof *m);
    *m = (struct config_member){.name = name};
    return self_set(c, m, error);
}

/* ---- reloading ---- */

static bool reloads(uint32_t row)
{
    for (size_t i = 0; i < ARRAY_SIZE(RELOADED); i++) {
        if (RELOADED[i] == OFFSETS[row]) {
            return true;
        }
    }
    return false;
}

/* As a person would write it. */
static const char *value_text(const struct config *c, uint32_t row, char room[32])
{
    return KEYS[row].type == CONFIG_TEXT
               ? *(const char *const *) (const void *) ((const char *) c + OFFSETS[row])
               : config_value_format(KEYS[row].type, config_number(c, row), room);
}

static bool members_differ(const struct config *a, const struct config *b)
{
    bool differ = a->cluster.members_count != b->cluster.members_count;
    for (uint32_t i = 0; !differ && i < a->cluster.members_count; i++) {
        const struct config_member *x = &a->cluster.members[i];
        const struct config_member *y = &b->cluster.members[i];
        differ = x->id != y->id || strcmp(x->name, y->name) != 0 ||
                 !config_address_equal(&x->peer, &y->peer) ||
                 !config_address_equal(&x->client, &y->client);
    }
    return differ;
}

/* Each node announces its own priority, so those of the other members do not matter here. */
static void priority_reload(struct config *c, struct config *next,
                            const struct config_listener *listener)
{
    for (uint32_t i = 0; i < next->cluster.members_count; i++) {
        const struct config_member *m = &next->cluster.members[i];
        if (strcmp(m->name, c->self->name) == 0 && m->priority != c->priority) {
            const char *what = text_in(&next->arena, "this member's priority from %u to %u",
                                       c->priority, m->priority);
            listener->hear(listener->ctx, CONFIG_TAKEN, what);
            c->priority = m->priority;
        }
    }
}

struct difference {
    enum config_fate fate;
    char what[256]; /* "": there is none */
};

/* Compares one row, and takes the new value if it may. */
static void row_reload(struct config *c, const struct config *next, uint32_t row,
                       const char *flagged, struct difference *d)
{
    const struct config_key *k = &KEYS[row];
    char rooms[2][32];
    char name[64];
    const char *from = value_text(c, row, rooms[0]);
    const char *to = value_text(next, row, rooms[1]);
    if (strcmp(from, to) == 0) {
        return;
    }
    (void) snprintf(name, sizeof name, " %s.%s ", k->section, k->key); /* both fit */
    (void) snprintf(d->what, sizeof d->what, "%sfrom %.80s to %.80s", name + 1,
                    from[0] == '\0' ? "\"\"" : from, to[0] == '\0' ? "\"\"" : to);
    /* A path that comes or goes turns TLS, or the check of clients, on or off. */
    bool may = reloads(row) && from[0] != '\0' && to[0] != '\0';
    d->fate = strstr(flagged, name) != NULL        ? CONFIG_FLAG
              : strcmp(k->section, "cluster") == 0 ? CONFIG_FOUNDING
              : may                                ? CONFIG_TAKEN
                                                   : CONFIG_RESTART;
    if (d->fate == CONFIG_TAKEN && k->type == CONFIG_TEXT) {
        *(const char **) field_of(c, row) = arena_strdup(&c->arena, to);
    } else if (d->fate == CONFIG_TAKEN) {
        number_set(c, row, config_number(next, row));
    }
}

int config_reload(struct config *c, struct bytes text, const struct config_listener *listener,
                  struct buf *error)
{
    const struct config_source s = {.file = c->file, .error = error};
    struct difference differences[KEYS_COUNT] = {0};
    struct config before = *c;
    struct config *next = NULL;
    bool taken = false;
    int rc = parse(text, c->file, c->joined, &next, error);
    if (rc != OK) {
        return rc;
    }
    next->node.id = next->node.id == 0 ? c->node.id : next->node.id; /* by --node */
    for (uint32_t i = 0; i < KEYS_COUNT; i++) {
        row_reload(c, next, i, listener->flagged, &differences[i]);
        taken = taken || (differences[i].what[0] != '\0' && differences[i].fate == CONFIG_TAKEN);
    }
    c->lines = next->lines; /* for the errors */
    rc = config_check(&s, c);
    if (rc != OK && error != NULL) {
        ERR_IGNORE(buf_printf(error, ", and only a restart changes both")); /* or it is cut */
    }
    rc = rc != OK || !taken ? rc : self_set(c, c->self, error);
    c->lines = before.lines;
    if (rc != OK) {
        before.arena = c->arena;
        *c = before;
    }
    for (uint32_t i = 0; rc == OK && i < KEYS_COUNT; i++) {
        c->lines[i] = reloads(i) ? next->lines[i] : c->lines[i]; /* whether it is a default */
        if (differences[i].what[0] != '\0') {
            listener->hear(listener->ctx, differences[i].fate, differences[i].what);
        }
    }
    if (rc == OK) {
        priority_reload(c, next, listener);
    }
    if (rc == OK && members_differ(c, next)) {
        listener->hear(listener->ctx, CONFIG_RESTART, "cluster.members");
    }
    ERR_IGNORE(self_set(next, c->self, NULL)); /* only for its warnings about paths */
    for (const struct config_warning *w = next->warnings; rc == OK && w != NULL; w = w->next) {
        listener->hear(listener->ctx, CONFIG_WARNING,
                       text_in(&next->arena, "%s: %s", w->place, w->text));
    }
    config_free(next);
    return rc;
}

/* ---- help ---- */

static const char help_head[] =
    "# Every setting with its default and [its range]. A file needs only cluster.members.\n"
    "# Durations: 250 (milliseconds), 250ms, 1.5s, 5m, 1h30m, 7d or 2w.\n"
    "# Sizes: 65536 (bytes), 64KiB, 1.5GiB or 8Gi; KB, MB, GB and TB are powers of 1000.\n"
    "# Counts: 4096, 1_000_000 or 1e6. Booleans: true, yes or on; false, no or off.\n"
    "# A path may begin with ~/. A key may be written with its section: limits.quota_bytes.\n"
    "# SIGHUP reloads the settings marked (reloads); the others need a restart.\n";

static const char help_members[] =
    "  members: # all of them; a majority is a quorum, so 3 tolerate one failure and 5 tolerate "
    "two\n"
    "    - {id: 1, name: n1, peer: \"10.0.0.1:2380\", client: \"10.0.0.1:2379\"}\n"
    "    # A member may also have a priority [0 to 50] (reloads); the healthy voter with the "
    "highest leads.\n";

/* One line of help. Errors: ERR_LIMIT. */
static int help_row(uint32_t row, struct buf *out)
{
    const struct config_key *k = &KEYS[row];
    char value[64];
    char range[80] = "";
    char min[32];
    char max[32];
    if (k->type == CONFIG_TEXT) {
        (void) snprintf(value, sizeof value, "\"%s\"", k->text); /* it fits */
    } else {
        config_value_format(k->type, k->number, value);
    }
    if (k->type != CONFIG_TEXT && k->type != CONFIG_BOOL) {
        (void) snprintf(range, sizeof range, " [%s to %s]",
                        config_value_format(k->type, k->min, min),
                        config_value_format(k->type, k->max, max)); /* it fits */
    }
    return buf_printf(out, "  %s: %-*s # %s%s%s\n", k->key, (int) (36 - strlen(k->key)), value,
                      k->help, range, reloads(row) ? " (reloads)" : "");
}

const char *config_settings(const struct config *c, struct arena *a)
{
    enum { LINE_MAX_SIZE = 96 };
    char *text = arena_alloc(a, (size_t) KEYS_COUNT * LINE_MAX_SIZE);
    size_t used = 0;
    for (uint32_t i = config_key_find("timing", "election_ms"); i < KEYS_COUNT; i++) {
        char number[32];
        const char *value = value_text(c, i, number);
        int n = snprintf(text + used, LINE_MAX_SIZE, "%s.%s: %.31s\n", KEYS[i].section, KEYS[i].key,
                         value);
        ASSERT(n < LINE_MAX_SIZE);
        used += (size_t) n;
    }
    return text;
}

int config_print_help(struct buf *out)
{
    const char *section = "";
    int rc = buf_printf(out, "%s", help_head);
    for (uint32_t i = 0; rc == OK && i < KEYS_COUNT; i++) {
        if (strcmp(section, KEYS[i].section) != 0) {
            section = KEYS[i].section;
            rc = buf_printf(out, "\n%s:\n%s", section, i == 0 ? help_members : "");
        }
        rc = rc == OK ? help_row(i, out) : rc;
    }
    return rc;
}
