/*
 * text.c - see text.h.
 */
#include "base/text/text.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"

void text_add(struct buf *out, const char *format, ...)
{
    char *text;
    va_list args;
    if (out == NULL) {
        return;
    }
    va_start(args, format);
    int length = vasprintf(&text, format, args);
    va_end(args);
    ASSERT(length >= 0); /* only memory can lack */
    size_t size = (size_t) u64_min((uint64_t) length, out->size_max - out->size);
    ERR_IGNORE(buf_append(out, text, size)); /* it fits */
    free(text);
}

char *text_in(struct arena *a, const char *format, ...)
{
    char *text;
    va_list args;
    va_start(args, format);
    int length = vasprintf(&text, format, args);
    va_end(args);
    ASSERT(length >= 0); /* only memory can lack */
    char *copy = arena_strdup(a, text);
    free(text);
    return copy;
}
