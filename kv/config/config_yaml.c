/*
 * config_yaml.c - a YAML text as a flat list of scalars with their lines.
 *
 * The shape is fixed, so there is no recursion: a mapping of sections, each a mapping of keys, each
 * a scalar or a list of mappings of scalars. Anything else is an error with its line. Aliases,
 * merge keys and dotted keys (limits.quota_bytes) are resolved here.
 */

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <yaml.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/text/text.h"
#include "base/text/unicode.h"
#include "kv/config/config_internal.h"

void config_make_one_line(char *text)
{
    for (char *c = text; *c != '\0'; c++) {
        if ((uint8_t) *c < ' ') {
            *c = '?';
        }
    }
}

int config_fail(const struct config_source *s, uint32_t line, const char *format, ...)
{
    char text[1024];
    va_list args;
    va_start(args, format);
    (void) vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (s->error == NULL) {
        return ERR_INVALID;
    }
    config_make_one_line(text);
    buf_clear(s->error);
    /* A message that does not fit into the caller's buffer is lost; the code is not. */
    if (line == 0) {
        ERR_IGNORE(buf_printf(s->error, "%s: %s", s->file, text));
    } else {
        ERR_IGNORE(buf_printf(s->error, "%s:%u: %s", s->file, line, text));
    }
    return ERR_INVALID;
}

uint32_t config_line_at(struct bytes text, size_t offset)
{
    uint32_t line = 1;
    for (struct bytes rest = text; rest.size > 0; line++) {
        size_t begin = text.size - rest.size;
        if (offset <= begin + unicode_next_line(&rest).size) {
            break;
        }
    }
    return line;
}

enum { VISITS_MAX = 2 * CONFIG_ITEMS_MAX };

/* "key: value" in a mapping. */
struct pair {
    const char *name;
    uint32_t line;
    const yaml_node_t *value;
};

struct reading {
    const struct config_source *source;
    bool foreign; /* the file has the shape of config_yaml_read_foreign */
    yaml_document_t *document;
    struct arena *arena;
    struct config_item *items;
    uint32_t count;
    /* Aliases can name a mapping many times, even within itself. So each visit of a mapping or a
     * pair is counted, and there are at most VISITS_MAX. Both arrays have room for that many. */
    uint32_t visits;
    struct pair *pairs; /* of all mappings that were read */
    uint32_t pairs_count;
    const yaml_node_t **merges; /* a stack of the mappings that are still to be merged */
    uint32_t merges_count;
};

static uint32_t line_of(const yaml_node_t *node)
{
    return (uint32_t) node->start_mark.line + 1;
}

/* The text of a scalar. Errors: ERR_INVALID. */
static int scalar_read(struct reading *r, const yaml_node_t *node, const char *what,
                       const char **ret_text)
{
    if (node->type != YAML_SCALAR_NODE) {
        return config_fail(r->source, line_of(node), "%s must be a single value", what);
    }
    const char *text = (const char *) node->data.scalar.value;
    if (strlen(text) != node->data.scalar.length) {
        return config_fail(r->source, line_of(node), "%s contains a NUL byte", what);
    }
    if (node->data.scalar.length > CONFIG_TEXT_MAX) { /* each alias makes another copy */
        return config_fail(r->source, line_of(node), "%s is longer than %d bytes", what,
                           CONFIG_TEXT_MAX);
    }
    *ret_text = arena_strdup(r->arena, text);
    return OK;
}

/* Whether `node` is what YAML reads as nothing: "key:" without a value. */
static bool is_null(const struct reading *r, const yaml_node_t *node)
{
    if (node->type != YAML_SCALAR_NODE || node->data.scalar.style != YAML_PLAIN_SCALAR_STYLE) {
        return false;
    }
    const char *text = (const char *) node->data.scalar.value;
    return text[0] == '\0' || strcmp(text, "~") == 0 || strcmp(text, "null") == 0 ||
           (r->foreign && (strcmp(text, "Null") == 0 || strcmp(text, "NULL") == 0));
}

static bool text_equal(const char *a, const char *b)
{
    return a == b || (a != NULL && b != NULL && strcmp(a, b) == 0);
}

/* Adds an item. Errors: ERR_INVALID (its place is taken, too many). */
static int item_add(struct reading *r, struct config_item item)
{
    for (uint32_t i = 0; i < r->count; i++) {
        const struct config_item *other = &r->items[i];
        if (item.kind == other->kind && item.element == other->element &&
            text_equal(item.section, other->section) && text_equal(item.key, other->key) &&
            text_equal(item.field, other->field)) {
            const char *name = item.key == NULL ? item.section : item.key;
            return config_fail(r->source, item.line, "%s is set twice, first in line %u",
                               item.field == NULL ? name : item.field, other->line);
        }
    }
    if (r->count == CONFIG_ITEMS_MAX) {
        return config_fail(r->source, item.line, "the file has more than %d values",
                           CONFIG_ITEMS_MAX);
    }
    r->items[r->count] = item;
    r->count++;
    return OK;
}

/* ---- Mappings ---- */

/* Errors: ERR_INVALID. */
static int visit(struct reading *r, const yaml_node_t *node)
{
    return ++r->visits <= VISITS_MAX
               ? OK
               : config_fail(r->source, line_of(node),
                             "the file has more than %d values, or a mapping merges itself",
                             CONFIG_ITEMS_MAX);
}

/* Pushes the value of a merge key: a mapping, or a list of them, of which the first comes off the
 * stack first. Errors: ERR_INVALID. */
static int merge_push(struct reading *r, const yaml_node_t *value)
{
    bool list = value->type == YAML_SEQUENCE_NODE;
    ptrdiff_t count = list ? value->data.sequence.items.top - value->data.sequence.items.start : 1;
    while (count-- > 0) {
        const yaml_node_t *node =
            list ? yaml_document_get_node(r->document, value->data.sequence.items.start[count])
                 : value;
        if (node->type != YAML_MAPPING_NODE) {
            return config_fail(r->source, line_of(value),
                               "<< must merge a mapping, as in \"<<: *name\", or a list of them");
        }
        if (visit(r, node) != OK) {
            return ERR_INVALID;
        }
        r->merges[r->merges_count++] = node;
    }
    return OK;
}

/* Adds the pairs of one mapping, unless one from `first` on has the name already. A name that the
 * mapping itself has twice is kept, for item_add to refuse. In a foreign file, the last one counts,
 * as in etcd. Errors: ERR_INVALID. */
static int pairs_add(struct reading *r, const yaml_node_t *mapping, uint32_t first)
{
    uint32_t end = r->pairs_count;
    for (const yaml_node_pair_t *p = mapping->data.mapping.pairs.start;
         p < mapping->data.mapping.pairs.top; p++) {
        const yaml_node_t *key = yaml_document_get_node(r->document, p->key);
        struct pair pair = {"", line_of(key), yaml_document_get_node(r->document, p->value)};
        if (visit(r, key) != OK || scalar_read(r, key, "the name of a key", &pair.name) != OK) {
            return ERR_INVALID;
        }
        bool merge = strcmp(pair.name, "<<") == 0;
        if (merge && merge_push(r, pair.value) != OK) {
            return ERR_INVALID;
        }
        const uint32_t searched = r->foreign ? r->pairs_count : end;
        uint32_t i = first;
        while (i < searched && strncmp(r->pairs[i].name, pair.name, CONFIG_WORD_MAX) != 0) {
            i++;
        }
        if (!merge && i == searched) {
            r->pairs[r->pairs_count++] = pair;
        } else if (!merge && i >= end) {
            r->pairs[i] = pair;
        }
    }
    return OK;
}

/* Calls `read` for each pair of the mapping, and for those that it merges and does not override.
 * Errors: ERR_INVALID. */
static int mapping_read(struct reading *r, const yaml_node_t *mapping, struct config_item item,
                        int (*read)(struct reading *, struct config_item, const struct pair *))
{
    uint32_t first = r->pairs_count;
    int rc = merge_push(r, mapping);
    while (rc == OK && r->merges_count > 0) {
        rc = pairs_add(r, r->merges[--r->merges_count], first);
    }
    for (uint32_t i = first, end = r->pairs_count; rc == OK && i < end; i++) {
        item.line = r->pairs[i].line;
        rc = read(r, item, &r->pairs[i]);
    }
    return rc;
}

/* ---- The shape of the file ---- */

bool config_needs_value(const struct config_item *item)
{
    return item->field != NULL || strcmp(item->section, "tls") == 0 ||
           strcmp(item->section, "node") == 0 || strcmp(item->section, "auth") == 0 ||
           (strcmp(item->section, "cluster") == 0 && strcmp(item->key, "members") != 0);
}

/* Adds the item for a value. Errors: ERR_INVALID. */
static int value_read(struct reading *r, struct config_item item, const yaml_node_t *value)
{
    static const char *const harmless[] = {YAML_STR_TAG, YAML_INT_TAG, YAML_FLOAT_TAG,
                                           YAML_BOOL_TAG, YAML_NULL_TAG};
    const char *tag = (const char *) value->tag;
    for (size_t i = 0; tag != NULL && i < ARRAY_SIZE(harmless); i++) {
        tag = strcmp(tag, harmless[i]) == 0 ? NULL : tag;
    }
    if (is_null(r, value) && config_needs_value(&item)) {
        return item.field != NULL
                   ? config_fail(r->source, item.line, "%s has no value", item.field)
                   : config_fail(r->source, item.line,
                                 "%s.%s has no value; give one, or delete the line", item.section,
                                 item.key);
    }
    item.kind = CONFIG_ITEM_VALUE;
    item.tag = tag == NULL ? NULL : text_in(r->arena, "%.*s", CONFIG_WORD_MAX, tag);
    int rc = is_null(r, value)
                 ? OK
                 : scalar_read(r, value, item.field == NULL ? item.key : item.field, &item.value);
    return rc == OK ? item_add(r, item) : rc;
}

/* Errors: ERR_INVALID. */
static int field_read(struct reading *r, struct config_item item, const struct pair *pair)
{
    item.field = pair->name;
    return value_read(r, item, pair->value);
}

/* Reads one element of a list: a mapping of fields. Errors: ERR_INVALID. */
static int element_read(struct reading *r, struct config_item item, const yaml_node_t *node)
{
    if (node->type != YAML_MAPPING_NODE) {
        return config_fail(r->source, line_of(node),
                           "an element of %s must be \"field: value\" pairs", item.key);
    }
    item.kind = CONFIG_ITEM_ELEMENT;
    item.line = line_of(node);
    int rc = item_add(r, item);
    return rc == OK ? mapping_read(r, node, item, field_read) : rc;
}

/* Whether the key lists who may connect. Joining such a list must not change its elements. */
static bool admits_by_name(const char *key)
{
    return strcasecmp(key, "allowed-cn") == 0 || strcasecmp(key, "allowed-hostname") == 0 ||
           strcmp(key, "client_names") == 0 || strcmp(key, "client_hosts") == 0;
}

/* Reads a scalar, or a list of them, which it joins with commas. Errors: ERR_INVALID. */
static int joined_read(struct reading *r, struct config_item item, const yaml_node_t *value)
{
    const char *name = item.key == NULL ? item.section : item.key;
    int rc = OK;
    item.kind = CONFIG_ITEM_VALUE;
    if (value->type != YAML_SEQUENCE_NODE) {
        rc = is_null(r, value) ? OK : scalar_read(r, value, name, &item.value);
        return rc == OK ? item_add(r, item) : rc;
    }
    struct buf joined;
    buf_init(&joined, CONFIG_TEXT_MAX);
    for (const yaml_node_item_t *p = value->data.sequence.items.start;
         rc == OK && p < value->data.sequence.items.top; p++) {
        const char *element = "";
        const yaml_node_t *node = yaml_document_get_node(r->document, *p);
        rc = visit(r, node);
        rc = rc != OK ? rc : scalar_read(r, node, name, &element);
        if (rc == OK && admits_by_name(name) &&
            (element[0] == '\0' || strchr(element, ',') != NULL)) {
            rc = config_fail(r->source, item.line,
                             "a name in %s must not be empty or contain a comma", name);
        }
        if (rc == OK && buf_printf(&joined, "%s%s", joined.size == 0 ? "" : ",", element) != OK) {
            rc = config_fail(r->source, item.line, "%s is longer than %d bytes", name,
                             CONFIG_TEXT_MAX);
        }
    }
    if (joined.size > 0) {
        item.value = text_in(r->arena, "%.*s", (int) joined.size, (const char *) joined.data);
    } else if (rc == OK && !r->foreign) {
        rc =
            config_fail(r->source, item.line, "%s.%s is an empty list; fill it, or delete the line",
                        item.section, item.key);
    }
    buf_release(&joined);
    return rc == OK ? item_add(r, item) : rc;
}

/* Whether the setting is a list with commas, which a file may also write as a list of YAML. */
static bool takes_list(const struct config_item *item)
{
    static const char *const keys[] = {"listen_client", "listen_metrics", "cipher_suites",
                                       "peer_names", "peer_hosts", "client_names", "client_hosts"};
    for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
        if (strcmp(item->key, keys[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* Reads a key and its value: a scalar or a list. Errors: ERR_INVALID. */
static int key_read(struct reading *r, struct config_item item, const struct pair *pair)
{
    const yaml_node_t *value = pair->value;
    item.key = pair->name;
    if (value->type == YAML_MAPPING_NODE) {
        return config_fail(r->source, line_of(value), "%s.%s must be a value, not a section",
                           item.section, item.key);
    }
    if (value->type != YAML_SEQUENCE_NODE) {
        return value_read(r, item, value);
    }
    if (takes_list(&item)) {
        return joined_read(r, item, value);
    }
    for (const yaml_node_item_t *p = value->data.sequence.items.start;
         p < value->data.sequence.items.top; p++) {
        int rc = element_read(r, item, yaml_document_get_node(r->document, *p));
        if (rc != OK) {
            return rc;
        }
        item.element++;
    }
    return OK;
}

/* Reads a section, or a key with its section before it. Errors: ERR_INVALID. */
static int section_read(struct reading *r, struct config_item item, const struct pair *pair)
{
    const char *dot = strchr(pair->name, '.');
    if (strncmp(pair->name, "x-", 2) == 0) {
        return OK; /* a place for anchors, as in Compose files */
    }
    if (dot != NULL && dot > pair->name) {
        item.section = text_in(r->arena, "%.*s", (int) (dot - pair->name), pair->name);
        return key_read(r, item, &(struct pair) {dot + 1, pair->line, pair->value});
    }
    item.kind = CONFIG_ITEM_SECTION;
    item.section = pair->name;
    int rc = item_add(r, item);
    if (rc != OK || is_null(r, pair->value)) {
        return rc; /* everything in it may be commented out */
    }
    if (pair->value->type != YAML_MAPPING_NODE) {
        return config_fail(r->source, line_of(pair->value),
                           "%s must be a section with \"key: value\" lines", item.section);
    }
    return mapping_read(r, pair->value, item, key_read);
}

/* Errors: ERR_INVALID. */
static int foreign_key_read(struct reading *r, struct config_item item, const struct pair *pair)
{
    item.key = pair->name;
    return joined_read(r, item, pair->value);
}

/* Errors: ERR_INVALID. */
static int foreign_top_read(struct reading *r, struct config_item item, const struct pair *pair)
{
    item.section = pair->name;
    return pair->value->type == YAML_MAPPING_NODE
               ? mapping_read(r, pair->value, item, foreign_key_read)
               : joined_read(r, item, pair->value);
}

/* Reads the root of a document that is not empty. Errors: ERR_INVALID. */
static int root_read(struct reading *r, const yaml_node_t *root)
{
    if (r->items != NULL) {
        return config_fail(r->source, line_of(root), "a second document in the file");
    }
    if (root->type != YAML_MAPPING_NODE) {
        return config_fail(r->source, line_of(root), "expected %s",
                           r->foreign ? "\"key: value\" lines" : "sections such as \"cluster:\"");
    }
    r->items = arena_alloc(r->arena, CONFIG_ITEMS_MAX * sizeof *r->items);
    r->pairs = xcalloc(VISITS_MAX, sizeof *r->pairs);
    r->merges = xcalloc(VISITS_MAX, sizeof(const yaml_node_t *));
    int rc = mapping_read(r, root, (struct config_item) {0},
                          r->foreign ? foreign_top_read : section_read);
    free(r->pairs);
    free((void *) r->merges);
    return rc;
}

/* ---- The text ---- */

/* Returns the offset of a mark of libyaml, which counts characters. */
static size_t offset_of(struct bytes text, yaml_mark_t mark)
{
    size_t offset = 0;
    uint32_t code_point;
    for (size_t i = 0; i < mark.index; i++) {
        offset += unicode_get(bytes_after(text, offset), &code_point);
    }
    return offset;
}

/* YAML takes *.example.com for an alias, and [::1]:2379 for a list. */
static const char *quote_advice(struct bytes text, size_t offset)
{
    while (offset-- > 0 && text.data[offset] != '\n' && text.data[offset] != '\r') {
        if (text.data[offset] == '*' || text.data[offset] == '[') {
            return "; if a name or address begins with * or [, put it in quotes";
        }
    }
    return "";
}

static int syntax_fail(const struct config_source *s, const yaml_parser_t *parser,
                       struct bytes text)
{
    const char *problem = parser->problem == NULL ? "not YAML" : parser->problem;
    if (parser->error == YAML_READER_ERROR) { /* it has an offset, but no mark */
        return config_fail(s, config_line_at(text, parser->problem_offset),
                           "%s; save the file as plain text in UTF-8", problem);
    }
    uint32_t line = (uint32_t) parser->problem_mark.line + 1;
    uint32_t begin = (uint32_t) parser->context_mark.line + 1;
    const size_t offset = offset_of(text, parser->problem_mark);
    if (strstr(problem, "cannot start any token") != NULL && offset < text.size) {
        char found = (char) text.data[offset];
        return found == '\t' ? config_fail(s, line, "found a tab; indent with spaces")
                             : config_fail(s, line,
                                           "nothing in YAML begins with %c; remove it, or "
                                           "put the value in quotes",
                                           found);
    }
    if (parser->context != NULL && parser->error == YAML_COMPOSER_ERROR) { /* a repeated anchor */
        return config_fail(s, line, "%s in line %u, %s here", parser->context, begin, problem);
    }
    const char *advice = quote_advice(text, offset);
    if (parser->context != NULL) { /* an open quote or bracket shows only later */
        return config_fail(s, line, "%s %s that starts in line %u%s", problem, parser->context,
                           begin, advice);
    }
    return config_fail(s, line, "%s%s", problem, advice);
}

static void parser_open(yaml_parser_t *parser, struct bytes text)
{
    int initialized = yaml_parser_initialize(parser);
    ASSERT(initialized);
    yaml_parser_set_input_string(parser, text.size > 0 ? text.data : (const uint8_t *) "",
                                 text.size);
}

/* The time of libyaml grows with the square of the tokens, and it copies the prefix of a %TAG into
 * every node that names it. Errors: ERR_INVALID. The load reports a wrong syntax. */
static int tokens_check(const struct config_source *s, struct bytes text)
{
    enum { DEPTH_MAX = 64 };
    yaml_parser_t parser;
    yaml_token_t token;
    parser_open(&parser, text);
    int rc = OK;
    int tags = 0;
    int depth = 0;
    for (int n = 1; rc == OK && yaml_parser_scan(&parser, &token) && token.type != YAML_NO_TOKEN;
         n++) {
        if (token.type == YAML_FLOW_SEQUENCE_START_TOKEN ||
            token.type == YAML_FLOW_MAPPING_START_TOKEN) {
            depth++;
        } else if (depth > 0 && (token.type == YAML_FLOW_SEQUENCE_END_TOKEN ||
                                 token.type == YAML_FLOW_MAPPING_END_TOKEN)) {
            depth--;
        }
        if (depth > DEPTH_MAX) {
            rc = config_fail(s, (uint32_t) token.start_mark.line + 1,
                             "brackets are nested more than %d deep", DEPTH_MAX);
        } else if (token.type == YAML_TAG_DIRECTIVE_TOKEN &&
            (++tags > CONFIG_TAGS_MAX ||
             strlen((const char *) token.data.tag_directive.prefix) > CONFIG_WORD_MAX)) {
            rc = config_fail(s, (uint32_t) token.start_mark.line + 1,
                             "this %%TAG is too long, or there are too many; remove this line");
        } else if (n > CONFIG_TOKENS_MAX) {
            rc = config_fail(
                s, 0, "the file has more than %d YAML tokens; see cluster-configs/ for examples",
                CONFIG_TOKENS_MAX);
        }
        yaml_token_delete(&token);
    }
    yaml_parser_delete(&parser);
    return rc;
}

static int text_read(struct reading r, struct bytes text, const struct config_item **ret_items,
                     uint32_t *ret_count)
{
    const struct config_source *s = r.source;
    if (unicode_is_wide(text)) { /* libyaml refuses the other encodings, and names the line. */
        return config_fail(s, 0, UNICODE_MALFORMED);
    }
    text = unicode_skip_bom(text);
    int rc = tokens_check(s, text);
    if (rc != OK) {
        return rc;
    }
    yaml_parser_t parser;
    yaml_document_t document;
    parser_open(&parser, text);
    r.document = &document;
    /* Templates leave empty documents before and after the real one. */
    for (bool more = true; rc == OK && more;) {
        if (!yaml_parser_load(&parser, &document)) {
            rc = syntax_fail(s, &parser, text);
            break;
        }
        const yaml_node_t *root = yaml_document_get_root_node(&document);
        more = root != NULL;
        rc = more && !is_null(&r, root) ? root_read(&r, root) : OK;
        yaml_document_delete(&document);
    }
    yaml_parser_delete(&parser);
    if (rc == OK && r.items == NULL && !r.foreign) {
        return config_fail(s, 0, "the file is empty; see cluster-configs/ for examples");
    }
    if (rc == OK) {
        *ret_items = r.items;
        *ret_count = r.count;
    }
    return rc;
}

int config_yaml_read(const struct config_source *s, struct bytes text, struct arena *a,
                     const struct config_item **ret_items, uint32_t *ret_count)
{
    return text_read((struct reading) {.source = s, .arena = a}, text, ret_items, ret_count);
}

int config_yaml_read_foreign(const struct config_source *s, struct bytes text, struct arena *a,
                             const struct config_item **ret_items, uint32_t *ret_count)
{
    return text_read((struct reading) {.source = s, .foreign = true, .arena = a}, text, ret_items,
                     ret_count);
}
