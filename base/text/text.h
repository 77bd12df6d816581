/*
 * text.h - words for a person, such as the line of an error. Nothing here can fail: what does not
 * fit into a buffer is cut. Bytes that must be whole go through buf_printf.
 */
#ifndef SYNOD_BASE_TEXT_TEXT_H
#define SYNOD_BASE_TEXT_TEXT_H

#include "base/arena.h"
#include "base/buf.h"

/* Appends as much of the formatted text as fits, without a terminator. `out` may be NULL. */
void text_add(struct buf *out, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* Adds the text to `error`, and then gives `err`. */
#define TEXT_FAIL(error, err, ...) (text_add((error), __VA_ARGS__), (err))

/* The formatted text, under the rules of arena_alloc. */
char *text_in(struct arena *a, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
