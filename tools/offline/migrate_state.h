/*
 * migrate_state.h - copies the state of a 0.1.0 node into a snapshot file, and applies further
 * entries to it.
 *
 * It uses the archive's replay (archive/replay.h), which keeps the values in a temporary file. The
 * sessions decide which commands are duplicates, but are not written, because a restore drops them.
 *
 * All functions block. Those that can fail put one line into `error`.
 */
#ifndef SYNOD_TOOLS_OFFLINE_MIGRATE_STATE_H
#define SYNOD_TOOLS_OFFLINE_MIGRATE_STATE_H

#include <stdint.h>
#include <stdio.h>

#include "base/buf.h"
#include "base/error.h"
#include "tools/offline/migrate.h"
#include "tools/offline/migrate_node.h"

struct migrate_state;

/*
 * Loads the state of `node`. `out` is an empty file that is open for reading and writing. All
 * pointers are borrowed until migrate_state_free. Errors: ERR_CORRUPT, ERR_IO.
 */
MUST_USE int migrate_state_new(const struct migrate_node *node,
                               const struct migrate_options *options, FILE *out,
                               struct error *error, struct migrate_state **ret_state);
void migrate_state_free(struct migrate_state *m); /* m may be NULL */

/* Applies the next entry of the log. A NULL value skips the slot. Errors: ERR_CORRUPT, ERR_IO. */
MUST_USE int migrate_state_apply(struct migrate_state *m, const struct value *value);

/* Completes the file. Errors: ERR_IO. */
MUST_USE int migrate_state_finish(struct migrate_state *m);

#endif
