/*
 * config_value.c - values as text: numbers with units, addresses.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "kv/config/config_internal.h"

struct unit {
    const char *suffix;
    uint64_t factor;
};

/* The largest first, as they are tried in writing; the empty suffix is the plain number. */
static const struct unit DURATION_UNITS[] = {
    {"h", 3600000}, {"m", 60000}, {"s", 1000}, {"ms", 1}, {"", 1}, {NULL, 0},
};
static const struct unit SIZE_UNITS[] = {
    {"GiB", CONFIG_GIB}, {"MiB", CONFIG_MIB}, {"KiB", CONFIG_KIB}, {"", 1},
    {"GB", 1000000000},  {"MB", 1000000},     {"KB", 1000},        {"B", 1},
    {NULL, 0},
};
static const struct unit NO_UNITS[] = {{"", 1}, {NULL, 0}};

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

/* Reads the digits at `text`; *ret_rest is what follows them. Errors: ERR_INVALID (none, or above
 * UINT64_MAX). */
static int digits_parse(const char *text, const char **ret_rest, uint64_t *ret_number)
{
    char *rest;
    errno = 0;
    uint64_t number = strtoull(text, &rest, 10);
    if (text[0] < '0' || text[0] > '9' || errno != 0) {
        return ERR_INVALID;
    }
    *ret_rest = rest;
    *ret_number = number;
    return OK;
}

int config_value_parse(enum config_type type, const char *text, uint64_t *ret_number)
{
    if (type == CONFIG_BOOL) {
        bool yes = strcmp(text, "true") == 0;
        if (!yes && strcmp(text, "false") != 0) {
            return ERR_INVALID;
        }
        *ret_number = yes;
        return OK;
    }
    const char *rest;
    uint64_t number;
    int rc = digits_parse(text, &rest, &number);
    if (rc != OK) {
        return rc;
    }
    rest += strspn(rest, " ");
    for (const struct unit *u = units_of(type); u->suffix != NULL; u++) {
        if (strcmp(u->suffix, rest) == 0) {
            if (number > UINT64_MAX / u->factor) {
                return ERR_INVALID;
            }
            *ret_number = number * u->factor;
            return OK;
        }
    }
    return ERR_INVALID;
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
    const char *colon = strrchr(text, ':');
    if (colon == NULL) {
        return ERR_INVALID;
    }
    struct bytes host = bytes_of(text, (size_t) (colon - text));
    if (host.size >= 2 && host.data[0] == '[' && host.data[host.size - 1] == ']') {
        host = bytes_of(host.data + 1, host.size - 2);
    } else if (host.size > 0 && memchr(host.data, ':', host.size) != NULL) {
        return ERR_INVALID; /* an IPv6 address needs its brackets: which colon is the port's? */
    }
    if (host.size == 0 || host.size > CONFIG_WORD_MAX) {
        return ERR_INVALID;
    }
    for (size_t i = 0; i < host.size; i++) {
        if (host.data[i] <= ' ' || host.data[i] == '/' || host.data[i] == '[' ||
            host.data[i] == ']') {
            return ERR_INVALID;
        }
    }
    const char *rest;
    uint64_t port;
    int rc = digits_parse(colon + 1, &rest, &port);
    if (rc != OK || *rest != '\0' || port == 0 || port > UINT16_MAX) {
        return ERR_INVALID;
    }
    char *copy = arena_alloc(a, host.size + 1);
    memcpy(copy, host.data, host.size);
    copy[host.size] = '\0';
    ret_address->host = copy;
    ret_address->port = (uint16_t) port;
    return OK;
}
