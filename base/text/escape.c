/* escape.c - see escape.h. */
#include "base/text/escape.h"

#include <stdio.h>
#include <string.h>

char *escape_bytes(char *to, struct bytes raw, const char *also)
{
    char *at = to;
    *at = '\0';
    for (size_t i = 0; i < raw.size; i++) {
        const uint8_t c = raw.data[i];
        const bool plain = c >= ' ' && c <= '~' && c != '\\' && strchr(also, c) == NULL;
        at += sprintf(at, plain ? "%c" : "\\x%02x", c);
    }
    return to;
}
