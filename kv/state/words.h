/*
 * words.h - what a slot of the log holds, in a few words for `synod log` and `synod inspect`.
 *
 * The functions append printable UTF-8, and leave out what does not fit into `out`. They cut long
 * keys and values. The words never hold a password, a hash of one, or a key of the cluster.
 */
#ifndef SYNOD_KV_STATE_WORDS_H
#define SYNOD_KV_STATE_WORDS_H

#include "consensus/value.h"

struct configuration;

/* Appends the bytes in double quotes, with escapes such as \x1b. */
void words_quoted(struct buf *out, struct bytes bytes);

/* Appends words such as `put color=red`, or `put "a key"="\x00"`. */
void words_command(struct buf *out, struct command command);

/* Appends how `next` differs from the configuration before it, such as "remove n3, add n4". */
void words_change(struct buf *out, const struct configuration *before,
                  const struct configuration *next);

#endif
