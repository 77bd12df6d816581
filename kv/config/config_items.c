/*
 * config_items.c - fills a configuration from the items of a file: its settings and its members.
 */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/text/suggest.h"
#include "base/text/url.h"
#include "consensus/configuration.h"
#include "consensus/member_urls.h"
#include "kv/config/config_internal.h"

/* ---- settings ---- */

/* Errors: ERR_INVALID. */
static int section_check(const struct config_source *s, const struct config_item *item)
{
    const char *names[CONFIG_KEYS_COUNT];
    for (uint32_t i = 0; i < CONFIG_KEYS_COUNT; i++) {
        if (strcmp(config_key_at(i)->section, item->section) == 0) {
            return OK;
        }
        names[i] = config_key_at(i)->section;
    }
    const char *meant = suggest(item->section, names, CONFIG_KEYS_COUNT);
    if (meant != NULL) {
        return config_fail(s, item->line, "unknown section %s; did you mean %s?", item->section,
                           meant);
    }
    return config_fail(s, item->line,
                       "unknown section %s; the sections are cluster, node, tls, auth, timing, "
                       "consensus, limits and storage",
                       item->section);
}

static int key_unknown(const struct config_source *s, const struct config_item *item)
{
    if (section_check(s, item) != OK) { /* a dotted key has no item for its section */
        return ERR_INVALID;
    }
    const char *names[CONFIG_KEYS_COUNT + 1];
    uint32_t count = 0;
    for (uint32_t i = 0; i < CONFIG_KEYS_COUNT; i++) {
        if (strcmp(config_key_at(i)->key, item->key) == 0) {
            return config_fail(s, item->line, "unknown key %s.%s; did you mean %s.%s?",
                               item->section, item->key, config_key_at(i)->section,
                               config_key_at(i)->key);
        }
        if (strcmp(config_key_at(i)->section, item->section) == 0) {
            names[count++] = config_key_at(i)->key;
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
        return key_unknown(s, item);
    }
    const struct config_key *k = config_key_at(row);
    if (is_unset(item, k->type) && !config_needs_value(item)) { /* a template may have lacked it */
        config_warn(c, item->line,
                    "%s.%s has no value, so its default applies; give one, or delete the line",
                    k->section, k->key);
        return OK;
    }
    c->lines[row] = item->line;
    config_warn_if_odd(c, item, row);
    if (k->type == CONFIG_TEXT) {
        config_text_set(c, row, text_of(c, item));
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
    config_number_set(c, row, number);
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
        if (!member_name_valid(item->value)) {
            return config_fail(s, item->line,
                               "the name of a member must be 1 to 255 letters, digits, '.', '_' "
                               "or '-', not \"%.80s\"",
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

int config_items_set(const struct config_source *s, struct config *c,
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
