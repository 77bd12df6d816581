/*
 * config_warning.c - what a configuration file may say, but only with a warning.
 */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/text/parse.h"
#include "base/text/text.h"
#include "base/text/unicode.h"
#include "kv/config/config_internal.h"

enum { WARNINGS_MAX = 128, WARNING_SIZE = 512, ONE_DAY_S = 86400, ONE_MINUTE_MS = 60000 };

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

/* ---- Odd values ---- */

/* A number without a unit counts milliseconds or bytes. One below this limit was more likely meant
 * as seconds or hours, or as mebibytes or gibibytes. */
static uint64_t least_plausible(const struct config_key *k)
{
    enum { BELOW_DEFAULT = 50 };
    if (strcmp(k->key, "history_keep_ms") == 0) { /* its default is 0; etcd counts hours */
        return ONE_DAY_S + 1;
    }
    return k->type == CONFIG_DURATION || k->type == CONFIG_SIZE
               ? u64_min(k->number / BELOW_DEFAULT + 1, CONFIG_MIB)
               : 0;
}

static void warn_if_unit_is_missing(struct config *c, const struct config_item *item,
                                    const struct config_key *k)
{
    uint64_t number = 0;
    const char *cause;
    if (parse_count(bytes_str(item->value), &number, &cause) != OK || number == 0) {
        return;
    }
    /* 604800 is a week in seconds, but no round time in milliseconds. */
    bool history = strcmp(k->key, "history_keep_ms") == 0;
    bool days = history && number % ONE_DAY_S == 0 && number % ONE_MINUTE_MS != 0;
    if (!days && number >= least_plausible(k)) {
        return;
    }
    bool size = k->type == CONFIG_SIZE;
    const char *larger = size ? "MiB" : history && !days ? "h" : "s";
    config_warn(c, item->line,
                "%s.%s is %" PRIu64 " %s, which is very small; add the unit that you mean, as in "
                "%" PRIu64 "%s or %" PRIu64 "%s",
                k->section, k->key, number, size ? "bytes" : "milliseconds", number, larger, number,
                size ? "B" : "ms");
}

/* Returns what is odd about a path, or NULL. */
static const char *path_oddity(const char *path)
{
    struct bytes text = bytes_str(path);
    if (unicode_is_curly_quote(text)) {
        return "a curly quote is part of the name; write \" instead";
    }
    if (unicode_trim(text).size != text.size || unicode_find_odd_space(text) < text.size) {
        return "an invisible space or line break is part of the name; remove it";
    }
    if (strchr(path, '$') != NULL) {
        return "variables are not expanded, so the $ is part of the name; write the path itself";
    }
    if (path[0] == '~' && path[1] != '/' && path[1] != '\0') {
        return "only ~/ means the home directory, so this ~ is part of the name; write the full "
               "path";
    }
    return NULL;
}

void config_warn_if_odd(struct config *c, const struct config_item *item, uint32_t row)
{
    const struct config_key *k = config_key_at(row);
    /* Of all texts, only paths pass config_check with such characters. */
    const char *oddity = k->type == CONFIG_TEXT ? path_oddity(item->value) : NULL;
    if (oddity != NULL) {
        config_warn(c, item->line, "%s.%s is \"%.80s\": %s", k->section, k->key, item->value,
                    oddity);
    }
    warn_if_unit_is_missing(c, item, k);
}
