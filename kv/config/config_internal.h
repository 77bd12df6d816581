/*
 * config_internal.h - what the parts of the configuration share: the file as a flat list of items
 * (config_yaml.c), taking those items (config_items.c), reading values (config_value.c), rules
 * between values (config_check.c), one member's view (config_node.c), and warnings
 * (config_warning.c).
 */
#ifndef SYNOD_KV_CONFIG_CONFIG_INTERNAL_H
#define SYNOD_KV_CONFIG_CONFIG_INTERNAL_H

#include "kv/config/config.h"

/* Where an error is reported: "file:line: ". */
struct config_source {
    const char *file;
    struct buf *error; /* NULL: nobody wants to know */
};

/* What the file says, in order. section: {key: value} is a SECTION and a VALUE; section: {key:
 * [{field: value}, ...]} a SECTION and for each element of the list an ELEMENT and its VALUEs. */
enum config_item_kind { CONFIG_ITEM_SECTION, CONFIG_ITEM_ELEMENT, CONFIG_ITEM_VALUE };

struct config_item {
    enum config_item_kind kind;
    uint32_t line;
    const char *section;
    const char *key;
    uint32_t element;  /* in the list of the key, from 0 */
    const char *field; /* NULL: not in a list */
    const char *value; /* NULL: YAML's null */
    const char *tag;   /* NULL, unless the value has a tag that asks for something we cannot do */
};

enum {
    CONFIG_ITEMS_MAX = 4096,
    CONFIG_TOKENS_MAX = 8 * CONFIG_ITEMS_MAX,
    CONFIG_TAGS_MAX = 16,   /* %TAG directives */
    CONFIG_TEXT_MAX = 4096, /* bytes of a name or a value: enough for any path */
    CONFIG_WORD_MAX = 255,  /* characters of a key, name, host */
};

/* The number of rows in the table of keys. */
#define CONFIG_ONE_BYTE(...) 0,
enum {
    CONFIG_KEYS_COUNT =
        sizeof((char[]) {CONFIG_KEYS(CONFIG_ONE_BYTE, CONFIG_ONE_BYTE, CONFIG_ONE_BYTE)})
};

/* What a frame to a peer holds beside values: the heads of PEER_ENTRIES_MAX entries. */
#define CONFIG_FRAME_HEADS (3 * CONFIG_MIB)

/* Replaces the error's text by "file:line: message" (line 0: without) and returns ERR_INVALID. */
MUST_USE int config_fail(const struct config_source *s, uint32_t line, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* The number of the line in which the byte at this offset stands, from 1. */
uint32_t config_line_at(struct bytes text, size_t offset);

/* Replaces control characters by '?': a message may quote the file, and must stay one line. */
void config_make_one_line(char *text);

/* Adds to c->warnings, unless this warning is there already or the list is full. */
void config_warn(struct config *c, uint32_t line, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Warns if the item, which has set the key of this row, has a value that was probably not meant. */
void config_warn_if_odd(struct config *c, const struct config_item *item, uint32_t row);

/* Whether a default would change who the node is, where its data is, or who may reach it. A
 * template with an unset variable must not do that, so such an item is never null. */
bool config_needs_value(const struct config_item *item);

/* Makes the list of all that a YAML text in UTF-8 says, each place at most once; in the
 * arena. Errors: ERR_INVALID. */
MUST_USE int config_yaml_read(const struct config_source *s, struct bytes text, struct arena *a,
                              const struct config_item **ret_items, uint32_t *ret_count);

/* Like config_yaml_read, for a file of another program, such as etcd. All items are VALUEs. One at
 * the top has its name in `section`, and no key. The elements of a list are joined with commas. */
MUST_USE int config_yaml_read_foreign(const struct config_source *s, struct bytes text,
                                      struct arena *a, const struct config_item **ret_items,
                                      uint32_t *ret_count);

/* Reads a number of this type, and sets `cause` as base/text/parse.h does. Errors: ERR_INVALID. */
MUST_USE int config_value_parse(enum config_type type, const char *text, uint64_t *ret_number,
                                const char **cause);

/* Writes a number as a person would: "64MiB", "500ms". Returns `out`. */
const char *config_value_format(enum config_type type, uint64_t number, char out[32]);

/* The shape a value of this type has, for errors: "a duration such as 250ms or 2s". */
const char *config_type_shape(enum config_type type);

/* Splits host:port, [v6]:port; the host is put into the arena. Errors: ERR_INVALID. */
MUST_USE int config_address_parse(const char *text, struct arena *a,
                                  struct config_address *ret_address);

bool config_address_equal(const struct config_address *a, const struct config_address *b);

/* Sets the keys and members that the items name. Errors: ERR_INVALID. */
MUST_USE int config_items_set(const struct config_source *s, struct config *c,
                              const struct config_item *items, uint32_t count);

/* Makes `m` the member that runs here, and expands the paths for it. Errors: ERR_INVALID. */
MUST_USE int config_self_set(struct config *c, const struct config_member *m, struct buf *error);

/* Checks what holds between values. Errors: ERR_INVALID. */
MUST_USE int config_check(const struct config_source *s, const struct config *c);

/* The row of a key, or UINT32_MAX. */
uint32_t config_key_find(const char *section, const char *key);

/* The number or flag at a row. */
uint64_t config_number(const struct config *c, uint32_t row);

/* The text at a row. */
const char *config_text(const struct config *c, uint32_t row);

/* These set the value at a row. The text must live as long as `c`. */
void config_number_set(struct config *c, uint32_t row, uint64_t number);
void config_text_set(struct config *c, uint32_t row, const char *text);

#endif
