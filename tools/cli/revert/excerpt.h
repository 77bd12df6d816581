/*
 * excerpt.h - keys and values in quotes, for one line that cannot steer a terminal.
 */
#ifndef SYNOD_TOOLS_CLI_REVERT_EXCERPT_H
#define SYNOD_TOOLS_CLI_REVERT_EXCERPT_H

#include "base/buf.h"

/* Appends the whole key. */
void excerpt_key(struct buf *out, struct bytes key);

/* Appends the start of the value, and its size if that is not all of it. */
void excerpt_value(struct buf *out, struct bytes value);

/* Appends "A" -> "B". Long values are shown from just before their first difference. */
void excerpt_change(struct buf *out, struct bytes from, struct bytes to);

/* Appends 'synod HEAD KEY FLAGS' for the user to paste. A key that nobody can type becomes the word
 * KEY. The text must not pass through cli_aimed, which would mistake a quote in the key. */
void excerpt_command(struct buf *out, const char *head, struct bytes key, const char *flags);

#endif
