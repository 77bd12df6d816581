/* escape.h - shows any bytes as printable ASCII, so that none can pass for a part of a log. */
#ifndef SYNOD_BASE_TEXT_ESCAPE_H
#define SYNOD_BASE_TEXT_ESCAPE_H

#include "base/bytes.h"

/* The room that escape_bytes needs for this many bytes. */
#define ESCAPED_SIZE(size) (4 * (size) + 1)

/* Writes `raw` and a terminator to `to`, and returns `to`. A backslash, a character in `also` and
 * a byte that is not printable ASCII become \xNN. */
char *escape_bytes(char *to, struct bytes raw, const char *also);

#endif
