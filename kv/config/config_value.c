/*
 * config_value.c - values as text: numbers with units, addresses.
 */

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/text/parse.h"
#include "kv/config/config_internal.h"

struct unit {
    const char *suffix;
    uint64_t factor;
};

/* The units in which numbers are written, the largest first. */
static const struct unit DURATION_UNITS[] = {{"h", 3600000}, {"m", 60000}, {"s", 1000}, {"ms", 1}};
static const struct unit SIZE_UNITS[] = {
    {"GiB", CONFIG_GIB},
    {"MiB", CONFIG_MIB},
    {"KiB", CONFIG_KIB},
    {"", 1},
};
static const struct unit NO_UNITS[] = {{"", 1}};

static const struct unit *units_of(enum config_type type)
{
    return type == CONFIG_DURATION ? DURATION_UNITS : type == CONFIG_SIZE ? SIZE_UNITS : NO_UNITS;
}

const char *config_type_shape(enum config_type type)
{
    static const char *const shapes[] = {
        [CONFIG_DURATION] = "a duration such as 250ms or 2s",
        [CONFIG_SIZE] = "a size such as 65536, 64KiB or 1MiB",
        [CONFIG_COUNT] = "a whole number",
        [CONFIG_BOOL] = "true or false",
        [CONFIG_TEXT] = "a text",
    };
    return shapes[type];
}

int config_value_parse(enum config_type type, const char *text, uint64_t *ret_number,
                       const char **cause)
{
    const struct duration_format milliseconds = {1000, 1000, PARSE_EXACT};
    bool yes;
    if (type == CONFIG_DURATION) { /* a count may hold more milliseconds than a duration can */
        return parse_count(bytes_str(text), ret_number, cause) == OK
                   ? OK
                   : parse_duration(bytes_str(text), milliseconds, ret_number, cause);
    }
    if (type != CONFIG_BOOL) {
        return (type == CONFIG_SIZE ? parse_size : parse_count)(bytes_str(text), ret_number, cause);
    }
    *cause = "";
    if (parse_bool(bytes_str(text), &yes) != OK) {
        return ERR_INVALID;
    }
    *ret_number = yes;
    return OK;
}

const char *config_value_format(enum config_type type, uint64_t number, char out[32])
{
    if (type == CONFIG_BOOL) {
        (void) snprintf(out, 32, "%s", number != 0 ? "true" : "false");
        return out;
    }
    const struct unit *u = units_of(type);
    /* Zero is zero in the smallest unit that is written. */
    while (u->factor > 1 && (number == 0 || number % u->factor != 0)) {
        u++;
    }
    (void) snprintf(out, 32, "%" PRIu64 "%s", number / u->factor, u->suffix);
    return out;
}

int config_address_parse(const char *text, struct arena *a, struct config_address *ret_address)
{
    struct bytes host;
    uint16_t port;
    const char *cause;
    if (parse_address(bytes_str(text), &host, &port, &cause) != OK || host.size > CONFIG_WORD_MAX) {
        return ERR_INVALID;
    }
    char *copy = arena_alloc(a, host.size + 1);
    memcpy(copy, host.data, host.size);
    copy[host.size] = '\0';
    ret_address->host = copy;
    ret_address->port = port;
    return OK;
}
