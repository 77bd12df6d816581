/*
 * config_warning.c - what a configuration file may say, but only with a warning.
 */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/text.h"
#include "kv/config/config_internal.h"

enum { WARNINGS_MAX = 128, WARNING_SIZE = 512 };

void config_warn(struct config *c, uint32_t line, const char *format, ...)
{
    char text[WARNING_SIZE];
    va_list args;
    va_start(args, format);
    (void) vsnprintf(text, sizeof text, format, args); /* a longer one is cut */
    va_end(args);
    config_make_one_line(text);
    uint32_t count = 0;
    struct config_warning **end = &c->warnings;
    for (; *end != NULL; end = &(*end)->next, count++) {
        if ((*end)->line == line && strcmp((*end)->text, text) == 0) {
            return;
        }
    }
    if (count < WARNINGS_MAX) {
        *end = arena_alloc(&c->arena, sizeof **end);
        **end = (struct config_warning) {.line = line,
                                         .place = text_in(&c->arena, "%s:%u", c->file, line),
                                         .text = arena_strdup(&c->arena, text)};
    }
}

/* ---- Settings of 0.1.0 ---- */

static const struct {
    const char *section;
    const char *key;
    const char *advice;
} RETIRED[] = {
    {"cluster", "id", "has no effect, because a cluster gets its id when it begins; delete it"},
    {"limits", "peer_connections_max",
     "has no effect, because a node limits connections on its peer port by itself; delete it"},
    {"limits", "output_bytes_max",
     "is deprecated, and only raises the default of limits.clients_bytes_max, which is the limit "
     "for all connections together; set that instead"},
};

bool config_take_retired(struct config *c, const struct config_item *item)
{
    size_t i = 0;
    while (i < ARRAY_SIZE(RETIRED) && (strcmp(RETIRED[i].section, item->section) != 0 ||
                                       strcmp(RETIRED[i].key, item->key) != 0)) {
        i++;
    }
    if (i == ARRAY_SIZE(RETIRED)) {
        return false;
    }
    config_warn(c, item->line, "%s.%s %s", item->section, item->key, RETIRED[i].advice);
    /* 0.1.0 allowed answers as large as this limit, so there must still be room for one. */
    uint32_t row = config_key_find("limits", "clients_bytes_max");
    uint64_t size = 0;
    if (strcmp(item->key, "output_bytes_max") == 0 && c->lines[row] == 0 &&
        config_value_parse(CONFIG_SIZE, item->value, &size) == OK) {
        size = u64_min(size, config_key_at(row)->max - CONFIG_MIB) + CONFIG_MIB;
        c->limits.clients_bytes_max = u64_max(c->limits.clients_bytes_max, size);
    }
    return true;
}
